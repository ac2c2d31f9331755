//! The checks of hosts that cannot be reached or read.

use etcdplan::internal::{
    ClusterId, Health, LiveMember, Machines, MemberId, Observation, Plan, Urls, check_hosts, load,
};

use crate::shared::notation::Notation as _;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;

/// A plan that adds m2 to m1.
fn plan() -> Plan {
    let member = |i| {
        let urls = |port| format!("[\"https://10.0.0.{i}:{port}\"]");
        format!("  - {{ name: m{i}, peerURLs: {}, clientURLs: {} }}\n", urls(2380), urls(2379))
    };
    let file = format!(
        "apiVersion: etcdplan/v1\ncluster: {{ name: test }}\npolicy: {{ allowEvenVoters: true }}\n\
         driver: {{ kind: ssh }}\nmembers:\n{}{}",
        member(1),
        member(2)
    );
    let topology = load("test.yaml", file.as_bytes()).unwrap().topology;
    let m1 = LiveMember {
        id: MemberId(1),
        name: Some("m1".into()),
        peer_urls: Urls::observed(&["https://10.0.0.1:2380"]),
        client_urls: Urls::observed(&["https://10.0.0.1:2379"]),
        health: Health::Healthy,
        ..LiveMember::default()
    };
    let (cluster_id, leader, members) = (ClusterId::new(1), Some(m1.id), vec![m1]);
    let live = Observation { cluster_id, leader, members, ..Observation::default() };
    build(&topology, &live, &PlanOptions::default())
}

/// No step runs at the member's old address.
#[test]
fn a_renumbered_host_need_not_answer_at_its_old_address() {
    let member = |i, host: &str| {
        format!(
            "  - {{ name: m{i}, peerURLs: [\"http://{host}:2380\"], clientURLs: [\"http://{host}:2379\"], \
             data: inPlace, host: {{ address: h{i}.invalid }} }}\n"
        )
    };
    let members = member(1, "10.0.0.1") + &member(2, "10.0.0.2") + &member(3, "10.0.0.13");
    let file = format!(
        "apiVersion: etcdplan/v1\ncluster: {{ name: test }}\ndriver: {{ kind: ssh }}\nmembers:\n{members}"
    );
    let topology = load("test.yaml", file.as_bytes()).unwrap().topology;
    let mut live: Observation = "voters=(m1* m2 m3%)".notation();
    let old = &mut live.members[2];
    old.peer_urls = Urls::observed(&["http://old.invalid:2380"]);
    old.client_urls = Urls::observed(&["http://old.invalid:2379"]);
    let plan = build(&topology, &live, &PlanOptions::default());
    assert_eq!(plan.steps.len(), 2, "{:?}", plan.findings);
    let dir = tempfile::tempdir().unwrap();
    let mut machines = Machines::new(&topology, dir.path());
    let found = crate::machines::block_on(check_hosts(&plan, &mut machines)).verdict().unwrap_err();
    let about = |host| found.iter().find(|it| it.message.as_str().contains(host)).unwrap();
    assert_eq!((&*about("old.invalid").code, &*about("h3.invalid").code), ("W0510", "E0510"));
}

/// This holds even with `LogLevel QUIET`, or when ssh cannot start.
#[test]
fn ssh_always_says_why_it_fails() {
    if !support::has_tool("ssh") {
        return;
    }

    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    write("config", "LogLevel QUIET\n");
    let file = "apiVersion: etcdplan/v1
cluster: { name: test }
driver: { kind: ssh, ssh: { configFile: config } }
members:
  - name: m1
    peerURLs: [http://127.0.0.1:1]
    clientURLs: [http://127.0.0.1:2]
    host: { address: nowhere.invalid }
";
    write("test.yaml", file);
    let mut recover = std::process::Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    recover.args(["recover", "-f"]).arg(dir.path().join("test.yaml"));
    let told = |recover: &mut std::process::Command| {
        String::from_utf8(recover.output().unwrap().stderr).unwrap()
    };
    assert!(told(&mut recover).contains("unknown host name"));
    assert!(told(recover.env("PATH", dir.path())).contains("cannot run `ssh`"));
}

/// Nothing listens on the jump host's port, which says nothing about the member's host.
#[test]
fn a_jump_host_that_fails_is_named() {
    if !support::has_tool("ssh") {
        return;
    }

    let folder = crate::machines::Folder::new("{ kind: ssh, ssh: { configFile: config } }");
    std::fs::write(folder.path("config"), "Host 10.0.0.3\n  ProxyJump 127.0.0.1:1\n").unwrap();
    let disks = crate::machines::block_on(folder.machines().inspect_disks(&folder.topology));
    let told = disks.failures.values().next().unwrap().to_string();
    assert!(told.contains("its jump host `") && told.contains("127.0.0.1"), "{told}");
}

/// As when the topology file has moved to another folder.
#[test]
fn a_missing_ssh_configuration_is_named() {
    if !support::has_tool("ssh") {
        return;
    }

    let folder = crate::machines::Folder::new("{ kind: ssh, ssh: { configFile: absent } }");
    let disks = crate::machines::block_on(folder.machines().inspect_disks(&folder.topology));
    let told = disks.failures.values().next().unwrap().to_string();
    assert!(told.contains("cannot read its configuration") && told.contains("absent"), "{told}");
}

/// The new member's host name does not resolve.
#[test]
fn a_host_that_cannot_be_reached_is_refused_with_evidence_and_help() {
    if !support::has_tool("ssh") {
        return;
    }

    let mut plan = plan();
    plan.topology.members.iter_mut().for_each(|it| it.host.address = "nowhere.invalid".to_owned());
    let dir = tempfile::tempdir().unwrap();
    let mut machines = Machines::new(&plan.topology, dir.path());
    let refused =
        crate::machines::block_on(check_hosts(&plan, &mut machines)).verdict().unwrap_err();
    let told: String = refused.iter().map(ToString::to_string).collect();
    assert!(
        told.contains("unknown host name") && told.contains("remove m2 from the file"),
        "{told}"
    );
    plan.topology.members.pop();
    let without_m2 = build(&plan.topology, &plan.base, &PlanOptions::default());
    assert_eq!((without_m2.applyable, without_m2.steps.len()), (true, 0));
}

#[test]
fn a_disk_that_could_not_be_read_is_told() {
    let folder = crate::machines::Folder::new(
        "{ kind: exec, exec: { start: [./check], check: [./check] } }",
    );
    folder.program("check", "echo no route >&2; exit 1");
    let plan = crate::plans::planned("voters=(m1* m2 m3!)", "m1 m2 m3 --replace m3");
    let warnings =
        crate::machines::block_on(check_hosts(&plan, &mut folder.machines())).verdict().unwrap();
    let told = warnings[0].to_string();
    assert!(
        told.starts_with("W0514: not checked on m1, m2, m3") && told.contains("no route"),
        "{told}"
    );
}
