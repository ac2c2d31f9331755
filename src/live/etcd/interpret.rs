//! Builds an observation from the members' answers. This is a pure function.

mod disturbances;
mod links;
mod member_health;
mod target_cluster;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use etcd_client::proto::{PbMember, PbResponseHeader};

use super::answers::{ClusterAnswers, MemberAnswer};
use super::ask_member::unobserved;
use super::endpoint_error::EndpointPresence;
use super::metrics::Metrics;
use super::peer_traffic::{TrafficFlow, received};
use crate::base::amount::Size;
use crate::base::finding::Finding;
use crate::base::json::FORMAT_VERSION;
use crate::base::url::Url;
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, Health, MemberId, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::links::BrokenLink;
use crate::model::evidence::silence::Silence;
use crate::model::evidence::v2::WITHOUT_V2;

use target_cluster::{cluster, no_members};

pub(super) fn observation(answers: &ClusterAnswers) -> Result<Observation, Vec<Finding>> {
    let cluster_id = cluster(answers)?;
    let view = ClusterView::new(answers, cluster_id).ok_or_else(|| no_members(answers))?;
    let members: Vec<_> = view.listed.iter().map(|listed| view.member(listed)).collect();

    // The leader must not be dead. Reads on its followers may still have succeeded if it died or was removed a
    // moment ago.
    let may_lead =
        |id| members.iter().any(|member| member.id == id && member.health != Health::Dead);

    let records = view.by_member.values().filter_map(|answer| answer.last_apply.clone());
    let observation = Observation {
        format_version: FORMAT_VERSION.to_owned(),
        cluster_id,
        version: view.cluster_version(),
        leader: view.leader.filter(|leader| may_lead(*leader)),
        raft_index: view.raft_index(),
        last_apply: records.max_by_key(|last| last.raft_index),
        strangers: view.strangers(),
        members,
        ..Observation::default()
    };
    Ok(Observation { disturbances: view.disturbances(&observation), ..observation })
}

/// The members whose health needs more evidence: those that have started but did not answer, and learners,
/// which must be reachable before they may vote.
pub(super) fn undecided(answers: &ClusterAnswers) -> Vec<PbMember> {
    let Some(view) = target_view(answers) else { return Vec::new() };
    let is_undecided = |member: &&&PbMember| {
        let has_answered = view.by_member.contains_key(&MemberId(member.id));
        !member.name.is_empty() && (member.is_learner || !has_answered)
    };
    view.listed.iter().filter(is_undecided).map(|member| (*member).clone()).collect()
}

/// Whether a member will count as silent if its peers' traffic counters stay unchanged a little longer.
pub(super) fn awaits_silence(answers: &ClusterAnswers) -> bool {
    let view = target_view(answers);
    view.is_some_and(|view| {
        view.listed.iter().any(|member| view.flow(member) == TrafficFlow::Undecided)
    })
}

/// Returns how many bytes each answering member has received, as evidence that another member is silent. The result is
/// empty if there is a leader, or no member is silent.
pub(super) fn silence(answers: &ClusterAnswers) -> Silence {
    let Some(view) = target_view(answers) else { return Silence::default() };
    let is_silent = |member: &&PbMember| view.flow(member) == TrafficFlow::Silent;
    if view.leader.is_some() || !view.listed.iter().any(is_silent) {
        return Silence::default();
    }
    let survivors = view.by_member.keys();
    Silence(survivors.filter_map(|id| Some((*id, received(view.page(*id)?)?))).collect())
}

/// The pairs of followers that cannot reach each other.
pub(super) fn broken_links(answers: &ClusterAnswers) -> Vec<BrokenLink> {
    target_view(answers).map_or_default(|view| view.broken_links())
}

/// Counts the members for which no member list has a name.
pub(super) fn nameless(answers: &ClusterAnswers) -> usize {
    let view = target_view(answers);
    view.iter().flat_map(|view| &view.listed).filter(|member| member.name.is_empty()).count()
}

fn target_view(answers: &ClusterAnswers) -> Option<ClusterView<'_>> {
    ClusterView::new(answers, cluster(answers).ok()?)
}

fn answered(answers: &ClusterAnswers) -> impl Iterator<Item = (&Url, &MemberAnswer)> {
    answers.clients.iter().filter_map(|(url, answer)| Some((url, answer.as_ref().ok()?)))
}

/// The leader that a member follows, and in which term.
struct FollowedLeader {
    member: MemberId,
    leader: MemberId,
    term: u64,
}

