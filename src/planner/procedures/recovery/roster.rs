//! The members of the lost cluster, and what is left of each.

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding};
use crate::base::url::Urls;
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, Health, MemberId, Name, Role, first_member};
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::survey::{Disk, DiskState, ListedMember, Survey};
use crate::model::evidence::disks::HostStates;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::diff::own_name;
use crate::plan::diff::pair::{Pairing, fits, pair};
use crate::planner::likely_mistakes::unasked_upgrade::version_of_data;
use crate::planner::likely_mistakes::upgrade::cannot_open;

/// Every member that a recovery must account for, with the evidence about it.
///
/// The members come from the file, and from the member lists of the disks and the running members. If there is no such
/// list, the backup's is used.
#[derive(Debug)]
pub(super) struct Roster<'a> {
    pub topology: &'a Topology,
    pub survey: &'a Survey,
    pub hosts: &'a HostStates,
    pub remains: &'a RecoveryEvidence,
    /// Whether `--foreign-backup` was given.
    pub accepts_foreign_backup: bool,
    pub members: Vec<RosterEntry<'a>>,
}

/// A member of the lost cluster, or an entry of the file.
#[derive(Debug)]
pub(super) struct RosterEntry<'a> {
    /// The member's name in the plan.
    pub name: Name,
    /// The member's entry in the topology file, if it has one.
    pub spec: Option<&'a MemberSpec>,
    /// The member's entry in the lost cluster's member list; `None` if it is not, or no longer, a member.
    pub listed: Option<LiveMember>,
    /// A former member's entry in the member list of an older disk.
    pub former: Option<LiveMember>,
    /// The data found where the file places this member. The data may belong to another member.
    pub disk: Option<&'a Disk>,
    /// Whether the member's data directory, as given in the file, was inspected.
    pub is_looked_at: bool,
    /// The member's state according to the members that answer.
    live: Option<&'a LiveMember>,
    /// Whether the operator has declared the member lost with `--lost`.
    pub is_lost: bool,
}

/// Which member list contains a member.
enum RosterMembership {
    /// The member is in the lost cluster's member list.
    Listed(LiveMember),
    /// The member was removed, but an older disk still lists it.
    Former(LiveMember),
    /// No current member matches this entry of the file.
    None,
}

impl<'a> Roster<'a> {
    /// Whether the backup of another cluster is restored where no cluster was. Nothing is lost then.
    pub(super) fn makes_a_copy(&self) -> bool {
        self.accepts_foreign_backup
            && self.topology.cluster.id.is_none()
            && self.members.iter().all(|entry| entry.listed.is_none() && entry.disk.is_none())
    }

    /// Returns the refusal for a member whose installed etcd cannot open its data.
    pub(super) fn unfit_binary(&self, entry: &RosterEntry<'_>) -> Option<Finding> {
        let database = self.remains.databases.get(&entry.name)?;
        if database.is_downgrading || entry.runs() {
            return None;
        }
        let installed = *self.hosts.installed.get(&entry.name)?;
        cannot_open(entry.spec?.address(), installed, database.cluster_version?)
    }

    /// Whether a member has begun again on an empty disk: its log has only the entries that a bootstrap writes. It
    /// votes for any candidate, whatever it had acknowledged before.
    pub(super) fn has_forgotten(&self, entry: &RosterEntry<'_>) -> bool {
        let is_blank = |disk: &Disk| disk.log.end().term == 1 && disk.log.beginning.is_none();
        entry.data().is_some_and(|disk| is_blank(disk) && disk.flaw.is_none())
            && self.survey.disks().any(|other| other.log.proves().term > 1)
    }

