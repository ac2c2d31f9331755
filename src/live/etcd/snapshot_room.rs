//! Watches the growth of a member's database while it sends a snapshot.
//!
//! A snapshot is one long read transaction. Until it ends, etcd reuses no page that a compaction has freed, so a
//! database that was steady grows with every write.

use std::future::pending;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::ask_member::get_status;
use super::{Cluster, timeouts};
use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};

/// The interval between polls of the database size, which changes with each commit, usually every 100 ms. A snapshot
/// that ends sooner causes no poll.
const INTERVAL: Duration = Duration::from_millis(50);

/// How long a member with room to spare may leave the polls unanswered.
const SILENCE: Duration = Duration::from_secs(30);

/// What a snapshot is for, which decides how much room it may assume if the member does not report its quota.
#[derive(Clone, Copy)]
pub(crate) enum SnapshotPurpose {
    /// Only the file's free pages count.
    Examination,
    /// The file may also grow a little, or a busy cluster could never be backed up.
    Backup,
}

impl Cluster {
    /// Returns an error once the member that sends a snapshot has used half of the space that it had left, or has
    /// stopped reporting its size. Never returns otherwise. The caller must then end the snapshot.
    pub(crate) async fn room_runs_out(
        &self,
        live: &Observation,
        member: &LiveMember,
        purpose: SnapshotPurpose,
    ) -> Finding {
        match Box::pin(self.watch_room(live, member, purpose)).await {
            Some(error) => error,
            None => pending().await,
        }
    }

    /// Polls the source member during a snapshot, and returns an error once its database has grown past the safe
    /// limit. Returns `None` if it cannot or need not be monitored.
    async fn watch_room(
        &self,
        live: &Observation,
        member: &LiveMember,
        purpose: SnapshotPurpose,
    ) -> Option<Finding> {
        let endpoint = member.endpoint.as_ref()?;
        let (databases, file) = (self.databases(), member.db_size?);
        let database = databases.get(member)?;
        // A full database takes no writes that need room, with or without a snapshot.
        let is_full = live.disturbances.contains_key(&Disturbance::NoSpace)
            || member.quota.is_some_and(|quota| file >= quota);
        if is_full || database.has_no_quota {
            return None;
        }

        let full = member.quota.unwrap_or(purpose.assumed_quota(file));
        let before = database.in_use;
        // A large value needs adjacent pages, so a file with scattered free pages grows while little of it is in use.
        let (limit, file_limit) = (halfway(before, full), halfway(file, full));
        let patience = if member.is_nearly_full() { Duration::ZERO } else { SILENCE };

        // On the connection of the snapshot, each answer would wait behind megabytes of data.
        let watcher = self.with_settings(self.settings.clone()).ok()?;
        let mut answered_at = Instant::now();
        let growth = loop {
            sleep(INTERVAL).await;
            let status = watcher.ask(endpoint, timeouts::ANSWER, get_status).await.ok();
            let size = |bytes: i64| Size(bytes.cast_unsigned());
            match status.map(|status| (size(status.db_size_in_use), size(status.db_size))) {
                Some((now, _)) if now > limit => {
                    break format!("it has gone from {before} to {now} in use");
                }
                Some((_, now)) if now > file_limit => {
                    break format!("its file has grown from {file} to {now}");
                }
                Some(_) => answered_at = Instant::now(),
                // Without a leader nothing is written, and the watcher cannot log in.
                None if live.leader.is_some() && answered_at.elapsed() >= patience => {
                    break format!("it had {before} in use, and no longer reports its size");
                }
                None => {}
            }
        };

        let quota = match member.quota {
            Some(quota) => format!("its quota is {quota}"),
            None => "its quota is not known".to_owned(),
        };
        let error = Code::SnapshotMayFillDatabase
            .error(format!("the database of {member} may fill up during the snapshot"))
            .detail(format!("{growth}; {quota}"))
            .detail("etcd reuses no freed page while it sends a snapshot")
            .help("read the snapshot on a member's host or over a faster link, or raise the quota");
        Some(error)
    }
}

impl SnapshotPurpose {
    fn assumed_quota(self, file: Size) -> Size {
        match self {
            Self::Examination => file,
            Self::Backup => Size(file.0 + (file.0 / 4).max(32 << 20)),
        }
    }
}

/// Returns the size that a database's file, or the part in use, may reach during a snapshot: halfway to the quota. The
/// other half is for the writes that arrive until the snapshot ends.
const fn halfway(Size(before): Size, Size(full): Size) -> Size {
    Size(before + full.saturating_sub(before) / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_may_take_half_of_the_room() {
        let most = |before: u64, full: u64| halfway(Size(before), Size(full)).0;
        assert_eq!([most(80, 100), most(101, 100), most(1, 1)], [90, 101, 1]);
    }

    #[test]
    fn without_a_known_quota_only_a_backup_may_grow_the_file() {
        let quota =
            |purpose: SnapshotPurpose, file: u64| purpose.assumed_quota(Size(file << 20)).0 >> 20;
        assert_eq!(quota(SnapshotPurpose::Examination, 1000), 1000);
        assert_eq!([1, 1000].map(|file| quota(SnapshotPurpose::Backup, file)), [33, 1250]);
    }
}
