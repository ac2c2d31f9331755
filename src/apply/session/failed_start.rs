//! Watches the member that was started last, to learn early that its peers reach it, or why it will never serve.

use std::time::Duration;

use crate::apply::operator::Operator;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::apply::session::dead_ends::DeadEndSearch;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::diagnosis::outage::{MemberFault, MemberOnHost};
use crate::live::backend::{Backend, Etcd as _, HostOperations as _};
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::hosts::{HostReport, LastStart};
use crate::plan::job::Job;
use crate::planner::advice::check_hints_of_run;
use crate::planner::host_readiness::start_obstacles::FailureCause;

/// The pause between two probes of a member that shows no sign of life.
const INTERVAL: Duration = Duration::from_secs(3);

/// How many probes may find an exit without a clear cause while a supervisor retries, before the start counts as
/// failed.
const PATIENCE: u32 = 6;

/// A start of a member, with the signs of life and the exits seen since.
pub(super) struct WatchedStart {
    pub job: Job,
    /// When to probe the host next, or `None` once the run has continued with its next action.
    next_probe: Option<Duration>,
    shows_life: bool,
    exits_seen: u32,
    pub dead_end: DeadEndSearch,
    /// Why the member will not serve: it has exited, or runs into a dead end.
    pub failure: Option<Finding>,
}

impl WatchedStart {
    pub(super) fn new(job: Job, now: Duration) -> Self {
        Self {
            job,
            next_probe: Some(now + INTERVAL),
            shows_life: false,
            exits_seen: 0,
            dead_end: DeadEndSearch::new(now),
            failure: None,
        }
    }

    /// Updates the member's signs of life from an observation. A member that serves is still watched: on a full disk,
    /// etcd serves until it first writes to its database.
    fn note(&mut self, live: Option<&LiveMember>, now: Duration) {
        let serves = live.is_some_and(|live| live.health == Health::Healthy);
        self.shows_life =
            serves || live.is_some_and(|live| live.endpoint.is_some() || live.is_heard_of());
        if serves {
            (self.failure, self.dead_end) = (None, DeadEndSearch::new(now));
        }
    }

    pub(super) fn has_failed(&self, member: &Name) -> bool {
        self.job.member == *member && self.failure.is_some()
    }

    /// Whether the run still waits for this start, and knows of no failure.
    pub(super) const fn is_awaited(&self) -> bool {
        self.next_probe.is_some() && self.failure.is_none()
    }

