//! How an apply has ended, and the exit code that follows from it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::crashes::{ServingProcess, check_at_end};
use crate::apply::missing_members;
use crate::apply::session::RunEnd;
use crate::apply::session::aftermath::Aftermath;
use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::base::text::Text;
use crate::gather::TopologyWithHosts;
use crate::gather::left_undone::left_undone;
use crate::gather::look::look;
use crate::live::backend::records::last_apply;
use crate::live::backend::{Backend, Etcd, HostOperations as _, Lease as _};
use crate::live::etcd::LockAttempt;
use crate::model::cluster::observation::{Disturbance, Observation};
use crate::model::cluster::op::{AlarmKind, Op};
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::databases::{may_be_full, nearly_full};
use crate::model::record::Record;
use crate::model::record::intent::Intent;
use crate::model::topology::TopologyFile;
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::planner::request::{PlanRequest, PlanTask};
use crate::report::status;

/// What `apply -f` was given.
#[derive(Clone, Copy, Debug)]
pub struct FileRequest<'a> {
    /// The topology file.
    pub file: &'a TopologyFile,
    /// What the flags ask for.
    pub request: &'a PlanRequest,
}

/// The result of an apply that ran its plan.
#[derive(Debug)]
pub struct ApplyEnding {
    /// The state of the cluster after a complete run. `Err` says why the run stopped, or that the final check found a
    /// crashed member or got no answer.
    pub result: Result<ClusterAfterApply, Vec<Finding>>,
    /// Whether anything may have been changed.
    pub has_acted: bool,
    /// The state in which the run left the members, with warnings about it.
    pub aftermath: Aftermath,
}

/// The cluster after an apply.
#[derive(Debug, Default)]
pub struct ClusterAfterApply {
    /// The number of voters and of healthy ones, or `None` if the cluster was not observed.
    pub standing: Option<Standing>,
    /// The result of comparing the data, such as `verified: 3 of 3 members agree at revision 183204`, or why it was not
    /// compared. `None` with `--no-verify`, and for a destroyed cluster.
    pub verdict: Option<String>,
    /// The alarms that block writes.
    pub alarms: Vec<Disturbance>,
    /// Why the goal is not reached, although every step is done.
    pub shortfall: Option<Shortfall>,
    /// The problems that the final checks found.
    pub findings: Vec<Finding>,
}

/// How a cluster differs from the goal of a plan whose steps are all done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// The members hold different data, and the plan did not know that.
    DifferentData,
    /// An alarm blocks writes. It was raised during the run, or came back after the run disarmed it.
    NewAlarm,
    /// A member runs another minor version than the file's.
    OtherVersion,
    /// A member's client URLs changed since the plan was made, and differ from the file's.
    OtherClientUrls,
    /// The cluster does not match the file that `apply -f` was given. Applying it again continues.
    ChangesLeft,
    /// A recovery has left out entries of the file, such as those whose hosts cannot be reached.
    MissingMembers,
    /// The cluster has no leader, does not answer, or still disagrees on its members. For a plan that only runs a hook,
    /// any health problem counts.
    Unhealthy,
}

impl Shortfall {
    /// Whether the cluster works, and a later apply has more to do.
    const fn is_work_left(self) -> bool {
        matches!(self, Self::ChangesLeft | Self::MissingMembers)
    }
}

