//! The lock has one holder at a time, and expires if that holder dies.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::time::Duration;

use etcdplan::internal::{
    Cluster, ClusterId, Etcd, Keys, LOCK_IS_LOST, Lock, Settings, Urls, lock_machine,
};
use support::{Program, Servers};
use tokio::time::{Instant, sleep};

use crate::desk::Desk;
use crate::runs::pids;
use crate::{PATIENCE, connect, settings, until};

/// The greatest age of a lock at which a run still acts.
const FRESH: Duration = Duration::from_secs(5);

#[tokio::test]
async fn one_run_at_a_time() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        let alice = Arc::new(connect(&servers));
        // If the configured endpoint does not answer, the members' URLs are used.
        let given =
            Settings { endpoints: Urls::observed(&["http://127.0.0.1:1"]), ..Settings::default() };
        let nobody = Arc::new(Cluster::new(given.clone()).unwrap());
        let refused = Lock::take(&nobody, "nobody", Duration::ZERO).await.unwrap_err();
        assert_eq!(refused.code, "E0402");
        let bob = Settings { members: settings(&servers).endpoints, ..given };
        let bob = Arc::new(Cluster::new(bob).unwrap());
        until(&alice, "voters=(m1)").await;
        let lock = Lock::take(&alice, "alice on bastion", PATIENCE).await.unwrap();
        let refused = Lock::take(&bob, "bob", Duration::ZERO).await.unwrap_err();
        assert_eq!(refused.code, "E0440");
        assert!(refused.message.as_str().ends_with("alice on bastion"), "{refused}");

        // The lock is renewed while it is held.
        let taken_at = lock.renewed_at();
        while lock.renewed_at() == taken_at {
            assert!(taken_at.elapsed() < PATIENCE, "the lock is not renewed");
            sleep(Duration::from_millis(100)).await;
        }
        let waiting = tokio::spawn(async move { Lock::take(&bob, "bob", PATIENCE).await });
        lock.release().await;
        let lock = waiting.await.unwrap().unwrap();

        // A holder that dies does not release the lock.
        let died_at = Instant::now();
        drop(lock);
        let lock = Lock::take(&alice, "alice on bastion", PATIENCE).await.unwrap();
        println!("{}: a lost lock ends after {:?}", program.version, died_at.elapsed());

        // Once the key is deleted, renewing the lease no longer confirms the lock.
        servers.etcdctl(&["del", "etcdplan/lock"]);
        let deleted_at = Instant::now();
        while lock.check(FRESH).is_ok() {
            assert!(deleted_at.elapsed() < PATIENCE, "a lock without its key is still confirmed");
            sleep(Duration::from_millis(100)).await;
        }
        assert!(lock.renewed_at() < deleted_at);
    }
}

#[tokio::test]
async fn a_lock_is_renewed_again_after_a_stall() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        let lock = Lock::take(&Arc::new(connect(&servers)), "alice", PATIENCE).await.unwrap();
        servers.freeze(1);
        let frozen_at = Instant::now();
        while lock.check(FRESH).is_ok() {
            assert!(frozen_at.elapsed() < PATIENCE, "a lock without a cluster is still confirmed");
            sleep(Duration::from_millis(100)).await;
        }
        let thawed_at = Instant::now();
        servers.thaw(1);
        while lock.renewed_at() < thawed_at {
            assert!(thawed_at.elapsed() < PATIENCE, "{}: no renewal", program.version);
            sleep(Duration::from_millis(100)).await;
        }
    }
}

/// A renewal takes two round trips, which are 1.4 s here.
#[tokio::test]
#[ignore = "quiet: it measures the age of a lock"]
async fn a_lock_stays_fresh_over_a_slow_link() {
    let only_far = "--advertise-client-urls=http://ADDRESS:12379";
    let servers = Servers::start(&Program::all().pop().unwrap(), 1, None, &[only_far]);
    let endpoints = Urls::observed(&[servers.distant_client_url(1, Duration::from_millis(700))]);
    let cluster = Cluster::new(Settings { endpoints, ..Settings::default() }).unwrap();
    let lock = Lock::take(&Arc::new(cluster), "alice", PATIENCE).await.unwrap();
    let mut renewals = BTreeSet::new();
    while renewals.len() < 4 {
        lock.check(FRESH).unwrap();
        renewals.insert(lock.renewed_at());
        sleep(Duration::from_millis(50)).await;
    }
}

