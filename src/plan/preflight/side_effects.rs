//! What every step needs of its host, and what it does there besides its work.

use crate::base::finding::Finding;
use crate::cluster::action::Origin;
use crate::cluster::op::Op;
use crate::evidence::hosts::{HostFacts, LackingTools};
use crate::plan::job::Job;
use crate::plan::preflight::Reviewer;
use crate::plan::start_obstacles::as_warning;

impl Reviewer<'_> {
    /// A move works on two hosts. Findings that several steps share are reported once.
    pub(super) fn of_side_effects(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for job in &self.jobs {
            let is_move = matches!(job.op(), Op::MoveData { .. });
            let target = is_move.then(|| job.start_there());
            for at in [job].into_iter().chain(&target) {
                let Ok(facts) = self.facts(at) else { continue };
                let host = &at.origin().host;
                let found =
                    [tools(job, host, facts), io_log(job, host, facts), dependents(host, facts)];
                findings.extend(found.into_iter().flatten());
            }
        }
        findings
    }
}

/// The host of a dead member that only has to be stopped never blocks the repair of the cluster.
fn tools(job: &Job, host: &str, facts: &HostFacts) -> Option<Finding> {
    let mut lacking = facts.lacking.steps.clone();
    if matches!(job.op(), Op::MoveData { .. }) {
        lacking.extend_from_slice(&facts.lacking.moves);
    }
    let refusal = (!lacking.is_empty()).then(|| LackingTools::refusal(host, &lacking))?;
    let only_cleans_up = job.targets_dead_member() && matches!(job.op(), Op::Stop { .. });
    Some(if only_cleans_up { as_warning("W0510", refusal) } else { refusal })
}

fn io_log(job: &Job, host: &str, facts: &HostFacts) -> Option<Finding> {
    let what = match job.op() {
        Op::MoveData { .. } => format!("the data of {}", job.member),
        Op::Restore { from: Origin::Backup { .. }, .. } => "the backup".to_owned(),
        _ => return None,
    };
    facts.has_io_log.then(|| {
        Finding::warning("W0553", format!("`{host}`: {what} may end up in the I/O log of sudo"))
            .detail(
                "that log needs disk space for the data, and will then contain every key and value",
            )
            .help("turn `log_input` and `log_output` off for this user, or log in as root")
    })
}

fn dependents(host: &str, facts: &HostFacts) -> Option<Finding> {
    let (unit, others) = (facts.unit_to_stop()?, &facts.readiness.dependents);
    let message = format!("`{host}`: `{}` will stop or restart with `{unit}`", others.join("`, `"));
    (!others.is_empty()).then(|| {
        Finding::warning("W0554", message).detail(
            "a restart restarts them too; after a separate stop step, you must start them yourself",
        )
    })
}
