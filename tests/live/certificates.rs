//! Certificates on real servers: which ones connect, when they are warned of, and which restarts they forbid.

use std::fs;
use std::net::TcpListener;

use etcdplan::internal::{Cluster, Settings};
use serde_json::Value;
use support::{Order, Pki, Program, Servers, Tls};
use tempfile::TempDir;

use crate::changes::Stage;
use crate::endpoints::refusal;
use crate::settings;

/// One server that trusts the CAs `p256` and `p521`. It reads its own certificate at each handshake.
struct Server {
    servers: Servers,
    pki: Pki,
    /// The extension with its address.
    names: String,
}

impl Server {
    fn start(program: &Program) -> Self {
        let mut servers = Servers::start(program, 1, Some(Tls::MUTUAL), &[]);
        let pki = Pki::new(&servers.file("pki"));
        for name in ["p521", "big"] {
            pki.key(name, "P-521");
        }
        for ca in ["p256", "p521"] {
            pki.issue(ca, Order::ca(ca));
        }
        pki.issue("client", Order::signed("client", "p256", ""));
        pki.run("cat p256.crt p521.crt >../ca.crt");
        servers.restart_until_ready(1);
        let names = format!("subjectAltName=IP:{}", servers.address(1));
        Self { servers, pki, names }
    }

    fn show(&self, order: Order<'_>) {
        self.pki.issue("shown", order);
        self.pki.run(&format!("cp shown.crt ../server.crt; cp {}.key ../server.key", order.key));
    }

    fn settings(&self, ca: &str, certificate: &str, key: &str) -> Settings {
        let file = |name: &str, ending| Some(self.pki.file(&format!("{name}.{ending}")));
        let (ca_file, cert_file) = (file(ca, "crt"), file(certificate, "crt"));
        Settings { ca_file, cert_file, key_file: file(key, "key"), ..settings(&self.servers) }
    }

    fn trusting(&self, ca: &str) -> Settings {
        self.settings(ca, "client", "client")
    }
}

async fn connects(settings: Settings) {
    assert_eq!(Cluster::new(settings).unwrap().look().await.unwrap().members.len(), 1);
}

async fn is_rejected(settings: Settings, cause: &str) {
    let found = refusal(&settings).await.to_string();
    assert!(found.contains(cause), "{cause}: {found}");
}

#[tokio::test]
#[ignore = "long"]
async fn a_server_is_verified_on_every_path() {
    for program in Program::all() {
        let server = Server::start(&program);
        let marked = format!("{}\nbasicConstraints=CA:TRUE", server.names);
        let itself = Order { extensions: &marked, ..Order::ca("small") };
        let paths = [
            ("shown", itself),
            ("shown", Order { key: "big", ..itself }),
            ("p256", Order::signed("big", "p256", &server.names)),
            ("p521", Order::signed("small", "p521", &server.names)),
        ];
        for (ca, good) in paths {
            server.show(good);
            connects(server.trusting(ca)).await;
            let elsewhere = good.extensions.replace("IP:127.", "IP:126.");
            let for_clients = format!("{}\nextendedKeyUsage=clientAuth", good.extensions);
            for (bad, cause) in [
                (Order { days: (-9, -2), ..good }, "it expired at 20"),
                (Order { days: (2, 9), ..good }, "it is not valid before 20"),
                (Order { extensions: &elsewhere, ..good }, "is for a different name"),
                (Order { extensions: &for_clients, ..good }, "is not for servers"),
            ] {
                server.show(bad);
                is_rejected(server.trusting(ca), cause).await;
            }
        }

        // Each hash of a CA on P-521, and another CA of the same name.
        server.pki.run("openssl ecparam -name secp521r1 -genkey -out other.key");
        server.pki.run(
            "openssl req -config /dev/null -x509 -key other.key -subj /CN=p521 -out other.crt",
        );
        for hash in ["sha256", "sha384", "sha512"] {
            server.show(Order { hash, ..Order::signed("big", "p521", &server.names) });
            connects(server.trusting("p521")).await;
            is_rejected(server.trusting("other"), "has a signature that does not match").await;
        }
        server.show(Order { hash: "sha512", ..Order::signed("small", "p256", &server.names) });
        is_rejected(server.trusting("p256"), "is signed with an unsupported algorithm").await;

        // A self-signed certificate with the same name and address is not the one in the CA file.
        server.pki.issue("named", itself);
        server.pki.run("rm small.key");
        server.show(itself);
        is_rejected(server.trusting("named"), "is marked as a CA, and is not in the CA file").await;
        server.show(Order { extensions: &server.names, ..itself });
        is_rejected(server.trusting("named"), "has a signature that does not match").await;
        connects(server.trusting("shown")).await;

        version_1(&server.pki, "small");
        server.pki.run("cp v1.crt ../server.crt");
        is_rejected(server.trusting("p256"), "is of X.509 version 1").await;
        server.show(Order::signed("small", "p256", &server.names));
        server.pki.run("cp big.key ../server.key");
        is_rejected(server.trusting("p256"), "shows no certificate").await;
        server.pki.run("cp small.key ../server.key");
        connects(server.trusting("p256")).await;
    }
}

