//! Compares the recovery of a cluster that has lost two of three disks with the same job by hand, over ssh.
//!
//! ```sh
//! cargo bench --bench recovery                       # as root: with an empty database, and with 1 GiB
//! MIB="200 2048" ROUNDS=1 cargo bench --bench recovery  # with these sizes; 2 GiB takes 10 GiB of memory
//! ```
//!
//! By hand, the survivor's database is restored as it is: that skips the writes which only its log has, and all
//! checks. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::indexing_slicing,
    clippy::string_slice,
    reason = "a benchmark may panic, and prints its figures"
)]

#[path = "../tests/machines/bed.rs"]
#[expect(dead_code, reason = "tests ask for more")]
mod bed;
#[path = "../tests/machines/cluster.rs"]
#[expect(dead_code, reason = "tests ask for more")]
mod cluster;
mod on_hosts;
#[path = "../tests/machines/writers.rs"]
#[expect(dead_code, reason = "tests ask for more")]
mod writers;

use std::time::Duration;
use std::{env, thread};

use etcdplan::machines::data::inspect;
use tokio::time::{Instant, sleep, timeout};

use bed::Bed;
use on_hosts::{fill, peak_mib, set_up, shell};
use writers::{connect, runtime};

const WITH_ETCDPLAN: [&str; 2] = [
    r#"exec "$ETCDPLAN" recover -f bed.yaml --lost h2 --lost h3 -o plan.json"#,
    r#"exec "$ETCDPLAN" apply plan.json --yes"#,
];

const BY_HAND: &str = r"ssh -F ssh/config 10.77.0.11 sudo sh -e <<'END'
systemctl stop etcd
cd /var/lib/etcd/default
etcdutl snapshot restore member/snap/db --skip-hash-check --data-dir new --name h1 \
  --initial-cluster h1=https://10.77.0.11:2380 --initial-advertise-peer-urls https://10.77.0.11:2380
mv member member.old && mv new/member . && rmdir new && chown -R etcd: member
systemctl start etcd
END";

/// What the survivor, which leads, was doing when the others were lost.
#[derive(Clone, Copy, PartialEq)]
enum Survivor {
    /// Its log has writes that its database lacks.
    Busy,
    Idle,
}

struct Measured {
    first_write: Duration,
    /// When each command ended.
    ends: Vec<Duration>,
    peak_mib: u64,
}

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_some() {
        return measure();
    }
    let bed = Bed::boot("recovery", "debian");
    assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "1").status().unwrap().success());
}

/// Runs on the hosts' network.
fn measure() {
    set_up();
    // Each recovery makes a cluster with another id.
    bed::succeed(&mut shell("sed -i '/^  id:/d' bed.yaml"));
    for size in env::var("MIB").unwrap_or("0 1024".to_owned()).split_whitespace() {
        fill(1, size.parse().unwrap());
        println!("{size} MiB   first write  ratio  `recover`    whole  memory");
        for _ in 0..env::var("ROUNDS").map_or(3, |text| text.parse().unwrap()) {
            let ours = [Survivor::Busy, Survivor::Idle].map(|it| time(it, &WITH_ETCDPLAN));
            let by_hand = time(Survivor::Idle, &[BY_HAND]).first_write;
            println!("  by hand {:9.2} s", by_hand.as_secs_f64());
            for (name, Measured { first_write, ends, peak_mib }) in
                ["busy", "idle"].iter().zip(ours)
            {
                let ratio = first_write.div_duration_f64(by_hand);
                let [first, planned, whole] =
                    [first_write, ends[0], ends[1]].map(|it| it.as_secs_f64());
                println!(
                    "  {name} {first:12.2} s {ratio:6.2} {planned:8.2} s {whole:6.1} s {peak_mib:3} MiB"
                );
            }
            bed::succeed(&mut shell(r#""$ETCDPLAN" apply -f bed.yaml --yes"#));
        }
    }
}

/// Deletes the data of two members, and runs these commands while a client tries to write.
fn time(survivor: Survivor, commands: &[&str]) -> Measured {
    bed::run(1, "rm -rf /var/lib/etcd/default/member.*");
    bed::run(2, "systemctl disable --now etcd");
    bed::run(3, "systemctl disable etcd; systemctl kill --signal STOP etcd");
    // It leads for another second.
    if survivor == Survivor::Busy {
        runtime().block_on(write());
    }
    bed::run(3, "systemctl kill --signal KILL etcd; systemctl stop etcd");
    for host in [2, 3] {
        bed::run(host, "rm -r /var/lib/etcd/default/member*");
    }
    // The survivor finds that it has no leader.
    thread::sleep(Duration::from_secs(5));
    let data = bed::folder().join("h1/disk/var/lib/etcd/default");
    let log = inspect(&data, None).unwrap().unwrap().log;
    assert_eq!(log.last > log.committed, survivor == Survivor::Busy, "{log:?}");
    let began = Instant::now();
    let client = thread::spawn(move || {
        runtime().block_on(async {
            while !write().await {
                sleep(Duration::from_millis(50)).await;
            }
        });
        began.elapsed()
    });
    let (mut ends, mut peak) = (Vec::new(), 0);
    for command in commands {
        peak = peak.max(peak_mib(command));
        ends.push(began.elapsed());
    }
    Measured { first_write: client.join().unwrap(), ends, peak_mib: peak }
}

/// Whether h1 takes a write on a new connection.
async fn write() -> bool {
    let put = async { connect(1).await.put("a", "b", None).await };
    matches!(timeout(Duration::from_millis(300), put).await, Ok(Ok(_)))
}
