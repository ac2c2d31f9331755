//! Ends the wait for a started member whose process runs, but will never serve. `diagnosis/outage/dead_end.rs` says
//! what counts as evidence.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::apply::crashes::with_remedies;
use crate::apply::operator::Operator;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::diagnosis::outage::{EndpointRejections, MemberFault, RunningStart};
use crate::live::backend::{Backend, Etcd as _, HostOperations as _};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::etcd_log::FailedHandshakes;
use crate::model::evidence::hosts::HostReport;
use crate::plan::job::Job;
use crate::planner::host_readiness::start_obstacles::FailureCause;

/// How long a member must be unhealthy before its host is probed, and the pause between two probes.
const INTERVAL: Duration = Duration::from_secs(6);

/// How long the evidence must last. No log line counts for that long, so the last one is of the new process.
const PATIENCE_SECONDS: u8 = FailedHandshakes::CURRENT_SECONDS + 5;

/// The search for a dead end since the started member was last healthy.
#[derive(Debug)]
pub(super) struct DeadEndSearch {
    next_probe: Duration,
    /// When the evidence was first found, and when last.
    suspected: Option<RangeInclusive<Duration>>,
    /// The likely cause that the operator was last told.
    shown: Option<FailureCause>,
}

impl DeadEndSearch {
    pub(super) fn new(now: Duration) -> Self {
        Self { next_probe: now + INTERVAL, suspected: None, shown: None }
    }

    /// Notes that a probe has found evidence, and returns whether the evidence has lasted long enough.
    fn is_confirmed_at(&mut self, now: Duration) -> bool {
        let patience = Duration::from_secs(PATIENCE_SECONDS.into());
        // Sightings that are far apart may be of two passing faults.
        let earlier = self.suspected.take().filter(|seen| now <= *seen.end() + 2 * patience);
        let since = earlier.map_or(now, |seen| *seen.start());
        self.suspected = Some(since..=now);
        now >= since + patience
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Returns an error if the member that was started last is certain not to serve. Until then, shows the likely
    /// cause.
    pub(super) async fn detect_dead_end(&mut self) -> Option<Finding> {
        let start = self.history.last_start.as_ref().filter(|start| start.is_awaited())?;
        let health = self.started_member()?.health;
        if health == Health::Healthy || self.now() < start.dead_end.next_probe {
            return None;
        }

        let job = start.job.clone();
        let report = self.backend.hosts().report(&job, &self.progress.last_observation).await;
        let member = self.started_member()?;
        let (dead_end, guess) = match &report {
            Some(report) => {
                (self.dead_end_in(&job, member, report).await, self.fault_in(&job, report))
            }
            None => (None, None),
        };

        let now = self.now();
        let search = &mut self.history.last_start.as_mut()?.dead_end;
        search.next_probe = now + INTERVAL;
        match dead_end {
            Some(fault) if search.is_confirmed_at(now) => {
                let failure = with_remedies(
                    cannot_serve(fault, &job),
                    &job.member,
                    self.plan,
                    &self.progress.last_observation,
                );
                self.history.last_start.as_mut()?.failure = Some(failure.clone());
                Some(failure)
            }
            suspected => {
                // A learner that is catching up needs no explanation.
                let guess = guess.filter(|fault| fault.runs && health != Health::Behind);
                let likely = suspected.or(guess)?;
                if likely.cause != FailureCause::Unknown
                    && search.shown.replace(likely.cause) != Some(likely.cause)
                {
                    let evidence = likely.evidence.first().map(Text::as_str)?;
                    self.show(format!(
                        "{} is not healthy yet; the likely cause: {evidence}",
                        job.member
                    ));
                }
                None
            }
        }
    }

    /// Returns an error if nothing listens at a healthy member's new client URLs. It still answers at its old ones, so
    /// no other check would notice.
    pub(super) async fn find_unserved_client_urls(&self, member: &LiveMember) -> Option<Finding> {
        let is_new = self.plan.base.member(member.id)?.client_urls != member.client_urls;
        if !is_new || member.client_urls.contains(member.endpoint.as_ref()?) {
            return None;
        }

        let live = &self.progress.last_observation;
        let job = Job::start_of(self.plan, None, member, live);
        let report = self.backend.hosts().report(&job, live).await?;
        let at_new_urls = LiveMember { endpoint: None, ..member.clone() };
        let fault = self.dead_end_in(&job, &at_new_urls, &report).await?;
        (fault.cause == FailureCause::Address).then(|| cannot_serve(fault, &job))
    }

    /// Tries the URLs of a started member, and judges the answers together with its host's report.
    async fn dead_end_in(
        &self,
        job: &Job,
        member: &LiveMember,
        report: &HostReport,
    ) -> Option<MemberFault> {
        let start = RunningStart {
            topology: &self.plan.topology,
            entry: job.entry.as_ref()?,
            member,
            live: &self.progress.last_observation,
            facts: report.site.facts().ok()?,
            last_start: report.last_start.as_ref()?,
        };

        // A member that has no leader lets each request time out, so first judge without any.
        let mut rejections = EndpointRejections::new();
        if let Some(fault) = start.dead_end(&rejections) {
            return Some(fault);
        }
        for url in start.urls_to_try() {
            let rejection = self.etcd.rejection_at(&url).await;
            rejections.extend(rejection.map(|rejection| (url, rejection)));
        }
        start.dead_end(&rejections)
    }
}

fn cannot_serve(fault: MemberFault, job: &Job) -> Finding {
    let headline = fault.headline(std::slice::from_ref(&job.member));
    Finding {
        help: fault.repairs,
        ..Code::StartedButCannotServe.error(headline).details(fault.evidence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evidence_must_outlast_the_log_of_the_old_process() {
        let mut search = DeadEndSearch::new(Duration::ZERO);
        let confirmed =
            [10, 100, 110, 115].map(|time| search.is_confirmed_at(Duration::from_secs(time)));
        assert_eq!(confirmed, [false, false, false, true]);
    }
}