#[tokio::test]
#[ignore = "long"]
async fn clients_that_etcdctl_takes() {
    for program in Program::all() {
        let server = Server::start(&program);
        let (pki, with) = (&server.pki, |name, key| server.settings("p256", name, key));
        server.show(Order::signed("small", "p256", &server.names));
        version_1(pki, "client");
        connects(with("v1", "client")).await;
        assert_eq!(Cluster::new(with("v1", "small")).unwrap_err().code, "E0452");

        pki.issue("big", Order::signed("big", "p521", ""));
        pki.run("openssl ec -in big.key -out sec1.key");
        connects(with("big", "big")).await;
        connects(with("big", "sec1")).await;
        assert_eq!(Cluster::new(with("big", "p521")).unwrap_err().code, "E0452");

        let good = Order::signed("client", "p256", "");
        pki.issue("stranger", Order::ca("stranger"));
        for (bad, cause) in [
            (Order { days: (-9, -2), ..good }, "it expired at 20"),
            (Order { days: (2, 9), ..good }, "it is not valid before 20"),
            (Order { extensions: "extendedKeyUsage=serverAuth", ..good }, "without clientAuth"),
            (Order { ca: Some("stranger"), ..good }, "it is signed by `CN=stranger`"),
        ] {
            pki.issue("bad", bad);
            is_rejected(with("bad", "client"), cause).await;
        }

        pki.run(
            "openssl pkey -in client.key -aes128 -passout pass:word -out pkcs8.key
            openssl ec -in client.key -aes128 -passout pass:word -out older.key
            openssl pkey -in older.key -passin pass:word -out opened.key
            openssl genrsa -out short.key 1024
            cp client.crt swapped.key",
        );
        for (key, cause) in [
            ("pkcs8", "is encrypted"),
            ("older", "is encrypted"),
            ("short", "is of an unsupported kind or size"),
            ("swapped", "it has a certificate, and no key"),
        ] {
            let found = Cluster::new(with("client", key)).unwrap_err().to_string();
            assert!(found.contains(cause), "{found}");
        }
        connects(with("client", "opened")).await;
    }
}

/// Writes `v1.crt`. OpenSSL up to 3.1 writes version 1 by default, and later ones have a flag for it.
fn version_1(pki: &Pki, key: &str) {
    let signer = "-CA p256.crt -CAkey p256.key -out v1.crt";
    let request = format!("openssl req -config /dev/null -key {key}.key -subj /CN={key}");
    pki.run(&format!("{request} -x509v1 {signer} || {request} -new | openssl x509 -req {signer}"));
    assert!(pki.run("openssl x509 -in v1.crt -noout -text").contains("Version: 1"));
}

