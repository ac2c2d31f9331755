//! Which of a host's data directories, units and manifests are a member's.

use crate::config::{self, Key};
use crate::evidence::hosts::{DataState, ManifestState, Supervisor};
use crate::machines::ssh::probe::Target;
use crate::machines::ssh::probe::evidence::{Directories, RawDirectory};
use crate::machines::ssh::probe::installation::Installation;
use crate::machines::ssh::probe::inventory::Inventory;

/// Where most installations have their data, for a member whose settings cannot be read.
const USUAL: &str = "/var/lib/etcd";

/// A member's installation and data.
#[derive(Clone)]
pub(super) struct Choice {
    pub installation: Option<Installation>,
    pub directories: Directories,
    /// Whether nothing names these directories.
    pub is_guess: bool,
}

impl Inventory<'_> {
    /// All places at which the target's data may be.
    pub(super) fn candidates(&self, target: &Target) -> Vec<Directories> {
        let of_processes = self.processes.iter().map(|process| {
            let mut values =
                config::of_process(&process.arguments, &process.environment, |_| false);
            Directories { data: process.data_dir.clone(), wal: values.remove(&Key::WAL_DIR) }
        });
        let stored = self.installations.iter().flat_map(Installation::directories);
        let all =
            stored.chain(of_processes).chain([Directories { data: USUAL.to_owned(), wal: None }]);
        all.map(|found| target.directories_or(found)).collect()
    }

    /// The member is where its data is. Without data, it is where a member like its peer would be.
    pub(super) fn choose(&self, target: &Target, peer: Option<&Supervisor>) -> Choice {
        let candidates = self.candidates(target);
        let seen = candidates.iter().filter_map(|it| Some((it, self.directories.get(it)?)));
        let own = seen.filter(|(_, it)| {
            it.data.owner.is_some_and(|owner| target.owners.contains(&owner.member))
        });
        let own = own.min_by_key(|(_, it)| {
            (self.process_on(it).is_none(), it.data.state != DataState::Whole)
        });
        let installation = match &target.supervisor {
            Some(name) => self.installations.iter().find(|it| it.is_called(name)),
            None => match own {
                // A wrapper that does not show this data may be another cluster's.
                Some((_, data)) => self
                    .supervisor_of(data)
                    .or_else(|| self.likeliest(target, peer).filter(|it| it.is_understood())),
                None => self.likeliest(target, peer),
            },
        };
        let stored =
            installation.filter(|it| it.is_understood()).and_then(|it| it.directories().pop());
        // Without ids, only its process shows where a wrapper keeps the data.
        let running = self.processes.iter().find(|it| installation.is_some_and(|own| own.has(it)));
        let running = running.map(|it| Directories { data: it.data_dir.clone(), wal: None });
        let found = own.map(|(directories, _)| directories.clone()).or(stored).or(running);
        Choice {
            installation: installation.cloned(),
            is_guess: found.is_none() && target.data_dir.is_none(),
            directories: target
                .directories_or(found.unwrap_or(Directories { data: USUAL.to_owned(), wal: None })),
        }
    }

    /// Whether the settings of an installation lead to this data.
    pub(super) fn leads_to(&self, installation: &Installation, data: &RawDirectory) -> bool {
        installation.directories().iter().any(|own| {
            self.directories.get(own).is_some_and(|own| own.data.real_path == data.data.real_path)
        })
    }

    /// Whether a unit has a process on other data.
    pub(super) fn runs_another(&self, installation: &Installation, data: &RawDirectory) -> bool {
        self.processes
            .iter()
            .any(|it| installation.has(it) && Some(&it.database) != data.database.as_ref())
    }

    /// Whether a unit that is not understood runs etcd on this data. A container's process is in no such unit.
    /// So the unit must name the data, or be the only one of its kind and name no other.
    pub(super) fn hides(&self, installation: &Installation, data: &RawDirectory) -> bool {
        let is_wrapper = |it: &&Installation| {
            matches!(it, Installation::Unit { .. }) && it.is_for_etcd() && !it.is_understood()
        };
        let names = |it: &RawDirectory| {
            installation.names(&it.data.path) || installation.names(&it.data.real_path)
        };
        let others = self
            .directories
            .values()
            .filter(|it| it.data.owner.is_some() && it.data.real_path != data.data.real_path);
        let names_another = others.into_iter().any(names);
        let is_alone = self.installations.iter().filter(is_wrapper).count() == 1;
        is_wrapper(&installation)
            && !self.runs_another(installation, data)
            && !names_another
            && (names(data) || is_alone)
    }

    fn supervisor_of(&self, data: &RawDirectory) -> Option<&Installation> {
        let process = self.process_on(data);
        let has_process = |it: &Installation| process.is_some_and(|process| it.has(process));
        let may_be = |it: &&Installation| {
            has_process(it)
                || (it.is_for_etcd() && (self.leads_to(it, data) || self.hides(it, data)))
        };
        self.installations.iter().filter(may_be).min_by_key(|it| {
            // A package may have left a unit beside a static pod, and a person a backup beside its manifest.
            let is_unit = matches!(it, Installation::Unit { .. });
            (!has_process(it), !it.is_in_use(), !self.leads_to(it, data), is_unit, it.name().len())
        })
    }

    fn likeliest(&self, target: &Target, peer: Option<&Supervisor>) -> Option<&Installation> {
        let wants_pod = matches!(peer, Some(Supervisor::Kubelet(_)));
        let peers_name = peer.and_then(Supervisor::name);
        let name = target.entry.as_ref().map(|entry| &*entry.name);
        let may_be = |it: &&Installation| {
            it.is_for_etcd() || peers_name.is_some_and(|name| it.is_called(name))
        };
        self.installations.iter().filter(may_be).min_by_key(|it| {
            let is_pod = matches!(it, Installation::Pod { .. });
            let is_absent = matches!(it, Installation::Pod { state: ManifestState::Absent, .. });
            (
                // A host that has no kubelet at all may get its member as a unit.
                is_absent && self.kubelets.is_empty(),
                peer.is_some() && is_pod != wants_pod,
                is_absent || name.is_none() || it.member_name() != name,
                !peers_name.is_some_and(|name| it.is_called(name)),
                !it.is_in_use(),
                !it.is_called("etcd.service"),
                it.name().len(),
            )
        })
    }
}
