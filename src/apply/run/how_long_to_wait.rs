//! How long a run waits for blocking findings to clear, and the hints after a timeout.

use std::cmp::Reverse;
use std::time::Duration;

use super::{Run, USUAL_ELECTION};
use crate::apply::{Look, Next};
use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintPremise, HintTask};
use crate::model::cluster::member::Health;

/// The shortest pause between two observations. etcd's own background work takes about this long.
const SHORTEST_PAUSE: Duration = Duration::from_millis(10);

/// The pause between two observations during a long wait. Each observation costs every member a few requests.
pub(super) const LONGEST_PAUSE: Duration = Duration::from_millis(250);

/// The error of a run that has reached `--timeout`.
pub(crate) fn out_of_time() -> Finding {
    Code::OutcomeUnknown
        .error("the run has reached `--timeout`")
        .help(HintTask::Repeat.say("run it again to continue"))
}

impl Run<'_> {
    /// Decides how to handle the findings that block a step: wait for them to clear, continue without the step, or end
    /// the run.
    pub(super) fn wait(&mut self, mut findings: Vec<Finding>, look: &Look) -> Next {
        findings.sort_by_key(|finding| Reverse(finding.severity));
        if let Some(worst) = findings.first_mut() {
            worst.details.extend_from_slice(&look.evidence);
            if self.is_retryable(worst) {
                let pause = (self.turn.waited / 20).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
                return Next::Wait(pause, findings);
            }
            if self.tolerate_failed_step(worst) {
                return Next::Wait(Duration::ZERO, findings);
            }
            if worst.severity < Severity::Refusal {
                let waited = TimeSpan::rounded(self.turn.waited);
                worst.details.push(format!("waited for {waited}").into());
                let advice = self.advice_after_timeout(look, !worst.help.is_empty());
                worst.help.extend(advice);
            }
        }

        findings.extend(self.failures());
        Next::End(Err(findings))
    }

    /// Picks the hint for a step that timed out. Suggests a longer timeout only if something may still be in progress.
    fn advice_after_timeout(&self, look: &Look, has_help: bool) -> Option<Hint> {
        let member = match (self.current(), &look.cluster) {
            (Some(step), Ok(cluster)) => cluster.members.get(&step.action.member),
            _ => None,
        };
        let was_started = self.turn.sent.as_ref().is_some_and(|sent| sent.op().starts());

        let planned = self.current().and_then(|step| step.op().started_version(None));
        let runs = member.and_then(|member| member.version);
        if was_started && planned.zip(runs).is_some_and(|(planned, runs)| planned != runs) {
            return Some(HintTask::InstallVersionOfFile.say(
                "it runs a different version: install the file's etcd version there, then run it \
                 again",
            ));
        }

        match member.map(|member| member.health) {
            Some(Health::Behind) => Some(
                HintTask::Repeat
                    .say("it is still catching up: run it again, or raise `--step-timeout`"),
            ),
            Some(Health::Unstarted) if was_started => Some(HintTask::FixCause.say(
                "see etcd's log on its machine; only if it is still receiving data, run it again \
                 or raise `--step-timeout`",
            )),
            Some(health) if was_started && !health.may_run() => Some(
                HintTask::FixCause
                    .say(
                        "no peer reaches it: find the cause in its log, or a firewall on its peer \
                         port, then run it again",
                    )
                    .asks(HintTask::Repeat),
            ),
            Some(Health::Leaderless | Health::Unknown) if was_started && !has_help => Some(
                HintTask::FixCause
                    .say("its etcd is not serving: find the cause in its log, then run it again")
                    .asks(HintTask::Repeat),
            ),
            None if was_started => Some(
                HintTask::FixCause
                    .say("its etcd does not answer: find the cause in its log, then run it again")
                    .asks(HintTask::Repeat),
            ),
            Some(_) | None => (!has_help).then(|| {
                HintPremise::Confirmed
                    .say("if the problem is resolved, run it again")
                    .asks(HintTask::Repeat)
            }),
        }
    }

    pub(super) fn is_out_of_time(&self) -> bool {
        self.options.timeout.is_some_and(|timeout| self.taken >= timeout)
    }

    /// Whether the run keeps waiting for a finding to clear, given its severity and the time waited so far.
    fn is_retryable(&mut self, finding: &Finding) -> bool {
        let lasted = self.lasts(finding.into());
        match finding.severity {
            Severity::Error => false,
            Severity::NotYet | Severity::Warning if !self.is_cleaning_up() => {
                self.turn.waited < self.options.step_timeout && !self.is_out_of_time()
            }
            Severity::Refusal | Severity::NotYet | Severity::Warning => lasted < USUAL_ELECTION,
        }
    }
}
