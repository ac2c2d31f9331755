//! The rule book: whether a step is safe.
//!
//! `judge` is the only gate. The planner asks it to find an order, and the run asks it again before each action,
//! with a fresh observation. A rule is one function that holds its condition, code, message, numbers and help. To
//! add a rule, write the function and list it below.

mod addresses;
mod alarms_and_elections;
mod certificates;
pub(crate) mod client_changes;
mod compact_and_disarm;
mod data_reuse;
mod defragmentation;
mod divergence;
pub(crate) mod evidence;
mod install_hook;
mod join_and_promote;
mod known_bugs;
mod leader_transfer_rules;
pub(crate) mod next_leader;
mod quorum;
mod quota;
mod trusted_data;
mod v2_keys;
mod versions;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Finding, permit};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::model::{ClusterModel, Member};
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;
use crate::model::topology::{MinCanLose, Policy};

pub(crate) use alarms_and_elections::{troubles, unfinished_apply};
pub(crate) use compact_and_disarm::alarm_is_back;
pub(crate) use evidence::NamedEvidence;
pub(crate) use known_bugs::{
    advised_release, newest_release, of_gateway as known_bug_of_gateway,
    of_target as known_bugs_of_target, of_version as known_bugs_of,
};
pub(crate) use quorum::missed_floor;
pub(crate) use quota::{NextQuota, QuotaSituation};
pub(crate) use trusted_data::DataTrust;
pub(crate) use versions::{can_downgrade, goes_back, unreachable_version};

/// The operator's safety limits: the required fault tolerance, and whether an outage is allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Limits {
    /// How many voter failures the cluster must tolerate: `policy.minCanLose`. Not set for `auto`, or in a plan that
    /// recovers, rolls back or destroys the cluster.
    pub min_can_lose: Option<i64>,
    /// Whether steps may cause an outage: `--allow-outage`. Also true in a plan that recovers, rolls back or destroys
    /// the cluster.
    pub allow_outage: bool,
    /// Whether restarts may cause an outage: `policy.allowOutage`. A saved plan has this in its `requires` section.
    #[serde(skip)]
    pub allow_restart_outage: bool,
    /// Whether the file has `tls`. The check of the hosts then proves that the members have their certificates.
    #[serde(skip)]
    pub has_tls_section: bool,
}

/// Takes the limits from a topology file's `policy` section.
impl From<&Policy> for Limits {
    fn from(policy: &Policy) -> Self {
        let min_can_lose = match policy.min_can_lose {
            MinCanLose::Floor(floor) => Some(floor.into()),
            MinCanLose::Auto => None,
        };
        Self { min_can_lose, ..Self::default() }
    }
}

/// The input of every rule: an action, the cluster before it, the evidence, and the resulting voter counts.
#[derive(Debug)]
struct RuleContext<'a> {
    cluster: &'a ClusterModel,
    action: &'a Action,
    op: &'a Op,
    member: &'a Name,
    evidence: &'a NamedEvidence,
    limits: &'a Limits,
    before: Standing,
    lowest: Standing,
    after: Standing,
}

/// A safety rule, which returns a finding if something is wrong with the action.
type SafetyRule = fn(&RuleContext<'_>) -> Option<Finding>;

/// The rules about members that hold different data. They run first, because the advice of any other rule could destroy
/// the correct copy.
const DATA_RULES: &[SafetyRule] = &[divergence::differing_data_does_not_spread];

/// The rules that judge an action by the cluster's members, health, versions and alarms, in reporting order.
const RULES: &[SafetyRule] = &[
    quorum::quorum_is_needed,
    alarms_and_elections::nothing_disturbs,
    alarms_and_elections::a_corrupt_member_leaves_first,
    quorum::last_voter_stays,
    quorum::quorum_stays,
    quorum::outage_is_allowed,
    quorum::enough_can_be_lost,
    join_and_promote::nothing_changes_beside_an_unstarted_voter,
    join_and_promote::nothing_joins_beside_a_dead_voter,
    join_and_promote::one_learner_at_a_time,
    join_and_promote::only_members_in_sync_vote,
    join_and_promote::learners_catch_up_undisturbed,
    leader_transfer_rules::leader_moves_first,
    leader_transfer_rules::leadership_can_move,
    addresses::peer_urls_are_valid,
    addresses::peer_urls_are_free,
    addresses::members_find_each_other,
    addresses::learners_keep_their_urls,
    addresses::certificates_come_first,
    versions::versions_fit_together,
    versions::restart_fits_the_cluster,
    versions::all_take_part_in_a_downgrade,
    versions::learners_fit_the_older_etcd,
    data_reuse::nobody_starts_without_data,
    data_reuse::no_restart_cures_corruption,
    data_reuse::data_is_used_once,
    data_reuse::only_data_of_nobody_is_cleared,
    data_reuse::only_a_lost_cluster_is_restored,
    defragmentation::only_healthy_voters_are_defragmented,
    defragmentation::voters_catch_up_first,
    compact_and_disarm::only_sound_data_is_compacted,
    compact_and_disarm::corrupt_members_keep_their_alarm,
];

/// The rules about evidence other than the member list. They come last, because a step may have to wait for the other
/// rules first, and its evidence is then read again.
const EVIDENCE_RULES: &[SafetyRule] = &[
    certificates::member_can_come_back,
    quota::database_fits,
    leader_transfer_rules::next_leader_reaches_everyone,
    install_hook::none_has_failed,
    v2_keys::none_block_the_upgrade,
    defragmentation::no_snapshot_is_under_way,
    defragmentation::no_backup_is_read,
    compact_and_disarm::all_have_room,
];

/// Judges an action on a cluster. `Ok` has the warnings, and `Err` the findings of the first list of rules that
/// blocks the action.
pub fn judge(
    cluster: &ClusterModel,
    action: &Action,
    evidence: &NamedEvidence,
    limits: &Limits,
) -> Result<Vec<Finding>, Vec<Finding>> {
    let next = cluster.after(action)?;
    let case = &RuleContext {
        cluster,
        action,
        op: action.op(),
        member: &action.member,
        evidence,
        limits,
        before: cluster.standing(),
        lowest: cluster.lowest(action, &next),
        after: next.standing(),
    };

    let findings = |rules: &'static [SafetyRule]| rules.iter().filter_map(|rule| rule(case));
    let mut warnings = permit(findings(DATA_RULES).collect())?;
    warnings.extend(permit(findings(RULES).chain(known_bugs::met_by(case)).collect())?);
    warnings.extend(permit(findings(EVIDENCE_RULES).collect())?);
    Ok(warnings)
}

/// Returns `None` if a rule does not apply, so that the rule can return early with `?`.
fn when(applies: bool) -> Option<()> {
    applies.then_some(())
}

impl<'a> RuleContext<'a> {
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
        *self.op == Op::Promote
    }

    /// Whether the action makes a listed member temporarily unavailable.
    fn interrupts(&self) -> bool {
        self.op.interrupts() && self.target().is_some()
    }
}

/// Whether a voter or learner is not healthy.
fn is_down((_, member): &(&Name, &Member)) -> bool {
    member.health != Health::Healthy
}
