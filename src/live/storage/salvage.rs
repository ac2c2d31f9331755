//! Rebuilds a member's database, including every entry in its log.
//!
//! The latest writes exist only in the log until etcd applies them, and a follower learns that a write is
//! committed only from the leader's next message. So a standalone etcd replays a copy of the log in which
//! every entry is marked as committed. The original directory is not modified.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tempfile::{NamedTempFile, TempDir};
use tokio::process::Command;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::backup::{append_digest, check_is_restorable};
use super::bbolt::BoltDatabase;
use super::replay_point::ReplayPoint;
use super::wal::Wal;
use super::{SnapAndWalDirs, entries};
use crate::base::finding::{Code, Finding};
use crate::base::version::unknown;
use crate::model::cluster::member::Role;
use crate::model::cluster::survey::{Disk, DiskState, Flaw, ListedMember, LogPosition};
use crate::model::evidence::v2::Inspection;

/// A shell script that runs etcd until standard input is closed, which also happens if this process dies.
const UNTIL_CLOSED: &str = r#"exec 3<&0; "$@" & etcd=$!; { cat <&3; kill $etcd; } & wait $etcd"#;

/// Flags for a single-member cluster on ephemeral ports, where no client or peer finds it.
const SINGLE_MEMBER_FLAGS: [&str; 3] = [
    "--force-new-cluster",
    "--listen-peer-urls=http://127.0.0.1:0",
    "--listen-client-urls=http://127.0.0.1:0",
];

/// Short timers, because a single member has no leader to wait for. With the defaults, etcd waits for up to two
/// seconds.
const SHORT_TIMERS: [&str; 2] = ["--heartbeat-interval=10", "--election-timeout=50"];

/// The variables that etcd inherits from etcdplan. Any others may be settings that conflict with the flags.
const INHERITED_VARIABLES: [&str; 2] = ["PATH", "ETCD_UNSUPPORTED_ARCH"];

/// A data directory, and the etcd that replays its log.
#[derive(Clone, Copy, Debug)]
pub struct WalReplay<'a> {
    /// The member's data directory.
    pub data_dir: &'a Path,
    /// etcd's `--wal-dir`, if it is set.
    pub wal_dir: Option<&'a Path>,
    /// The etcd program. It must be the version that wrote the data.
    pub etcd: &'a Path,
    /// The size limit of the database, in bytes. `None` turns the limit off.
    pub quota: Option<u64>,
    /// Whether the output file will only be read. It may then be a symbolic link to a database that is already
    /// complete.
    pub may_link: bool,
}

/// Reads a data directory. Refuses if etcd runs on it, or if nothing can be salvaged from it.
pub(super) fn stopped(
    data_dir: &Path,
    wal_dir: Option<&Path>,
) -> Result<(SnapAndWalDirs, Inspection), Finding> {
    let place = data_dir.display();
    let found = SnapAndWalDirs::find(data_dir, wal_dir)?;
    let (directories, found) = found
        .ok_or_else(|| Code::NothingToRestore.refusal(format!("`{place}` has no etcd data")))?;

    if found.disk.state == DiskState::Runs {
        return Err(Code::MemberNotStopped
            .refusal(format!("etcd runs on `{place}`"))
            .help("stop it"));
    }
    if found.disk.flaw == Some(Flaw::LostData) {
        let message = format!("`{place}` has neither an intact database nor a complete log");
        return Err(Code::NothingToRestore
            .refusal(message)
            .help("take the data of another member"));
    }

    Ok((directories, found))
}

/// Warns if the member may have acknowledged writes that a replay of its log does not bring back.
pub(crate) fn possible_loss(found: &Inspection) -> Option<Finding> {
    let last = found.disk.log.last;
    if let Some(version) = found.database.unknown_version() {
        let warning = unknown::warning([version.seen_in("this data")])?;
        return Some(warning.detail("it may be damaged, so the result may lack writes"));
    }

    let evidence = match found.disk.flaw {
        _ if !found.has_incomplete_log => return None,
        Some(Flaw::LostLog) => "the log is missing or damaged, so only the database was saved",
        Some(_) => "the log is damaged, and was replayed only as far as it can be read",
        None => {
            "the log ends with an incomplete record, which is harmless only if a crash has torn it"
        }
    };

    let warning = Code::MayLoseWrites.warning(format!("writes after index {last} may be lost"));
    Some(warning.detail(evidence).detail("another member's data or a backup may have later writes"))
}

/// Returns the line of etcd's log that most likely says why it has ended.
pub(crate) fn cause_of_failure(log: &str) -> Option<&str> {
    let is_cause =
        |line: &&str| ["panic", "fatal", " C | "].iter().any(|marker| line.contains(marker));
    log.lines().find(is_cause).or_else(|| log.lines().last())
}

