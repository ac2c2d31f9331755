//! The directory in which etcdplan keeps its own files on this machine.

use std::env;
use std::path::PathBuf;

/// Returns the state directory: `$ETCDPLAN_STATE_DIR`, else `$XDG_STATE_HOME/etcdplan`, else `~/.local/state/etcdplan`.
pub(crate) fn state_folder() -> Option<PathBuf> {
    let path = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(folder) = path("ETCDPLAN_STATE_DIR") {
        return Some(folder);
    }
    let state = path("XDG_STATE_HOME").or_else(|| Some(path("HOME")?.join(".local/state")));
    Some(state?.join("etcdplan"))
}
