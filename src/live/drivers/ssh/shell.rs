//! A root shell on a host, which runs one script after the other until its input ends.
//!
//! Scripts, their input and their output all travel on the two streams of one ssh process, between marks:
//!
//! ```text
//! sent:      script          input               mark
//! received:          mark           output  mark
//! ```
//!
//! The shell outlives a script that succeeds, because sudo with an I/O log drops the last output of a command that
//! exits. A script that fails ends the shell, and so does any line but the last mark: input never runs as a command.

use std::future::pending;
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::time::{sleep, timeout};

/// The root shell's first command, which prints the greeting.
///
/// The command does not contain the greeting literally, so a message that quotes the command is not mistaken for it. If
/// `sh` is bash, an exported `TMOUT` would cut every `read` short.
pub(super) const FIRST_COMMAND: &str =
    r#"unset TMOUT; umask 022; echo; echo "etcdplan runs as $(id -u)"; exec sh -s"#;

const GREETING: &[u8] = b"etcdplan runs as 0\n";

/// The password prompt that is passed to `sudo -p`.
pub(super) const PROMPT: &str = "etcdplan needs a password:";

/// The exit status of ssh for its own errors.
pub(super) const SSH_FAILED: i32 = 255;

/// How long to wait for the rest of stderr after ssh has ended. A proxy or a master may hold the pipe open.
const DRAIN: Duration = Duration::from_millis(200);

/// How many lines of stderr are shown.
const MAX_STDERR_LINES: usize = 40;

/// A root shell on a host, over one ssh process. The connection is closed on drop.
#[derive(Debug)]
pub(super) struct RootShell {
    ssh: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    errors: ChildStderr,
    /// The bytes received on stderr since the last script began.
    pub stderr: Vec<u8>,
    /// Whether the shell has been sent the probe's functions.
    pub has_probe_functions: bool,
    /// The line that delimits scripts and their output. It is random, so that no data contains it.
    mark: String,
}

/// The ssh process of a shell whose last script speaks a protocol of its own.
pub(super) struct ShellStreams {
    pub ssh: Child,
    pub input: ChildStdin,
    pub output: BufReader<ChildStdout>,
    pub errors: ChildStderr,
}

/// The reason why a root shell can no longer be used.
#[derive(Debug)]
pub(super) enum ShellFailure {
    /// The script or ssh has ended too soon, with the status of the script or with [`SSH_FAILED`].
    Ended { status: i32, stderr: Vec<String> },
    /// The connection made no progress for this long.
    Stalled(Duration),
    /// The ssh of a jump host, or another proxy, wanted to ask something on the terminal.
    Asks,
}

/// A host's first response to a login: a ready root shell, or sudo's password prompt.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum LoginGreeting {
    Ready,
    AsksForPassword,
}

impl RootShell {
    /// Starts ssh. Nothing but a password that was asked for may be written before [`LoginGreeting::Ready`].
    pub(super) fn spawn(ssh: &mut Command) -> io::Result<Self> {
        // In its own process group, ssh does not get the Ctrl-C that ends the run after the current step.
        ssh.kill_on_drop(true).process_group(0);
        let mut ssh =
            ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let (Some(input), Some(output), Some(errors)) =
            (ssh.stdin.take(), ssh.stdout.take(), ssh.stderr.take())
        else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };

