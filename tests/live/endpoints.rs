//! Unusable endpoints and how they are reported.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use etcdplan::internal::{Cluster, Finding, Settings, Urls};
use support::{Order, Pki, Program, Relay, Servers, Tls};

use crate::changes::Stage;
use crate::{PATIENCE, connect, settings, until};

/// The first finding of a failed look.
pub(crate) async fn refusal(settings: &Settings) -> Finding {
    Cluster::new(settings.clone()).unwrap().look().await.unwrap_err().remove(0)
}

fn at(url: impl Into<String>, settings: &Settings) -> Settings {
    Settings { endpoints: Urls::observed(&[url.into()]), ..settings.clone() }
}

/// Starts a server that answers every connection with `words`.
fn server(words: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let _ = client.read(&mut [0; 1024]);
            let _ = client.write_all(words.as_bytes());
        }
    });
    address.to_string()
}

#[tokio::test]
async fn what_stands_in_the_way() {
    for program in Program::all() {
        let start = |tls| Servers::start(&program, 1, tls, &[]);
        let plain = start(None);
        let mutual = start(Some(Tls::MUTUAL));
        let expired = start(Some(Tls { until: 2020, ..Tls::SERVER }));
        let misnamed = start(Some(Tls { server: Some("etcd.example.com"), ..Tls::SERVER }));
        let none = Settings::default();
        let known = settings(&mutual);
        let stranger = Settings { ca_file: known.ca_file.clone(), ..settings(&expired) };
        let anonymous = Settings { cert_file: None, key_file: None, ..known.clone() };
        let web = server("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n");
        let shell = server("SSH-2.0-OpenSSH_9.2p1\r\n");
        // The TLS alert that a Go server sends if the client offers none of its cipher suites.
        let picky = server("\x15\x03\x03\x00\x02\x02\x28");
        let with_http = mutual.client_url(1).replace("https", "http");
        let with_https = plain.client_url(1).replace("http", "https");
        let cases = [
            (at("http://127.0.0.1:1", &none), "E0402", "Connection refused"),
            (at("http://no-such-host.invalid:2379", &none), "E0402", "failed to lookup address"),
            (at(format!("http://{web}"), &none), "E0409", "is not an etcd server"),
            (at(format!("http://{shell}"), &none), "E0409", "is not an etcd server"),
            (at(format!("https://{shell}"), &known), "E0418", "does not speak https"),
            (at(with_https, &known), "E0418", "does not speak https"),
            (at(format!("https://{picky}"), &known), "E0414", "no TLS settings in common"),
            (at(with_http, &none), "E0419", "speaks https"),
            (at(mutual.client_url(1), &none), "E0414", "signed by an unknown authority"),
            (settings(&expired), "E0414", "is not valid now"),
            (settings(&misnamed), "E0414", "is for a different name"),
            (anonymous, "E0417", "requires a client certificate"),
            (
                at(mutual.client_url(1), &stranger),
                "E0417",
                "does not accept your client certificate",
            ),
        ];
        for (settings, code, words) in cases {
            let found = refusal(&settings).await;
            assert!(
                found.code == code && found.to_string().contains(words),
                "{code} {words}: {found}"
            );
        }
    }
}

#[tokio::test]
async fn a_server_that_never_answers() {
    // The kernel accepts the connection.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let findings = Cluster::new(at(url, &Settings::default())).unwrap().look().await.unwrap_err();
    assert_eq!(findings[0].code, "E0402");
    assert!(findings[0].to_string().contains("no answer within 3s"), "{}", findings[0]);
}

/// A socket whose queue of connections is full drops new ones, as a host that is switched off does.
#[tokio::test]
async fn a_host_that_accepts_no_connection_gets_one_second() {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let _queued = TcpStream::connect(address).unwrap();
    let cluster = Cluster::new(at(format!("http://{address}"), &Settings::default())).unwrap();
    let findings = cluster.look().await.unwrap_err();
    assert!(findings[0].to_string().contains("no answer within 1s"), "{}", findings[0]);
}

/// Three round trips of 400 ms pass before the first answer.
#[tokio::test]
async fn a_slow_link_is_no_outage() {
    let servers = Servers::start(&Program::all().pop().unwrap(), 1, Some(Tls::MUTUAL), &[]);
    let door = format!("{}:2379", servers.address(9));
    let relay = Relay::open(&door, &format!("{}:2379", servers.address(1)));
    relay.delay_connections(Duration::from_millis(1200));
    let cluster = Cluster::new(at(format!("https://{door}"), &settings(&servers))).unwrap();
    assert_eq!(crate::notation(&cluster.look().await.unwrap()), "voters=(m1)");
}

#[test]
fn a_socket_among_the_client_urls_is_adopted_and_kept() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2");
    let (file, url) = (stage.folder.path().join("test.yaml"), stage.servers.client_url(2));
    let with_socket = format!("clientURLs: [\"{url}\", \"unix://etcd.sock:0\"]");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace(&format!("clientURLs: [\"{url}\"]"), &with_socket)).unwrap();
    stage.run("apply -f test.yaml --yes --allow-outage", 0);
    let home = stage.folder.path().join("hosts/m2").join(stage.servers.address(2));
    assert!(home.join("etcd.sock:0").exists());
    assert!(!stage.run(&format!("adopt --endpoints {url} -o adopted.yaml"), 0).contains("Warning"));
    stage.run("plan -f adopted.yaml --detailed-exitcode", 0);
}

