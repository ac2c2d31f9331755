//! `plan --changed`: which clusters a list of changed files touches.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::base::finding::Finding;
use crate::cli::file;
use crate::cli::fleet::{FleetFile, resolved};

/// The [`resolved`] paths of a set of changed files.
#[derive(Default)]
pub(in crate::cli) struct ChangedPaths(pub BTreeSet<PathBuf>);

impl ChangedPaths {
    /// Reads paths that are separated by NUL, or else by line breaks. A list in UTF-16, or with quoted names or tabs,
    /// is an error, because a misread name would silently skip a cluster.
    pub(in crate::cli) fn read(list: &Path) -> Result<Self, Finding> {
        let bytes = file::read(list)?;
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        let has_lines = !bytes.contains(&0);
        let separators: &[u8] = if has_lines { b"\r\n" } else { b"\0" };
        let names = bytes.split(|byte| separators.contains(byte));
        let names = names.map(|name| if has_lines { name.trim_ascii() } else { name });
        let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();

        let help = "write the list with `git diff --name-only --relative --no-renames -z`";
        if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") {
            return Err(file::unreadable(list, &"it is in UTF-16").help(help));
        }
        if has_lines && names.iter().any(|name| name.starts_with(b"\"") || name.contains(&b'\t')) {
            return Err(file::unreadable(list, &"a line has quotes or a tab").help(help));
        }

        Ok(Self(names.into_iter().map(|name| resolved(OsStr::from_bytes(name).as_ref())).collect()))
    }

    /// Whether `file`, or a file that it extends, has changed. A listed directory counts for all files in it: that is
    /// how git lists a submodule, or a link to a directory.
    pub(in crate::cli) fn touches(&self, file: &FleetFile) -> bool {
        file.inputs().flat_map(|input| input.ancestors()).any(|path| self.0.contains(path))
    }
}
