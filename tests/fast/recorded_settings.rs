//! The record of the settings, planned from a recording.

use etcdplan::internal::{DriverKind, Job, Plan, Size, StepKind};
use serde_json::{Value, json};

use crate::plans::{Inputs, inputs};
use crate::shared::notation::Notation as _;
use crate::whole_truth::{says, shown};

const THREE: &str = "voters=(m1* m2 m3)";

/// Every entry has the settings `wanted`, and every member the record `given`.
fn synced(live: &str, given: &Value, wanted: &Value) -> Inputs {
    let mut inputs = inputs(live, "m1 m2 m3");
    for entry in &mut inputs.topology.members {
        entry.host.env = serde_json::from_value(wanted.clone()).unwrap();
    }
    if !given.is_null() {
        let evidence = json!({ "settings": { "1": given, "2": given, "3": given } });
        inputs.recording.evidence = serde_json::from_value(evidence).unwrap();
    }
    inputs
}

/// The file has dropped a setting that every member was `given`, and whose `original` is on record.
fn reverted(name: &str, given: &str, original: &str) -> Inputs {
    let mut inputs = synced(THREE, &Value::Null, &json!({}));
    inputs.topology.driver.kind = DriverKind::Ssh;
    let [given, original] = [given, original]
        .map(|value| json!({ "1": { name: value }, "2": { name: value }, "3": { name: value } }));
    inputs.recording.evidence =
        serde_json::from_value(json!({ "settings": given, "originals": original })).unwrap();
    inputs
}

fn restarts(plan: &Plan) -> usize {
    assert!(plan.applyable, "{:?}", plan.findings);
    plan.steps.iter().filter(|step| step.action.op.kind() == StepKind::Restart).count()
}

#[test]
fn members_restart_unless_the_record_has_their_settings() {
    for (given, wanted, expected) in [
        (json!({ "A": "1" }), json!({ "A": "1" }), 0),
        (json!({ "A": "1" }), json!({ "A": "2" }), 3),
        (json!({ "A": "1" }), json!({}), 3),
        (json!({ "A": null }), json!({ "A": "1" }), 3),
        (json!({ "A": "" }), json!({}), 0),
        (json!({ "A": "m1" }), json!({ "A": "${name}" }), 2),
        (json!({ "A; reboot": "1", "ETCD_DATA_DIR": "/" }), json!({}), 0),
        (json!(null), json!({ "A": "" }), 3),
        (json!(null), json!({}), 0),
    ] {
        let inputs = synced(THREE, &given, &wanted);
        assert_eq!(restarts(&inputs.document()), expected, "{given} -> {wanted}");
    }
}

#[test]
fn only_a_restart_for_unrecorded_settings_may_be_skipped() {
    let wanted = json!({ "GOGC": "80", "TZ": "UTC" });
    for (driver, given, may_skip) in [
        (DriverKind::Ssh, json!(null), true),
        (DriverKind::Process, json!(null), true),
        (DriverKind::Ssh, json!({ "TZ": "UTC" }), true),
        (DriverKind::Ssh, json!({ "TZ": "CET" }), false),
        (DriverKind::Ssh, json!({ "TZ": null }), false),
        (DriverKind::Exec, json!(null), false),
        (DriverKind::Manual, json!(null), false),
    ] {
        let mut inputs = synced(THREE, &given, &wanted);
        inputs.topology.driver.kind = driver;
        let expected = if may_skip { json!(["m1", "m2", "m3"]) } else { Value::Null };
        assert_eq!(json!(inputs.document())["skippableRestarts"], expected, "{driver:?} {given}");

        let [text, markdown, html, github, mermaid] = shown(&inputs);
        for output in [text, markdown, html, github] {
            assert_eq!(says(&output, "This plan may restart"), may_skip, "{output}");
        }
        assert_eq!(says(&mermaid, "if needed"), may_skip, "{mermaid}");
    }
}