/// The fallback for when the lock cannot be written to etcd.
#[test]
fn one_run_on_this_machine() {
    let id = ClusterId::new(0x10cc);
    let first = lock_machine(id).unwrap();
    assert_eq!(lock_machine(id).unwrap_err().code, "E0440");
    drop(first);
    lock_machine(id).unwrap();
}

#[tokio::test]
async fn a_lost_lock_changes_no_key() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        let cluster = Arc::new(connect(&servers));
        until(&cluster, "voters=(m1)").await;
        let lock = Lock::take(&cluster, "alice", PATIENCE).await.unwrap();
        assert_eq!(Etcd::write_key(&*cluster, "etcdplan/a", "1").await, Ok(()));
        let lost = Err(LOCK_IS_LOST.to_owned());
        for by_another in [&["del", "etcdplan/lock"][..], &["put", "etcdplan/lock", "bob"]] {
            servers.etcdctl(by_another);
            assert_eq!(Etcd::write_key(&*cluster, "etcdplan/a", "2").await, lost);
            assert_eq!(Etcd::delete_key(&*cluster, "etcdplan/a").await, lost);
        }
        lock.release().await;
        let found = Etcd::read_keys(&*cluster, Keys::One("etcdplan/a"), true).await.unwrap();
        assert_eq!(found["etcdplan/a"], b"1");
    }
}

/// Applies a setting that makes a single member reject writes, and reverts it with the command that E0459 prints.
/// Returns the output with that error.
fn revert_without_the_lock(desk: &Desk, setting: &str, value: &str) -> String {
    desk.start_sandbox(1);
    desk.edit("topology.yaml", "next.yaml", |file| file["host"]["env"][setting] = value.into());
    desk.run("apply -f sandbox/next.yaml --yes --allow-outage", 5);

    let members = desk.folder.path().join("sandbox/members");
    let before = pids(&members);
    let told = desk.run("apply -f sandbox/topology.yaml --yes --allow-outage", 1);
    assert!(told.contains("E0459") && told.contains("Nothing was changed."), "{told}");
    assert_eq!(pids(&members), before);

    let command = told.split('`').find(|span| span.ends_with("--lock none")).expect(&told);
    desk.run(command.strip_prefix("etcdplan ").unwrap(), 0);
    let plan = desk.run("plan -f sandbox/topology.yaml --detailed-exitcode", 0);
    assert!(!plan.contains("W0420"), "{plan}");
    told
}

/// A desk whose etcd gets this flag along with `ETCD_MAX_WALS=7`. A file with such a limit would be refused.
fn desk_with_hidden_flag(program: &Program, flag: &str) -> Desk {
    let mut desk = Desk::new(program);
    let script = format!(
        "#!/bin/sh\n[ \"$ETCD_MAX_WALS\" != 7 ] || set -- \"$@\" {flag}\nexec {} \"$@\"\n",
        desk.etcd.display()
    );
    desk.etcd = desk.folder.path().join("etcd");
    fs::write(&desk.etcd, script).unwrap();
    fs::set_permissions(&desk.etcd, fs::Permissions::from_mode(0o755)).unwrap();
    desk
}

#[test]
fn a_rejected_lock_or_record_has_a_way_out() {
    for program in Program::all() {
        let told = revert_without_the_lock(&Desk::new(&program), "ETCD_MAX_REQUEST_BYTES", "1025");
        assert!(told.contains("request is too large"), "{told}");

        let desk = desk_with_hidden_flag(&program, "--max-txn-ops=0");
        let told = revert_without_the_lock(&desk, "ETCD_MAX_WALS", "7");
        assert!(told.contains("too many operations"), "{told}");
    }
}

#[test]
#[ignore = "long"]
fn a_lock_that_outlives_its_lease_has_a_way_out() {
    // From 3.6 on, a member with this limit cannot publish its URLs, and so never serves.
    for program in Program::all_with("etcd 3.5", |program| program.version.starts_with("3.5")) {
        let desk = desk_with_hidden_flag(&program, "--max-request-bytes=20");
        let told = revert_without_the_lock(&desk, "ETCD_MAX_WALS", "7");
        assert!(told.contains("the lock is stuck"), "{told}");
        desk.run("apply -f sandbox/topology.yaml --yes --allow-outage --restart all", 0);
    }
}
