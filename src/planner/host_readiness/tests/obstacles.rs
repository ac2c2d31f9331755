//! Each fault of a host is refused with its cause. Once the fault is fixed as the help says, the plan passes.

use std::fmt::Write as _;

use crate::base::finding::{Finding, Severity};
use crate::base::url::Urls;
use crate::model::cluster::member::{ClusterId, Health};
use crate::model::etcd_config::{HostConfigError, SettingName};
use crate::model::evidence::hosts::{
    CheckedKeyPair, DataState, EtcdStarter, FileAccess, FileState, ListeningSocket,
    PeerReachability, RejectedSettings, SelinuxDenial, Supervisor, WalOwner,
};
use crate::model::topology::SettingsPolicy;
use crate::planner::draft::as_checked;
use crate::planner::host_readiness::tests::fixture::{Bed, FILE};
use crate::planner::make::make;
use crate::planner::request::{PlanRequest, PlanTask};

/// A fault of the host with this number.
type Fault = fn(&mut Bed, usize);

const OF_ANY_START: [Fault; 24] = [
    |bed, at| bed.host(at).supervisor = Supervisor::Unknown,
    |bed, at| bed.unit(at).is_masked = true,
    |bed, at| bed.unit(at).lacks_program = true,
    |bed, at| bed.host(at).supervisor_runs_other_data = true,
    |bed, at| bed.host(at).readiness.lacks_account = true,
    |bed, at| bed.host(at).other_starters.push(EtcdStarter::Unit("store.service".to_owned())),
    |bed, at| bed.host(at).not_understood = Some(why("it is a wrapper script")),
    |bed, at| bed.host(at).faults.push(why("`ETCD_NAME` is set beside `--name`")),
    |bed, at| bed.host(at).forced_in = Some(FILE.to_owned()),
    |bed, at| {
        bed.store(at, "ETCD_DISCOVERY_SRV", "example.com");
        bed.store(at, "ETCD_INITIAL_CLUSTER", "m1=https://10.0.0.1:2380");
    },
    |bed, at| {
        bed.topology.host.settings = SettingsPolicy::Check;
        bed.store(at, "ETCD_NAME", "other");
    },
    |bed, at| {
        bed.host(at).data.owner =
            bed.host(1).data.owner.map(|own| WalOwner { cluster: ClusterId::new(9), ..own });
    },
    |bed, at| bed.host(at).data.state = DataState::WithoutDatabase,
    |bed, at| {
        (bed.host(at).data.path, bed.host(at).data.real_path) = ("/srv".into(), "/srv".into());
    },
    |bed, at| bed.host(at).readiness.foreign_file = Some("/data/member/wal/0.tmp".to_owned()),
    |bed, at| bed.host(at).readiness.closed_folder = Some("/data".to_owned()),
    |bed, at| bed.host(at).readiness.free_kib = Some(0),
    |bed, at| bed.host(at).readiness.version = "3.5.16".parse().ok(),
    |bed, at| {
        bed.host(at).readiness.rejection =
            Some("invalid value \"8G\" for flag -quota-backend-bytes".into());
    },
    |bed, at| *bed.file(at) = FileState::Missing,
    |bed, at| bed.certificate(at).expires = 99,
    |bed, at| {
        bed.host(at).readiness.listeners.push(ListeningSocket {
            address: "*".into(),
            port: 2379,
            program: "nginx".into(),
            pid: Some(9),
        });
    },
    |bed, at| bed.reach(at, "10.0.0.1:2380", PeerReachability::Refused),
    |bed, at| {
        let failed = PeerReachability::Failed("timed out".into());
        bed.reach(1, &format!("10.0.0.{at}:2380"), failed);
    },
];

const OF_A_RESTART: [Fault; 8] = [
    |bed, at| bed.host(at).process.as_mut().unwrap().is_supervised = false,
    |bed, at| bed.host(at).readiness.version = "3.6.4".parse().ok(),
    |bed, at| *bed.file(at) = FileState::Unreadable,
    |bed, at| *bed.file(at) = FileState::Empty,
    |bed, at| *bed.file(at) = FileState::Readable,
    |bed, at| bed.certificate(at).names = vec!["10.0.0.9".to_owned()],
    |bed, at| drop(bed.stored(at).remove("ETCD_PEER_CERT_FILE")),
    |bed, at| bed.store(at, "ETCD_LISTEN_METRICS_URLS", "http://10.0.0.9:2381"),
];

