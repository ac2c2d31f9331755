//! `plan --changed`: which clusters a list of changed files touches.

mod other_forms;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::base::finding::Finding;
use crate::base::input::{Decoded, Input, decode};
use crate::cli::file;
use crate::cli::fleet::{Fleet, FleetFile, resolved};
use crate::report::code;

use other_forms::{Separator, TopologyPaths};

/// The [`resolved`] paths of a set of changed files.
#[derive(Default)]
pub(crate) struct ChangedPaths(pub BTreeSet<PathBuf>);

impl ChangedPaths {
    /// Reads paths that are separated by NUL, or else by line breaks. A list in any other form is an error, because a
    /// misread name would silently skip a cluster.
    pub(in crate::cli) fn read(list: &Path, fleet: &Fleet) -> Result<Self, Finding> {
        let bytes = file::read(list, Input::PathList)?;
        let Decoded { text, is_utf16, .. } = decode(&bytes);
        let help = "write the list with `git diff --name-only --relative --no-renames -z`";
        let refusal = |reason: &str, entry: &str| {
            let start: String = entry.trim().chars().take(80).collect();
            let detail = format!("the entry begins with {}", code(start));
            file::unreadable(list, &reason).detail(detail).help(help)
        };
        let (separator, separators): (_, &[char]) = if text.contains('\0') {
            (Separator::Nul, &['\0'])
        } else {
            (Separator::Line, &['\r', '\n'])
        };
        let known = TopologyPaths::new(fleet);
        let (mut paths, mut entries) = (BTreeSet::new(), Vec::new());
        for entry in text.split(separators).filter(|entry| !entry.trim_ascii().is_empty()) {
            let name =
                Path::new(if separator == Separator::Line { entry.trim_ascii() } else { entry });
            let path = resolved(name);
            // UTF-8 that was appended to UTF-16 reads as Chinese characters.
            let is_garbled = is_utf16 && !entry.is_ascii();
            let garbled = is_garbled.then_some("it seems to mix UTF-16 with another encoding");
            if !known.exists_or_is_read(&path)
                && let Some(reason) = garbled.or_else(|| known.why_not_a_path(entry, separator))
            {
                return Err(refusal(reason, entry));
            }
            paths.insert(path);
            entries.push(name);
        }

        if let Some((entry, reason)) = known.find_displaced(&entries) {
            return Err(refusal(reason, &entry.to_string_lossy()));
        }
        Ok(Self(paths))
    }

    /// Whether `file`, or a file that it extends, has changed. A listed directory counts for all files in it: that is
    /// how git lists a submodule, or a link to a directory.
    pub(crate) fn touches(&self, file: &FleetFile) -> bool {
        // In a list, a name that is not UTF-8 has lost its invalid bytes.
        let is_listed = |path: &Path| {
            self.0.contains(path) || self.0.contains(Path::new(&*path.to_string_lossy()))
        };
        file.inputs().flat_map(|input| input.ancestors()).any(is_listed)
    }
}
