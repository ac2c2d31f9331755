//! Compares the recovery of a cluster that has lost two of three hosts, which are off, with the same job by hand, over ssh.
//!
//! ```sh
//! cargo bench --bench recovery                       # as root: with an empty database, and with 1 GiB
//! MIB="200 2048" ROUNDS=1 cargo bench --bench recovery  # with these sizes; 2 GiB takes 10 GiB of memory
//! ```
//!
//! By hand, the survivor's database is restored as it is: that skips the writes which only its log has, and all
//! checks. The row `silent` is an idle survivor whose connections to the lost hosts are still open: etcdplan must see 5 s of
//! silence first. In the other rows those connections are closed, so they show the time without that wait. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

mod on_hosts;

use etcdplan::internal::inspection;
use std::time::Duration;
use std::{env, thread};

use support::bed::{self, cluster, writers};
use tokio::time::{Instant, sleep, timeout};

use bed::Bed;
use on_hosts::{fill, peak_mib, print_etcd_version, set_up, shell};
use writers::{connect, runtime};

const RECOVER: &str = r#"exec "$ETCDPLAN" apply -f bed.yaml --yes --lost h$1 --lost h$2"#;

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
    /// It is idle, and still counts the others as connected.
    Unaware,
}

/// The times count from the start of one command.
struct Measured {
    first_write: Duration,
    whole: Duration,
    peak_mib: u64,
}

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_some() {
        return measure();
    }
    let bed = Bed::boot(concat!(env!("CARGO_TARGET_TMPDIR"), "/recovery"), "debian");
    assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "1").status().unwrap().success());
}

/// Runs on the hosts' network.
fn measure() {
    print_etcd_version();
    set_up();
    // Each recovery makes a cluster with another id.
    bed::succeed(&mut shell("sed -i '/^  id:/d' bed.yaml"));
    let mut others = [2, 3];
    for size in env::var("MIB").unwrap_or("0 1024".to_owned()).split_whitespace() {
        fill(1, size.parse().unwrap());
        println!("{size} MiB   first write  ratio    whole  memory");
        for _ in 0..env::var("ROUNDS").map_or(3, |text| text.parse().unwrap()) {
            let lost = lose(&mut others, Survivor::Idle);
            let by_hand = time(BY_HAND).first_write;
            println!("  by hand {:9.2} s", by_hand.as_secs_f64());
            bed::succeed(&mut shell(r#""$ETCDPLAN" apply -f bed.yaml --yes"#));
            make_spare(lost);
            for (name, survivor) in
                [("idle", Survivor::Idle), ("busy", Survivor::Busy), ("silent", Survivor::Unaware)]
            {
                let confirmed = cluster::confirm_lost(&others);
                let lost = lose(&mut others, survivor);
                let Measured { first_write, whole, peak_mib } =
                    time(&format!("set -- {} {}; {RECOVER} {confirmed}", lost[0], lost[1]));
                let ratio = first_write.div_duration_f64(by_hand);
                let [first, whole] = [first_write, whole].map(|it| it.as_secs_f64());
                println!("  {name:6} {first:10.2} s {ratio:6.2} {whole:6.1} s {peak_mib:3} MiB");
                make_spare(lost);
            }
        }
    }
}

/// Cuts the power of the other two members, and writes the spare hosts into their places. Returns the lost hosts.
fn lose(others: &mut [usize; 2], survivor: Survivor) -> [usize; 2] {
    let lost = *others;
    *others = if lost == [2, 3] { [4, 5] } else { [2, 3] };
    bed::run(1, "rm -rf /var/lib/etcd/default/member.*");
    let ends = if survivor == Survivor::Unaware { "" } else { "--now" };
    bed::run(lost[0], &format!("systemctl disable {ends} etcd"));
    bed::run(lost[1], "systemctl disable etcd; systemctl kill --signal STOP etcd");
    // It leads for another second.
    if survivor == Survivor::Busy {
        runtime().block_on(write());
    }
    if survivor != Survivor::Unaware {
        bed::run(lost[1], "systemctl kill --signal KILL etcd; systemctl stop etcd");
    }
    for (old, new) in lost.into_iter().zip(*others) {
        bed::cut(old);
        let entry = format!(r"/^members:/,$ {{ s/h{old}/h{new}/; s/\.1{old}:/.1{new}:/ }}");
        bed::succeed(&mut shell(&format!("sed -i '{entry}' bed.yaml")));
    }
    // The survivor finds that it has no leader.
    thread::sleep(Duration::from_secs(5));
    let data = bed::folder().join("h1/disk/var/lib/etcd/default");
    let log = inspection(&data, None).unwrap().unwrap().disk.log;
    assert_eq!(log.last > log.committed, survivor == Survivor::Busy, "{log:?}");
    lost
}

fn make_spare(hosts: [usize; 2]) {
    for host in hosts {
        bed::power_on(host);
        bed::run(host, "rm -r /var/lib/etcd/default/member*");
    }
}

/// Runs a command while a client tries to write.
fn time(command: &str) -> Measured {
    let began = Instant::now();
    let client = thread::spawn(move || {
        runtime().block_on(async {
            while !write().await {
                sleep(Duration::from_millis(50)).await;
            }
        });
        began.elapsed()
    });
    let (peak_mib, whole) = (peak_mib(command), began.elapsed());
    Measured { first_write: client.join().unwrap(), whole, peak_mib }
}

/// Whether h1 takes a write on a new connection.
async fn write() -> bool {
    let put = async { connect(1).await.put("a", "b", None).await };
    matches!(timeout(Duration::from_millis(300), put).await, Ok(Ok(_)))
}
