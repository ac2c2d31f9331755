//! The result that `apply --format json` prints.

use std::collections::BTreeMap;
use std::path::Path;

use schemars::JsonSchema;
use serde::Serialize;

use crate::apply::ending::ApplyEnding;
use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Text;
use crate::cli::apply::conclusion::{DIFFERENT_DATA, reservation};
use crate::model::cluster::member::{ClusterId, Health, MemberId, Name, Role};
use crate::model::cluster::observation::{Disturbance, Observation};
use crate::model::cluster::op::AlarmKind;
use crate::model::cluster::quorum::Standing;
use crate::model::record::last_change::RecordedFailure;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::report::rollout::ClusterApplyResult;
use crate::report::{OUTPUT_VERSION, bare, checked_title};

/// The result of an apply to one cluster. Later releases may add fields and values, but never remove any.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(in crate::cli) struct ApplyResult {
    /// The version of this format.
    format_version: &'static str,
    outcome: ApplyResultOutcome,
    /// Why the change is not complete, or why the rollout stopped at this cluster, in one sentence.
    reason: Option<Text>,
    /// The exit code of this cluster's apply. If the command never reached this cluster, it is the command's exit code.
    pub(super) exit_code: u8,
    /// The path of the topology file. It may be `null` if no plan was made, as may the cluster's name and the ids.
    file: Option<String>,
    cluster_name: Option<String>,
    /// The id of the cluster. For a recovery or a new cluster, this is the id that the plan gives it.
    #[serde(rename = "clusterID")]
    cluster_id: Option<ClusterId>,
    #[serde(rename = "planID")]
    plan_id: Option<String>,
    /// The id of this plan's change, for `--expect`. It can differ from `expectedID` if the plan continues an
    /// interrupted change.
    #[serde(rename = "changeID")]
    change_id: Option<String>,
    /// The value of `--expect`. With several clusters and no `--expect`, it is the id of the change that was shown.
    #[serde(rename = "expectedID")]
    expected_id: Option<String>,
    /// The steps that this run has performed, or has found done.
    steps_done: Vec<StepName>,
    steps_left: Vec<StepName>,
    /// The members whose restart was skipped, because they already ran with the file's settings. Absent if there are
    /// none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    skipped_restarts: Vec<Name>,
    /// The errors, refusals and warnings of the plan and of the run.
    findings: Vec<Finding>,
    /// The health of the cluster after the apply, or `null` if it was not observed then.
    cluster: Option<ClusterHealth>,
    /// The plan of this apply. A rollout uses it and `live`, the final observation, to decide whether to continue.
    #[serde(skip)]
    pub(super) plan: Option<Plan>,
    #[serde(skip)]
    pub(super) live: Option<Observation>,
    /// The member that failed in this run. The cluster may have been unable to record that.
    #[serde(skip)]
    failed_member: Option<(MemberId, RecordedFailure)>,
}

/// How the apply ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Outcome")]
enum ApplyResultOutcome {
    /// This run has completed the change.
    Applied,
    /// This run has stopped and disabled every member.
    Destroyed,
    /// There was nothing to do. The cluster may still be unhealthy.
    Unchanged,
    /// No step is left, but the cluster is not in the planned state. For example, it has a new alarm.
    FellShort,
    /// The run stopped before its end, or its final check found a crashed member or got no answer. A stop
    /// requested with `--until` counts too.
    Stopped,
    /// A rule forbids the plan, or the cluster was not ready for it. Nothing was changed.
    Refused,
    /// The saved plan is stale, or the change is not the expected one. Nothing was changed.
    Stale,
    /// There was an error, and nothing was changed.
    Failed,
    /// The command was given several clusters, and ended before it reached this one. This cluster was not changed.
    NotReached,
    /// A signal, or an answer to the `--pause` prompt, ended the command. Nothing was changed.
    #[default]
    Interrupted,
}

