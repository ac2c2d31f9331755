//! The defaults of a new cluster: whatever its host had, it is closed and compacts its history.

use super::fixture::Bed;
use crate::base::url::Urls;
use crate::model::access::fixture::{Issued, ca};
use crate::model::cluster::member::ClusterId;
use crate::model::etcd_config::SettingValues;
use crate::plan::job::{Job, JobKind};
use crate::plan::requirements::DefaultsScope::{AnyHosts, BareHosts};
use crate::plan::requirements::NewCluster;
use crate::plan::start_settings::{SettingsSource, StartSettings};
use crate::planner::host_readiness::preflight::open_peer_port;
use crate::planner::host_readiness::start_obstacles::{StartContext, StartTrigger};

const MARKER: &str = "PEER_CERT_ALLOWED_HOSTNAME";
const RETENTION: &str = "AUTO_COMPACTION_RETENTION";
const RESTORE: JobKind = JobKind::Restore { lost: ClusterId::new(1), new: ClusterId::new(2) };

/// m4 is a first member of a cluster with `tls`. Its host has the settings in `had`, and its entry those in `in_file`.
fn bed(had: &str, in_file: &str) -> Bed {
    let mut bed = Bed::replacement().with_listeners();
    let tls = serde_json::json!({ "ca": "ca.crt", "caKey": "ca.key" });
    bed.topology.tls = serde_json::from_value(tls).unwrap();
    bed.topology.members[2].host.has_tls_section = true;
    for (key, value) in had.split(' ').filter_map(|it| it.split_once('=')) {
        bed.store(4, &format!("ETCD_{key}"), value);
    }
    for (key, value) in in_file.split(' ').filter_map(|it| it.split_once('=')) {
        bed.ask_for(&format!("ETCD_{key}"), value);
    }
    bed
}

fn job(bed: &Bed, kind: JobKind) -> Job {
    let scope = if kind == RESTORE { BareHosts } else { AnyHosts };
    let new_cluster = Some(NewCluster { scope, issues_certificates: true });
    Job { kind, new_cluster, ..Job::at_home(&bed.topology.members[2]) }
}

fn values(bed: &Bed, job: &Job) -> SettingValues {
    let facts = bed.hosts.0[3].facts().unwrap();
    StartSettings::new(job, facts, None).effective(facts)
}

fn started<const N: usize>(bed: &Bed, kind: JobKind, names: [&str; N]) -> [String; N] {
    let values = values(bed, &job(bed, kind));
    names.map(|name| values.get(&*format!("ETCD_{name}")).cloned().unwrap_or_default())
}

fn bootstrapped<const N: usize>(had: &str, in_file: &str, names: [&str; N]) -> [String; N] {
    started(&bed(had, in_file), JobKind::Bootstrap, names)
}

/// Returns the code of the finding about the peer port, if any.
fn about_peer_port(bed: &Bed, job: &Job) -> Option<String> {
    let start = StartContext {
        occasion: StartTrigger::AsPlanned,
        topology: &bed.topology,
        members: &[],
        job,
        facts: bed.hosts.0[3].facts().unwrap(),
        values: &values(bed, job),
        changes: &[],
        peers: &[],
        awaits_install: false,
        lacks_install_hook: false,
    };
    open_peer_port::check(&start).map(|finding| finding.code.to_string())
}

#[test]
fn both_ports_demand_certificates_whatever_the_host_had() {
    for side in ["", "PEER_"] {
        let names = ["CERT_FILE", "KEY_FILE", "TRUSTED_CA_FILE", "CLIENT_CERT_AUTH", "AUTO_TLS"]
            .map(|ending| format!("{side}{ending}"));
        for had in ["", "CERT_FILE=/own", "AUTO_TLS=true", "CLIENT_CERT_AUTH=false"] {
            let [certificate, key, ca, demands, automatic] =
                bootstrapped(&format!("{side}{had}"), "", names.each_ref().map(String::as_str));
            assert!([&certificate, &key, &ca].iter().all(|it| it.starts_with('/')), "{side}{had}");
            assert_eq!([demands, automatic], ["true", ""], "{side}{had}");
            assert_eq!(certificate == "/own", had.ends_with("/own"));
        }
    }
}

#[test]
fn only_the_plain_listeners_of_the_file_stay() {
    let had = "CERT_FILE=/own LISTEN_PEER_URLS=http://0.0.0.0:7001 \
        LISTEN_CLIENT_URLS=https://10.0.0.4:2379,http://0.0.0.0:4001,http://127.0.0.1:2379,unix://s:0 \
        LISTEN_CLIENT_HTTP_URLS=http://10.0.0.4:2382 LISTEN_METRICS_URLS=http://10.0.0.4:2381";
    let names = [
        "LISTEN_PEER_URLS",
        "LISTEN_CLIENT_URLS",
        "LISTEN_CLIENT_HTTP_URLS",
        "LISTEN_METRICS_URLS",
    ];
    let (peers, clients) =
        ("https://10.0.0.4:2380", "https://10.0.0.4:2379,https://127.0.0.1:2379");
    assert_eq!(bootstrapped(had, "", names), [peers, clients, "", ""]);

    let metrics = "http://10.0.0.4:9379";
    let in_file = format!("LISTEN_METRICS_URLS={metrics}");
    assert_eq!(bootstrapped(had, &in_file, names), [peers, clients, "", metrics]);

    let mut plain = bed("", "");
    plain.topology.members[2].client_urls = Urls::from_setting("http://10.0.0.4:2379");
    assert_eq!(
        started(&plain.with_listeners(), JobKind::Bootstrap, ["LISTEN_CLIENT_URLS"]),
        [format!("http://10.0.0.4:2379,{clients}")]
    );
}

