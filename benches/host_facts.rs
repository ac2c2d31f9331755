//! Compares gathering the facts of five hosts with one cold `ssh HOST sudo true` to each of them, side by side.
//!
//! ```sh
//! cargo bench --bench host_facts                      # as root
//! ROUNDS=21 cargo bench --bench host_facts -- rpm     # another layout of tests/machines/layout
//! ```
//!
//! The commands take turns, because machines are noisy. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::indexing_slicing,
    reason = "a benchmark may panic, and prints its figures"
)]

use std::env;
use std::process::Command;
use std::time::Duration;

use bed::Bed;
use support::bed;
use tokio::time::Instant;

/// Grows the cluster to five members.
const SET_UP: &str = r#"
"$ETCDPLAN" adopt --hosts --ssh-config ssh/config --name bed -o bed.yaml \
  --endpoints https://10.77.0.11:2379 --cacert ca.crt --cert client.crt --key client.key
for n in 4 5; do
  echo "  - { name: h$n, peerURLs: [https://10.77.0.1$n:2380], clientURLs: [https://10.77.0.1$n:2379] }" >>bed.yaml
done
"$ETCDPLAN" apply -f bed.yaml --yes
"#;

const SSH: &str = r#"
jobs=
for n in 1 2 3 4 5; do
  ssh -F ssh/config "10.77.0.1$n" sudo true &
  jobs="$jobs $!"
done
for job in $jobs; do wait "$job"; done
"#;

const OBSERVE: &str = r#""$ETCDPLAN" observe -f bed.yaml"#;
const OBSERVE_HOSTS: &str = r#""$ETCDPLAN" observe -f bed.yaml --check-hosts"#;

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_some() {
        return measure();
    }
    let layout = env::args().skip(1).find(|it| !it.starts_with('-'));
    let layout = layout.as_deref().unwrap_or("kubespray");
    println!("five hosts of the layout {layout}");
    let bed = Bed::boot("host-facts", layout);
    assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "1").status().unwrap().success());
}

/// Runs on the hosts' network.
fn measure() {
    time(SET_UP);
    let rounds = env::var("ROUNDS").map_or(11, |text| text.parse().unwrap());
    let mut times = [const { Vec::new() }; 3];
    for _ in 0..rounds {
        for (script, times) in [SSH, OBSERVE, OBSERVE_HOSTS].iter().zip(&mut times) {
            times.push(time(script));
        }
    }
    let [ssh, without, with] = times.map(median);
    println!("medians of {rounds}, and their ratio to the first");
    for (seconds, name) in [
        (ssh, "ssh HOST sudo true"),
        (without, "observe"),
        (with, "observe --check-hosts"),
        (with - without, "the facts alone: the difference of these two"),
    ] {
        println!("  {seconds:7.3} s  {:5.2}  {name}", seconds / ssh);
    }
}

fn time(script: &str) -> Duration {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(bed::folder());
    shell.env("ETCDPLAN", env!("CARGO_BIN_EXE_etcdplan")).env("XDG_STATE_HOME", bed::folder());
    let began = Instant::now();
    bed::succeed(&mut shell);
    began.elapsed()
}

/// In seconds.
fn median(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times[times.len() / 2].as_secs_f64()
}
