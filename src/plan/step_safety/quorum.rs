//! The rules that keep enough healthy voters at every moment.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintTask};
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::model::{ClusterModel, Member, look_elsewhere};
use crate::model::cluster::op::Op;
use crate::plan::step_safety::{Limits, RuleContext, is_down, when};

/// Blocks the actions that need a quorum while the cluster has none.
///
/// Without a quorum a membership change is never committed, and its caller waits in vain. A member that is stopped
/// during an outage may be the one that the others are waiting for.
pub(super) fn quorum_is_needed(case: &RuleContext<'_>) -> Option<Finding> {
    let is_running_voter = |member: &Member| member.role == Role::Voter && member.health.may_run();
    let needs_quorum = match case.op {
        // An isolated member still serves reads, so there is a quorum to correct its URL.
        Op::UpdatePeerUrls { .. } => {
            case.target().is_none_or(|member| member.health != Health::Isolated)
        }
        // A defragmentation would hold up the election that brings the quorum back.
        Op::AddLearner { .. }
        | Op::Promote
        | Op::MoveLeader { .. }
        | Op::Remove
        | Op::Compact { .. }
        | Op::Defragment { .. }
        | Op::Disarm { .. }
        | Op::EnableDowngrade { .. }
        | Op::CancelDowngrade => true,
        // A learner does not come back until there is a leader.
        Op::Restart { .. } | Op::Reboot { .. }
            if case.target().is_some_and(|member| member.role == Role::Learner) =>
        {
            true
        }
        Op::Stop { .. } | Op::Restart { .. } | Op::Reboot { .. } => {
            case.target().is_some_and(is_running_voter) && !case.limits.allow_outage
        }
        // A new learner gets its data from the leader, and cannot help to elect one.
        Op::Start { .. } => case.target().is_some_and(|member| {
            member.role == Role::Learner && member.health == Health::Unstarted
        }),
        Op::MoveData { .. }
        | Op::Wipe { .. }
        | Op::PutAside { .. }
        | Op::Restore { .. }
        | Op::ForceNewCluster { .. }
        | Op::Backup { .. } => false,
    };

    when(needs_quorum)?;
    let lost = case.cluster.lost_quorum()?;
    Some(case.evidence.overload.clone().unwrap_or(lost))
}

/// Refuses to remove the last voter, as etcd does, because no cluster would be left.
pub(super) fn last_voter_stays(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.before.voters > 0 && case.after.voters == 0)?;
    Code::WouldRemoveLastVoter
        .refusal(format!("{} is the last voter", case.member))
        .help(
            HintTask::AddVoter
                .say("first add another voter, at a different address")
                .asks(HintTask::Apply),
        )
        .into()
}

/// Blocks an action that would lose the quorum. Only the voters that are known to be healthy count.
///
/// etcd checks the same for connected voters (`mayRemoveMember`), but 3.5 counts a frozen voter as connected
/// for 20 s.
pub(super) fn quorum_stays(case: &RuleContext<'_>) -> Option<Finding> {
    let is_lost = case.before.has_quorum() && !case.lowest.has_quorum();
    when(is_lost && case.after.voters > 0 && !is_outage(case))?;
    Some(refuse(case, Code::WouldLoseQuorum, format!("{} would lose quorum", case.action.doing())))
}

/// Blocks an action that causes an outage, or only warns if the operator has allowed it. With one or two voters, every
/// restart, stop and move is an outage.
pub(super) fn outage_is_allowed(case: &RuleContext<'_>) -> Option<Finding> {
    when(is_outage(case))?;

    let is_restart = matches!(case.op, Op::Restart { .. });
    if case.limits.allow_outage || (is_restart && case.limits.allow_restart_outage) {
        let by = if case.limits.allow_outage { "--allow-outage" } else { "policy.allowOutage" };
        let message = format!("the cluster accepts no writes while {} is down", case.member);
        return Some(Code::WritesWillStop.warning(message).detail(format!("allowed by `{by}`")));
    }

    let message = format!("{} stops all writes", case.action.doing());
    let down: Vec<&str> = case.other_voters().filter(is_down).map(|(name, _)| &**name).collect();
    let finding = if down.is_empty() {
        let mut refusal = Code::OutageNotAllowed
            .refusal(message)
            .detail(format!("every one of {} voters is needed for quorum", case.before.voters));
        if is_restart {
            refusal = refusal.detail(
                "`policy.allowOutage: true` allows this in a cluster that stays below three voters",
            );
        }
        // No member can join during an alarm or a downgrade.
        if case.cluster.disturbances.is_empty() {
            refusal.help(Hint::grow_first())
        } else {
            refusal
        }
    } else {
        Code::OutageNotAllowed
            .not_yet(message)
            .detail(format!(
                "every healthy voter is needed for quorum; not healthy: {}",
                down.join(", ")
            ))
            .help(Hint::bring_back(&down))
    };

    Some(finding.help(Hint::new("accept the outage").run(HintFlag::AllowOutage)))
}

