//! A plan: an ordered list of actions, each judged against the cluster state that precedes it.
//!
//! One document is the truth: people review it, `apply` performs it, every output is made from it.

pub(crate) mod bootstrap;
mod certificates;
mod corruption;
mod derived;
pub(crate) mod diff;
mod divergence;
pub(crate) mod document;
mod failed_joins;
pub(crate) mod host_settings;
mod in_place;
pub(crate) mod job;
pub(crate) mod moves;
pub mod order;
pub(crate) mod preflight;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub(crate) mod progress;
mod purpose;
pub(crate) mod recovery;
pub mod saved;
mod stages;
mod upgrade;
pub(crate) mod upkeep;
mod warnings;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Finding, permit};
use crate::base::json;
use crate::cluster::action::Action;
use crate::cluster::member::{MemberId, Name};
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::cluster::quorum::Standing;
use crate::evidence::comparison::Divergence;
use crate::plan::diff::{Change, Requests};
use crate::safety::{Limits, assess, missed_floor};
use crate::topology::{Cluster, MemberSpec, Topology};

pub(crate) use purpose::Purpose;

// The paths of earlier releases.
pub use crate::compat::paths::{graph, recipe};

/// What will be done to a cluster, and everything that people need to judge it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The version of this format.
    pub format_version: String,
    /// A digest of all other fields.
    #[serde(rename = "planID")]
    pub plan_id: String,
    /// When the cluster was looked at.
    pub created_at: String,
    /// The topology file.
    pub source: Source,
    /// The content of that file.
    pub topology: Topology,
    /// The cluster: its name in the file, and its live id and version.
    pub cluster: Cluster,
    /// The cluster when the plan was made.
    pub base: Observation,
    /// What the operator allows.
    pub limits: Limits,
    /// The plan in numbers.
    pub summary: Summary,
    /// What happens to each member, including unchanged ones.
    pub changes: Vec<Change>,
    /// What is done, in order.
    pub steps: Vec<Step>,
    /// Warnings, or the reasons why no safe plan exists.
    pub findings: Vec<Finding>,
    /// Whether `apply` would perform it.
    pub applyable: bool,
    /// Members given up without inspection, by name or id. The operator types each one to confirm the plan.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub confirm_lost: BTreeSet<Name>,
    /// The cluster before each step, and after the last one.
    #[serde(skip)]
    pub stages: Vec<ClusterModel>,
}

/// Where a plan comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Source {
    /// The topology file, as the user named it.
    pub file: String,
    /// The digest of its text.
    pub sha256: String,
}

/// A plan in numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Members that join.
    pub add: usize,
    /// Members that stay and change.
    pub change: usize,
    /// Members that leave.
    pub destroy: usize,
    /// The total number of steps.
    pub steps: usize,
    /// Steps that a person performs.
    pub manual_steps: usize,
    /// How many voters can be lost at the worst moment.
    pub min_can_lose: i64,
}

/// One action, on one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// Its number, counted from 1.
    pub id: usize,
    /// The operation and its member.
    #[serde(flatten)]
    pub action: Action,
    /// The member's id, unless the plan adds it.
    #[serde(rename = "memberID", default, skip_serializing_if = "Option::is_none")]
    pub member_id: Option<MemberId>,
    /// Why it is done.
    pub reason: Cow<'static, str>,
    /// The steps that come first, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub depends_on: Vec<Dependency>,
    /// Who performs it.
    pub by: Performer,
    /// The standing before the step.
    pub before: Standing,
    /// The standing at the step's worst moment.
    pub lowest: Standing,
    /// The standing after the step.
    pub after: Standing,
}

/// A step that comes first, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Dependency {
    /// Its number.
    pub step: usize,
    /// Why it comes first.
    pub reason: Cow<'static, str>,
}

/// Who performs a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Performer {
    /// `apply`, by etcd's API.
    #[default]
    Api,
    /// `apply`, on the member's machine.
    Driver,
    /// A person, with the script that `apply` prints.
    Hand,
}

impl Step {
    /// A step without dependencies. The remaining fields are filled in when it is added to a plan.
    pub fn new(action: Action, reason: impl Into<Cow<'static, str>>) -> Self {
        let (id, member_id, depends_on, by) = Default::default();
        let [before, lowest, after] = Default::default();
        let reason = reason.into();
        Self { id, action, member_id, reason, depends_on, by, before, lowest, after }
    }

    pub(crate) fn op(&self) -> Op<'_> {
        self.action.op()
    }
}

/// The inputs to a plan besides the file and the cluster.
#[derive(Clone, Debug, Default)]
pub struct PlanOptions {
    /// The topology file, and its digest.
    pub source: Source,
    /// Warnings about the file.
    pub warnings: Vec<Finding>,
    /// Restarts and replacements requested on the command line.
    pub requests: Requests,
    /// `--allow-outage`.
    pub allow_outage: bool,
}

