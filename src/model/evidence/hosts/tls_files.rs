//! The certificates on a member's host, and which of them a client should try first.

use x509_parser::pem::Pem;

use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::Certificate;

/// Words in the names that installers give to a client's certificate: kubeadm's `healthcheck-client.crt`, and
/// kubespray's `admin-HOST.pem`.
const CLIENT_WORDS: [&str; 3] = ["client", "admin", "etcdctl"];

#[derive(Debug, Default)]
pub(crate) struct TlsFiles {
    /// The file with the CAs whose clients the member accepts. Without one, the member asks for no certificate.
    trusted: Option<String>,
    server: Option<KeyPairPaths>,
    peer: Option<KeyPairPaths>,
    /// The certificate files that were read: those in the settings, and the others in their directories.
    pub found: Vec<CertificateFile>,
}

#[derive(Debug)]
struct KeyPairPaths {
    certificate: String,
    key: String,
}

#[derive(Debug)]
pub(crate) struct CertificateFile {
    pub path: String,
    /// The file's certificates in PEM format, without its other content.
    pub text: String,
    /// The path of the private key, as guessed from the file names.
    key: Option<String>,
    certificate: Certificate,
    is_authority: bool,
}

/// What a certificate is meant for, in the order of preference. A peer's key could pose as a member, so it comes last.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CertificatePurpose {
    /// A client certificate for `root`, who has all permissions when authentication is enabled.
    Root,
    Client,
    Server,
    Peer,
}

impl CertificateFile {
    /// Parses a PEM file. Returns `None` if it has no certificate.
    pub(crate) fn new(path: &str, key: Option<&str>, text: String) -> Option<Self> {
        let first = Pem::iter_from_buffer(text.as_bytes()).next()?.ok()?;
        let is_authority = first.parse_x509().ok()?.is_ca();
        let certificate = Certificate::from_pem(&text)?;
        Some(Self {
            path: path.to_owned(),
            key: key.map(str::to_owned),
            text,
            certificate,
            is_authority,
        })
    }

    fn has_signed(&self, other: &Self) -> bool {
        other.certificate.issuers_in(&self.certificate).next().is_some()
    }
}

impl TlsFiles {
    /// Collects the TLS files that a member's settings name. `on_host` translates their paths to the host.
    pub(crate) fn named_in(
        settings: &SettingValues,
        on_host: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let path = |name: &str| on_host(settings.get(name).filter(|path| !path.is_empty())?);
        let pair = |certificate, key| {
            Some(KeyPairPaths { certificate: path(certificate)?, key: path(key)? })
        };
        Self {
            trusted: path("ETCD_TRUSTED_CA_FILE"),
            server: pair("ETCD_CERT_FILE", "ETCD_KEY_FILE"),
            peer: pair("ETCD_PEER_CERT_FILE", "ETCD_PEER_KEY_FILE"),
            found: Vec::new(),
        }
    }

    /// Returns the paths of the CA, server and peer certificates in the settings.
    pub(crate) fn named(&self) -> impl Iterator<Item = &String> {
        self.trusted
            .iter()
            .chain(self.server.iter().chain(&self.peer).map(|pair| &pair.certificate))
    }

    pub(crate) const fn asks_for_certificate(&self) -> bool {
        self.trusted.is_some()
    }

    pub(crate) fn server(&self) -> Option<&CertificateFile> {
        self.file(&self.server.as_ref()?.certificate)
    }

    /// Returns the file with the CA of the server certificate, or `None` if the system's CAs must be used.
    pub(crate) fn authority(&self) -> Option<&CertificateFile> {
        let server = self.server()?;
        let others = self.found.iter().filter(|file| file.is_authority);
        self.trusted_file().into_iter().chain(others).find(|file| file.has_signed(server))
    }

    /// Returns the certificates that the member may accept at the time `now`, the best first, each with the path of its
    /// key.
    pub(crate) fn for_clients(&self, now: i64) -> Vec<(&CertificateFile, &str)> {
        let Some(trusted) = self.trusted_file() else { return Vec::new() };
        let usable = self
            .found
            .iter()
            .filter(|file| file.certificate.is_for_clients && trusted.has_signed(file));
        let mut all: Vec<_> =
            usable.filter_map(|file| Some((file, self.purpose_and_key(file)?))).collect();

        // An expired certificate is still tried last, because its rejection explains the problem.
        let is_invalid = |file: &CertificateFile| !file.certificate.is_valid_at(now);
        all.sort_by(|(a, of_a), (b, of_b)| (is_invalid(a), of_a).cmp(&(is_invalid(b), of_b)));
        all.dedup_by_key(|(file, _)| file.path.clone());
        all.into_iter().map(|(file, (_, key))| (file, key)).collect()
    }

