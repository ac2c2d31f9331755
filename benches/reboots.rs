//! How long clients wait during `--reboot all`, and during `--restart all`.
//!
//! ```sh
//! cargo bench --bench reboots                      # as root
//! LAYOUT=static-pods cargo bench --bench reboots
//! ```
//!
//! The client is etcd's own, in `etcd grpc-proxy`, which has all endpoints and keeps its connections. A wait is the
//! time from one acknowledged write to the next. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

#[expect(dead_code, reason = "other benchmarks ask for more")]
mod figures;
#[expect(dead_code, reason = "other benchmarks ask for more")]
mod on_hosts;

use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use etcd_client::Client;
use support::Program;
use support::bed::{self, cluster, writers};
use tokio::time::{Instant, sleep, timeout};

use bed::Bed;
use figures::spread;
use on_hosts::shell;
use writers::runtime;

const ADOPT: &str = r#""$ETCDPLAN" adopt --hosts --ssh-config ssh/config --name bed -o bed.yaml \
  --endpoints https://10.77.0.11:2379 --cacert ca.crt --cert client.crt --key client.key"#;

/// The proxy refuses a certificate that has a common name.
const CERTIFY: &str = "openssl req -config /dev/null -x509 -key client.key -subj /O=proxy \
  -CA ca.crt -CAkey ca.key -addext extendedKeyUsage=clientAuth -out proxy.crt";

const PROXY: &str = "127.0.0.1:23790";

/// etcd drops a write that arrives while leadership moves. With a longer limit, that would hide all other waits.
const WRITE_TIMEOUT: Duration = Duration::from_millis(500);

/// The figures of one command, with one entry for each round.
#[derive(Default)]
struct Rounds {
    longest_waits: Vec<Duration>,
    failed_writes: Vec<usize>,
    durations: Vec<Duration>,
}

/// It is ended on drop.
struct Proxy(Child);

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_some() {
        return measure();
    }
    let bed = Bed::boot("reboots", &env::var("LAYOUT").unwrap_or_else(|_| "debian".to_owned()));
    assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "1").status().unwrap().success());
}

/// Runs on the hosts' network.
fn measure() {
    bed::succeed(&mut shell(ADOPT));
    bed::succeed(&mut shell(CERTIFY));
    let mut commands = ["--restart", "--reboot"].map(|flag| (flag, Rounds::default()));
    for _ in 0..env::var("ROUNDS").map_or(5, |text| text.parse().unwrap()) {
        for (flag, rounds) in &mut commands {
            let _proxy = Proxy::start();
            runtime().block_on(write_during(flag, rounds));
        }
    }
    for (flag, Rounds { longest_waits, failed_writes, durations }) in commands {
        let (wait, duration) = (spread(longest_waits), spread(durations));
        println!(
            "{flag:9} all: longest wait {wait}, failed writes {failed_writes:?}, in all {duration}"
        );
    }
}

async fn write_during(flag: &str, rounds: &mut Rounds) {
    let mut client = Client::connect([PROXY], None).await.unwrap();
    let mut write = async || {
        sleep(Duration::from_millis(10)).await;
        matches!(timeout(WRITE_TIMEOUT, client.put("key", "", None)).await, Ok(Ok(_)))
    };
    let first = async { while !write().await {} };
    assert!(timeout(Duration::from_secs(30), first).await.is_ok(), "the proxy takes no write");
    let mut apply = shell(&format!(r#""$ETCDPLAN" apply -f bed.yaml --yes {flag} all"#));
    let (began, apply) = (Instant::now(), thread::spawn(move || bed::succeed(&mut apply)));
    let (mut longest, mut failed) = (Duration::ZERO, 0);
    while !apply.is_finished() {
        let since = Instant::now();
        while !write().await {
            failed += 1;
        }
        longest = longest.max(since.elapsed());
    }
    apply.join().unwrap();
    rounds.longest_waits.push(longest);
    rounds.failed_writes.push(failed);
    rounds.durations.push(began.elapsed());
}

impl Proxy {
    fn start() -> Self {
        let mut proxy = Command::new(Program::release("3.6.").path("etcd"));
        proxy.args(["grpc-proxy", "start", "--listen-addr", PROXY, "--endpoints"]);
        proxy.arg([1, 2, 3].map(cluster::endpoint).join(",")).current_dir(bed::folder());
        proxy.args(["--cacert", "ca.crt", "--cert", "proxy.crt", "--key", "client.key"]);
        Self(proxy.env_clear().stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
