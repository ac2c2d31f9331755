//! What a plan announces for a learner that does not join: one restart, and with `policy.onFailedJoin` its removal.

use crate::base::finding::Code;
use crate::model::topology::{OnFailedJoin, TopologyFile};
use crate::planner::draft::PlanDraft;

/// Records `policy.onFailedJoin: remove` as a requirement for `apply`. A plan in which no learner joins is left
/// unchanged.
pub(crate) fn require_removal(draft: &mut PlanDraft, file: &TopologyFile) {
    if file.policy.on_failed_join == OnFailedJoin::Keep
        || !draft.steps.iter().any(|step| draft.is_join(step))
    {
        return;
    }
    let limit = draft.topology.policy.step_timeout;
    let message = format!("a learner that does not join within {limit} is stopped and removed");
    draft.add([Code::FailedJoinRemovesLearner
        .warning(message)
        .detail("`policy.onFailedJoin` is `remove`")]);
    draft.requires.remove_failed_joins = true;
}
