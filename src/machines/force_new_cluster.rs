//! No member starts with a leftover `force-new-cluster`: it would drop all other members and go on alone.
//!
//! Over ssh, it is among the facts of a host. The other drivers search for it with `force_new_cluster.sh`.

use std::env;

use crate::finding::Finding;
use crate::machines::facts::Facts;
use crate::machines::script::Runner;
use crate::machines::{Job, Machines, Script};
use crate::topology::DriverKind;

impl Machines {
    /// Checks what the drivers `process` and `exec` pass on to etcd from this machine.
    pub(super) async fn check_not_forced(&self, job: &Job) -> Result<(), Finding> {
        if !job.starts() || self.topology.driver.is_by_hand(&job.task) {
            return Ok(());
        }
        let mut host = self.host(job);
        if self.topology.driver.kind == DriverKind::Exec {
            // `exec` needs no shell otherwise.
            let inherits =
                env::vars_os().any(|(name, _)| name.to_string_lossy().starts_with("ETCD_"));
            if !inherits && job.entry.iter().all(|entry| entry.host.env.is_empty()) {
                return Ok(());
            }
            // Only the operator's program knows where etcd and its data are.
            (host.runner, host.data_dir) =
                (Some(Runner::Process), Some("/no/data/here".to_owned()));
            host.etcd = Some(String::new());
        }
        let script = Script::check_not_forced(job, &host);
        let output = self.output(&script).await?;
        let facts = Facts::parse(&script.host, &output).ok_or_else(|| {
            let message = format!("the check of `{}` was cut off", script.host);
            let last = output.lines().next_back().unwrap_or("it printed nothing");
            Finding::error("E0511", message).detail(last).help("run the same command again")
        })?;
        facts.problems.into_iter().next().map_or(Ok(()), |problem| Err(problem.finding))
    }
}
