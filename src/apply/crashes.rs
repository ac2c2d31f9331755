//! Detects that a member has lost the process in which it served.
//!
//! Linux derives a process's start time from the wall clock, so a clock step changes it too. A new start time therefore
//! counts as a crash only if the PID or reset counters confirm it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::apply::run::USUAL_ELECTION;
use crate::apply::session::aftermath::Aftermath;
use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintSubcommand, HintTask};
use crate::base::text::Text;
use crate::diagnosis::outage::describe_crash;
use crate::live::backend::{Backend, Clock as _, Etcd as _, HostOperations as _};
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::process::{ProcessCounters, ProcessIds};
use crate::model::record::last_change::RecordedFailure;
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::planner::advice::check_hints_of_run;
use crate::planner::progress::stale::later_apply::apply_since;

/// The process in which a member has served.
#[derive(Debug)]
pub(crate) struct ServingProcess {
    /// The job that starts the member. The driver uses it to find the member's host and data.
    pub(super) job: Job,
    /// The PIDs, or `None` if the driver cannot see the process.
    ids: Option<ProcessIds>,
    started_at: Option<u64>,
    counters: ProcessCounters,
    /// Since when the cluster has reported the member as dead.
    dead_since: Option<Duration>,
    /// Whether the start time has changed without evidence for or against a crash.
    has_unexplained_start: bool,
}

/// Whether a member still has the same process, according to one observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProcessStatus {
    /// Nothing suggests that the process has ended.
    Unchanged,
    /// The process may have ended.
    InDoubt,
    Crashed(DetectedCrash),
}

/// How a member has lost its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DetectedCrash {
    Down,
    Restarted,
}

impl ServingProcess {
    /// Identifies the process of a member in the last observation.
    pub(super) async fn identify(job: Job, member: &LiveMember, backend: &impl Backend) -> Self {
        let counters = backend.etcd().process_counters(member.id);
        let ids = backend.hosts().process_ids(&job).await.filter(|ids| !ids.is_empty());
        let started_at = member.started_at;
        Self { job, ids, started_at, counters, dead_since: None, has_unexplained_start: false }
    }

    /// Checks whether the observed `member` still runs as this process. The host is asked only if the metrics leave a
    /// doubt.
    pub(super) async fn check(
        &mut self,
        member: &LiveMember,
        backend: &impl Backend,
    ) -> ProcessStatus {
        let now = backend.etcd().now();
        self.dead_since =
            if member.health.may_run() { None } else { self.dead_since.or(Some(now)) };

        let mut has_new_start = false;
        if member.endpoint.is_some() && member.started_at.is_some() {
            let counters = backend.etcd().process_counters(member.id);
            let earlier_counters = std::mem::replace(&mut self.counters, counters);
            let earlier_start = std::mem::replace(&mut self.started_at, member.started_at);
            if earlier_start == member.started_at {
                return ProcessStatus::Unchanged;
            }
            has_new_start = earlier_start.is_some();
            if has_new_start && counters.were_reset_since(earlier_counters) {
                return ProcessStatus::Crashed(DetectedCrash::Restarted);
            }
        }

        if let Some(status) = self.check_ids(backend).await {
            return status;
        }

        // During an election, a running member may look dead.
        if self.dead_since.is_some_and(|since| now >= since + USUAL_ELECTION) {
            return ProcessStatus::Crashed(DetectedCrash::Down);
        }
        self.has_unexplained_start |= has_new_start;
        if has_new_start || member.endpoint.is_none() {
            return ProcessStatus::InDoubt;
        }
        ProcessStatus::Unchanged
    }

    /// Returns a warning if a crash of this process could have gone unnoticed.
    pub(super) fn unchecked(&self) -> Option<Finding> {
        let reason = if self.has_unexplained_start {
            "its start time changed, but that may be a clock step: its counters were not reset, and its PID is unknown"
        } else if self.ids.is_none() && self.started_at.is_none() {
            "its client URL serves no metrics, and its PID is unknown"
        } else {
            return None;
        };
        Some(self.not_checked(reason))
    }

    fn not_checked(&self, reason: &str) -> Finding {
        let message = format!("not checked: whether {} crashed after its start", self.job.member);
        Code::CheckSkipped.warning(message).detail(reason)
    }

