//! No member starts with a leftover `force-new-cluster`: it would drop all other members and go on alone.
//!
//! `force_new_cluster.sh` searches for it, in the check of a host and again in the script that starts etcd.

use std::env;

use crate::finding::{Finding, Severity};
use crate::machines::facts::Facts;
use crate::machines::{Job, Machines, Script};
use crate::topology::DriverKind;

/// The name of the check in the scripts.
pub(super) const CHECK: &str = "is_not_forced";

impl Machines {
    /// Checks what the drivers `process` and `exec` pass on to etcd from this machine.
    pub(super) async fn check_not_forced(&self, job: &Job) -> Result<(), Finding> {
        if !job.starts() || self.driver.is_by_hand(&job.task) {
            return Ok(());
        }
        let mut host = self.host(job);
        if self.driver.kind == DriverKind::Exec {
            // `exec` needs no shell otherwise.
            let inherits =
                env::vars_os().any(|(name, _)| name.to_string_lossy().starts_with("ETCD_"));
            if !inherits && job.entry.iter().all(|entry| entry.host.env.is_empty()) {
                return Ok(());
            }
            // Only the operator's program knows where etcd and its data are.
            (host.unit, host.data_dir) = ("none".to_owned(), "/no/data/here".to_owned());
            host.programs = Default::default();
        }
        let facts = self.facts(&Script::check_not_forced(job, &host)).await?;
        facts.problems.into_iter().next().map_or(Ok(()), |(_, problem)| Err(problem))
    }
}

/// The warning for a member that this plan does not start: its next restart would split the cluster.
pub(super) fn warning(facts: &Facts) -> Option<Finding> {
    let (_, problem) = facts.problems.iter().find(|(check, _)| check == CHECK)?;
    Some(Finding { severity: Severity::Warning, code: "W0513".into(), ..problem.clone() })
}
