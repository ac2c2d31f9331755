//! Preflight checks before adding a member, using sample output of the check script on two hosts.

use etcdplan::machines::facts::Facts;
use etcdplan::machines::preflight::{Peers, judge};
use etcdplan::machines::{Job, Machines};
use etcdplan::member::{ClusterId, Health, MemberId};
use etcdplan::observation::{LiveMember, Observation};
use etcdplan::plan::{self, Plan, PlanOptions};
use etcdplan::topology;
use etcdplan::url::Urls;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyPair, date_time_ymd};

const MEMBER: &str = "version 3.5.30
used 100000
free 500000
time 1797500000
reach 10.0.0.1:2380 connected
reach 10.0.0.2:2380 refused
end
";

/// A third member is dead, and its host is off.
const NEWCOMER: &str = "setting ETCD_PEER_CERT_FILE=/pki/peer.crt
new ETCD_NAME=m2
version 3.5.30
free 500000
time 1797500000
reach 10.0.0.1:2380 connected
reach 10.0.0.2:2380 refused
reach 10.0.0.3:2380 timed out
end
";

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
    let topology = topology::load("test.yaml", file.as_bytes()).unwrap().topology;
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
    plan::build(&topology, &live, &PlanOptions::default())
}

/// The findings for the new member's host.
fn told(newcomer: &str, certificate: &CertificateParams) -> Vec<String> {
    told_of(None, newcomer, certificate)
}

/// The findings for a member's host. `live` is its current entry in the member list, or `None` if it is new.
fn told_of(
    live: Option<LiveMember>,
    newcomer: &str,
    certificate: &CertificateParams,
) -> Vec<String> {
    let certificate = certificate.self_signed(&KeyPair::generate().unwrap()).unwrap().pem();
    let base64: String = certificate.lines().filter(|line| !line.starts_with("---")).collect();
    let newcomer = format!("certificate /pki/peer.crt {base64}\n{newcomer}");
    let plan = plan();
    let start = plan.steps.iter().find_map(|step| Job::new(&plan, step, &plan.base)).unwrap();
    let start = Job { live, ..start };
    let peers: Peers = [(MemberId(1), Facts::parse("10.0.0.1", MEMBER).unwrap())].into();
    let findings = judge(&plan, &start, &Facts::parse("10.0.0.2", &newcomer).unwrap(), &peers);
    findings.iter().map(ToString::to_string).collect()
}

fn certificate() -> CertificateParams {
    let mut certificate = CertificateParams::new(vec!["10.0.0.2".to_owned()]).unwrap();
    certificate.not_after = date_time_ymd(2100, 1, 1);
    certificate
}