    /// Builds the error for a crash, with the cause found on the member's host.
    pub(super) async fn explain(
        &self,
        crash: DetectedCrash,
        plan: &Plan,
        live: &Observation,
        backend: &impl Backend,
    ) -> Finding {
        let member = &self.job.member;
        let message = match crash {
            DetectedCrash::Down => format!("{member} started, but is down again"),
            DetectedCrash::Restarted => {
                format!("{member} crashed or was restarted after it began to serve")
            }
        };

        let report = backend.hosts().report(&self.job, live).await;
        let mut cause: Vec<Text> = report.as_ref().map_or_default(describe_crash);
        if cause.is_empty() {
            cause.push(format!("etcd's log on `{}` shows the cause", self.job.place().host).into());
        }

        let finding = Code::CrashedAfterChange.error(message).details(cause);
        with_remedies(finding, member, plan, live)
    }

    /// Compares the PIDs on the host with the known ones. Returns `None` if either set is unavailable.
    async fn check_ids(&self, backend: &impl Backend) -> Option<ProcessStatus> {
        let known = self.ids.as_ref()?;
        let current = backend.hosts().process_ids(&self.job).await?;
        Some(if current.is_empty() {
            ProcessStatus::Crashed(DetectedCrash::Down)
        } else if current.is_disjoint(known) {
            ProcessStatus::Crashed(DetectedCrash::Restarted)
        } else {
            ProcessStatus::Unchanged
        })
    }
}

/// Checks one last time that each member still has its process.
pub(super) async fn check_at_end(
    processes: &mut BTreeMap<MemberId, ServingProcess>,
    plan: &Plan,
    backend: &impl Backend,
    aftermath: &mut Aftermath,
) -> Result<(), Finding> {
    if processes.is_empty() {
        return Ok(());
    }
    let live = backend.etcd().look().await.map_err(|why| {
        let message = "the cluster stopped answering after the last step";
        Code::UnstableAfterChange.error(message).with_causes(why)
    })?;

    // The lock is released by now, so another apply may be restarting members.
    let is_other_apply =
        live.last_apply.as_ref().is_some_and(|last| last.plan_id.as_str() != plan.plan_id);
    if is_other_apply && apply_since(&live, &plan.base, &plan.plan_id).is_some() {
        return Ok(());
    }

    for member in &live.members {
        let Some(process) = processes.get_mut(&member.id) else { continue };
        let crash = match process.check(member, backend).await {
            ProcessStatus::Crashed(crash) => crash,
            ProcessStatus::InDoubt if !member.health.may_run() => DetectedCrash::Down,
            ProcessStatus::InDoubt if member.endpoint.is_none() => {
                aftermath.warnings.push(process.not_checked("it did not answer the final check"));
                continue;
            }
            ProcessStatus::InDoubt | ProcessStatus::Unchanged => continue,
        };
        aftermath.standing = Some(live.standing());
        let failure = RecordedFailure { process: member.started_at, rejects_writes: false };
        aftermath.failed_member = Some((member.id, failure));
        return Err(process.explain(crash, plan, &live, backend).await);
    }
    Ok(())
}

/// Adds the hints for a member that has failed after it got a change.
pub(super) fn with_remedies(
    failure: Finding,
    member: &Name,
    plan: &Plan,
    live: &Observation,
) -> Finding {
    // A restart cannot be planned during an election, and needs more flags with fewer than three voters. The restart of
    // a running member would come after all joins.
    let is_down = live.members.iter().any(|it| plan.name(it) == *member && !it.health.may_run());
    if live.leader.is_none()
        || live.voters().count() < 3
        || (!is_down && plan.has_step(Op::changes_members))
    {
        return failure.help(
            HintTask::FixCause
                .say(
                    "undo the change, or fix the cause and restart etcd on that host, then apply \
                     the file again",
                )
                .asks(HintTask::StartIfDown)
                .asks(HintTask::Apply),
        );
    }

    let mut failure = failure.help(
        HintTask::FixCause
            .say("undo the change or fix the cause, then restart the member")
            .run(HintSubcommand::Apply.with([HintFlag::restart(member)])),
    );
    check_hints_of_run(plan, live, std::slice::from_mut(&mut failure));
    failure
}