const OF_A_POD: [Fault; 4] = [
    |bed, at| bed.pod(at).runs = false,
    |bed, at| bed.pod(at).copies.push("/pods/etcd.yaml.old".to_owned()),
    |bed, at| bed.pod(at).mounts.retain(|mount| mount.host != "/data"),
    |bed, at| bed.host(at).readiness.images = Some(Vec::new()),
];

#[test]
fn every_fault_is_refused_with_its_cause() {
    let mut transcript = String::new();
    let mut tell = |make: fn() -> Bed, at, faults: &[Fault]| {
        assert_eq!(make().findings(), "");
        for fault in faults {
            let mut bed = make();
            fault(&mut bed, at);
            let findings = bed.review().findings;
            let refusals: Vec<_> =
                findings.iter().filter(|finding| finding.severity == Severity::Refusal).collect();
            assert_eq!(refusals.len(), 1, "after:\n{transcript}\n{findings:?}");
            writeln!(transcript, "{}", refusals[0]).unwrap();
        }
    };
    tell(Bed::replacement, 4, &OF_ANY_START);
    tell(Bed::restart, 3, &OF_ANY_START);
    tell(Bed::restart, 3, &OF_A_RESTART);
    tell(|| Bed::restart().with_pods(), 3, &OF_A_POD);
    insta::assert_snapshot!(transcript);
}

#[test]
fn a_step_is_judged_on_the_host_that_the_earlier_steps_leave() {
    let mut bed = Bed::replacement_in_place();
    let listener = ListeningSocket {
        address: "10.0.0.3".into(),
        port: 2380,
        program: "etcd".into(),
        pid: Some(7),
    };
    bed.host(3).readiness.listeners.push(listener.clone());
    // The host has enough free space only after the old data is wiped.
    bed.host(3).readiness.free_kib = Some(150_000);
    assert_eq!(bed.findings(), "");
    // Neither `stop` nor `wipe` removes a process or data that does not belong to the old member.
    bed.host(3).readiness.listeners.push(ListeningSocket { pid: Some(8), ..listener });
    bed.host(3).data.owner = bed.host(1).data.owner;
    bed.assert_finds("listens on port 2380");
    bed.assert_finds("data of another member");
}

#[test]
fn a_certificate_is_compared_with_its_key() {
    let (mut bed, key) = (Bed::restart(), "/pki/node3.key");
    bed.store(3, "ETCD_KEY_FILE", key);
    bed.host(3).readiness.files.insert(key.to_owned(), FileState::Readable);
    assert!(bed.findings().starts_with("W0514") && bed.findings().contains(key));
    let certificate = "/pki/node3.pem".to_owned();
    bed.host(3).readiness.key_pairs =
        vec![CheckedKeyPair { certificate, key: key.into(), matches: false }];
    assert!(bed.findings().starts_with("E0512") && bed.findings().contains("is not the key of"));
    bed.host(3).readiness.key_pairs[0].matches = true;
    assert_eq!(bed.findings(), "");
}

#[test]
fn what_selinux_would_deny_is_refused() {
    let (mut bed, path) = (Bed::restart(), "/opt/my etcd");
    bed.host(3).readiness.selinux.denials.push(SelinuxDenial {
        access: FileAccess::Run,
        path: path.into(),
        label: "user_tmp_t".into(),
        domain: "init_t".into(),
        mislabelled: Some(path.into()),
    });
    assert!(bed.findings().starts_with("E0512"));
    bed.assert_finds("`sudo restorecon -RF '/opt/my etcd'`");
    bed.host(3).readiness.selinux.denials[0].mislabelled = None;
    bed.assert_finds("give that path the label");
    bed.host(3).readiness.selinux.denials.clear();
    assert_eq!(bed.findings(), "");
    bed.host(3).readiness.selinux.is_incomplete = true;
    assert!(bed.findings().starts_with("W0514"));
}

#[test]
fn a_copied_address_leads_to_a_running_member() {
    let mut bed = Bed::replacement();
    (bed.host(4).data.owner, bed.host(4).data.state) = (bed.host(1).data.owner, DataState::Whole);
    let found = bed.findings();
    assert!(found.contains("m1, which is running") && !found.contains("mv "), "{found}");
    (bed.host(4).data.owner, bed.host(4).data.state) = (None, DataState::Empty);
    assert_eq!(bed.findings(), "");
}