#[test]
fn every_driver_shows_the_diff_and_removes_a_dropped_setting() {
    for driver in [DriverKind::Manual, DriverKind::Exec, DriverKind::Process, DriverKind::Ssh] {
        let mut inputs =
            synced(THREE, &json!({ "GOGC": "50", "TZ": "UTC" }), &json!({ "GOGC": "80" }));
        inputs.topology.driver.kind = driver;
        for output in &shown(&inputs)[..3] {
            assert!(
                ["GOGC=50", "GOGC=80", "TZ=UTC"].iter().all(|line| output.contains(line)),
                "{output}"
            );
        }
        let jobs = Job::all(&inputs.document());
        let values: Vec<_> =
            jobs.iter().map(|job| &job.entry.as_ref().unwrap().host.env["TZ"]).collect();
        assert_eq!(values, [""; 3]);
    }
}

#[test]
fn adopt_does_not_repeat_a_quota_that_was_raised_by_hand() {
    for (has, is_repeated) in [("4GiB", true), ("8GiB", false)] {
        let quota = json!({ "ETCD_QUOTA_BACKEND_BYTES": "4294967296" });
        let mut recording = synced(THREE, &quota, &quota).recording;
        recording.live.members[1].quota = Some(has.parse().unwrap());
        recording.live.observed_at = "2026-11-24T11:55:47Z".into();
        recording.live.format_version = etcdplan::internal::json::FORMAT_VERSION.into();
        let desk = tempfile::tempdir().unwrap();
        std::fs::write(desk.path().join("live.json"), recording.to_json()).unwrap();
        let told = crate::sessions::run(desk.path(), "etcdplan adopt --live live.json");
        let has = ["allowReverts: false", "W0603"].map(|words| told.contains(words));
        assert_eq!(has, [!is_repeated; 2], "{told}");
        assert_eq!(told.matches("4294967296").count(), if is_repeated { 1 } else { 2 }, "{told}");
    }
}

#[test]
fn adopt_repeats_the_recorded_listeners() {
    let given = json!({ "ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379,http://0.0.0.0:4001" });
    let mut recording = synced(THREE, &given, &json!({})).recording;
    recording.live.observed_at = "2026-11-24T11:55:47Z".into();
    recording.live.format_version = etcdplan::internal::json::FORMAT_VERSION.into();
    let desk = tempfile::tempdir().unwrap();
    std::fs::write(desk.path().join("live.json"), recording.to_json()).unwrap();
    crate::sessions::run(desk.path(), "etcdplan adopt --live live.json -o own.yaml");
    let told = crate::sessions::run(desk.path(), "etcdplan plan --live live.json -f own.yaml");
    assert!(told.contains("No changes."), "{told}");
}

#[test]
fn adopt_takes_the_recorded_name_if_it_is_usable() {
    for (recorded, flag, name) in
        [("prod", "", "prod"), ("prod", "--name eu", "eu"), ("a\nb", "", "my-cluster")]
    {
        let mut recording = inputs(THREE, "m1 m2 m3").recording;
        recording.evidence.cluster_name = Some(recorded.to_owned());
        recording.live.observed_at = "2026-11-24T11:55:47Z".into();
        recording.live.format_version = etcdplan::internal::json::FORMAT_VERSION.into();
        let desk = tempfile::tempdir().unwrap();
        std::fs::write(desk.path().join("live.json"), recording.to_json()).unwrap();
        let adopt = format!("etcdplan adopt --live live.json {flag}");
        let told = crate::sessions::run(desk.path(), &adopt);
        assert!(told.contains(&format!("cluster:\n  name: {name}")), "{told}");
    }
}

#[test]
fn adopt_leads_to_doctor_if_there_is_no_quorum() {
    for (live, next) in [(THREE, "plan"), ("voters=(m1 m2! m3!)", "doctor --hosts")] {
        let mut recording = inputs(live, "m1 m2 m3").recording;
        recording.live.observed_at = "2026-11-24T11:55:47Z".into();
        recording.live.format_version = etcdplan::internal::json::FORMAT_VERSION.into();
        let desk = tempfile::tempdir().unwrap();
        std::fs::write(desk.path().join("live.json"), recording.to_json()).unwrap();
        let told = crate::sessions::run(desk.path(), "etcdplan adopt --live live.json -o new.yaml");
        assert!(told.contains(&format!("etcdplan {next} -f new.yaml")), "{told}");
    }
}