#[test]
fn a_host_that_is_ready_is_told_its_settings() {
    insta::assert_snapshot!(told(NEWCOMER, &certificate()).join("\n"), @r#"
    W0511: the settings of etcd on `10.0.0.2` change
      + ETCD_NAME=m2
    "#);
}

#[test]
fn what_would_go_wrong_is_told_before_anything_is_changed() {
    let mut expired = certificate();
    expired.not_after = date_time_ymd(2025, 1, 1);
    let mut of_another = CertificateParams::new(vec!["10.0.0.3".to_owned()]).unwrap();
    of_another.not_after = date_time_ymd(2100, 1, 1);
    let mut for_servers = certificate();
    for_servers.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let mut problems = Vec::new();
    for (seen, instead, certificate) in [
        ("end", "problem has_unit no systemd unit runs etcd\nhelp install it\nend", certificate()),
        ("version 3.5.30", "version 3.5.16", certificate()),
        ("free 500000", "free 100000", certificate()),
        (".1:2380 connected", ".1:2380 timed out", certificate()),
        ("", "", expired),
        ("", "", of_another),
        ("", "", for_servers),
    ] {
        let told = told(&NEWCOMER.replacen(seen, instead, 1), &certificate);
        problems.extend(told.into_iter().filter(|finding| !finding.starts_with("W0511")));
    }
    insta::assert_snapshot!(problems.join("\n"), @r#"
    E0512: `10.0.0.2`: no systemd unit runs etcd
      help: install it
    E0512: `10.0.0.2`: etcd 3.5.16 is installed, but 3.5.30 is needed
      help: install etcd 3.5.30 on `10.0.0.2`
    E0512: `10.0.0.2`: 97 MiB are free, 195 are needed
      help: free up space for etcd's data, or mount a larger disk
    E0512: `10.0.0.2`: members cannot reach each other at `10.0.0.1:2380`: timed out
      this host cannot connect to a peer
      help: check the firewalls between the hosts: `nc -vz 10.0.0.1 2380`
    E0512: `10.0.0.2`: the certificate `/pki/peer.crt` has expired
      help: renew the certificate; if it is new, check the clock of the host
    E0512: `10.0.0.2`: the certificate `/pki/peer.crt` is not for `10.0.0.2`
      it is for 10.0.0.3
      help: issue a certificate with `10.0.0.2` among its subject alternative names
    E0512: `10.0.0.2`: its peers would reject the certificate `/pki/peer.crt`
      it has an extended key usage without clientAuth: "incompatible key usage"
      help: issue a certificate for both serverAuth and clientAuth
    "#);
}

/// Its peers would reject a member whose certificate is for another address, also after a plain restart.
#[test]
fn a_renumbered_member_needs_another_certificate() {
    let at = |host: &str| {
        let (name, peer_urls) =
            (Some("m2".into()), Urls::observed(&[format!("https://{host}:2380")]));
        Some(LiveMember { name, peer_urls, ..LiveMember::default() })
    };
    let mut old = CertificateParams::new(vec!["10.0.0.3".to_owned()]).unwrap();
    old.not_after = date_time_ymd(2100, 1, 1);
    assert!(told_of(at("10.0.0.3"), NEWCOMER, &old)[0].contains("is not for `10.0.0.2`"));
    assert_eq!(told_of(at("10.0.0.3"), NEWCOMER, &certificate()).len(), 1);
    assert!(told_of(at("10.0.0.2"), NEWCOMER, &old)[0].contains("is not for `10.0.0.2`"));
}

#[test]
fn a_look_that_was_cut_short_tells_nothing() {
    assert_eq!(Facts::parse("host", NEWCOMER.trim_end().trim_end_matches("end")), None);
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
    let topology = topology::load("test.yaml", file.as_bytes()).unwrap().topology;
    let mut live: Observation = "voters=(m1* m2 m3%)".parse().unwrap();
    let old = &mut live.members[2];
    old.peer_urls = Urls::observed(&["http://old.invalid:2380"]);
    old.client_urls = Urls::observed(&["http://old.invalid:2379"]);
    let plan = plan::build(&topology, &live, &PlanOptions::default());
    assert_eq!(plan.steps.len(), 2, "{:?}", plan.findings);
    let dir = tempfile::tempdir().unwrap();
    let mut machines = Machines::new(&topology, dir.path()).unwrap();
    let found = crate::machines::block_on(machines.check(&plan)).unwrap_err();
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
    let (_, findings) = crate::machines::block_on(folder.machines().disks(&folder.topology));
    let told = findings[0].to_string();
    assert!(told.contains("its jump host `") && told.contains("127.0.0.1"), "{told}");
}

/// As when the topology file has moved to another folder.
#[test]
fn a_missing_ssh_configuration_is_named() {
    if !support::has_tool("ssh") {
        return;
    }

    let folder = crate::machines::Folder::new("{ kind: ssh, ssh: { configFile: absent } }");
    let (_, findings) = crate::machines::block_on(folder.machines().disks(&folder.topology));
    let told = findings[0].to_string();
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
    let mut machines = Machines::new(&plan.topology, dir.path()).unwrap();
    let refused = crate::machines::block_on(machines.check(&plan)).unwrap_err();
    let told: String = refused.iter().map(ToString::to_string).collect();
    assert!(
        told.contains("unknown host name") && told.contains("remove m2 from the file"),
        "{told}"
    );
    plan.topology.members.pop();
    let without_m2 = plan::build(&plan.topology, &plan.base, &PlanOptions::default());
    assert_eq!((without_m2.applyable, without_m2.steps.len()), (true, 0));
}

#[test]
fn what_could_not_be_checked_is_told() {
    let newcomer = NEWCOMER.replace("version 3.5.30", "setting ETCD_CERT_FILE=/pki/empty.crt");
    insta::assert_snapshot!(told(&newcomer, &certificate())[0], @"
    W0514: not everything was checked on `10.0.0.2`
      the version of etcd: its unit does not run `etcd` directly, or `--version` failed
      the file `/pki/empty.crt`: it was not read
    ");
}

#[test]
fn a_disk_that_could_not_be_read_is_told() {
    let folder = crate::machines::Folder::new(
        "{ kind: exec, exec: { start: [./check], check: [./check] } }",
    );
    folder.program("check", "echo no route >&2; exit 1");
    let plan = crate::plans::planned("voters=(m1* m2 m3!)", "m1 m2 m3 --replace m3");
    let warnings = crate::machines::block_on(folder.machines().check(&plan)).unwrap();
    let told = warnings[0].to_string();
    assert!(
        told.starts_with("W0514: not checked on m1, m2, m3") && told.contains("no route"),
        "{told}"
    );
}
