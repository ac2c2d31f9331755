//! What a driver has found in the data directory of each member.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::text::Text;
use crate::base::version::Version;
use crate::model::cluster::member::Name;
use crate::model::cluster::survey::{Disk, DiskState};
use crate::model::evidence::hosts::{ApiServer, ListedMount, Supervisor};
use crate::model::evidence::originals::HostSettings;
use crate::model::evidence::v2::{Inspection, V2Keys};
use crate::model::topology::Topology;

/// The result of inspecting the host of each member in the file.
#[derive(Clone, Debug, Default)]
pub struct DiskInspections {
    /// The inspection of each member's data directory, or `None` if the directory has no data.
    pub inspections: BTreeMap<Name, Option<Inspection>>,
    /// What else is known about the hosts.
    pub hosts: HostStates,
    /// Why members are missing from `inspections`.
    pub failures: BTreeMap<Name, Finding>,
}

/// The state of the members' hosts, apart from their data directories. Most of it needs the `ssh` driver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostStates {
    /// The members whose hosts ssh cannot connect to.
    pub unreachable: BTreeSet<Name>,
    /// The members whose hosts are up, but could not be probed, as when sudo fails or a disk hangs.
    pub unreadable: BTreeSet<Name>,
    /// The members whose etcd a unit, a kubelet or a container engine may start at any moment.
    pub supervised: BTreeSet<Name>,
    /// What runs etcd on each host that was probed, whether or not it is enabled.
    pub supervisors: BTreeMap<Name, Supervisor>,
    /// The members whose etcd runs, but cannot work with its listed peers, as when its host can connect to none of
    /// them.
    pub cut_off: BTreeSet<Name>,
    /// The members that have just crashed, and that their supervisor restarts. They may be up at any moment.
    pub crashing: BTreeSet<Name>,
    /// The disk that each host lists for its data, if that disk is not mounted.
    pub unmounted: BTreeMap<Name, ListedMount>,
    /// The quota in the settings of each host that has data.
    pub quotas: BTreeMap<Name, Size>,
    /// The settings on each member's host, and the values that they had before the topology file set them. The
    /// `process` driver reports these too.
    pub settings: BTreeMap<Name, HostSettings>,
    /// The commands that clear a host for a different member, for each host whose data has the ids of an unconfigured
    /// etcd.
    pub rename_hints: BTreeMap<Name, Vec<Hint>>,
    /// The version of the binary that the unit of each stopped or crashing member would start.
    pub installed: BTreeMap<Name, Version>,
    /// The API server on the host of each member.
    pub api_servers: BTreeMap<Name, ApiServer>,
    /// The members whose hosts can run no static pod before `kubeadm join`.
    pub awaiting_kubeadm: BTreeSet<Name>,
}

impl HostStates {
    /// Adds the states of other hosts. Every field is named, so that a new one cannot be forgotten.
    pub(crate) fn merge(&mut self, other: Self) {
        let Self {
            unreachable,
            unreadable,
            supervised,
            supervisors,
            cut_off,
            crashing,
            unmounted,
            quotas,
            settings,
            rename_hints,
            installed,
            api_servers,
            awaiting_kubeadm,
        } = other;
        self.unreachable.extend(unreachable);
        self.unreadable.extend(unreadable);
        self.supervised.extend(supervised);
        self.supervisors.extend(supervisors);
        self.cut_off.extend(cut_off);
        self.crashing.extend(crashing);
        self.unmounted.extend(unmounted);
        self.quotas.extend(quotas);
        self.settings.extend(settings);
        self.rename_hints.extend(rename_hints);
        self.installed.extend(installed);
        self.api_servers.extend(api_servers);
        self.awaiting_kubeadm.extend(awaiting_kubeadm);
    }
}

impl DiskInspections {
    /// Returns the data of each member whose directory was read. An empty directory has `None`.
    pub fn disks(&self) -> BTreeMap<Name, Option<Disk>> {
        let disk =
            |found: &Option<Inspection>| found.as_ref().map(|inspection| inspection.disk.clone());
        self.inspections.iter().map(|(name, found)| (name.clone(), disk(found))).collect()
    }

    pub(crate) fn first_with_v2_keys(&self) -> Option<&Name> {
        let has_keys = |found: &Inspection| found.v2_keys == V2Keys::Present;
        self.inspections
            .iter()
            .find(|(_, found)| found.as_ref().is_some_and(has_keys))
            .map(|(name, _)| name)
    }

    /// Returns the members whose inspection showed that they are not running, or are cut off from all peers.
    pub(crate) fn down(&self) -> impl Iterator<Item = Name> {
        let runs = |found: &Inspection| found.disk.state == DiskState::Runs;
        let stopped =
            self.inspections.iter().filter(move |(_, found)| !found.as_ref().is_some_and(runs));
        stopped.map(|(name, _)| name).chain(&self.hosts.cut_off).cloned()
    }

    /// Warns that `what` was not checked on the disks that were not inspected. The `lost` members are ignored.
    pub(crate) fn unchecked(
        &self,
        topology: &Topology,
        lost: &[Name],
        what: &str,
    ) -> Option<Finding> {
        let unseen = topology.members.iter().filter(|entry| {
            !self.inspections.contains_key(&entry.name) && !lost.contains(&entry.name)
        });
        let unseen: Vec<_> = unseen.map(|entry| entry.name.to_string()).collect();

        let reasons =
            self.failures.iter().filter(|(name, _)| !lost.contains(name)).map(|(_, failure)| {
                let lines = [&failure.message].into_iter().chain(failure.details.first());
                lines.map(Text::as_str).collect::<Vec<_>>().join(": ")
            });
        let cannot =
            self.failures.is_empty().then_some("this driver does not read data directories");

        let message = format!("not checked on {}: {what}", unseen.join(", "));
        (!unseen.is_empty())
            .then(|| Code::CheckSkipped.warning(message).details(reasons).details(cannot))
    }
}