#[test]
fn an_unreadable_record_blocks_no_repair() {
    let findings = |live: &str| {
        let mut inputs = synced(live, &json!(null), &json!({}));
        let evidence = json!({ "unreadKeys": { "failed": "etcdserver: corrupt cluster" } });
        inputs.recording.evidence = serde_json::from_value(evidence).unwrap();
        format!("{:?}", inputs.document().findings)
    };
    assert!(findings(THREE).contains("E0448"));
    for broken in [&format!("{THREE} disturbances=(CORRUPT)"), "voters=(m1^ m2! m3!)"] {
        let found = findings(broken);
        assert!(found.contains("were not compared") && !found.contains("E0448"), "{found}");
    }
}

#[test]
fn the_quota_that_etcd_shows_counts() {
    let quota = json!({ "ETCD_QUOTA_BACKEND_BYTES": "4294967296" });
    let mut inputs = synced(THREE, &quota, &quota);
    for (member, has) in inputs.recording.live.members.iter_mut().zip(["4GiB", "8GiB", "4GiB"]) {
        member.quota = Some(has.parse().unwrap());
    }
    assert_eq!(restarts(&inputs.document()), 1);
}

#[test]
fn an_unrecorded_quota_is_shown_and_enters_the_id_only_if_it_is_cut() {
    let id = |has: Option<u64>| {
        let wanted = json!({ "ETCD_QUOTA_BACKEND_BYTES": "4294967296" });
        let mut inputs = synced(THREE, &json!(null), &wanted);
        inputs.recording.live.members[1].quota = has.map(Size);
        let [text, ..] = shown(&inputs);
        let is_shown = |bytes| says(&text, &format!("- ETCD_QUOTA_BACKEND_BYTES={bytes}"));
        assert!(has.is_none_or(is_shown), "{text}");
        inputs.document().change_id().unwrap().to_owned()
    };
    assert_eq!(id(None), id(Some(2 << 30)));
    assert_ne!(id(None), id(Some(8 << 30)));
    assert_ne!(id(Some(6 << 30)), id(Some(8 << 30)));
}

#[test]
fn no_limit_is_an_old_value_too() {
    let mut inputs =
        synced(THREE, &json!(null), &json!({ "ETCD_QUOTA_BACKEND_BYTES": "4294967296" }));
    let reviewed = inputs.document();
    let databases = json!({ "2": { "revision": 1, "inUse": "1MiB", "hasNoQuota": true } });
    inputs.recording.evidence.databases = serde_json::from_value(databases).unwrap();
    assert!(says(&shown(&inputs)[0], "- ETCD_QUOTA_BACKEND_BYTES=-1"));
    assert_ne!(inputs.document().change_id(), reviewed.change_id());
}

#[test]
fn a_member_that_is_down_is_named_and_left_alone() {
    let mut inputs = synced("voters=(m1* m2 m3!)", &json!({}), &json!({}));
    inputs.topology.members[2].host.env.insert("GOGC".into(), "80".into());
    let plan = inputs.document();
    assert_eq!(restarts(&plan), 0);
    assert!(plan.findings.iter().any(|finding| finding.code == "W0515"));
    inputs.recording.live = THREE.notation();
    assert_eq!(restarts(&inputs.document()), 1);
}

#[test]
fn no_changes_says_what_was_not_compared() {
    let secret = json!({ "S3_PASSWORD": "(withheld)" });
    let inputs = synced(THREE, &secret, &secret);
    let [text, ..] = shown(&inputs);
    assert!(says(&text, "No changes.") && says(&text, "last applied"), "{text}");
}

#[test]
fn no_changes_names_a_member_that_its_peers_cannot_reach() {
    let [text, ..] = shown(&synced("voters=(m1* m2 m3|)", &json!({}), &json!({})));
    assert!(
        says(&text, "No changes.") && says(&text, ": m3 is unreachable for its peers"),
        "{text}"
    );
}