    /// Returns a certificate's purpose and the path of its key. Returns `None` if the key is unknown or must stay on
    /// the host, like that of a CA or another service.
    fn purpose_and_key<'a>(
        &'a self,
        file: &'a CertificateFile,
    ) -> Option<(CertificatePurpose, &'a str)> {
        if self.has_key_of_authority(file) {
            return None;
        }

        for (purpose, pair) in
            [(CertificatePurpose::Server, &self.server), (CertificatePurpose::Peer, &self.peer)]
        {
            if let Some(pair) = pair.as_ref().filter(|pair| pair.certificate == file.path) {
                return Some((purpose, &pair.key));
            }
        }

        let Certificate { subject, names, .. } = &file.certificate;
        let key = file.key.as_deref()?;
        if subject.common_name() == Some("root") {
            return Some((CertificatePurpose::Root, key));
        }

        let name = file.path.rsplit('/').next()?;
        (names.is_empty() || CLIENT_WORDS.iter().any(|word| name.contains(word)))
            .then_some((CertificatePurpose::Client, key))
    }

    /// Whether a certificate's key can issue certificates: it is that of a CA, or of a self-signed certificate.
    fn has_key_of_authority(&self, file: &CertificateFile) -> bool {
        let is_self_signed = |it: &Certificate| it.subject.name == it.issuer.name;
        let shares_key = |other: &CertificateFile| {
            let mut authorities =
                other.certificate.all().filter(|it| other.is_authority || is_self_signed(it));
            authorities.any(|authority| authority.has_key_of(&file.certificate))
        };
        file.is_authority || is_self_signed(&file.certificate) || self.found.iter().any(shares_key)
    }

    fn trusted_file(&self) -> Option<&CertificateFile> {
        self.file(self.trusted.as_ref()?)
    }

    fn file(&self, path: &str) -> Option<&CertificateFile> {
        self.found.iter().find(|file| file.path == path)
    }
}

#[cfg(test)]
mod tests {
    use support::Pki;

    use super::*;

    fn file(name: &str, change: fn(&mut CertificateFile)) -> CertificateFile {
        let mut certificate = Certificate {
            expires: 10,
            is_for_clients: true,
            names: vec!["cp1".into()],
            ..Certificate::default()
        };
        (certificate.subject.name, certificate.issuer.name) =
            (format!("CN={name}"), "CN=ca".into());
        let (path, key) = (format!("/{name}"), Some(name.to_owned()));
        let mut file =
            CertificateFile { path, text: String::new(), key, certificate, is_authority: false };
        change(&mut file);
        file
    }

    #[test]
    fn a_client_comes_before_a_peer_and_no_authority_gives_its_key() {
        let pair =
            |name: &str| Some(KeyPairPaths { certificate: format!("/{name}"), key: name.into() });
        let found = vec![
            file("ca", |it| it.certificate.names.clear()),
            file("client-ca", |it| it.is_authority = true),
            file("a-client", |it| it.certificate.expires = 1),
            file("foreign-client", |it| it.certificate.issuer.name.clear()),
            file("keyless-client", |it| it.key = None),
            file("server", |it| it.certificate.is_for_clients = false),
            file("member-cp2", |_| {}),
            file("peer", |_| {}),
            file("healthcheck-client", |_| {}),
            file("root", |_| {}),
            file("peer", |_| {}),
        ];
        let files = TlsFiles {
            trusted: Some("/ca".into()),
            server: pair("server"),
            peer: pair("peer"),
            found,
        };
        let keys: Vec<_> = files.for_clients(5).into_iter().map(|(_, key)| key).collect();
        assert_eq!(keys, ["root", "healthcheck-client", "peer", "a-client"]);
        assert_eq!(files.authority().unwrap().path, "/ca");
    }

    #[test]
    fn a_server_that_has_the_key_of_the_ca_does_not_give_it() {
        if !support::has_tool("openssl") {
            return;
        }

        let folder = tempfile::tempdir().unwrap();
        let pki = Pki::new(folder.path());
        let request = "openssl req -config /dev/null -nodes";
        let ca = pki.run(&format!(
            "{request} -x509 -subj /CN=ca -newkey ed25519 -keyout own-ca.key | tee own-ca.crt"
        ));
        let issue = |key: &str| {
            pki.run(&format!(
                "{request} -new -subj /CN=server {key} |
                  openssl x509 -req -CA own-ca.crt -CAkey own-ca.key -set_serial 1"
            ))
        };

        for (server, is_given) in [
            (ca.clone(), false),
            (issue("-key own-ca.key"), false),
            (issue("-newkey ed25519 -keyout own.key"), true),
        ] {
            let found = [("/ca", ca.clone()), ("/server", server)]
                .map(|(path, text)| CertificateFile::new(path, None, text).unwrap());
            let files = TlsFiles {
                trusted: Some("/ca".into()),
                server: Some(KeyPairPaths { certificate: "/server".into(), key: "/key".into() }),
                peer: None,
                found: found.into(),
            };
            assert_eq!(files.for_clients(0).len(), usize::from(is_given));
        }
    }
}
