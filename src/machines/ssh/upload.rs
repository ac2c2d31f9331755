//! Uploads files to a host and verifies their digests. Programs go into a private folder that is deleted when this
//! run ends.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::Child;
use tokio::time::timeout;

use crate::base::finding::Finding;
use crate::machines::script::{UNLIMITED, quote};
use crate::machines::ssh::client::{FAILED, SshClient};
use crate::machines::subprocess::{self, OnLine, without_password};

/// How long a host may take to make a folder.
const FOLDER_TIMEOUT: Duration = Duration::from_secs(60);

/// A folder on a host that only root can use. The host deletes it when this is dropped, or this process dies.
#[derive(Debug)]
pub(super) struct PrivateFolder {
    pub path: String,
    /// The remote shell that deletes the folder when its input ends.
    keeper: Child,
}

/// A file on this machine that can be uploaded.
#[derive(Clone, Debug)]
pub(super) struct Upload {
    path: PathBuf,
    pub size: u64,
    pub sha256: String,
}

impl PrivateFolder {
    pub(super) async fn make(ssh: &SshClient, host: &str, needed: u64) -> Result<Self, Finding> {
        let cannot = || Finding::error("E0488", format!("cannot bring a program to `{host}`"));
        let script = include_str!("../scripts/upload/private_folder.sh");
        let mut command =
            ssh.command_with_input(host, &format!("NEEDED_KIB={}\n{script}", needed / 1024));
        without_password(&mut command).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut keeper = command.spawn().map_err(|error| cannot().detail(error))?;
        let mut lines = BufReader::new(keeper.stdout.take().ok_or_else(cannot)?).split(b'\n');
        let named = async {
            while let Ok(Some(line)) = lines.next_segment().await {
                if let Some(path) = line.strip_prefix(b"folder /") {
                    return Some(format!("/{}", String::from_utf8_lossy(path)));
                }
            }
            None
        };
        if let Ok(Some(path)) = timeout(FOLDER_TIMEOUT, named).await {
            return Ok(Self { path, keeper });
        }
        let mut stderr = Vec::new();
        if let Some(errors) = &mut keeper.stderr {
            // ssh's master may hold the pipe open. Use what has arrived by the timeout.
            let _ = timeout(Duration::from_millis(200), errors.read_to_end(&mut stderr)).await;
        }
        Err(cannot().details(String::from_utf8_lossy(&stderr).lines()))
    }

    /// Whether the folder still exists. A lost connection or a reboot ends the shell that keeps it.
    pub(super) fn is_there(&mut self) -> bool {
        matches!(self.keeper.try_wait(), Ok(None))
    }
}

impl Upload {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let (mut file, mut sum, mut block) = (File::open(path)?, Sha256::new(), vec![0; 1 << 20]);
        while let read @ 1.. = io::Read::read(&mut file, &mut block)? {
            sum.update(block.get(..read).unwrap_or_default());
        }
        let sha256 = sum.finalize().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>();
        Ok(Self { size: file.metadata()?.len(), sha256: sha256.concat(), path: path.to_owned() })
    }

    /// ssh reads the file itself, so none of it passes through this process.
    pub(super) async fn send(
        &self,
        ssh: &SshClient,
        host: &str,
        to: &str,
        mode: &str,
    ) -> Result<(), Finding> {
        let Self { path, size, sha256 } = self;
        let cannot = Finding::error("E0488", format!("cannot write `{to}` on `{host}`"));
        let file = File::open(path).map_err(|error| cannot.clone().detail(error))?;
        let script = include_str!("../scripts/upload/receive_file.sh");
        let script =
            format!("FILE={} SIZE={size} SHA256={sha256} MODE={mode}\n{script}", quote(to));
        let mut stderr = Vec::new();
        let on_line: &mut OnLine<'_> = &mut |_, line| stderr.push(line);
        let ended =
            subprocess::feed(&mut ssh.command_with_input(host, &script), file, UNLIMITED, on_line)
                .await;
        match ended {
            Ok(Some(status)) if status.success() => Ok(()),
            Ok(status) => {
                let code = status.and_then(|status| status.code()).unwrap_or(FAILED);
                Err(ssh.diagnose(host, code, &stderr).unwrap_or_else(|| cannot.details(stderr)))
            }
            Err(error) => Err(cannot.detail(error)),
        }
    }
}
