//! A backup as a plain database file, whatever it is kept in.

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf, absolute};
use std::process::{Child, Command, Stdio};

use tempfile::NamedTempFile;

use super::packing::{Failure, Packing};
use super::unreadable;
use crate::base::finding::Finding;
use crate::base::state_folder::state_folder;

/// A backup that etcd's programs can read. An unpacked copy is deleted when this is dropped.
#[derive(Debug)]
pub(crate) struct Unpacked {
    source: PathBuf,
    copy: Option<(Packing, Temporary)>,
}

/// A file that only its owner can read, and that does not outlive this process.
#[derive(Debug)]
struct Temporary {
    file: NamedTempFile,
    /// Deletes the file when its standard input is closed, which also happens if this process is killed.
    remover: Option<Child>,
}

impl Unpacked {
    /// Unpacks gzip, zip and tar in gzip, and refuses other formats that it knows. Any other file is taken
    /// as it is. Blocks for as long as that takes.
    pub(crate) fn open(path: &Path) -> Result<Self, Finding> {
        let source = path.to_owned();
        let Some(packing) = packing(path)? else { return Ok(Self { source, copy: None }) };
        // `/tmp` is often in memory. The backup's own disk is the one most likely to have room.
        let whole = absolute(path).map_err(unreadable(path))?;
        let mut copy = unpack(path, packing, whole.parent().unwrap_or(&whole));
        if matches!(copy, Err(Failure::Write(_)))
            && let Some(folder) = state_folder()
        {
            copy = unpack(path, packing, &folder);
        }
        let copy = copy.map_err(|failure| failure.finding(path, packing))?;
        Ok(Self { source, copy: Some((packing, copy)) })
    }

    /// The database: the file itself if it is not packed.
    pub(crate) fn path(&self) -> &Path {
        self.copy.as_ref().map_or(&self.source, |(_, copy)| copy.file.path())
    }

    /// The file as it was named.
    pub(crate) fn source(&self) -> &Path {
        &self.source
    }

    /// The format that it was packed with.
    pub(crate) fn format(&self) -> Option<String> {
        self.copy.as_ref().map(|(packing, _)| packing.to_string())
    }

    /// Refuses a packed file, for a script that a person runs.
    pub(crate) fn refuse_packed(path: &Path) -> Result<(), Finding> {
        let Some(packing) = packing(path)? else { return Ok(()) };
        let command = packing.innermost(File::open(path).map_err(unreadable(path))?).command(path);
        Err(Finding::refusal("E0493", format!("`{}` is packed with {packing}", path.display()))
            .detail("with this driver it is restored by hand, by a script that takes a database")
            .help(format!("unpack it first: `{command}`")))
    }
}

/// A pipe can be read only once, so only regular files are looked into.
fn packing(path: &Path) -> Result<Option<Packing>, Finding> {
    if !path.is_file() {
        return Ok(None);
    }
    File::open(path).and_then(Packing::detect).map_err(unreadable(path))
}

fn unpack(path: &Path, packing: Packing, folder: &Path) -> Result<Temporary, Failure> {
    let file = File::open(path).map_err(Failure::Read)?;
    if !packing.is_built_in() {
        return Err(Failure::Unsupported(packing));
    }
    let mut copy = Temporary::new(folder).map_err(Failure::Write)?;
    packing.unpack(file, copy.file.as_file_mut())?;
    Ok(copy)
}

impl Temporary {
    fn new(folder: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        let file = tempfile::Builder::new().prefix(".etcdplan-").tempfile_in(folder)?;
        let mut remover = Command::new("sh");
        remover.args(["-c", r#"trap '' TERM HUP; read -r _; rm -f "$1""#, "sh"]).arg(file.path());
        // In a group of its own, Ctrl-C does not reach it.
        remover.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self { file, remover: remover.spawn().ok() })
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // Waiting closes its input. If it fails, the file still deletes itself.
        drop(self.remover.as_mut().map(Child::wait));
    }
}
