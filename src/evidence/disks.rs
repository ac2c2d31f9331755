//! What a driver has found in the data directory of each member.

use std::collections::BTreeMap;

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cluster::member::Name;
use crate::cluster::survey::{Disk, DiskState, HostStates};
use crate::evidence::v2::{Inspection, V2Keys};
use crate::topology::Topology;

/// The result of inspecting the host of each member in the file.
#[derive(Debug, Default)]
pub struct DiskInspections {
    /// `None`: the directory has no data.
    pub inspections: BTreeMap<Name, Option<Inspection>>,
    pub(crate) hosts: HostStates,
    /// Why members are missing from `inspections`.
    pub failures: Vec<Finding>,
}

impl DiskInspections {
    /// Notes that the host of a member does not answer, as the driver `ssh` sees it.
    pub fn add_unreachable(&mut self, member: Name) {
        self.hosts.unreachable.insert(member);
    }

    pub(crate) fn disks(&self) -> BTreeMap<Name, Option<Disk>> {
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

    /// The members whose inspection showed that they are not running.
    pub(crate) fn down(&self) -> impl Iterator<Item = Name> {
        let runs = |found: &Inspection| found.disk.state == DiskState::Runs;
        let stopped =
            self.inspections.iter().filter(move |(_, found)| !found.as_ref().is_some_and(runs));
        stopped.map(|(name, _)| name).chain(&self.hosts.cut_off).cloned()
    }

    /// The warning that the check of `what` could not include some disks.
    pub(crate) fn unchecked(&self, topology: &Topology, what: &str) -> Option<Finding> {
        let unseen =
            topology.members.iter().filter(|entry| !self.inspections.contains_key(&entry.name));
        let unseen: Vec<_> = unseen.map(|entry| entry.name.to_string()).collect();
        let reasons = self.failures.iter().map(|failure| {
            let lines = [&failure.message].into_iter().chain(failure.details.first());
            lines.map(Text::as_str).collect::<Vec<_>>().join(": ")
        });
        let cannot =
            self.failures.is_empty().then_some("this driver does not read data directories");
        let message = format!("not checked on {}: {what}", unseen.join(", "));
        (!unseen.is_empty())
            .then(|| Finding::warning("W0514", message).details(reasons).details(cannot))
    }
}
