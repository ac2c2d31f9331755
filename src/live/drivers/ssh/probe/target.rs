//! The member that a probe searches for on a host, and what is known about it beforehand.

use crate::base::finding::Finding;
use crate::live::drivers::ssh::probe::parse::DataAndWalDirs;
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::DataLocation;
use crate::model::evidence::hosts::{HostFacts, MemberSite};
use crate::model::topology::{DataPolicy, MemberSpec, Topology};
use crate::plan::diff::pair::fits;
use crate::plan::job::Job;

/// The member that a probe looks for: a member of the cluster, an entry of the topology file, or both.
#[derive(Clone)]
pub(in crate::live::drivers::ssh) struct ProbeTarget {
    pub host: String,
    /// The entry in the topology file, including its secrets.
    pub entry: Option<MemberSpec>,
    pub member: Option<LiveMember>,
    /// Whether an unfinished apply has removed `member` from the cluster.
    pub is_removed: bool,
    /// The ids of the members whose data counts as this target's.
    pub owners: Vec<MemberId>,
    /// The name of the member's unit or container, or the path of its manifest, if known.
    pub supervisor: Option<String>,
    pub data_dir: Option<String>,
    pub wal_dir: Option<String>,
}

impl ProbeTarget {
    /// One target for each entry, and one for each live member that has no entry on its host.
    pub(in crate::live::drivers::ssh) fn all(topology: &Topology, live: &Observation) -> Vec<Self> {
        let mut members: Vec<_> = live.members.iter().collect();
        let mut targets = Vec::new();
        for entry in &topology.members {
            let is_here = |live: &&LiveMember| {
                fits(entry, live) && entry.peer_urls.shares_host(&live.peer_urls)
            };
            // A resumed replacement lists the removed member first and its successor last. Take the successor.
            let member = members.iter().rposition(is_here).map(|index| members.remove(index));
            targets.push(Self {
                entry: Some(entry.clone()),
                member: member.cloned(),
                is_removed: live.standing().has_quorum()
                    && member.is_some_and(|it| it.health == Health::Stopped),
                owners: live
                    .members
                    .iter()
                    .filter(|live| fits(entry, live))
                    .map(|live| live.id)
                    .collect(),
                ..Self::at(entry.place(), entry.host.unit.clone())
            });
        }

        targets.extend(members.into_iter().map(|member| Self {
            member: Some(member.clone()),
            owners: vec![member.id],
            ..Self::at(topology.place_of(member), topology.host.unit.clone())
        }));
        targets
    }

    /// Builds the target for a job's member.
    ///
    /// `found` has the facts from before the first step, and they take precedence: a removed member exits, and its
    /// process may have been the only evidence of its unit and its data.
    pub(in crate::live::drivers::ssh) fn of_job(
        job: &Job,
        topology: &Topology,
        found: Option<&HostFacts>,
    ) -> Self {
        let unit = job.entry.as_ref().and_then(|entry| entry.host.unit.clone());
        let mut target = Self {
            entry: job.entry.clone(),
            member: job.live.clone(),
            owners: job.live.iter().map(|live| live.id).collect(),
            ..Self::at(job.place().clone(), unit.or_else(|| topology.host.unit.clone()))
        };

        if let Some(found) = found.filter(|found| !found.data.is_guess) {
            let is_its_supervisor = job.starts() || found.supervisor.owns_data();
            if is_its_supervisor && let Some(name) = found.supervisor.name() {
                target.supervisor = Some(name.to_owned());
            }
            target.data_dir = Some(found.data.path.clone());
            target.wal_dir.clone_from(&found.data.wal_dir);
        }
        target
    }

    pub(in crate::live::drivers::ssh) fn at(
        DataLocation { host, data_dir, wal_dir }: DataLocation,
        supervisor: Option<String>,
    ) -> Self {
        Self {
            host,
            entry: None,
            member: None,
            is_removed: false,
            owners: Vec::new(),
            supervisor,
            data_dir,
            wal_dir,
        }
    }

    /// Returns the target without its unit and directories, to search the whole host.
    pub(in crate::live::drivers::ssh) fn without_location(&self) -> Self {
        Self { supervisor: None, data_dir: None, wal_dir: None, ..self.clone() }
    }

    /// The name of the member's unit, if known. Those of manifests and containers have characters that no unit has.
    pub(super) fn unit(&self) -> Option<&str> {
        self.supervisor.as_deref().filter(|name| !name.contains(['/', ' ']))
    }

    /// Whether the cluster gives reason to believe that the host is off.
    pub(super) fn may_be_off(&self) -> bool {
        self.member.as_ref().is_some_and(|it| matches!(it.health, Health::Dead | Health::Unknown))
    }

    /// Whether the member is dead and not in the file, and a plan only removes it without working on its host.
    pub(super) fn only_leaves(&self, topology: &Topology, live: &Observation) -> bool {
        let leaves = |member: &LiveMember| {
            member.health == Health::Dead
                && topology.members.iter().all(|entry| !fits(entry, member))
        };
        self.member.as_ref().is_some_and(leaves)
            && live.standing().has_quorum()
            && !topology.policy.wipe_removed
    }

    /// Returns the target's data and WAL directories, using those of `found` where the target has none.
    pub(super) fn directories_or(&self, found: DataAndWalDirs) -> DataAndWalDirs {
        DataAndWalDirs {
            data: self.data_dir.clone().unwrap_or(found.data),
            wal: self.wal_dir.clone().or(found.wal),
        }
    }

    /// The job that starts the member whose data is on this host, or a new member if there is none.
    pub(super) fn job(&self, facts: &HostFacts, live: &Observation) -> Job {
        let owner =
            facts.data.owner.map(|owner| owner.member).filter(|id| self.owners.contains(id));
        let member = owner.and_then(|id| live.member(id)).cloned();
        let job = if let Some(entry) = &self.entry {
            // A member whose data was just moved here has no settings on this host yet, like a new member.
            let arrives = entry.data == DataPolicy::Copy && self.member.is_none();
            Job { live: if arrives { None } else { member }, ..Job::at_home(entry) }
        } else {
            let at = DataLocation { host: self.host.clone(), ..DataLocation::default() };
            let name = self.member.as_ref().map_or_default(ToString::to_string);
            Job { live: self.member.clone(), ..Job::start(name.into(), at) }
        };
        Job { cluster: Some(live.cluster_id), ..job }
    }

    pub(super) fn site(&self, facts: Result<HostFacts, Finding>) -> MemberSite {
        MemberSite {
            host: self.host.clone(),
            entry: self.entry.as_ref().map(|entry| entry.name.clone()),
            member_id: self.member.as_ref().map(|member| member.id),
            probe: facts.into(),
        }
    }
}
