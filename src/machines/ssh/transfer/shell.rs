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

/// How long nothing may move. ssh itself notices a host that is gone, so this is for a disk that hangs.
const STALL: Duration = Duration::from_secs(600);

/// What a login script prints comes before this line.
const MARK: &str = "-- etcdplan --";

/// How much of a script's complaints is shown.
const MOST_WORDS: u64 = 4096;

pub(super) const HELP: &str = "check the disks of both hosts, and run the same command again";

/// Its connection is closed on drop.
pub(super) struct Shell<'a> {
    ssh: &'a SshClient,
    host: String,
    child: Child,
    output: BufReader<ChildStdout>,
    /// Standard error. Unlike a pipe, a file needs no reader, and ssh's master may keep it open.
    complaints: File,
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
            let complaints = tempfile::tempfile_in(ssh.connections.path())?;
            let mut command = ssh.filter(host, &format!("printf '\\n%s\\n' '{MARK}'\n{script}"));
            without_password(&mut command).kill_on_drop(true).process_group(0);
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(complaints.try_clone()?);
            let mut child = command.spawn()?;
            let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
            Ok::<_, io::Error>((child, BufReader::new(output), complaints))
        };
        let (child, output, complaints) =
            spawn().map_err(|error| failed.clone().detail(format!("ssh: {error}")))?;
        Ok(Self { ssh, host: host.to_owned(), child, output, complaints, failed })
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), Finding> {
        let Some(input) = &mut self.child.stdin else { return Err(self.failure().await) };
        match timeout(STALL, input.write_all(bytes)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(self.failure().await),
            Err(_) => Err(self.stalled()),
        }
    }

    /// Writes the last of the input, and skips to the script's own output. A script reads all before it answers.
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

    /// [`ask`](Self::ask), and all lines of a script that succeeds.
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

    /// At least one byte, and no more than `most`.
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
        let (mut file, mut said) = (&self.complaints, Vec::new());
        // Without its words, the status still says that it has failed.
        let _ = file.rewind().and_then(|()| file.take(MOST_WORDS).read_to_end(&mut said));
        let words: Vec<_> = String::from_utf8_lossy(&said).lines().map(str::to_owned).collect();
        if let Some(obstacle) = self.ssh.obstacle(&self.host, code, &words) {
            return obstacle;
        }
        let failed = with_stderr(self.failed.clone(), &words);
        if !failed.help.is_empty() {
            return failed;
        }
        failed.detail(format!("its shell ended with status {code}")).help(HELP)
    }

    fn stalled(&self) -> Finding {
        self.failed.clone().detail(format!("nothing has moved for {STALL:?}")).help(HELP)
    }
}
