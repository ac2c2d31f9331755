//! The change that `--expect` has last accepted on this machine, until it is finished. A cluster does not record every
//! change: it may have no leader, reject etcdplan's certificate, or keep the record of another.

use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::live::backend::Etcd;
use crate::live::backend::records::deferred::{self, DeferredWrites};
use crate::model::cluster::member::ClusterId;
use crate::model::cluster::observation::Observation;
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::plan::Plan;

/// A reviewed change that a run has begun.
#[derive(Serialize, Deserialize)]
pub(crate) struct BegunReview {
    scope: ReviewedScope,
    /// The cluster that a recovery ends with.
    recovered: Option<ClusterId>,
}

impl BegunReview {
    /// Whether the plan is only the rest of this change.
    pub(crate) fn covers(&self, plan: &Plan) -> bool {
        self.scope.covers(&plan.scope())
            || (self.recovered == Some(plan.base.cluster_id)
                && self.scope.covers(&plan.scope_in_recovery(self.scope.cluster)))
    }
}

/// Notes the `expected` change when its run begins. A failure is ignored: the rest then needs a review of its own.
pub(crate) fn note(etcd: &impl Etcd, plan: &Plan, expected: &str) {
    let scope = match begun(etcd, plan, expected) {
        _ if plan.change_id() == Some(expected) => plan.scope(),
        // A restore that is planned again may create a cluster with another id.
        Some(earlier) if plan.is_recovery() => earlier.scope,
        _ => return,
    };
    let recovered = plan.is_recovery().then(|| plan.final_cluster());
    let review = json::write(&BegunReview { scope, recovered });
    let _ = deferred::add(etcd, &Observation::default(), &key_of(plan), review, None);
}

/// Returns the change that is noted for the plan's cluster, if it has this id.
pub(crate) fn begun(etcd: &impl Etcd, plan: &Plan, id: &str) -> Option<BegunReview> {
    let noted = DeferredWrites::load(etcd, &Observation::default());
    let review: BegunReview = json::read(noted.last_value(&key_of(plan))?).ok()?;
    (review.scope.id() == id).then_some(review)
}

/// Call this once a run has done all of its steps.
pub(crate) fn forget(etcd: &impl Etcd, plan: &Plan) {
    deferred::remove(etcd, &Observation::default(), &key_of(plan));
}

/// A restore changes the cluster's id, so only its name lasts.
fn key_of(plan: &Plan) -> String {
    format!("etcdplan/review/{}", plan.topology.cluster.name)
}
