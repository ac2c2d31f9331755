//! Where a path in a topology file leads on this machine.

use std::env;
use std::path::{Path, PathBuf};

/// How a path below the home directory begins. Such a path is the same for every operator.
pub(crate) const HOME: &str = "~/";

/// Resolves a path against the home directory if it begins with `~/`, and otherwise against the file's `folder`.
pub(crate) fn local_path(folder: &Path, path: &str) -> PathBuf {
    match path.strip_prefix(HOME).zip(env::home_dir()) {
        Some((rest, home)) => home.join(rest),
        None => folder.join(path),
    }
}
