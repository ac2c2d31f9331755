//! Runs a program to completion, and streams its output to the caller.

use std::io;
use std::mem;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::process::{Child, Command};
use tokio::task::coop::consume_budget;
use tokio::time::{sleep, timeout};

use crate::live::debug_log::LoggedOperation;
use crate::live::supplies::CA_PASSWORD;

/// How long a program has to end after TERM.
const TERM_TO_KILL: Duration = Duration::from_secs(10);

/// How long to wait for more output after the program exits. A process that it left running may hold the pipe
/// open forever.
const DRAIN: Duration = Duration::from_millis(200);

/// The longest line of output, in bytes. A longer one is left out whole: a cut could split a secret, which would then
/// not be redacted.
const LONGEST_LINE: usize = 1 << 20;

/// Standard output or standard error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pipe {
    Out,
    Err,
}

/// The callback for each line of output.
pub(super) type OnLine<'a> = dyn FnMut(Pipe, String) + Send + 'a;

/// The variable with the password for sudo on the hosts.
pub(super) const SUDO_PASSWORD: &str = "ETCDPLAN_SUDO_PASSWORD";

/// Variables that may hold a password. Child processes must not inherit them.
pub(crate) const PASSWORD_VARIABLES: [&str; 6] = [
    "ETCDPLAN_PASSWORD",
    "ETCDPLAN_USER",
    "ETCDCTL_PASSWORD",
    "ETCDCTL_USER",
    SUDO_PASSWORD,
    CA_PASSWORD,
];

/// Runs a program with `input` on stdin, and passes each line of output to `on_line`. Returns `None` if it timed out,
/// in which case its process group is killed.
pub(super) async fn run(
    command: &mut Command,
    input: &str,
    limit: Duration,
    on_line: &mut OnLine<'_>,
) -> io::Result<Option<ExitStatus>> {
    let stdin = if input.is_empty() { Stdio::null() } else { Stdio::piped() };
    let command = command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());

    // The arguments are left out: those of a hook may be a script with a password.
    let mut logged =
        LoggedOperation::begin(format!("run {}", command.as_std().get_program().display()));
    let child = without_password(command).process_group(0).spawn();
    let mut child = child.inspect_err(|error| logged.end(error))?;
    let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    let mut running = ProcessGroupGuard(group);

    if let Some(mut stdin) = child.stdin.take() {
        // The write fails if the program has exited. Its stderr and exit status report why.
        let _ = stdin.write_all(input.as_bytes()).await;
    }

    let mut on_line = |pipe: Pipe, line: String| {
        if pipe == Pipe::Err {
            logged.stderr(&line);
        }
        on_line(pipe, line);
    };
    let ended = timeout(limit, forward_output(&mut child, &mut on_line)).await;
    running.0 = None;
    if let Ok(status) = ended {
        return status.inspect(|status| logged.end(status)).map(Some);
    }

    logged.end("timed out");
    if let Some(group) = group {
        terminate(&mut child, group).await;
    }
    Ok(None)
}

/// A guard that terminates a process group if the wait for it is cancelled, so that the program cannot act after the
/// run has released the lock.
struct ProcessGroupGuard(Option<Pid>);

impl Drop for ProcessGroupGuard {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // A group that is gone already needs no signal.
            let _ = kill_process_group(group, Signal::TERM);
        }
    }
}

pub(crate) fn without_password(command: &mut Command) -> &mut Command {
    PASSWORD_VARIABLES.into_iter().fold(command, Command::env_remove)
}

async fn forward_output(child: &mut Child, on_line: &mut OnLine<'_>) -> io::Result<ExitStatus> {
    let (Some(out), Some(err)) = (child.stdout.take(), child.stderr.take()) else {
        return child.wait().await;
    };

    let (mut out, mut err) = (OutputLines::new(out), OutputLines::new(err));
    let (mut out_is_open, mut err_is_open, mut ended) = (true, true, false);
    while out_is_open || err_is_open {
        // Buffered lines need no wait, and the timeout is checked only at one.
        consume_budget().await;
        let (pipe, line) = tokio::select! {
            line = out.next(), if out_is_open => (Pipe::Out, line),
            line = err.next(), if err_is_open => (Pipe::Err, line),
            status = child.wait(), if !ended => {
                status?;
                ended = true;
                continue;
            }
            () = sleep(DRAIN), if ended => break,
        };
        match (line, pipe) {
            (Some(line), _) => on_line(pipe, line),
            (None, Pipe::Out) => out_is_open = false,
            (None, Pipe::Err) => err_is_open = false,
        }
    }

    child.wait().await
}

/// The lines of one pipe, in bounded memory.
struct OutputLines<R> {
    pipe: BufReader<R>,
    /// What has arrived of the next line. It is kept here, because the wait for the rest may be cancelled.
    line: Vec<u8>,
    is_too_long: bool,
}

impl<R: AsyncRead + Unpin> OutputLines<R> {
    fn new(pipe: R) -> Self {
        Self { pipe: BufReader::with_capacity(1 << 16, pipe), line: Vec::new(), is_too_long: false }
    }

    /// Returns `None` once the pipe is closed.
    async fn next(&mut self) -> Option<String> {
        loop {
            let room = LONGEST_LINE + 1 - self.line.len();
            let mut part = (&mut self.pipe).take(room.try_into().ok()?);
            part.read_until(b'\n', &mut self.line).await.ok()?;
            if self.line.len() <= LONGEST_LINE || self.line.ends_with(b"\n") {
                break;
            }
            self.line.clear();
            self.is_too_long = true;
        }

        let line = mem::take(&mut self.line);
        if mem::take(&mut self.is_too_long) {
            return Some("(a line of more than 1 MiB is left out)".to_owned());
        }
        // A program may write bytes that are not text.
        let text = String::from_utf8_lossy(&line);
        (!line.is_empty()).then(|| text.trim_end_matches(['\r', '\n']).to_owned())
    }
}

/// Terminates a program and its process group.
async fn terminate(child: &mut Child, group: Pid) {
    // A group that is gone already needs no signal.
    let _ = kill_process_group(group, Signal::TERM);
    let gone = async {
        let _ = child.wait().await;
        while test_kill_process_group(group).is_ok() {
            sleep(Duration::from_millis(10)).await;
        }
    };

    if timeout(TERM_TO_KILL, gone).await.is_err() {
        let _ = kill_process_group(group, Signal::KILL);
        let _ = child.wait().await;
    }
}
