//! The directories in which etcdplan keeps its own files on this machine.

use std::env;
use std::path::PathBuf;

/// Returns the state directory: `$ETCDPLAN_STATE_DIR`, else `$XDG_STATE_HOME/etcdplan`, else `~/.local/state/etcdplan`.
pub(crate) fn state_folder() -> Option<PathBuf> {
    path_in("ETCDPLAN_STATE_DIR").or_else(|| own_folder("XDG_STATE_HOME", ".local/state"))
}

/// Returns the directory for downloads: `$XDG_CACHE_HOME/etcdplan`, else `~/.cache/etcdplan`.
pub(crate) fn cache_folder() -> Option<PathBuf> {
    own_folder("XDG_CACHE_HOME", ".cache")
}

fn own_folder(variable: &str, in_home: &str) -> Option<PathBuf> {
    Some(path_in(variable).or_else(|| Some(path_in("HOME")?.join(in_home)))?.join("etcdplan"))
}

fn path_in(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}
