//! Both versions of the file have the same defaults, which restart no member of an old v1 file unasked.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::extends::write;
use crate::released::json;
use crate::sessions::{desk, run};

const SETTING: &str = "host: { env: { ETCD_MAX_WALS: '7' } }";
const PLAN: &str = "etcdplan plan -f file.yaml --live live.json";

/// A desk whose `file.yaml` is `replace.yaml` in this version, with more lines.
fn file(version: &str, more: &str) -> TempDir {
    let desk = desk();
    let text = fs::read_to_string(desk.path().join("replace.yaml")).unwrap();
    write(&desk, "file.yaml", format!("{}{more}\n", text.replace("/v1", &format!("/{version}"))));
    desk
}

/// The plan of a command, without what depends on the text of the file.
fn plan(desk: &TempDir, command: &str) -> Value {
    let told = run(desk.path(), &format!("{command} --format json 2>/dev/null"));
    let mut plan: Value =
        serde_json::from_str(told.rsplit_once("exit code ").unwrap().0).expect(&told);
    plan.as_object_mut().unwrap().retain(|field, _| !["source", "planID"].contains(&&**field));
    plan
}

fn codes(plan: &Value) -> Vec<&str> {
    plan["findings"].as_array().unwrap().iter().map(|it| it["code"].as_str().unwrap()).collect()
}

#[test]
fn v2_plans_like_the_v1_file_that_spells_out_its_defaults() {
    for (driver, v2, v1) in [
        ("manual", "", "syncSettings: true"),
        ("process", "syncSettings: true, refresh: false", "syncSettings: true"),
        ("ssh", "", "refresh: true"),
        ("ssh", "", "refresh: true, syncSettings: true"),
        ("ssh", "refresh: false", "syncSettings: true"),
    ] {
        let [v2, v1] = [("v2", v2), ("v1", v1)].map(|(version, policy)| {
            let more = format!("{SETTING}\ndriver: {{ kind: {driver} }}\npolicy: {{ {policy} }}");
            plan(&file(version, &more), PLAN)
        });
        let steps = v2["steps"].as_array().unwrap();
        assert!(steps.iter().any(|step| step["kind"] == "restart"), "{driver}: {v2}");
        assert!(v2["changeID"].is_string(), "{driver}: {v2}");
        assert_eq!(v2, v1, "{driver}");
    }
}

/// These samples have `policy.refresh` and a recording of their hosts, so they show that v2 reads the hosts.
#[test]
fn a_released_file_keeps_its_change_id_in_v2() {
    let desk = tempfile::tempdir().unwrap();
    let release = fs::canonicalize("tests/released/43f365d7").unwrap();
    let copy = format!("cp -r '{0}/topologies' '{0}/recordings' .", release.display());
    let edit = "sed -i 's,etcdplan/v1,etcdplan/v2,; s/refresh: true, //' topologies/*.yaml";
    run(desk.path(), &format!("{copy} && {edit}"));

    for line in fs::read_to_string(release.join("requests.txt")).unwrap().lines() {
        let (name, arguments) = line.split_once(": ").unwrap();
        let today = plan(&desk, &format!("etcdplan plan {arguments}"));
        let saved = json(release.join(format!("plans/{name}.json")));
        for part in ["/changeID", "/topology", "/hosts/settings"] {
            assert_eq!(today.pointer(part), saved.pointer(part), "{name}: {part}");
        }
    }
}

#[test]
fn the_file_that_is_planned_decides_whether_it_has_compared() {
    for (own, shared, is_refused) in [("v2", "v1", false), ("v1", "v2", true)] {
        let desk = file(own, "extends: shared.yaml");
        write(&desk, "shared.yaml", format!("apiVersion: etcdplan/{shared}\n{SETTING}\n"));
        assert_eq!(codes(&plan(&desk, PLAN)).contains(&"E0216"), is_refused, "{own}");
        assert!(!run(desk.path(), "etcdplan validate shared.yaml").contains("Warning"));
    }
}

#[test]
fn v2_cannot_stop_comparing_settings() {
    const OFF: &str = "policy: { syncSettings: false }";
    for more in [OFF, &format!("{OFF}\ndriver: {{ kind: ssh }}"), "extends: shared.yaml"] {
        let desk = file("v2", more);
        write(&desk, "shared.yaml", format!("apiVersion: etcdplan/v1\n{OFF}\n"));
        let told = run(desk.path(), "etcdplan validate file.yaml");
        assert_eq!(told.matches("Error: ").count(), 1, "{told}");
        assert!(told.contains("[E0104]") && told.contains("always compare"), "{told}");
    }
}

