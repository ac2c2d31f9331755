//! What defragmenting and comparing the data cost, beside etcdctl: three members, while clients write.
//!
//! ```sh
//! cargo bench --bench upkeep                   # 1 GiB, three rounds
//! MIB=200 ROUNDS=5 cargo bench --bench upkeep
//! ```
//!
//! All of the data is in use, so each defragmentation copies all of it.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

#[expect(dead_code, reason = "other benchmarks ask for more")]
mod figures;

use std::env;
use std::process::Command;

use figures::spread;
use support::writers;
use support::{Program, Servers};
use tokio::time::Instant;
use writers::{Writers, connect};

const WAYS: [&str; 6] = [
    "sleep 3",
    "etcdctl defrag --cluster",
    "etcdplan apply -f t.yaml --yes --defragment all --no-verify",
    "etcdplan apply -f t.yaml --yes --defragment all",
    "etcdctl endpoint hashkv --cluster",
    "etcdplan status -f t.yaml --check-data",
];

const SHELL: &str = r#"etcdplan() { "$ETCDPLAN" "$@"; }
etcdctl() { "$ETCD/etcdctl" --endpoints "$URL" --command-timeout 10m "$@"; }"#;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let number =
        |name, default: usize| env::var(name).map_or(default, |text| text.parse().unwrap());
    let (size, rounds, etcd) =
        (number("MIB", 1024), number("ROUNDS", 3), Program::all().pop().unwrap());
    let servers = Servers::start(&etcd, 3, None, &["--unsafe-no-fsync=false"]);
    let first = servers.client_url(1);
    let mut client = connect(&first).await.unwrap();
    for key in 0..size * 8 {
        client.put(format!("data/{key}"), vec![7; 128 << 10], None).await.unwrap();
    }
    run(&servers, "etcdplan adopt --endpoints $URL > t.yaml");
    let urls = [1, 2, 3].map(|member| servers.client_url(member));
    let mut figures = WAYS.map(|_| (Vec::new(), Vec::new()));
    for _ in 0..rounds {
        for (way, (times, gaps)) in WAYS.iter().zip(&mut figures) {
            let (writers, began) = (Writers::start(&urls), Instant::now());
            run(&servers, way);
            times.push(began.elapsed());
            gaps.push(writers.verify(&first).await.1);
        }
    }
    println!("etcd {}, {size} MiB. Median (least to most) of {rounds}:", etcd.version);
    println!("how long it takes, and the longest time between two writes");
    for (way, (times, gaps)) in WAYS.iter().zip(figures) {
        println!("  {}  {}  {way}", spread(times), spread(gaps));
    }
}

fn run(servers: &Servers, line: &str) {
    let etcdplan = env::var("ETCDPLAN_BENCH").unwrap_or(env!("CARGO_BIN_EXE_etcdplan").to_owned());
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{SHELL}\n{line}")]).current_dir(servers.file(""));
    shell.env("ETCDPLAN", etcdplan).env("ETCD", servers.program.path(""));
    shell.env("URL", servers.client_url(1)).env("XDG_STATE_HOME", servers.file(""));
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{line}\n{}", String::from_utf8_lossy(&output.stderr));
}