    /// Whether a member was added, and no member list or disk shows that it has started. The databases of some releases
    /// have no names at all.
    pub(super) fn has_never_started(&self, entry: &RosterEntry<'_>) -> bool {
        let has_name = |entry: &RosterEntry<'_>| {
            entry.listed.iter().chain(entry.live).any(|member| member.name.is_some())
        };
        entry.disk.is_none() && !has_name(entry) && self.members.iter().any(has_name)
    }

    /// Returns the etcd version of a member's data, if this release cannot judge such data.
    pub(super) fn unknown_version_of(&self, entry: &RosterEntry<'_>) -> Option<Version> {
        self.remains.databases.get(&entry.spec?.name)?.unknown_version()
    }

    /// The voters whose logs are not known in full. Empty if the others are a quorum, which has every acknowledged
    /// write.
    pub(super) fn may_hide_writes(&self) -> Vec<&RosterEntry<'a>> {
        let is_read = |entry: &&RosterEntry<'_>| {
            entry.data().is_some_and(|disk| disk.flaw.is_none()) && !self.has_forgotten(entry)
        };
        let (read, unread): (Vec<_>, Vec<_>) =
            self.members.iter().filter(|entry| entry.votes()).partition(is_read);
        let standing = Standing { voters: read.len() + unread.len(), healthy: read.len() };
        if standing.has_quorum() { Vec::new() } else { unread }
    }

    pub(super) fn new(
        topology: &'a Topology,
        survey: &'a Survey,
        remains: &'a RecoveryEvidence,
    ) -> Result<Self, Vec<Finding>> {
        let list = list(survey);
        let Pairing { kept, surplus, .. } = pair(topology, &list)?;
        let entry = |name, spec, membership| RosterEntry::new(name, spec, membership, survey);
        let in_file = topology.members.iter().map(|spec| {
            let listed = kept.iter().find(|(kept, _)| kept.name == spec.name);
            let listed = listed.map(|(_, listed)| RosterMembership::Listed((*listed).clone()));
            entry(spec.name.clone(), Some(spec), listed.unwrap_or(RosterMembership::None))
        });

        let older = survey.disks().map(|disk| observed(disk.current_list()));
        let former = outside(topology, older, &list);
        // Running members may know of members that no disk lists yet.
        let mut newer = outside(topology, survey.live.iter().cloned(), &list);
        newer.retain(|id, _| !former.contains_key(id));
        let others = surplus.into_iter().cloned().chain(newer.into_values()).map(|listed| {
            entry(own_name(&listed, topology, &list), None, RosterMembership::Listed(listed))
        });
        let former = former.into_iter().map(|(id, former)| {
            entry(id.to_string().into(), None, RosterMembership::Former(former))
        });

        let members = in_file.chain(others).chain(former).collect();
        let (hosts, accepts_foreign_backup) = (&remains.hosts, remains.accepts_foreign_backup);
        Ok(Self { topology, survey, hosts, remains, accepts_foreign_backup, members })
    }

    /// Describes the lost cluster before the first step. With `all`, the result includes non-members that have data.
    pub(super) fn observation(&self, all: bool) -> Observation {
        let members = self.members.iter().filter(|entry| entry.listed.is_some() || all);
        let mut members: Vec<_> = members.filter_map(RosterEntry::observed).collect();
        members.sort_by_key(|member| member.id);
        let observed_id = self.survey.live.as_ref().map(|live| live.cluster_id);
        let cluster_id = self.survey.disks().next().map(|disk| disk.cluster).or(observed_id);

        Observation {
            format_version: crate::base::json::FORMAT_VERSION.to_owned(),
            observed_at: self.survey.observed_at.clone(),
            cluster_id: cluster_id.unwrap_or_default(),
            members,
            addresses: self.remains.addresses.clone(),
            version: version_of_data(self.remains)
                .filter(|_| self.topology.cluster.version.is_none()),
            ..Observation::default()
        }
    }
}

/// Fills in the member and cluster ids of each database without a log. Such a database does not record its owner, so it
/// is attributed to the member at its location.
pub(super) fn identified(topology: &Topology, mut survey: Survey) -> Survey {
    let recorded = survey.disks().filter_map(|disk| disk.cluster.known());
    let cluster = recorded.max().or(topology.cluster.id).unwrap_or(ClusterId::Unrecorded);
    let listed = list(&survey).members;

    for spec in &topology.members {
        let disk = survey.disks.get_mut(&spec.name).and_then(Option::as_mut);
        if let Some(disk) = disk.filter(|disk| disk.member == MemberId::default()) {
            let (unlisted, _) = first_member(&spec.peer_urls, "");
            disk.member = listed
                .iter()
                .find(|member| fits(spec, member))
                .map_or(unlisted, |member| member.id);
            disk.cluster = cluster;
        }
    }

    survey
}

