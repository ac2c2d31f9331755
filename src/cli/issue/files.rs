//! The files of one application. Only its own certificate, and a `ca.crt` that `issue` has written, are ever replaced.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer as _;
use x509_parser::public_key::PublicKey;

use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::cli::file;
use crate::live::etcd::PemFiles;
use crate::live::supplies::issue::new_key;
use crate::model::evidence::hosts::Certificate;
use crate::model::topology::WRITTEN_BY_ISSUE;
use crate::report::code;

pub(super) struct ApplicationFiles {
    folder: PathBuf,
    cluster: String,
    pub certificate: PathBuf,
    pub key: PathBuf,
    pub authorities: PathBuf,
    /// The certificate that is there now.
    pub old: Option<Certificate>,
}

/// The key that a certificate is issued for. Each variant has its `SubjectPublicKeyInfo`.
pub(super) enum ApplicationKey {
    New {
        pem: String,
        public: Vec<u8>,
    },
    /// The key file exists, or the key is from `--csr`.
    Existing(Vec<u8>),
    /// Only the old certificate is here, as in a repository.
    OfOldCertificate(Vec<u8>),
}

impl ApplicationKey {
    pub(super) fn public(&self) -> &[u8] {
        let (Self::New { public, .. } | Self::Existing(public) | Self::OfOldCertificate(public)) =
            self;
        public
    }
}

impl ApplicationFiles {
    /// Fails if the certificate's path has anything but an application's certificate, or the files are another
    /// cluster's.
    pub(super) fn read(folder: &Path, name: &str, cluster: &str) -> Result<Self, Finding> {
        if name.eq_ignore_ascii_case("ca") {
            return Err(Code::Usage
                .error("`ca.crt` is the file of the CAs")
                .help("choose another name"));
        }
        let [certificate, key, usual, own] = [
            format!("{name}.crt"),
            format!("{name}.key"),
            "ca.crt".to_owned(),
            format!("{name}.ca.crt"),
        ]
        .map(|it| folder.join(it));

        let old = text_of(&certificate)?.map(|text| {
            let is_of_client = |it: &Certificate| {
                !it.is_authority() && (it.lacks_server_auth || it.names.is_empty())
            };
            let old = Certificate::from_pem(&text)
                .filter(|it| is_of_client(it) && !text.contains("PRIVATE KEY"));
            old.ok_or_else(|| {
                not_ours(&certificate, "is not just the certificate of an application")
            })
        });
        let old = old.transpose()?;

        // The directory may be the one with `tls.ca`.
        let is_free = |path: &Path| {
            Ok::<_, Finding>(text_of(path)?.is_none_or(|it| it.starts_with(WRITTEN_BY_ISSUE)))
        };
        let authorities = if is_free(&usual)? { usual } else { own };
        if !is_free(&authorities)? {
            return Err(not_ours(&authorities, "was not written by `issue`"));
        }
        let cluster = cluster.escape_debug().to_string();
        let text = text_of(&authorities)?.unwrap_or_default();
        let owner = text.lines().next().and_then(|line| line.strip_prefix(WRITTEN_BY_ISSUE));
        if let Some(other) = owner.filter(|owner| *owner != cluster) {
            let (folder, other) = (code(folder.display()), code(other));
            let cas = code(authorities.display());
            return Err(Code::FileExists
                .error(format!("{folder} is for the cluster {other}, so nothing is written"))
                .help("choose another directory")
                .help(format!("if the cluster was renamed, delete {cas}, and run this again")));
        }
        Ok(Self { folder: folder.to_owned(), cluster, certificate, key, authorities, old })
    }

    /// Returns the key of the `request`, or else the one that the application has, or else a new one.
    pub(super) fn key(&self, request: Option<&Path>) -> Result<ApplicationKey, Finding> {
        let present =
            self.key.symlink_metadata().is_ok().then(|| PemFiles::default().public_key(&self.key));
        let present = present.transpose().map_err(|why| {
            Finding { help: Vec::new(), ..why }.help("for a new key, move that file away")
        })?;
        let of_old = self.old.as_ref().and_then(Certificate::public_key);
        match (request.map(requested_key).transpose()?, present, of_old) {
            (Some(requested), Some(present), _) if requested != present => {
                Err(not_ours(&self.key, "is not the key of the request"))
            }
            (Some(key), ..) | (None, Some(key), _) => Ok(ApplicationKey::Existing(key)),
            (None, None, Some(of_old)) => Ok(ApplicationKey::OfOldCertificate(of_old)),
            (None, None, None) => {
                let (pem, public) = new_key()
                    .map_err(|why| Code::CannotIssue.error("cannot create a key").detail(why))?;
                Ok(ApplicationKey::New { pem, public })
            }
        }
    }

    /// The certificate comes last, so that it is never there without its key or its CAs.
    pub(super) fn write(
        &self,
        issued: &Certificate,
        key: &ApplicationKey,
        authorities: &str,
    ) -> Result<(), Finding> {
        if !self.folder.exists() {
            let unwritable = |error| file::unwritable(&self.folder, &error);
            fs::create_dir_all(&self.folder).map_err(unwritable)?;
            // The certificate beside a key is meant to be committed.
            file::create(&self.folder.join(".gitignore"), "*.key\n", 0o644)?;
        }
        if let ApplicationKey::New { pem, .. } = key {
            file::create(&self.key, pem, 0o600)?;
        }
        renew(&self.authorities, &format!("{WRITTEN_BY_ISSUE}{}\n{authorities}", self.cluster))?;
        renew(&self.certificate, &issued.all().map(Certificate::to_pem).collect::<String>())
    }
}

/// Writes a public file. One that exists keeps its mode and its owner, so that the application can still read it.
fn renew(path: &Path, text: &str) -> Result<(), Finding> {
    let old = path.metadata();
    file::replace(path, text, 0o644)?;
    let Ok(old) = old else { return Ok(()) };
    // Only root may give a file away.
    let _ = chown(path, Some(old.uid()), Some(old.gid()));
    fs::set_permissions(path, old.permissions()).map_err(|error| file::unwritable(path, &error))
}

/// Returns `None` if nothing is at that path.
fn text_of(path: &Path) -> Result<Option<String>, Finding> {
    path.symlink_metadata().is_ok().then(|| file::text(path, Input::Credentials)).transpose()
}

fn not_ours(path: &Path, why: &str) -> Finding {
    Code::FileExists
        .error(format!("{} {why}, so nothing is written", code(path.display())))
        .help("choose another name or another directory, or move that file away")
}

/// Returns the public key in a certificate signing request. All else in it is ignored.
fn requested_key(path: &Path) -> Result<Vec<u8>, Finding> {
    let unusable = |why: &str| {
        Code::CannotIssue.error(format!("cannot use the request {}: {why}", code(path.display())))
    };
    let blocks = pem::parse_many(file::text(path, Input::Credentials)?)
        .map_err(|_| unusable("its PEM text is damaged"))?;
    let block = blocks.iter().find(|block| block.tag().ends_with("CERTIFICATE REQUEST"));
    let block = block.ok_or_else(|| unusable("it has no `CERTIFICATE REQUEST` in PEM format"))?;
    let (_, request) = X509CertificationRequest::from_der(block.contents())
        .map_err(|_| unusable("it is damaged"))?;

    let key = &request.certification_request_info.subject_pki;
    if matches!(key.parsed(), Ok(PublicKey::RSA(rsa)) if rsa.key_size() < 2048) {
        return Err(unusable("its RSA key has less than 2048 bits"));
    }
    Ok(key.raw.to_vec())
}
