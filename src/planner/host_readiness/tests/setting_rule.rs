//! Which bad settings refuse a plan, and which only warn.

use super::fixture::{Bed, codes};
use crate::model::etcd_config::SettingSyntax;
use crate::planner::host_readiness::preflight::review;

const RETENTION: &str = "ETCD_AUTO_COMPACTION_RETENTION";

fn with_config_file() -> Bed {
    let mut bed = Bed::new("m1 m2 m3");
    bed.store_everywhere("ETCD_CONFIG_FILE", "/etc/etcd.yaml");
    bed
}

/// The codes of the findings about settings, in a plan with `policy.refresh`.
fn verdict(bed: &Bed) -> String {
    let mut findings = bed.planned().findings.clone();
    findings.retain(|found| ["E0144", "E0512", "E0528", "W0143", "W0144"].contains(&&*found.code));
    codes(&findings)
}

#[test]
fn a_limit_that_blocks_writes_is_refused_unless_only_the_hosts_have_it() {
    const LIMIT: &str = "ETCD_MAX_REQUEST_BYTES";
    let mut bed = Bed::restart();
    bed.store_everywhere(LIMIT, "0");
    assert_eq!(verdict(&bed), "W0143");

    bed.ask_for(LIMIT, "0");
    assert!(verdict(&bed).starts_with("E0144"));

    bed.ask_for(LIMIT, "2000");
    assert_eq!(verdict(&bed), "W0143");

    bed.ask_for(LIMIT, "");
    assert_eq!(verdict(&bed), "");
}

#[test]
fn a_restart_introduces_a_pending_edit() {
    let mut bed = Bed::restart();
    bed.store(3, "ETCD_MAX_TXN_OPS", "128");
    bed.edit(3, "ETCD_MAX_TXN_OPS", "0");
    assert_eq!(verdict(&bed), "E0144");

    bed.host(3).process = None;
    assert_eq!(verdict(&bed), "W0143");
}

#[test]
fn a_listener_clashes_with_one_that_only_the_host_has() {
    let mut bed = Bed::new("m1 m2 m3");
    bed.ask_for("ETCD_LISTEN_METRICS_URLS", "http://127.0.0.1:2379");
    assert_eq!(verdict(&bed), "E0512 E0512 E0512");
}

#[test]
fn a_retention_in_a_config_file_needs_a_mode() {
    let mut bed = with_config_file();
    bed.ask_for(RETENTION, "1h");
    assert_eq!(verdict(&bed), "E0512 E0512 E0512");

    bed.ask_for(RETENTION, "1");
    assert_eq!(verdict(&bed), "E0144 E0144 E0144");

    bed.ask_for("ETCD_AUTO_COMPACTION_MODE", "periodic");
    assert_eq!(verdict(&bed), "");
}

#[test]
fn an_ignored_key_that_is_already_stored_is_reported_and_blocks_nothing() {
    let mut bed = with_config_file();
    bed.ask_for("ETCD_LOG_FORMAT", "json");
    assert_eq!(verdict(&bed), "E0144 E0144 E0144");

    bed.store_everywhere("ETCD_LOG_FORMAT", "json");
    assert_eq!(verdict(&bed), "W0144");

    bed.requests.restart.insert("m3".into());
    assert_eq!(verdict(&bed), "W0144");
}

#[test]
fn a_config_file_gets_the_same_value_checks_as_variables() {
    let mut bed = Bed::restart();
    bed.store(3, "ETCD_AUTO_COMPACTION_MODE", "periodic");
    let setting = bed.stored(3).get_mut("ETCD_AUTO_COMPACTION_MODE").unwrap();
    (setting.value, setting.place.syntax) = ("hourly".to_owned(), SettingSyntax::ConfigFile);
    bed.assert_finds("must be `periodic` or `revision`");
}

#[test]
fn a_bad_value_that_only_the_file_has_is_not_blamed_on_a_host() {
    const QUOTA: &str = "ETCD_QUOTA_BACKEND_BYTES";
    let mut bed = Bed::new("m1 m2 m3");
    bed.host(2).readiness.rejection =
        Some("invalid value \"8GB\" for flag -quota-backend-bytes".to_owned());
    bed.ask_for(QUOTA, "8GB");
    let blames_host = |bed: &Bed| {
        let found = review(&bed.planned(), &bed.hosts, None);
        found.findings.iter().any(|it| it.to_string().contains("etcd rejects a setting of m2"))
    };
    assert!(!blames_host(&bed));

    bed.store(2, QUOTA, "8GB");
    assert!(blames_host(&bed));
}
