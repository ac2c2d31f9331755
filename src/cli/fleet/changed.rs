//! `plan --changed`: which clusters a list of changed files touches.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::base::finding::Finding;
use crate::cli::file;
use crate::cli::fleet::{FleetFile, resolved};

/// Each is [`resolved`].
#[derive(Default)]
pub(in crate::cli) struct ChangedPaths(pub BTreeSet<PathBuf>);

impl ChangedPaths {
    /// Reads paths that are separated by NUL, or else by line breaks. A misread name would leave a cluster out in
    /// silence, so a list in another encoding is an error.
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

    /// A listed folder counts for all files in it: that is how git lists a submodule, or a link to a folder.
    pub(in crate::cli) fn touches(&self, file: &FleetFile) -> bool {
        file.inputs().flat_map(|input| input.ancestors()).any(|path| self.0.contains(path))
    }
}
