//! `etcdplan backup verify`: whether files are backups that can be restored.

mod metrics;

use std::fmt::Display;
use std::path::Path;

use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::task::spawn_blocking;

use crate::base::amount::{Size, date, latency, now, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::cli::args::{BackupArgs, TextOrJson, VerifyArgs};
use crate::cli::backup::newest::{BackupFile, select};
use crate::cli::console::Console;
use crate::cli::{Exit, activity};
use crate::live::etcd::{DrillResult, EtcdPrograms, snapshot_tool, tool_command};
use crate::live::storage::{BackupContents, UnpackedBackup, contents, count_keys};
use crate::report::{OUTPUT_VERSION, counted};

/// A backup whose digest and pages are intact.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct VerifiedBackup {
    path: String,
    /// The archive or compression format, if the file has one. The size and digest are those of the database inside.
    #[serde(skip_serializing_if = "Option::is_none")]
    packed: Option<String>,
    /// When the backup was taken, from the file's name or else its modification time.
    #[serde(skip_serializing_if = "Option::is_none")]
    taken_at: Option<String>,
    bytes: u64,
    sha256: String,
    /// Whether one of etcd's own tools has also read the backup.
    read_back: bool,
    revision: u64,
    /// The number of current keys, not counting their history.
    keys: u64,
    /// The oldest minor version of etcd that can use this backup, such as `3.5`.
    needs_etcd: Option<String>,
    /// The result of the test restore, if `--restore` was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    restored: Option<DrillResult>,
}

/// The result of verifying one backup, or the error for a `backup verify` argument in which none could be checked.
struct BackupCheckResult<'a> {
    argument: &'a Path,
    file: Option<BackupFile>,
    result: Result<VerifiedBackup, Finding>,
}

impl<'a> BackupCheckResult<'a> {
    fn failed(argument: &'a Path, why: Finding) -> Self {
        Self { argument, file: None, result: Err(why) }
    }
}

pub(super) async fn run(
    asked: &VerifyArgs,
    args: &BackupArgs,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    metrics::check_is_replaceable(asked)?;
    let etcdutl = args.etcdutl.as_deref();
    let now = seconds(&now()).unwrap_or_default();

    let programs = if asked.restore {
        let found = EtcdPrograms::find(asked.etcd.as_deref(), etcdutl).await;
        // Record the failure, so that the previous drill's metrics are not mistaken for this one's.
        if let Err(why) = &found {
            let failed =
                asked.files.iter().map(|path| BackupCheckResult::failed(path, why.clone()));
            metrics::write(asked, &failed.collect::<Vec<_>>(), now)?;
        }
        Some(found?)
    } else {
        None
    };

    let mut all = Vec::new();
    for argument in &asked.files {
        let files = select(argument).unwrap_or_else(|why| {
            all.push(BackupCheckResult::failed(argument, why));
            Vec::new()
        });
        for file in files {
            activity::begin(format!("Checking {}", Text::from(file.path.display()).as_str()));
            let verified = match &programs {
                Some(programs) => drill(&file.path, programs, console).await,
                None => verify(&file.path, etcdutl).await,
            };
            let result = verified.and_then(|verified| {
                if let Some(limit) = asked.max_age {
                    file.check_age(limit, now)?;
                }
                Ok(VerifiedBackup { taken_at: file.taken_at.map(date), ..verified })
            });
            all.push(BackupCheckResult { argument, file: Some(file), result });
        }
    }

    let written = metrics::write(asked, &all, now);
    let exit = print(all, args.format, console)?;
    written?;
    Ok(exit)
}

fn print(
    all: Vec<BackupCheckResult<'_>>,
    format: TextOrJson,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let files = all.iter().filter(|checked| checked.file.is_some()).count();
    let (mut good, mut bad, mut findings) = (Vec::new(), Vec::new(), Vec::new());
    for BackupCheckResult { argument, file, result } in all {
        match result {
            Ok(backup) => good.push(backup),
            Err(finding) => {
                let path = file.as_ref().map_or(argument, |file| &file.path).to_string_lossy();
                bad.push(json!({ "path": path, "code": finding.code, "reason": finding.message }));
                findings.push(finding);
            }
        }
    }

    console.report(&findings);
    if format == TextOrJson::Json {
        let document = json!({ "formatVersion": OUTPUT_VERSION, "backups": good, "bad": bad });
        console.print_document(&document)?;
    } else if files > 0 {
        console.print(&good.iter().map(VerifiedBackup::text).collect::<String>())?;
        // A backup that this etcd cannot restore may still be intact, so it is not counted as bad.
        let untested =
            findings.iter().filter(|finding| finding.is(Code::TestRestoreNeedsEtcd)).count();
        let rest = if untested > 0 {
            format!(", {untested} not restored with this etcd")
        } else {
            String::new()
        };
        console.note(format!(
            "{} checked, {} bad{rest}",
            counted(files, "file"),
            files - good.len() - untested
        ));
    }

    Ok(if bad.is_empty() { Exit::Done } else { Exit::Error })
}

