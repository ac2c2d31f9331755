//! Checks the cluster's recorded name before the first step. `planner/likely_mistakes/cluster_name.rs` has the rules.

use crate::base::finding::Finding;
use crate::live::backend::Etcd;
use crate::live::backend::records::last_apply;
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::planner::likely_mistakes::cluster_name::{
    check_recorded_name, depends_on_name, keeps_one_of,
};

/// Whether it is established that a plan's file is meant for the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterCheck {
    /// The recorded name shows it, or the plan does not need that.
    Passed,
    /// The plan keeps no member, and the name cannot be recorded now.
    NeedsPerson,
}

impl ClusterCheck {
    /// Returns what was established when the plan was made.
    pub(crate) fn as_planned(plan: &Plan) -> Self {
        if plan.has(Caveat::UnverifiedCluster) { Self::NeedsPerson } else { Self::Passed }
    }
}

/// Judges a saved plan by the name that the cluster has now. It may have been recorded or changed since the plan was
/// made, or the plan's author may not have been allowed to read it.
pub(super) async fn check_saved(
    plan: &Plan,
    cluster: &impl Etcd,
    warn: impl FnOnce(Finding),
) -> Result<ClusterCheck, Finding> {
    let planned = ClusterCheck::as_planned(plan);
    if !depends_on_name(plan) {
        return Ok(planned);
    }

    let record = last_apply::read(cluster, &plan.base).await.known_settings();
    let name = record.as_ref().map(|record| record.cluster_name.as_deref());
    let now = if matches!(name, Ok(Some(_))) || keeps_one_of(plan, &plan.base) {
        plan.base.clone()
    } else {
        match cluster.look().await {
            Ok(now) if now.cluster_id == plan.base.cluster_id => now,
            // No member answers while the only one moves. In any other case, the run stops before it acts.
            Ok(_) | Err(_) => return Ok(planned),
        }
    };

    let Some(warning) = check_recorded_name(plan, &now, name)? else {
        return Ok(ClusterCheck::Passed);
    };
    if planned == ClusterCheck::Passed {
        warn(warning);
    }
    Ok(ClusterCheck::NeedsPerson)
}