#[test]
fn a_process_at_the_place_of_a_new_member_is_named() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2");
    stage.write("m2 m3");
    let process = TcpListener::bind((stage.servers.address(3), 2380)).unwrap();
    let told = stage.run("plan -f test.yaml", 0);
    assert!(told.contains("W0542") && told.contains(&stage.servers.peer_url(3)), "{told}");
    drop(process);
    assert!(!stage.run("plan -f test.yaml", 0).contains("W0542"));
}

#[tokio::test]
async fn a_user_without_a_role_is_told_that_the_metrics_are_elsewhere() {
    // Other releases give every user the status, and Debian will not always have this one.
    let program = Program::all().pop().unwrap();
    if !program.meets("etcd 3.5.30", |program| program.version == "3.5.30") {
        return;
    }
    let network = support::Network::free();
    let flags = ["--listen-client-http-urls", &format!("http://{network}.1:2382")];
    let mut servers = Servers::start(&program, 1, None, &flags);
    servers.enable_users();
    let cluster = Cluster::new(crate::log_in("plain", settings(&servers))).unwrap();
    let findings = cluster.look().await.unwrap_err();
    assert!(findings[0].to_string().contains("`/metrics`"), "{}", findings[0]);
}

#[tokio::test]
async fn a_grpc_proxy_is_no_member() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        let address = format!("{}:2379", servers.address(9));
        let mut proxy = Command::new(program.path("etcd"));
        proxy.args(["grpc-proxy", "start", "--endpoints", &servers.client_url(1)]);
        // The proxy of 3.5 connects to the URL that it advertises, and exits after five seconds if that fails.
        proxy.args(["--advertise-client-url", &address]);
        let log = servers.file("proxy.log");
        proxy
            .args(["--listen-addr", &address])
            .stdout(Stdio::null())
            .stderr(fs::File::create(&log).unwrap());
        let mut proxy = proxy.spawn().unwrap();
        let settings = at(format!("http://{address}"), &Settings::default());
        // The proxy serves HTTP before it starts forwarding gRPC calls.
        let began = Instant::now();
        let mut found = refusal(&settings).await.to_string();
        while !found.contains("it is a gRPC proxy") && began.elapsed() < PATIENCE {
            found = refusal(&settings).await.to_string();
        }
        proxy.kill().unwrap();
        proxy.wait().unwrap();
        assert!(
            found.contains("it is a gRPC proxy"),
            "{found}\n{}",
            fs::read_to_string(log).unwrap()
        );
    }
}

/// Behind a service, the status and the metrics may come from different members.
#[tokio::test]
async fn a_service_in_front_of_the_members() {
    for program in Program::all() {
        let servers = Servers::start(&program, 3, None, &[]);
        let direct = until(&connect(&servers), "voters=(m1 m2 m3)").await;
        assert!(direct.members.iter().any(|member| member.started_at.is_some()), "{direct:?}");
        let service = service([1, 2, 3].map(|i| format!("{}:2379", servers.address(i))));
        for _ in 0..3 {
            let through = at(format!("http://{service}"), &Settings::default());
            let seen = Cluster::new(through).unwrap().look().await.unwrap();
            for (seen, direct) in seen.members.iter().zip(&direct.members) {
                assert!(seen.started_at.is_none_or(|it| Some(it) == direct.started_at), "{seen:?}");
            }
        }
    }
}

/// A round-robin proxy: each connection goes to the next member.
fn service(members: [String; 3]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for (member, client) in members.iter().cycle().zip(listener.incoming()) {
            let (client, server) = (client.unwrap(), TcpStream::connect(member).unwrap());
            let back = (server.try_clone().unwrap(), client.try_clone().unwrap());
            for (mut from, mut to) in [(client, server), back] {
                thread::spawn(move || {
                    let _ = io::copy(&mut from, &mut to);
                    let _ = to.shutdown(Shutdown::Both);
                });
            }
        }
    });
    address
}

#[tokio::test]
async fn a_revoked_certificate_is_named() {
    for program in Program::all() {
        let folder = tempfile::tempdir().unwrap();
        let pki = Pki::new(folder.path());
        pki.issue("ca", Order::ca("ca"));
        for name in ["old", "new"] {
            pki.issue(name, Order::signed(name, "ca", ""));
        }
        let ca = "openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key";
        pki.run(&format!(
            "{ca} -revoke old.crt -crl_reason superseded
             {ca} -gencrl -crldays 9 | openssl crl -outform DER -out ca.crl"
        ));
        let list = format!("--client-crl-file={}", pki.file("ca.crl").display());
        let mut servers = Servers::start(&program, 1, Some(Tls::MUTUAL), &[&list]);
        let trusted = [servers.file("ca.crt"), pki.file("ca.crt")].map(|it| fs::read(it).unwrap());
        fs::write(servers.file("ca.crt"), trusted.concat()).unwrap();
        servers.restart_until_ready(1);
        let with = |name: &str| Settings {
            cert_file: Some(pki.file(&format!("{name}.crt"))),
            key_file: Some(pki.file(&format!("{name}.key"))),
            ..settings(&servers)
        };
        until(&Cluster::new(with("new")).unwrap(), "voters=(m1)").await;
        let said = refusal(&with("old")).await.to_string();
        assert!(said.contains("revoked") && !said.contains("recover"), "{said}");
    }
}