/// Drops from the survey any data of other clusters that an earlier recovery renamed and kept. Returns a warning if
/// there was any, because nothing on a disk shows which of two clusters is newer.
pub(super) fn forget_other_clusters(topology: &Topology, survey: &mut Survey) -> Option<Finding> {
    let is_of_the_file = |disk: &&Disk| {
        let is_entry =
            |listed: &ListedMember| topology.members.iter().any(|spec| fits(spec, &listed.into()));
        disk.state != DiskState::PutAside && disk.current_list().iter().any(is_entry)
    };
    let in_place = survey.disks().find(is_of_the_file).map(|disk| disk.cluster);
    let answering = survey.live.as_ref().map(|live| live.cluster_id);
    let current = topology.cluster.id.or(in_place).or(answering)?.known()?;
    let is_seen = answering == Some(current) || survey.disks().any(|disk| disk.cluster == current);
    if !is_seen && survey.backup.is_none() {
        return None;
    }

    let is_other =
        |disk: &mut Disk| disk.state == DiskState::PutAside && disk.cluster.is_other_than(current);
    let others = survey.disks.iter_mut().filter_map(|(name, disk)| {
        Some(format!("`{name}` has data of cluster {}", disk.take_if(is_other)?.cluster))
    });
    let others: Vec<_> = others.collect();
    let message = format!(
        "old data that was renamed is ignored, because it does not belong to cluster {current}"
    );
    (!others.is_empty()).then(|| Code::ForeignDataIgnored.warning(message).details(others))
}

/// The member list from the most up-to-date log, or else from the answering members, or from the backup.
fn list(survey: &Survey) -> Observation {
    let rank = |disk: &&Disk| (survey.is_complete(&disk.log), disk.log.end());
    let farthest = survey.disks().max_by_key(rank);
    let in_force = farthest.map_or_default(Disk::current_list);
    match (&survey.live, &survey.backup) {
        (Some(live), _) if in_force.is_empty() => live.clone(),
        (None, Some(backup)) if in_force.is_empty() => {
            observed(&one_at_each_address(&backup.members))
        }
        _ => observed(in_force),
    }
}

/// Members that appear only in the `others` lists, and share no peer URL with an entry in the file.
fn outside(
    topology: &Topology,
    others: impl Iterator<Item = Observation>,
    list: &Observation,
) -> BTreeMap<MemberId, LiveMember> {
    let outside = others.flat_map(|other| other.members);
    let outside =
        outside.filter(|member| list.member(member.id).is_none() && !is_in_file(topology, member));
    outside.map(|member| (member.id, member)).collect()
}

/// Returns the cluster that the file describes, if it has a quorum.
pub(crate) fn serving<'a>(topology: &Topology, survey: &'a Survey) -> Option<&'a Observation> {
    let live = survey.live.as_ref()?;
    let serves =
        |voter: &LiveMember| voter.health == Health::Healthy && is_in_file(topology, voter);
    let is_one = live.disturbance(Disturbance::SecondCluster).is_none();
    (is_one && live.voters().any(serves)).then_some(live)
}

/// Whether an entry of the file has one of the member's peer URLs.
pub(super) fn is_in_file(topology: &Topology, member: &LiveMember) -> bool {
    topology.members.iter().any(|spec| spec.peer_urls.shares_any(&member.peer_urls))
}

/// Keeps only the first member at each peer URL. etcd 3.4 keeps the members of the lost cluster in a restored database,
/// alongside the members that replaced them.
fn one_at_each_address(list: &[ListedMember]) -> Vec<ListedMember> {
    let mut kept = Vec::<ListedMember>::new();
    for member in list {
        if !kept.iter().any(|other| other.peer_urls.shares_any(&member.peer_urls)) {
            kept.push(member.clone());
        }
    }
    kept
}