#[test]
fn the_file_or_the_host_may_decide_otherwise() {
    let marker = "member.etcdplan.invalid";
    for (had, in_file, expected) in [
        ("", "", ["periodic", "1h", marker]),
        ("AUTO_COMPACTION_MODE=revision", "", ["periodic", "1h", marker]),
        ("AUTO_COMPACTION_RETENTION=0", "", ["", "0", marker]),
        ("", "AUTO_COMPACTION_RETENTION=", ["", "", marker]),
        ("", "AUTO_COMPACTION_MODE=revision", ["revision", "", marker]),
        ("PEER_CERT_ALLOWED_CN=etcd", "", ["periodic", "1h", ""]),
        ("", "PEER_CERT_ALLOWED_CN=etcd", ["periodic", "1h", ""]),
        ("PEER_CERT_ALLOWED_HOSTNAME=own", "", ["periodic", "1h", "own"]),
        ("", "PEER_CERT_ALLOWED_HOSTNAME=", ["periodic", "1h", ""]),
    ] {
        let names = ["AUTO_COMPACTION_MODE", RETENTION, MARKER];
        assert_eq!(bootstrapped(had, in_file, names), expected, "{had} {in_file}");
        let bed = bed(had, in_file);
        assert_eq!(about_peer_port(&bed, &job(&bed, JobKind::Bootstrap)), None, "{had} {in_file}");
    }
}

#[test]
fn a_restore_gets_the_defaults_only_on_bare_hosts() {
    let names = [RETENTION, "TRUSTED_CA_FILE"];
    assert_eq!(started(&bed("CERT_FILE=/own", ""), RESTORE, names), ["1h", "/etc/etcd/pki/ca.crt"]);
    let used = bed("CERT_FILE=/own ADVERTISE_CLIENT_URLS=https://10.0.0.4:2379", "");
    assert_eq!(started(&used, RESTORE, names), ["", ""]);
}

#[test]
fn a_later_member_inherits_the_defaults() {
    let mut bed = Bed::of("m1 m2", "voters=(m1*)");
    bed.host(1).machine.name = "member".to_owned();
    bed.store(1, "ETCD_PEER_CERT_ALLOWED_HOSTNAME", "member.etcdplan.invalid");
    bed.store(1, "ETCD_AUTO_COMPACTION_RETENTION", "1h");

    let (entry, facts) = (&bed.topology.members[1], bed.hosts.0[1].facts().unwrap());
    let model = SettingsSource::choose(entry, &bed.topology, &bed.live, &bed.hosts);
    let values = StartSettings::new(&Job::at_home(entry), facts, model.as_ref()).values;
    assert_eq!(values["ETCD_PEER_CERT_ALLOWED_HOSTNAME"], "member.etcdplan.invalid");
    assert_eq!(values["ETCD_AUTO_COMPACTION_RETENTION"], "1h");
}

#[test]
fn peers_need_their_own_ca_where_etcd_would_ignore_the_marker() {
    let root = Issued::new(ca("root"), None);
    let files = [
        ("ca.crt", Issued::new(ca("clients"), Some(&root)).pem),
        ("peers.crt", Issued::new(ca("peers"), Some(&root)).pem),
        ("root.crt", root.pem),
    ]
    .map(|(path, pem)| (path.to_owned(), pem));
    for (version, kind, peer_ca, code) in [
        ("3.5.15", JobKind::Bootstrap, None, None),
        ("3.5.14", JobKind::Bootstrap, None, Some("E0355")),
        ("3.4.23", JobKind::Bootstrap, Some("ca.crt"), Some("E0355")),
        ("3.4.23", JobKind::Bootstrap, Some("root.crt"), Some("E0355")),
        ("3.4.23", JobKind::Bootstrap, Some("peers.crt"), None),
        ("3.4.23", RESTORE, None, Some("W0745")),
    ] {
        let mut bed = bed("CONFIG_FILE=/etc/etcd.yml", "");
        bed.host(4).readiness.version = version.parse().ok();
        let peer = peer_ca.map(|ca| serde_json::json!({ "ca": ca, "caKey": "peers.key" }));
        let tls = bed.topology.tls.as_mut().unwrap();
        tls.peer = peer.map(|it| serde_json::from_value(it).unwrap());
        tls.certificates = files.clone().into();
        assert_eq!(about_peer_port(&bed, &job(&bed, kind)).as_deref(), code, "{version}");
        assert_eq!(started(&bed, kind, [MARKER]) == [""], version != "3.5.15");
    }
}

#[test]
fn certificates_from_a_hook_need_no_marker() {
    let bed = bed("", "");
    let new_cluster = Some(NewCluster { scope: AnyHosts, issues_certificates: false });
    let job = Job { new_cluster, ..job(&bed, JobKind::Bootstrap) };
    assert_eq!(values(&bed, &job).get("ETCD_PEER_CERT_ALLOWED_HOSTNAME"), None);
    assert_eq!(about_peer_port(&bed, &job).as_deref(), Some("W0745"));
}
