//! The verdict on the size of the WAL.

use etcdplan::internal::{Finding, Severity, large_wal};
use serde_json::{Value, json};

use super::changed;

/// The WAL of one member of three.
struct Wal {
    files: u64,
    entries_in_each: u64,
    database_mib: u64,
    free_mib: u64,
    settings: Value,
}

fn large_values() -> Wal {
    Wal { files: 9, entries_in_each: 64, database_mib: 1, free_mib: 90_000, settings: json!({}) }
}

fn verdict(wal: &Wal) -> Option<Finding> {
    let seen = changed("idle", &[("/members/0/database/fileBytes", json!(wal.database_mib << 20))]);
    let starts: Vec<_> = (0..wal.files).map(|file| file * wal.entries_in_each).collect();
    let facts = json!({
        "process": { "pid": 1, "settings": wal.settings, "isSupervised": true },
        "readiness": { "walFiles": starts, "freeKiB": wal.free_mib << 10, "version": "3.5.30" },
    });
    let other = json!({ "host": "h2", "facts": {} });
    let own = json!({ "host": "h1", "memberID": seen["members"][0]["id"], "facts": facts });
    let evidence = serde_json::from_value(json!({ "reports": [own, other, other] })).unwrap();
    large_wal(&evidence, &serde_json::from_value(seen).unwrap(), None)
}

#[test]
fn the_setting_that_keeps_the_files_is_named() {
    let note = verdict(&large_values()).unwrap();
    assert_eq!(note.severity, Severity::Warning);
    assert_eq!(
        note.help[0].text().as_str(),
        "to let etcd delete the old files, write `ETCD_SNAPSHOT_COUNT: \"100\"` into `host.env`: \
         `etcdplan apply -f FILE --restart all`"
    );
    let settings = json!({ "ETCD_SNAPSHOT_COUNT": "100" });
    assert_eq!(verdict(&Wal { settings, ..large_values() }), None);

    let settings = json!({ "ETCD_MAX_WALS": "0" });
    let told = verdict(&Wal { settings, entries_in_each: 40_000, ..large_values() }).unwrap();
    assert!(told.help[0].text().as_str().contains("write `ETCD_MAX_WALS: \"5\"` into"), "{told}");
}

#[test]
fn a_usual_wal_matters_only_on_a_disk_without_room() {
    assert_eq!(verdict(&Wal { files: 6, ..large_values() }), None);
    assert_eq!(verdict(&Wal { database_mib: 200, ..large_values() }), None);
    let full = verdict(&Wal { database_mib: 200, free_mib: 300, ..large_values() });
    assert_eq!(full.unwrap().severity, Severity::Error);
}
