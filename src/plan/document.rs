//! The plan document: a [`Plan`], and what it requires of the program that performs it.

use std::ops::Deref;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::base::json;
use crate::cluster::op::{Channel, Op};
use crate::evidence::comparison::Divergence;
use crate::evidence::hosts::{HostSection, MemberChanges};
use crate::evidence::intent::{Intent, Restarted};
use crate::evidence::recording::Recording;
use crate::evidence::secret;
use crate::plan::{Plan, PlanOptions, Step, corruption};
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
    /// What `--check-hosts` has seen, and the settings that `apply` writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) hosts: Option<HostSection>,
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
    /// The cluster has a quorum, and is stopped so that a backup takes its place.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) roll_back: bool,
    /// The first step starts a new cluster, and only if all hosts are still empty.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) bootstrap: bool,
    /// The restarts are for the settings in `hosts`: exactly those are written.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) exact_settings: bool,
    /// Steps compact, defragment or disarm.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) maintenance: bool,
    /// `topology` has `(withheld)` for values that look secret. They are read from the topology file.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) withheld_values: bool,
}

impl Document {
    /// Plans the steps from a recorded cluster to the wanted one. `trust` is the value of `--trust`.
    pub fn build(
        topology: &Topology,
        recording: &Recording,
        options: &PlanOptions,
        trust: Option<&str>,
    ) -> Self {
        let (live, data) = (&recording.with_disks_seen(topology), &recording.evidence.data);
        let mut requires = Requirements::default();
        let plan = Plan::without_steps(topology, live, options).completed(|plan| {
            plan.findings.extend(data.warning());
            requires.divergence = data.divergence(live, trust)?;
            plan.find_steps(&options.requests, requires.divergence.as_ref(), corruption::disarm)
        });
        Self::new(plan, requires)
    }

    /// Joins a plan and its requirements under one id.
    pub fn new(plan: Plan, requires: Requirements) -> Self {
        let withheld_values = secret::first_withheld(&plan.topology).is_some();
        let is_new =
            |op: Op<'_>| op.channel() == Channel::Maintenance && !matches!(op, Op::Backup { .. });
        let maintenance = plan.steps.iter().map(Step::op).any(is_new);
        let requires = Requirements { maintenance, withheld_values, ..requires };
        Self { plan, requires, hosts: None }.named()
    }

    /// This document with its format and its id.
    pub(super) fn named(mut self) -> Self {
        self.requires.format_version().clone_into(&mut self.plan.format_version);
        self.plan.plan_id.clear();
        self.plan.plan_id = json::digest(&self);
        self
    }

    /// The settings that `apply` writes. `None`: the plan was made without a look at the hosts.
    pub(crate) fn settings(&self) -> Option<&[MemberChanges]> {
        Some(&self.hosts.as_ref()?.settings)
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
            topology_digest: json::digest(&self.topology),
            steps: self.steps.iter().map(|step| step.action.clone()).collect(),
            restarted,
        }
    }

    /// This plan with one more warning.
    pub(crate) fn warned(self, warning: Finding) -> Self {
        self.with_findings(vec![warning])
    }

    /// This plan with more findings. A refusal among them blocks `apply`.
    pub(crate) fn with_findings(mut self, findings: Vec<Finding>) -> Self {
        self.plan.findings.extend(findings);
        self.plan.derive_fields();
        self.named()
    }
}

impl Requirements {
    pub(super) fn format_version(&self) -> &'static str {
        if json::is_default(self) { json::FORMAT_VERSION } else { json::EXTENDED_FORMAT_VERSION }
    }
}

impl From<Plan> for Document {
    fn from(plan: Plan) -> Self {
        Self { plan, requires: Requirements::default(), hosts: None }
    }
}

impl Deref for Document {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.plan
    }
}
