//! Secrets stay out of every output, and a changed secret is a change.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::sessions::run;

pub(crate) const PLAN: &str = "etcdplan plan -f prod.yaml --live live.json";

/// A topology file of three members, and a recording of their cluster. Nothing listens at their addresses.
pub(crate) struct Desk(TempDir);

impl Desk {
    pub(crate) fn new() -> Self {
        let desk = Self(tempfile::tempdir().unwrap());
        let live = fs::read_to_string("examples/live/healthy.json").unwrap();
        fs::write(desk.0.path().join("live.json"), live.replace("192.0.2.", "127.251.6.")).unwrap();
        desk.run("etcdplan adopt --live live.json --name prod -o adopted.yaml");
        desk
    }

    pub(crate) fn run(&self, line: &str) -> String {
        run(self.0.path(), line)
    }

    /// Writes `prod.yaml` with these variables and this driver.
    pub(crate) fn set(&self, driver: &str, env: &Value) {
        self.edit("adopted.yaml", "prod.yaml", |file| {
            (file["driver"], file["host"]) = (json!({ "kind": driver }), json!({ "env": env }));
        });
    }

    /// Records a value for each member, in the `settings` or the `originals` of the recording.
    pub(crate) fn record(&self, part: &str, values: &Value) {
        self.edit("live.json", "live.json", |live| {
            for member in live["members"].as_array().unwrap().clone() {
                live[part][member["id"].as_str().unwrap()] = values.clone();
            }
        });
    }

    pub(crate) fn edit(&self, from: &str, to: &str, change: impl FnOnce(&mut Value)) {
        let text = fs::read_to_string(self.0.path().join(from)).unwrap();
        let mut document = serde_yaml::from_str(&text).unwrap();
        change(&mut document);
        fs::write(self.0.path().join(to), format!("{document:#}")).unwrap();
    }

    fn plan(&self) -> Value {
        let told = self.run(&format!("{PLAN} --format json 2>/dev/null"));
        serde_json::from_str(told.rsplit_once("exit code ").unwrap().0).expect(&told)
    }

    /// Sets a secret in the file, and records it as an apply would.
    fn apply_secret(&self, value: &str) {
        self.set("ssh", &json!({ "TOKEN": value }));
        let plan = self.plan();
        let digest = plan["requires"]["secretDigests"]["infra0"]["TOKEN"].as_str().unwrap();
        self.record("settings", &json!({ "TOKEN": format!("(withheld:{digest})") }));
    }
}

/// Returns how many members the plan restarts, and how many of those restarts may be skipped.
fn restarts(plan: &Value) -> (usize, usize) {
    let steps = plan["steps"].as_array().unwrap().iter();
    let skippable = plan["skippableRestarts"].as_array().map_or(0, Vec::len);
    (steps.filter(|step| step["kind"] == "restart").count(), skippable)
}

#[test]
fn only_a_changed_secret_restarts_the_members() {
    let desk = Desk::new();
    desk.apply_secret("leaked-value");
    assert_eq!(restarts(&desk.plan()), (0, 0));

    let ids = ["fresh-value", "other-value"].map(|value| {
        desk.set("ssh", &json!({ "TOKEN": value }));
        let plan = desk.plan();
        assert_eq!(restarts(&plan), (3, 0));
        assert!(!plan.to_string().contains("-value"), "{plan}");
        plan["changeID"].clone()
    });
    assert_ne!(ids[0], ids[1]);
    let told = desk.run(PLAN);
    assert!(told.contains("- TOKEN=(secret)") && told.contains("+ TOKEN=(withheld)"), "{told}");
}

/// A cluster is renamed only by a plan without steps.
#[test]
fn a_new_cluster_name_changes_no_secret() {
    let desk = Desk::new();
    desk.apply_secret("hunter2");
    desk.edit("prod.yaml", "prod.yaml", |file| file["cluster"]["name"] = "renamed".into());
    assert_eq!(restarts(&desk.plan()), (0, 0));
}

#[test]
fn a_secret_that_the_record_cannot_compare_needs_a_restart_unless_the_process_has_it() {
    let desk = Desk::new();
    desk.record("settings", &json!({ "TOKEN": "(withheld)" }));
    for (driver, expected) in [("ssh", (3, 3)), ("manual", (3, 0))] {
        desk.set(driver, &json!({ "TOKEN": "hunter2" }));
        assert_eq!(restarts(&desk.plan()), expected, "{driver}");
    }
}

#[test]
fn a_saved_plan_is_not_applied_with_a_different_secret() {
    let desk = Desk::new();
    desk.set("manual", &json!({ "TOKEN": "hunter2" }));
    desk.run(&format!("{PLAN} -o plan.json"));
    for (value, is_refused) in [("other", true), ("hunter2", false)] {
        desk.set("manual", &json!({ "TOKEN": value }));
        let told = desk.run("etcdplan apply plan.json --yes --timeout 1s");
        assert_eq!(told.contains("E0147"), is_refused, "{told}");
    }
}

#[test]
fn what_an_earlier_release_recorded_in_clear_is_not_shown() {
    let desk = Desk::new();
    desk.record("settings", &json!({ "OTLP_HEADERS": "key=hunter2" }));
    desk.record("originals", &json!({ "OTLP_HEADERS": "key=hunter3" }));
    for env in [json!({}), json!({ "OTLP_HEADERS": "" }), json!({ "OTLP_HEADERS": "key=hunter4" })]
    {
        desk.set("ssh", &env);
        for format in ["text", "json", "markdown", "html"] {
            let told = desk.run(&format!("{PLAN} --format {format}"));
            assert!(told.contains("OTLP_HEADERS") && !told.contains("hunter"), "{env} {told}");
        }
    }
    assert!(!desk.run("etcdplan adopt --live live.json").contains("hunter"));
}

#[test]
fn adopt_takes_no_digest_for_a_value() {
    let desk = Desk::new();
    desk.record("settings", &json!({ "HTTPS_PROXY": "(withheld:0123:4567)" }));
    assert!(!desk.run("etcdplan adopt --live live.json").contains("4567"));
}

#[test]
fn an_error_quotes_no_secret_of_the_file() {
    let desk = Desk::new();
    for env in [
        "{ OTLP_HEADERS: a=hunter2 }, unit: []",
        "{ ETCD_OPTS: --discovery-password hunter2 }, unit: []",
        "{}, vars: { pin_secret: 987654 }",
        "[API_KEY=hunter2]",
        "API_KEY=hunter2",
    ] {
        let file = format!("{{ cat adopted.yaml; echo 'host: {{ env: {env} }}'; }} >bad.yaml");
        let told = desk.run(&format!("{file}; etcdplan validate bad.yaml"));
        assert!(told.contains("bad.yaml: invalid"), "{told}");
        assert!(!told.contains("hunter2") && !told.contains("987654"), "{told}");
    }
}
