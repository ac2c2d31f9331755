//! Compares three everyday jobs over ssh with a careful operator's script, nearby and from 50 ms away.
//!
//! ```sh
//! cargo bench --bench everyday                          # as root
//! RTT_MS="0 150" ROUNDS=3 cargo bench --bench everyday  # with these round-trip times to the hosts
//! MIN_HEALTHY_TIME=10s cargo bench --bench everyday     # with the default wait for canaries, which the script lacks
//! ```
//!
//! `everyday.sh` has both ways of doing each job. They take turns, and their logins are timed too. There are no pass or
//! fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

#[expect(dead_code, reason = "other benchmarks ask for more")]
mod figures;
#[expect(dead_code, reason = "other benchmarks ask for more")]
mod on_hosts;

use std::process::Command;
use std::time::Duration;
use std::{env, thread};

use support::bed::{self, Bed, cluster, writers};
use tokio::time::Instant;

use figures::spread;
use on_hosts::shell;

const BENCHES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches");

/// etcd refuses a membership change for 5 s after a member has connected.
const SETTLING: Duration = Duration::from_secs(6);

fn main() {
    match env::var("ETCDPLAN_BENCH_INSIDE").as_deref() {
        Ok("network") => at_each_distance(),
        Ok(_) => measure(),
        Err(_) => {
            let bed = Bed::boot("everyday", "debian");
            assert!(
                bed.enter().env("ETCDPLAN_BENCH_INSIDE", "network").status().unwrap().success()
            );
        }
    }
}

fn at_each_distance() {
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
    let rounds = env::var("ROUNDS").map_or(5, |text| text.parse().unwrap());
    for job in ["setting", "plan", "replace"] {
        let round = |_| (time(job, "manually"), time(job, "with_etcdplan"));
        let (mut manual, mut ours): (Vec<_>, Vec<_>) = (0..rounds).map(round).unzip();
        let median = |times: &mut [Duration]| *times.select_nth_unstable(rounds / 2).1;
        let ratio = median(&mut ours).div_duration_f64(median(&mut manual));
        println!("  {job:8} {}  {}  {ratio:.2}", spread(manual), spread(ours));
    }
}

fn time(job: &str, way: &str) -> Duration {
    let call = |function: &str| {
        let mut script = shell(&format!(r#""$BENCHES/everyday.sh" {function}"#));
        bed::succeed(script.env("BENCHES", BENCHES));
    };
    call(&format!("prepare {job}"));
    if job == "replace" {
        thread::sleep(SETTLING);
    }
    let began = Instant::now();
    call(&format!("{job}_{way}"));
    let took = began.elapsed();
    call("check_and_log_out");
    took
}
