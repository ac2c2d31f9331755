//! Temporary space for a copy of a database. A copy holds every secret, so only its owner can read it, and it does not
//! outlive this process.

use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf, absolute};
use std::process::{Child, Command, Stdio};
use std::{env, io};

use rustix::fs::statvfs;
use tempfile::TempDir;

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};

/// The disk space to leave free beside a copy of a database. A smaller copy needs only its own size to spare. etcd may
/// use the same disk, and stops when that is full.
const SPARE: u64 = 512 << 20;

/// A shell script that waits for the end of its input, kills its process group, and deletes the directory.
const CLEAN_UP: &str =
    r#"trap '' TERM HUP; read -r _; kill 0; rm -rf "$1" || { sleep 1; rm -rf "$1"; }"#;

/// A folder that is deleted when this is dropped, or when the process is killed.
#[derive(Debug)]
pub(crate) struct PrivateFolder {
    folder: TempDir,
    /// The process that runs [`CLEAN_UP`]. Its input also ends if this process is killed. Absent in a container without
    /// a shell.
    cleaner: Option<Child>,
}

/// Creates an unnamed file on a disk with space for `size`. The system deletes the file when it is closed.
pub(crate) fn unlinked_file(size: Size) -> Result<File, Finding> {
    with_room(size, |folder| tempfile::tempfile_in(folder))
}

impl PrivateFolder {
    pub(crate) fn with_room(size: Size) -> Result<Self, Finding> {
        with_room(size, Self::new_in)
    }

    pub(crate) fn new_in(parent: &Path) -> io::Result<Self> {
        // The cleaner starts first, so that the folder never exists without it.
        let name = format!(".etcdplan-{:016x}", RandomState::new().hash_one(parent));
        let parent = absolute(parent)?;

        let mut cleaner = Command::new("/bin/sh");
        cleaner.args(["-c", CLEAN_UP, "sh"]).arg(parent.join(&name));
        // Our environment may hold a password.
        cleaner.env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path)));
        // The cleaner gets its own process group, so that Ctrl-C does not reach it.
        cleaner.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());

        let (cleaner, mut builder) = (cleaner.spawn().ok(), tempfile::Builder::new());
        builder.prefix(&name).rand_bytes(0).permissions(fs::Permissions::from_mode(0o700));
        Ok(Self { folder: builder.tempdir_in(parent)?, cleaner })
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Makes a program run in this folder, and end before the folder is deleted.
    pub(crate) fn contain(&self, program: &mut Command) {
        program.current_dir(self.path());
        if let Some(cleaner) = &self.cleaner {
            program.process_group(cleaner.id().cast_signed());
        }
    }
}

impl Drop for PrivateFolder {
    fn drop(&mut self) {
        // `wait` closes the cleaner's input. If the cleaner fails, `TempDir` still deletes the folder.
        drop(self.cleaner.as_mut().map(Child::wait));
    }
}

/// Calls `create` in a temporary directory with enough free space: `TMPDIR` if set, or else `/var/tmp` or `/tmp`.
/// `/tmp` comes last, because it is often in memory.
fn with_room<T>(Size(size): Size, create: impl Fn(&Path) -> io::Result<T>) -> Result<T, Finding> {
    let folders = match env::var_os("TMPDIR").filter(|folder| !folder.is_empty()) {
        Some(folder) => vec![PathBuf::from(folder)],
        None => vec!["/var/tmp".into(), "/tmp".into()],
    };

    let needed = Size(size.saturating_add(size.min(SPARE)));
    let mut reasons = Vec::new();
    for folder in folders {
        let created = statvfs(&folder).map_err(io::Error::from).and_then(|disk| {
            let free = Size(disk.f_bavail.saturating_mul(disk.f_frsize));
            if free < needed {
                Err(io::Error::other(format!("only {free} are free")))
            } else {
                create(&folder)
            }
        });
        match created {
            Ok(created) => return Ok(created),
            Err(error) => reasons.push(format!("`{}`: {error}", folder.display())),
        }
    }

    Err(Code::NoTemporarySpace
        .error(format!("no temporary directory has {needed} free for a copy of the database"))
        .details(reasons)
        .help("set TMPDIR to a directory with enough free space"))
}
