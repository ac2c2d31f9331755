//! What `--until` has meant in a recovery or a destroy. No cluster can record that, so it stays on this machine.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::base::json;
use crate::live::backend::Etcd;
use crate::live::backend::records::deferred::{self, DeferredWrites};
use crate::model::cluster::observation::Observation;
use crate::model::record::intent::Until;
use crate::plan::Plan;
use crate::plan::change_id::effect;
use crate::plan::purpose::PlanPurpose;

#[derive(Serialize, Deserialize)]
struct NotedPause {
    until: Until,
    /// The effects of all steps, by which a later plan is recognized as the rest of this one.
    planned: BTreeSet<String>,
}

/// Returns the number of the step after which `--until` stops this plan. If the flag is repeated, that is the last step
/// that it first allowed, because the plan may lack the finished ones.
pub(crate) fn resolve(etcd: &impl Etcd, plan: &Plan, until: usize) -> Result<usize, Finding> {
    let (key, no_cluster) = (&key_of(plan), &Observation::default());
    let planned: BTreeSet<_> = plan.steps.iter().filter_map(effect).collect();
    if let Some(noted) = DeferredWrites::load(etcd, no_cluster).last_value(key)
        && let Ok(noted) = json::read::<NotedPause>(noted)
        && noted.until.step == until
        && !noted.planned.is_disjoint(&planned)
        && plan.requires().pause.is_none_or(|recorded| recorded.until != until)
    {
        return Ok(plan.finished_steps() + plan.steps_within(&noted.until));
    }

    if plan.is_recovery() || plan.purpose() == PlanPurpose::Destroy {
        let effects = plan.steps.iter().take(until).filter_map(effect).collect();
        let noted = NotedPause { until: Until { step: until, effects }, planned };
        deferred::add(etcd, no_cluster, key, json::write(&noted), None)?;
    }
    Ok(until)
}

/// Call this once a run has done all of its steps.
pub(crate) fn forget(etcd: &impl Etcd, plan: &Plan) {
    deferred::remove(etcd, &Observation::default(), &key_of(plan));
}

/// A restore changes the cluster's id, so only its name lasts.
fn key_of(plan: &Plan) -> String {
    format!("etcdplan/pause/{}", plan.topology.cluster.name)
}