impl ApplyEnding {
    /// Concludes an apply: examines the cluster after a complete run, or deletes the uploaded backup after a failed run
    /// that changed nothing. `asked` is `None` for a saved plan. `verifies` is false with `--no-verify`.
    pub async fn after(
        plan: &Plan,
        asked: Option<FileRequest<'_>>,
        RunEnd { result, has_acted, found, begun, mut aftermath, mut processes }: RunEnd,
        verifies: bool,
        backend: &impl Backend,
        say: &mut impl FnMut(Text),
    ) -> Self {
        if result.is_err()
            && !has_acted
            && let Err(why) = backend.hosts().delete_uploaded_backup(plan).await
        {
            say(format!("The backup stays in the data directory: {}", why.message.as_str()).into());
        }

        let result = match result {
            Ok(()) if plan.purpose() == PlanPurpose::Destroy => Ok(ClusterAfterApply::default()),
            Ok(()) => {
                let outcome =
                    ClusterAfterApply::examine(plan, begun.as_deref(), asked, verifies, backend);
                let mut outcome = Box::pin(outcome).await;
                outcome.check_alarms(plan, &found);

                // Comparing the data can take minutes, so this comes after it.
                let survived =
                    Box::pin(check_at_end(&mut processes, plan, backend, &mut aftermath)).await;

                if (outcome.is_incomplete() || survived.is_err())
                    && let Err(why) =
                        Box::pin(record_shortfall(plan, &aftermath, backend.etcd())).await
                {
                    let why = why.message.as_str();
                    say(format!("The cluster did not record this result: {why}").into());
                }

                match survived {
                    Ok(()) => Ok(outcome),
                    Err(crash) => Err([vec![crash], outcome.findings].concat()),
                }
            }
            Err(findings) => Err(findings),
        };

        aftermath.warnings.extend(processes.values().filter_map(ServingProcess::unchecked));
        Self { result, has_acted, aftermath }
    }

    /// The exit code of the command.
    pub fn exit(&self) -> Exit {
        match &self.result {
            Ok(outcome) if outcome.shortfall.is_some_and(Shortfall::is_work_left) => Exit::Partial,
            Ok(outcome) if outcome.shortfall.is_some() => Exit::Refused,
            Ok(_) => Exit::Done,
            Err(findings) if !self.has_acted => Exit::after(findings),
            // Stopping at `--until` is a success.
            Err(_) if self.is_ended_by(Code::StoppedAsAsked) => Exit::Done,
            Err(_) => Exit::Partial,
        }
    }

    pub(crate) fn is_ended_by(&self, code: Code) -> bool {
        self.result.as_ref().is_err_and(|why| why.iter().any(|finding| finding.is(code)))
    }
}

impl ClusterAfterApply {
    /// Observes the cluster and, if `verifies`, compares its data. Ctrl-C ends the check.
    async fn examine(
        plan: &Plan,
        begun: Option<&Intent>,
        asked: Option<FileRequest<'_>>,
        verifies: bool,
        backend: &impl Backend,
    ) -> Self {
        let (cluster, mut interrupts) = (&**backend.etcd(), backend.interrupts().clone());
        let mut outcome = Self::default();
        let unverified = |why: &str| verifies.then(|| format!("not verified: {why}"));
        let live = match look(cluster).await {
            Ok(live) => live,
            Err(why) => {
                outcome.shortfall = Some(Shortfall::Unhealthy);
                outcome.verdict =
                    why.first().and_then(|finding| unverified(finding.message.as_str()));
                return outcome;
            }
        };

        outcome.standing = Some(live.standing());
        let must_be_healthy = plan.steps.is_empty();
        if live.leader.is_none() || (must_be_healthy && !is_healthy(plan, begun, &live)) {
            outcome.shortfall = Some(Shortfall::Unhealthy);
        }

        outcome.check_starts(plan, &live);
        // An alarm must be cleared before the changes that are left can be applied.
        outcome.note_active_alarms(&live);
        if let Some(asked) = asked.filter(|asked| asked.request.asks_for_whole_file(plan)) {
            outcome.check_file(plan, asked, &live, backend).await;
        } else if asked.is_none_or(|asked| !matches!(asked.request.task, PlanTask::Upkeep(_))) {
            outcome.check_versions(plan, &live);
            outcome.check_client_urls(plan, &live);
        }
        outcome.check_members(plan, &live);
        outcome.check_lists(plan, &live);
        outcome.check_free_space(plan, &live);

        if !verifies {
            return outcome;
        }

        tokio::select! {
            biased;
            Ok(_) = interrupts.wait_for(|interrupts| *interrupts > 0) => {
                outcome.verdict = unverified("interrupted");
            }
            hashes = cluster.verify(&live) => {
                outcome.verdict = Some(hashes.verdict(&live));
                if let Some(divergence) = plan.unplanned_divergence(&hashes.comparison) {
                    outcome.findings.push(divergence.finding(&live));
                    outcome.shortfall = Some(Shortfall::DifferentData);
                }
            }
        }
        outcome
    }