/// Plans the steps from the live cluster to the wanted one. If no safe plan exists, its findings say why.
pub fn build(topology: &Topology, live: &Observation, options: &PlanOptions) -> Plan {
    Plan::without_steps(topology, live, options)
        .completed(|plan| plan.find_steps(&options.requests, None, |_, _| ()))
}

impl Plan {
    pub(crate) fn without_steps(
        topology: &Topology,
        live: &Observation,
        options: &PlanOptions,
    ) -> Self {
        Self {
            source: options.source.clone(),
            topology: topology.clone(),
            base: live.clone(),
            limits: Limits { allow_outage: options.allow_outage, ..Limits::from(&topology.policy) },
            findings: options.warnings.clone(),
            ..Self::default()
        }
    }

    /// Completes the plan with the steps from `find_steps`, or with its refusals.
    pub(crate) fn completed(
        mut self,
        find_steps: impl FnOnce(&mut Self) -> Result<(), Vec<Finding>>,
    ) -> Self {
        if let Err(refusals) = find_steps(&mut self) {
            (self.steps, self.stages) = (Vec::new(), vec![self.first_stage()]);
            self.findings.splice(0..0, refusals);
        }
        self.sealed()
    }

    /// Sets the plan's steps, judging each against the cluster state that precedes it.
    pub(crate) fn follow(
        &mut self,
        steps: impl IntoIterator<Item = Step>,
    ) -> Result<(), Vec<Finding>> {
        // The steps say whether the cluster is given up, which the first stage shows.
        self.steps = steps.into_iter().collect();
        self.stages = vec![self.first_stage()];
        std::mem::take(&mut self.steps).into_iter().try_for_each(|step| self.push(step))?;
        // Upkeep ends with the members that it began with.
        let found = missed_floor(&self.first_stage(), self.goal(), &self.limits)
            .filter(|_| !self.is_upkeep());
        let quotas = self.changes.iter().filter_map(|it| warnings::quota_is_small(self, it));
        let findings = found.into_iter().chain(quotas).collect();
        permit(findings).map(|warnings| self.warn(warnings))
    }

    /// `extend` adds the steps that only a [`document::Document`] can have.
    fn find_steps(
        &mut self,
        requests: &Requests,
        divergence: Option<&Divergence>,
        extend: fn(&mut Vec<Step>, &Self),
    ) -> Result<(), Vec<Finding>> {
        self.changes = diff::between(&self.topology, &self.base, requests)?;
        if let Some(divergence) = divergence {
            self.check_consent(divergence, requests)?;
        }
        let trust = self.trust(divergence);
        let mut graph = order::graph::required(self)?;
        divergence::adapt(&mut graph, self, &trust);
        let order = order::safest_with(&trust, &graph, self)?;
        let mut steps = order::graph::explain(graph, order, self);
        divergence::back_up_trusted(&mut steps, &trust);
        extend(&mut steps, self);
        self.follow(steps)?;
        self.findings.extend(divergence.map(|it| self.divergence_warning(it)));
        Ok(())
    }

    /// Appends a step, unless the rule book refuses it or a run could not be resumed after it.
    pub fn push(&mut self, step: Step) -> Result<(), Vec<Finding>> {
        let warnings = permit(assess(self.goal(), &step.action, &self.limits))?;
        self.warn(warnings);
        self.append(step)?;
        let id = self.steps.len();
        if self.position(self.goal()) != Some(id) {
            let message = format!("after step {id} the cluster matches an earlier stage");
            let help = "split the change into two files, and apply one after the other";
            return Err(Finding::refusal("E0302", message).help(help).into());
        }
        Ok(())
    }

    /// Appends a step with its number, its standings and the stage after it.
    fn append(&mut self, step: Step) -> Result<(), Finding> {
        let (id, cluster) = (self.steps.len() + 1, self.goal());
        let next = cluster.after(&step.action)?;
        let (before, after) = (cluster.standing(), next.standing());
        let lowest = cluster.lowest(&step.action, &next);
        self.steps.push(Step { id, before, lowest, after, ..step });
        self.stages.push(next);
        Ok(())
    }

    /// Adds warnings. Where the plan is refused for the same reason, the refusal gets their evidence.
    fn warn(&mut self, warnings: Vec<Finding>) {
        for warning in warnings {
            match self.findings.iter_mut().find(|told| told.message == warning.message) {
                Some(told) => told.details = warning.details,
                None => self.findings.push(warning),
            }
        }
    }

    /// Fills in the warnings, the derived fields and the plan id.
    fn sealed(mut self) -> Self {
        json::FORMAT_VERSION.clone_into(&mut self.format_version);
        self.warn(warnings::warnings(&self));
        self.derive_fields();
        self.plan_id = saved::digest(&self);
        self
    }

    /// The live member that a change is about.
    pub fn live(&self, change: &Change) -> Option<&LiveMember> {
        self.base.member(change.member_id?)
    }

    /// The entry of the file that a change is about.
    pub fn wanted(&self, change: &Change) -> Option<&MemberSpec> {
        self.topology.member(change.entry.as_ref()?)
    }
}

/// The id is already a digest of the whole plan.
impl Hash for Plan {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.plan_id.hash(state);
    }
}
