//! What the file's `install` and `tls` sections need from the operator's machine: etcd's releases, and the CAs' keys.

mod ca_key;
mod download;
pub(crate) mod issue;
pub(crate) mod release;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::base::local_path::local_path;
use crate::base::text::Text;
use crate::base::version::Version;
use crate::model::evidence::hosts::Certificate;
use crate::model::topology::{Authority, Install, Tls, TlsSide, Topology};

use issue::Signer;
use release::{Programs, Release};

/// The variable with the password of a CA's key.
pub(crate) const CA_PASSWORD: &str = "ETCDPLAN_CA_PASSWORD";

/// The releases and keys of one command. Each is fetched and checked only once.
pub(crate) struct Supplies {
    /// The directory of the topology file.
    folder: PathBuf,
    install: Option<Install>,
    tls: Option<Tls>,
    releases: tokio::sync::Mutex<BTreeMap<Release, Result<Arc<Programs>, Finding>>>,
    signers: std::sync::Mutex<BTreeMap<Authority, Result<Signer, Finding>>>,
}

impl Supplies {
    pub(crate) fn new(topology: &Topology, folder: &Path) -> Self {
        let (install, tls) = (topology.install.clone(), topology.tls.clone());
        Self {
            folder: folder.to_owned(),
            install,
            tls,
            releases: <_>::default(),
            signers: <_>::default(),
        }
    }

    /// Returns the programs of a verified release archive.
    pub(crate) async fn release(
        &self,
        version: Version,
        architecture: &str,
    ) -> Result<Arc<Programs>, Finding> {
        let release = Release { version, architecture: architecture.to_owned() };
        let mut known = self.releases.lock().await;
        if let Some(known) = known.get(&release) {
            return known.clone();
        }

        let failed = || Code::ReleaseUnavailable.refusal(format!("cannot read etcd {version}"));
        let (own, install, folder) =
            (release.clone(), self.install.clone().ok_or_else(failed)?, self.folder.clone());
        let programs = tokio::task::spawn_blocking(move || own.programs(&install, &folder)).await;
        let programs = programs.map_err(|error| failed().detail(error))?.map(Arc::new);
        known.entry(release).or_insert(programs).clone()
    }

    /// Returns the CA that signs the certificates of one side. `ask` prompts for the password of its key.
    pub(crate) fn signer(
        &self,
        side: TlsSide,
        ask: impl FnOnce(Text) -> Option<String>,
    ) -> Result<Signer, Finding> {
        let unread = || Code::CannotIssue.refusal("the file has no CA certificate");
        let tls = self.tls.as_ref().ok_or_else(unread)?;
        let open = |Authority { ca, ca_key, .. }: &Authority| {
            let certificate = tls
                .certificates
                .get(ca)
                .and_then(|pem| Certificate::from_pem(pem))
                .ok_or_else(unread)?;
            let key = ca_key::read(&local_path(&self.folder, ca_key), ca_key, ask)?;
            Signer::new(certificate, key, tls.lifetime.0).ok_or_else(|| {
                Code::CannotIssue
                    .refusal(format!("`{ca_key}` is not the key of the CA `{ca}`"))
                    .help("name the certificate and the key that belong together")
            })
        };

        let mut known = self.signers.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(tls.authority(side)).or_insert_with_key(open).clone()
    }
}

/// Shows no key.
impl fmt::Debug for Supplies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Supplies")
    }
}

/// Reads a regular file. A pull request may name any path.
fn read_file(path: &Path, input: Input) -> io::Result<Vec<u8>> {
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    input.read(File::open(path)?)
}
