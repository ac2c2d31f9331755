//! Conditions that make a membership change unsafe, each with its evidence.

use std::collections::{BTreeMap, BTreeSet};

use super::{ClusterView, FollowedLeader, MemberAnswer, answered, by_id, membership, names};
use crate::base::text::Text;
use crate::base::url::Url;
use crate::live::etcd::alarms::named_member;
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::observation::{Disturbance, Observation};
use crate::model::cluster::quorum::Standing;

impl ClusterView<'_> {
    pub(super) fn disturbances(&self, observation: &Observation) -> BTreeMap<Disturbance, Text> {
        // The CORRUPT alarm names no member if etcd cannot determine which members have the correct data.
        let sound = observation.voters().filter(|voter| voter.health != Health::Corrupt).count();
        let is_clear = Standing { healthy: sound, ..observation.standing() }.has_quorum()
            && !self.raised_for("CORRUPT").contains(&None);
        let corrupt = if is_clear { Disturbance::Corrupt } else { Disturbance::Inconsistent };

        let all = [
            (Disturbance::NoSpace, self.alarm("NOSPACE", observation)),
            (corrupt, self.alarm("CORRUPT", observation)),
            (Disturbance::Downgrade, self.downgrade()),
            (Disturbance::Election, self.election(observation)),
        ];
        let all = all.into_iter().filter_map(|(kind, evidence)| Some((kind, evidence?)));
        let all = all.chain(self.lists_that_differ(observation));
        all.map(|(kind, evidence)| (kind, evidence.into())).collect()
    }

    fn alarm(&self, alarm: &str, observation: &Observation) -> Option<String> {
        let unknown = || {
            "an unnamed member (etcd may show which one only to users with the `root` role)"
                .to_owned()
        };
        let members = self.raised_for(alarm);
        let members = members.iter().map(|id| id.map_or_else(unknown, |id| name(observation, id)));
        (members.len() > 0).then(|| format!("the alarm is active for {}", join(members)))
    }

    /// The members for which an alarm is active. `None` is an alarm that names no member.
    ///
    /// Every status response lists the alarms: `memberID:10276657743932975437 alarm:NOSPACE`. The `Alarm` call
    /// would append to the raft log, and an observation must not write.
    pub(super) fn raised_for(&self, alarm: &str) -> BTreeSet<Option<MemberId>> {
        let errors = self.by_member.values().flat_map(|answer| &answer.status.errors);
        errors.filter(|error| error.contains(alarm)).map(|error| named_member(error)).collect()
    }

    /// Describes the enabled downgrade, if there is one. Members report it since 3.6, and downgrades do not work in
    /// earlier versions.
    pub(super) fn downgrade(&self) -> Option<String> {
        let statuses = self.by_member.values().map(|answer| &answer.status);
        let mut downgrades = statuses.filter_map(|status| status.downgrade_info.as_ref());
        let enabled = downgrades.find(|downgrade| downgrade.enabled)?;
        Some(format!("a downgrade to {} is enabled", enabled.target_version))
    }

    /// Detects an election: members disagree on the leader, or some have none although a quorum answers.
    fn election(&self, observation: &Observation) -> Option<String> {
        let views: BTreeSet<_> = self.followed().map(|view| (view.leader, view.term)).collect();
        if views.len() > 1 {
            return Some(join(self.followed().map(|FollowedLeader { member, leader, term }| {
                format!(
                    "{} follows {} in term {term}",
                    name(observation, member),
                    name(observation, leader)
                )
            })));
        }

        let answering = observation.voters().filter(|voter| voter.endpoint.is_some()).count();
        let standing = Standing { healthy: answering, ..observation.standing() };
        // Some members learn of a new leader before others do.
        let is_leaderless = observation.voters().any(|voter| voter.health == Health::Leaderless);
        let is_led =
            observation.leader.is_some() && (observation.standing().has_quorum() || !is_leaderless);
        // Without a backlog, the reads may have failed because an election began after the members had named their
        // leader.
        let is_overloaded = observation.overload().is_some()
            && observation.voters().any(|voter| voter.is_too_slow() && self.backlog(voter.id) > 0);

        let voters = standing.voters;
        (!is_led && !is_overloaded && standing.has_quorum())
            .then(|| format!("{answering} of {voters} voters answer, without a common leader"))
    }

    /// Compares the authoritative member lists: those confirmed by a read, or held by most of their voters.
    ///
    /// Normally there is only one, unless a change is in progress. There are two clusters if each list has
    /// its own leader, or if two processes claim the same member id.
    fn lists_that_differ(&self, observation: &Observation) -> Option<(Disturbance, String)> {
        if let Some(both) = self.two_processes(observation) {
            return Some((Disturbance::SecondCluster, both));
        }

        let mut lists: BTreeMap<Vec<_>, MemberList> = BTreeMap::new();
        for (url, answer) in self.lists(observation) {
            let members = by_id(&answer.members);
            let key = members.iter().copied().map(membership);
            let list = lists.entry(key.collect()).or_default();
            list.text = format!("`{url}` lists {}", names(&members));
            list.holders.insert(answer.from.member_id);
            list.leaders.extend(answer.reads.then_some(answer.status.leader));
        }

        lists.retain(|members, list| {
            let voters = members.iter().filter(|(.., is_learner)| !is_learner);
            let healthy = voters.clone().filter(|(id, ..)| list.holders.contains(id)).count();
            !list.leaders.is_empty() || Standing { voters: voters.count(), healthy }.has_quorum()
        });

        // If we lack permission for `Status`, followers report their leader as 0.
        let is_unknown = lists.values().any(|list| list.leaders == [0].into());
        let leaders = lists.values().flat_map(|list| &list.leaders).filter(|id| **id != 0);
        let is_split =
            !is_unknown && leaders.clone().collect::<BTreeSet<_>>().len() == leaders.count();
        let kind = if is_split { Disturbance::SecondCluster } else { Disturbance::ListsDiffer };
        (lists.len() > 1).then(|| (kind, join(lists.into_values().map(|list| list.text))))
    }

    /// Finds two processes that claim to be the same member. Each of them then has a cluster of its own.
    fn two_processes(&self, observation: &Observation) -> Option<String> {
        let mut processes = BTreeMap::new();
        self.lists(observation).find_map(|(url, answer)| {
            let id = answer.from.member_id;
            let (other, first) = *processes.entry(id).or_insert((url, answer));
            let member = name(observation, MemberId(id));
            let both = format!("`{other}` and `{url}` are two processes of {member}");
            are_two_processes(first, answer).then_some(both)
        })
    }

    /// The answers that contain a member list of this cluster, with their URLs.
    fn lists(&self, observation: &Observation) -> impl Iterator<Item = (&Url, &MemberAnswer)> {
        let cluster = observation.cluster_id.number();
        answered(self.answers).filter(move |(_, answer)| {
            answer.from.cluster_id == cluster && !answer.members.is_empty()
        })
    }
}

/// A member list, and the members that hold it.
#[derive(Default)]
struct MemberList {
    text: String,
    holders: BTreeSet<u64>,
    /// The leader ids reported by the members that hold this list and serve reads. An id is 0 if we lack permission to
    /// see the leader.
    leaders: BTreeSet<u64>,
}

/// Whether two answers with the same member id must come from different processes.
fn are_two_processes(one: &MemberAnswer, other: &MemberAnswer) -> bool {
    let started_at = |answer: &MemberAnswer| answer.metrics.as_ref()?.started_at();
    let own = |answer: &MemberAnswer| {
        answer.members.iter().find(|own| own.id == answer.from.member_id).cloned()
    };
    started_at(one).zip(started_at(other)).is_some_and(|(a, b)| a != b) || own(one) != own(other)
}

fn name(observation: &Observation, id: MemberId) -> String {
    observation.member(id).map_or_else(|| format!("{id} (not a member)"), ToString::to_string)
}

fn join(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().collect::<Vec<_>>().join(", ")
}
