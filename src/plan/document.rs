//! The plan document: a [`Plan`], and what it requires of the program that performs it.

use std::ops::Deref;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::comparison::Divergence;
use crate::finding::Finding;
use crate::intent::{Intent, Restarted};
use crate::json;
use crate::plan::{Plan, PlanOptions, saved};
use crate::recording::Recording;
use crate::topology::Topology;

/// What will be done to a cluster, and everything that people need to judge it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, JsonSchema)]
#[schemars(rename = "Plan")]
pub struct Document {
    #[serde(flatten)]
    pub(super) plan: Plan,
    /// What `apply` must do besides the steps. A plan that has this section has `formatVersion` 3.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(super) requires: Requirements,
}

/// What a program must not skip. It refuses a plan with a requirement that it does not know.
// Each field is left out at its default, so that a new one changes no other plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Requirements {
    /// Stop and remove a learner that does not start or catch up in time: `policy.onFailedJoin: remove`.
    #[serde(skip_serializing_if = "json::is_default")]
    pub remove_failed_joins: bool,
    /// Whose data differs, and whose is trusted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) divergence: Option<Divergence>,
    /// The step `restore` works in place, by one isolated start with etcd's `--force-new-cluster`.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) force_new_cluster: bool,
}

impl Document {
    /// Plans the steps from a recorded cluster to the wanted one. `trust` is the value of `--trust`.
    pub fn build(
        topology: &Topology,
        recording: &Recording,
        options: &PlanOptions,
        trust: Option<&str>,
    ) -> Self {
        let (live, data) = (&recording.live, &recording.evidence.data);
        let mut requires = Requirements::default();
        let plan = Plan::without_steps(topology, live, options).completed(|plan| {
            plan.findings.extend(data.warning());
            requires.divergence = data.divergence(live, trust)?;
            plan.find_steps(&options.requests, requires.divergence.as_ref())
        });
        Self::new(plan, requires)
    }

    /// Joins a plan and its requirements under one id.
    pub fn new(plan: Plan, requires: Requirements) -> Self {
        let format_version = requires.format_version().to_owned();
        let plan = Plan { format_version, plan_id: String::new(), ..plan };
        let mut document = Self { plan, requires };
        document.plan.plan_id = saved::digest_unnamed(&document);
        document
    }

    /// What `apply` must do besides the steps.
    pub fn requires(&self) -> &Requirements {
        &self.requires
    }

    /// What a run of this plan records in the cluster.
    pub fn intent(&self, restarted: Restarted) -> Intent {
        Intent {
            base: self.base.clone(),
            divergence: self.requires.divergence.clone(),
            topology_digest: saved::digest_unnamed(&self.topology),
            steps: self.steps.iter().map(|step| step.action.clone()).collect(),
            restarted,
        }
    }

    /// This plan with one more warning.
    pub(crate) fn warned(mut self, warning: Finding) -> Self {
        self.plan.findings.push(warning);
        Self::new(self.plan, self.requires)
    }
}

impl Requirements {
    pub(super) fn format_version(&self) -> &'static str {
        if json::is_default(self) { json::FORMAT_VERSION } else { json::EXTENDED_FORMAT_VERSION }
    }
}

impl From<Plan> for Document {
    fn from(plan: Plan) -> Self {
        Self { plan, requires: Requirements::default() }
    }
}

impl Deref for Document {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.plan
    }
}
