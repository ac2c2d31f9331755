//! Misspelled names, and values that are certain to fail.

use serde_json::json;

use crate::secrets::{Desk, PLAN};

#[test]
fn only_a_new_near_miss_is_refused() {
    let desk = Desk::new();
    for (name, is_refused) in [
        ("ETCD_PEER_CERT_ALOWED_CN", true),
        ("ETCD_QUOTA_BACKEND", true),
        ("ETCD_CROS", true),
        ("ETCD_NOTE", false),
        ("ETCD_HOST", false),
        ("ETCD_SSL_DIR", false),
        ("ETCD_EXPORTER_PORT", false),
        ("LOG_LEVEL", false),
    ] {
        desk.set("manual", &json!({ name: "1" }));
        let told = desk.run(PLAN);
        assert_eq!(told.contains("E0145"), is_refused, "{told}");
    }

    desk.record("settings", &json!({ "ETCD_SNAPSHOT_CUONT": "1" }));
    desk.set("manual", &json!({ "ETCD_SNAPSHOT_CUONT": "2", "GOGC": "50" }));
    for flags in ["", "--replace infra2"] {
        let told = desk.run(&format!("{PLAN} {flags}"));
        assert!(told.contains("\nexit code 0"), "{told}");
    }
}

#[test]
fn a_value_that_is_certain_to_fail_is_refused_even_if_it_is_on_record() {
    let desk = Desk::new();
    for (name, value) in [("ETCD_QUOTA_BACKEND_BYTES", "8GiB"), ("ETCD_MAX_TXN_OPS", "0")] {
        desk.record("settings", &json!({ name: value }));
        for driver in ["manual", "ssh"] {
            desk.set(driver, &json!({ name: value }));
            for flags in ["", "--replace infra2"] {
                let told = desk.run(&format!("{PLAN} {flags}"));
                assert!(told.contains("[E0528]") || told.contains("[E0144]"), "{told}");
            }
        }

        let told = desk.run("etcdplan validate prod.yaml");
        assert!(told.contains("E0146") && told.contains("\nexit code 1"), "{told}");
    }
}

#[test]
fn a_value_of_another_member_does_not_block_a_repair() {
    let desk = Desk::new();
    desk.edit("adopted.yaml", "prod.yaml", |file| {
        file["members"][0]["host"] = json!({ "env": { "ETCD_MAX_TXN_OPS": "0" } });
    });
    desk.edit("live.json", "live.json", |live| {
        let members = live["members"].as_array_mut().unwrap();
        members.iter_mut().find(|it| it["name"] == "infra2").unwrap()["health"] = "dead".into();
    });
    let told = desk.run(&format!("{PLAN} --restart infra2"));
    assert!(told.contains("start infra2") && !told.contains("Refused"), "{told}");
}
