//! Keeps data and secrets out of sudo's I/O log, which records all that passes between etcdplan and a host.
//!
//! A step that repairs a member or the cluster only gets a warning.

use crate::base::finding::{Code, Finding};
use crate::model::cluster::op::{Op, Origin};
use crate::model::evidence::hosts::MemberChanges;
use crate::model::evidence::originals::is_placeholder;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::planner::host_readiness::preflight::PreflightChecker;

impl PreflightChecker<'_> {
    /// Reports each job that would send data or a secret through a host's I/O log. `settings` are those that the plan
    /// writes.
    pub(super) fn of_sudo_logs(&self, settings: &[MemberChanges]) -> Vec<Finding> {
        let mut findings = Vec::new();
        for job in &self.jobs {
            let Some(what) = confidential_part(job, settings) else { continue };
            let is_move = job.op().moves_data();
            let target = is_move.then(|| job.start_there());
            for at in [job].into_iter().chain(&target) {
                if self.facts(at).is_ok_and(|facts| facts.has_io_log) {
                    findings.push(self.of_sudo_log(job, &at.origin().host, &what));
                }
            }
        }
        findings
    }

    fn of_sudo_log(&self, job: &Job, host: &str, what: &str) -> Finding {
        let finding = if self.can_wait(job) {
            Code::SudoWouldLogData
                .refusal(format!("`{host}`: sudo would write {what} to its I/O log"))
        } else {
            Code::SudoLogsData
                .warning(format!("`{host}`: {what} may end up in the I/O log of sudo"))
        };
        let size =
            "that log needs disk space for the data, and will then contain every key and value";
        finding
            .details((!job.starts()).then_some(size))
            .help("turn `log_input` and `log_output` off for this user, or log in as root")
    }

    /// Whether a job can wait until the log is turned off, without keeping a member down or a lost one unreplaced.
    fn can_wait(&self, job: &Job) -> bool {
        match self.plan.purpose() {
            PlanPurpose::Bootstrap => true,
            PlanPurpose::Recovery | PlanPurpose::RollBack => false,
            _ if job.is_new() => self.plan.base.voters().all(|voter| voter.health.serves()),
            // An interrupted apply may have stopped the member since the plan was saved.
            _ => {
                job.targets_serving_member()
                    && self.facts(job).is_ok_and(|facts| facts.process.is_some())
            }
        }
    }
}

/// Describes the data or the secrets that a job transfers, if there are any.
fn confidential_part(job: &Job, settings: &[MemberChanges]) -> Option<String> {
    match job.op() {
        Op::MoveData { .. } => Some(format!("the data of {}", job.member)),
        Op::Restore { from: Origin::Backup { .. }, .. } => Some("the backup".to_owned()),
        _ if job.starts() => {
            let own = settings.iter().find(|own| own.member == job.member)?;
            let secrets =
                own.changes.iter().filter(|it| it.to.as_deref().is_some_and(is_placeholder));
            let names: Vec<_> = secrets.map(|change| change.key.as_str()).collect();
            (!names.is_empty()).then(|| format!("the value of `{}`", names.join("`, `")))
        }
        _ => None,
    }
}
