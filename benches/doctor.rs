//! What `doctor` costs beside `etcdctl snapshot save`: three members, while clients write. Linux only.
//!
//! ```sh
//! cargo bench --bench doctor                   # 100,000 keys and a million, of 1 KiB with etcd's overhead
//! KEYS=200000 ROUNDS=5 cargo bench --bench doctor
//! ```

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

mod figures;

use std::env;
use std::process::{Command, Stdio};

use etcd_client::{Txn, TxnOp};
use figures::{spread, with_peak_memory};
use support::writers;
use support::{Program, Servers};
use tokio::time::Instant;
use writers::{Writers, connect};

const WAYS: [&str; 5] = [
    "$ETCD/etcdctl --endpoints $URL snapshot save saved.db",
    "$ETCDPLAN doctor --endpoints $URL",
    "$ETCDPLAN doctor --endpoints $URL --no-keys",
    "$ETCDPLAN doctor --backup saved.db",
    "$ETCDPLAN backup verify --restore --etcd $ETCD/etcd saved.db",
];

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let rounds = env::var("ROUNDS").map_or(3, |text| text.parse().unwrap());
    let etcd = Program::all().pop().unwrap();
    for keys in env::var("KEYS").unwrap_or("100000 1000000".to_owned()).split_whitespace() {
        let servers = Servers::start(&etcd, 3, None, &["--unsafe-no-fsync=false"]);
        let (size, follower) = fill(&servers, keys.parse().unwrap()).await;
        let urls = [1, 2, 3].map(|member| servers.client_url(member));
        let mut figures = WAYS.map(|_| (Vec::new(), Vec::new(), 0));
        for _ in 0..rounds {
            for (way, (times, gaps, memory)) in WAYS.iter().zip(&mut figures) {
                // What earlier runs have written must not slow this one down.
                shell(&servers, &follower, "sync").status().unwrap();
                let (writers, began) = (Writers::start(&urls), Instant::now());
                let (status, peak) = with_peak_memory(&mut shell(&servers, &follower, way));
                times.push(began.elapsed());
                assert!(matches!(status.code(), Some(0 | 3)), "{way}");
                gaps.push(writers.verify(&follower).await.1);
                *memory = peak.max(*memory);
            }
        }
        println!(
            "\netcd {}, {keys} keys in {} MiB. Median (least to most) of {rounds}:",
            etcd.version,
            size >> 20
        );
        println!("how long it takes, the longest time between two writes, and the most memory");
        for (way, (times, gaps, memory)) in WAYS.iter().zip(figures) {
            println!("  {}  {}  {memory:3} MiB  {way}", spread(times), spread(gaps));
        }
    }
}

/// Writes keys like those of Kubernetes. Returns the size of the database, and the URL of a follower.
async fn fill(servers: &Servers, keys: u32) -> (i64, String) {
    let mut client = connect(&servers.client_url(1)).await.unwrap();
    for first in (0..keys).step_by(125) {
        let puts = (first..first + 125).map(|key| {
            let name = format!(
                "/registry/kind{}/namespace{}/object-{:016x}",
                key % 20,
                key % 97,
                fastrand::u64(..)
            );
            TxnOp::put(name, vec![7; 740], None)
        });
        client.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await.unwrap();
    }
    let status = client.status().await.unwrap();
    let leads = status.leader() == status.header().unwrap().member_id();
    (status.db_size(), servers.client_url(if leads { 2 } else { 1 }))
}

fn shell(servers: &Servers, url: &str, line: &str) -> Command {
    let etcdplan = env::var("ETCDPLAN_BENCH").unwrap_or(env!("CARGO_BIN_EXE_etcdplan").to_owned());
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec {line}")]).current_dir(servers.file(""));
    shell.env("ETCDPLAN", etcdplan).env("ETCD", servers.program.path("")).env("URL", url);
    shell.stdout(Stdio::null()).stderr(Stdio::null());
    shell
}