/// m2 to m4 with the driver `process`. Each shows `mN.crt` to clients, and `peerN.crt` to peers.
fn cluster(program: &Program) -> (Stage, Pki) {
    let mut servers = Servers::start(program, 1, None, &[]);
    servers.kill(1);
    let stage = Stage { servers, folder: TempDir::new().unwrap() };
    let pki = Pki::new(&stage.folder.path().join("pki"));
    pki.issue("ca", Order::ca("ca"));
    pki.issue("client", Order::signed("client", "ca", ""));
    stage.write("m2 m3 m4");
    let file = stage.folder.path().join("test.yaml");
    let text = fs::read_to_string(&file).unwrap().replace("http:", "https:");
    let mut topology: serde_yaml::Value = serde_yaml::from_str(&text).unwrap();
    for (key, name) in [("caFile", "ca.crt"), ("certFile", "client.crt"), ("keyFile", "client.key")]
    {
        topology["connect"][key] = format!("pki/{name}").into();
    }
    for i in 2..=4 {
        issue(&stage, &pki, i, &format!("m{i}"), 900);
        pki.run(&format!("cp m{i}.crt peer{i}.crt; cp m{i}.key peer{i}.key"));
        for (side, name) in [("ETCD", format!("m{i}")), ("ETCD_PEER", format!("peer{i}"))] {
            let files = [("CERT", format!("{name}.crt")), ("KEY", format!("{name}.key"))];
            for (what, file) in files.into_iter().chain([("TRUSTED_CA", "ca.crt".to_owned())]) {
                topology["members"][i - 2]["host"]["env"][format!("{side}_{what}_FILE")] =
                    pki.file(&file).to_str().unwrap().into();
            }
        }
    }
    fs::write(file, serde_yaml::to_string(&topology).unwrap()).unwrap();
    stage.run("apply -f test.yaml --bootstrap --yes", 0);
    (stage, pki)
}

/// Writes a certificate for a member's key, which expires in so many days.
fn issue(stage: &Stage, pki: &Pki, member: usize, name: &str, days: i32) {
    let key = format!("m{member}");
    // A member also checks the address that a peer connects from.
    let names = format!("subjectAltName=IP:{},IP:127.0.0.1", stage.servers.address(member));
    pki.issue(name, Order { days: (-9, days), ..Order::signed(&key, "ca", &names) });
}

#[track_caller]
fn assert_has(told: &str, words: &[&str]) {
    let line = told.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.iter().all(|it| line.contains(it)), "{words:?}: {told}");
}

