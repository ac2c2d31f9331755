//! Checks the tools that each step needs on its host, and the step's side effects there.

use crate::base::finding::{Code, Finding};
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{HostFacts, LackingTools};
use crate::plan::job::Job;
use crate::planner::host_readiness::preflight::PreflightChecker;
use crate::planner::host_readiness::start_obstacles::as_warning;

impl PreflightChecker<'_> {
    /// Checks each job's host for missing tools and dependent units. For a move, it checks both hosts.
    /// A finding that several steps share is reported to the user only once.
    pub(super) fn of_side_effects(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for job in &self.jobs {
            let is_move = job.op().moves_data();
            let target = is_move.then(|| job.start_there());
            for at in [job].into_iter().chain(&target) {
                let Ok(facts) = self.facts(at) else { continue };
                let host = &at.origin().host;
                let found = [tools(job, host, facts), dependents(host, facts)];
                findings.extend(found.into_iter().flatten());
            }
        }
        findings
    }
}

/// Refuses a job whose host lacks a required tool. Stopping a dead member only gets a warning, so that its host never
/// blocks the repair of the cluster.
fn tools(job: &Job, host: &str, facts: &HostFacts) -> Option<Finding> {
    let mut lacking = facts.lacking.steps.clone();
    if job.op().moves_data() {
        lacking.extend_from_slice(&facts.lacking.moves);
    }

    let refusal = (!lacking.is_empty()).then(|| LackingTools::refusal(host, &lacking))?;
    let only_cleans_up = job.targets_dead_member() && matches!(job.op(), Op::Stop { .. });
    Some(if only_cleans_up { as_warning(Code::HostNotChecked, refusal) } else { refusal })
}

/// Warns of the systemd units that stop or restart together with etcd's unit.
fn dependents(host: &str, facts: &HostFacts) -> Option<Finding> {
    let (unit, others) = (facts.unit_to_stop()?, &facts.readiness.dependents);
    let message = format!("`{host}`: `{}` will stop or restart with `{unit}`", others.join("`, `"));
    (!others.is_empty()).then(|| {
        Code::DependentUnitsStop.warning(message).detail(
            "a restart restarts them too; after a separate stop step, you must start them yourself",
        )
    })
}
