//! What etcd and the hosts say about the cluster, asked without etcdplan.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use crate::bed::{address, folder, run, wait_for};

static HAS_HTTPS: AtomicBool = AtomicBool::new(true);

/// Chooses the scheme of all later connections in this trial.
pub fn use_https(has_https: bool) {
    HAS_HTTPS.store(has_https, Ordering::Relaxed);
}

/// A member's client URL.
pub fn endpoint(host: usize) -> String {
    let scheme = if HAS_HTTPS.load(Ordering::Relaxed) { "https" } else { "http" };
    format!("{scheme}://{}:2379", address(host))
}

/// Waits until a member serves reads that need a quorum.
pub fn await_health(host: usize) {
    wait_for(&format!("h{host} to be healthy"), || etcdctl(host, &["get", "health"]));
}

/// The hosts of all members, in order, as this member knows them. Each must be a voter named after its host.
pub fn voters(host: usize) -> Vec<usize> {
    let list = wait_for("the member list", || etcdctl(host, &["member", "list"]));
    let mut hosts = Vec::new();
    for member in list["members"].as_array().unwrap() {
        assert!(member["isLearner"].is_null() && member["name"].is_string(), "{member}");
        let host = member["name"].as_str().unwrap()[1..].parse().unwrap();
        assert_eq!(member["clientURLs"][0], endpoint(host), "{member}");
        hosts.push(host);
    }
    hosts.sort_unstable();
    hosts
}

/// What a member says about itself.
#[derive(Debug)]
pub struct Status {
    pub id: u64,
    pub is_leader: bool,
    pub term: u64,
    pub version: String,
}

pub fn status(host: usize) -> Status {
    let answer = wait_for("a status", || etcdctl(host, &["endpoint", "status"]));
    let status = &answer[0]["Status"];
    Status {
        id: status["header"]["member_id"].as_u64().unwrap(),
        is_leader: status["leader"] == status["header"]["member_id"],
        term: status["raftTerm"].as_u64().unwrap(),
        version: status["version"].as_str().unwrap().to_owned(),
    }
}

/// The flags with which `apply -f` gives up these members. They must still answer.
pub fn confirm_lost(hosts: &[usize]) -> String {
    let flags = hosts.iter().map(|host| format!("--confirm-lost {:x}", status(*host).id));
    flags.collect::<Vec<_>>().join(" ")
}

pub fn leader(hosts: &[usize]) -> usize {
    wait_for("a leader", || hosts.iter().copied().find(|&host| status(host).is_leader))
}

pub fn make_leader(host: usize, members: &[usize]) {
    let id = format!("{:x}", status(host).id);
    wait_for(&format!("h{host} to lead"), || {
        etcdctl(leader(members), &["move-leader", &id]);
        status(host).is_leader.then_some(())
    });
}

/// The quota that a member's `/metrics` show.
pub fn quota(host: usize) -> u64 {
    let page = wait_for("the metrics", || {
        let mut curl = Command::new("curl");
        curl.args(["--disable", "--fail", "--noproxy", "*", "--max-time", "20"]);
        let output = with_certificates(curl.arg(endpoint(host) + "/metrics")).output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    });
    let value = page.lines().find_map(|line| line.strip_prefix("etcd_server_quota_backend_bytes "));
    value.unwrap().parse::<f64>().unwrap().to_string().parse().unwrap()
}

/// The ids of the etcd servers on a host. `etcd --version`, a gateway and a script named `etcd` are not servers.
pub fn processes(host: usize) -> Vec<u32> {
    let others = "-e --version -e ' Z' -e 'etcd gateway' -e ' /bin/bash '";
    let listed = run(host, &format!("ps -C etcd -o pid=,stat=,args= | grep -v {others} || true"));
    listed.lines().map(|line| line.split_whitespace().next().unwrap().parse().unwrap()).collect()
}

/// The id of the one etcd on a host.
pub fn process(host: usize) -> u32 {
    let processes = processes(host);
    assert_eq!(processes.len(), 1, "h{host} runs etcd as {processes:?}");
    processes[0]
}

/// When a host's etcd started, in clock ticks. All hosts share the clock.
pub fn started(host: usize) -> u64 {
    run(host, &format!("cut -d ' ' -f 22 /proc/{}/stat", process(host))).trim().parse().unwrap()
}

pub fn etcdctl(host: usize, arguments: &[&str]) -> Option<Value> {
    let mut etcdctl = Command::new(folder().join("etcdctl"));
    etcdctl.args(["--endpoints", &endpoint(host), "--write-out", "json"]).args(arguments);
    let output = with_certificates(&mut etcdctl).output().unwrap();
    output.status.success().then(|| serde_json::from_slice(&output.stdout).unwrap())
}

/// curl, etcdctl and etcdplan have the same three flags.
pub fn with_certificates(command: &mut Command) -> &mut Command {
    for (flag, file) in [("--cacert", "ca.crt"), ("--cert", "client.crt"), ("--key", "client.key")]
    {
        command.arg(flag).arg(folder().join(file));
    }
    command
}
