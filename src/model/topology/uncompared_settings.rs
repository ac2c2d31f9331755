//! What an `etcdplan/v1` file did not compare before 0.8. `planner/drift/consent.rs` keeps the new defaults from
//! restarting its members unasked.

use serde_json::Value;

use crate::base::finding::Location;
use crate::model::topology::api_version::ApiVersion;
use crate::model::topology::deserialize::driver_kind;
use crate::model::topology::findings::TopologyFindings;

/// A comparison that a file has never asked for.
#[derive(Clone, Debug)]
pub struct UncomparedSettings {
    pub(crate) with: UncomparedWith,
    /// Where the line to change is.
    pub(crate) at: Option<Location>,
    /// The text of that line which asks for the comparison.
    pub(crate) new_line: &'static str,
}

/// What a file's settings were not compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UncomparedWith {
    Anything,
    /// They were compared only with the cluster's record.
    Hosts,
}

/// Returns `None` if the file has always had today's defaults.
pub(super) fn of(
    file: &Value,
    version: ApiVersion,
    findings: &TopologyFindings,
) -> Option<UncomparedSettings> {
    let switch = |pointer| file.pointer(pointer).and_then(Value::as_bool);
    let has_ssh_driver = driver_kind(file).is_some_and(|kind| kind == "ssh");
    let new_version = ("/apiVersion", "apiVersion: etcdplan/v2");

    let (with, (line, new_line)) = match (switch("/policy/syncSettings"), switch("/policy/refresh"))
    {
        _ if version == ApiVersion::V2 => return None,
        (Some(true), None) if has_ssh_driver => (UncomparedWith::Hosts, new_version),
        (Some(true), _) | (_, Some(true)) => return None,
        (Some(false), _) => {
            (UncomparedWith::Anything, ("/policy/syncSettings", "syncSettings: true"))
        }
        (None, _) => (UncomparedWith::Anything, new_version),
    };
    Some(UncomparedSettings { with, at: findings.location(line), new_line })
}