    /// Whether the shortfall means that the change must be recorded as unfinished.
    const fn is_incomplete(&self) -> bool {
        matches!(
            self.shortfall,
            Some(
                Shortfall::DifferentData
                    | Shortfall::OtherVersion
                    | Shortfall::OtherClientUrls
                    | Shortfall::ChangesLeft
            )
        )
    }

    /// Records a shortfall if the cluster does not match the whole file.
    async fn check_file(
        &mut self,
        plan: &Plan,
        FileRequest { file, request }: FileRequest<'_>,
        live: &Observation,
        backend: &impl Backend,
    ) {
        let file = TopologyWithHosts { topology: file, hosts: backend.hosts() };
        let left = left_undone(file, request, plan, live.clone(), &**backend.etcd()).await;
        if let Some(left) = left {
            self.findings.push(left);
            self.shortfall.get_or_insert(Shortfall::ChangesLeft);
        }
    }

    /// Records a shortfall if a recovery has left out members of the file, unless there is another to report.
    fn check_members(&mut self, plan: &Plan, live: &Observation) {
        if self.shortfall.is_none()
            && let Some(missing) = missing_members::after_recovery(plan, live)
        {
            self.findings.push(missing);
            self.shortfall = Some(Shortfall::MissingMembers);
        }
    }

    /// Lists the alarms that block writes, and warns about each.
    fn note_active_alarms(&mut self, live: &Observation) {
        for alarm in [Disturbance::NoSpace, Disturbance::Corrupt, Disturbance::Inconsistent] {
            if live.disturbances.contains_key(&alarm) {
                self.alarms.push(alarm);
                self.findings.extend(live.disturbance(alarm).map(Finding::into_warning));
            }
        }
    }

    /// Warns about databases that are nearly full, or may still be full after a plan that frees space.
    fn check_free_space(&mut self, plan: &Plan, live: &Observation) {
        self.findings.extend(nearly_full(live));

        let disarms = |step: &Step| step.op() == &Op::Disarm { alarm: AlarmKind::NoSpace };
        let frees = |step: &Step| matches!(step.op(), Op::Defragment { .. });
        if plan.steps.iter().any(disarms) && plan.steps.iter().any(frees) {
            self.findings.extend(may_be_full(&plan.base, live));
        }
    }

    /// Warns about each member that is down, unless the plan has said that it stays down.
    fn check_starts(&mut self, plan: &Plan, live: &Observation) {
        for member in live.members.iter().filter(|member| !member.health.may_run()) {
            let was_up = plan.base.member(member.id).is_some_and(|then| then.health.may_run());
            if plan.steps_of(&plan.name(member)).any(|step| step.op().starts()) {
                let message = format!("{member} is down, although this plan started it");
                self.findings.push(
                    Code::MemberFailedDuringRun
                        .warning(message)
                        .detail("etcd's log shows the cause"),
                );
            } else if was_up || plan.is_recovery() {
                let warning = Code::MemberUnhealthy.warning(format!("{member} is down"));
                self.findings.push(warning.help(Hint::ask_doctor("to see why")));
            }
        }
    }

    /// Records a shortfall if an active alarm was not `found` before the run, or if the plan disarmed it.
    fn check_alarms(&mut self, plan: &Plan, found: &BTreeSet<Disturbance>) {
        let is_new = |active: &Disturbance| {
            let disarms = |step: &Step| matches!(step.op(), Op::Disarm { alarm } if *active == (*alarm).into());
            !found.contains(active) || plan.steps.iter().any(disarms)
        };
        if self.alarms.iter().any(is_new) && self.shortfall.is_none_or(Shortfall::is_work_left) {
            self.shortfall = Some(Shortfall::NewAlarm);
        }
    }

    /// Records a shortfall if the members still disagree on the member list. A rollback from 3.6 does not repair the
    /// list of a member that wrote a raft snapshot with that version.
    fn check_lists(&mut self, plan: &Plan, live: &Observation) {
        if plan.base.disturbances.contains_key(&Disturbance::ListsDiffer)
            && let Some(lasting) = live.disturbance(Disturbance::ListsDiffer)
        {
            self.findings.push(lasting.into_warning());
            self.shortfall = Some(Shortfall::Unhealthy);
        }
    }

