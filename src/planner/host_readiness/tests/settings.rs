//! Which settings a plan writes.

use super::fixture::{Bed, codes};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::settings_record::SettingsBase;
use crate::planner::drift::on_hosts::HostComparison;
use crate::planner::host_readiness::preflight::review;
use crate::planner::request::{ChangeRequest, DriftMode};

#[test]
fn a_new_member_is_like_its_peers() {
    let mut bed = Bed::replacement();
    for number in 1..=3 {
        bed.store(number, "ETCD_WAL_DIR", &format!("/fast/node{number}/wal"));
        bed.store(number, "ETCD_LISTEN_METRICS_URLS", &format!("http://192.168.0.{number}:2381"));
        bed.store(number, "ETCD_INITIAL_ELECTION_TICK_ADVANCE", "false");
        bed.store(number, "ETCD_INITIAL_CLUSTER_TOKEN", "(secret)");
        bed.store(number, "ETCD_S3_PASSWORD", "(secret)");
        // All members have this value, so it does not refer to a particular member.
        bed.store(number, "ETCD_LOG_OUTPUTS", "/var/log/m3.log");
    }
    insta::assert_snapshot!(bed.written().join("\n"), @"
    ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.4:2379
    ETCD_CERT_FILE=/pki/node4.pem
    ETCD_DATA_DIR=/data/m4
    ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.4:2380
    ETCD_INITIAL_CLUSTER=m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380,m4=https://10.0.0.4:2380
    ETCD_INITIAL_CLUSTER_STATE=existing
    ETCD_INITIAL_ELECTION_TICK_ADVANCE=false
    ETCD_LISTEN_CLIENT_URLS=https://10.0.0.4:2379,https://127.0.0.1:2379
    ETCD_LISTEN_METRICS_URLS=http://192.168.0.4:2381
    ETCD_LISTEN_PEER_URLS=https://10.0.0.4:2380
    ETCD_LOG_OUTPUTS=/var/log/m3.log
    ETCD_NAME=m4
    ETCD_PEER_CERT_FILE=/pki/node4.pem
    ETCD_WAL_DIR=/fast/node4/wal
    ");
}

#[test]
fn the_defaults_of_a_package_give_way_and_what_somebody_has_set_stays() {
    let mut bed = Bed::replacement();
    bed.store(3, "ETCD_SNAPSHOT_COUNT", "5");
    bed.store(4, "ETCD_SNAPSHOT_COUNT", "9");
    bed.store(4, "ETCD_DATA_DIR", "/var/lib/etcd/default.etcd");
    bed.store(4, "ETCD_LISTEN_CLIENT_URLS", "http://localhost:2379");
    let written = bed.written().join(" ");
    assert!(written.contains("DATA_DIR=/data/m4") && !written.contains("localhost"), "{written}");
    assert!(!written.contains("SNAPSHOT") && bed.findings().starts_with("W0517"), "{written}");
    bed.ask_for("ETCD_SNAPSHOT_COUNT", "5");
    assert!(bed.written().contains(&"ETCD_SNAPSHOT_COUNT=5".to_owned()));
    bed.assert_lacks("W0517");

    bed.store(4, "ETCD_LISTEN_CLIENT_URLS", "https://0.0.0.0:2379");
    let written = bed.written().join(" ");
    assert!(!written.contains("DATA_DIR") && !written.contains("LISTEN_CLIENT"), "{written}");
}

#[test]
fn a_restart_writes_only_what_the_file_asks_for() {
    let mut bed = Bed::restart();
    // Behind NAT, the member listens on a different address from the one that it advertises.
    bed.store(3, "ETCD_LISTEN_PEER_URLS", "https://192.168.0.3:2380");
    bed.store(3, "ETCD_ENABLE_V2", "true");
    assert_eq!(bed.written(), [""; 0]);
    bed.ask_for("ETCD_ENABLE_V2", "");
    bed.ask_for("ETCD_INITIAL_ELECTION_TICK_ADVANCE", "false");
    bed.ask_for("S3_PASSWORD", "hunter2");
    assert_eq!(
        bed.written(),
        ["ETCD_ENABLE_V2=", "ETCD_INITIAL_ELECTION_TICK_ADVANCE=false", "S3_PASSWORD=(withheld)"]
    );
}

#[test]
fn a_pod_gets_time_to_catch_up_and_its_new_version_by_tag() {
    let written = Bed::replacement().with_pods().written().join(" ");
    assert!(
        written.ends_with("image=registry/etcd:3.5.30-0 startupProbe.failureThreshold=8640"),
        "{written}"
    );

    let mut bed = Bed::new("m1 m2 m3").with_pods();
    bed.topology.cluster.version = "3.5.31".parse().ok();
    bed.assert_finds("crictl pull registry/etcd:3.5.31-0");
    for number in 1..=3 {
        bed.host(number).readiness.images = Some(vec!["registry/etcd:3.5.31-1".to_owned()]);
    }
    assert_eq!(bed.findings(), "");
    assert_eq!(bed.written(), ["image=registry/etcd:3.5.31-1"; 3]);
    bed.host(1).readiness.images = None;
    bed.assert_finds("install `crictl` there");
}

#[test]
fn a_refresh_restarts_each_member_that_differs_now_or_at_its_next_start() {
    let mut bed = Bed::new("m1 m2 m3");
    let restarts = |bed: &Bed| {
        let sync = HostComparison::new(
            &bed.topology,
            &bed.recording(),
            &SettingsBase::default(),
            &ChangeRequest::default(),
            DriftMode::Refresh,
        );
        sync.restarts.keys().map(ToString::to_string).collect::<Vec<_>>()
    };
    bed.ask_for("GOGC", "50");
    assert_eq!(bed.findings().matches("W0515").count(), 3);
    bed.store_everywhere("GOGC", "50");
    assert!(restarts(&bed).is_empty() && bed.findings().is_empty());

    // The run died between the write and the restart of m1, and somebody has edited the file of m2.
    bed.host(1).process.as_mut().unwrap().settings.as_mut().unwrap().remove("GOGC");
    bed.stored(2).remove("GOGC");
    assert_eq!(restarts(&bed), ["m1", "m2"]);
    // The process of m3 is older than its configuration file.
    bed.host(3).process.as_mut().unwrap().settings = None;
    assert_eq!(restarts(&bed), ["m1", "m2", "m3"]);
    bed.requests.restart = ["m1", "m2", "m3"].map(Into::into).into();
    assert_eq!((bed.findings(), bed.written()), (String::new(), vec!["GOGC=50".to_owned()]));
}

#[test]
fn only_approved_settings_are_written() {
    let mut bed = Bed::restart();
    (1..=2).for_each(|number| bed.store(number, "GOGC", "50"));
    bed.store(3, "GOGC", "100");
    bed.ask_for("GOGC", "50");
    let approved = bed.review().settings;
    let found = |bed: &Bed| codes(&review(&bed.plan(), &bed.hosts, Some(&approved)).findings);
    assert_eq!(found(&bed), "");
    bed.store(3, "GOGC", "75");
    assert_eq!(found(&bed), "E0422");
    // An earlier run has already written the setting.
    bed.store(3, "GOGC", "50");
    assert_eq!(found(&bed), "");
    bed.store(3, SettingName::NAME.as_str(), "other");
    assert_eq!(found(&bed), "E0422");
}

#[test]
fn a_running_etcd_vouches_only_for_its_own_values() {
    let mut bed = Bed::restart();
    bed.store(3, "ETCD_MAX_WALS", "5k");
    assert_eq!(bed.findings(), "");
    bed.edit(3, "ETCD_MAX_WALS", "6k");
    bed.assert_finds("must be a whole number");
}

#[test]
fn a_listen_url_gets_an_ip_address() {
    for (address, host) in [("alias", "10.0.0.3"), ("10.9.0.3", "10.9.0.3"), ("fd::3", "[fd::3]")] {
        let mut bed = Bed::restart();
        bed.ask_for("ETCD_LISTEN_METRICS_URLS", "http://${address}:2381");
        bed.ask_for("FILE", "${address}.crt");
        bed.topology.members[2].host.address = address.into();
        let values = crate::model::evidence::hosts::variables(&bed.topology.members[2]);
        assert_eq!(values["ETCD_LISTEN_METRICS_URLS"], format!("http://{host}:2381"));
        assert_eq!(values["FILE"], format!("{address}.crt"));
    }
}

#[test]
fn a_restart_puts_the_startup_probe_back() {
    let (mut bed, probe) = (Bed::restart().with_pods(), "startupProbe.failureThreshold");
    bed.store_everywhere(probe, "8640");
    assert_eq!(bed.written(), [format!("{probe}=24")]);
    bed.store(1, probe, "60");
    assert_eq!(bed.written(), [format!("{probe}=60")]);
    // A saved plan that lacks this change still applies.
    let saved = review(&bed.plan(), &bed.hosts, Some(&[]));
    assert!(saved.findings.is_empty() && saved.settings.is_empty());
    bed.requests.restart.clear();
    assert!(bed.written().is_empty() && bed.findings().is_empty());
}

#[test]
fn an_edit_of_the_settings_for_joining_is_not_pending() {
    let codes_after_edit = |key: &str| {
        let mut bed = Bed::restart();
        bed.store(1, key, "1");
        bed.edit(1, key, "2");
        bed.codes()
    };
    assert_eq!(codes_after_edit("ETCD_MAX_WALS"), "W0516");
    assert_eq!(codes_after_edit("ETCD_INITIAL_CLUSTER_TOKEN"), "");
}

#[test]
fn a_named_restart_corrects_a_member_while_another_is_down_unless_that_costs_the_quorum() {
    let with_drift = |wanted: &str, live: &str| {
        let mut bed = Bed::of(wanted, live);
        bed.ask_for("GOGC", "50");
        bed.store(2, "GOGC", "100");
        bed
    };

    let mut bed = with_drift("m1 m2 m3 m4 m5", "voters=(m1* m2 m3 m4 m5!)");
    let refused = bed.planned();
    assert!(!refused.applyable && refused.findings.iter().any(|it| it.code == "E0524"));

    bed.requests.restart.insert("m2".into());
    let plan = bed.planned();
    assert!(plan.applyable, "{:?}", plan.findings);
    let steps: Vec<_> = plan.steps.iter().map(|step| step.action.doing()).collect();
    assert_eq!(steps, ["restarting m2"]);
    let written = serde_json::to_string(&plan.settings()).unwrap();
    assert!(written.contains("GOGC") && written.contains("50"), "{written}");

    let mut bed = with_drift("m1 m2 m3", "voters=(m1* m2 m3!)");
    bed.requests.restart.insert("m2".into());
    let refused = bed.planned();
    assert!(
        !refused.applyable && refused.findings.iter().any(|it| it.code == "E0310"),
        "{:?}",
        refused.findings
    );
}
