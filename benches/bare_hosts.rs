//! Compares two jobs on bare hosts with a careful operator's script: creating a cluster, and replacing a dead member.
//!
//! ```sh
//! cargo bench --bench bare_hosts                               # as root
//! JOBS=dead ROUNDS=3 cargo bench --bench bare_hosts            # only `create` or `dead`
//! ETCDPLAN_BENCH=old/etcdplan cargo bench --bench bare_hosts   # with a different build of etcdplan
//! ```
//!
//! `bare_hosts.sh` has both ways of doing each job. They take turns, and each replaces a member of the cluster that it
//! created. Logins, making the CA and delivering etcd are timed too. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

mod comparison;
#[expect(dead_code, reason = "other benchmarks ask for more")]
mod on_hosts;

use std::env;
use std::time::Duration;

use support::bed::{self, Bed, cluster, writers};

use comparison::{Comparison, duration, is_selected, rounds};
use on_hosts::{print_etcd_version, shell};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/bare_hosts.sh");

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_some() {
        measure();
    } else {
        let bed = Bed::boot(concat!(env!("CARGO_TARGET_TMPDIR"), "/bare_hosts"), "debian");
        assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "network").status().unwrap().success());
    }
}

fn measure() {
    print_etcd_version();
    call("pack");
    let (mut create, mut dead) = (Comparison::default(), Comparison::default());
    for _ in 0..rounds() {
        create.script.push(run("create", "manually", "1 2 3"));
        if is_selected("dead") {
            dead.script.push(run("dead", "manually", "1 2 4"));
        }
        create.etcdplan.push(run("create", "with_etcdplan", "1 2 3"));
        if is_selected("dead") {
            dead.etcdplan.push(run("dead", "with_etcdplan", "1 2 4"));
        }
    }

    println!("the script, etcdplan, and the ratio of their medians");
    for (job, comparison) in [("create", create), ("dead", dead)] {
        if is_selected(job) {
            comparison.print(job);
        }
    }
}

/// Times a job, and checks that it leaves the members on these hosts as the healthy voters.
fn run(job: &str, way: &str, voters: &str) -> Duration {
    call(&format!("prepare_{job}"));
    let measured = duration(&|| call(&format!("{job}_{way}")));
    call(&format!("check_and_log_out {voters}"));
    measured
}

fn call(function: &str) {
    bed::succeed(shell(&format!(r#""$SCRIPT" {function}"#)).env("SCRIPT", SCRIPT));
}
