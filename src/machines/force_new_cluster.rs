//! No member starts with a leftover `force-new-cluster`: it would drop all other members and go on alone.
//!
//! Over ssh, it is among the facts of a host. The other drivers search for it with `start/check_force_new_cluster.sh`.

use std::env;

use crate::base::finding::Finding;
use crate::machines::script::Runner;
use crate::machines::{Machines, Script};
use crate::plan::job::Job;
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
        let lines = output.strip_suffix("end\n").ok_or_else(|| {
            let message = format!("the check of `{}` was cut off", script.host);
            let last = output.lines().next_back().unwrap_or("it printed nothing");
            Finding::error("E0511", message).detail(last).help("run the same command again")
        })?;
        first_problem(&script.host, lines).map_or(Ok(()), Err)
    }
}

/// Reads the first line `problem CHECK MESSAGE` of `start/report_problems.sh`, and the lines `help TEXT` after it.
fn first_problem(host: &str, output: &str) -> Option<Finding> {
    let mut lines = output.lines();
    let (check, message) = lines.find_map(|line| line.strip_prefix("problem "))?.split_once(' ')?;
    let code = if check == "is_not_forced" { "E0515" } else { "E0512" };
    let own = lines.take_while(|line| !line.starts_with("problem "));
    let help = own.filter_map(|line| line.strip_prefix("help "));
    Some(help.fold(Finding::refusal(code, format!("`{host}`: {message}")), Finding::help))
}
