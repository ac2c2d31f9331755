//! A script on a host, with a stream of bytes in each direction.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdout};
use tokio::time::timeout;

use crate::base::finding::Finding;
use crate::machines::script::with_stderr;
use crate::machines::ssh::client::{FAILED, SshClient};
use crate::machines::subprocess::without_password;

/// How long a stream may stall. ssh itself notices a host that is gone, so this limit is for a disk that hangs.
const STALL: Duration = Duration::from_secs(600);

/// This line separates the output of a login script from the script's own output.
const MARK: &str = "-- etcdplan --";

/// How many bytes of a script's stderr are shown.
const MAX_STDERR: u64 = 4096;

pub(super) const HELP: &str = "check the disks of both hosts, and run the same command again";

/// A script that runs on a host. Its connection is closed on drop.
pub(super) struct Shell<'a> {
    ssh: &'a SshClient,
    host: String,
    child: Child,
    output: BufReader<ChildStdout>,
    /// Standard error. Unlike a pipe, a file needs no reader, and ssh's master may keep it open.
    stderr: File,
    /// What is reported if the script fails.
    failed: Finding,
}

impl<'a> Shell<'a> {
    pub(super) fn start(
        ssh: &'a SshClient,
        host: &str,
        script: &str,
        failed: Finding,
    ) -> Result<Self, Finding> {
        let spawn = || {
            let stderr = tempfile::tempfile_in(ssh.connections.path())?;
            let mut command =
                ssh.command_with_input(host, &format!("printf '\\n%s\\n' '{MARK}'\n{script}"));
            without_password(&mut command).kill_on_drop(true).process_group(0);
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr.try_clone()?);
            let mut child = command.spawn()?;
            let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
            Ok::<_, io::Error>((child, BufReader::new(output), stderr))
        };
        let (child, output, stderr) =
            spawn().map_err(|error| failed.clone().detail(format!("ssh: {error}")))?;
        Ok(Self { ssh, host: host.to_owned(), child, output, stderr, failed })
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), Finding> {
        let Some(input) = &mut self.child.stdin else { return Err(self.failure().await) };
        match timeout(STALL, input.write_all(bytes)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(self.failure().await),
            Err(_) => Err(self.stalled()),
        }
    }

    /// Writes the last of the input, and skips to the script's own output. A script reads all of its
    /// input before it answers, so this cannot deadlock.
    pub(super) async fn ask(&mut self, input: &str) -> Result<(), Finding> {
        self.write(input.as_bytes()).await?;
        self.child.stdin = None;
        while let Some(line) = self.line().await? {
            if line == MARK {
                return Ok(());
            }
        }
        Err(self.failure().await)
    }

    /// Like [`ask`](Self::ask), and returns all lines of output if the script succeeds.
    pub(super) async fn answer(
        mut self,
        input: &str,
        on_line: impl Fn(&str),
    ) -> Result<Vec<String>, Finding> {
        self.ask(input).await?;
        let mut lines = Vec::new();
        while let Some(line) = self.line().await? {
            on_line(&line);
            lines.push(line);
        }
        self.finish().await.map(|()| lines)
    }

    /// Reads at least one byte, and no more than `most`.
    pub(super) async fn read<'b>(
        &mut self,
        buffer: &'b mut [u8],
        most: u64,
    ) -> Result<&'b [u8], Finding> {
        match timeout(STALL, (&mut self.output).take(most).read(buffer)).await {
            Ok(Ok(length @ 1..)) => Ok(buffer.get(..length).unwrap_or_default()),
            Ok(_) => Err(self.failure().await),
            Err(_) => Err(self.stalled()),
        }
    }

    /// Waits for the script to succeed.
    pub(super) async fn finish(mut self) -> Result<(), Finding> {
        match timeout(STALL, self.child.wait()).await {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(_) => Err(self.failure().await),
            Err(_) => Err(self.stalled()),
        }
    }

    async fn line(&mut self) -> Result<Option<String>, Finding> {
        let mut line = Vec::new();
        match timeout(STALL, self.output.read_until(b'\n', &mut line)).await {
            Ok(Ok(1..)) => Ok(Some(String::from_utf8_lossy(line.trim_ascii_end()).into_owned())),
            Ok(_) => Ok(None),
            Err(_) => Err(self.stalled()),
        }
    }

    async fn failure(&mut self) -> Finding {
        let status = timeout(STALL, self.child.wait()).await.ok().and_then(Result::ok);
        let code = status.and_then(|status| status.code()).unwrap_or(FAILED);
        let (mut file, mut bytes) = (&self.stderr, Vec::new());
        // If stderr cannot be read, the exit status still reports the failure.
        let _ = file.rewind().and_then(|()| file.take(MAX_STDERR).read_to_end(&mut bytes));
        let stderr: Vec<_> = String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect();
        if let Some(obstacle) = self.ssh.diagnose(&self.host, code, &stderr) {
            return obstacle;
        }
        let failed = with_stderr(self.failed.clone(), &stderr);
        if !failed.help.is_empty() {
            return failed;
        }
        failed.detail(format!("its shell ended with status {code}")).help(HELP)
    }

    fn stalled(&self) -> Finding {
        self.failed.clone().detail(format!("nothing has moved for {STALL:?}")).help(HELP)
    }
}
