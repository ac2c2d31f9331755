//! Compares four everyday jobs over ssh with a careful operator's script, nearby and from 50 ms away.
//!
//! ```sh
//! cargo bench --bench everyday                          # as root
//! RTT_MS="0 150" ROUNDS=3 cargo bench --bench everyday  # with these round-trip times to the hosts
//! MIN_HEALTHY_TIME=10s cargo bench --bench everyday     # with the default wait for canaries, which the script lacks
//! WRITE_PAUSES=1 RTT_MS=0 cargo bench --bench everyday  # the longest write pause, instead of the duration
//! JOBS="plan replace" cargo bench --bench everyday      # only these of `setting`, `plan`, `etcdctl`, `replace` and `leader`
//! ETCDPLAN_BENCH=PROGRAM cargo bench --bench everyday   # with a different build of etcdplan
//! ```
//!
//! `everyday.sh` has both ways of doing each job. They take turns, and their logins are timed too. There are no pass or
//! fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

mod comparison;
#[expect(dead_code, reason = "other benchmarks ask for more")]
mod on_hosts;

use std::process::Command;
use std::time::Duration;
use std::{env, thread};

use futures_util::future::join_all;
use support::bed::{self, Bed, cluster, writers};
use tokio::time::{Instant, sleep, timeout};

use comparison::{Comparison, duration, is_selected, rounds};
use on_hosts::{print_etcd_version, shell};

const BENCHES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches");

/// etcd refuses a membership change for 5 s after a member has connected.
const SETTLING: Duration = Duration::from_secs(6);

/// How long a client waits for one write. etcd silently drops those that it forwards during a leadership transfer.
const WRITE_TIMEOUT: Duration = Duration::from_millis(250);

/// Runs a job, and measures something about it.
type Meter = fn(&(dyn Fn() + Sync)) -> Duration;

fn main() {
    match env::var("ETCDPLAN_BENCH_INSIDE").as_deref() {
        Ok("network") => at_each_distance(),
        Ok(_) => measure(),
        Err(_) => {
            let bed = Bed::boot(concat!(env!("CARGO_TARGET_TMPDIR"), "/everyday"), "debian");
            assert!(
                bed.enter().env("ETCDPLAN_BENCH_INSIDE", "network").status().unwrap().success()
            );
        }
    }
}

fn at_each_distance() {
    print_etcd_version();
    for round_trip in env::var("RTT_MS").unwrap_or("0 50".to_owned()).split_whitespace() {
        println!("{round_trip} ms away: the script, etcdplan, and the ratio of their medians");
        if round_trip == "0" {
            measure();
            continue;
        }
        let mut delayed = Command::new("python3");
        delayed.args([&format!("{BENCHES}/delay.py"), round_trip]).arg(env::current_exe().unwrap());
        assert!(delayed.env("ETCDPLAN_BENCH_INSIDE", "distant").status().unwrap().success());
    }
}

fn measure() {
    let (jobs, meter): (&[_], Meter) = if env::var_os("WRITE_PAUSES").is_some() {
        (&["setting", "leader"], longest_write_pause)
    } else {
        (&["setting", "plan", "etcdctl", "replace"], duration)
    };
    for job in jobs.iter().filter(|job| is_selected(job)) {
        let round = |_| (run(job, "manually", meter), run(job, "with_etcdplan", meter));
        let (script, etcdplan) = (0..rounds()).map(round).unzip();
        Comparison { script, etcdplan }.print(job);
    }
}

fn run(job: &str, way: &str, meter: Meter) -> Duration {
    let call = |function: &str| {
        let mut script = shell(&format!(r#""$BENCHES/everyday.sh" {function}"#));
        bed::succeed(script.env("BENCHES", BENCHES));
    };
    call(&format!("prepare {job}"));
    if ["replace", "leader"].contains(&job) {
        thread::sleep(SETTLING);
    }
    let measured = meter(&|| call(&format!("{job}_{way}")));
    call("check_and_log_out");
    measured
}

/// Returns the longest wait of a client that writes every 10 ms, and switches to the next host after a failure.
fn longest_write_pause(job: &(dyn Fn() + Sync)) -> Duration {
    let runtime = writers::runtime();
    let clients = runtime.block_on(join_all((1..=4).map(writers::connect)));
    let mut clients = clients.into_iter().cycle().peekable();
    let mut write = async || {
        sleep(Duration::from_millis(10)).await;
        let began = Instant::now();
        while !matches!(
            timeout(WRITE_TIMEOUT, clients.peek_mut().unwrap().put("key", "", None)).await,
            Ok(Ok(_))
        ) {
            assert!(began.elapsed() < Duration::from_secs(60), "the cluster takes no writes");
            clients.next();
        }
        began.elapsed()
    };

    // The first write includes the connection.
    runtime.block_on(write());
    thread::scope(|scope| {
        let (running, mut longest) = (scope.spawn(job), Duration::ZERO);
        while !running.is_finished() {
            longest = longest.max(runtime.block_on(write()));
        }
        longest
    })
}