impl WalReplay<'_> {
    /// Writes the database of a stopped member to a new file, with the entries of its log applied.
    pub async fn to_file(self, file: &Path) -> Result<Inspection, Finding> {
        let (directories, found) = stopped(self.data_dir, self.wal_dir)?;
        let disk = &found.disk;
        if file.exists() {
            let message = format!("`{}` already exists", file.display());
            return Err(Code::FileExists.refusal(message).help("name a new file"));
        }

        let unwritten = |error: io::Error| {
            Code::CannotWriteFile.error(format!("cannot write `{}`: {error}", file.display()))
        };

        if self.may_link
            && let Some(database) = directories.finished_database(disk)
        {
            symlink(database, file).map_err(unwritten)?;
            return Ok(found);
        }

        let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
        let work = TempDir::new_in(folder.unwrap_or(Path::new("."))).map_err(unwritten)?;
        let copy = SnapAndWalDirs::create(work.path()).map_err(unwritten)?;
        let prepared = directories.copy_to(&copy, disk.flaw).map_err(unwritten)?;

        // Start to sync the copy now, so that the disk works while the log is prepared and etcd starts.
        let database = copy.snapshots.join("db");
        let early = File::open(&database).map(|opened| spawn_blocking(move || opened.sync_all()));

        // A removed member has no entry here, and could not elect itself leader with its own log.
        let own = disk.lists.iter().flatten().rfind(|member| member.id == disk.member);
        let replay = WalReplay { data_dir: work.path(), wal_dir: None, ..self };
        if let Some(point) = prepared {
            replay.apply_log(own.unwrap_or(&point.owner)).await?;
        } else if disk.flaw != Some(Flaw::LostLog)
            && let Some(own) = own
        {
            let learner = (own.role == Role::Learner).then_some(own.id);
            Wal::commit_all(&directories.wal, &copy.wal, learner).map_err(unwritten)?;
            replay.apply_log(own).await?;
        }

        // Check the early sync too, because the kernel may report a failed write only once.
        if let Ok(early) = early {
            early.await.map_err(io::Error::other).and_then(|synced| synced).map_err(unwritten)?;
        }

        check_is_restorable(&BoltDatabase::open(&database).map_err(unwritten)?, self.data_dir)?;
        BoltDatabase::clear_alarms(&database).map_err(unwritten)?;
        // The digest must not vouch for data that may be damaged. A restore that follows at once would only be slowed
        // down.
        if disk.flaw.is_none() && found.database.unknown_version().is_none() && !self.may_link {
            append_digest(&database).map_err(unwritten)?;
        }

        File::open(&database).and_then(|opened| opened.sync_all()).map_err(unwritten)?;
        fs::rename(&database, file).map_err(unwritten)?;
        Ok(found)
    }

    /// Runs etcd to apply the log of a data directory to its database.
    ///
    /// The last entries reach the file only if etcd shuts down cleanly. etcd logs that it is ready a moment
    /// before it installs its signal handler, so the signal may kill it instead. The next attempt then applies
    /// the entries again, and waits longer.
    pub(super) async fn apply_log(&self, own: &ListedMember) -> Result<(), Finding> {
        for pause in [0, 200, 2000].map(Duration::from_millis) {
            if self.run_etcd(own, pause).await? {
                return Ok(());
            }
        }

        let message =
            format!("`{}` applied the log, but did not shut down cleanly", self.etcd.display());
        Err(Code::WalReplayFailed
            .error(message)
            .help("name the etcd that wrote the data: `--etcd PROGRAM`"))
    }

    /// Runs etcd until it is ready, stops it after a pause, and returns whether it shut down cleanly.
    async fn run_etcd(&self, own: &ListedMember, pause: Duration) -> Result<bool, Finding> {
        let Self { etcd, data_dir, .. } = self;
        let failed = |error: io::Error| {
            Code::WalReplayFailed.error(format!("cannot run `{}`: {error}", etcd.display()))
        };
        let log = NamedTempFile::new_in(data_dir).map_err(failed)?;
        let output = log.reopen().map_err(failed)?;

        let mut shell = Command::new("sh")
            .args(["-c", UNTIL_CLOSED, "sh"])
            .arg(etcd)
            .args(SINGLE_MEMBER_FLAGS)
            .args(SHORT_TIMERS)
            .args(self.flags(own))
            .args(self.wal_dir.into_iter().flat_map(|dir| [Path::new("--wal-dir"), dir]))
            .arg("--data-dir")
            .arg(data_dir)
            .env_clear()
            .envs(
                INHERITED_VARIABLES.iter().filter_map(|name| Some((name, std::env::var_os(name)?))),
            )
            // From 3.6 on, a log with more learners is fatal. Earlier versions ignore the variable.
            .env("ETCD_MAX_LEARNERS", "100")
            .stdin(Stdio::piped())
            .stdout(output.try_clone().map_err(failed)?)
            .stderr(output)
            .spawn()
            .map_err(failed)?;
        let input = shell.stdin.take();

        loop {
            let logged = fs::read(&log).map_err(failed)?;
            let logged = String::from_utf8_lossy(&logged);
            if logged.contains("ready to serve client requests") {
                break;
            }
            if let Some(status) = shell.try_wait().map_err(failed)? {
                let message = format!("`{}` could not apply the log: {status}", etcd.display());
                return Err(Code::WalReplayFailed
                    .error(message)
                    .details(cause_of_failure(&logged))
                    .help("name the etcd that wrote the data: `--etcd PROGRAM`"));
            }
            sleep(Duration::from_millis(20)).await;
        }

        sleep(pause).await;
        drop(input);

        // etcd logs the signal before its last commit, and afterwards terminates itself with the same signal.
        // So both the message and the exit status are needed.
        let status = shell.wait().await.map_err(failed)?;
        let logged = fs::read(&log).map_err(failed)?;
        Ok(matches!(status.code(), Some(0 | 143))
            && String::from_utf8_lossy(&logged).contains("shutting down"))
    }

    /// Returns the flags for the name, the client URLs and the quota. etcd writes its name and client URLs into the
    /// member list, so it must be given those of the member.
    fn flags(&self, own: &ListedMember) -> [String; 3] {
        let urls = Some(own.client_urls.to_string()).filter(|urls| !urls.is_empty());
        [
            format!("--name={}", own.name.as_deref().unwrap_or("salvage")),
            format!("--advertise-client-urls={}", urls.as_deref().unwrap_or("http://127.0.0.1:0")),
            format!("--quota-backend-bytes={}", self.quota.map_or(-1, i128::from)),
        ]
    }
}