#[test]
fn no_confirmation_is_advised_in_a_directory_that_is_gone() {
    let mut bed = Bed::replacement();
    bed.host(3).unknown_starter_hint = Some("/etc/cron.d/etcd may start etcd".to_owned());
    bed.host(3).data.state = DataState::WithoutDatabase;
    bed.assert_finds("`sudo mkdir -p /data/m3/member && sudo touch /data/m3/member/");

    let host = bed.host(3);
    (host.data.state, host.data.owner) = (DataState::Empty, None);
    bed.assert_finds("disable whatever starts its etcd");
    bed.assert_lacks("touch");
}

#[test]
fn data_stays_while_something_may_start_etcd() {
    let mut bed = Bed::replacement();
    bed.host(3).unknown_starter_hint = Some("/etc/cron.d/etcd may start etcd".to_owned());
    assert!(bed.findings().starts_with("W0512"));
    bed.topology.policy.wipe_removed = true;
    assert!(bed.findings().starts_with("E0514"));
    bed.assert_finds("`sudo touch /data/m3/member/supervisor-disabled`");
    bed.host(3).unknown_starter_hint = None;
    assert_eq!(bed.findings(), "");
    bed.host(3).other_starters.push(EtcdStarter::Manifest("/rke2/etcd.yaml".to_owned()));
    assert!(bed.findings().starts_with("E0514"));
}

#[test]
fn a_cluster_is_not_destroyed_while_something_may_start_a_member() {
    let mut bed = Bed::new("m1 m2 m3");
    bed.topology.cluster.id = Some(bed.live.cluster_id);
    bed.host(2).unknown_starter_hint = Some("app.service starts etcd.service".to_owned());
    let request =
        PlanRequest { task: PlanTask::Destroy, allow_outage: true, ..PlanRequest::default() };
    let plan = make(&bed.topology, &bed.recording(), &request);
    assert!(!plan.applyable && plan.findings[0].code == "E0514", "{:?}", plan.findings);
}

/// ssh reports a dead host now as a timeout, and now as a missing route.
#[test]
fn apply_warns_of_a_dead_host_once() {
    let mut bed = Bed::replacement();
    bed.live.members[2].health = Health::Dead;
    let silence = |cause: &str| Finding::error("E0510", "it does not answer").detail(cause);

    bed.hosts.0[2].probe = Err(silence("Connection timed out")).into();
    let saved = as_checked(&bed.plan(), bed.review().findings, None);
    bed.hosts.0[2].probe = Err(silence("No route to host")).into();
    let shown = as_checked(&saved, bed.review().findings, None);

    let warnings: Vec<_> = shown.findings.iter().filter(|it| it.code == "W0510").collect();
    let [warning] = warnings[..] else { panic!("{warnings:?}") };
    assert_eq!(warning.details[0].as_str(), "No route to host");
}

#[test]
fn a_host_that_is_off_blocks_only_what_needs_it() {
    let mut bed = Bed::replacement();
    bed.topology.policy.wipe_removed = true;
    bed.hosts.0[2].probe = Err(Finding::error("E0510", "it does not answer")).into();
    assert_eq!(bed.findings(), "E0510: it does not answer");
    bed.live.members[2].health = Health::Dead;
    assert_eq!(bed.findings(), "W0510: it does not answer");
    bed.hosts.0.pop();
    assert!(bed.findings().starts_with("E0517"));
}