#[test]
#[ignore = "long"]
fn certificates_are_warned_of_and_forbid_restarts() {
    let (stage, pki) = cluster(&Program::all().pop().unwrap());
    let (status, restart) = ("status -f test.yaml", "apply -f test.yaml --yes --restart");
    issue(&stage, &pki, 2, "m2", 30);
    assert!(!stage.run(status, 0).contains("W036"));

    issue(&stage, &pki, 2, "m2", 29);
    issue(&stage, &pki, 3, "peer3", 5);
    pki.issue("client", Order { days: (-9, 1), ..Order::signed("client", "ca", "") });
    pki.issue("ca", Order { days: (-9, 12), ..Order::ca("ca") });
    // A CA that has signed nothing does not count.
    pki.issue("unused", Order { days: (-9, -2), ..Order::ca("unused") });
    pki.run("cat unused.crt >>ca.crt");
    let end =
        pki.run("date -u +%F -d \"$(openssl x509 -in peer3.crt -noout -enddate | cut -d= -f2)\"");
    let peer = format!("the peer certificate of m3 expires on {}, in 5 days", end.trim());
    let all = [
        &peer,
        "the server certificate of m2 exp",
        "in 29 days",
        "client certificate exp",
        "in 12 days",
    ];
    for command in [status, "plan -f test.yaml"] {
        let told = stage.run(command, 0);
        assert_has(&told, &all);
        assert_eq!(told.matches("W036").count(), 4, "{told}");
    }
    let json: Value =
        serde_json::from_str(&stage.run(&format!("{status} --format json"), 0)).unwrap();
    let listed = json["certificates"].as_array().unwrap();
    let of_m3 = listed.iter().find(|it| it["kind"] == "peer" && it["member"] == "m3").unwrap();
    assert!(
        listed.len() == 8 && of_m3["daysLeft"] == 5 && json["warnings"][3].is_object(),
        "{json}"
    );
    let metrics = stage.run(&format!("{status} --format prometheus"), 0);
    assert_eq!(metrics.matches("\netcdplan_certificate_expiry_timestamp_seconds{").count(), 8);

    // Open connections keep the cluster working, and neither m3 nor any other member may restart.
    stage.run("plan -f test.yaml --restart m2 -o saved.json", 0);
    issue(&stage, &pki, 3, "peer3", -2);
    assert_has(&stage.run(status, 0), &["the peer certificate of m3 expired on"]);
    for command in [&format!("{restart} m2"), &format!("{restart} m3"), "apply saved.json --yes"] {
        assert_has(&stage.run(command, 3), &["would not be able to rejoin", "m3:", "expired at"]);
    }

    // A restart onto a renewed file goes through.
    issue(&stage, &pki, 3, "renewed", 900);
    pki.run("sed -i s/peer3.crt/renewed.crt/ ../test.yaml");
    stage.run(&format!("{restart} m3"), 0);

    // A renewed certificate without its key.
    pki.run("cp m2.key peer4.key");
    assert_has(&stage.run(status, 0), &["m4 shows no certificate to its peers"]);
    assert_has(&stage.run(&format!("{restart} m4"), 3), &["m4 would not be able to rejoin"]);
    pki.run("cp m4.key peer4.key");
    stage.run("plan -f test.yaml --restart all", 0);
}

#[test]
#[ignore = "long"]
fn a_peer_port_that_shows_nothing_is_said() {
    let stage = Stage {
        servers: Servers::start(&Program::all().pop().unwrap(), 1, None, &[]),
        folder: TempDir::new().unwrap(),
    };
    // The kernel accepts the connection, and nobody answers.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}", silent.local_addr().unwrap());
    let list = stage.servers.etcdctl(&["member", "list"]);
    stage.servers.etcdctl(&[
        "member",
        "update",
        list.split(',').next().unwrap(),
        "--peer-urls",
        &url,
    ]);
    stage.run(&format!("adopt --endpoints {} -o test.yaml", stage.servers.client_url(1)), 0);
    assert!(!stage.run("plan -f test.yaml", 0).contains("W0363"));
    let told = stage.run("plan -f test.yaml --restart m1 --allow-outage", 0);
    assert_has(&told, &["the peer certificates were not checked", &url]);
}

#[test]
#[ignore = "long"]
fn a_renewal_without_a_name_or_usage_is_found_before_a_restart() {
    let (stage, pki) = cluster(&Program::all().pop().unwrap());
    let (status, restart) = ("status -f test.yaml", "apply -f test.yaml --yes --restart m3");
    let only =
        |usage| format!("subjectAltName=IP:{}\nextendedKeyUsage={usage}", stage.servers.address(3));
    for (extensions, words) in [
        ("subjectAltName=IP:127.0.0.1".to_owned(), "m3 is not for the host"),
        (only("clientAuth"), "m3 lacks the usage serverAuth"),
        (only("serverAuth"), "m3 lacks the usage clientAuth"),
    ] {
        pki.issue("peer3", Order::signed("m3", "ca", &extensions));
        assert_has(&stage.run(status, 0), &["W0364", words]);
        assert_has(&stage.run(restart, 3), &["E0360", words]);
    }
    pki.run(r"sed -i '/PEER_.*peer3/{p; s/PEER_/PEER_CLIENT_/; s/peer3\./m3./}' ../test.yaml");
    assert!(!stage.run(status, 0).contains("W0364"));
    stage.run("plan -f test.yaml --restart m3", 0);
}
