//! A plan: an ordered list of steps, each judged against the cluster that precedes it.
//!
//! People review one document, `apply` performs that document, and every output is made from it. `planner/` makes
//! every kind of plan, and `planner/progress/` says how far one has come.

pub(crate) mod api_servers;
pub(crate) mod assumed_health;
mod canary;
pub(crate) mod caveats;
pub(crate) mod change_id;
mod cluster_at_each_step;
pub(crate) mod continuation;
pub(crate) mod data_owner;
pub(crate) mod deferred_checks;
pub(crate) mod diff;
mod endpoints;
pub(crate) mod hooks;
pub(crate) mod host_facts;
pub(crate) mod host_names;
mod host_of_job;
mod install_hook;
mod intent;
pub(crate) mod job;
pub(crate) mod joins;
mod judge_steps;
pub(crate) mod left_out;
pub(crate) mod listening;
mod new_cluster;
pub(crate) mod outline;
pub(crate) mod preparation;
pub(crate) mod prepare_hook;
pub(crate) mod provisioning;
pub(crate) mod purpose;
pub(crate) mod quotas;
pub(crate) mod reboots;
mod recovery_command;
pub(crate) mod requirements;
mod resume_at_step;
pub(crate) mod retirement;
pub(crate) mod reviews;
mod root_role;
pub(crate) mod saved;
pub(crate) mod start_settings;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub(crate) mod step_safety;
pub(crate) mod summary;
pub(crate) mod versions;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::amount::TimeSpan;
use crate::base::finding::Finding;
use crate::base::json;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId, Name};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::hosts::HostSection;
use crate::model::evidence::silence::Silence;
use crate::model::topology::file::Source;
use crate::model::topology::{Cluster, MemberSpec, Topology};
use crate::plan::caveats::Caveat;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::requirements::Requirements;
use crate::plan::step_safety::Limits;

/// A plan: the ordered steps that change a cluster, with the observation and findings needed to review them.
// The id covers the fields in this order, so a new one goes last, and is left out at its default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The version of this format.
    pub format_version: String,
    /// A digest of all other fields.
    #[serde(rename = "planID")]
    pub plan_id: String,
    /// When the cluster was observed.
    pub created_at: String,
    /// The topology file that the plan was made from.
    pub source: Source,
    /// The parsed topology file. Hooks and some options are stored in other fields, and a recovery omits the file's
    /// ids.
    #[serde(serialize_with = "Topology::serialize_stored")]
    pub topology: Topology,
    /// The cluster: its name in the file, and its live id and version.
    pub cluster: Cluster,
    /// The cluster that the plan starts from. In a bootstrap, this is the first member, which has not started yet.
    pub base: Observation,
    /// The safety limits: whether an outage is allowed, and the minimum fault tolerance.
    pub limits: Limits,
    /// The counts of affected members and of steps, and the lowest fault tolerance.
    pub summary: Summary,
    /// What happens to each member, including unchanged ones.
    pub changes: Vec<Change>,
    /// The steps, in the order in which they are performed.
    pub steps: Vec<Step>,
    /// The warnings, and the reasons why the plan is refused, if it is.
    pub findings: Vec<Finding>,
    /// Whether `apply` accepts the plan: no finding refuses it.
    pub applyable: bool,
    /// Members given up without inspection, by name or id. The operator types each one to confirm the plan.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub confirm_lost: BTreeSet<Name>,
    /// The cluster before each step, and after the last one.
    #[serde(skip)]
    pub stages: Vec<ClusterModel>,
    /// The id for `apply --expect`, which is the same in all plans of one change. A refused plan has none.
    #[serde(rename = "changeID", default, skip_serializing_if = "Option::is_none")]
    pub(crate) change_id: Option<String>,
    /// A digest of the file's hooks, `policy.onFailedJoin`, `policy.syncSettings` and ssh options under `connect`,
    /// which are not stored in `topology`.
    #[serde(rename = "extrasDigest", default, skip_serializing_if = "Option::is_none")]
    pub(crate) extras_digest: Option<String>,
    /// Whether `apply` may restart each new learner once, if the learner stalls after its snapshot. A program that
    /// applies the plan may ignore this field.
    #[serde(rename = "restartsStalledLearners", default, skip_serializing_if = "json::is_default")]
    pub(crate) restarts_stalled_learners: bool,
    /// The members that restart only because the old values of their settings are not on record. `apply` skips the
    /// restart of each one that already runs with the file's settings. A program that applies the plan may ignore this
    /// field, and the `changeID` does not cover it.
    #[serde(rename = "skippableRestarts", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) skippable_restarts: BTreeSet<Name>,
    /// The members whose start reverts an unfinished change, and so may weaken TLS without `policy.allowWeakerTLS`. A
    /// program that applies the plan may ignore this field, and the `changeID` does not cover it.
    #[serde(rename = "revertedMembers", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) reverted_members: BTreeSet<Name>,
    /// How long the first member to get a change must stay healthy before others follow: `policy.minHealthyTime`, if
    /// the file sets it. The `changeID` does not cover it.
    #[serde(rename = "minHealthyTime", default, skip_serializing_if = "Option::is_none")]
    pub(crate) min_healthy_time: Option<TimeSpan>,
    /// What `apply` must do besides the steps.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) requires: Requirements,
    /// The facts read from the hosts, and the settings that `apply` writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) hosts: Option<HostSection>,
    /// For a recovery: the peer traffic that the survivors had received. If no more has arrived since, `apply` need not
    /// wait again to confirm that the lost members are silent.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) silence: Silence,
    /// The kind of plan, such as a change or a recovery. It is not saved, but derived from the requirements and steps
    /// when a plan is read.
    #[serde(skip)]
    pub(crate) purpose: PlanPurpose,
    /// What the plan leaves undone or gives up. It is not saved, but derived from the warnings when a plan is read.
    #[serde(skip)]
    pub(crate) caveats: BTreeSet<Caveat>,
    /// Whether this is the copy that `apply` shows, after its own checks. It is not saved.
    #[serde(skip)]
    pub(crate) is_checked_by_apply: bool,
    /// For the rest of a recovery: the digest of the file that was reviewed. `topology` has only as much of that as a
    /// recovery follows. Such a plan is never saved.
    #[serde(skip)]
    pub(crate) file_of_recovery: Option<String>,
}

