//! The policies of a topology file for which the released [`Policy`](super::Policy) has no field, such as `refresh`.

use schemars::Schema;
use serde::Serialize;
use serde_json::{Value, json};

use crate::base::amount::TimeSpan;
use crate::base::finding::Code;
use crate::base::json::is_default;
use crate::topology::api_version::ApiVersion;
use crate::topology::deserialize::driver_kind;
use crate::topology::extra_keys::{add_property, remove, report_misspelt, take_word};
use crate::topology::findings::TopologyFindings;

const BACKUP: [&str; 2] = ["none", "before-apply"];
const ON_FAILED_JOIN: [&str; 2] = ["keep", "remove"];

/// The part of a file's policy that [`Policy`](super::Policy) cannot hold.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ExtraPolicy {
    /// Whether a learner that does not join in time is removed (`onFailedJoin: remove`).
    pub removes_failed_joins: bool,
    /// Whether a plan is refused if it reverts a setting that the file lacks (`allowReverts: false`). It only takes
    /// steps away, so no digest covers it.
    #[serde(skip)]
    pub forbids_reverts: bool,
    /// Whether every plan reads the hosts, and corrects their settings (`refresh`).
    #[serde(skip_serializing_if = "is_default")]
    pub refreshes: bool,
    /// Whether restarts may stop all writes in a cluster with fewer than three voters (`allowOutage`).
    #[serde(skip_serializing_if = "is_default")]
    pub allows_restart_outage: bool,
    /// Whether a member may start with weaker TLS than it or its peers have (`allowWeakerTLS`).
    #[serde(skip_serializing_if = "is_default")]
    pub allows_weaker_tls: bool,
    /// How long the first changed member must stay healthy before the next one is changed (`minHealthyTime`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_healthy_time: Option<TimeSpan>,
    /// The value of `backupDir`, even if `backup: none` prevents plans from using it.
    pub backup_dir: Option<String>,
    /// Whether the file has `backup: none`. It can only lift a refusal, so no digest covers it.
    #[serde(skip)]
    pub declines_backup: bool,
    /// The program that reboots a host (`driver.exec.reboot`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot_program: Option<Vec<String>>,
}

/// Removes the keys of the extra policies from a file's values, and returns what they set.
pub(super) fn take(
    file: &mut Value,
    version: ApiVersion,
    out: &mut TopologyFindings,
) -> ExtraPolicy {
    let on_failed_join = take_word(file, "/policy", "onFailedJoin", ON_FAILED_JOIN, out);
    let sync_settings = switch(file, "syncSettings", out);
    let refresh = switch(file, "refresh", out);
    let has_ssh_driver = driver_kind(file).is_some_and(|kind| kind == "ssh");
    if refresh == Some(true) && !has_ssh_driver {
        out.report(
            Code::InconsistentDriverConfig,
            ["/policy/refresh"],
            "`policy.refresh` needs the `ssh` driver",
            "write `driver: { kind: ssh }`, or delete `refresh`: the settings are compared without it",
        );
    }
    // Only a v1 file of an earlier release may say `false`.
    if sync_settings == Some(false) && (version == ApiVersion::V2 || refresh == Some(true)) {
        out.invalid_value(
            "/policy",
            "syncSettings",
            "delete it: plans always compare the settings",
        );
    }

    ExtraPolicy {
        removes_failed_joins: on_failed_join == Some("remove"),
        forbids_reverts: switch(file, "allowReverts", out) == Some(false),
        refreshes: refresh.unwrap_or(has_ssh_driver),
        allows_restart_outage: switch(file, "allowOutage", out) == Some(true),
        allows_weaker_tls: switch(file, "allowWeakerTLS", out) == Some(true),
        min_healthy_time: min_healthy_time(file, out),
        declines_backup: file.pointer("/policy/backup").is_some_and(|word| word == "none"),
        backup_dir: backup_dir(file, out),
        reboot_program: reboot_program(file, out),
    }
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

/// Adds the keys that `Policy` has no field for to its schema.
pub(super) fn policy_schema(schema: &mut Schema) {
    let about =
        "Whether a plan begins with a backup; default: if `backupDir` is set. Not in plans.";
    add_property(schema, "backup", json!({ "description": about, "enum": BACKUP }));
    let about =
        "What happens to a learner that does not join in time. Plans store it in `requires`.";
    add_property(schema, "onFailedJoin", json!({ "description": about, "enum": ON_FAILED_JOIN }));
    let about = "Not needed: plans always compare the settings. Plans store the recorded settings in `requires`.";
    add_property(schema, "syncSettings", json!({ "description": about, "type": "boolean" }));
    let about = "Whether a plan may revert a setting that an earlier apply wrote and this file lacks; default: `true`. `adopt` writes `false` if it cannot copy every such setting. Not in plans.";
    add_property(schema, "allowReverts", json!({ "description": about, "type": "boolean" }));
    let about = "Read the hosts for every plan, and restart each member whose settings differ from the file. Needs the `ssh` driver, and is its default.";
    add_property(schema, "refresh", json!({ "description": about, "type": "boolean" }));
    let about = "Allow restarts that stop all writes, if both the cluster and the file have fewer than three voters. A plan that needs it stores it in `requires`.";
    add_property(schema, "allowOutage", json!({ "description": about, "type": "boolean" }));
    let about = "Allow a member to start with weaker TLS than it or its peers have. A plan that starts a member stores it in `requires`.";
    add_property(schema, "allowWeakerTLS", json!({ "description": about, "type": "boolean" }));
    let about = "How long the first member to get a change must stay healthy before the next one gets it; default: `10s`. Plans store it in `minHealthyTime`.";
    add_property(schema, "minHealthyTime", json!({ "description": about, "type": "string" }));
}

/// Adds `reboot` to the schema of `driver.exec`.
pub(super) fn exec_schema(schema: &mut Schema) {
    let about = "Reboots a member's host, for `--reboot`. Plans store it in `requires`.";
    let program = json!({ "description": about, "type": "array", "items": { "type": "string" } });
    add_property(schema, "reboot", program);
}
