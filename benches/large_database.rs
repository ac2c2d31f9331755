//! The time and the peak memory of each command that reads a whole database. Linux only.
//!
//! ```sh
//! cargo bench --bench large_database                               # 200 MiB, 1 GiB and 2 GiB
//! MIB=500 ETCDPLAN_BENCH=old:new cargo bench --bench large_database  # this size, these binaries
//! ```
//!
//! Memory is that of etcdplan, without the etcd that `salvage` starts. The aim is 64 MiB at any size. The
//! temporary folder needs room for eight times the size.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

use std::process::{Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::Duration;
use std::{env, fs, iter};

use etcd_client::{Client, Txn, TxnOp};
use support::{Program, Servers};
use tokio::time::Instant;

/// A name, and a shell command that runs in the folder of the server. It must end with `exec`.
type Task = (&'static str, &'static str);

const WHILE_IT_RUNS: [Task; 4] = [
    ("backup", "exec $ETCDPLAN backup --endpoints $URL --out out"),
    ("backup -", "exec $ETCDPLAN backup --endpoints $URL - >/dev/null"),
    ("backup verify", "exec $ETCDPLAN backup verify saved.db"),
    ("backup verify, gzip", "exec $ETCDPLAN backup verify saved.db.gz"),
];

const AFTER_A_CRASH: [Task; 4] = [
    ("recover --backup", "exec $ETCDPLAN recover -f t.yaml --lost m1 --backup saved.db"),
    ("recover --backup, zip", "exec $ETCDPLAN recover -f t.yaml --lost m1 --backup saved.zip"),
    ("inspect", "exec $ETCDPLAN inspect m1"),
    ("salvage", "exec $ETCDPLAN salvage m1 --etcd $ETCD/etcd -o out/db"),
];

const BY_HAND: Task = (
    "restore by hand",
    "exec $ETCD/etcdutl snapshot restore m1/member/snap/db --skip-hash-check --data-dir out/data",
);

const SAVE: &str = "$ETCD/etcdctl --endpoints $URL snapshot save saved.db
    gzip -1 --keep saved.db; zip -1 saved.zip saved.db";

fn main() {
    let programs = env::var("ETCDPLAN_BENCH").unwrap_or(env!("CARGO_BIN_EXE_etcdplan").to_owned());
    let etcd = Program::all().pop().unwrap();
    for size in env::var("MIB").unwrap_or("200 1024 2048".to_owned()).split_whitespace() {
        let mut servers = Servers::start(&etcd, 1, None, &["--quota-backend-bytes=8589934592"]);
        fill(&servers, size.parse().unwrap());
        write_topology(&servers);
        assert!(shell(&servers, "", SAVE).status().unwrap().success());
        println!("\netcd {}, {size} MiB", etcd.version);
        let compare = |servers: &Servers, task| {
            programs.split(':').for_each(|program| measure(servers, program, task));
        };
        for task in WHILE_IT_RUNS {
            compare(&servers, task);
        }
        servers.kill(1);
        for task in AFTER_A_CRASH {
            compare(&servers, task);
        }
        measure(&servers, "etcdutl", BY_HAND);
    }
}

/// Writes values of the size of Kubernetes objects.
#[tokio::main(flavor = "current_thread")]
async fn fill(servers: &Servers, mib: u64) {
    let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
    let value: Vec<u8> = iter::repeat_with(|| fastrand::u8(..)).take(4000).collect();
    let size = || fs::metadata(servers.data_dir(1).join("member/snap/db")).unwrap().len();
    for round in 0.. {
        let puts = (0..128).map(|key| TxnOp::put(format!("{round}/{key}"), &*value, None));
        client.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await.unwrap();
        if size() >= mib << 20 {
            break;
        }
    }
}

fn write_topology(servers: &Servers) {
    let (peer, client) = (servers.peer_url(1), servers.client_url(1));
    let text = format!(
        "apiVersion: etcdplan/v2\ncluster: {{ name: t }}\ndriver: {{ kind: process }}\n\
         members: [{{ name: m1, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}]\n"
    );
    fs::write(servers.file("t.yaml"), text).unwrap();
}

fn shell(servers: &Servers, program: &str, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(servers.file(""));
    shell.env("ETCDPLAN", program).env("ETCD", servers.program.path(""));
    shell.env("URL", servers.client_url(1)).stdout(Stdio::null()).stderr(Stdio::null());
    shell
}

fn measure(servers: &Servers, program: &str, (name, script): Task) {
    // What earlier tasks have written must not slow this one down.
    shell(servers, "", "rm -rf out; mkdir out; sync -f .").status().unwrap();
    let began = Instant::now();
    let (status, peak) = with_peak_memory(&mut shell(servers, program, script));
    let (seconds, failed) =
        (began.elapsed().as_secs_f64(), if status.success() { "" } else { " FAILED" });
    println!("  {seconds:6.2} s  {peak:5} MiB  {name:22} {program}{failed}");
}

/// Runs a program, and returns how it ended and the most memory that it had, in MiB.
fn with_peak_memory(program: &mut Command) -> (ExitStatus, u64) {
    let (mut process, mut peak) = (program.spawn().unwrap(), 0);
    loop {
        peak = peak.max(peak_kib(process.id()).unwrap_or_default());
        match process.try_wait().unwrap() {
            Some(status) => return (status, peak >> 10),
            None => sleep(Duration::from_millis(2)),
        }
    }
}

/// The most memory that a process has had so far. `wait4` would count its children too.
fn peak_kib(process: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()
}
