//! Originals survive what happens between a change and its revert: an outage, new hosts, and edits by other people.

use std::fs;

use crate::bed;
use crate::cluster::{endpoint, process};
use crate::convergence::running;
use crate::layouts::{Layout, QUOTA, RAISED_QUOTA};
use crate::operator::{
    self, apply, assert_no_changes, desk, edit, edit_member, plan, set_variable,
};

pub(crate) fn run(layout: &Layout) {
    operator::adopt();
    a_secret_comes_back_and_is_never_shown(layout);
    a_value_that_someone_else_wrote_stays(layout);
    listed_listeners_come_back();
    new_hosts_revert_without_a_quorum();
}

fn set_on_h2(name: &str, value: &str) {
    edit_member(2, |member| member["host"]["env"][name] = value.into());
}

fn a_secret_comes_back_and_is_never_shown(layout: &Layout) {
    let file = operator::topology();
    layout.edit(2, |text| format!("{text}S3_PASSWORD=\"it's the host's\"\n"));
    set_on_h2("S3_PASSWORD", "the file's");
    let mut shown = apply("", 0).all;

    edit(|topology| *topology = file);
    shown += &plan("--no-refresh --format json", 0).all;
    shown += &plan("-o revert.json", 0).all;
    shown += &fs::read_to_string(desk().join("revert.json")).unwrap();
    shown += &operator::etcdplan("apply revert.json --yes", 0).all;

    assert!(!shown.contains("it's the host's"), "{shown}");
    let environment = bed::run(2, &format!("cat /proc/{}/environ", process(2)));
    assert!(environment.contains("S3_PASSWORD=it's the host's\0"));
    assert_no_changes();
}

fn a_value_that_someone_else_wrote_stays(layout: &Layout) {
    let file = operator::topology();
    set_on_h2("ETCD_MAX_TXN_OPS", "2001");
    apply("", 0);
    layout.edit(2, |text| text.replace("2001", "2002"));

    edit(|topology| *topology = file);
    let before = process(2);
    let reviewed: serde_json::Value =
        serde_json::from_str(&plan("--no-refresh --format json", 0).stdout).unwrap();
    for flags in ["", "--no-refresh"] {
        apply(&format!("{flags} --expect {}", reviewed["changeID"].as_str().unwrap()), 4)
            .mentions(&["apply -f bed.yaml --refresh"]);
    }

    apply("--refresh", 0).mentions(&["someone else"]);
    plan("--no-refresh --detailed-exitcode", 0);
    assert!(process(2) == before && layout.settings(2).text.contains("2002"));

    // etcdplan's old value is now the host's own, too.
    layout.edit(2, |text| text.replace("2002", "2001"));
    assert!(!plan("", 0).all.contains("No longer in the file"));
    assert_eq!(bed::run(2, "ls /var/lib/etcdplan/originals").trim(), "");
}

fn listed_listeners_come_back() {
    let first = running(2, "listen-client-urls");
    let list =
        |urls: &[&str]| edit_member(2, |member| member["host"]["listenClientURLs"] = urls.into());
    list(&["https://0.0.0.0:2379"]);
    apply("", 0);

    for host in 1..=3 {
        bed::run(host, "systemctl stop etcd");
    }
    list(&[&endpoint(2)]);
    apply("--restart all", 0);
    assert_eq!(running(2, "listen-client-urls"), first);

    edit_member(2, |member| member["host"] = serde_yaml::Mapping::new().into());
    apply("", 0);
}

fn new_hosts_revert_without_a_quorum() {
    set_variable("ETCD_QUOTA_BACKEND_BYTES", &RAISED_QUOTA.to_string());
    set_variable("ETCD_MAX_WALS", "7");
    apply("", 0);

    operator::replace(3, 4);
    apply("", 0);
    operator::replace(2, 5);
    edit_member(5, |member| (member["name"], member["data"]) = ("h2".into(), "copy".into()));
    apply("", 0);

    for host in [1, 4, 5] {
        bed::run(host, "systemctl stop etcd");
    }
    edit(|file| file["host"]["env"] = serde_yaml::Mapping::new().into());
    apply("--restart all", 0).mentions(&[&QUOTA.to_string()]);
    for host in [1, 4, 5] {
        assert_eq!(running(host, "quota-backend-bytes"), Some(QUOTA.to_string()));
        assert_eq!(running(host, "max-wals"), None);
    }
    assert_no_changes();
    plan("--no-refresh --detailed-exitcode", 0);
}