fn observed(list: &[ListedMember]) -> Observation {
    Observation { members: list.iter().map(LiveMember::from).collect(), ..Observation::default() }
}

impl<'a> RosterEntry<'a> {
    fn new(
        name: Name,
        spec: Option<&'a MemberSpec>,
        membership: RosterMembership,
        survey: &'a Survey,
    ) -> Self {
        let (listed, former) = match membership {
            RosterMembership::Listed(listed) => (Some(listed), None),
            RosterMembership::Former(former) => (None, Some(former)),
            RosterMembership::None => (None, None),
        };

        let place = spec.and_then(|spec| survey.disks.get(&spec.name));
        let disk = place.and_then(Option::as_ref);
        let known = listed.as_ref().or(former.as_ref()).map(|known| known.id);
        let id = known.or(disk.map(|disk| disk.member));
        let live = survey.live.as_ref().and_then(|live| live.member(id?));
        let (is_looked_at, is_lost) = (place.is_some(), survey.lost.contains(&name));
        Self { name, spec, listed, former, disk, is_looked_at, live, is_lost }
    }

    fn observed(&self) -> Option<LiveMember> {
        let former = || {
            let (spec, disk) = (self.spec?, self.disk?);
            let (id, peer_urls) = (disk.member, spec.peer_urls.clone());
            Some(LiveMember { id, peer_urls, role: Role::Learner, ..LiveMember::default() })
        };
        let member = self.listed.clone().or_else(former)?;
        let connected = member.connected || self.live.is_some_and(LiveMember::is_silent);
        let quota = self.live.and_then(|live| live.quota);
        Some(LiveMember { health: self.health(), connected, quota, ..member })
    }

    pub(super) fn health(&self) -> Health {
        match self.disk.map(|disk| disk.state) {
            Some(DiskState::Runs) => Health::Leaderless,
            _ if self.answers() => Health::Leaderless,
            Some(DiskState::Stopped) => Health::Stopped,
            None if self.live.is_some_and(LiveMember::is_heard_of) => Health::Unknown,
            Some(DiskState::PutAside) => Health::Wiped,
            None if self.is_seen() || self.is_lost => Health::Wiped,
            None => self.live.map_or_default(|live| live.health),
        }
    }

    /// Whether a process is using the data at this member's location.
    pub(super) fn runs(&self) -> bool {
        self.disk.is_some_and(|disk| disk.state == DiskState::Runs)
    }

    /// Whether the member itself reports that it is running.
    pub(super) fn answers(&self) -> bool {
        self.live.is_some_and(|live| live.health.may_run() && live.health != Health::Unknown)
    }

    /// Returns the disk if it holds this member's own data. It may instead hold the data of a member that this one
    /// replaced.
    pub(super) fn data(&self) -> Option<&'a Disk> {
        let listed = self.listed.as_ref()?;
        self.disk.filter(|disk| disk.member == listed.id)
    }

    /// Returns the member's listed peer URLs if the file names a different host, which lacks the member's data.
    pub(super) fn elsewhere(&self) -> Option<&Urls> {
        let listed = &self.listed.as_ref()?.peer_urls;
        let is_there = self.spec?.peer_urls.shares_host(listed) || self.data().is_some();
        (!is_there).then_some(listed)
    }

    /// Whether the member's own host was inspected.
    pub(super) fn is_seen(&self) -> bool {
        self.is_looked_at && self.elsewhere().is_none()
    }

    pub(super) fn votes(&self) -> bool {
        self.listed.as_ref().is_some_and(|listed| listed.role == Role::Voter)
    }

    /// Whether the member is treated as lost although its host was not inspected.
    pub(super) fn is_given_up(&self) -> bool {
        !self.is_seen() && (self.is_lost || self.former.is_some())
    }

    /// Returns the member's disk, if etcd can start on it at the peer URLs that the other members know.
    pub(super) fn startable(&self) -> Option<&Disk> {
        let (listed, spec) = (self.listed.as_ref()?, self.spec?);
        let is_found = listed.peer_urls == spec.peer_urls;
        self.data()
            .filter(|disk| is_found && disk.flaw.is_none() && disk.state != DiskState::PutAside)
    }
}
