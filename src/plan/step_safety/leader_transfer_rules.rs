//! The leader hands over leadership before it goes down.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag};
use crate::model::cluster::member::Health;
use crate::model::cluster::op::Op;
use crate::plan::step_safety::RuleContext;
use crate::plan::step_safety::next_leader::move_leader_first;

/// Refuses to take the leader down while it could hand over leadership first. Otherwise no write succeeds until a new
/// leader is elected.
pub(super) fn leader_moves_first(case: &RuleContext<'_>) -> Option<Finding> {
    let first = move_leader_first(case.cluster, case.action, [])?;
    Code::MemberIsLeader
        .refusal(format!("{} leads the cluster", case.member))
        .help(format!("first: {first}"))
        .into()
}

/// Delays a leadership transfer unless the next leader is a healthy voter, and the current one is reachable.
pub(super) fn leadership_can_move(case: &RuleContext<'_>) -> Option<Finding> {
    let Op::MoveLeader { to } = case.op else { return None };
    let reason = if !case.cluster.healthy_voters().any(|voter| voter == to) {
        format!("{to} is not a healthy voter")
    } else if case.target()?.health == Health::Unknown {
        format!("{} cannot be reached from here", case.member)
    } else {
        return None;
    };

    let message = format!("leadership cannot move from {} to {to}: {reason}", case.member);
    Some(Code::NextLeaderUnhealthy.not_yet(message))
}

/// Blocks a step whose leader has a broken link to a member, or only warns with `--allow-outage`.
///
/// A follower gets the log only from the leader, so a leader must reach every member. A run judges a step as if
/// leadership had already moved, so this also looks at who leads while a member goes down.
pub(super) fn next_leader_reaches_everyone(case: &RuleContext<'_>) -> Option<Finding> {
    let leader = if let Op::MoveLeader { to } = case.op {
        to
    } else if case.op.takes_down() {
        case.cluster.leader.as_ref()?
    } else {
        return None;
    };
    let other = case.evidence.cut_off_by(leader, case.cluster).next()?;

    let message = format!("{other} would be cut off with {leader} as the leader");
    let evidence = format!("the link between {leader} and {other} is broken");
    if case.limits.allow_outage {
        let finding = Code::NextLeaderIsolatesMember.warning(message).detail(evidence);
        return Some(finding.detail("allowed by `--allow-outage`"));
    }

    Code::WouldIsolateMember
        .not_yet(message)
        .detail(evidence)
        .help("let both reach each other's peer URL: check firewalls and peer certificates")
        .help(
            Hint::new(
                "if the repair needs a restart: first restart only the end that needs it, with \
                 `--restart NAME`",
            )
            .changes_flags(),
        )
        .help(Hint::when("to accept that the member is cut off").run(HintFlag::AllowOutage))
        .into()
}
