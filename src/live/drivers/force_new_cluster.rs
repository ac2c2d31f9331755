//! No member may start with a leftover `force-new-cluster`: it would drop all other members and continue alone.
//!
//! This module searches this machine for the flag, for the `process` and `exec` drivers. A script that the operator
//! runs does the same search on its host. Over ssh, the probe reports the flag among the facts of a host.

use crate::base::finding::{Code, Finding};
use crate::live::drivers::local;
use crate::live::drivers::script::{Script, ScriptInputs};
use crate::plan::job::Job;

/// Refuses a start if etcd would get `force-new-cluster` from this machine, or has the wrong version.
pub(super) async fn check(job: &Job, host: &ScriptInputs) -> Result<(), Finding> {
    let script = Script::check_not_forced(job, host);
    let output = local::output(&script).await?;
    let lines = output.strip_suffix("end\n").ok_or_else(|| {
        let message = format!("the check of `{}` ended before it was complete", script.host);
        let last = output.lines().next_back().unwrap_or("it printed nothing");
        Code::HostTaskFailed.error(message).detail(last).help("run the same command again")
    })?;
    first_problem(&script.host, lines).map_or(Ok(()), Err)
}

/// Turns the first problem that `start/report_problems.sh` printed into a refusal. A problem is a `problem CHECK
/// MESSAGE` line, followed by any `help TEXT` lines.
fn first_problem(host: &str, output: &str) -> Option<Finding> {
    let mut lines = output.lines();
    let (check, message) = lines.find_map(|line| line.strip_prefix("problem "))?.split_once(' ')?;
    let code = if check == "is_not_forced" { Code::ForceNewClusterSet } else { Code::HostNotReady };
    let following = lines.take_while(|line| !line.starts_with("problem "));
    let help = following.filter_map(|line| line.strip_prefix("help "));
    Some(help.fold(code.refusal(format!("`{host}`: {message}")), Finding::help))
}
