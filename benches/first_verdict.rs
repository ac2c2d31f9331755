//! How soon `doctor` says who does not serve: with a frozen member, and with a host that is off behind a jump host.
//!
//! ```sh
//! cargo bench --bench first_verdict     # as root
//! ```
//!
//! It times the first line `So far`, and the whole command. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    dead_code,
    reason = "a benchmark may panic, prints its figures, and shares modules with the tests"
)]

mod figures;
mod on_hosts;

use std::env;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use bed::Bed;
use on_hosts::{set_up, shell};
use support::bed::{self, cluster, writers};
use tokio::time::Instant;

/// The bed's own timeout is shorter than etcdplan's default.
const JUMP: &str = r"printf 'Host 10.77.0.1? !10.77.0.15\nProxyJump 10.77.0.15\nConnectTimeout 30\n' | cat - ssh/config >ssh/jump";

/// Behind a router, no failure of ARP tells that h2 is off.
const NO_ARP: &str = "ip neigh replace 10.77.0.12 lladdr 02:00:00:00:00:99 nud permanent $(ip route get 10.77.0.12 | grep -o 'dev [^ ]*')";

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_none() {
        let bed = Bed::boot("first-verdict", "debian");
        return assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "1").status().unwrap().success());
    }
    set_up();
    bed::succeed(&mut shell(JUMP));
    bed::run(2, "kill -STOP $(pidof etcd)");
    measure("a frozen member", "-f bed.yaml");
    bed::cut(2);
    for host in [1, 3, 5] {
        bed::run(host, NO_ARP);
    }
    measure("a host is off", "--from-host 10.77.0.11 --ssh-config ssh/jump");
}

fn measure(title: &str, flags: &str) {
    let (mut first, mut whole) = (Vec::new(), Vec::new());
    for _ in 0..env::var("ROUNDS").map_or(3, |text| text.parse().unwrap()) {
        let mut doctor = shell(&format!(r#"exec "$ETCDPLAN" doctor {flags}"#));
        let began = Instant::now();
        let mut doctor = doctor.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(doctor.stderr.take().unwrap()).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.starts_with("So far: h2 has not answered.")));
        first.push(began.elapsed());
        assert_eq!(doctor.wait().unwrap().code(), Some(3));
        whole.push(began.elapsed());
    }
    println!("{title}\n{}  the first verdict", figures::spread(first));
    println!("{}  the whole report", figures::spread(whole));
}
