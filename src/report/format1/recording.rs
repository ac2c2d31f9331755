//! A recording of format 1. It holds the raw answers, whereas format 2 holds the conclusions drawn from them.

use serde::Deserialize;

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::json;
use crate::base::text::Text;
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, Health, MemberId, Name, Role};
use crate::model::cluster::observation::{self, LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::unhealthy_reason::UnhealthyReason;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Format1Recording {
    observed_at: String,
    #[serde(rename = "clusterID")]
    cluster_id: ClusterId,
    members: Vec<Format1Member>,
    leader: Option<MemberId>,
    disturbances: Vec<Format1Disturbance>,
    cluster_version: Option<Version>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Format1Member {
    id: MemberId,
    name: Option<Name>,
    #[serde(rename = "peerURLs")]
    peer_urls: Urls,
    #[serde(rename = "clientURLs")]
    client_urls: Urls,
    role: Role,
    condition: Format1MemberCondition,
    seen_by_leader: Witness,
    seen_by_peers: Witness,
    peer_port: Witness,
}

/// The result of querying a member at its client URL.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Format1MemberCondition {
    Unstarted,
    Running(Format1MemberStatus),
    /// The member rejected the client's certificate or user.
    Barred {
        reason: Text,
    },
    Silent {
        reason: Text,
    },
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Format1MemberStatus {
    endpoint: Url,
    version: Version,
    leader: Option<MemberId>,
    linearizable: Witness,
    raft_index: u64,
    applied_index: u64,
    db_size: Size,
    started_at: Option<u64>,
}

/// The answer to a yes-or-no check of a member, such as whether the leader sees it.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Witness {
    Yes,
    No,
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", tag = "kind")]
pub(super) enum Format1Disturbance {
    NoSpace { member: AlarmedMember },
    Corrupt { member: AlarmedMember },
    DowngradeEnabled,
    LeaderDisputed,
    TermMoving,
    ListsDiffer,
    NoQuorum,
}

/// The id of the member that an alarm names. `None` if the alarm names no member, which is recorded as the id 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
pub(super) struct AlarmedMember(Option<MemberId>);

impl From<String> for AlarmedMember {
    fn from(id: String) -> Self {
        Self(id.parse().ok())
    }
}

/// Parses a recording of format 1, and converts it to an observation.
pub(crate) fn observation(text: &str) -> Result<Observation, Finding> {
    let old: Format1Recording = serde_json::from_str(text).map_err(|error| {
        Code::NotARecording
            .error("cannot read this as a recorded observation")
            .detail(error)
            .help("record the cluster again: `etcdplan observe > live.json`")
    })?;

    let leader = old.members.iter().find(|member| Some(member.id) == old.leader);
    let raft_index = leader.and_then(Format1Member::status).map(|status| status.raft_index);
    let mut live = Observation {
        format_version: json::FORMAT_VERSION.to_owned(),
        observed_at: old.observed_at,
        cluster_id: old.cluster_id,
        version: old.cluster_version,
        members: old.members.iter().map(|member| member.converted(raft_index)).collect(),
        leader: old.leader,
        raft_index,
        ..Observation::default()
    };
    add_disturbances(&mut live, &old.disturbances);

    // Go through JSON, so that the result passes the same checks as every other recording.
    Observation::from_json(&json::write(&live))
}

/// Adds disturbances with their evidence, and marks the members that are corrupt.
pub(super) fn add_disturbances(live: &mut Observation, all: &[Format1Disturbance]) {
    use observation::Disturbance as Today;

    let is_corrupt = |id| all.contains(&Format1Disturbance::Corrupt { member: AlarmedMember(id) });
    for member in &mut live.members {
        if is_corrupt(Some(member.id)) && member.health.may_run() {
            member.health = Health::Corrupt;
        }
    }

    let sound = live.voters().filter(|voter| voter.health != Health::Corrupt).count();
    let is_minority = Standing { healthy: sound, ..live.standing() }.has_quorum();
    let corrupt =
        if is_minority && !is_corrupt(None) { Today::Corrupt } else { Today::Inconsistent };

    for disturbance in all {
        let (kind, evidence) = match disturbance {
            Format1Disturbance::NoSpace { member } => (Today::NoSpace, member.evidence(live)),
            Format1Disturbance::Corrupt { member } => (corrupt, member.evidence(live)),
            Format1Disturbance::DowngradeEnabled => {
                (Today::Downgrade, "a downgrade is enabled".into())
            }
            Format1Disturbance::LeaderDisputed => (Today::Election, "leaders differ".into()),
            Format1Disturbance::TermMoving => (Today::Election, "the term is rising".into()),
            Format1Disturbance::ListsDiffer => (Today::ListsDiffer, "member lists differ".into()),
            // The members' health already shows a lost quorum.
            Format1Disturbance::NoQuorum => continue,
        };
        live.disturbances
            .entry(kind)
            .and_modify(|known| *known = format!("{}; {evidence}", known.as_str()).into())
            .or_insert_with(|| evidence.into());
    }
}

impl AlarmedMember {
    fn evidence(self, live: &Observation) -> String {
        let name = |id| live.member(id).map_or_else(|| id.to_string(), ToString::to_string);
        format!("the alarm is active for {}", self.0.map_or("an unnamed member".into(), name))
    }
}

impl Format1Member {
    fn converted(&self, leader_index: Option<u64>) -> LiveMember {
        let status = self.status();
        let reason = match &self.condition {
            Format1MemberCondition::Barred { reason }
            | Format1MemberCondition::Silent { reason } => {
                Some(UnhealthyReason::new(reason.clone()))
            }
            Format1MemberCondition::Unstarted | Format1MemberCondition::Running(_) => None,
        };

        LiveMember {
            id: self.id,
            name: self.name.clone(),
            peer_urls: self.peer_urls.clone(),
            client_urls: self.client_urls.clone(),
            role: self.role,
            health: self.health(),
            connected: status.is_none() && self.appears_to_run(),
            reason,
            version: status.map(|status| status.version),
            endpoint: status.map(|status| status.endpoint.clone()),
            lag: status
                .zip(leader_index)
                .map(|(status, index)| index.saturating_sub(status.applied_index)),
            db_size: status.map(|status| status.db_size),
            quota: None,
            started_at: status.and_then(|status| status.started_at),
        }
    }

    fn status(&self) -> Option<&Format1MemberStatus> {
        match &self.condition {
            Format1MemberCondition::Running(status) => Some(status),
            Format1MemberCondition::Unstarted
            | Format1MemberCondition::Barred { .. }
            | Format1MemberCondition::Silent { .. } => None,
        }
    }

    fn health(&self) -> Health {
        let is_missed = [self.seen_by_leader, self.seen_by_peers].contains(&Witness::No);
        match &self.condition {
            Format1MemberCondition::Unstarted => Health::Unstarted,
            Format1MemberCondition::Running(status) => match (self.role, status.leader) {
                (Role::Voter, Some(_)) if status.linearizable == Witness::Yes => Health::Healthy,
                (Role::Voter, _) => Health::Leaderless,
                (Role::Learner, Some(_)) if self.seen_by_leader != Witness::No => Health::Healthy,
                (Role::Learner, _) => Health::Behind,
            },
            Format1MemberCondition::Silent { .. } if is_missed && !self.appears_to_run() => {
                Health::Dead
            }
            Format1MemberCondition::Silent { .. } | Format1MemberCondition::Barred { .. } => {
                Health::Unknown
            }
        }
    }

    fn appears_to_run(&self) -> bool {
        matches!(self.condition, Format1MemberCondition::Barred { .. })
            || [self.seen_by_leader, self.seen_by_peers, self.peer_port].contains(&Witness::Yes)
    }
}
