//! Says after which steps `apply` pauses to watch a member. `plan/canary.rs` picks the canaries.

use crate::base::amount::TimeSpan;
use crate::model::cluster::op::Op;
use crate::plan::{Plan, Step};

/// Describes the watch that follows a step: of a canary that now serves, or of a changed member that now leads.
pub(super) fn watch_after(plan: &Plan, step: &Step) -> Option<String> {
    let (time, canaries) = (TimeSpan(plan.min_healthy_time()), plan.canaries());
    if time.0.is_zero() || canaries.is_empty() {
        return None;
    }

    if let Op::MoveLeader { to } = step.op() {
        let is_changed =
            plan.steps_of(to).any(|own| own.position < step.position && own.op().starts());
        return is_changed.then(|| format!("`apply` then watches the new leader for {time}"));
    }
    let is_watched =
        canaries.iter().any(|start| serving_after(plan, start).position == step.position);
    is_watched.then(|| format!("`apply` then watches it for {time}"))
}

/// Returns the promotion that follows a start, or else the start itself. A promotion does not wait for the watch.
fn serving_after<'p>(plan: &'p Plan, start: &'p Step) -> &'p Step {
    let later = plan.steps.iter().skip(start.position);
    let mut own = later.take_while(|step| step.action.member == start.action.member);
    own.find(|step| step.op() == &Op::Promote).unwrap_or(start)
}
