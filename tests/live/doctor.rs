//! `doctor` on real servers: what it counts, what it shows, and what a user without `root` gets.

mod causes;

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use etcd_client::{Client, GetOptions, PutOptions, Txn, TxnOp};
use serde_json::Value;
use support::{PASSWORD, Program, Servers, Tls};

use crate::writers::connect;

/// Runs etcdplan in the folder of the servers. Returns its exit code and standard output.
fn run(servers: &Servers, line: &str) -> (i32, String) {
    let mut etcdplan = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    etcdplan.args(line.split_whitespace()).current_dir(servers.file(""));
    etcdplan.env("ETCDPLAN_ENDPOINTS", servers.client_url(1)).env("ETCDPLAN_PASSWORD", PASSWORD);
    let output = etcdplan.env("XDG_STATE_HOME", servers.file("")).output().unwrap();
    let code = output.status.code().unwrap();
    assert!([0, 3].contains(&code), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    (code, String::from_utf8(output.stdout).unwrap())
}

fn doctor(servers: &Servers, flags: &str) -> Value {
    let (code, json) = run(servers, &format!("doctor --format json {flags}"));
    let document: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(code == 3, !messages(&document["findings"]).is_empty());
    document
}

fn messages(findings: &Value) -> Vec<&str> {
    findings
        .as_array()
        .unwrap()
        .iter()
        .map(|finding| finding["message"].as_str().unwrap())
        .collect()
}

/// Writes values of this size, a hundred in each transaction.
async fn put_all(client: &mut Client, keys: impl Iterator<Item = String>, size: usize) {
    let puts: Vec<_> = keys.map(|key| TxnOp::put(key, vec![7; size], None)).collect();
    for some in puts.chunks(100) {
        client.txn(Txn::new().and_then(some)).await.unwrap();
    }
}

const SECRET: &str = "a-value-that-is-never-shown";
const ODD_KEY: &[u8] = b"/odd/<script>`\x1b[2J\xff";

/// Keys with history, deletions and leases, before and after a compaction.
async fn fill(client: &mut Client) {
    put_all(client, (0..500).map(|n| format!("/app/jobs/{n}/state")), 100).await;
    put_all(client, (0..300).map(|n| format!("session:{n}")), 10).await;
    client.delete("/app/jobs/7/state", None).await.unwrap();
    let revision = client.put("/app/hot", SECRET, None).await.unwrap().header().unwrap().revision();
    client
        .compact(revision, Some(etcd_client::CompactionOptions::new().with_physical()))
        .await
        .unwrap();
    for _ in 0..40 {
        client.put("/app/hot", SECRET, None).await.unwrap();
    }
    client.delete("/app/jobs/8/state", None).await.unwrap();
    let lease = client.lease_grant(3600, None).await.unwrap().id();
    client.lease_grant(3600, None).await.unwrap();
    client
        .put(ODD_KEY, SECRET.repeat(1000), Some(PutOptions::new().with_lease(lease)))
        .await
        .unwrap();
}

#[tokio::test]
async fn the_counts_are_those_of_etcd_and_no_value_is_shown() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        let mut client = connect(&servers.client_url(1)).await.unwrap();
        fill(&mut client).await;
        let keys = doctor(&servers, "--window 1s")["keyspace"].take();
        assert_eq!(
            (&keys["total"]["keys"], &keys["total"]["historyRevisions"]),
            (&800.into(), &42.into())
        );
        assert_eq!((&keys["leases"], &keys["leasesWithoutKeys"]), (&2.into(), &1.into()));
        for prefix in keys["prefixes"].as_array().unwrap() {
            let name = prefix["name"].as_str().unwrap();
            let found = client.get(name, Some(GetOptions::new().with_prefix())).await.unwrap();
            let bytes: usize = found.kvs().iter().map(|it| it.key().len() + it.value().len()).sum();
            assert_eq!(
                (&prefix["keys"], &prefix["liveBytes"]),
                (&found.count().into(), &bytes.into()),
                "{name}"
            );
        }
        assert_eq!(keys["largestKeys"][0]["name"], r"/odd/<script>\x60\x1b[2J\xff");
        let rewritten = &keys["mostRewrittenKeys"][0];
        assert_eq!(
            (&rewritten["name"], &rewritten["historyRevisions"]),
            (&"/app/hot".into(), &40.into())
        );

        let (_, file) = run(&servers, "backup .");
        let offline = doctor(&servers, &format!("--backup {file}"))["keyspace"].take();
        assert_eq!((&offline["total"], &offline["prefixes"]), (&keys["total"], &keys["prefixes"]));
        for format in ["text", "json", "html"] {
            let (_, page) = run(&servers, &format!("doctor --backup {file} --format {format}"));
            assert!(page.contains("/app/jobs/") && page.contains("session:"), "{page}");
            assert!(!page.contains(SECRET) && !page.contains('\x1b'), "{page}");
            assert!(format != "html" || !page.contains("<script"), "{page}");
        }
    }
}

/// The path of every field, with the elements of a list merged, and the round trips to all peers.
pub(crate) fn fields(value: &Value, path: &str) -> BTreeSet<String> {
    let inner: Vec<_> = match value {
        Value::Object(by_peer) if path.ends_with("/roundTrips") => {
            by_peer.values().map(|it| (it, format!("{path}/ID"))).collect()
        }
        Value::Object(map) => map.iter().map(|(name, it)| (it, format!("{path}/{name}"))).collect(),
        Value::Array(list) => list.iter().map(|it| (it, path.to_owned())).collect(),
        _ => Vec::new(),
    };
    inner.iter().flat_map(|(it, path)| fields(it, path)).chain([path.to_owned()]).collect()
}

