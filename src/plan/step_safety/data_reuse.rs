//! The rules that keep a member's data from being used twice, forgotten, or cleared by mistake.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintTask};
use crate::model::cluster::member::Health;
use crate::model::cluster::model::Member;
use crate::model::cluster::op::Op;
use crate::plan::step_safety::{RuleContext, when};

/// Refuses to start a member whose data is gone. It has forgotten its votes and may vote twice, which can cause two
/// leaders and lost writes.
pub(super) fn nobody_starts_without_data(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.op.starts() && case.target()?.health == Health::Wiped)?;
    Code::MemberDataMissing
        .refusal(format!("the data directory of {} is empty", case.member))
        .detail("a voter that has forgotten its votes may vote twice")
        .help(Hint::new("let a new member take its place").run(HintFlag::replace(case.member)))
        .into()
}

/// Refuses to restart a corrupt member. Its alarm and data would not change, so the step would never finish.
pub(super) fn no_restart_cures_corruption(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.op.restarts() && case.target()?.health == Health::Corrupt)?;
    Code::CorruptAlarm
        .refusal(format!("{} holds different data, and a restart does not repair it", case.member))
        .help(Hint::new("replace it first").run(HintFlag::replace(case.member)))
        .into()
}

/// Blocks starting a member that may already be running, and moving or reusing the data of one that is not stopped.
///
/// Two processes with one id both vote, and etcd 3.4 keeps them alive without an error. Data that is copied while a
/// process writes to it is incomplete. A dead process may come back by itself.
pub(super) fn data_is_used_once(case: &RuleContext<'_>) -> Option<Finding> {
    let Member { health, data_moved, .. } = *case.target()?;
    let takes_data =
        matches!(case.op, Op::PutAside { .. } | Op::MoveData { .. } | Op::ForceNewCluster { .. });

    // If its data has moved to another host, its old process was stopped permanently.
    if matches!(case.op, Op::Start { .. }) && health == Health::Unknown && !data_moved {
        let message = format!("{} may already be running: it is {health}", case.member);
        return Some(Code::MemberNotStopped.not_yet(message));
    }

    when(takes_data && health != Health::Stopped && !case.cluster.satisfies(case.action))?;
    Some(Code::MemberNotStopped.refusal(format!("{} must be stopped: it is {health}", case.member)))
}

/// Refuses to clear a member's data until it is removed and stopped. The data of a listed member holds its votes.
pub(super) fn only_data_of_nobody_is_cleared(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.op.deletes_data() || puts_removed_aside(case))?;
    when(case.cluster.leftover.contains(case.member) || case.target().is_some())?;
    Code::DataInUse
        .refusal(format!("the data of {} is still in use", case.member))
        .help(HintTask::StopForeignEtcd.say("remove the member and stop its process first"))
        .into()
}

/// Refuses the steps of a restore while another voter may be running, because two clusters would then accept writes.
pub(super) fn only_a_lost_cluster_is_restored(case: &RuleContext<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::PutAside { .. }) || case.op.replaces_cluster())?;
    when(!puts_removed_aside(case))?;
    let (name, voter) = case.other_voters().find(|(_, voter)| voter.health.may_run())?;
    Code::MemberMayBeAlive
        .refusal(format!("the cluster may be alive: {name} is {}", voter.health))
        .help(
            Hint::new(format!("start {name}, or confirm that it is lost"))
                .run(HintFlag::lost(name)),
        )
        .into()
}

/// Whether the action renames the data of a removed member. A recovery renames and keeps the data of listed members.
/// For a removed member, renaming replaces the wipe.
fn puts_removed_aside(case: &RuleContext<'_>) -> bool {
    matches!(case.op, Op::PutAside { .. }) && case.cluster.uncleared.contains(case.member)
}
