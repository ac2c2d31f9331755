//! Keys of a topology file for which the released [`Topology`](super::Topology) has no field: those that only the first
//! release had, `policy.syncSettings`, `policy.refresh`, `policy.allowOutage` and `policy.minHealthyTime`.
//!
//! These keys are taken out of the file's values, or rewritten, before serde reads the rest.

use std::collections::BTreeSet;

use schemars::Schema;
use serde::Serialize;
use serde_json::{Value, json};

use crate::base::amount::TimeSpan;
use crate::base::finding::Code;
use crate::base::json::is_default;
use crate::base::spelling::nearest;
use crate::cluster::member::Name;
use crate::topology::findings::TopologyFindings;
use crate::topology::identity;
use crate::topology::yaml_positions::escaped;

const BACKUP: [&str; 2] = ["none", "before-apply"];
const ON_FAILED_JOIN: [&str; 2] = ["keep", "remove"];

/// Programs of `driver.exec` that no step calls.
const UNUSED_PROGRAMS: [&str; 3] = ["relay", "endRelay", "forceNew"];

/// The variables that `host.env` could never set. The first release accepted all others.
const ALWAYS_RESERVED: [&str; 11] = [
    "ETCD_NAME",
    "ETCD_DATA_DIR",
    "ETCD_WAL_DIR",
    "ETCD_INITIAL_CLUSTER",
    "ETCD_INITIAL_CLUSTER_STATE",
    "ETCD_INITIAL_ADVERTISE_PEER_URLS",
    "ETCD_ADVERTISE_CLIENT_URLS",
    "ETCD_LISTEN_PEER_URLS",
    "ETCD_LISTEN_CLIENT_URLS",
    "ETCD_FORCE_NEW_CLUSTER",
    "ETCD_CONFIG_FILE",
];

/// The part of a file's policy that [`Policy`](super::Policy) cannot hold.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ExtraPolicy {
    /// Whether a learner that does not join in time is removed (`onFailedJoin: remove`).
    pub removes_failed_joins: bool,
    /// Whether members restart when their `host.env` changes (`syncSettings`, which `refresh` implies).
    pub syncs_settings: bool,
    /// Whether every plan reads the hosts, and corrects their settings (`refresh`).
    #[serde(skip_serializing_if = "is_default")]
    pub refreshes: bool,
    /// Whether restarts may stop all writes in a cluster with fewer than three voters (`allowOutage`).
    #[serde(skip_serializing_if = "is_default")]
    pub allows_restart_outage: bool,
    /// How long the first changed member must stay healthy before the next one is changed (`minHealthyTime`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_healthy_time: Option<TimeSpan>,
    /// The value of `backupDir`, even if `backup: none` prevents plans from using it.
    pub backup_dir: Option<String>,
    /// The member and variable of each list of listen URLs that the file sets explicitly.
    #[serde(skip)]
    pub listed_listeners: BTreeSet<(Name, String)>,
    /// The program that reboots a host (`driver.exec.reboot`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot_program: Option<Vec<String>>,
}

/// Removes the keys that `Topology` has no field for from a file's values, and returns the policy that they set.
pub(super) fn take(file: &mut Value, out: &mut TopologyFindings) -> ExtraPolicy {
    unused_programs(file, out);
    ignored_variables(file, "/host/env", out);
    let members = file.get("members").and_then(Value::as_array).map_or(0, Vec::len);
    for index in 0..members {
        ignored_variables(file, &format!("/members/{index}/host/env"), out);
        if let Some(data) = file.pointer_mut(&format!("/members/{index}/data"))
            && data == "discard"
        {
            *data = "replace".into();
        }
    }

    let on_failed_join = take_word(file, "/policy", "onFailedJoin", ON_FAILED_JOIN, out);
    let (sync_settings, refresh) =
        (switch(file, "syncSettings", out), switch(file, "refresh", out));
    let refreshes = refresh == Some(true);
    if refreshes {
        check_refresh(file, sync_settings, out);
    }

    ExtraPolicy {
        removes_failed_joins: on_failed_join == Some("remove"),
        syncs_settings: sync_settings == Some(true) || refreshes,
        refreshes,
        allows_restart_outage: switch(file, "allowOutage", out) == Some(true),
        min_healthy_time: min_healthy_time(file, out),
        listed_listeners: listed_listeners(file),
        backup_dir: backup_dir(file, out),
        reboot_program: reboot_program(file, out),
    }
}