#[test]
fn values_that_etcd_rejects_late_in_its_start_are_refused() {
    let suite = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA";
    for (wanted, is_refused) in [
        (json!({ "ETCD_CIPHER_SUITES": format!("{suite}256") }), false),
        (json!({ "ETCD_CIPHER_SUITES": format!("{suite}265") }), true),
        (json!({ "ETCD_CIPHER_SUITES": "ECDHE-RSA-AES128-GCM-SHA256" }), true),
        (json!({ "ETCD_LISTEN_METRICS_URLS": "https://0.0.0.0:2381" }), true),
        (
            json!({ "ETCD_LISTEN_METRICS_URLS": "https://0.0.0.0:2381", "ETCD_CERT_FILE": "/a.crt" }),
            false,
        ),
    ] {
        let plan = synced(THREE, &json!({}), &wanted).document();
        assert_eq!(plan.findings.iter().any(|it| it.code == "E0528"), is_refused, "{wanted}");
    }
}

#[test]
fn a_cut_to_just_above_the_database_has_a_warning() {
    for (quota, warns) in [(1010, true), (2000, false)] {
        let mut inputs = synced(
            THREE,
            &json!({}),
            &json!({ "ETCD_QUOTA_BACKEND_BYTES": format!("{quota}000") }),
        );
        for member in &mut inputs.recording.live.members {
            (member.db_size, member.quota) = (Some(Size(1_000_000)), Some(Size(4_000_000)));
        }
        let plan = inputs.document();
        assert_eq!(
            (restarts(&plan), plan.findings.iter().any(|it| it.code == "W0383")),
            (3, warns)
        );
    }
}

#[test]
fn a_deleted_line_brings_the_original_back() {
    for (original, count, words) in [
        ("9", 3, "ETCD_MAX_WALS=9"),
        ("", 3, "etcd's default will apply"),
        ("7", 0, "To remove it, set it to"),
    ] {
        let inputs = reverted("ETCD_MAX_WALS", "7", original);
        assert_eq!(restarts(&inputs.document()), count);
        for output in &shown(&inputs)[..2] {
            assert!(says(output, words), "{output}");
        }
    }
}

#[test]
fn the_change_id_covers_the_original_and_a_removal_keeps_its_id() {
    let id = |inputs: Inputs| inputs.document().change_id().unwrap().to_owned();
    let [eight, nine, none] =
        ["8", "9", ""].map(|original| id(reverted("ETCD_MAX_WALS", "7", original)));
    assert!(eight != nine && nine != none);

    let mut earlier = synced(THREE, &json!({ "ETCD_MAX_WALS": "7" }), &json!({}));
    earlier.topology.driver.kind = DriverKind::Ssh;
    assert_eq!(id(earlier), none);
}

#[test]
fn a_doubtful_original_gives_way_to_an_explicit_or_empty_value() {
    for (name, given, original, code) in [
        ("ETCD_MAX_TXN_OPS", "256", "0", "E0144"),
        ("ETCD_TLS_MIN_VERSION", "TLS1.3", "TLS1.2", "W0307"),
    ] {
        let mut inputs = reverted(name, given, original);
        let plan = inputs.document();
        let finding = plan.findings.iter().find(|it| it.code == code).unwrap();
        assert!(
            finding.help.last().unwrap().text().as_str().contains("explicit value"),
            "{finding:?}"
        );

        for value in [given, ""] {
            for entry in &mut inputs.topology.members {
                entry.host.env.insert(name.into(), value.into());
            }
            let plan = inputs.document();
            assert!(plan.applyable && plan.findings.iter().all(|it| it.code != code));
        }
    }
}

#[test]
fn a_driver_without_originals_removes_the_setting() {
    let mut inputs = reverted("ETCD_MAX_WALS", "7", "9");
    inputs.topology.driver.kind = DriverKind::Manual;
    assert_eq!(Job::all(&inputs.document())[0].settings()["ETCD_MAX_WALS"], "");
}
