//! Finds the keys of the v2 API. Clients' keys are below `/1` of etcd's v2 store, and its own below `/0`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::field_numbers::v2_request::{DIR, METHOD, PATH, PREV_INDEX, PREV_VALUE, RECURSIVE};
use super::protobuf::{number, part};

/// The top-level keys and directories that clients have stored through the v2 API. Directory names end in a slash.
pub(super) type V2TopLevelNames = BTreeSet<String>;

/// A log entry's change to the top-level keys of the v2 store. If the outcome is uncertain, a write is assumed to have
/// succeeded and a deletion to have failed.
#[derive(Debug)]
pub(super) enum V2Write {
    Set(String),
    Delete { name: String, is_recursive: bool },
}

impl V2Write {
    pub(super) fn read(request: &[u8]) -> Option<Self> {
        let path = String::from_utf8_lossy(part(request, PATH).strip_prefix(b"/1")?);
        let path = path.trim_matches('/');
        let top = path.split('/').next()?;
        let is_certain = part(request, PREV_VALUE).is_empty() && number(request, PREV_INDEX) == 0;

        match part(request, METHOD) {
            b"PUT" if top == path && number(request, DIR) == 0 => Some(Self::Set(top.to_owned())),
            b"PUT" | b"POST" => Some(Self::Set(format!("{top}/"))),
            b"DELETE" if top == path && is_certain => {
                let is_recursive = number(request, RECURSIVE) == 1;
                Some(Self::Delete { name: top.to_owned(), is_recursive })
            }
            _ => None,
        }
    }

    pub(super) fn apply(&self, names: &mut V2TopLevelNames) {
        match self {
            Self::Set(name) => drop(names.insert(name.clone())),
            Self::Delete { name, is_recursive } => {
                names.remove(name);
                if *is_recursive {
                    names.remove(&format!("{name}/"));
                }
            }
        }
    }
}

/// Returns the top-level names of the clients' keys in the v2 store of a raft snapshot.
pub(super) fn in_store(store: &Value) -> V2TopLevelNames {
    let nodes = store.pointer("/Root/Children/1/Children").and_then(Value::as_object);
    let name = |(name, node): (&String, &Value)| {
        let is_directory = node.get("Children").is_some_and(Value::is_object);
        if is_directory { format!("{name}/") } else { name.clone() }
    };
    nodes.into_iter().flatten().map(name).collect()
}
