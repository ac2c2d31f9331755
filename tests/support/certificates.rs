//! A certificate authority, and the server and client certificates that it signs.

use std::fs;
use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};

/// The TLS configuration of a test cluster.
#[derive(Clone, Copy, Debug)]
pub struct Tls {
    /// Whether clients need a certificate, too.
    pub asks_clients: bool,
    /// The common name in the client certificate. etcd treats it as a user name.
    pub client: &'static str,
    /// The name in the server certificate, or `None` for the servers' addresses.
    pub server: Option<&'static str>,
    /// The year in which the server certificate expires.
    pub until: i32,
}

impl Tls {
    /// Only servers have a certificate.
    pub const SERVER: Self =
        Self { asks_clients: false, client: "client", server: None, until: 2100 };
    /// Both servers and clients have a certificate.
    pub const MUTUAL: Self = Self { asks_clients: true, ..Self::SERVER };

    /// Writes `ca.crt`, and `server` and `client` as `.crt` and `.key`.
    pub fn write(self, folder: &Path, addresses: Vec<String>) {
        let key = KeyPair::generate().unwrap();
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        fs::write(folder.join("ca.crt"), authority.self_signed(&key).unwrap().pem()).unwrap();
        let authority = Issuer::new(authority, key);
        let names = self.server.map_or(addresses, |name| vec![name.to_owned()]);
        for (holder, names, until) in [("server", names, self.until), (self.client, vec![], 2100)] {
            let key = KeyPair::generate().unwrap();
            let mut leaf = CertificateParams::new(names).unwrap();
            leaf.distinguished_name.push(DnType::CommonName, holder);
            leaf.not_after = date_time_ymd(until, 1, 1);
            let certificate = leaf.signed_by(&key, &authority).unwrap().pem();
            let file = folder.join(if holder == "server" { "server" } else { "client" });
            fs::write(file.with_extension("crt"), certificate).unwrap();
            fs::write(file.with_extension("key"), key.serialize_pem()).unwrap();
        }
    }
}