        let mark = format!("etcdplan-{:016x}\n", RandomState::new().hash_one(()));
        let (output, stderr) = (BufReader::new(output), Vec::new());
        Ok(Self { ssh, input, output, errors, stderr, has_probe_functions: false, mark })
    }

    /// Waits until the root shell is ready or sudo asks for a password, skipping the output of login scripts.
    pub(super) async fn greeting(
        &mut self,
        limit: Duration,
    ) -> Result<LoginGreeting, ShellFailure> {
        let asks = end_if_it_asks(&self.ssh);
        let answer = async {
            let mut line = Vec::new();
            loop {
                tokio::select! {
                    read = self.output.read_until(b'\n', &mut line) => match read {
                        Ok(1..) if line == GREETING => return Some(LoginGreeting::Ready),
                        Ok(1..) => line.clear(),
                        Ok(0) | Err(_) => return None,
                    },
                    Ok(1..) = self.errors.read_buf(&mut self.stderr) => {
                        if String::from_utf8_lossy(&self.stderr).contains(PROMPT) {
                            self.stderr.clear();
                            return Some(LoginGreeting::AsksForPassword);
                        }
                    }
                }
            }
        };

        let answer = tokio::select! {
            answer = timeout(limit, answer) => answer,
            asks = asks => return Err(asks),
        };
        match answer {
            Ok(Some(greeting)) => Ok(greeting),
            Ok(None) => Err(self.ended(limit).await),
            Err(_) => Err(ShellFailure::Stalled(limit)),
        }
    }

    /// Sends a script, and waits until it starts. The shell has read all of it by then, so later bytes go to its stdin.
    pub(super) async fn begin(
        &mut self,
        script: &str,
        limit: Duration,
    ) -> Result<(), ShellFailure> {
        let mark = self.mark.trim_end();
        // The pause lets sudo forward the last output of a failed script.
        let text = format!(
            "{{\necho {mark}\n{script}\nstatus=$?\n[ $status = 0 ] || {{ sleep 0.2; exit $status; }}\n\
             echo {mark}\nread -r line && [ \"$line\" = {mark} ] || exit 1\n}}\n"
        );

        self.stderr.clear();
        self.write(text.as_bytes(), limit).await?;
        while self.line(limit).await?.is_some() {}
        Ok(())
    }

    pub(super) async fn write(
        &mut self,
        bytes: &[u8],
        limit: Duration,
    ) -> Result<(), ShellFailure> {
        match timeout(limit, self.input.write_all(bytes)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(self.ended(limit).await),
            Err(_) => Err(ShellFailure::Stalled(limit)),
        }
    }

    /// Reads the next line of output, or returns `None` once the script has succeeded. The script's output must end
    /// with a line break.
    pub(super) async fn line(&mut self, limit: Duration) -> Result<Option<String>, ShellFailure> {
        let mut line = Vec::new();
        let read = async {
            loop {
                tokio::select! {
                    read = self.output.read_until(b'\n', &mut line) => return read,
                    Ok(1..) = self.errors.read_buf(&mut self.stderr) => {}
                }
            }
        };
        match timeout(limit, read).await {
            Ok(Ok(_)) if line.ends_with(self.mark.as_bytes()) => Ok(None),
            Ok(Ok(_)) if line.pop() == Some(b'\n') => Ok(Some(String::from_utf8_lossy_owned(line))),
            Ok(_) => Err(self.ended(limit).await),
            Err(_) => Err(ShellFailure::Stalled(limit)),
        }
    }

    /// Reads at least one byte of output, and no more than `most`.
    pub(super) async fn read<'b>(
        &mut self,
        buffer: &'b mut [u8],
        most: u64,
        limit: Duration,
    ) -> Result<&'b [u8], ShellFailure> {
        match timeout(limit, (&mut self.output).take(most).read(buffer)).await {
            Ok(Ok(length @ 1..)) => {
                let bytes = buffer.get(..length).unwrap_or_default();
                if bytes.ends_with(self.mark.as_bytes()) {
                    let stderr = vec!["the host sent less data than was requested".to_owned()];
                    return Err(ShellFailure::Ended { status: 0, stderr });
                }
                Ok(bytes)
            }
            Ok(_) => Err(self.ended(limit).await),
            Err(_) => Err(ShellFailure::Stalled(limit)),
        }
    }

    /// Makes the shell ready for another script, after [`line`](Self::line) has returned `None`.
    pub(super) async fn rearm(mut self) -> Option<Self> {
        self.input.write_all(self.mark.as_bytes()).await.ok().map(|()| self)
    }

    pub(super) fn into_streams(self) -> ShellStreams {
        ShellStreams { ssh: self.ssh, input: self.input, output: self.output, errors: self.errors }
    }

    async fn ended(&mut self, limit: Duration) -> ShellFailure {
        let Ok(status) = timeout(limit, self.ssh.wait()).await else {
            return ShellFailure::Stalled(limit);
        };

        // Use what has arrived by the timeout.
        let _ = timeout(DRAIN, self.errors.read_to_end(&mut self.stderr)).await;
        let status = status.ok().and_then(|status| status.code()).unwrap_or(SSH_FAILED);
        ShellFailure::Ended { status, stderr: last_lines(&self.stderr) }
    }
}

/// Returns the last non-empty lines of ssh's stderr.
pub(super) fn last_lines(stderr: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(stderr);
    let lines = text.lines().map(str::trim_end).filter(|line| !line.is_empty());
    let mut lines: Vec<_> = lines.map(str::to_owned).collect();
    lines.drain(..lines.len().saturating_sub(MAX_STDERR_LINES));
    lines
}

/// Waits until ssh's proxy tries to prompt on the terminal, and then kills ssh's process group.
///
/// A proxy does not inherit `BatchMode`. If it uses the terminal, the kernel stops the whole group, which this function
/// detects.
pub(super) fn end_if_it_asks(ssh: &Child) -> impl Future<Output = ShellFailure> + use<> {
    let group = ssh.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    async move {
        let Some(group) = group else { return pending().await };
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        while !matches!(waitid(WaitId::Pid(group), options), Ok(Some(status)) if status.stopped()) {
            sleep(Duration::from_millis(100)).await;
        }

        // A group that is gone already needs no signal.
        let _ = kill_process_group(group, Signal::KILL);
        ShellFailure::Asks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn no_script_inherits_a_timeout_for_its_reads() {
        let mut login = Command::new("sh");
        login.args(["-c", FIRST_COMMAND]).env("TMOUT", "900");
        let mut shell = RootShell::spawn(&mut login).unwrap();
        shell.begin("echo ${TMOUT-none}", Duration::MAX).await.unwrap();
        assert_eq!(shell.line(Duration::MAX).await.unwrap().unwrap(), "none");
    }
}
