//! The leader hands over leadership before it goes down.

use crate::base::finding::Finding;
use crate::cluster::member::Health;
use crate::cluster::op::Op;
use crate::safety::Case;

/// Otherwise no write succeeds until a new leader is elected.
pub(super) fn leader_moves_first(case: &Case<'_>) -> Option<Finding> {
    let first = case.cluster.move_leader_first(case.action, [])?;
    Finding::refusal("E0321", format!("{} leads the cluster", case.member))
        .help(format!("first: {first}"))
        .into()
}

/// The next leader must be a healthy voter, and the current one must be reachable to hand over.
pub(super) fn leadership_can_move(case: &Case<'_>) -> Option<Finding> {
    let Op::MoveLeader { to } = case.op else { return None };
    let reason = if !case.cluster.healthy_voters().any(|voter| voter == to) {
        format!("{to} is not a healthy voter")
    } else if case.target()?.health == Health::Unknown {
        format!("{} cannot be reached from here", case.member)
    } else {
        return None;
    };
    let message = format!("leadership cannot move from {} to {to}: {reason}", case.member);
    Some(Finding::not_yet("E0322", message))
}