    /// Records a shortfall if a kept member's client URLs changed since planning, and differ from the file's.
    ///
    /// A start during an outage can cause this, and leaves no record that would make the plan stale.
    fn check_client_urls(&mut self, plan: &Plan, live: &Observation) {
        if plan.purpose() != PlanPurpose::Change {
            return;
        }

        for change in plan.changes.iter().filter(|change| change.kind == ChangeKind::Keep) {
            if let Some(then) = plan.live(change)
                && let Some(now) = live.member(then.id)
                && now.client_urls != then.client_urls
                && plan.wanted(change).is_some_and(|entry| entry.client_urls != now.client_urls)
            {
                let message = format!("{now} has the client URLs `{}` now", now.client_urls);
                self.findings.push(
                    Code::SettingsDifferFromFile
                        .warning(message)
                        .help(HintTask::Repeat.say("plan again")),
                );
                self.shortfall = Some(Shortfall::OtherClientUrls);
            }
        }
    }

    /// Warns about members that do not run the file's version, and records a shortfall if the minor version differs.
    ///
    /// A `start` runs whatever its host has installed, and a supervisor may have started a member since the plan was
    /// made.
    fn check_versions(&mut self, plan: &Plan, live: &Observation) {
        let Some(wanted) = plan.topology.cluster.version else { return };
        if !matches!(plan.purpose(), PlanPurpose::Change | PlanPurpose::Bootstrap) {
            return;
        }

        for member in &live.members {
            let Some(runs) = member.version.filter(|runs| *runs != wanted) else { continue };
            let message = format!("{member} runs etcd {runs}, and the file has {wanted}");
            self.findings.push(Code::RunningVersionDiffers.warning(message).help(
                HintTask::Apply.say("apply the file again, which restarts it with that version"),
            ));
            // A recovery succeeds with any version, and so does its rest.
            if runs.without_patch() != wanted.without_patch() && plan.file_of_recovery.is_none() {
                self.shortfall = Some(Shortfall::OtherVersion);
            }
        }
    }
}

/// Whether a plan without steps may succeed: the cluster has no problem, and the plan knows of no diverged data.
///
/// A run succeeds in spite of the problems that it has found. So does the plan that ends its change, which is `begun`.
pub(super) fn is_healthy(plan: &Plan, begun: Option<&Intent>, live: &Observation) -> bool {
    let (mut judged, mut found) = (live.clone(), Vec::new());
    if let Some(intent) = begun.filter(|_| plan.continues() && live.standing().has_quorum())
        && live.down().all(|id| intent.leaves_down(id))
    {
        judged.members.retain(|member| live.down().all(|id| id != member.id));
        found = status(&intent.base, "").findings;
    }
    status(&judged, "").findings.iter().all(|problem| problem.is_among(&found))
        && plan.requires().divergence.is_none()
}

/// Marks the change as unfinished in the cluster although every step is done, so that a rollout does not treat it as
/// complete. Also records the member that has crashed, if any.
async fn record_shortfall(
    plan: &Plan,
    aftermath: &Aftermath,
    cluster: &Arc<impl Etcd>,
) -> Result<(), Finding> {
    let lock = match cluster.try_lock().await? {
        LockAttempt::Taken(lock) => lock,
        LockAttempt::Held(why) | LockAttempt::BlockedByAlarm(why) => return Err(why),
    };
    let reopen = |record: &mut Record| {
        let Some(change) = &mut record.change else { return };
        change.finished &= change.plan_id != plan.plan_id;
        change.failed.extend(aftermath.failed_member);
    };
    let written = match cluster.look().await {
        Ok(live) => last_apply::update(&**cluster, &live, reopen).await.map(drop),
        Err(why) => why.into_iter().next().map_or(Ok(()), Err),
    };
    lock.release().await;
    written
}

/// Whether the command that continues after `done` steps still needs `--replace`. Once the old member is removed,
/// the flag would name its replacement, unless an intent was recorded.
pub fn still_needs_replace(plan: &Plan, done: usize) -> bool {
    // Until a corrupt member's alarm is disarmed, the flag identifies where that member was.
    let needs_flag =
        |step: &Step| matches!(step.op(), Op::Remove | Op::Disarm { alarm: AlarmKind::Corrupt });
    plan.steps.iter().skip(done).any(needs_flag)
}