#[test]
fn every_version_refuses_a_cluster_that_nothing_ties_to_the_file() {
    for (version, id, expected) in [
        ("v1", "", Some("E0544")),
        ("v2", "", Some("E0544")),
        // The recording has no name, so a copy of the id cannot be ruled out.
        ("v2", ", id: '000000000000001d'", Some("E0585")),
    ] {
        let desk = file(version, "");
        let text = fs::read_to_string(desk.path().join("file.yaml")).unwrap();
        let text = text.replace("10.0.0.", "10.0.1.").replace("prod-eu", &format!("prod-eu{id}"));
        write(&desk, "file.yaml", text);
        let plan = plan(&desk, PLAN);
        assert_eq!(codes(&plan).first().copied(), expected, "{plan}");
        assert_eq!(plan["applyable"], false, "{plan}");
    }
}

/// Puts the same recorded settings for every member into the recording.
fn record(desk: &TempDir, settings: &Value) {
    let mut live = json(desk.path().join("live.json"));
    live["settings"] = json!({ "1": settings, "2": settings, "3": settings });
    write(desk, "live.json", live.to_string());
}

fn restarted(plan: &Value) -> Vec<&str> {
    let steps = plan["steps"].as_array().unwrap().iter().filter(|it| it["kind"] == "restart");
    steps.map(|step| step["member"].as_str().unwrap()).collect()
}

#[test]
fn settings_that_v1_has_never_compared_are_refused_with_the_line_to_change() {
    let off = format!("{SETTING}\npolicy: {{ syncSettings: false }}");
    for (more, line) in [(SETTING, "apiVersion: etcdplan/v2"), (&off, "syncSettings: true")] {
        let told = run(file("v1", more).path(), PLAN);
        let words = ["[E0216]", "ETCD_MAX_WALS", line, "exit code 3"];
        assert!(words.iter().all(|words| told.contains(words)), "{told}");
    }
}

#[test]
fn v1_is_planned_if_no_restart_comes_as_a_surprise() {
    let as_recorded = file("v1", SETTING);
    record(&as_recorded, &json!({ "ETCD_MAX_WALS": "7" }));
    for (desk, flags, restarts) in
        [(file("v1", ""), "", 0), (as_recorded, "", 0), (file("v1", SETTING), "--restart all", 2)]
    {
        let plan = plan(&desk, &format!("{PLAN} {flags}"));
        assert_eq!(
            (&plan["applyable"], restarted(&plan).len()),
            (&json!(true), restarts),
            "{plan}"
        );
    }
}

#[test]
fn a_recorded_setting_is_reverted_only_if_the_file_asks_for_that() {
    for (version, more, refusal) in [
        ("v1", "", Some("E0216")),
        ("v2", "policy: { allowReverts: false }", Some("E0217")),
        ("v2", "", None),
    ] {
        let desk = file(version, more);
        record(&desk, &json!({ "ETCD_MAX_WALS": "7" }));
        for flags in ["", "--restart all"] {
            let plan = plan(&desk, &format!("{PLAN} {flags}"));
            assert_eq!(codes(&plan).into_iter().find(|code| code.starts_with('E')), refusal);
        }
    }
}

#[test]
fn those_refusals_block_no_repair() {
    for (version, more) in [("v1", SETTING), ("v2", "policy: { allowReverts: false }")] {
        let desk = file(version, more);
        record(&desk, &json!({ "GOGC": "80" }));
        let mut live = json(desk.path().join("live.json"));
        live["members"][2]["health"] = "dead".into();
        write(&desk, "live.json", live.to_string());

        let plan = plan(&desk, PLAN);
        assert!(plan["applyable"] == true && codes(&plan).contains(&"W0477"), "{plan}");
        assert!(restarted(&plan).is_empty(), "{plan}");
    }
}

#[test]
fn adopt_writes_v2_and_forbids_reverts_only_if_it_lacks_a_setting() {
    let adopt = "etcdplan adopt --live live.json -o adopted.yaml && cat adopted.yaml && \
                 etcdplan plan -f adopted.yaml --live live.json";
    let desk = file("v2", "");
    record(&desk, &json!({ "ETCD_MAX_WALS": "7" }));
    let told = run(desk.path(), adopt);
    assert!(told.contains("etcdplan/v2") && told.contains("No changes."), "{told}");
    assert!(!told.contains("policy"), "{told}");

    let desk = file("v2", "");
    record(&desk, &json!({ "ETCD_MAX_WALS": "7", "EXPORTER_TOKEN": "(withheld)" }));
    let told = run(desk.path(), adopt);
    let words = ["etcdplan/v2", "ETCD_MAX_WALS", "[W0603]", "allowReverts: false", "[E0217]"];
    assert!(words.iter().all(|words| told.contains(words)), "{told}");
}
