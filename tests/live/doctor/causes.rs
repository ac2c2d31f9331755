//! Real clusters with one fault each, and healthy ones. They need a machine that does nothing else, and `strace`:
//!
//! ```sh
//! cargo test --test live doctor::causes -- --ignored --test-threads 1
//! ```
//!
//! With `BLESS=1`, the measurements are saved in `tests/fast/doctor`, where the fast tests judge them again.

use std::env;
use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use support::{Program, Servers};

use super::{doctor, messages, put_all, run};
use crate::writers::{Writers, connect};

const MEMORY: &str = "/dev/shm";
const COMPACTS: [&str; 1] = ["--auto-compaction-retention=10s"];

/// Three members that sync their data, which is in memory.
fn start(program: &Program, flags: &[&str]) -> Servers {
    let flags = [&["--unsafe-no-fsync=false"], flags].concat();
    let servers = Servers::start_in(Path::new(MEMORY), program, 3, None, &flags);
    run(&servers, "adopt -o t.yaml");
    servers
}

fn endpoints(servers: &Servers) -> Vec<String> {
    (1..=3).map(|member| servers.client_url(member)).collect()
}

/// Tries to make a member the leader, and returns whether it is.
fn lead(servers: &Servers, member: usize) -> bool {
    let Ok(list) = servers.try_etcdctl(&["member", "list"]) else { return false };
    let line = list.lines().find(|line| line.contains(&format!(" m{member},"))).unwrap();
    let others = format!("--endpoints={}", endpoints(servers)[1..].join(","));
    servers.try_etcdctl(&[&others, "move-leader", line.split(',').next().unwrap()]).is_ok()
}

/// Checks that exactly these problems are found.
fn expect(case: &str, servers: &Servers, flags: &str, problems: &[&str]) -> Value {
    let seen = doctor(servers, flags);
    let found = messages(&seen["findings"]);
    println!(
        "{case}, {}: {found:?}; notes: {:?}",
        servers.program.version,
        messages(&seen["warnings"])
    );
    assert_eq!(found, problems, "{seen}");
    if env::var_os("BLESS").is_some() {
        let mut measured = seen.clone();
        measured
            .as_object_mut()
            .unwrap()
            .retain(|field, _| !["findings", "warnings"].contains(&&**field));
        let (minor, _) = servers.program.version.rsplit_once('.').unwrap();
        fs::write(format!("tests/fast/doctor/{case}-{minor}.json"), format!("{measured}\n"))
            .unwrap();
    }
    seen
}

/// Delays each `fdatasync` of a member until it is dropped.
struct SlowDisk(Child);

