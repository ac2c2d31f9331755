//! Finds which of a host's data directories, units and manifests belong to a member.

use std::mem::discriminant;

use crate::base::finding::{Code, Finding};
use crate::live::drivers::ssh::probe::ProbeTarget;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::parse::{DataAndWalDirs, RawDirectory, RawProcess};
use crate::model::etcd_config::{SettingName, StoredSettings, urls};
use crate::model::evidence::hosts::{DataState, Supervisor};

/// The usual data directory. It is assumed if a member's settings cannot be read.
pub(super) const USUAL_DATA_DIR: &str = "/var/lib/etcd";

/// A member's installation and data.
#[derive(Clone)]
pub(super) struct FoundMember {
    pub installation: Option<Installation>,
    pub directories: DataAndWalDirs,
    /// Whether the directories are only the default, because nothing names them.
    pub is_guess: bool,
    /// A second directory with the member's data, if nothing shows which of the two is in use. Copying a compose
    /// project can cause this.
    rival: Option<String>,
}

impl FoundMember {
    /// Fails if it is unclear which of two copies of the data is in use. A start or a recovery on the old copy would
    /// lose writes.
    pub(super) fn unambiguous(self, host: &str) -> Result<Self, Finding> {
        let Some(rival) = &self.rival else { return Ok(self) };
        Err(Code::HostTaskFailed
            .error(format!(
                "`{host}` has two copies of a member's data, and no container uses either"
            ))
            .detail(format!("they are in `{}` and `{rival}`", self.directories.data))
            .help("set the path of the member's data: `host.dataDir`"))
    }
}