#[derive(Debug, Serialize, JsonSchema)]
struct StepName {
    /// The number of the step in the plan.
    id: usize,
    member: Name,
    /// A description of the step for people to read. Its wording may change.
    title: String,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ClusterHealth {
    /// Whether the cluster has a leader, a voter that serves requests, and no alarm.
    takes_writes: bool,
    /// The members that rejected a write of this apply or an earlier one, and are not known to have restarted since.
    /// Clients can still write through the other members.
    #[serde(default)]
    members_rejecting_writes: Vec<Name>,
    alarms: Vec<AlarmKind>,
    standing: Standing,
    members: Vec<MemberHealth>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct MemberHealth {
    id: MemberId,
    /// The name of the member, or `null` until it has started.
    name: Option<Name>,
    role: Role,
    health: Health,
}

impl ApplyResult {
    /// Creates a result with the outcome `Interrupted`, which is correct if a signal arrives before anything is done.
    pub(super) fn new(expected_id: Option<String>) -> Self {
        let exit_code = Exit::Interrupted.code();
        Self { format_version: OUTPUT_VERSION, exit_code, expected_id, ..Self::default() }
    }

    /// Creates the result of a cluster that the rollout has not reached yet.
    pub(super) fn not_reached(file: &Path, plan: &Result<Plan, Vec<Finding>>) -> Self {
        let file = Some(file.to_string_lossy().into_owned());
        let mut result = Self { outcome: ApplyResultOutcome::NotReached, file, ..Self::new(None) };
        match plan {
            Ok(plan) => result.set_plan(plan),
            Err(why) => result.add_findings(why),
        }
        result
    }

    /// Records that the rollout stopped at this cluster, which can happen even if its own change is complete.
    pub(super) fn set_stop(&mut self, exit: Exit, reason: Option<Text>) {
        if self.outcome == ApplyResultOutcome::NotReached {
            self.outcome = ApplyResultOutcome::Interrupted;
        }
        self.reason = self.reason.take().or(reason);
        self.set_exit(exit);
    }

    /// Sets the exit code to that of the whole command, if the rollout never reached this cluster.
    pub(super) fn set_exit_if_not_reached(&mut self, exit: Exit) {
        if self.outcome == ApplyResultOutcome::NotReached {
            self.exit_code = exit.code();
        }
    }

    /// Converts the result for the rollout's report.
    pub(super) fn as_turn(&self, exit: Exit, warnings: Vec<Text>) -> ClusterApplyResult {
        let mut steps_left = Vec::new();
        if self.outcome == ApplyResultOutcome::Stopped {
            steps_left.extend(self.steps_left.iter().map(|step| step.title.clone()));
        }

        ClusterApplyResult {
            exit,
            has_applied: self.has_applied(),
            has_destroyed: self.is_destroyed(),
            reason: self.reason.clone(),
            steps_left,
            skipped_restarts: self.skipped_restarts.iter().map(ToString::to_string).collect(),
            warnings,
        }
    }

    pub(super) fn findings(&self) -> &[Finding] {
        &self.findings
    }

    pub(super) fn is_complete(&self) -> bool {
        self.has_applied() || self.outcome == ApplyResultOutcome::Unchanged
    }

    pub(super) fn has_applied(&self) -> bool {
        self.outcome == ApplyResultOutcome::Applied || self.is_destroyed()
    }

    pub(super) fn is_destroyed(&self) -> bool {
        self.outcome == ApplyResultOutcome::Destroyed
    }

    pub(super) fn add_findings(&mut self, findings: &[Finding]) {
        for finding in findings {
            if !self.findings.contains(finding) {
                // The loss that `apply` has recomputed replaces that of the saved plan.
                if finding.is_any_of(Code::BACK_TO_BACKUP) {
                    self.findings.retain(|saved| saved.code != finding.code);
                }
                self.findings.push(finding.clone());
            }
        }
    }

    pub(super) fn set_plan(&mut self, plan: &Plan) {
        self.file = Some(plan.source.file.clone());
        self.cluster_name = Some(plan.topology.cluster.name.clone());
        self.cluster_id = plan.new_cluster().or(plan.base.cluster_id.known());
        self.plan_id = Some(plan.plan_id.clone());
        self.change_id = plan.change_id().map(str::to_owned);

        let steps = plan.steps.iter().map(|step| StepName {
            id: step.number,
            member: step.action.member.clone(),
            title: bare(&checked_title(plan, step)),
        });
        self.steps_left = steps.collect();

        self.add_findings(&plan.findings);
        self.plan = Some(plan.clone());
    }

    /// Records the outcome of a plan that needs no run: unchanged, unless the members hold different data.
    pub(super) fn set_unchanged(&mut self, plan: &Plan, exit: Exit) {
        self.outcome = ApplyResultOutcome::Unchanged;
        if plan.requires().divergence.is_some() {
            self.outcome = ApplyResultOutcome::FellShort;
            self.reason = Some(DIFFERENT_DATA.into());
        }
        self.set_exit(exit);
    }

    /// Records how the run ended. If it stopped early, `done` is the number of completed steps.
    pub(super) fn set_ending(&mut self, plan: &Plan, ending: &ApplyEnding, done: usize) {
        let all = self.steps_left.len();
        let done = if ending.result.is_ok() { all } else { done.min(all) };
        self.steps_done = self.steps_left.drain(..done).collect();
        self.skipped_restarts = ending.aftermath.not_restarted.iter().cloned().collect();
        self.failed_member = ending.aftermath.failed_member;

        self.outcome = match &ending.result {
            Ok(outcome) if outcome.shortfall.is_some() => {
                self.reason = reservation(outcome).map(Text::from);
                ApplyResultOutcome::FellShort
            }
            Ok(_) if plan.purpose() == PlanPurpose::Destroy => ApplyResultOutcome::Destroyed,
            Ok(_) if ending.has_acted => ApplyResultOutcome::Applied,
            Ok(_) => ApplyResultOutcome::Unchanged,
            Err(findings) => {
                self.add_findings(findings);
                let has_stopped = ending.has_acted || ending.is_ended_by(Code::StoppedAsAsked);
                if has_stopped {
                    ApplyResultOutcome::Stopped
                } else {
                    ApplyResultOutcome::Interrupted
                }
            }
        };

        self.set_exit(ending.exit());
    }

    /// Sets the exit code, and derives the outcome from it if none was recorded. An incomplete change without a reason
    /// gets the message of its first error or refusal as the reason.
    pub(super) fn set_exit(&mut self, exit: Exit) {
        self.exit_code = exit.code();
        self.outcome = match (self.outcome, exit) {
            (ApplyResultOutcome::Interrupted, Exit::Refused) => ApplyResultOutcome::Refused,
            (ApplyResultOutcome::Interrupted, Exit::Stale) => ApplyResultOutcome::Stale,
            (ApplyResultOutcome::Interrupted, Exit::Error | Exit::Usage) => {
                ApplyResultOutcome::Failed
            }
            (outcome, _) => outcome,
        };

        if self.reason.is_none() && !self.is_complete() {
            let cause = self.findings.iter().find(|it| it.severity != Severity::Warning);
            self.reason = cause.map(|cause| cause.message.clone());
        }
    }

    /// Records the cluster's health from the final observation, and from the `failures` that the cluster has recorded.
    pub(super) fn set_cluster(
        &mut self,
        live: &Observation,
        mut failures: BTreeMap<MemberId, RecordedFailure>,
    ) {
        let has = |disturbance| live.disturbances.contains_key(&disturbance);
        let mut alarms = Vec::new();
        if has(Disturbance::NoSpace) {
            alarms.push(AlarmKind::NoSpace);
        }
        if has(Disturbance::Corrupt) || has(Disturbance::Inconsistent) {
            alarms.push(AlarmKind::Corrupt);
        }

        let members = live.members.iter().map(|member| MemberHealth {
            id: member.id,
            name: member.name.clone(),
            role: member.role,
            health: member.health,
        });

        failures.extend(self.failed_member);
        let rejecting = live.members.iter().filter(|member| {
            failures.get(&member.id).is_some_and(|failure| failure.still_rejects_writes(member))
        });

        self.live = Some(live.clone());
        self.cluster = Some(ClusterHealth {
            takes_writes: live.takes_writes(),
            members_rejecting_writes: rejecting.filter_map(|member| member.name.clone()).collect(),
            alarms,
            standing: live.standing(),
            members: members.collect(),
        });
    }
}
