//! Compares the model with the handshakes of real etcd: `tests/tier lib long against_etcd --nocapture`.
//!
//! Each seed generates a hierarchy of CAs, starts an etcd that trusts a part of it on each port, and calls both ports
//! with 20 certificates. `SEEDS=100..200` chooses other seeds.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Duration;
use std::{env, thread};

use fastrand::Rng;
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    KeyUsagePurpose, NameConstraints,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use support::{Network, Program};

use crate::base::amount::{now, seconds};
use crate::base::p521;
use crate::model::access::chain::{ChainFault, KeyPurpose};
use crate::model::access::fixture::{Issued, bundle, ca, dated, leaf, parsed};
use crate::model::access::port::{CaSource, Port, Rejection};
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::{FileState, HostFacts};
use crate::model::topology::TlsSide;

const CALLERS: usize = 20;
const DAY: i64 = 86_400;

/// The peer port looks up a caller's host names, unless its certificate has the address that it calls from.
const OWN_ADDRESS: &str = "127.0.0.1";

/// A certificate, and those above it.
type Chain = Vec<Issued>;

struct Generator {
    random: Rng,
    now: i64,
}

/// A single member. Its own CA is trusted on both ports, so `control` is always accepted.
struct Server {
    process: Child,
    address: String,
    own_ca: Issued,
    control: Issued,
    values: SettingValues,
    facts: HostFacts,
    _folder: tempfile::TempDir,
    _network: Network,
}

