//! What planning many clusters costs, beside planning one.
//!
//! ```sh
//! cargo bench --bench many_clusters
//! cargo bench --bench many_clusters -- recorded   # or `live`
//! CLUSTERS=500 ROUNDS=5 cargo bench --bench many_clusters
//! ```
//!
//! `recorded`: a shared file changes the version of 100 clusters, which have their own names, addresses, ids and
//! leaders. `live`: twelve clusters of three real servers. One cluster is frozen, so that it neither answers nor
//! refuses a connection. Each time is that of the whole command, up to the Markdown comment.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

#[expect(dead_code, reason = "other benchmarks ask for more")]
mod figures;

use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fs, thread};

use figures::spread;
use serde_json::json;
use support::{Program, Servers};
use tokio::time::Instant;

const LIVE_CLUSTERS: usize = 12;

struct Run {
    time: Duration,
    output: String,
}

fn main() {
    let word = env::args().skip(1).find(|word| !word.starts_with('-')).unwrap_or_default();
    let number =
        |name, default: usize| env::var(name).map_or(default, |text| text.parse().unwrap());
    if "recorded".contains(&word) {
        recorded(number("CLUSTERS", 100), number("ROUNDS", 15));
    }
    if "live".contains(&word) {
        live(number("ROUNDS", 3));
    }
}

fn recorded(clusters: usize, rounds: usize) {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for name in ["clusters", "live"] {
        fs::create_dir(folder.join(name)).unwrap();
    }
    let shared = "apiVersion: etcdplan/v1\ncluster: { version: 3.5.32 }\n";
    fs::write(folder.join("shared.yaml"), shared).unwrap();
    (1..=clusters).for_each(|number| write_cluster(folder, number));
    let (mut one, mut all, mut comment) = (Vec::new(), Vec::new(), String::new());
    for _ in 0..rounds {
        one.push(plan(folder, "clusters/site1.yaml --live live/site1.json").time);
        let run = plan(folder, "clusters --live live");
        all.push(run.time);
        comment = run.output;
    }
    assert!(comment.contains(&format!("· {clusters} to change.")), "{comment}");
    let ratio = median(&all).div_duration_f64(median(&one));
    println!("From recordings. Median (least to most) of {rounds}:");
    println!("  {}  one cluster", spread(one));
    println!(
        "  {}  {clusters} clusters: {ratio:.1} times as long (target for 100: 20)",
        spread(all)
    );
    let [ids, plans] = [" change=", "\n#### "].map(|part| comment.matches(part).count());
    println!("  the comment: {} bytes; ids: {ids}; different plans: {plans}", comment.len());
}

/// Writes a cluster's file, and a recording of that cluster with an older etcd.
fn write_cluster(folder: &Path, number: usize) {
    let id = |member: usize| format!("a{number:07x}{member:08x}");
    let (mut entries, mut members) = (Vec::new(), Vec::new());
    for member in 1..=3 {
        let name = format!("etcd{member}.site{number}");
        let [peer, client] = [2380, 2379]
            .map(|port| format!("http://10.{}.{}.{member}:{port}", number / 256, number % 256));
        entries
            .push(format!("  - {{ name: {name}, peerURLs: [{peer}], clientURLs: [{client}] }}\n"));
        members.push(json!({
            "id": id(member), "name": name, "peerURLs": [peer], "clientURLs": [client], "endpoint": client,
            "role": "voter", "health": "healthy", "version": "3.5.30", "lag": 0,
            "dbSize": format!("{}B", number << 16), "startedAt": 1_795_521_346_000_u64,
        }));
    }
    let file = format!(
        "apiVersion: etcdplan/v1\nextends: ../shared.yaml\ncluster: {{ name: site{number}, id: {} }}\nmembers:\n{}",
        id(0),
        entries.concat()
    );
    let recording = json!({
        "formatVersion": "2", "observedAt": "2026-11-24T11:55:47Z", "clusterID": id(0), "version": "3.5.0",
        "members": members, "leader": id(1 + number % 3), "raftIndex": 1000 * number,
    });
    fs::write(folder.join(format!("clusters/site{number}.yaml")), file).unwrap();
    fs::write(folder.join(format!("live/site{number}.json")), format!("{recording:#}")).unwrap();
}

fn live(rounds: usize) {
    let (etcd, folder) = (Program::all().pop().unwrap(), tempfile::tempdir().unwrap());
    let folder = folder.path();
    let clusters = thread::scope(|scope| {
        let starts =
            [(); LIVE_CLUSTERS].map(|()| scope.spawn(|| Servers::start(&etcd, 3, None, &[])));
        starts.map(|start| start.join().unwrap())
    });
    let file = |number| format!("site{number}.yaml");
    for (number, servers) in clusters.iter().enumerate() {
        let adopt = format!("adopt --name site{number} --endpoints {}", servers.client_url(1));
        fs::write(folder.join(file(number)), etcdplan(folder, &adopt).output).unwrap();
    }
    (1..=3).for_each(|member| clusters[0].freeze(member));
    let (mut slowest, mut all) = (Vec::new(), Vec::new());
    for _ in 0..rounds {
        slowest.extend((0..LIVE_CLUSTERS).map(|number| plan(folder, &file(number)).time).max());
        let Run { time, output } = plan(folder, ".");
        assert!(output.contains(&format!(", {} unchanged.", LIVE_CLUSTERS - 1)), "{output}");
        all.push(time);
    }
    let more = median(&all).as_secs_f64() - median(&slowest).as_secs_f64();
    println!(
        "Live, with etcd {}, one cluster down. Median (least to most) of {rounds}:",
        etcd.version
    );
    println!("  {}  the slowest cluster alone", spread(slowest));
    println!("  {}  {LIVE_CLUSTERS} clusters: {more:+.3} s (target: +1 s)", spread(all));
}

fn plan(folder: &Path, files: &str) -> Run {
    etcdplan(folder, &format!("plan --format markdown -f {files}"))
}

/// Runs it without a shell, whose start would count as part of the time for one cluster.
fn etcdplan(folder: &Path, arguments: &str) -> Run {
    let program = env::var("ETCDPLAN_BENCH").unwrap_or(env!("CARGO_BIN_EXE_etcdplan").to_owned());
    let began = Instant::now();
    let ended =
        Command::new(program).args(arguments.split(' ')).current_dir(folder).output().unwrap();
    let time = began.elapsed();
    assert!(!ended.stdout.is_empty(), "{arguments}\n{}", String::from_utf8_lossy(&ended.stderr));
    Run { time, output: String::from_utf8(ended.stdout).unwrap() }
}

fn median(times: &[Duration]) -> Duration {
    *times.to_vec().select_nth_unstable(times.len() / 2).1
}
