//! A program that runs to its end, while somebody hears what it says.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

/// How long a program has to end after TERM.
const TERM_TO_KILL: Duration = Duration::from_secs(10);

/// How long output may pause once the program has ended: what it left running may hold the pipe open
/// for ever.
const DRAIN: Duration = Duration::from_millis(200);

/// Where a program says something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pipe {
    Out,
    Err,
}

/// Whoever hears what a program says.
pub(super) type OnLine<'a> = dyn FnMut(Pipe, String) + Send + 'a;

/// Variables that may hold a password. It is for the cluster, and for nobody on the way to a host.
const SECRETS: [&str; 4] =
    ["ETCDPLAN_PASSWORD", "ETCDPLAN_USER", "ETCDCTL_PASSWORD", "ETCDCTL_USER"];

/// Gives the program its input, and passes on each line that it writes. `None`: it did not end in time,
/// and was ended with everything that it had started.
pub(super) async fn run(
    command: &mut Command,
    input: &str,
    limit: Duration,
    on_line: &mut OnLine<'_>,
) -> io::Result<Option<ExitStatus>> {
    let stdin = if input.is_empty() { Stdio::null() } else { Stdio::piped() };
    let command = command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
    for secret in SECRETS {
        command.env_remove(secret);
    }
    let mut child = command.process_group(0).spawn()?;
    let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    if let Some(mut stdin) = child.stdin.take() {
        // Where ssh could not connect nobody reads it. Its words and its status tell.
        let _ = stdin.write_all(input.as_bytes()).await;
    }
    if let Ok(status) = timeout(limit, attend(&mut child, on_line)).await {
        return status.map(Some);
    }
    if let Some(group) = group {
        end(&mut child, group).await;
    }
    Ok(None)
}

async fn attend(child: &mut Child, on_line: &mut OnLine<'_>) -> io::Result<ExitStatus> {
    let (Some(out), Some(err)) = (child.stdout.take(), child.stderr.take()) else {
        return child.wait().await;
    };
    let (mut out, mut err) = (BufReader::new(out).split(b'\n'), BufReader::new(err).split(b'\n'));
    let (mut out_is_open, mut err_is_open, mut ended) = (true, true, false);
    while out_is_open || err_is_open {
        let (pipe, line) = tokio::select! {
            line = out.next_segment(), if out_is_open => (Pipe::Out, line),
            line = err.next_segment(), if err_is_open => (Pipe::Err, line),
            status = child.wait(), if !ended => {
                status?;
                ended = true;
                continue;
            }
            () = sleep(DRAIN), if ended => break,
        };
        match (line, pipe) {
            // A program may write bytes that are not text.
            (Ok(Some(line)), _) => {
                on_line(pipe, String::from_utf8_lossy(&line).trim_end_matches('\r').to_owned());
            }
            (_, Pipe::Out) => out_is_open = false,
            (_, Pipe::Err) => err_is_open = false,
        }
    }
    child.wait().await
}

/// Ends a program with everything that it started and that stayed in its group.
async fn end(child: &mut Child, group: Pid) {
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