/// Blocks a step that lowers the fault tolerance below `policy.minCanLose`. Below the floor, a step that makes nothing
/// worse is allowed, because it may bring the cluster back above the floor.
pub(super) fn enough_can_be_lost(case: &RuleContext<'_>) -> Option<Finding> {
    let floor = case.limits.min_can_lose?;
    let lowers = case.lowest.can_lose() < case.before.can_lose();
    when(lowers && case.lowest.can_lose() < floor)?;
    let message = format!("{} goes below `policy.minCanLose: {floor}`", case.action.doing());
    Some(
        refuse(case, Code::ViolatesMinCanLose, message)
            .help("add members first, or lower `policy.minCanLose`"),
    )
}

/// Refuses a plan that ends below `policy.minCanLose`, and warns if it only begins below it.
pub(crate) fn missed_floor(
    now: &ClusterModel,
    end: &ClusterModel,
    limits: &Limits,
) -> Option<Finding> {
    let floor = limits.min_can_lose?;
    let now = now.standing();
    if end.standing().can_lose() >= floor {
        when(now.can_lose() < floor)?;
        let message = format!("`policy.minCanLose: {floor}` is not met yet");
        return Some(Code::MinCanLoseUnmet.warning(message).detail(format!("now: {now}")));
    }

    let down: Vec<&str> = end.voters().filter(is_down).map(|(name, _)| &**name).collect();
    let help = if down.is_empty() { Hint::new("add voters") } else { Hint::bring_back(&down) };
    let words = format!("{}, or lower `policy.minCanLose`", help.text().as_str());
    Code::ViolatesMinCanLose
        .refusal(format!("the cluster would stay below `policy.minCanLose: {floor}`"))
        .detail(format!("at the end: {}", end.standing()))
        .help(help.say(words))
        .into()
}

/// Whether the action suspends the quorum in a way that `--allow-outage` can permit.
///
/// With one or two voters, stopping any of them always loses quorum. A defragmentation ends by itself and needs no new
/// process, so it may suspend the quorum of any cluster.
fn is_outage(case: &RuleContext<'_>) -> bool {
    let loses = case.before.has_quorum() && !case.lowest.has_quorum();
    case.interrupts()
        && loses
        && (case.before.voters <= 2 || matches!(case.op, Op::Defragment { .. }))
}

/// Builds a refusal that shows the voter counts and the unhealthy voters. The refusal is temporary if a voter is down,
/// since the voter may come back. Otherwise it is permanent.
fn refuse(case: &RuleContext<'_>, code: Code, message: String) -> Finding {
    let down: Vec<&str> = case.other_voters().filter(is_down).map(|(name, _)| &**name).collect();
    let all_are_up = down.is_empty();
    let refuse = if all_are_up { Code::refusal } else { Code::not_yet };
    let finding = refuse(code, message)
        .detail(format!("now: {}", case.before))
        .detail(format!("then: {}", case.lowest));
    if all_are_up {
        return finding;
    }

    let names = down.join(", ");
    let finding = finding.detail(format!("not healthy: {names}"));
    if case.other_voters().any(|(_, voter)| voter.health == Health::Unknown) {
        return look_elsewhere(finding);
    }

    let finding = finding.help(Hint::bring_back(&down));
    if *case.op == Op::Remove {
        let words = format!("remove {names} instead: take it out of the file");
        return finding.help(HintTask::RemoveEntry.say(words).about(down));
    }
    finding
}