impl HostInventory<'_> {
    /// All places at which the target's data may be.
    pub(super) fn candidates(&self, target: &ProbeTarget) -> Vec<DataAndWalDirs> {
        let of_processes = self.processes.iter().filter_map(|process| self.directories_of(process));
        let stored = self.installations.iter().flat_map(Installation::directories);
        let all = stored
            .chain(of_processes)
            .chain(self.installations.iter().flat_map(Installation::present_directories))
            .chain([DataAndWalDirs { data: USUAL_DATA_DIR.to_owned(), wal: None }]);
        all.map(|found| target.directories_or(found)).collect()
    }

    /// Returns a process's data and WAL directories as host paths.
    fn directories_of(&self, process: &RawProcess) -> Option<DataAndWalDirs> {
        let wal = process.settings().remove(&SettingName::WAL_DIR);
        let on_host = |path: &str| self.engines.host_path(process, path);
        Some(DataAndWalDirs {
            data: on_host(&process.data_dir)?,
            wal: wal.as_deref().and_then(on_host),
        })
    }

    /// Finds the target's data and installation on the host.
    ///
    /// Unless the target names an installation, chooses the one that uses the member's data. Without data, guesses from
    /// names, client URLs and how `peer` runs etcd.
    pub(super) fn find_member(
        &self,
        target: &ProbeTarget,
        peer: Option<&Supervisor>,
    ) -> FoundMember {
        let candidates = self.candidates(target);
        let inspected =
            candidates.iter().filter_map(|paths| Some((paths, self.directories.get(paths)?)));
        let own = inspected.filter(|(_, directory)| {
            directory.data.owner.is_some_and(|owner| target.owners.contains(&owner.member))
        });

        let rank = |directory: &RawDirectory| {
            let is_mounted = self.installations.iter().any(|own| self.has_mounted(own, directory));
            (
                self.process_on(directory).is_none(),
                directory.data.state != DataState::Whole,
                !is_mounted,
            )
        };
        let mut copies = own.clone().map(|(_, directory)| directory);
        let own = own.min_by_key(|(_, directory)| rank(directory));
        let rival = own.and_then(|(_, best)| {
            copies.find(|copy| rank(copy) == rank(best) && copy.database != best.database)
        });

        let installation = match &target.supervisor {
            Some(name) => self.installations.iter().find(|candidate| candidate.is_called(name)),
            None => match own {
                // A wrapper script that does not name this data may belong to another cluster.
                Some((_, data)) => self.supervisor_of(data).or_else(|| {
                    self.likeliest(target, peer).filter(|candidate| candidate.is_understood())
                }),
                None => self.likeliest(target, peer),
            },
        };

        let stored =
            installation.filter(|own| own.is_understood()).and_then(|own| own.directories().pop());
        // If no WAL has the id of the member, only the running process shows where a wrapper keeps the data.
        let running =
            self.processes.iter().find(|process| installation.is_some_and(|own| own.has(process)));
        // In a container of an unknown kind, that path is not the host's.
        let is_open = |paths: &DataAndWalDirs| {
            self.directories.get(paths).is_some_and(|data| self.process_on(data).is_some())
        };
        let running = running.and_then(|process| self.directories_of(process)).filter(is_open);

        let found = own.map(|(directories, _)| directories.clone()).or(stored).or(running);
        let is_container = matches!(installation, Some(Installation::Container(_)));
        FoundMember {
            rival: if is_container { rival.map(|copy| copy.data.path.clone()) } else { None },
            installation: installation.cloned(),
            is_guess: found.is_none() && target.data_dir.is_none(),
            directories: target.directories_or(
                found.unwrap_or(DataAndWalDirs { data: USUAL_DATA_DIR.to_owned(), wal: None }),
            ),
        }
    }

    /// Whether an installation's settings point to this data directory.
    pub(super) fn leads_to(&self, installation: &Installation, data: &RawDirectory) -> bool {
        self.has_any(&installation.directories(), data)
    }

    /// Whether an installation's existing container uses this data, even if its files have been edited since.
    pub(super) fn has_mounted(&self, installation: &Installation, data: &RawDirectory) -> bool {
        self.has_any(&installation.present_directories(), data)
    }

    fn has_any(&self, all: &[DataAndWalDirs], data: &RawDirectory) -> bool {
        all.iter().any(|own| {
            self.directories.get(own).is_some_and(|own| own.data.real_path == data.data.real_path)
        })
    }

    /// Whether an installation has a process that runs on different data.
    pub(super) fn runs_another(&self, installation: &Installation, data: &RawDirectory) -> bool {
        self.processes.iter().any(|process| installation.has(process) && !self.uses(process, data))
    }

    /// Whether a unit with a wrapper script runs etcd on this data. The process cannot show that, because a
    /// container runs outside of the unit. So the unit must name no other data, and must either name this data or
    /// be the only wrapper on the host.
    pub(super) fn hides(&self, installation: &Installation, data: &RawDirectory) -> bool {
        let is_wrapper = |candidate: &&Installation| {
            matches!(candidate, Installation::Unit { .. })
                && candidate.is_for_etcd()
                && !candidate.is_understood()
        };

        let names = |directory: &RawDirectory| {
            installation.names(&directory.data.path)
                || installation.names(&directory.data.real_path)
        };
        let others = self.directories.values().filter(|directory| {
            directory.data.owner.is_some() && directory.data.real_path != data.data.real_path
        });
        let names_another = others.into_iter().any(names);

        let is_alone = self.installations.iter().filter(is_wrapper).count() == 1;
        let is_explained = |other: &Installation| {
            other.contained().is_some()
                && (self.has_mounted(other, data) || self.leads_to(other, data))
        };

        is_wrapper(&installation)
            && !self.installations.iter().any(is_explained)
            && !self.runs_another(installation, data)
            && !names_another
            && (names(data) || is_alone)
    }

    /// Whether a container advertises the client URLs of the target's member. If its data is not visible from the host,
    /// only those URLs identify the member.
    pub(super) fn advertises(&self, installation: &Installation, target: &ProbeTarget) -> bool {
        let Some(member) = &target.member else { return false };
        if installation.contained().is_none() || installation.is_absent() {
            return false;
        }

        let running = self.processes.iter().filter(|process| installation.has(process));
        let mut settings: Vec<_> = running.map(RawProcess::settings).collect();
        if installation.is_in_use() {
            settings.extend(installation.settings().map(StoredSettings::values));
        }
        settings
            .iter()
            .any(|values| urls(values, &SettingName::ADVERTISE_CLIENT_URLS) == member.client_urls)
    }

    /// Finds the installation that runs etcd on this data, or is most likely to.
    fn supervisor_of(&self, data: &RawDirectory) -> Option<&Installation> {
        let process = self.process_on(data);
        let has_process =
            |candidate: &Installation| process.is_some_and(|process| candidate.has(process));
        let may_be = |candidate: &&Installation| {
            has_process(candidate)
                || self.has_mounted(candidate, data)
                || (candidate.is_for_etcd()
                    && (self.leads_to(candidate, data) || self.hides(candidate, data)))
        };

        self.installations.iter().filter(may_be).min_by_key(|candidate| {
            // Prefer a pod to a unit that a package has left, and a manifest to a backup copy with a longer name.
            let is_unit = matches!(candidate, Installation::Unit { .. });
            (
                !has_process(candidate),
                !candidate.is_in_use(),
                !self.leads_to(candidate, data),
                is_unit,
                candidate.name().len(),
            )
        })
    }

    /// Guesses the target's installation without its data, from names, client URLs and the supervisor of a peer.
    fn likeliest(&self, target: &ProbeTarget, peer: Option<&Supervisor>) -> Option<&Installation> {
        let peers_name = peer.and_then(Supervisor::name);
        let name = target.entry.as_ref().map(|entry| &*entry.name);

        // Applications bundle their own etcd in their compose files, so a container must match more closely.
        let is_meant = |candidate: &Installation| match (candidate, candidate.member_name()) {
            (Installation::Container(own), None) => {
                peer.is_none()
                    && own.compose().is_some_and(|compose| compose.project.name.contains("etcd"))
            }
            (Installation::Container(_), own) => own == name,
            _ => candidate.is_for_etcd(),
        };
        let may_be = |candidate: &&Installation| {
            is_meant(candidate)
                || candidate.is_absent()
                || self.advertises(candidate, target)
                || peers_name.is_some_and(|name| candidate.is_called(name))
        };

        self.installations.iter().filter(may_be).min_by_key(|candidate| {
            let (is_pod, is_absent) =
                (matches!(candidate, Installation::Pod { .. }), candidate.is_absent());
            let is_prepared = !is_absent
                && candidate.contained().is_some()
                && name.is_some()
                && candidate.member_name() == name;
            (
                !(is_prepared || self.advertises(candidate, target)),
                // A host that has no kubelet at all may get its member as a unit.
                is_pod && is_absent && self.kubelets.is_empty(),
                peer.is_some_and(|peer| {
                    discriminant(peer) != discriminant(&candidate.supervisor())
                }),
                is_absent || name.is_none() || candidate.member_name() != name,
                !peers_name.is_some_and(|name| candidate.is_called(name)),
                !candidate.is_in_use(),
                !candidate.is_called("etcd.service"),
                candidate.name().len(),
            )
        })
    }
}