fn listed_listeners(file: &Value) -> BTreeSet<(Name, String)> {
    let fields = [
        ("/host/listenPeerURLs/0", "ETCD_LISTEN_PEER_URLS"),
        ("/host/listenClientURLs/0", "ETCD_LISTEN_CLIENT_URLS"),
    ];

    let mut listed = BTreeSet::new();
    for member in file.get("members").and_then(Value::as_array).into_iter().flatten() {
        let Some(name) = member.get("name").and_then(Value::as_str) else { continue };
        for (field, variable) in fields {
            if member.pointer(field).is_some() {
                listed.insert((name.into(), variable.to_owned()));
            }
        }
    }
    listed
}

/// Removes a boolean key of `policy`, and returns its value.
fn switch(file: &mut Value, key: &str, out: &mut TopologyFindings) -> Option<bool> {
    let value = remove(file, "/policy", key);
    if value.as_ref().is_some_and(|value| !value.is_boolean()) {
        out.invalid_value("/policy", key, "write `true` or `false`, without quotes");
    }
    report_misspelt(file, "/policy", &[key], out);
    value?.as_bool()
}

fn min_healthy_time(file: &mut Value, out: &mut TopologyFindings) -> Option<TimeSpan> {
    const KEY: &str = "minHealthyTime";
    let value = remove(file, "/policy", KEY);
    report_misspelt(file, "/policy", &[KEY], out);

    // `1M` is a month, and no timeout would end that wait.
    let span = serde_json::from_value(value?)
        .ok()
        .filter(|span| *span <= TimeSpan::minutes::<{ 24 * 60 }>());
    if span.is_none() {
        out.invalid_value(
            "/policy",
            KEY,
            "write a duration of up to a day, such as `30s` or `2m`, or `0s` to turn the wait off",
        );
    }
    span
}

fn check_refresh(file: &Value, sync_settings: Option<bool>, out: &mut TopologyFindings) {
    if file.pointer("/driver/kind").is_none_or(|kind| kind != "ssh") {
        let help = "write `driver: { kind: ssh }`, or use `syncSettings: true` instead, which reads no host";
        out.report(
            Code::InconsistentDriverConfig,
            ["/policy/refresh"],
            "`policy.refresh` needs the `ssh` driver",
            help,
        );
    } else if sync_settings == Some(false) {
        out.invalid_value(
            "/policy",
            "syncSettings",
            "delete it: `refresh: true` implies `syncSettings: true`",
        );
    }
}

fn reboot_program(file: &mut Value, out: &mut TopologyFindings) -> Option<Vec<String>> {
    let program = serde_json::from_value::<Vec<String>>(remove(file, "/driver/exec", "reboot")?);
    let program = program.ok().filter(|words| words.first().is_some_and(|name| !name.is_empty()));
    if program.is_none() {
        let help = "write a program and its arguments, all as strings: `reboot: [./reboot.sh]`";
        out.report(
            Code::InconsistentDriverConfig,
            ["/driver/exec/reboot"],
            "the `reboot` action has no program",
            help,
        );
    }
    program
}

/// Reports and removes the keys of a section that resemble one of `taken`. serde does not know those names, so it
/// cannot suggest them.
pub(super) fn report_misspelt(
    file: &mut Value,
    section: &str,
    taken: &[&str],
    out: &mut TopologyFindings,
) {
    let Some(fields) = file.pointer_mut(section).and_then(Value::as_object_mut) else { return };
    fields.retain(|key, _| {
        let Some(meant) = nearest(key, taken.iter().copied()) else { return true };
        out.misspelt(section, key, meant);
        false
    });
}

/// Removes the `exec` programs that no step calls, with a warning for each.
fn unused_programs(file: &mut Value, out: &mut TopologyFindings) {
    for name in UNUSED_PROGRAMS {
        if remove(file, "/driver/exec", name).is_some() {
            let message = format!("the program `{name}` is no longer called");
            out.report(
                Code::ObsoleteDriverProgram,
                [&format!("/driver/exec/{name}#")],
                message,
                "delete it",
            );
        }
    }
}

