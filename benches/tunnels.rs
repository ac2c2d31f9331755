//! Compares `status` and `backup` through ssh and a jump host with what ssh and etcdctl need for the same way.
//!
//! ```sh
//! cargo bench --bench tunnels            # as root
//! MIB=256 ROUNDS=5 cargo bench --bench tunnels
//! ```
//!
//! The commands take turns, because machines are noisy. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::indexing_slicing,
    dead_code,
    reason = "a benchmark may panic, prints its figures, and shares modules with the tests"
)]

mod figures;
mod on_hosts;

use std::env;

use support::bed::{self, cluster, writers};
use tokio::time::Instant;

use bed::Bed;
use on_hosts::{fill, peak_mib, set_up, shell};

const ADOPT: &str = r#"
printf 'Host 10.77.0.1? !10.77.0.15\nProxyJump 10.77.0.15\n' | cat - ssh/config >ssh/jump
"$ETCDPLAN" adopt --from-host 10.77.0.11 --ssh-config ssh/jump --name bed -o jump.yaml
"#;

const STATUS: [(&str, &str); 3] = [
    ("ssh HOST true, side by side", "seq 3 | xargs -P 3 -I N ssh -F ssh/jump 10.77.0.1N true"),
    ("status with a key from a host", r#""$ETCDPLAN" status -f jump.yaml"#),
    (
        "status with --cert",
        r#""$ETCDPLAN" status -f jump.yaml --cacert ca.crt --cert client.crt --key client.key"#,
    ),
];

const ETCDCTL: &str = "
ssh -F ssh/jump -fNM -S /tmp/tunnel.$$ -L 2379:10.77.0.12:2379 10.77.0.12 >/dev/null 2>&1
./etcdctl --endpoints https://127.0.0.1:2379 --cacert ca.crt --cert client.crt --key client.key snapshot save backups/db
ssh -S /tmp/tunnel.$$ -O exit host
";

const BACKUP: &str = r#"exec "$ETCDPLAN" backup -f jump.yaml backups"#;

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_none() {
        let bed = Bed::boot("tunnels", "debian");
        return assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "1").status().unwrap().success());
    }
    set_up();
    bed::succeed(&mut shell(ADOPT));
    let rounds = env::var("ROUNDS").map_or(3, |text| text.parse().unwrap());
    compare(STATUS, 5 * rounds);
    fill(1, env::var("MIB").map_or(1024, |text| text.parse().unwrap()));
    compare([("ssh -L and etcdctl", ETCDCTL), ("backup", BACKUP)], rounds);
    println!("backup has used at most {} MiB", peak_mib(BACKUP));
}

fn compare<const N: usize>(commands: [(&str, &str); N], rounds: usize) {
    let mut times = [const { Vec::new() }; N];
    for _ in 0..rounds {
        for ((_, script), times) in commands.iter().zip(&mut times) {
            bed::succeed(&mut shell("rm -rf backups; mkdir backups"));
            let began = Instant::now();
            bed::succeed(&mut shell(script));
            times.push(began.elapsed());
            times.sort_unstable();
        }
    }
    let first = times[0][rounds / 2];
    for ((name, _), times) in commands.into_iter().zip(times) {
        let ratio = times[rounds / 2].div_duration_f64(first);
        println!("{}  {ratio:5.2}  {name}", figures::spread(times));
    }
}
