//! The rule book: whether an action is safe on a cluster.
//!
//! The planner uses it to find an order, and the run checks it again before each action, on a fresh look. A
//! rule is one function that holds its condition, code, message, numbers and help. To add a rule, write the
//! function and list it in [`RULES`].

mod addresses;
mod data;
mod disturbances;
mod divergence;
mod joining;
mod leader;
mod maintenance;
mod quorum;
mod versions;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::cluster::action::Action;
use crate::cluster::member::{Health, Name};
use crate::cluster::model::{ClusterModel, Member};
use crate::cluster::op::{Channel, Op};
use crate::cluster::quorum::Standing;
use crate::topology::{MinCanLose, Policy};

pub use disturbances::{troubles, unfinished_apply};
#[doc(hidden)]
pub use divergence::Trust;
pub(crate) use maintenance::assess_databases;
pub use quorum::missed_floor;
pub(crate) use versions::goes_back;
pub use versions::unreachable_version;

/// What the operator allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Limits {
    /// `policy.minCanLose` as a number.
    pub min_can_lose: Option<i64>,
    /// `--allow-outage`.
    pub allow_outage: bool,
}

/// The limits that the file sets.
impl From<&Policy> for Limits {
    fn from(policy: &Policy) -> Self {
        let min_can_lose = match policy.min_can_lose {
            MinCanLose::Floor(floor) => Some(floor.into()),
            MinCanLose::Auto => None,
        };
        Self { min_can_lose, allow_outage: false }
    }
}

/// An action on a cluster, as every rule sees it.
#[derive(Debug)]
struct Case<'a> {
    cluster: &'a ClusterModel,
    action: &'a Action,
    op: Op<'a>,
    member: &'a Name,
    limits: &'a Limits,
    before: Standing,
    lowest: Standing,
    after: Standing,
}

/// Every rule, in reporting order. A rule returns a finding if something is wrong.
const RULES: &[fn(&Case<'_>) -> Option<Finding>] = &[
    quorum::quorum_is_needed,
    disturbances::nothing_disturbs,
    disturbances::a_corrupt_member_leaves_first,
    quorum::last_voter_stays,
    quorum::quorum_stays,
    quorum::outage_is_allowed,
    quorum::enough_can_be_lost,
    joining::nothing_changes_beside_an_unstarted_voter,
    joining::nothing_joins_beside_a_dead_voter,
    joining::one_learner_at_a_time,
    joining::only_members_in_sync_vote,
    joining::learners_catch_up_undisturbed,
    leader::leader_moves_first,
    leader::leadership_can_move,
    addresses::peer_urls_are_valid,
    addresses::peer_urls_are_free,
    addresses::members_find_each_other,
    addresses::learners_keep_their_urls,
    addresses::certificates_come_first,
    versions::versions_fit_together,
    versions::restart_fits_the_cluster,
    data::nobody_starts_without_data,
    data::data_is_used_once,
    data::only_data_of_nobody_is_cleared,
    data::only_a_lost_cluster_is_restored,
    maintenance::only_healthy_voters_are_defragmented,
    maintenance::voters_catch_up_first,
    maintenance::only_sound_data_is_compacted,
    maintenance::corrupt_members_keep_their_alarm,
];

/// Judges an action. An empty list means that it is safe.
pub fn assess(cluster: &ClusterModel, action: &Action, limits: &Limits) -> Vec<Finding> {
    let after = match cluster.after(action) {
        Ok(after) => after,
        Err(impossible) => return vec![impossible],
    };
    let (before, lowest) = (cluster.standing(), cluster.lowest(action, &after));
    let (member, after) = (&action.member, after.standing());
    let case = Case { cluster, action, op: action.op(), member, limits, before, lowest, after };
    let findings = RULES.iter().filter_map(|rule| rule(&case));
    findings.chain(versions::known_bugs(&case)).collect()
}

/// Ends a rule that does not apply.
fn when(applies: bool) -> Option<()> {
    applies.then_some(())
}

impl<'a> Case<'a> {
    /// The action's member, if it is listed.
    fn target(&self) -> Option<&'a Member> {
        self.cluster.members.get(self.member)
    }

    fn other_members(&self) -> impl Iterator<Item = (&'a Name, &'a Member)> {
        self.cluster.members.iter().filter(|(name, _)| *name != self.member)
    }

    fn other_voters(&self) -> impl Iterator<Item = (&'a Name, &'a Member)> {
        self.cluster.voters().filter(|(name, _)| *name != self.member)
    }

    fn adds(&self) -> bool {
        matches!(self.op, Op::AddLearner { .. })
    }

    fn promotes(&self) -> bool {
        self.op == Op::Promote
    }

    /// Whether the action changes the member list or one of its entries.
    fn changes_members(&self) -> bool {
        self.op.channel() == Channel::Membership && !matches!(self.op, Op::MoveLeader { .. })
    }

    /// Whether the action makes a listed member temporarily unavailable.
    fn interrupts(&self) -> bool {
        self.op.interrupts() && self.target().is_some()
    }
}

/// A voter or learner that is not healthy.
fn is_down((_, member): &(&Name, &Member)) -> bool {
    member.health != Health::Healthy
}