#[test]
#[ignore = "long: it starts real servers"]
fn the_model_accepts_whom_etcd_accepts() {
    let seeds = env::var("SEEDS").unwrap_or_else(|_| "0..15".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    let mut verdicts = BTreeMap::<_, usize>::new();
    for program in Program::all() {
        for seed in first.parse().unwrap()..end.parse().unwrap() {
            let mut generator =
                Generator { random: Rng::with_seed(seed), now: seconds(&now()).unwrap() };
            let cas = generator.hierarchy();
            let server = Server::start(&program, &mut generator, &cas);
            for number in 0..CALLERS {
                let caller = generator.caller(&cas);
                for side in TlsSide::BOTH {
                    let verdict =
                        server.compare(side, &caller, &format!("seed {seed}, caller {number}"));
                    *verdicts.entry(verdict).or_default() += 1;
                }
            }
            assert!(server.accepts_control(), "seed {seed}: etcd has stopped answering");
        }
    }
    println!("{} handshakes agree: {verdicts:?}", verdicts.values().sum::<usize>());
    assert_eq!(verdicts.len(), 8, "some verdict never occurred: {verdicts:?}");
}

impl Generator {
    fn happens(&mut self, percent: u8) -> bool {
        self.random.u8(..100) < percent
    }

    /// Returns two roots, the intermediates below them, and some of those renewed or signed by another CA.
    fn hierarchy(&mut self) -> Vec<Chain> {
        let mut all = Vec::<Chain>::new();
        for number in 0..7 {
            let above =
                if number < 2 { Vec::new() } else { self.random.choice(&all).unwrap().clone() };
            // Namesakes have different keys.
            let name = if self.happens(15) { "namesake".to_owned() } else { format!("ca{number}") };
            let own = Issued::new(self.restricted(ca(&name)), above.first());
            all.push([vec![own], above].concat());
        }
        for _ in 0..2 {
            let old = self.random.choice(&all).unwrap().clone();
            let above = if self.happens(30) { all[0].clone() } else { old[1..].to_vec() };
            let mut fields = self.restricted(ca(""));
            fields.distinguished_name = old[0].fields.distinguished_name.clone();
            all.push(
                [vec![Issued::for_key(fields, old[0].key.clone(), above.first())], above].concat(),
            );
        }
        all
    }

    fn restricted(&mut self, mut fields: CertificateParams) -> CertificateParams {
        let domain = |name: &str| vec![GeneralSubtree::DnsName(name.to_owned())];
        let range = |first| {
            vec![GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([first, 0, 0, 0], 8))]
        };
        let constraints = |permitted_subtrees, excluded_subtrees| {
            Some(NameConstraints { permitted_subtrees, excluded_subtrees })
        };
        match self.random.u8(..40) {
            0 | 1 => fields.is_ca = IsCa::Ca(BasicConstraints::Constrained(self.random.u8(..2))),
            2 => fields.is_ca = IsCa::ExplicitNoCa,
            3 => fields.key_usages = vec![KeyUsagePurpose::CrlSign],
            4..8 => fields.key_usages = vec![KeyUsagePurpose::KeyCertSign],
            8 => fields.name_constraints = constraints(domain("a.test"), Vec::new()),
            9 => fields.name_constraints = constraints(domain(".a.test"), Vec::new()),
            10 => fields.name_constraints = constraints(Vec::new(), domain("b.test")),
            11 => fields.name_constraints = constraints(range(127), Vec::new()),
            12 => fields.name_constraints = constraints(range(10), Vec::new()),
            _ => {}
        }
        self.with_usages_and_dates(fields)
    }

    fn with_usages_and_dates(&mut self, mut fields: CertificateParams) -> CertificateParams {
        use ExtendedKeyUsagePurpose::{Any, ClientAuth, CodeSigning, ServerAuth};
        fields.extended_key_usages = match self.random.u8(..30) {
            0 => vec![ServerAuth],
            1 => vec![CodeSigning],
            2 => vec![Any],
            3..6 => vec![ClientAuth],
            6..10 => vec![ServerAuth, ClientAuth],
            _ => Vec::new(),
        };
        match self.random.u8(..30) {
            0 | 1 => dated(fields, self.now - 9 * DAY, self.now - DAY),
            2 => dated(fields, self.now + DAY, self.now + 9 * DAY),
            _ => fields,
        }
    }

    /// Returns a certificate with what it is sent with: its chain or a part of it, and perhaps other CAs, in any order.
    fn caller(&mut self, cas: &[Chain]) -> Chain {
        let chain = self.random.choice(cas).unwrap();
        let name =
            self.random.choice(["a.test", "x.a.test", "xa.test", "b.test", "*.a.test"]).unwrap();
        let names = if self.happens(80) { vec![name, OWN_ADDRESS] } else { vec![OWN_ADDRESS] };
        let fields = leaf(self.random.choice(["one", "other"]).unwrap(), &names);
        let own = Issued::new(self.with_usages_and_dates(fields), chain.first());

        let mut sent: Chain = chain.iter().filter(|_| self.happens(85)).cloned().collect();
        sent.extend(cas.iter().filter(|_| self.happens(15)).map(|other| other[0].clone()));
        self.random.shuffle(&mut sent);
        [vec![own], sent].concat()
    }
}