#[tokio::test]
#[ignore = "long"]
async fn every_released_field_is_there() {
    let servers = Servers::start(&Program::all().pop().unwrap(), 3, None, &[]);
    fill(&mut connect(&servers.client_url(1)).await.unwrap()).await;
    // etcd records the round trips to its peers every 30 s.
    let today = fields(&doctor(&servers, "--window 35s"), "");
    let released = serde_json::from_str(include_str!("../released/2985948c/doctor.json")).unwrap();
    assert_eq!(&fields(&released, "") - &today, BTreeSet::new());
}

#[tokio::test]
async fn what_a_user_may_not_see_is_named() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 3, None, &[]);
        servers.enable_users();
        let seen = doctor(&servers, "--window 2s --user plain");
        for member in seen["members"].as_array().unwrap() {
            assert!(member["speed"].is_object() && member["database"].is_object(), "{member}");
        }
        assert!(
            seen["members"].as_array().unwrap().iter().any(|member| member["reads"].is_object()),
            "{seen}"
        );
        let lacks = seen["notMeasured"]
            .as_array()
            .unwrap()
            .iter()
            .find(|it| it["what"] == "space by prefix and key");
        assert!(lacks.unwrap()["reason"].as_str().unwrap().contains("the `root` role"), "{seen}");
    }
}

#[tokio::test]
async fn a_snapshot_needs_room_and_leaves_no_file() {
    let servers = Servers::start(&Program::all()[0], 1, None, &[]);
    let with_tmpdir = |folder: &str| {
        let mut doctor = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
        doctor.args(["doctor", "-v", "--window", "1s", "--endpoints", &servers.client_url(1)]);
        String::from_utf8(doctor.env("TMPDIR", servers.file(folder)).output().unwrap().stdout)
            .unwrap()
    };
    // The kernel's file systems have no room.
    let told = with_tmpdir("/proc");
    assert!(told.contains("no temporary directory has") && told.contains("0 leases"), "{told}");
    fs::create_dir(servers.file("room")).unwrap();
    assert!(with_tmpdir("room").contains("Space by prefix"));
    assert_eq!(fs::read_dir(servers.file("room")).unwrap().count(), 0);
}

#[test]
fn metrics_are_read_where_the_file_says() {
    let flags = [
        "--listen-client-http-urls=https://ADDRESS:2382",
        "--listen-metrics-urls=http://ADDRESS:2383",
    ];
    // The earlier releases of 3.4 lack the first of these flags.
    let has_flag = |program: &Program| !program.version.starts_with("3.4.");
    let Some(program) = Program::all_with("--listen-client-http-urls", has_flag).pop() else {
        return;
    };
    let servers = Servers::start(&program, 1, Some(Tls::SERVER), &flags);
    let with_env = |env: &str| {
        let (peer, client) = (servers.peer_url(1), servers.client_url(1));
        let file = format!(
            "apiVersion: etcdplan/v2\ncluster: {{ name: t }}\nhost: {{ env: {{ {env} }} }}\n\
             members: [{{ name: m1, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}]\n"
        );
        fs::write(servers.file("t.yaml"), file).unwrap();
        doctor(&servers, "-f t.yaml --cacert ca.crt --window 1s --no-keys")
    };
    let is_unchecked = |seen: &Value| seen["findings"].to_string().contains("W0730");
    assert!(is_unchecked(&with_env("")));
    for env in [
        "ETCD_LISTEN_CLIENT_HTTP_URLS: 'https://${address}:2382'",
        "ETCD_LISTEN_METRICS_URLS: 'http://0.0.0.0:2383'",
    ] {
        let seen = with_env(env);
        let member = &seen["members"][0];
        assert!(!is_unchecked(&seen) && member["process"]["openFiles"].is_u64(), "{seen}");
        assert!(member["speed"]["uptimeSeconds"].is_u64(), "{seen}");
    }
}

#[test]
fn a_cluster_is_open_unless_it_asks_for_a_user_or_a_certificate() {
    let is_open = |servers: &Servers, flags: &str| {
        let seen = doctor(servers, &format!("--window 1s --no-keys {flags}"));
        seen["warnings"].to_string().contains("W0741")
    };
    let program = Program::all().pop().unwrap();
    let mut servers = Servers::start(&program, 1, None, &[]);
    assert!(is_open(&servers, "") && is_open(&servers, "--user root"));
    servers.enable_users();
    assert!(!is_open(&servers, "--user root"));
    for (tls, expected) in [(Tls::SERVER, true), (Tls::MUTUAL, false)] {
        let servers = Servers::start(&program, 1, Some(tls), &[]);
        let flags = "--cacert ca.crt --cert client.crt --key client.key";
        assert_eq!(is_open(&servers, flags), expected);
    }
}

#[test]
fn members_that_differ_from_the_file_are_only_a_note() {
    let servers = Servers::start(&Program::all()[0], 1, None, &[]);
    let (peer, client) = (servers.peer_url(1), servers.client_url(1));
    let file = format!(
        "apiVersion: etcdplan/v2\ncluster: {{ name: t }}\n\
         members: [{{ name: other, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}]\n"
    );
    fs::write(servers.file("t.yaml"), file).unwrap();
    let line = "the members differ from the file: other is named m1";
    let (code, status) = run(&servers, "status -f t.yaml");
    assert!(code == 0 && status.contains(line), "{status}");
    let seen = doctor(&servers, "-f t.yaml --window 1s --no-keys");
    assert!(messages(&seen["warnings"]).contains(&line), "{seen}");
}
