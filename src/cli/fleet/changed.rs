//! `plan --changed`: which clusters a list of changed files touches.

mod other_forms;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::base::finding::Finding;
use crate::cli::file;
use crate::cli::fleet::{Fleet, FleetFile, resolved};
use crate::report::code;

use other_forms::{Separator, TopologyPaths, is_utf16};

/// The [`resolved`] paths of a set of changed files.
#[derive(Default)]
pub(crate) struct ChangedPaths(pub BTreeSet<PathBuf>);

impl ChangedPaths {
    /// Reads paths that are separated by NUL, or else by line breaks. A list in any other form is an error, because a
    /// misread name would silently skip a cluster.
    pub(in crate::cli) fn read(list: &Path, fleet: &Fleet) -> Result<Self, Finding> {
        let bytes = file::read(list)?;
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        let help = "write the list with `git diff --name-only --relative --no-renames -z`";
        if is_utf16(bytes) {
            return Err(file::unreadable(list, &"it is in UTF-16").help(help));
        }

        let refusal = |reason: &str, entry: &str| {
            let start: String = entry.trim().chars().take(80).collect();
            let detail = format!("the entry begins with {}", code(start));
            file::unreadable(list, &reason).detail(detail).help(help)
        };
        let (separator, separators): (_, &[u8]) =
            if bytes.contains(&0) { (Separator::Nul, b"\0") } else { (Separator::Line, b"\r\n") };
        let known = TopologyPaths::new(fleet);
        let (mut paths, mut entries) = (BTreeSet::new(), Vec::new());
        for entry in bytes.split(|byte| separators.contains(byte)) {
            let name = if separator == Separator::Line { entry.trim_ascii() } else { entry };
            if name.is_empty() {
                continue;
            }

            let path = resolved(OsStr::from_bytes(name).as_ref());
            let text = String::from_utf8_lossy(entry);
            if !known.exists_or_is_read(&path)
                && let Some(reason) = known.why_not_a_path(&text, separator)
            {
                return Err(refusal(reason, &text));
            }
            paths.insert(path);
            entries.push(Path::new(OsStr::from_bytes(name)));
        }

        if let Some((entry, reason)) = known.find_displaced(&entries) {
            return Err(refusal(reason, &entry.to_string_lossy()));
        }
        Ok(Self(paths))
    }

    /// Whether `file`, or a file that it extends, has changed. A listed directory counts for all files in it: that is
    /// how git lists a submodule, or a link to a directory.
    pub(crate) fn touches(&self, file: &FleetFile) -> bool {
        file.inputs().flat_map(|input| input.ancestors()).any(|path| self.0.contains(path))
    }
}
