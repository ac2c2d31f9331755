//! A cluster's life on one layout, while clients write. The user edits only the topology file.

use crate::bed::{self, address, cut, reboot};
use crate::cluster::{
    self, await_health, endpoint, leader, process, processes, quota, started, voters,
};
use crate::layouts::{HostFile, Layout, QUOTA, RAISED_QUOTA, Syntax};
use crate::operator::{self, Output, TOPOLOGY, apply, assert_no_changes, etcdplan, plan};
use crate::writers::Writers;

pub(crate) fn run(layout: &Layout) {
    let writers = Writers::start();
    the_cluster_is_adopted();
    the_leader_is_replaced(layout);
    a_dead_member_is_replaced(layout);
    let members = voters(5);
    the_quota_is_raised(layout, &members);
    every_host_reboots(&members);
    assert_no_changes();
    the_status_shows_the_hosts(layout, &members);
    writers.verify(&members);
}

pub(crate) fn the_cluster_is_adopted() {
    operator::adopt();
    assert_eq!(operator::topology()["driver"]["kind"], "ssh");
    crate::game_day::assert_hosts_are_well();
    assert_no_changes();
}

fn the_leader_is_replaced(layout: &Layout) {
    let old = leader(&[1, 2, 3]);
    replace(layout, old, 4);
    // The old member must not come back, and the others no longer know its address.
    assert_eq!(processes(old), [0; 0]);
    if layout.syntax == Syntax::Manifest {
        assert_eq!(bed::run(old, "ls /etc/kubernetes/manifests"), "");
    } else {
        assert_eq!(bed::run(old, "systemctl is-enabled etcd || true"), "disabled\n");
    }
}

/// The dead member is the one through which the cluster was adopted, if that is still there.
fn a_dead_member_is_replaced(layout: &Layout) {
    let dead = voters(4)[0];
    cut(dead);
    leader(&voters(4)[1..]);
    replace(layout, dead, 5);
}

/// Replaces a member by a spare host, and leaves the other members alone.
pub(crate) fn replace(layout: &Layout, old: usize, new: usize) -> Output {
    let mut members = operator::hosts();
    members.retain(|&host| host != old);
    let others = |hosts: &[usize]| -> Vec<_> {
        hosts.iter().map(|&host| (process(host), layout.settings(host))).collect()
    };
    let (before, spare) = (others(&members), layout.settings(new));
    operator::replace(old, new);
    let output = apply("", 0);
    assert_eq!(others(&members), before);
    members.push(new);
    assert_eq!(voters(new), members);
    assert_is_like_its_peers(layout, new);
    assert_keeps(&spare, &layout.settings(new));
    output
}

pub(crate) fn assert_is_like_its_peers(layout: &Layout, host: usize) {
    let Layout { data_dir, user, syntax, .. } = layout;
    let logs = bed::run(host, "find / -xdev -type d -path '*/member/wal' -printf '%p %u\\n'");
    assert_eq!(logs, format!("{data_dir}/member/wal {user}\n"));
    let listeners = bed::run(host, "ss -Hltn");
    for listener in ["127.0.0.1:2379".to_owned(), format!("{}:2379", address(host))] {
        assert!(listeners.contains(&listener), "{listeners}");
    }
    assert_eq!(quota(host), QUOTA);

    let text = layout.settings(host).text;
    for (flag, value) in [
        ("quota-backend-bytes", QUOTA.to_string()),
        ("advertise-client-urls", endpoint(host)),
        ("key-file", layout.inside(&layout.key(host))),
    ] {
        let is_set = |line: &str| line.contains(&syntax.spell(flag)) && line.contains(&value);
        assert!(text.lines().any(is_set), "{} lacks {flag}:\n{text}", layout.file);
    }
    if *syntax == Syntax::Manifest {
        assert!(listeners.contains("127.0.0.1:2381"), "the probes have no listener: {listeners}");
        let pod: serde_yaml::Value = serde_yaml::from_str(&text).unwrap();
        // kubeadm finds etcd by this annotation.
        let urls = "kubeadm.kubernetes.io/etcd.advertise-client-urls";
        assert_eq!(pod["metadata"]["annotations"][urls], endpoint(host));
        // kubeadm's 24 failures would kill a learner that is still catching up.
        let failures = &pod["spec"]["containers"][0]["startupProbe"]["failureThreshold"];
        assert!(failures.as_u64().unwrap() > 24, "{text}");
    }
}

/// A file that the spare host had keeps its owner, its mode, and each line that does not set up etcd.
fn assert_keeps(before: &HostFile, after: &HostFile) {
    assert!(before.access.is_empty() || before.access == after.access, "{before:?} {after:?}");
    let may_change = ["ExecStart=", "ETCD_NAME=", "ETCD_INITIAL_CLUSTER=", "localhost:2379"];
    for line in before.text.lines().filter(|line| !may_change.iter().any(|it| line.contains(it))) {
        assert!(after.text.lines().any(|kept| kept == line), "lost `{line}`:\n{}", after.text);
    }
}

fn the_quota_is_raised(layout: &Layout, members: &[usize]) {
    let (old, new) = (QUOTA.to_string(), RAISED_QUOTA.to_string());
    let before: Vec<_> =
        members.iter().map(|&host| (started(host), layout.settings(host))).collect();
    operator::set_variable("ETCD_QUOTA_BACKEND_BYTES", &new);
    let setting = layout.syntax.spell("quota-backend-bytes");
    plan("--detailed-exitcode", 2).mentions(&[&setting, &old, &new]);

    let leader = plan_restarts(layout, members);
    let restarts = operator::restarts("quota.json");
    assert_eq!((restarts.len(), restarts.last()), (members.len(), Some(&leader)));
    etcdplan("apply quota.json --yes", 0);
    for (&host, (started_before, file)) in members.iter().zip(before) {
        assert_eq!(quota(host), RAISED_QUOTA);
        assert!(started(host) > started_before);
        // The restart also puts back the startup probe of a pod that has joined.
        let text = file.text.replace(&old, &new).replace("Threshold: 8640", "Threshold: 24");
        assert_eq!(layout.settings(host), HostFile { text, ..file });
    }
}

/// Saves the plan, and returns who was the leader all the while.
fn plan_restarts(layout: &Layout, members: &[usize]) -> usize {
    bed::wait_for("a plan without an election", || {
        let leader = leader(members);
        let before = cluster::status(leader);
        plan("-o quota.json", 0).mentions(&[
            layout.file,
            &QUOTA.to_string(),
            &RAISED_QUOTA.to_string(),
        ]);
        (before.is_leader && cluster::status(leader).term == before.term).then_some(leader)
    })
}

fn every_host_reboots(members: &[usize]) {
    for &host in members {
        let id = cluster::status(host).id;
        reboot(host);
        await_health(host);
        assert_eq!((cluster::status(host).id, quota(host)), (id, RAISED_QUOTA));
    }
}

fn the_status_shows_the_hosts(layout: &Layout, members: &[usize]) {
    let supervisor = if layout.syntax == Syntax::Manifest { "pod" } else { "etcd.service" };
    let status = etcdplan(&format!("status -f {TOPOLOGY} --hosts"), 0).all;
    for &host in members {
        let words = [&format!("h{host}"), supervisor, &cluster::status(host).version];
        let is_its_row = |line: &str| words.iter().all(|word| line.contains(word));
        assert!(status.lines().any(is_its_row), "no line has {words:?}");
    }
}
