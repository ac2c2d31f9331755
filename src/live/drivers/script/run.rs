//! Runs a script in a shell, and turns its failure into a finding.

use std::time::Duration;

use tokio::process::Command;

use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding};
use crate::live::drivers::script::Script;
use crate::live::drivers::subprocess;
use crate::live::drivers::subprocess::{OnLine, Pipe};

/// No timeout, for work that grows with the data.
///
/// ssh notices a host that is gone, the waits inside a script have their own limits, and `--timeout` or a second Ctrl-C
/// ends the wait for a disk that hangs.
pub(in crate::live::drivers) const UNLIMITED: Duration = Duration::MAX;

impl Script {
    /// Runs the script on this machine. Stdout goes to `on_line`, and stderr into the finding.
    pub(in crate::live::drivers) async fn run(
        &self,
        limit: Duration,
        on_line: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), Finding> {
        let mut stderr = Vec::new();
        let on_line: &mut OnLine<'_> = &mut |pipe, line| match pipe {
            Pipe::Out => on_line(line),
            Pipe::Err => stderr.push(line),
        };

        // The script is passed on standard input, which keeps it out of the process list.
        let ended = subprocess::run(&mut Command::new("sh"), &self.text, limit, on_line).await;
        let status = ended.map_err(|error| self.failure().detail(error))?;
        if status.is_some_and(|status| status.success()) {
            return Ok(());
        }

        stderr.extend(
            status.is_none().then(|| format!("timed out after {}", TimeSpan::rounded(limit))),
        );
        Err(with_stderr(self.failure(), &stderr))
    }

    pub(in crate::live::drivers) fn failure(&self) -> Finding {
        Code::HostTaskFailed.error(format!("cannot {} on `{}`", self.purpose, self.host))
    }
}

/// Adds a script's stderr to a finding. Lines that start with `help: ` become hints; `fail` in `common/member_data.sh`
/// prints those.
pub(in crate::live::drivers) fn with_stderr(finding: Finding, stderr: &[String]) -> Finding {
    stderr.iter().fold(finding, |finding, line| match line.strip_prefix("help: ") {
        Some(help) => finding.help(help),
        None => finding.detail(line),
    })
}
