//! What a backup holds besides keys, and the warnings that follow for the restored cluster.

use std::collections::BTreeSet;
use std::path::Path;

use super::backup::{broken, check_is_restorable};
use super::bbolt::BoltDatabase;
use super::field_numbers::{alarm_member, user};
use super::protobuf::{number, part, parts};
use super::unpacked_backup::UnpackedBackup;
use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::model::cluster::survey::ListedMember;
use crate::model::evidence::remains::BackupFacts;
use crate::model::evidence::v2::StoredState;

/// The state besides keys that restoring a backup brings back, such as alarms and users.
#[derive(Debug)]
pub(crate) struct BackupContents {
    pub facts: BackupFacts,
    alarms: BTreeSet<u64>,
    /// The database, in which users are looked up. The file stays open, so it is readable after an unpacked
    /// copy is deleted.
    database: BoltDatabase,
}

/// The values of `AlarmType` in etcd's `rpc.proto`.
const NOSPACE: u64 = 1;
const CORRUPT: u64 = 2;

/// Reads a backup's revision, version, alarms and authentication state. A compressed backup is unpacked first, so pass
/// [`UnpackedBackup::path`] if it is already unpacked.
pub(crate) fn contents(path: &Path) -> Result<BackupContents, Finding> {
    let file = UnpackedBackup::open(path)?;
    let database = BoltDatabase::open(file.path()).map_err(|error| broken(path, error))?;
    check_is_restorable(&database, path)?;

    let size = Size(file.path().metadata().map_err(|error| broken(path, error))?.len());
    let StoredState { cluster_version: version, is_downgrading, .. } = state(&database);

    Ok(BackupContents {
        facts: BackupFacts {
            revision: revision(&database),
            version,
            size,
            is_downgrading,
            has_authentication: database.has_authentication(),
            keys: None,
            taken_at: None,
        },
        // Each key is an `AlarmMember`.
        alarms: database
            .keys(b"alarm")
            .iter()
            .map(|alarm| number(alarm, alarm_member::ALARM))
            .collect(),
        database,
    })
}

/// Returns the current revision of a database. The revision of a compaction counts too, because a compaction removes
/// the last revision if that was a deletion (`restore` in etcd's `kvstore.go`).
pub(super) fn revision(database: &BoltDatabase) -> u64 {
    let last = database.last_key(b"key").and_then(|key| main_revision(&key));
    last.max(compacted_revision(database)).unwrap_or_default().max(1)
}

/// Returns the revision of the last compaction, finished or not. `None`: there was none.
pub(super) fn compacted_revision(database: &BoltDatabase) -> Option<u64> {
    let keys = [&b"finishedCompactRev"[..], b"scheduledCompactRev"];
    keys.into_iter().filter_map(|key| main_revision(&database.get(b"meta", key)?)).max()
}

pub(super) fn main_revision(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*bytes.first_chunk()?))
}

impl BackupContents {
    /// The warnings to show before this backup is restored. `user` and `password` are the operator's login.
    pub(crate) fn warnings(&self, user: Option<&str>, password: Option<&str>) -> Vec<Finding> {
        let users = self.facts.has_authentication.then(|| self.users(user, password));
        no_digest(self.facts.size).into_iter().chain(self.alarms()).chain(users).collect()
    }

    pub(crate) fn members(&self) -> Vec<ListedMember> {
        self.database.members()
    }

    pub(crate) fn alarms(&self) -> impl Iterator<Item = Finding> {
        self.alarms.iter().filter_map(|kind| alarm(*kind))
    }

    /// Warns that a restore brings back the backup's users, and says if the operator's login would fail.
    fn users(&self, user: Option<&str>, password: Option<&str>) -> Finding {
        let message = "authentication is enabled in the backup: \
                       users, passwords and roles will be as they were when the backup was taken";
        let finding = Code::RestoreResetsUsers
            .warning(message)
            .detail(format!("the backup is at revision {}", self.facts.revision));

        let problem = match user {
            Some(user) => self.why_refused(user, password),
            None => Some("no user is named, so only a client certificate can log in".to_owned()),
        };
        let Some(problem) = problem else { return finding };
        finding.detail(problem).help(
            "after the restore, apply the plan with a login that is valid in the backup: \
             `--user` and ETCDPLAN_PASSWORD",
        )
    }

    /// Returns the reason why the restored cluster would refuse this login, if any.
    fn why_refused(&self, user: &str, password: Option<&str>) -> Option<String> {
        let Some(entry) = self.database.get(b"authUsers", user.as_bytes()) else {
            return Some(format!("the backup has no user `{user}`"));
        };

        if !parts(&entry, user::ROLES).any(|role| role == b"root") {
            return Some(format!("user `{user}` lacks the `root` role in the backup"));
        }

        // The hash is empty for a user without a password.
        let hash = String::from_utf8_lossy(part(&entry, user::PASSWORD));
        let is_same = hash.is_empty().then_some(false).or(bcrypt::verify(password?, &hash).ok())?;
        (!is_same).then(|| format!("user `{user}` has a different password in the backup"))
    }
}

/// Warns if a backup has no digest. A database consists of whole pages, so a file that ends with a page has no digest
/// after it.
fn no_digest(size: Size) -> Option<Finding> {
    size.0.is_multiple_of(512).then(|| {
        Code::BackupLacksDigest.warning("the backup has no digest, so its content could not be verified")
            .detail("its pages are consistent, but a damaged key or value would be restored unnoticed")
            .detail("a copy of `member/snap/db` may also lack writes that were only in the member's log")
    })
}

/// Returns the warning for an alarm in a backup. A restore keeps alarms, although the members that raised them are not
/// in the new cluster. Members can still join, so the recovery finishes.
fn alarm(kind: u64) -> Option<Finding> {
    let warning = |name| {
        let message =
            format!("the backup has a {name} alarm: the restored cluster will refuse writes");
        Code::BackupHasAlarm.warning(message)
    };
    match kind {
        NOSPACE => Some(warning("NOSPACE").help(
            Hint::new("after the recovery").run(HintSubcommand::Apply.with([HintFlag::FreeSpace])),
        )),
        CORRUPT => Some(
            warning("CORRUPT")
                .detail(
                    "members held different data, and the backup may come from a member with the \
                     wrong data",
                )
                .help("restore an earlier backup, or accept this data: `etcdctl alarm disarm`"),
        ),
        _ => None,
    }
}

/// Reads a database's cluster version, size, alarms and downgrade state.
pub(super) fn state(database: &BoltDatabase) -> StoredState {
    let version = database.get(b"cluster", b"clusterVersion");
    // etcd's `DowngradeInfo`, which a restore keeps.
    let downgrade = database.get(b"cluster", b"downgrade").unwrap_or_default();
    let downgrade: serde_json::Value = serde_json::from_slice(&downgrade).unwrap_or_default();

    StoredState {
        cluster_version: version.and_then(|text| String::from_utf8(text).ok()?.parse().ok()),
        db_size: Some(Size(database.size())),
        keys: None,
        has_alarm: !database.keys(b"alarm").is_empty(),
        is_downgrading: downgrade.get("enabled") == Some(&true.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_ends_with_a_page_is_not_verified() {
        assert_eq!(no_digest(Size(20_480)).unwrap().code, "W0496");
        assert_eq!(no_digest(Size(20_480 + 32)), None);
    }
}
