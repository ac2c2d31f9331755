//! Compares a move with data to the same by hand: stop, `tar | ssh`, update, start. Clients write all the time.
//!
//! ```sh
//! cargo bench --bench move_data      # as root; the hosts' disks take 10 GiB of memory
//! ```
//!
//! A member is down from its last read on the old host to its first on the new one. There are no pass or fail
//! thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

mod on_hosts;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, thread};

use futures_util::future::join_all;
use support::bed::{self, cluster, writers};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use bed::Bed;
use on_hosts::{fill, peak_mib, print_etcd_version, random, set_up, shell};
use writers::{connect, runtime};

/// The settings of the new host are ready before the clock starts, and so are the connections.
const BY_HAND: &str = r#"
on() { host=$1 && shift && ssh -F ssh/config -o ControlMaster=auto -o ControlPersist=20 -S "ssh/$host" "10.77.0.1$host" sudo "$@"; }
on "$OLD" cat /etc/default/etcd | sed "s/10.77.0.1$OLD/10.77.0.1$NEW/g" | on "$NEW" tee /etc/default/etcd
on "$NEW" install -d -m 700 -o etcd /var/lib/etcd/default
on "$OLD" systemctl disable etcd
on "$OLD" systemctl stop etcd
on "$OLD" tar -C /var/lib/etcd/default -c member | on "$NEW" tar -C /var/lib/etcd/default -x
./etcdctl --endpoints https://10.77.0.11:2379 --cacert ca.crt --cert client.crt --key client.key \
  member update "$ID" --peer-urls "https://10.77.0.1$NEW:2380"
on "$NEW" systemctl start etcd
"#;

/// The load: so many clients each overwrite a key of 1 KiB 50 times a second.
const CLIENTS: usize = 4;

fn main() {
    if env::var_os("ETCDPLAN_BENCH_INSIDE").is_some() {
        return measure();
    }
    let bed = Bed::boot(concat!(env!("CARGO_TARGET_TMPDIR"), "/move-data"), "debian");
    assert!(bed.enter().env("ETCDPLAN_BENCH_INSIDE", "1").status().unwrap().success());
}

/// Runs on the hosts' network. h1 leads and takes the writes, and h3 moves from host to host.
fn measure() {
    print_etcd_version();
    set_up();
    fill(1, 200);
    println!("200 MiB: {}", with_etcdplan(3, 4, ""));
    fill(1, 1024);
    for _ in 0..env::var("ROUNDS").map_or(2, |text| text.parse().unwrap()) {
        let mut script = shell(BY_HAND);
        script.envs([("OLD", "4"), ("NEW", "5")]).env("ID", format!("{:x}", cluster::status(4).id));
        let (down, _) = down_time(4, 5, || bed::succeed(&mut script));
        println!("1 GiB by hand: down for {down:.1?}");
        forget(4, 5);
        println!("1 GiB: {}", with_etcdplan(5, 4, ""));
    }
    // One member of this size is enough for the memory of etcdplan.
    let others =
        r"sed -i '/- name: h[12]/,/clientURLs/d' bed.yaml; $ETCDPLAN apply -f bed.yaml --yes";
    bed::succeed(&mut shell(others));
    for host in [1, 2] {
        bed::run(host, "rm -r /var/lib/etcd/default");
    }
    fill(4, 2048);
    // The file is about to have the member's next URL.
    bed::succeed(&mut shell("sed -i 's/10.77.0.11:2379/10.77.0.14:2379/' bed.yaml"));
    println!("2 GiB, the only voter: {}", with_etcdplan(4, 5, "--allow-outage"));
}

fn with_etcdplan(old: usize, new: usize, flags: &str) -> String {
    let edit = format!(
        "sed -i '/data: copy/d; /^  - name: h3/a\\    data: copy
           /^members/,$s/10.77.0.1{old}/10.77.0.1{new}/g' bed.yaml"
    );
    bed::succeed(&mut shell(&edit));
    let (apply, began) = (format!("apply -f bed.yaml --yes {flags}"), Instant::now());
    let (down, peak) = down_time(old, new, || peak_mib(&format!("exec $ETCDPLAN {apply}")));
    let (took, said) = (began.elapsed(), on_hosts::said());
    bed::run(old, "rm -r /var/lib/etcd/default");
    let steps: Vec<_> =
        said.lines().filter(|line| line.starts_with('[') || line.contains(" sent ")).collect();
    format!("down for {down:.1?} of {took:.1?}, peak memory {peak} MiB\n  {}", steps.join("\n  "))
}

/// After a move by hand, the file says so, and the old data makes room.
fn forget(old: usize, new: usize) {
    let edit = format!("sed -i '/^members/,$s/10.77.0.1{old}/10.77.0.1{new}/g' bed.yaml");
    bed::succeed(&mut shell(&edit));
    bed::run(old, "rm -r /var/lib/etcd/default");
}

/// Moves a member under load.
fn down_time<T>(old: usize, new: usize, moves: impl FnOnce() -> T) -> (Duration, T) {
    let is_over = AtomicBool::new(false);
    let takes_writes = if cluster::processes(1).is_empty() { old } else { 1 };
    thread::scope(|scope| {
        let clients = || join_all((0..CLIENTS).map(|_| write(takes_writes, &is_over)));
        scope.spawn(move || runtime().block_on(clients()));
        let watch = scope.spawn(|| runtime().block_on(watch(old, new, &is_over)));
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(moves));
        is_over.store(true, Ordering::Relaxed);
        (watch.join().unwrap(), result.unwrap())
    })
}

async fn watch(old: usize, new: usize, is_over: &AtomicBool) -> Duration {
    let (mut clients, mut last) = ([connect(old).await, connect(new).await], Instant::now());
    loop {
        let is_last = is_over.load(Ordering::Relaxed);
        for (client, is_new) in clients.iter_mut().zip([false, true]) {
            let limit = Duration::from_secs(if is_new { 30 } else { 1 });
            match timeout(limit, client.get("health", None)).await {
                Ok(Ok(_)) if is_new => return last.elapsed(),
                Ok(Ok(_)) => last = Instant::now(),
                _ => {}
            }
        }
        assert!(!is_last, "the member does not answer on its new host");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn write(host: usize, is_over: &AtomicBool) {
    let (mut client, mut ticks) = (connect(host).await, interval(Duration::from_millis(20)));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    while !is_over.load(Ordering::Relaxed) {
        ticks.tick().await;
        let put = client.put(format!("load/{}", fastrand::u16(..)), random(1024), None);
        // The load goes on, whatever becomes of one write.
        let _ = timeout(Duration::from_secs(1), put).await;
    }
}