/// Checks a backup, and reads it back with the given `etcdutl`, or else with etcd's snapshot tool on `PATH`, if there
/// is one.
pub(super) async fn verify(path: &Path, etcdutl: Option<&Path>) -> Result<VerifiedBackup, Finding> {
    let (file, _, verified) = read(path).await?;

    let program = match etcdutl {
        Some(named) => Some(named.to_owned()),
        None => snapshot_tool(None).await,
    };
    let Some(program) = program else { return Ok(verified) };
    read_back(&file, &program).await?;
    Ok(VerifiedBackup { read_back: true, ..verified })
}

/// Checks a backup, and restores it into a private etcd.
async fn drill(
    path: &Path,
    programs: &EtcdPrograms,
    console: Console,
) -> Result<VerifiedBackup, Finding> {
    let (file, contents, verified) = read(path).await?;
    let restored = programs.drill(&file, &contents.facts, verified.keys).await?;
    let in_file = |warning: Finding| warning.detail(format!("the file is `{}`", path.display()));
    console.report(&contents.alarms().map(in_file).collect::<Vec<_>>());
    Ok(VerifiedBackup { read_back: true, restored: Some(restored), ..verified })
}

/// Checks the digest and the pages, and counts the keys. This runs on another thread, so that Ctrl-C is noticed.
async fn read(path: &Path) -> Result<(UnpackedBackup, BackupContents, VerifiedBackup), Finding> {
    let path = path.to_owned();
    let read = spawn_blocking(move || {
        let file = UnpackedBackup::open(&path)?;
        let backup = file.verify_snapshot()?;
        let contents = contents(file.path())?;
        let facts = &contents.facts;

        // A new cluster records 3.0 for its first seconds.
        let version = facts.version.filter(|version| version.minor > 0);
        let verified = VerifiedBackup {
            path: backup.path,
            packed: file.format(),
            taken_at: None,
            bytes: facts.size.0,
            sha256: backup.sha256,
            read_back: false,
            revision: facts.revision,
            keys: file.scan(count_keys)?,
            needs_etcd: version.map(|version| format!("{}.{}", version.major, version.minor)),
            restored: None,
        };
        Ok((file, contents, verified))
    });

    let read = read.await.map_err(|error| Code::LocalSystemError.error(error))?;
    read.map_err(Finding::into_error)
}

/// Opens a backup with the etcd tool that would restore it.
pub(in crate::cli) async fn read_back(
    file: &UnpackedBackup,
    program: &Path,
) -> Result<(), Finding> {
    let failed = |reason: &dyn Display| {
        let message = format!("`{}` cannot read `{}`", program.display(), file.source().display());
        Code::EtcdutlCannotReadBackup.error(message).detail(reason)
    };

    let mut status = tool_command(program);
    status.args(["snapshot", "status", "--write-out", "json", "--"]).arg(file.path());
    let output = status.output().await.map_err(|error| failed(&error))?;

    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(failed(&output.status).details(stderr.trim().lines().last()));
    }
    serde_json::from_slice::<IgnoredAny>(&output.stdout).map(drop).map_err(|error| failed(&error))
}

impl VerifiedBackup {
    pub(super) fn text(&self) -> String {
        let restored = |drill: DrillResult| {
            format!("in {}, and read with etcd {}", latency(drill.time), drill.etcd_version)
        };
        let unread = "this optional check was skipped: there is no etcdutl on PATH";
        let rows = [
            ("taken", self.taken_at.clone()),
            ("packed", self.packed.clone()),
            ("size", Some(format!("{} ({} bytes)", Size(self.bytes), self.bytes))),
            ("revision", Some(self.revision.to_string())),
            ("keys", Some(self.keys.to_string())),
            ("needs", self.needs_etcd.as_ref().map(|version| format!("etcd {version} or later"))),
            ("sha256", Some(self.sha256.clone())),
            ("etcdutl", (!self.read_back).then(|| unread.to_owned())),
            ("restored", self.restored.map(restored)),
        ];

        let rows: String =
            rows.into_iter().filter_map(|(name, value)| Some(row(name, value?))).collect();
        format!("{}\n{rows}", Text::from(&self.path).as_str())
    }
}

pub(super) fn row(name: &str, value: impl Into<Text>) -> String {
    format!("  {name:<8}  {}\n", value.into().as_str())
}