impl Server {
    fn start(program: &Program, generator: &mut Generator, cas: &[Chain]) -> Self {
        let (network, folder) = (Network::free(), tempfile::tempdir().unwrap());
        let address = format!("{network}.1");
        let own_ca = Issued::new(ca("own"), None);
        let control = Issued::new(leaf("one", &[&address, OWN_ADDRESS, "x.a.test"]), Some(&own_ca));

        let (mut values, mut facts) = (SettingValues::new(), HostFacts::default());
        facts.readiness.time = Some(generator.now);
        let mut set = |name: &str, value: &str| {
            values.insert(SettingName::from_variable(name), value.to_owned());
        };
        for side in TlsSide::BOTH {
            let mut trusted = vec![&own_ca];
            trusted.extend(cas.iter().filter(|_| generator.happens(35)).map(|chain| &chain[0]));
            let files = [
                ("CERT_FILE", control.pem.clone()),
                ("KEY_FILE", control.key.serialize_pem()),
                ("TRUSTED_CA_FILE", bundle(&trusted)),
            ];
            for (ending, content) in files {
                let path = folder.path().join(side.variable(ending)).display().to_string();
                fs::write(&path, content).unwrap();
                set(&side.variable(ending), &path);
                if ending == "TRUSTED_CA_FILE" {
                    facts.readiness.files.insert(path, FileState::Certificate(parsed(&trusted)));
                }
            }
            if generator.happens(30) {
                let setting = generator.random.choice(side.name_settings()).unwrap();
                set(setting, if setting.ends_with("_CN") { "one" } else { "x.a.test" });
            }
        }

        let [clients, peers] = [2379, 2380].map(|port| format!("https://{address}:{port}"));
        let process = Command::new(program.path("etcd"))
            .envs(values.iter().map(|(name, value)| (name.as_str(), value)))
            .args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients])
            .args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers])
            .args(["--initial-cluster", &format!("default={peers}")])
            .current_dir(folder.path())
            .stderr(File::create(folder.path().join("log")).unwrap())
            .spawn()
            .unwrap();
        let log = folder.path().join("log");
        let mut server = Self {
            process,
            address,
            own_ca,
            control,
            values,
            facts,
            _folder: folder,
            _network: network,
        };
        while !server.accepts_control() {
            assert!(
                server.process.try_wait().unwrap().is_none(),
                "{}",
                fs::read_to_string(&log).unwrap()
            );
            thread::sleep(Duration::from_millis(50));
        }
        server
    }

    /// Asserts that etcd and the model agree about a caller, and names the model's verdict.
    fn compare(&self, side: TlsSide, caller: &[Issued], case: &str) -> &'static str {
        let shown = parsed(&Vec::from_iter(caller));
        let port = Port::on_host(side, &self.values, &self.facts, CaSource::Disk);
        let verdict = port.check(&shown, KeyPurpose::Client);
        assert_eq!(self.accepts(side, caller), verdict.is_ok(), "{case}, {side:?}: {verdict:?}");
        match verdict {
            Ok(()) => "accepted",
            Err(Rejection::Name(_)) => "name",
            Err(Rejection::Chain(ChainFault::Untrusted)) => "untrusted",
            Err(Rejection::Chain(ChainFault::Expired(_))) => "expired",
            Err(Rejection::Chain(ChainFault::NotYetValid(_))) => "not yet valid",
            Err(Rejection::Chain(ChainFault::LacksPurpose(..))) => "usage",
            Err(Rejection::Chain(ChainFault::MayNotSign(_))) => "may not sign",
            Err(Rejection::Chain(ChainFault::ForbidsName(..))) => "name constraint",
        }
    }

    fn accepts_control(&self) -> bool {
        TlsSide::BOTH
            .into_iter()
            .all(|side| self.accepts(side, std::slice::from_ref(&self.control)))
    }

    /// Whether a port answers a request. With TLS 1.3, only that shows whether it has accepted the certificate.
    fn accepts(&self, side: TlsSide, caller: &[Issued]) -> bool {
        let der = |it: &Issued| CertificateDer::from_pem_slice(it.pem.as_bytes()).unwrap();
        let key = PrivateKeyDer::try_from(caller[0].key.serialize_der()).unwrap();
        let identity =
            CertifiedKey::new(caller.iter().map(der).collect(), p521::signing_key(&key).unwrap());
        let mut roots = RootCertStore::empty();
        roots.add(der(&self.own_ca)).unwrap();
        let config = ClientConfig::builder_with_provider(Arc::new(p521::provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));

        let port = if side == TlsSide::Clients { 2379 } else { 2380 };
        let Ok(socket) = TcpStream::connect((self.address.as_str(), port)) else { return false };
        let name = self.address.clone().try_into().unwrap();
        let mut stream =
            StreamOwned::new(ClientConnection::new(Arc::new(config), name).unwrap(), socket);
        let mut status = [0; 12];
        stream.write_all(b"GET /version HTTP/1.1\r\nHost: etcd\r\n\r\n").is_ok()
            && stream.read_exact(&mut status).is_ok()
            && status.starts_with(b"HTTP/1.1 ")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}
