//! Provides the etcdplan binary that reads a member's data on its host. An installed binary is used if it is
//! identical to this one. Otherwise this one is uploaded.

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

/// Space in bytes for the etcd and etcdutl that are copied out of a pod's image.
const TOOLS_SIZE: u64 = 100 << 20;

/// What this run has uploaded to the hosts.
#[derive(Debug, Default)]
pub(super) struct Uploads {
    /// The binary to upload. `None`: only an installed etcdplan is used.
    pub program: Option<PathBuf>,
    /// The size and digest of `program`, computed on first use.
    source: OnceLock<io::Result<Upload>>,
    hosts: Mutex<BTreeMap<String, RemoteUpload>>,
    /// One lock for each host, held during an upload.
    locks: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    /// What the operator has not been told yet.
    notices: Mutex<Vec<Text>>,
}

#[derive(Debug)]
struct RemoteUpload {
    folder: PrivateFolder,
    has_program: bool,
}

impl Uploads {
    /// Returns the path of etcdplan on a host, after uploading it if necessary.
    pub(super) async fn program(
        &self,
        ssh: &SshClient,
        probed: &mut Probed<'_>,
    ) -> Result<String, Finding> {
        let host = probed.host().to_owned();
        // Two members may share a host.
        let lock = self
            .locks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(host.clone())
            .or_default()
            .clone();
        let _guard = lock.lock().await;
        if let Some((folder, true)) = self.existing_folder(&host) {
            return Ok(format!("{folder}/etcdplan"));
        }
        let installed = probed.installed().await?;
        let Some(path) = &self.program else {
            let missing = Finding::error("E0511", format!("cannot inspect the data on `{host}`"))
                .detail("etcdplan is not installed there");
            return installed.map(|installed| installed.path).ok_or(missing);
        };
        let upload = self.source.get_or_init(|| Upload::open(path)).as_ref().map_err(|error| {
            Finding::error("E0130", format!("cannot read `{}`: {error}", path.display()))
        })?;
        if let Some(same) = installed.as_ref().filter(|installed| installed.sha256 == upload.sha256)
        {
            return Ok(same.path.clone());
        }
        let folder = self.folder(ssh, &host, upload.size).await?;
        let program = format!("{folder}/etcdplan");
        upload.send(ssh, &host, &program, "700").await?;
        let output = match probed.run(&[&program, "--version"]).await? {
            Ok(version) if version.starts_with("etcdplan ") => {
                self.hosts().entry(host.clone()).and_modify(|upload| upload.has_program = true);
                self.notify(format!(
                    "etcdplan is on `{host}` in `{folder}` until this command ends"
                ));
                return Ok(program);
            }
            Ok(output) | Err(output) => output,
        };
        installed
            .filter(|installed| installed.version == VERSION)
            .map(|installed| installed.path)
            .ok_or_else(|| {
                Finding::error("E0488", format!("`{}` does not run on `{host}`", path.display()))
                    .details(output.lines().take(3))
                    .help("name an etcdplan that was built for that host: `--host-program FILE`")
            })
    }

    /// Returns this run's private folder on a host. A new folder has room for `size` bytes and etcd's tools.
    pub(super) async fn folder(
        &self,
        ssh: &SshClient,
        host: &str,
        size: u64,
    ) -> Result<String, Finding> {
        if let Some((folder, _)) = self.existing_folder(host) {
            return Ok(folder);
        }
        let folder = PrivateFolder::make(ssh, host, size + TOOLS_SIZE).await?;
        let mut hosts = self.hosts();
        let upload =
            hosts.entry(host.to_owned()).or_insert(RemoteUpload { folder, has_program: false });
        Ok(upload.folder.path.clone())
    }

    fn notify(&self, line: String) {
        self.notices.lock().unwrap_or_else(PoisonError::into_inner).push(line.into());
    }

    pub(super) fn drain_notices(&self) -> Vec<Text> {
        std::mem::take(&mut self.notices.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The folder on a host if it is still there, and whether it has the program.
    fn existing_folder(&self, host: &str) -> Option<(String, bool)> {
        let mut hosts = self.hosts();
        hosts.retain(|_, upload| upload.folder.is_there());
        hosts.get(host).map(|upload| (upload.folder.path.clone(), upload.has_program))
    }

    fn hosts(&self) -> MutexGuard<'_, BTreeMap<String, RemoteUpload>> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