impl SlowDisk {
    fn new(servers: &Servers, member: usize, delay: Duration) -> Self {
        let inject = format!("inject=fdatasync:delay_enter={}", delay.as_micros());
        let mut strace = Command::new("strace");
        strace.args([
            "-f",
            "-e",
            "trace=fdatasync",
            "-e",
            &inject,
            "-p",
            &servers.pid(member).to_string(),
        ]);
        Self(strace.stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
#[ignore = "quiet"]
async fn a_slow_disk() {
    for program in Program::all() {
        // A compaction on the slow disk would block the metrics, which is the next test.
        let servers = start(&program, &["--auto-compaction-retention=1h"]);
        assert!(lead(&servers, 1));
        let writers = Writers::start(&endpoints(&servers));
        // Thousands of quick syncs hide the slow ones in the figures since the start.
        sleep(Duration::from_secs(10));
        let disk = SlowDisk::new(&servers, 3, Duration::from_millis(220));
        sleep(Duration::from_secs(1));
        expect("slow-follower-disk", &servers, "--no-keys", &["the disk of m3 is slow"]);
        drop(disk);
        let disk = SlowDisk::new(&servers, 1, Duration::from_millis(30));
        sleep(Duration::from_secs(1));
        expect("slow-leader-disk", &servers, "--no-keys", &["the disk of m1 is slow"]);
        drop(disk);
        sleep(Duration::from_secs(1));
        expect("repaired-disk", &servers, "--no-keys", &[]);

        let _disk = SlowDisk::new(&servers, 3, Duration::from_secs(5));
        sleep(Duration::from_secs(12));
        let (code, status) = run(&servers, "status");
        // A firewall is the advice for a member that is cut off, and for a broken link.
        let blames_network = status.contains("firewall") || status.contains("unreachable");
        assert!(code == 3 && status.contains("WAL") && !blames_network, "{status}");
        assert!(
            messages(&doctor(&servers, "--no-keys")["findings"])
                .contains(&"the disk of m3 is slow")
        );
        drop(writers);
    }
}

#[tokio::test]
#[ignore = "quiet"]
async fn a_disk_that_hangs() {
    for program in Program::all() {
        let servers = start(&program, &["--auto-compaction-retention=1h"]);
        assert!(lead(&servers, 1));
        let _writers = Writers::start(&endpoints(&servers)[..1]);
        let _disk = SlowDisk::new(&servers, 3, Duration::from_secs(30));
        sleep(Duration::from_secs(2));
        let seen = doctor(&servers, "--no-keys");
        assert!(messages(&seen["findings"]).contains(&"the disk of m3 is probably hung"), "{seen}");
        assert!(!seen["findings"].to_string().contains("W0711"), "{seen}");
    }
}

#[test]
#[ignore = "quiet"]
fn a_member_that_dies_or_returns_in_the_window() {
    let mut servers = start(&Program::all().pop().unwrap(), &COMPACTS);
    assert!(lead(&servers, 1));
    let mut problems_if = |event: fn(&mut Servers, usize)| {
        let mut doctor = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
        doctor.args(["doctor", "--format=json", "--no-keys", "--window=15s", "--endpoints"]);
        doctor.arg(servers.client_url(1)).stdout(Stdio::piped()).stderr(Stdio::piped());
        let doctor = doctor.spawn().unwrap();
        sleep(Duration::from_secs(10));
        event(&mut servers, 3);
        let seen: Value =
            serde_json::from_slice(&doctor.wait_with_output().unwrap().stdout).unwrap();
        messages(&seen["findings"]).join("; ")
    };
    assert_eq!(problems_if(Servers::kill), "m3 is dead");
    assert_eq!(problems_if(Servers::restart), "the cluster's health has changed during the window");
    assert_eq!(messages(&doctor(&servers, "--no-keys")["findings"]), [""; 0]);
}

#[test]
#[ignore = "quiet"]
fn a_compaction_on_a_disk_that_hangs() {
    let servers = start(&Program::all().pop().unwrap(), &[]);
    assert!(lead(&servers, 1));
    servers.etcdctl(&["put", "a", "b"]);
    // etcd commits that write a moment later, and the compaction must not queue behind it.
    sleep(Duration::from_secs(2));
    let _disk = SlowDisk::new(&servers, 3, Duration::from_secs(15));
    sleep(Duration::from_secs(1));
    servers.etcdctl(&["compact", "2"]);
    // The entry first waits for the WAL.
    sleep(Duration::from_secs(16));
    let seen = doctor(&servers, "--no-keys");
    assert!(messages(&seen["findings"]).contains(&"the disk of m3 is probably hung"), "{seen}");
}

#[tokio::test]
#[ignore = "quiet"]
async fn a_slow_link() {
    const SLOW: [&str; 1] = ["the link between m2 and m3 is slow"];
    let (flags, delay) = (["--unsafe-no-fsync=false"], Duration::from_millis(100));
    let mut clusters = Vec::new();
    for program in Program::all() {
        clusters.push(Servers::with_slow_link(Path::new(MEMORY), &program, &flags, [2, 3], delay));
        let servers = &clusters[clusters.len() - 1];
        while !lead(servers, 2) {
            sleep(Duration::from_millis(200));
        }
        // Before etcd's own probes show it.
        expect("slow-link-to-leader", servers, "--no-keys", &SLOW);
        assert!(lead(servers, 1));
    }
    sleep(Duration::from_secs(35));
    for servers in &clusters {
        expect("slow-link-of-followers", servers, "--no-keys", &SLOW);
    }
}

#[tokio::test]
#[ignore = "quiet"]
async fn a_leader_that_keeps_changing() {
    const CHANGES: [&str; 1] = ["the leader keeps changing"];
    for program in Program::all() {
        let (servers, is_over) = (start(&program, &COMPACTS), AtomicBool::new(false));
        thread::scope(|scope| {
            scope.spawn(|| {
                for member in
                    (1..=3).cycle().take(30).take_while(|_| !is_over.load(Ordering::Relaxed))
                {
                    lead(&servers, member);
                    sleep(Duration::from_millis(600));
                }
            });
            sleep(Duration::from_secs(2));
            expect("changing-leader", &servers, "--no-keys", &CHANGES);
            is_over.store(true, Ordering::Relaxed);
        });
        expect("changed-leader", &servers, "--no-keys", &CHANGES);
    }
}

#[tokio::test]
#[ignore = "quiet"]
async fn history_that_nothing_compacts() {
    const GROWS: [&str; 1] =
        ["nothing compacts the history, so the database grows until it is full"];
    for program in Program::all() {
        let servers = start(&program, &[]);
        let mut client = connect(&servers.client_url(1)).await.unwrap();
        for _ in 0..300 {
            put_all(&mut client, (0..20).map(|n| format!("/locks/{n}")), 4000).await;
        }
        let seen = expect("uncompacted", &servers, "--window 1s", &GROWS);
        assert!(seen["findings"][0]["details"].to_string().contains("under `/locks/`"), "{seen}");
        expect("uncompacted-without-keys", &servers, "--window 1s --no-keys", &GROWS);
        let (code, printed) = run(&servers, "apply -f t.yaml --free-space --yes");
        assert_eq!(code, 0, "{printed}");
        expect("freed", &servers, "--window 1s", &[]);
    }
}

#[tokio::test]
#[ignore = "quiet"]
async fn one_huge_prefix() {
    for program in Program::all() {
        let servers = start(&program, &[COMPACTS[0], "--quota-backend-bytes=134217728"]);
        let mut client = connect(&servers.client_url(1)).await.unwrap();
        put_all(&mut client, (0..2000).map(|n| format!("/registry/pods/ns{}/p{n}", n % 7)), 2000)
            .await;
        put_all(
            &mut client,
            (0..40_000).map(|n| format!("/registry/events/ns{}/e{n}", n % 7)),
            1000,
        )
        .await;
        expect(
            "huge-prefix",
            &servers,
            "--window 1s",
            &["`/registry/events/` holds 91 % of the data"],
        );
        servers.etcdctl(&["del", "--prefix", "/registry/events/"]);
        let (code, printed) = run(&servers, "apply -f t.yaml --free-space --yes");
        assert_eq!(code, 0, "{printed}");
        assert_eq!(messages(&doctor(&servers, "--window 1s")["findings"]), [""; 0]);
    }
}

#[tokio::test]
#[ignore = "quiet"]
async fn very_many_leases() {
    const MANY: [&str; 1] = ["there are 100000 leases"];
    for program in Program::all() {
        let servers = start(&program, &COMPACTS);
        let client = connect(&servers.client_url(1)).await.unwrap();
        join_all((0..200).map(async |_| {
            let mut leases = client.lease_client();
            for _ in 0..500 {
                leases.grant(3600, None).await.unwrap();
            }
        }))
        .await;
        expect("leases", &servers, "--window 1s", &MANY);
        expect("leases-without-keys", &servers, "--window 1s --no-keys", &MANY);
    }
}

#[tokio::test]
#[ignore = "quiet"]
async fn a_healthy_cluster_needs_no_action() {
    for program in Program::all() {
        let servers = start(&program, &COMPACTS);
        for _ in 0..20 {
            expect("idle", &servers, "", &[]);
        }
        let writers = [(); 4].map(|()| Writers::start(&endpoints(&servers)));
        for _ in 0..20 {
            expect("under-load", &servers, "", &[]);
        }
        drop(writers);
    }
}

#[test]
#[ignore = "quiet"]
fn healthy_on_a_lan_across_regions_and_after_maintenance() {
    let program = Program::all().pop().unwrap();
    let twenty_times = |case, servers: &Servers| {
        for _ in 0..20 {
            expect(case, servers, "", &[]);
        }
        let (_, text) = run(servers, "doctor");
        assert!(text.lines().count() <= 15, "{text}");
    };
    // These start first, so that etcd's probes have settled when their turn comes.
    let flags = ["--unsafe-no-fsync=false", COMPACTS[0]];
    let regions =
        Servers::in_regions(Path::new(MEMORY), &program, &flags, Duration::from_millis(60));
    let lan = start(&program, &COMPACTS);
    let writers = Writers::start(&endpoints(&lan));
    twenty_times("lan", &lan);
    drop(writers);

    run(&lan, "apply -f t.yaml --free-space --yes");
    for _ in 0..4 {
        assert_eq!(run(&lan, "apply -f t.yaml --defragment all --yes").0, 0);
    }
    twenty_times("after-maintenance", &lan);
    drop(lan);

    let _writers = Writers::start(&endpoints(&regions));
    twenty_times("regions", &regions);
}
