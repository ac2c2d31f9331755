//! Keys and values of a topology file that only the first release used. Files that have them still load.

use schemars::Schema;
use serde_json::{Value, json};

use crate::base::finding::Code;
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::identity;
use crate::model::topology::schema::add_property;
use crate::model::topology::yaml_positions::escaped;

/// Programs of `driver.exec` that no step calls.
const UNUSED_PROGRAMS: [&str; 3] = ["relay", "endRelay", "forceNew"];

/// The reserved variables that are an error in `host.env`. The other reserved ones only get a warning, because the
/// first release accepted them.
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

/// Removes or rewrites the legacy keys in a file's values.
pub(super) fn migrate(file: &mut Value, out: &mut TopologyFindings) {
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
}

/// Removes the `exec` programs that no step calls, with a warning for each.
fn unused_programs(file: &mut Value, out: &mut TopologyFindings) {
    for name in UNUSED_PROGRAMS {
        let exec = file.pointer_mut("/driver/exec").and_then(Value::as_object_mut);
        if exec.and_then(|exec| exec.remove(name)).is_some() {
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
        // Validation reports these as errors.
        if ALWAYS_RESERVED.contains(&name.as_str()) {
            return true;
        }
        let Some(reason) = identity(name) else { return true };

        let message = format!("the variable `{name}` is not passed to etcd");
        let key = format!("{at}/{}#", escaped(name));
        out.report(Code::UnusedFileSetting, [&key], message, format!("delete it: {reason}"));
        false
    });
}

/// Adds the deprecated programs to the schema of `driver.exec`.
pub(super) fn exec_schema(schema: &mut Schema) {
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
