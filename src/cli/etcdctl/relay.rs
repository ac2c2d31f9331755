//! Connects this process's streams and signals to an `etcdctl` that runs on a host.

use std::fs::File as StdFile;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;
use std::{io, mem};

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use tokio::fs::File;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy,
};
use tokio::signal::unix::SignalKind;
use tokio::time::timeout;

use crate::base::finding::{Code, Finding};
use crate::cli::console::unwritable_result;
use crate::cli::etcdctl::command::{ExpectedInput, empty_login};
use crate::cli::listen;
use crate::live::drivers::{EtcdctlInput, RunningEtcdctl};

/// How long etcdctl may take to end after Ctrl-C. `lock` and `elect` first give up their key.
const PATIENCE: Duration = Duration::from_secs(10);

/// The exit codes that a shell reports for SIGINT, SIGPIPE and SIGTERM.
pub(super) const INTERRUPTED: u8 = 130;
const BROKEN_PIPE: u8 = 141;
const TERMINATED: u8 = 143;

/// Keeps the terminal from showing what is typed, until it is dropped.
struct HiddenTyping(Termios);

/// Passes everything through, and returns etcdctl's exit code.
pub(super) async fn until_it_ends(
    running: RunningEtcdctl,
    expected: ExpectedInput,
) -> Result<u8, Finding> {
    let failed = |error: io::Error| Code::LocalSystemError.error(error);
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let RunningEtcdctl { mut input, mut output, errors, end } = running;
    let (mut stdout, stderr) =
        (stream(io::stdout()).map_err(failed)?, stream(io::stderr()).map_err(failed)?);

    let mut ending = Box::pin(async {
        // A closed standard error stops nothing.
        let of_errors = async {
            let _ = forward_errors(errors, stderr, expected.passwords() > 0).await;
            Ok(())
        };
        match tokio::try_join!(copy(&mut output, &mut stdout), of_errors) {
            Ok(_) => end.status().await,
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(BROKEN_PIPE),
            Err(error) => Err(unwritable_result(error)),
        }
    });

    let by_signal = tokio::select! {
        status = &mut ending => return status,
        Err(why) = forward_input(&mut input, expected) => return Err(why),
        _ = interrupt.recv() => INTERRUPTED,
        _ = terminate.recv() => TERMINATED,
    };

    drop(input);
    tokio::select! {
        // A command that handles the signal has an exit code of its own.
        Ok(Ok(status @ ..128)) = timeout(PATIENCE, ending) => Ok(status),
        else => Ok(by_signal),
    }
}

/// Fails if the standard input cannot be read, or lacks the user's password. If etcdctl is gone, its exit code says
/// why.
async fn forward_input(input: &mut EtcdctlInput, expected: ExpectedInput) -> Result<(), Finding> {
    let unreadable =
        |why: io::Error| Code::LocalSystemError.error("cannot read the standard input").detail(why);
    let ExpectedInput { mut logs_in, has_data, .. } = expected;
    let mut passwords = expected.passwords();
    let (mut stdin, mut buffer) = (stream(io::stdin()).map_err(unreadable)?, vec![0; 1 << 16]);
    let mut hidden = (passwords > 0).then(HiddenTyping::begin).flatten();

    while passwords > 0 || has_data {
        let length = stdin.read(&mut buffer).await.map_err(unreadable)?;
        let bytes = buffer.get(..length).unwrap_or_default();
        // etcdctl trims the password.
        if mem::take(&mut logs_in) && bytes.first().is_none_or(u8::is_ascii_whitespace) {
            return Err(empty_login());
        }
        if bytes.is_empty() || input.send(bytes).await.is_err() {
            break;
        }
        passwords = passwords.saturating_sub(bytes.split(|byte| *byte == b'\n').count() - 1);
        hidden.take_if(|_| passwords == 0);
    }
    let _ = input.finish().await;
    Ok(())
}

/// To ask for a password, etcdctl runs `stty`, which complains that the host has no terminal.
async fn forward_errors(
    errors: impl AsyncRead + Unpin,
    mut stderr: File,
    prompts: bool,
) -> io::Result<()> {
    let (mut errors, mut line) = (BufReader::new(errors), Vec::new());
    while errors.read_until(b'\n', &mut line).await? > 0 {
        if !(prompts && (line.starts_with(b"stty: ") || line.starts_with(b"/bin/stty: "))) {
            stderr.write_all(&line).await?;
            stderr.flush().await?;
        }
        line.clear();
    }
    Ok(())
}

/// Returns one of the standard streams without a buffer.
fn stream(standard: impl AsFd) -> io::Result<File> {
    standard.as_fd().try_clone_to_owned().map(|own: OwnedFd| StdFile::from(own).into())
}

impl HiddenTyping {
    /// Returns `None` if the standard input is no terminal.
    fn begin() -> Option<Self> {
        let usual = tcgetattr(io::stdin()).ok()?;
        let mut hidden = usual.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden).ok().map(|()| Self(usual))
    }
}

impl Drop for HiddenTyping {
    fn drop(&mut self) {
        // A terminal that is gone needs no repair.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}