/// The answers of one cluster's members.
struct ClusterView<'a> {
    answers: &'a ClusterAnswers,
    /// The members, sorted by id, as listed by the most up-to-date member.
    listed: Vec<&'a PbMember>,
    /// The answer of each listed member that responded.
    by_member: BTreeMap<MemberId, &'a MemberAnswer>,
    /// The URL at which each listed member answered.
    endpoints: BTreeMap<MemberId, &'a Url>,
    /// The leader, if all members that serve reads and name a leader agree on it.
    leader: Option<MemberId>,
}

impl<'a> ClusterView<'a> {
    fn new(answers: &'a ClusterAnswers, cluster: ClusterId) -> Option<Self> {
        let is_ours = |answer: &MemberAnswer| !answer.cluster().is_other_than(cluster);
        let ours = || answered(answers).filter(|(_, answer)| is_ours(answer));

        // Applied entries are committed, so the highest applied index has the latest member list. The term is
        // no guide, because any member raises it by starting an election.
        // During an upgrade to 3.6, only the older members have a list without stale members (etcd issue 20967).
        let lists = ours().filter(|(_, answer)| !answer.members.is_empty());
        let (_, best) = lists.max_by_key(|(_, answer)| {
            let version = answer.status.version.parse::<Version>();
            let is_older = answer.reads && version.is_ok_and(|version| version < WITHOUT_V2);
            (answer.reads, is_older, answer.status.raft_applied_index)
        })?;

        let all: Vec<_> = ours().map(|(_, answer)| answer).collect();
        let listed = by_id(&best.members).into_iter();
        let listed: Vec<_> =
            listed.map(|member| as_published(member, &all, &answers.earlier)).collect();

        // Ignore answers from removed members.
        let is_listed =
            |answer: &MemberAnswer| listed.iter().any(|member| member.id == answer.from.member_id);
        let mut answered: Vec<_> = ours().filter(|(_, answer)| is_listed(answer)).collect();
        // Prefer a URL that exactly one member advertises. Any other may reach a different member next time.
        // At a URL that several advertise, a copy of the member may answer.
        answered.sort_by_key(|(url, _)| {
            let owners = listed.iter().filter(|member| advertises(member, url)).count();
            (owners == 1, owners == 0)
        });

        let id = |answer: &MemberAnswer| MemberId(answer.from.member_id);
        let mut view = Self {
            answers,
            by_member: answered.iter().map(|(_, answer)| (id(answer), *answer)).collect(),
            endpoints: answered.iter().map(|(url, answer)| (id(answer), *url)).collect(),
            listed,
            leader: None,
        };

        let leaders: BTreeSet<_> = view.followed().map(|following| following.leader).collect();
        if leaders.len() == 1 {
            view.leader = leaders.first().copied();
        }
        Some(view)
    }

    /// URLs where the answering process is not a member, or not the member that advertises the URL. The
    /// cluster id is unknown if the process rejects us.
    fn strangers(&self) -> BTreeMap<Url, ClusterId> {
        let is_expected = |url: &Url, from: &PbResponseHeader| {
            let owners = self.listed.iter().filter(|member| advertises(member, url));
            let owners: Vec<_> = owners.map(|owner| owner.id).collect();
            let known = self.by_member.get(&MemberId(from.member_id));
            known.is_some_and(|known| known.from.cluster_id == from.cluster_id)
                && (owners.is_empty() || owners.contains(&from.member_id))
        };

        let is_advertised = |url| self.listed.iter().any(|member| advertises(member, url));
        let strangers = self.answers.clients.iter().filter_map(|(url, answer)| match answer {
            Ok(answer) if !is_expected(url, &answer.from) => Some((url, answer.cluster())),
            Err(error) if error.presence == EndpointPresence::Answers && !is_advertised(url) => {
                Some((url, ClusterId::Unknown))
            }
            _ => None,
        });
        strangers.map(|(url, cluster)| (url.clone(), cluster)).collect()
    }

    /// Members that serve reads, with the leader and the term that they follow.
    fn followed(&self) -> impl Iterator<Item = FollowedLeader> {
        // If we lack permission for `Status`, followers report no leader. The leader still reports itself.
        let reporting =
            self.by_member.iter().filter(|(_, answer)| answer.reads && answer.status.leader != 0);
        reporting.map(|(id, answer)| FollowedLeader {
            member: *id,
            leader: MemberId(answer.status.leader),
            term: answer.from.raft_term,
        })
    }

