//! Reads the files of `--cacert`, `--cert` and `--key`. No message quotes their content.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SigningKey};
use x509_parser::parse_x509_certificate;

use crate::base::finding::{Code, Finding};
use crate::base::input::{Input, decode};
use crate::base::p521;

const DAMAGED: &str = "its PEM text is damaged";

/// The PEM files that exist only in memory, by name. Any other name is read as a path on this machine.
#[derive(Clone, Default)]
pub(crate) struct PemFiles(BTreeMap<PathBuf, Vec<u8>>);

impl PemFiles {
    /// Adds a file, and returns its name as a path.
    pub(crate) fn add(&mut self, name: String, text: &[u8]) -> PathBuf {
        self.0.insert(name.clone().into(), text.to_vec());
        name.into()
    }

    /// Reads the certificates in a file. Fails if there is none.
    pub(super) fn certificates_in(
        &self,
        file: &Path,
    ) -> Result<Vec<CertificateDer<'static>>, Finding> {
        let text = self.read(file)?;
        let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        match found {
            Ok(found) if !found.is_empty() => Ok(found),
            Ok(_) if text.contains("PRIVATE KEY-----") => {
                Err(mixed_up(file, "a key, and no certificate"))
            }
            Ok(_) => Err(unusable(file, "it has no certificate")),
            Err(_) => Err(unusable(file, DAMAGED)),
        }
    }

    /// Loads a certificate with its key, and checks that they match. rustls would check that with webpki, which
    /// reads only X.509 version 3.
    pub(in crate::live::etcd) fn identity(
        &self,
        certificate: &Path,
        key: &Path,
    ) -> Result<CertifiedKey, Finding> {
        let (chain, secret) =
            (self.certificates_in(certificate)?, private_key(key, &self.read(key)?)?);

        let own = chain.first().and_then(|der| parse_x509_certificate(der).ok());
        let (_, own) = own.ok_or_else(|| unusable(certificate, "its certificate is damaged"))?;
        if secret.public_key().is_some_and(|public| public.as_ref() != own.public_key().raw) {
            let files = format!("`{}` and `{}`", certificate.display(), key.display());
            return Err(Code::CertificateKeyMismatch
                .error(format!("cannot use {files} together"))
                .detail("the certificate is for a different key")
                .help("name the certificate and the key that belong together"));
        }
        Ok(CertifiedKey::new(chain, secret))
    }

    /// Returns the public half of the private key in a file, as a `SubjectPublicKeyInfo` in DER.
    pub(crate) fn public_key(&self, key: &Path) -> Result<Vec<u8>, Finding> {
        let secret = private_key(key, &self.read(key)?)?;
        Ok(secret.public_key().ok_or_else(|| unusable(key, "it has no public key"))?.to_vec())
    }

    fn read(&self, file: &Path) -> Result<String, Finding> {
        let bytes = match self.0.get(file) {
            Some(bytes) => Ok(bytes.clone()),
            None => File::open(file).and_then(|opened| Input::Credentials.read(opened)),
        };
        Ok(decode(&bytes.map_err(|error| unusable(file, error))?).text.into_owned())
    }
}

impl fmt::Debug for PemFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

fn private_key(file: &Path, text: &str) -> Result<Arc<dyn SigningKey>, Finding> {
    let path = file.display();
    // PKCS #8, and OpenSSL's older format.
    if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(Code::EncryptedPrivateKey
            .error(format!("the key `{path}` is encrypted"))
            .help(format!(
                "name a copy without a passphrase: `openssl pkey -in {path} -out FILE`"
            )));
    }

    let der = PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| match error {
        pem::Error::NoItemsFound if text.contains("BEGIN CERTIFICATE") => {
            mixed_up(file, "a certificate, and no key")
        }
        pem::Error::NoItemsFound => unusable(file, "it has no private key"),
        _ => unusable(file, DAMAGED),
    })?;

    p521::signing_key(&der).ok_or_else(|| {
        Code::UnsupportedPrivateKey
            .error(format!("the key `{path}` is of an unsupported kind or size"))
            .help(format!("use {}", p521::SUPPORTED_KEYS))
    })
}

fn mixed_up(file: &Path, contents: &str) -> Finding {
    Code::UnusableCertificateOrKey
        .error(format!("cannot use `{}`: it has {contents}", file.display()))
        .help("name the certificate with `--cert`, and its key with `--key`")
}

fn unusable(file: &Path, error: impl Display) -> Finding {
    let finding = Code::UnusableCertificateOrKey
        .error(format!("cannot use `{}`: {error}", file.display()))
        .help("name a readable file in PEM format: `-----BEGIN ...`");
    if file.exists() {
        return finding;
    }
    finding.help("if the path comes from a topology file, it is relative to that file").help(
        "if the path comes from a saved plan, apply the plan in the directory where it was made",
    )
}
