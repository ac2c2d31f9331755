//! `policy.allowOutage`: a cluster that is meant to have one or two voters may restart them, which stops its writes.

use crate::model::cluster::op::Op;
use crate::plan::Plan;
use crate::planner::inputs::Planner;

/// Whether `policy.allowOutage` applies to this request.
///
/// The cluster must have fewer than three voters before and after the change: a larger cluster may inherit the policy,
/// and be small only temporarily.
pub(crate) fn is_allowed(Planner { file, recording, request, situation, .. }: Planner<'_>) -> bool {
    let begun = recording.evidence.intent.iter().map(|intent| &intent.base);
    file.policy.allow_outage
        && !request.allow_outage
        && situation.change().is_some_and(|change| !change.reboots)
        && file.voters().count() < 3
        && begun.chain([&recording.live]).all(|cluster| cluster.voters().count() < 3)
}

/// Whether a restart in the plan suspends the quorum. Only then do the plan and its id include the permission from
/// `policy.allowOutage`.
pub(crate) fn is_needed(plan: &Plan) -> bool {
    plan.steps.iter().zip(plan.stages.iter().zip(plan.stages.iter().skip(1))).any(
        |(step, (before, after))| {
            matches!(step.op(), Op::Restart { .. })
                && before.standing().has_quorum()
                && !before.lowest(&step.action, after).has_quorum()
        },
    )
}