impl SnapAndWalDirs {
    /// Returns the path of the database, if it has applied the whole log and has no alarm to clear.
    ///
    /// A database of etcd 3.4 records no term, and never qualifies: restoring it would keep its old member
    /// list.
    fn finished_database(&self, disk: &Disk) -> Option<PathBuf> {
        let path = fs::canonicalize(self.snapshots.join("db")).ok()?;
        let database = BoltDatabase::open(&path).ok()?;
        let applied = LogPosition { term: database.term()?, index: database.index() };
        let lacks_nothing = disk.flaw.is_none() && applied == disk.log.end();
        (lacks_nothing && database.keys(b"alarm").is_empty()).then_some(path)
    }

    /// Creates an empty data directory with etcd's layout.
    fn create(data_dir: &Path) -> io::Result<Self> {
        let member = data_dir.join("member");
        let copy =
            Self { snapshots: member.join("snap"), wal: member.join("wal"), is_aside: false };
        fs::create_dir_all(&copy.snapshots)?;
        fs::create_dir_all(&copy.wal)?;
        Ok(copy)
    }

    /// Copies the usable database and snapshot files to `copy` for a replay. If damage makes the replay start from a
    /// `ReplayPoint`, also writes the log from there on, and returns that point.
    fn copy_to(&self, copy: &Self, flaw: Option<Flaw>) -> io::Result<Option<ReplayPoint>> {
        if matches!(flaw, Some(Flaw::LostDatabase | Flaw::BrokenLog)) {
            let wal = self.read_log()?;
            if let Some(point) = self.shared_point(&wal) {
                point.copy_to(copy, &wal)?;
                return Ok(Some(point));
            }
        }

        // A damaged database is not copied: etcd rebuilds it from the log.
        let files = entries(&self.snapshots)?;
        if flaw != Some(Flaw::LostDatabase) {
            for path in &files {
                fs::copy(path, copy.snapshots.join(path.file_name().unwrap_or_default()))?;
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies `damage` to a recorded log without snapshots. Returns the flaw, and whether a possible loss is reported.
    fn after(damage: impl FnOnce(&mut Vec<u8>)) -> (Option<Flaw>, bool) {
        const SEGMENT: &str = "member/wal/0000000000000000-0000000000000000.wal";
        let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fast/data/3.5");
        let mut log = fs::read(recorded.join(SEGMENT)).unwrap();
        log.resize(1 << 16, 0);
        damage(&mut log);
        let folder = TempDir::new().unwrap();
        SnapAndWalDirs::create(folder.path()).unwrap();
        fs::write(folder.path().join(SEGMENT), log).unwrap();
        let (_, found) = stopped(folder.path(), None).unwrap();
        (found.disk.flaw, possible_loss(&found).is_some())
    }

    #[test]
    fn every_unreadable_record_is_reported() {
        /// Where the fifth entry begins.
        const RECORD: usize = 600;
        assert_eq!(after(|_| {}), (None, false));

        let damaged = (Some(Flaw::LostDatabase), true);
        assert_eq!(after(|log| log[RECORD + 30] ^= 1), damaged);
        // These look like a torn write and like the end of the log, but later records show more.
        assert_eq!(after(|log| log[512..1024].fill(0)), damaged);
        assert_eq!(after(|log| log[RECORD..RECORD + 8].fill(0)), damaged);
        let large_record = [vec![0; 8], vec![b'Q'; 1536 << 10]].concat();
        assert_eq!(after(|log| drop(log.splice(RECORD..RECORD, large_record))), damaged);

        // A power failure can leave these, so etcd may still start on them.
        assert_eq!(after(|log| log[1024..].fill(0)), (None, true));
        assert_eq!(after(|log| log.truncate(RECORD + 30)), (None, true));
    }
}
