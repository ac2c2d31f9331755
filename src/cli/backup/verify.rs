//! `etcdplan backup verify`: whether files are backups that can be restored.

use std::env;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::process::Command;

use crate::base::amount::Size;
use crate::base::finding::{Finding, Severity};
use crate::base::text::Text;
use crate::base::version::Version;
use crate::cli::Exit;
use crate::cli::args::{Backup, TextOrJson};
use crate::cli::console::Console;
use crate::cli::file::unreadable;
use crate::report::{OUTPUT_VERSION, counted};
use crate::storage::UnpackedBackup;

/// A backup whose digest and pages are intact.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Verified {
    path: String,
    /// The format of the file, if it is packed. Size and digest are those of the database inside.
    #[serde(skip_serializing_if = "Option::is_none")]
    packed: Option<String>,
    bytes: u64,
    sha256: String,
    /// Whether etcd's own program has read it, and found the following numbers.
    read_back: bool,
    revision: Option<u64>,
    keys: Option<u64>,
}

/// What `etcdutl snapshot status` prints.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::cli) struct SnapshotStatus {
    revision: u64,
    total_key: u64,
}

pub(super) async fn run(
    files: &[PathBuf],
    args: &Backup,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let (mut good, mut bad, mut findings) = (Vec::new(), Vec::new(), Vec::new());
    for path in files {
        match verify(path, args.etcdutl.as_deref()).await {
            Ok(backup) => good.push(backup),
            Err(finding) => {
                let path = path.to_string_lossy();
                bad.push(json!({ "path": path, "code": finding.code, "reason": finding.message }));
                findings.push(finding);
            }
        }
    }
    console.report(&findings);
    if args.format == TextOrJson::Json {
        let document = json!({ "formatVersion": OUTPUT_VERSION, "backups": good, "bad": bad });
        console.print_json(&format!("{document:#}\n"))?;
    } else {
        console.print(&good.iter().map(Verified::text).collect::<String>())?;
        console.note(format!("{} checked, {} bad", counted(files.len(), "file"), bad.len()));
    }
    Ok(if bad.is_empty() { Exit::Done } else { Exit::Error })
}

/// Checks a backup, and reads it back with the given `etcdutl`, or else with the one on `PATH`.
pub(super) async fn verify(path: &Path, etcdutl: Option<&Path>) -> Result<Verified, Finding> {
    let file = UnpackedBackup::open(path)
        .map_err(|finding| Finding { severity: Severity::Error, ..finding })?;
    let backup = file.verify_snapshot()?;
    let program =
        if let Some(explicit) = etcdutl { Some(explicit.to_owned()) } else { reader().await };
    let status = match program {
        Some(program) => Some(read_back(&file, &program).await?),
        None => None,
    };
    Ok(Verified {
        path: backup.path,
        packed: file.format(),
        bytes: file.path().metadata().map_err(|error| unreadable(path, &error))?.len(),
        sha256: backup.sha256,
        read_back: status.is_some(),
        revision: status.map(|status| status.revision),
        keys: status.map(|status| status.total_key),
    })
}

/// Opens a backup with the etcd tool that would restore it.
pub(in crate::cli) async fn read_back(
    file: &UnpackedBackup,
    program: &Path,
) -> Result<SnapshotStatus, Finding> {
    let failed = |reason: &dyn Display| {
        let message = format!("`{}` cannot read `{}`", program.display(), file.source().display());
        Finding::error("E0477", message).detail(reason)
    };
    let mut status = command(program);
    status.args(["snapshot", "status", "--write-out", "json", "--"]).arg(file.path());
    let output = status.output().await.map_err(|error| failed(&error))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(failed(&output.status).details(stderr.trim().lines().last()));
    }
    serde_json::from_slice(&output.stdout).map_err(|error| failed(&error))
}

/// etcdctl reads backups up to 3.5, and etcdutl from 3.5 on.
async fn reader() -> Option<PathBuf> {
    let folders = env::var_os("PATH")?;
    let find = |name| {
        env::split_paths(&folders).map(|folder| folder.join(name)).find(|path| path.is_file())
    };
    if let Some(etcdutl) = find("etcdutl") {
        return Some(etcdutl);
    }
    let etcdctl = find("etcdctl")?;
    let stdout = command(&etcdctl).arg("version").output().await.ok()?.stdout;
    let stdout = String::from_utf8_lossy(&stdout);
    let version: Version =
        stdout.lines().next()?.strip_prefix("etcdctl version: ")?.parse().ok()?;
    (version < Version::new(3, 6, 0)).then_some(etcdctl)
}

/// Our environment may hold a password, or variables that conflict with the flags.
fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path)));
    command.env("ETCDCTL_API", "3").stdin(Stdio::null()).kill_on_drop(true);
    command
}

impl Verified {
    pub(super) fn text(&self) -> String {
        let content = match self.revision.zip(self.keys) {
            Some((revision, keys)) => row("revision", revision) + &row("keys", keys),
            None => row("keys", "not read back: there is no etcdutl on PATH"),
        };
        let size = row("size", format!("{} ({} bytes)", Size(self.bytes), self.bytes));
        let path = Text::from(&self.path);
        let packed = self.packed.as_ref().map(|packing| row("packed", packing)).unwrap_or_default();
        format!("{}\n{packed}{size}{content}{}", path.as_str(), row("sha256", &self.sha256))
    }
}

pub(super) fn row(name: &str, value: impl Into<Text>) -> String {
    format!("  {name:<8}  {}\n", value.into().as_str())
}
