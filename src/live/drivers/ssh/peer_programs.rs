//! Reads etcd's programs from a host that has the right ones.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;

use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::live::drivers::script::quote;
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::supplies::release::Programs;
use crate::plan::provisioning::{Binaries, PROGRAMS};

/// How long a host may send nothing.
const SILENCE: Duration = Duration::from_secs(60);

/// The programs that were read, by host and path, so that several new hosts share one copy.
#[derive(Default)]
pub(super) struct PeerPrograms(Mutex<BTreeMap<(String, String), Arc<Programs>>>);

impl PeerPrograms {
    /// Returns the etcd binary at `program`, and the tools beside it.
    pub(super) async fn current(
        &self,
        ssh: &SshClient,
        host: &str,
        program: &str,
    ) -> Result<Arc<Programs>, Finding> {
        let (mut known, key) = (self.0.lock().await, (host.to_owned(), program.to_owned()));
        if let Some(programs) = known.get(&key) {
            return Ok(Arc::clone(programs));
        }
        let programs = read(ssh, host, program, "\"$file\"").await?;
        Ok(Arc::clone(known.entry(key).or_insert(programs)))
    }
}

/// Returns the programs that the last install has replaced, which `provide/write_files.sh` keeps.
pub(super) async fn previous(
    ssh: &SshClient,
    host: &str,
    program: &str,
) -> Result<Arc<Programs>, Finding> {
    read(ssh, host, program, "\"${file%/*}/.${file##*/}.previous\"").await
}

/// `source` is the shell word for the file to read, in terms of a program's real path `$file`.
async fn read(
    ssh: &SshClient,
    host: &str,
    program: &str,
    source: &str,
) -> Result<Arc<Programs>, Finding> {
    let failed =
        || Code::ReleaseUnavailable.error(format!("cannot read etcd's programs from `{host}`"));
    let mut programs = Programs::new();
    for name in PROGRAMS {
        let locate =
            format!("file=$(readlink -m {})", quote(&Binaries::path_beside(program, name)));
        // A script beside the binary may work only on its own host.
        let measure = format!(
            "{locate}\nif head -c 4 {source} 2>/dev/null | grep -q ELF; then stat -c %s {source}; fi"
        );
        let size = ssh
            .start(host, &measure, SILENCE, "measure a program", failed())
            .await?
            .lines()
            .await?;
        let Some(size) = size
            .last()
            .and_then(|size| size.parse::<u64>().ok())
            .filter(|size| *size <= Input::Release.limit())
        else {
            continue;
        };

        let send = format!("{locate}\nhead -c {size} {source} && echo");
        let mut call = ssh.start(host, &send, SILENCE, "read a program", failed()).await?;
        let (mut bytes, mut buffer, mut left) = (Vec::new(), vec![0; 1 << 20], size);
        while left > 0 {
            let block = call.read(&mut buffer, left).await?;
            left = left.saturating_sub(block.len().try_into().unwrap_or(left));
            bytes.extend_from_slice(block);
        }
        call.finish(drop).await?;
        programs.insert(name, bytes.into());
    }
    if programs.contains_key("etcd") {
        Ok(Arc::new(programs))
    } else {
        Err(failed().detail("the etcd binary is missing"))
    }
}

impl fmt::Debug for PeerPrograms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerPrograms")
    }
}
