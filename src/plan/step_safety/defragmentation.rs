//! What a defragmentation does to the quorum, and what else it needs.
//!
//! A member serves nothing while it defragments, so it counts as down (`Op::interrupts`). The rules for the quorum
//! and the leader then judge the step as they judge a restart: leadership moves first, and enough other voters must
//! be healthy. Unlike a restart, it ends by itself, so `--allow-outage` lets it suspend the quorum of any cluster.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise};
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::plan::step_safety::{RuleContext, when};

/// Blocks the defragmentation of a learner or an unhealthy voter. A learner refuses the call
/// (`isRPCSupportedForLearner` in etcd's `v3rpc/util.go`).
pub(super) fn only_healthy_voters_are_defragmented(case: &RuleContext<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Defragment { .. }))?;
    let name = case.member;
    let member = case.target()?;

    if member.role == Role::Learner {
        return Code::CannotDefragmentMember
            .refusal(format!("cannot defragment {name}: it is a learner"))
            .help(
                Hint::new(
                    "defragment the voters, then replace the learner so that it copies their data",
                )
                .run(HintFlag::replace(name)),
            )
            .into();
    }

    when(member.health != Health::Healthy)?;
    Code::CannotDefragmentMember
        .not_yet(format!("cannot defragment {name}: it is {}", member.health))
        .help(Hint::bring_back(&[name]))
        .into()
}

/// Delays a defragmentation while another voter is behind or has no leader. A voter that answers without serving reads
/// may be about to receive a snapshot, or be defragmenting.
pub(super) fn voters_catch_up_first(case: &RuleContext<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Defragment { .. }))?;
    when(case.before.has_quorum() && !case.limits.allow_outage)?;

    let (name, _) = case
        .other_voters()
        .find(|(_, voter)| matches!(voter.health, Health::Behind | Health::Leaderless))?;
    let message = format!("{} must wait: {name} may be catching up", case.action.doing());
    Code::DefragmentMustWait
        .not_yet(message)
        .help(
            HintPremise::Confirmed
                .when("if that voter stays disconnected")
                .run(HintFlag::AllowOutage),
        )
        .into()
}

/// Delays a defragmentation while any member sends or receives a snapshot. Before 3.4.38, 3.5.23 and 3.6.5, a member
/// that applies a snapshot while it defragments corrupts its data.
pub(super) fn no_snapshot_is_under_way(case: &RuleContext<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Defragment { .. }))?;
    let databases = case.evidence.databases.as_ref()?;
    let is_busy = |member: &&LiveMember| {
        databases.get(member).is_some_and(|database| database.transfers_snapshot)
    };
    let member = case.evidence.live.members.iter().find(is_busy)?;

    let message =
        format!("{} must wait: {member} is sending or receiving a snapshot", case.action.doing());
    Some(Code::DefragmentMustWait.not_yet(message))
}

/// Delays a defragmentation while a backup is read from its member. etcd cannot close the old database file until the
/// backup ends, so the member would be blocked for all that time.
pub(super) fn no_backup_is_read(case: &RuleContext<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Defragment { .. }))?;
    let member = case.evidence.member(case.member)?;
    let database = case.evidence.databases.as_ref()?.get(member)?;
    when(database.streams_backup)?;

    let message =
        format!("{} must wait: a client is reading a backup from it", case.action.doing());
    Code::DefragmentMustWait.not_yet(message).help("wait for that backup, or cancel it").into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::amount::Size;
    use crate::model::cluster::observation::Observation;
    use crate::model::evidence::databases::{Database, Databases};
    use crate::plan::step_safety::{Limits, NamedEvidence, judge};
    use crate::shared::notation::Notation as _;

    #[test]
    fn nobody_defragments_during_a_snapshot() {
        let live: Observation = "voters=(m1* m2 m3)".notation();
        let defragment = Op::Defragment { expected_size: None }.on(&"m2".into());
        let waits = |transfers_snapshot| {
            let database = Database {
                revision: 1,
                compacted: None,
                keys: None,
                in_use: Size(0),
                transfers_snapshot,
                streams_backup: false,
                has_no_quota: false,
            };
            let databases =
                Databases(live.leader.map(|leader| (leader, database)).into_iter().collect());
            let evidence = NamedEvidence {
                live: live.clone(),
                databases: Some(databases),
                ..NamedEvidence::default()
            };
            judge(&"voters=(m1* m2 m3)".notation(), &defragment, &evidence, &Limits::default())
                .is_err()
        };
        assert!(waits(true) && !waits(false));
    }
}