/// A plan's counts of affected members and of steps, and its lowest fault tolerance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// The number of members that join.
    pub add: usize,
    /// The number of members that stay and change.
    pub change: usize,
    /// The number of members that leave, or that `--destroy` stops.
    pub destroy: usize,
    /// The total number of steps.
    pub steps: usize,
    /// The number of steps that a person performs.
    pub manual_steps: usize,
    /// The lowest fault tolerance during the plan: how many more voters could fail without losing the quorum.
    pub min_can_lose: i64,
}

/// One step of a plan: an action on one member or on the whole cluster, with its reason and its effect on the quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// The step's number, counted from 1. In a plan that continues a change, the numbers go on from its finished steps.
    #[serde(rename = "id")]
    pub number: usize,
    /// The step's place in this plan, counted from 1.
    #[serde(skip)]
    pub position: usize,
    /// The operation and its member.
    #[serde(flatten)]
    pub action: Action,
    /// The member's id. Omitted if the id is not known in advance, as for a learner that the plan adds.
    #[serde(rename = "memberID", default, skip_serializing_if = "Option::is_none")]
    pub member_id: Option<MemberId>,
    /// Why the step is needed.
    pub reason: Cow<'static, str>,
    /// The earlier steps that this step must wait for, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub depends_on: Vec<Dependency>,
    /// Who performs the step.
    pub by: Performer,
    /// The number of voters, and of healthy voters, before the step.
    pub before: Standing,
    /// The number of voters, and of healthy voters, at the step's worst moment.
    pub lowest: Standing,
    /// The number of voters, and of healthy voters, after the step.
    pub after: Standing,
}

/// An earlier step that another step must wait for, and the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Dependency {
    /// The number of the earlier step.
    pub step: usize,
    /// Why the earlier step must come first.
    pub reason: Cow<'static, str>,
}

/// Who performs a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Performer {
    /// `apply` performs the step through etcd's API.
    #[default]
    Api,
    /// `apply` performs the step on the member's host, through the driver.
    Driver,
    /// A person performs the step, with the script that `apply` prints.
    Hand,
}

impl Step {
    /// A step without dependencies. The remaining fields are filled in when it is added to a plan.
    pub fn new(action: Action, reason: impl Into<Cow<'static, str>>) -> Self {
        let (number, position, member_id, depends_on, by) = Default::default();
        let [before, lowest, after] = Default::default();
        let reason = reason.into();
        Self { number, position, action, member_id, reason, depends_on, by, before, lowest, after }
    }

    pub(crate) fn op(&self) -> &Op {
        self.action.op()
    }

    /// Whether the step takes the last spare voter only while its member restarts or is defragmented. Every rolling
    /// change of three healthy members does that.
    pub(crate) fn borrows_spare_voter(&self) -> bool {
        self.lowest.can_lose() == 0
            && self.op().interrupts()
            && self.before.can_lose() > 0
            && self.after.can_lose() > 0
    }
}

impl Plan {
    /// The live member that a change is about.
    pub fn live(&self, change: &Change) -> Option<&LiveMember> {
        self.member(change.member_id?)
    }

    /// Whether this member of a recovery is a former member, whose data occupies the location of a new member.
    pub(crate) fn is_former(&self, member: &LiveMember) -> bool {
        self.changes
            .iter()
            .any(|change| change.kind == ChangeKind::Add && change.member_id == Some(member.id))
    }

    /// The steps of one member.
    pub(crate) fn steps_of(&self, member: &Name) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(move |step| step.action.member == *member)
    }

    /// Whether the operation of any step matches the predicate.
    pub(crate) fn has_step(&self, is_meant: impl Fn(&Op) -> bool) -> bool {
        self.steps.iter().map(Step::op).any(is_meant)
    }

    /// Whether a member moves to another host with its data, which an earlier apply may have copied already.
    pub(crate) fn moves(&self, member: &Name) -> bool {
        self.changes.iter().any(|it| it.kind == ChangeKind::Move && it.member == *member)
    }

    /// Whether this plan moves the data of a job's member, which may then be on either of two hosts.
    pub fn moves_data_of(&self, job: &Job) -> bool {
        self.steps_of(&job.member).any(|step| step.op().moves_data())
    }

    /// Whether a step starts, replaces or removes a member that is not healthy.
    pub(crate) fn repairs_a_member(&self) -> bool {
        let mut members = self.steps.iter().filter_map(|step| self.member(step.member_id?));
        members.any(|member| member.health != Health::Healthy)
    }

    /// The entry of the file that a change is about.
    pub fn wanted(&self, change: &Change) -> Option<&MemberSpec> {
        self.topology.member(change.entry.as_ref()?)
    }
}

/// Hashes only the id, which is already a digest of the whole plan.
impl Hash for Plan {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.plan_id.hash(state);
    }
}
