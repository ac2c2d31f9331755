//! Certificates without etcd: a server that lacks the key of its certificate, and the dates in a recording.

use std::fs;
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;

use etcdplan::internal::{Cluster, Settings, Urls};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::{CertifiedKey, Signer, SigningKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, ServerConnection, SignatureAlgorithm, SignatureScheme};
use serde_json::{Value, json};
use support::{Order, Pki};

use crate::sessions;

/// Stands in for a key. Its signatures are well-formed, and wrong.
#[derive(Clone, Copy, Debug)]
struct WrongKey(SignatureScheme);

impl SigningKey for WrongKey {
    fn choose_scheme(&self, _: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        Some(Box::new(*self))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for WrongKey {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        Ok(vec![0x30, 6, 2, 1, 1, 2, 1, 1])
    }

    fn scheme(&self) -> SignatureScheme {
        self.0
    }
}

#[tokio::test]
async fn a_named_certificate_is_nothing_without_its_key() {
    if !support::has_tool("openssl") {
        return;
    }

    let folder = tempfile::tempdir().unwrap();
    let pki = Pki::new(folder.path());
    for (curve, scheme, version) in [
        ("P-256", SignatureScheme::ECDSA_NISTP256_SHA256, &TLS13),
        ("P-256", SignatureScheme::ECDSA_NISTP256_SHA256, &TLS12),
        ("P-521", SignatureScheme::ECDSA_NISTP521_SHA512, &TLS13),
        ("P-521", SignatureScheme::ECDSA_NISTP384_SHA384, &TLS12),
    ] {
        pki.key("own", curve);
        let extensions = "basicConstraints=CA:TRUE\nsubjectAltName=IP:127.0.0.1";
        pki.issue("own", Order { extensions, ..Order::ca("own") });
        let chain = vec![CertificateDer::from_pem_file(pki.file("own.crt")).unwrap()];
        let shown = SingleCertAndKey::from(CertifiedKey::new(chain, Arc::new(WrongKey(scheme))));
        #[expect(deprecated, reason = "ring is the only provider in this build")]
        let config = ServerConfig::builder_with_protocol_versions(&[version]).with_no_client_auth();
        let config = Arc::new(config.with_cert_resolver(Arc::new(shown)));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoints = Urls::observed(&[format!("https://{}", listener.local_addr().unwrap())]);
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let mut connection = ServerConnection::new(Arc::clone(&config)).unwrap();
                thread::spawn(move || connection.complete_io(&mut stream));
            }
        });
        let settings =
            Settings { endpoints, ca_file: Some(pki.file("own.crt")), ..Settings::default() };
        let found = Cluster::new(settings).unwrap().look().await.unwrap_err()[0].to_string();
        assert!(
            found.contains("has a signature that does not match"),
            "{curve} {version:?}: {found}"
        );
    }
}

/// The time of the recording counts, not today's.
#[test]
fn a_recording_has_the_dates() {
    const OBSERVED: i64 = 1_795_521_347;
    let desk = sessions::desk();
    let read =
        |name| fs::read_to_string(desk.path().join(name)).unwrap().replace("http:", "https:");
    fs::write(desk.path().join("same.yaml"), read("same.yaml")).unwrap();
    let mut live: Value = serde_json::from_str(&read("live.json")).unwrap();
    let mut plan = |seconds_left: i64| {
        let (id, expires) = (live["members"][2]["id"].clone(), OBSERVED + seconds_left);
        live["certificates"] = json!({ "inUse": [{
            "kind": "peer", "memberID": id, "source": "https://10.0.0.3:2380", "subject": "CN=m3",
            "begins": 0, "expires": expires,
        }] });
        fs::write(desk.path().join("live.json"), live.to_string()).unwrap();
        sessions::run(desk.path(), "etcdplan plan -f same.yaml --live live.json --restart m2")
    };
    assert!(!plan(30 * 86400).contains("W036"));
    assert!(plan(30 * 86400 - 1).contains("of m3 expires on 2026-12-24, in 29 days"));
    assert!(plan(0).contains("within a day") && !plan(0).contains("E0360"));
    let refused = plan(-1);
    assert!(
        refused.contains("m2 would not be able to rejoin") && refused.contains("W0361"),
        "{refused}"
    );

    for signs_peers in [false, true] {
        live["certificates"] = json!({ "inUse": [{
            "kind": "ca", "signsPeers": signs_peers, "source": "ca.crt", "subject": "CN=ca",
            "begins": 0, "expires": OBSERVED - 1,
        }] });
        fs::write(desk.path().join("live.json"), live.to_string()).unwrap();
        let said =
            sessions::run(desk.path(), "etcdplan plan -f same.yaml --live live.json --restart m2");
        assert_eq!(said.contains("the CA of its peers has expired"), signs_peers, "{said}");
        assert!(said.contains("at once"), "{said}");
    }
}
