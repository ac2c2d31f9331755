//! Uploads files to a host and verifies their digests. Programs go into a private directory that is deleted when this
//! command ends.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::io::AsyncReadExt as _;

use crate::base::finding::{Code, Finding};
use crate::live::drivers::script::{UNLIMITED, quote};
use crate::live::drivers::ssh::script_runner::{SshClient, log_sent};

/// How long a host may take to create a directory.
const FOLDER_TIMEOUT: Duration = Duration::from_secs(60);

/// Space in bytes for the etcd and etcdutl that are copied out of a pod's image.
const TOOLS_SIZE: u64 = 100 << 20;

/// A file on this machine that can be uploaded.
#[derive(Clone, Debug)]
pub(super) struct Upload {
    path: PathBuf,
    pub size: u64,
    pub sha256: String,
}

/// Returns a directory on the host that only root can use, and that lasts as long as the connection. A new one has room
/// for `size` bytes and etcd's tools.
pub(super) async fn private_folder(
    ssh: &SshClient,
    host: &str,
    size: u64,
) -> Result<String, Finding> {
    let cannot = || Code::HostUploadFailed.error(format!("cannot upload a program to `{host}`"));
    let script = include_str!("../shell/upload/private_folder.sh");
    let script = format!("NEEDED_KIB={}\n{script}", (size + TOOLS_SIZE) / 1024);
    let call =
        ssh.start_in_shell(host, &script, FOLDER_TIMEOUT, "create a directory", cannot()).await?;
    call.lines().await?.pop().ok_or_else(cannot)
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

    pub(super) async fn send(
        &self,
        ssh: &SshClient,
        host: &str,
        to: &str,
        mode: &str,
    ) -> Result<(), Finding> {
        let Self { path, size, sha256 } = self;
        let cannot = || Code::HostUploadFailed.error(format!("cannot write `{to}` on `{host}`"));
        let unreadable = |error: io::Error| cannot().detail(error);
        let mut file = tokio::fs::File::open(path).await.map_err(unreadable)?.take(*size);

        let script = concat!(
            include_str!("../shell/common/selinux_labels.sh"),
            include_str!("../shell/upload/receive_file.sh")
        );
        let script =
            format!("FILE={} SIZE={size} SHA256={sha256} MODE={mode}\n{script}", quote(to));
        let mut call = ssh.start(host, &script, UNLIMITED, "write a file", cannot()).await?;
        log_sent(host, size, "fill that file");

        let mut block = Vec::with_capacity(1 << 20);
        while file.limit() > 0 {
            block.clear();
            if file.read_buf(&mut block).await.map_err(unreadable)? == 0 {
                return Err(unreadable(io::ErrorKind::UnexpectedEof.into()));
            }
            call.write(&block).await?;
        }

        call.finish(drop).await
    }
}