/// Removes, with a warning, the reserved variables that the first release accepted in `host.env`.
fn ignored_variables(file: &mut Value, at: &str, out: &mut TopologyFindings) {
    let Some(env) = file.pointer_mut(at).and_then(Value::as_object_mut) else { return };
    env.retain(|name, _| {
        let reason = identity(name).filter(|_| !ALWAYS_RESERVED.contains(&name.as_str()));
        let Some(reason) = reason else { return true };
        let message = format!("the variable `{name}` is not passed to etcd");
        let key = format!("{at}/{}#", escaped(name));
        out.report(Code::UnusedFileSetting, [&key], message, format!("delete it: {reason}"));
        false
    });
}

/// Returns `policy.backupDir`, and leaves it in the file only if plans begin with a backup.
fn backup_dir(file: &mut Value, out: &mut TopologyFindings) -> Option<String> {
    let dir = file.pointer("/policy/backupDir").and_then(Value::as_str).map(str::to_owned);
    match take_word(file, "/policy", "backup", BACKUP, out) {
        Some("none") if dir.is_some() => drop(remove(file, "/policy", "backupDir")),
        Some("before-apply") if dir.as_ref().is_none_or(String::is_empty) => {
            let help = "add `backupDir: backups`: a directory, relative to this file";
            out.report(Code::MissingField, ["/policy/backup"], "missing field `backupDir`", help);
        }
        _ => {}
    }
    dir
}

/// Removes a key that must have one of two values, and returns its value.
pub(super) fn take_word(
    file: &mut Value,
    section: &str,
    key: &str,
    words @ [one, other]: [&'static str; 2],
    out: &mut TopologyFindings,
) -> Option<&'static str> {
    let value = remove(file, section, key)?;
    let word = words.into_iter().find(|word| value == *word);
    if word.is_none() {
        out.invalid_value(section, key, &format!("expected `{one}` or `{other}`"));
    }
    word
}

pub(super) fn remove(file: &mut Value, section: &str, key: &str) -> Option<Value> {
    file.pointer_mut(section)?.as_object_mut()?.remove(key)
}

/// Adds the keys that `Policy` has no field for to its schema.
pub(super) fn policy_schema(schema: &mut Schema) {
    let about =
        "Whether a plan begins with a backup; default: if `backupDir` is set. Not in plans.";
    add_property(schema, "backup", json!({ "description": about, "enum": BACKUP }));
    let about =
        "What happens to a learner that does not join in time. Plans store it in `requires`.";
    add_property(schema, "onFailedJoin", json!({ "description": about, "enum": ON_FAILED_JOIN }));
    let about = "Restart each member whose `host.env` has changed since it was last applied. Plans store it in `requires`.";
    add_property(schema, "syncSettings", json!({ "description": about, "type": "boolean" }));
    let about = "Read the hosts for every plan, and restart each member whose settings differ from the file. Needs the `ssh` driver, and implies `syncSettings`.";
    add_property(schema, "refresh", json!({ "description": about, "type": "boolean" }));
    let about = "Allow restarts that stop all writes, if both the cluster and the file have fewer than three voters. A plan that needs it stores it in `requires`.";
    add_property(schema, "allowOutage", json!({ "description": about, "type": "boolean" }));
    let about = "How long the first member to get a change must stay healthy before the next one gets it; default: `10s`. Plans store it in `minHealthyTime`.";
    add_property(schema, "minHealthyTime", json!({ "description": about, "type": "string" }));
}

/// Adds `reboot` and the deprecated programs to the schema of `driver.exec`.
pub(super) fn exec_schema(schema: &mut Schema) {
    let about = "Reboots a member's host, for `--reboot`. Plans store it in `requires`.";
    let program = json!({ "description": about, "type": "array", "items": { "type": "string" } });
    add_property(schema, "reboot", program);
    for name in UNUSED_PROGRAMS {
        add_property(schema, name, json!({ "description": "Not called.", "deprecated": true }));
    }
}

/// Adds the deprecated value `discard` to the schema of a member's `data`.
pub(super) fn data_schema(schema: &mut Schema) {
    if let Some(values) = schema.get_mut("oneOf").and_then(Value::as_array_mut) {
        let about = "The same as `replace`.";
        values.push(json!({ "description": about, "const": "discard", "deprecated": true }));
    }
}

pub(super) fn add_property(schema: &mut Schema, name: &str, property: Value) {
    if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        properties.insert(name.to_owned(), property);
    }
}