    fn needs_probe(&self, now: Duration) -> bool {
        self.next_probe.is_some_and(|due| due <= now) && !self.shows_life && self.failure.is_none()
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Returns an error with the cause if the member that was started last has exited. A start that is only slow still
    /// has its process.
    pub(super) async fn detect_exit(&mut self) -> Option<Finding> {
        let start = self.history.last_start.as_ref()?;
        if !start.needs_probe(self.now()) {
            let is_watched = start.next_probe.is_some();
            return if is_watched { start.failure.clone() } else { None };
        }

        let found = self.fault_of(&start.job).await.filter(|(fault, _)| !fault.runs);
        let next_probe = Some(self.now() + INTERVAL);
        let start = self.history.last_start.as_mut()?;
        start.next_probe = next_probe;

        let (fault, last) = found?;
        start.exits_seen += 1;
        let may_pass = matches!(
            fault.cause,
            FailureCause::Unknown | FailureCause::Killed | FailureCause::Stopped
        );
        if last.is_retried && may_pass && start.exits_seen < PATIENCE {
            return None;
        }

        let mut exit = exit_error(fault, &start.job);
        check_hints_of_run(
            self.plan,
            &self.progress.last_observation,
            std::slice::from_mut(&mut exit),
        );

        start.failure = Some(exit);
        start.failure.clone()
    }

    /// Whether all peers have connected to the existing member that the current step started. Asks the host only once
    /// that member is healthy.
    pub(super) async fn peers_have_connected(&self) -> bool {
        let Some(start) = &self.history.last_start else { return false };
        let Some(live) = self.started_member() else { return false };

        let is_current = start.next_probe.is_some()
            && start.job.step == Some(self.plan.finished_steps() + self.history.steps_done + 1);
        if !is_current || start.job.is_new() || live.health != Health::Healthy {
            return false;
        }
        if !self
            .backend
            .hosts()
            .peers_have_connected(&start.job, &self.progress.last_observation)
            .await
        {
            return false;
        }

        // The metrics that the peers have served until now may be older than those connections.
        self.etcd.wait_for_start(&live.client_urls).await;
        true
    }

    pub(super) fn note_state_of_start(&mut self, is_answered: bool) {
        let live = if is_answered { self.started_member().cloned() } else { None };
        let now = self.now();
        if let Some(start) = &mut self.history.last_start {
            start.note(live.as_ref(), now);
        }
    }

    pub(super) fn stop_watching_start(&mut self) {
        if let Some(start) = &mut self.history.last_start {
            start.next_probe = None;
        }
    }

    /// Adds the cause to the failure of a run, if the member that was started last does not serve.
    pub(super) async fn add_cause_on_host(&mut self, failure: &mut Finding) {
        let Some(start) = &self.history.last_start else { return };
        if start.failure.is_some() {
            return;
        }

        let was_healthy = self.started_member().is_some_and(|live| live.health == Health::Healthy);
        // After these failures, the last observation may be older than the start.
        let serves =
            was_healthy && !failure.is_any_of(&[Code::NoMemberResponds, Code::EtcdDidNotStart]);
        if serves
            || failure.is_any_of(&[
                Code::InterruptedBySignal,
                Code::StoppedAsAsked,
                Code::CrashedAfterChange,
            ])
        {
            return;
        }

        if let Some((fault, _)) = self.fault_of(&start.job).await {
            // The hints of a timeout are guesses, which a diagnosis replaces.
            if failure.is(Code::StepEffectPending)
                && fault.is_from_facts
                && fault.cause != FailureCause::Unknown
                && !fault.repairs.is_empty()
            {
                failure.help = vec![HintTask::Repeat.say("run the same command again").next()];
            }
            explain(failure, fault, &start.job);
        }
    }

    pub(super) fn started_member(&self) -> Option<&LiveMember> {
        let start = self.history.last_start.as_ref()?;
        self.progress
            .last_observation
            .members
            .iter()
            .find(|live| self.plan.name(live) == start.job.member)
    }

    /// Diagnoses a started member from its host's report.
    async fn fault_of(&self, start: &Job) -> Option<(MemberFault, LastStart)> {
        let report = self.backend.hosts().report(start, &self.progress.last_observation).await?;
        self.fault_in(start, &report).zip(report.last_start)
    }

    pub(super) fn fault_in(&self, start: &Job, report: &HostReport) -> Option<MemberFault> {
        let member = MemberOnHost {
            has_member_list: true,
            topology: &self.plan.topology,
            members: &self.progress.last_observation.members,
            job: start.clone(),
            facts: report.site.facts().ok()?,
            last_start: report.last_start.as_ref()?,
            peers: Vec::new(),
        };
        Some(member.fault())
    }

    /// Returns an error if the new member that was just started belongs to a different cluster.
    ///
    /// A member that bootstrapped its own cluster waits for a leader forever. It answers no client, but its peer port
    /// reports its cluster id.
    pub(super) async fn detect_foreign_cluster(&mut self) -> Option<Finding> {
        let plan = self.plan;
        let observation = &self.progress.last_observation;
        let start = self.progress.done.last().filter(|action| action.op().starts())?;
        let is_waited_for = |member: &&LiveMember| {
            member.health == Health::Unstarted && plan.name(member) == start.member
        };

        let url = observation.members.iter().find(is_waited_for)?.peer_urls.first()?;
        let other = self.etcd.cluster_at_peer_url(url).await?;
        if other == observation.cluster_id {
            return None;
        }

        let message = format!("the etcd that runs as {} belongs to another cluster", start.member);
        let finding = Code::JoinedWrongCluster
            .error(message)
            .detail(format!(
                "`{url}` has the cluster id {other}, and this cluster {}",
                observation.cluster_id
            ))
            .detail(
                "the cause is `initial-cluster-state: new`, or old data; note that with \
                 `--config-file`, etcd reads no ETCD_ variable",
            )
            .help(
                HintTask::StopForeignEtcd
                    .say(
                        "stop it, move its data away, and let it start with \
                         `initial-cluster-state: existing`",
                    )
                    .asks(HintTask::MoveForeignData),
            );
        Some(finding)
    }
}

/// Builds the error for a member that exited after its start.
fn exit_error(fault: MemberFault, start: &Job) -> Finding {
    let member = &start.member;
    let mut exit = Code::ExitedAfterStart.error(format!("{member} exited after starting"));
    let help = if fault.needs_replacement() && !start.is_new() {
        Hint::replace_if_lost(member)
    } else if !fault.repairs.is_empty() && fault.cause != FailureCause::Unknown {
        HintTask::Repeat.say("run the same command again").next()
    } else {
        HintTask::Repeat.say("fix that, and run the same command again")
    };

    explain(&mut exit, fault, start);
    exit.help(help)
}

/// Adds a fault's cause, repairs and evidence to a failure.
fn explain(failure: &mut Finding, fault: MemberFault, start: &Job) {
    if fault.cause != FailureCause::Unknown {
        failure.details.push(fault.headline(std::slice::from_ref(&start.member)).into());
        failure.help.splice(0..0, fault.repairs);
    }
    failure.details.extend(fault.evidence);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::topology::MemberSpec;

    #[test]
    fn a_member_that_dies_after_it_has_served_is_probed() {
        let mut start = WatchedStart::new(Job::at_home(&MemberSpec::default()), Duration::ZERO);
        for (health, is_probed) in [(Health::Healthy, false), (Health::Dead, true)] {
            start.note(Some(&LiveMember { health, ..LiveMember::default() }), Duration::ZERO);
            assert_eq!(start.needs_probe(INTERVAL), is_probed);
        }
    }
}
