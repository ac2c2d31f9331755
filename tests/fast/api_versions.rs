//! `etcdplan/v2` is `etcdplan/v1` with safer defaults, and v1 warns about what it does not compare.

use std::fs;

use serde_json::Value;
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
fn the_file_that_is_planned_decides_the_defaults() {
    for (own, shared, compares) in [("v2", "v1", true), ("v1", "v2", false)] {
        let desk = file(own, "extends: shared.yaml");
        write(&desk, "shared.yaml", format!("apiVersion: etcdplan/{shared}\n{SETTING}\n"));
        let plan = plan(&desk, PLAN);
        assert_eq!(plan["requires"]["syncSettings"].is_object(), compares, "{own}");
        assert_eq!(codes(&plan).contains(&"W0208"), !compares, "{own}");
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
        assert!(told.contains("[E0104]") && told.contains("always compares"), "{told}");
    }
}

#[test]
fn every_version_refuses_a_cluster_that_nothing_ties_to_the_file() {
    for (version, id, expected) in [
        ("v1", "", Some("E0544")),
        ("v2", "", Some("E0544")),
        // The recording has no name, so a copy of the id cannot be ruled out.
        ("v2", ", id: '000000000000001d'", Some("W0544")),
    ] {
        let desk = file(version, "");
        let text = fs::read_to_string(desk.path().join("file.yaml")).unwrap();
        let text = text.replace("10.0.0.", "10.0.1.").replace("prod-eu", &format!("prod-eu{id}"));
        write(&desk, "file.yaml", text);
        let plan = plan(&desk, PLAN);
        assert_eq!(codes(&plan).into_iter().find(|code| code.ends_with("0544")), expected);
        assert_eq!(plan["applyable"], expected != Some("E0544"), "{plan}");
    }
}

#[test]
fn v1_names_the_settings_that_it_does_not_compare_and_the_line_to_change() {
    let off = format!("{SETTING}\npolicy: {{ syncSettings: false }}");
    let listeners = "    host: { listenClientURLs: ['http://0.0.0.0:2379'] }";
    for (more, setting, line) in [
        (SETTING, "ETCD_MAX_WALS", "apiVersion: etcdplan/v2"),
        (listeners, "ETCD_LISTEN_CLIENT_URLS", "apiVersion: etcdplan/v2"),
        (&off, "ETCD_MAX_WALS", "syncSettings: true"),
    ] {
        for command in ["etcdplan validate file.yaml", PLAN] {
            let told = run(file("v1", more).path(), command);
            let words = ["[W0208]", setting, line, "exit code 0"];
            assert!(words.iter().all(|words| told.contains(words)), "{told}");
        }
    }

    let on = format!("{SETTING}\npolicy: {{ syncSettings: true }}");
    for (version, more) in [("v1", ""), ("v1", on.as_str()), ("v2", SETTING)] {
        let told = run(file(version, more).path(), &format!("etcdplan validate file.yaml; {PLAN}"));
        assert!(!told.contains("W0208"), "{told}");
    }
}
