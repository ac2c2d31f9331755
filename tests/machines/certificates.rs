//! Certificates without a `tls` section: from http to https, a renewal, and a new CA.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_yaml::Value;
use support::{Order, Pki, Program};

use crate::bed::{self, address, folder, succeed};
use crate::cluster::{await_health, process, use_https, voters};
use crate::layouts::Layout;
use crate::operator::{self, TOPOLOGY, assert_no_changes, desk, etcdplan, plan};
use crate::writers::Writers;

const PAGE: &str = include_str!("certificates.md");

/// The directory of an etcd that is new enough to serve http and https on one port.
pub(crate) fn etcd() -> PathBuf {
    Program::release("3.5.").path("")
}

pub(crate) fn run(layout: &Layout) {
    begin_with_http(layout);
    let writers = Writers::start();
    operator::adopt();
    operator::edit(|topology| {
        let connect = topology["connect"].as_mapping_mut().unwrap();
        connect.retain(|key, _| key == "endpoints");
    });
    let pki = issue();
    let [https, renewal, rotation] =
        ["From http to https", "Renew certificates", "Rotate the CA"].map(blocks);

    // Each plan has two blocks, and the first block of a section brings the files.
    follow(&https[..1]);
    is_too_early(&[&https[1], &https[3].replace("connect:", "unused:")], "runs without");
    follow(&https[1..3]);
    give_clients(&pki, "ca1.crt", "client.crt");
    follow(&https[3..5]);
    assert!(serves_http(1));
    use_https(true);
    follow(&https[5..]);
    assert!(!serves_http(1) && !serves_http(2) && !serves_http(3));
    assert_no_changes();

    let (status, before) = (format!("status -f {TOPOLOGY}"), [1, 2, 3].map(process));
    etcdplan(&status, 0).mentions(&["peer certificate of h1, h2, h3 expires on", "in 20 days"]);
    follow(&renewal);
    assert!(!etcdplan(&status, 0).all.contains("W0360"));
    assert_eq!([1, 2, 3].map(process), before);

    follow(&rotation[..1]);
    is_too_early(&[&rotation[3].replace("connect:", "unused:")], "lacks CN=ca2");
    give_clients(&pki, "both.crt", "client.crt");
    follow(&rotation[1..3]);
    give_clients(&pki, "both.crt", "client.ca2.crt");
    follow(&rotation[3..]);
    give_clients(&pki, "ca2.crt", "client.ca2.crt");
    assert_no_changes();
    etcdplan(&format!("{status} --cert pki/client.crt"), 1).mentions(&["E0417"]);
    assert_eq!(voters(1), [1, 2, 3]);
    writers.verify(&[1, 2, 3]);
}

/// Puts a cluster without TLS in the place of the bed's.
fn begin_with_http(layout: &Layout) {
    use_https(false);
    for host in 1..=3 {
        bed::run(host, &format!("systemctl stop etcd; rm -r {}/member", layout.data_dir));
        layout.edit(host, |text| {
            let kept = text.lines().filter(|it| !it.contains("_FILE=") && !it.contains("_AUTH="));
            kept.map(|line| line.replace("https:", "http:") + "\n").collect()
        });
    }
    (1..=3).for_each(|host| drop(bed::run(host, "systemctl start --no-block etcd")));
    (1..=3).for_each(await_health);
}

/// The files that the page expects in `pki/`.
fn issue() -> Pki {
    let pki = Pki::new(&desk().join("pki"));
    for ca in ["ca1", "ca2"] {
        pki.issue(ca, Order::ca(ca));
    }
    // The writers keep their key, so that it always fits their certificate.
    fs::copy(folder().join("client.key"), pki.file("client.key")).unwrap();
    pki.issue("client", Order::signed("client", "ca1", ""));
    pki.issue("client.ca2", Order::signed("client", "ca2", ""));
    for host in [1, 2, 3].map(address) {
        let names = format!("subjectAltName=IP:{host},IP:127.0.0.1");
        let order = Order::signed(&host, "ca1", &names);
        pki.issue(&host, Order { days: (-9, 20), ..order });
        pki.issue(&format!("{host}.renewed"), order);
        pki.issue(&format!("{host}.ca2"), Order { ca: Some("ca2"), ..order });
    }
    pki
}

/// Replaces the files of the writers, which read them at each new connection.
fn give_clients(pki: &Pki, ca: &str, certificate: &str) {
    for (from, to) in [(ca, "ca.crt"), (certificate, "client.crt")] {
        fs::copy(pki.file(from), folder().join("new")).unwrap();
        fs::rename(folder().join("new"), folder().join(to)).unwrap();
    }
}

/// The code blocks of a section, with the names and addresses of the bed.
fn blocks(heading: &str) -> Vec<String> {
    let section = PAGE.split("\n## ").find(|it| it.starts_with(heading)).unwrap();
    let mut text = section.replace("192.0.2.", "10.77.0.").replace("prod-eu.yaml", TOPOLOGY);
    for host in 1..=3 {
        text = text.replace(&format!("infra{}", host - 1), &format!("h{host}"));
    }
    text.split("```").skip(1).step_by(2).map(str::to_owned).collect()
}

fn follow(blocks: &[String]) {
    for block in blocks {
        let Some(script) = block.strip_prefix("sh\n") else {
            set_keys(block);
            continue;
        };
        let (own, others): (Vec<_>, Vec<_>) =
            script.lines().partition(|it| it.starts_with("etcdplan "));
        let put = PAGE.lines().find(|line| line.starts_with("put()")).unwrap();
        let ssh = r#"ssh() { command ssh -F "$HOSTS/ssh/config" -o ControlMaster=no "$@"; }"#;
        let script = [ssh, put, &others.join("\n")].join("\n");
        succeed(Command::new("bash").args(["-ec", &script]).current_dir(desk()));
        for line in own {
            let line = line.replace("etcdplan ", "").replace("apply", "apply --yes");
            let output = etcdplan(&line, 0);
            assert!(!output.all.contains("No changes."), "{line}");
        }
    }
}

/// These edits, made at once and ahead of their turn, are refused.
fn is_too_early(edits: &[&str], cause: &str) {
    let before = operator::topology();
    for block in edits {
        set_keys(block);
    }
    operator::edit(|topology| drop(topology.as_mapping_mut().unwrap().remove("unused")));
    plan("--refresh --allow-outage", 3).mentions(&["E0522", cause]);
    operator::edit(|topology| *topology = before);
}

fn set_keys(block: &str) {
    let keys = serde_yaml::from_str(block.strip_prefix("yaml\n").unwrap()).unwrap();
    operator::edit(|topology| merge(topology, keys));
}

/// Members are matched by name. Any other list is replaced.
fn merge(into: &mut Value, from: Value) {
    match from {
        Value::Mapping(keys) => keys.into_iter().for_each(|(key, it)| merge(&mut into[&key], it)),
        Value::Sequence(members) if members[0].is_mapping() => {
            for member in members {
                let mut entries = into.as_sequence_mut().unwrap().iter_mut();
                merge(entries.find(|it| it["name"] == member["name"]).unwrap(), member);
            }
        }
        other => *into = other,
    }
}

fn serves_http(host: usize) -> bool {
    let mut curl = Command::new("curl");
    curl.args(["--disable", "--fail", "--noproxy", "*", "--max-time", "20"]);
    curl.arg(format!("http://{}:2379/version", address(host))).output().unwrap().status.success()
}