    fn member(&self, listed: &PbMember) -> LiveMember {
        let id = MemberId(listed.id);
        let answer = self.by_member.get(&id);
        let health = self.health(listed);
        LiveMember {
            role: if listed.is_learner { Role::Learner } else { Role::Voter },
            health,
            connected: answer.is_none()
                && (self.is_heard_of(listed) || self.is_silent_to_leader(listed)),
            reason: self.reason(listed, health),
            version: answer.and_then(|answer| answer.status.version.parse().ok()),
            endpoint: self.endpoints.get(&id).map(|url| (*url).clone()),
            lag: self.lag(id),
            db_size: answer.map(|answer| Size(answer.status.db_size.cast_unsigned())),
            quota: answer.copied().and_then(quota),
            started_at: self.page(id).and_then(Metrics::started_at),
            ..unobserved(listed)
        }
    }

    /// The metrics of a member.
    fn page(&self, member: MemberId) -> Option<&'a Metrics> {
        self.by_member.get(&member)?.metrics.as_ref()
    }

    fn pages(&self) -> impl Iterator<Item = &Metrics> {
        self.by_member.values().filter_map(|answer| answer.metrics.as_ref())
    }

    /// The leader's raft index or, without a leader, the highest one reported.
    fn raft_index(&self) -> Option<u64> {
        let leader = self.leader.and_then(|leader| self.by_member.get(&leader));
        let most = || self.by_member.values().map(|answer| answer.status.raft_index).max();
        leader.map(|leader| leader.status.raft_index).or_else(most)
    }

    fn lag(&self, id: MemberId) -> Option<u64> {
        let applied = self.by_member.get(&id)?.status.raft_applied_index;
        Some(self.raft_index()?.saturating_sub(applied))
    }

    /// Returns the cluster version: normally the members' lowest minor version, and during a downgrade their highest
    /// storage version.
    ///
    /// A new cluster reports 3.0 for a few seconds, which would mislead a plan. So the version that etcd reports is
    /// used only if a member does not answer.
    fn cluster_version(&self) -> Option<Version> {
        let statuses = || self.by_member.values().map(|answer| &answer.status);
        // etcd lowers the cluster version first, and each member converts its data seconds later. Only then does the
        // older etcd start.
        if self.downgrade().is_some() {
            let stored = statuses().filter_map(|status| {
                status.storage_version.parse().or(status.version.parse()).ok()
            });
            return stored.max().map(Version::without_patch);
        }

        let least = statuses()
            .filter_map(|status| status.version.parse().ok())
            .min()
            .map(Version::without_patch);
        let reported = self.pages().filter_map(Metrics::cluster_version).min();
        let is_silent = |member: &&PbMember| {
            !member.name.is_empty() && !self.by_member.contains_key(&MemberId(member.id))
        };
        if self.listed.iter().any(is_silent) { reported.or(least) } else { least }
    }
}

/// The member's database quota. `Status` reports it only from 3.6 on, so the metrics are preferred.
fn quota(answer: &MemberAnswer) -> Option<Size> {
    let in_status = u64::try_from(answer.status.db_size_quota).ok().filter(|bytes| *bytes > 0);
    answer.metrics.as_ref().map_or(in_status.map(Size), Metrics::quota)
}

/// Returns the list entry that has the name and client URLs that a member has published.
///
/// etcd 3.6 reads the members from the database, to which 3.5 did not always write names and client URLs. Until
/// a member has started with 3.6 too, other members may list it without them, or with outdated ones. The
/// member's own list is correct, and is therefore preferred.
fn as_published<'a>(
    member: &'a PbMember,
    answers: &[&'a MemberAnswer],
    earlier: &'a [PbMember],
) -> &'a PbMember {
    let own = answers.iter().filter(|answer| answer.reads && answer.from.member_id == member.id);
    let others = answers.iter().flat_map(|answer| &answer.members);
    let mut entries =
        own.flat_map(|answer| &answer.members).chain([member]).chain(others).chain(earlier);
    entries
        .find(|entry| membership(entry) == membership(member) && !entry.name.is_empty())
        .unwrap_or(member)
}

/// The part of a member that raft has agreed on: its id, its peer URLs and its role.
fn membership(member: &PbMember) -> (u64, &[String], bool) {
    (member.id, &member.peer_ur_ls, member.is_learner)
}

fn advertises(member: &PbMember, url: &Url) -> bool {
    member.client_ur_ls.iter().any(|own| Url::observed(own) == *url)
}

/// The members' names, or their ids if they have no name.
fn names(members: &[&PbMember]) -> String {
    let id = |member: &PbMember| MemberId(member.id).to_string();
    let name =
        |member: &&PbMember| if member.name.is_empty() { id(member) } else { member.name.clone() };
    members.iter().map(name).collect::<Vec<_>>().join(" ")
}

fn by_id(members: &[PbMember]) -> Vec<&PbMember> {
    let mut members: Vec<_> = members.iter().collect();
    members.sort_by_key(|member| member.id);
    members
}
