//! The etcdplan that reads a member's data on its host: an installed one, or else the one that is brought there.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::machines::ssh::client::SshClient;
use crate::machines::ssh::probe::Probed;
use crate::machines::ssh::upload::{PrivateFolder, Upload};

/// What `--version` prints.
const VERSION: &str = concat!("etcdplan ", env!("CARGO_PKG_VERSION"));

/// Room for etcd and etcdutl of an image.
const TOOLS_SIZE: u64 = 100 << 20;

/// What this run has brought to the hosts.
#[derive(Debug, Default)]
pub(super) struct Uploads {
    /// The program to bring. `None`: nothing is brought, and only an installed one is used.
    pub program: Option<PathBuf>,
    digested: OnceLock<io::Result<Upload>>,
    hosts: Mutex<BTreeMap<String, Brought>>,
    turns: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    /// What the operator has not been told yet.
    news: Mutex<Vec<Text>>,
}

#[derive(Debug)]
struct Brought {
    folder: PrivateFolder,
    has_program: bool,
}

impl Uploads {
    /// The path of etcdplan on a host.
    pub(super) async fn program(
        &self,
        ssh: &SshClient,
        probed: &mut Probed<'_>,
    ) -> Result<String, Finding> {
        let host = probed.host().to_owned();
        // Two members may share a host.
        let turn = self
            .turns
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(host.clone())
            .or_default()
            .clone();
        let _turn = turn.lock().await;
        if let Some((folder, true)) = self.brought(&host) {
            return Ok(format!("{folder}/etcdplan"));
        }
        let installed = probed.installed().await?;
        let Some(path) = &self.program else {
            let lacking = Finding::error("E0511", format!("cannot inspect the data on `{host}`"))
                .detail("etcdplan is not installed there");
            return installed.map(|it| it.path).ok_or(lacking);
        };
        let upload =
            self.digested.get_or_init(|| Upload::open(path)).as_ref().map_err(|error| {
                Finding::error("E0130", format!("cannot read `{}`: {error}", path.display()))
            })?;
        if let Some(same) = installed.as_ref().filter(|it| it.sha256 == upload.sha256) {
            return Ok(same.path.clone());
        }
        let folder = self.folder(ssh, &host, upload.size).await?;
        let program = format!("{folder}/etcdplan");
        upload.send(ssh, &host, &program, "700").await?;
        let said = match probed.run(&[&program, "--version"]).await? {
            Ok(version) if version.starts_with("etcdplan ") => {
                self.hosts().entry(host.clone()).and_modify(|it| it.has_program = true);
                self.tell(format!("etcdplan is on `{host}` in `{folder}` until this command ends"));
                return Ok(program);
            }
            Ok(said) | Err(said) => said,
        };
        installed.filter(|it| it.version == VERSION).map(|it| it.path).ok_or_else(|| {
            Finding::error("E0488", format!("`{}` does not run on `{host}`", path.display()))
                .details(said.lines().take(3))
                .help("name an etcdplan that was built for that host: `--host-program FILE`")
        })
    }

    /// This run's folder on a host, with room for `size` more bytes if it is new.
    pub(super) async fn folder(
        &self,
        ssh: &SshClient,
        host: &str,
        size: u64,
    ) -> Result<String, Finding> {
        if let Some((folder, _)) = self.brought(host) {
            return Ok(folder);
        }
        let folder = PrivateFolder::make(ssh, host, size + TOOLS_SIZE).await?;
        let mut hosts = self.hosts();
        let brought =
            hosts.entry(host.to_owned()).or_insert(Brought { folder, has_program: false });
        Ok(brought.folder.path.clone())
    }

    pub(super) fn tell(&self, line: String) {
        self.news.lock().unwrap_or_else(PoisonError::into_inner).push(line.into());
    }

    pub(super) fn drain_notices(&self) -> Vec<Text> {
        std::mem::take(&mut self.news.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The folder on a host if it is still there, and whether it has the program.
    fn brought(&self, host: &str) -> Option<(String, bool)> {
        let mut hosts = self.hosts();
        hosts.retain(|_, brought| brought.folder.is_there());
        hosts.get(host).map(|it| (it.folder.path.clone(), it.has_program))
    }

    fn hosts(&self) -> MutexGuard<'_, BTreeMap<String, Brought>> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