#[test]
fn a_wrapper_is_started_where_its_owner_makes_the_settings() {
    let mut bed = Bed::restart();
    bed.topology.host.settings = SettingsPolicy::Check;
    bed.ask_of_third("GOGC", "50");
    (bed.host(3).stored, bed.host(3).not_understood) = (None, Some(why("it runs `docker run`")));
    insta::assert_snapshot!(bed.findings(), @"
    W0514: the settings of m3 on `10.0.0.3` were not checked
      `/etc/etcd.env`: it runs `docker run`
      it needs `GOGC=50`
    ");
}

#[test]
fn data_does_not_land_in_the_root_directory() {
    let mut bed = Bed::replacement();
    bed.store_everywhere("ETCD_DATA_DIR", "");
    bed.assert_finds("etcd would use `/m4.etcd`");
    bed.topology.members[2].host.data_dir = Some("/data/m4".to_owned());
    // The next start of the members that stay would lose their data too.
    assert_eq!(bed.codes(), "W0520 W0520");
}

#[test]
fn a_member_that_is_cut_off_does_not_block_its_replacement() {
    let mut bed = Bed::replacement();
    bed.live.members[2].health = Health::Isolated;
    bed.reach(3, "10.0.0.4:2380", PeerReachability::Failed("timed out".into()));
    bed.reach(4, "10.0.0.3:2380", PeerReachability::Failed("timed out".into()));
    assert_eq!(bed.findings(), "");
}

#[test]
fn data_that_no_wipe_would_touch_is_refused_before_its_member_is_removed() {
    let mut bed = Bed::replacement_in_place();
    (bed.host(3).data.state, bed.host(3).data.owner) = (DataState::Unreadable, None);
    bed.assert_finds("has a log that cannot be read");
}

#[test]
fn a_member_that_no_step_starts_is_checked_too() {
    let mut bed = Bed::restart();
    *bed.file(1) = FileState::Missing;
    assert!(bed.findings().starts_with("W0520: `10.0.0.1`: `/pki/node1.pem` is missing"));
    let mut bed = Bed::restart();
    (bed.host(1).data.state, bed.host(1).data.owner) = (DataState::Empty, None);
    bed.assert_finds("m1 is running, but `/data/m1` does not have its data");
}

#[test]
fn the_last_disk_of_the_original_cluster_is_not_given_up() {
    let mut bed = Bed::replacement();
    bed.live.members[2].health = Health::Dead;
    bed.topology.policy.wipe_removed = true;
    (1..=3).for_each(|number| bed.host(number).data.first_entry = Some((5, 1).into()));
    assert_eq!(bed.findings(), "");
    bed.host(3).data.first_entry = Some((5, 2).into());
    assert!(bed.findings().starts_with("E0487"), "{}", bed.findings());
}

#[test]
fn a_pod_keeps_listening_where_its_probes_ask() {
    let mut bed = Bed::restart().with_pods();
    bed.pod(3).probes = Urls::observed(&["http://127.0.0.1:2381"]);
    for (urls, is_refused) in [
        ("http://${address}:2381", true),
        ("http://127.0.0.1:2382", true),
        ("http://${address}:2381,http://127.0.0.1:2381", false),
        ("http://0.0.0.0:2381", false),
    ] {
        bed.ask_for("ETCD_LISTEN_METRICS_URLS", urls);
        assert_eq!(bed.findings().contains("the kubelet would kill m3"), is_refused, "{urls}");
    }
}

#[test]
fn a_pod_gets_no_certificate_from_outside_its_volumes() {
    let mut bed = Bed::restart().with_pods();
    bed.ask_for("ETCD_CERT_FILE", "/etc/ssl/node3.pem");
    assert!(
        bed.findings().starts_with("E0512: `10.0.0.3`: `/etc/ssl/node3.pem` is not in any"),
        "{}",
        bed.findings()
    );
    bed.ask_for("ETCD_CERT_FILE", "/pki/node3.pem");
    bed.assert_lacks("E0512");
}

#[test]
fn the_election_timeout_fits_the_heartbeat() {
    let mut bed = Bed::restart();
    bed.store(3, "ETCD_ELECTION_TIMEOUT", "1000");
    for (timeout, is_refused) in [("499", true), ("500", false), ("50000", false), ("50001", true)]
    {
        bed.edit(3, "ETCD_ELECTION_TIMEOUT", timeout);
        assert_eq!(bed.findings().contains("E0512"), is_refused, "{timeout}");
    }

    let mut bed = Bed::restart();
    bed.ask_for("ETCD_HEARTBEAT_INTERVAL", "500");
    bed.assert_finds("an election timeout of 1000 ms with a heartbeat of 500 ms");
    bed.store(3, "ETCD_ELECTION_TIMEOUT", "5000");
    bed.assert_lacks("E0512");
}

#[test]
fn the_verdict_of_etcd_counts_only_for_the_settings_that_it_was_asked_about() {
    const NAME: &str = "ETCD_CORS";
    let mut bed = Bed::restart();
    let mut values = bed.host(3).settings().unwrap();
    values.insert(SettingName::named(NAME), "::".to_owned());
    let tried = RejectedSettings::to_try(&values).unwrap();
    bed.host(3).readiness.rejected_settings =
        Some(RejectedSettings { tried, reason: "no scheme".into() });
    for (origins, is_refused) in [("::", true), ("*", false)] {
        bed.ask_for(NAME, origins);
        assert_eq!(bed.findings().contains("no scheme"), is_refused, "{}", bed.findings());
    }
}

fn why(why: &str) -> HostConfigError {
    HostConfigError { file: FILE.to_owned(), why: why.to_owned() }
}
