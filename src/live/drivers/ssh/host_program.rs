//! Provides the etcdplan binary that reads a member's data on its host.
//!
//! An installed binary is used if it is identical to this one. Otherwise this one is uploaded. If it does not run
//! there, an installed binary of the same version is used.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::thread;

use crate::base::finding::{Code, Finding};
use crate::live::drivers::ssh::probe::ProbedHost;
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::drivers::ssh::upload::{Upload, private_folder};

/// The output of `etcdplan --version` for this build.
const VERSION: &str = concat!("etcdplan ", env!("CARGO_PKG_VERSION"));

/// The etcdplan binary to upload to hosts.
#[derive(Debug, Default)]
pub(super) struct HostProgramUploads {
    /// The binary to upload. If `None`, only an installed etcdplan is used.
    pub program: Option<PathBuf>,
    /// The size and digest of `program`, computed once.
    source: Arc<OnceLock<io::Result<Upload>>>,
}

impl HostProgramUploads {
    /// Begins to compute the program's digest, so that an upload does not have to wait for it.
    pub(super) fn hash_ahead(&self) {
        let Some(path) = self.program.clone() else { return };
        let source = Arc::clone(&self.source);
        // Without that thread, the upload computes the digest itself.
        let _ =
            thread::Builder::new().spawn(move || _ = source.get_or_init(|| Upload::open(&path)));
    }

    /// Returns the path of etcdplan on a host, after uploading it if necessary.
    pub(super) async fn program(
        &self,
        ssh: &SshClient,
        probed: &ProbedHost<'_>,
    ) -> Result<String, Finding> {
        let host = probed.host().to_owned();
        if let Some(program) = probed.uploaded().await? {
            return Ok(program);
        }

        let installed = probed.installed().await?;
        let Some(path) = &self.program else {
            let missing = Code::HostTaskFailed
                .error(format!("cannot inspect the data on `{host}`"))
                .detail("etcdplan is not installed there");
            return installed.map(|installed| installed.path).ok_or(missing);
        };

        let upload = self.source.get_or_init(|| Upload::open(path)).as_ref().map_err(|error| {
            Code::CannotReadFile.error(format!("cannot read `{}`: {error}", path.display()))
        })?;
        if let Some(same) = installed.as_ref().filter(|installed| installed.sha256 == upload.sha256)
        {
            return Ok(same.path.clone());
        }

        let folder = private_folder(ssh, &host, upload.size).await?;
        let program = format!("{folder}/etcdplan");
        upload.send(ssh, &host, &program, "700").await?;

        let does_not_run = |output: &str| {
            Code::HostUploadFailed
                .error(format!("`{}` does not run on `{host}`", path.display()))
                .details(output.lines().take(3))
                .help("use an etcdplan binary that was built for that host: `--host-program FILE`")
        };
        let output = match probed.run(&[&program, "--version"]).await? {
            Ok(version) if version.starts_with("etcdplan ") => return Ok(program),
            Ok(output) | Err(output) => output,
        };

        probed.run(&["rm", "-f", &program]).await?.map_err(|_| does_not_run(&output))?;
        installed
            .filter(|installed| installed.version == VERSION)
            .map(|installed| installed.path)
            .ok_or_else(|| does_not_run(&output))
    }
}
