//! What the hosts add to `doctor` through a jump host, with one of three members down, beside one `ssh HOST sudo true`.
//!
//! ```sh
//! cargo bench --bench outage            # as root
//! MIB=256 ROUNDS=5 cargo bench --bench outage
//! ```
//!
//! It measures twice: with an empty database, and then with a database and a journal of `MIB` each. The commands take turns,
//! because machines are noisy. There are no pass or fail thresholds.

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
use on_hosts::{fill, peak_mib_with_exit_code, said, set_up, shell};

/// With a certificate of its own, `doctor` reads the hosts only if it is asked to.
const ADOPT: &str = r#"
printf 'Host 10.77.0.1? !10.77.0.15\nProxyJump 10.77.0.15\n' | cat - ssh/config >ssh/jump
"$ETCDPLAN" adopt --from-host 10.77.0.11 --ssh-config ssh/jump --name bed -o jump.yaml \
  --cacert ca.crt --cert client.crt --key client.key
"#;

const COMMANDS: [(&str, &str); 3] = [
    ("ssh HOST sudo true", "ssh -F ssh/jump 10.77.0.12 sudo true"),
    ("doctor", r#""$ETCDPLAN" doctor -f jump.yaml --no-keys || [ $? = 3 ]"#),
    ("doctor --hosts", r#""$ETCDPLAN" doctor -f jump.yaml --no-keys --hosts || [ $? = 3 ]"#),
];

/// The lines are random, so that the journal cannot compress them. They belong to etcd's unit, and to its last start.
const FILL_JOURNAL: &str = r"
mkdir -p /etc/systemd/journald.conf.d /var/log/journal
printf '[Journal]\nStorage=persistent\nSystemMaxUse=4G\nSystemKeepFree=0\nRateLimitBurst=0\n' >/etc/systemd/journald.conf.d/large.conf
systemctl restart systemd-journald && journalctl --flush
cat >/root/chatter <<END
#!/bin/sh
until [ \$(du -sm /var/log/journal | cut -f 1) -ge $MIB ]; do head -c 12M /dev/urandom | base64 -w 2000; done
END
chmod +x /root/chatter
mkdir -p /etc/systemd/system/etcd.service.d
printf '[Service]\nTimeoutStartSec=0\nExecStartPre=+/root/chatter\n' >/etc/systemd/system/etcd.service.d/chatter.conf
systemctl daemon-reload
";

const BREAK: &str =
    "echo ETCD_QUOTA_BACKEND_BYTES=8GB >>/etc/default/etcd; ! systemctl restart etcd";

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_none() {
        let bed = Bed::boot("outage", "debian");
        return assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "1").status().unwrap().success());
    }
    set_up();
    bed::succeed(&mut shell(ADOPT));
    let rounds = env::var("ROUNDS").map_or(7, |text| text.parse().unwrap());
    bed::run(2, BREAK);
    compare("an empty database", rounds);

    let mebibytes: i64 = env::var("MIB").map_or(1024, |text| text.parse().unwrap());
    bed::run(2, "sed -i '$d' /etc/default/etcd; systemctl restart etcd");
    fill(2, mebibytes);
    bed::run(2, &format!("MIB={mebibytes}\n{FILL_JOURNAL}\n{BREAK}"));
    compare(&format!("a database and a journal of {mebibytes} MiB each"), rounds);
}

fn compare(title: &str, rounds: usize) {
    let mut times = [const { Vec::new() }; 3];
    for _ in 0..rounds {
        for ((_, script), times) in COMMANDS.iter().zip(&mut times) {
            let began = Instant::now();
            bed::succeed(&mut shell(script));
            times.push(began.elapsed());
            times.sort_unstable();
        }
    }
    let [ssh, without, with] = times.each_ref().map(|times| times[rounds / 2].as_secs_f64());
    println!("{title}");
    for ((name, _), times) in COMMANDS.into_iter().zip(times) {
        println!("{}  {name}", figures::spread(times));
    }
    let memory =
        peak_mib_with_exit_code(r#"exec "$ETCDPLAN" doctor -f jump.yaml --no-keys --hosts"#, 3);
    assert!(said().contains("a setting is invalid"), "{}", said());
    println!(
        "the hosts add {:.2} times one ssh, and doctor has used {memory} MiB",
        (with - without) / ssh
    );
}
