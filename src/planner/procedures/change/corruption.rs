//! The CORRUPT alarm remains after its member is removed and keeps blocking all writes, so a step disarms it.

use std::collections::BTreeSet;

use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::cluster::op::{AlarmKind, Op};
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::planner::draft::ProposedSteps;
use crate::planner::order::outside_the_graph::{OrderingReasons, splice};

/// Adds the `disarm` step after the last corrupt member has left. Adds nothing if a corrupt member stays. `former`
/// are the removed members that the alarm names.
pub(crate) fn disarm(proposal: &mut ProposedSteps, plan: &Plan, former: &BTreeSet<MemberId>) {
    let ProposedSteps { steps, purpose, .. } = proposal;
    let Some(at) = first_chance(steps, plan, former) else { return };
    let before = at.checked_sub(1).and_then(|before| steps.get(before));
    let member = before.map(|step| step.action.member.clone());
    let Some(member) = member.or_else(|| plan.base_model().leader) else { return };

    let action = Op::Disarm { alarm: AlarmKind::Corrupt }.on(&member);
    let step = Step::new(action, "the alarm of a member that has left still blocks all writes");
    let why = OrderingReasons {
        after_previous: "the corrupt member leaves first",
        before_next: "the alarm must be disarmed first, to allow writes",
    };

    if steps.is_empty() {
        *purpose = PlanPurpose::Upkeep;
    }
    splice(steps, at, step, why);
}

/// Returns how many steps must be done before the CORRUPT alarm can be disarmed. Returns `None` if there is no alarm,
/// or a member that may be corrupt stays.
fn first_chance(steps: &[Step], plan: &Plan, former: &BTreeSet<MemberId>) -> Option<usize> {
    plan.base.disturbances.get(&Disturbance::Corrupt)?;

    // The alarm may name a member that does not answer, which an observation cannot classify as corrupt. The step
    // never disarms the alarm of a listed member.
    let is_suspect = |member: &&LiveMember| match member.health {
        Health::Healthy | Health::Behind | Health::Isolated | Health::Unstarted => false,
        Health::Corrupt => true,
        _ => former.is_empty(),
    };
    let mut suspects = plan.base.members.iter().filter(is_suspect);
    suspects.try_fold(0, |at, member| {
        let removes =
            |step: &Step| step.op() == &Op::Remove && step.action.member == plan.name(member);
        Some(at.max(steps.iter().position(removes)? + 1))
    })
}

/// Whether the plan has a step that disarms the CORRUPT alarm. Otherwise, a removal disarms the alarms of its
/// member.
pub(crate) fn disarms_corruption(plan: &Plan) -> bool {
    plan.has_step(|op| *op == Op::Disarm { alarm: AlarmKind::Corrupt })
}
