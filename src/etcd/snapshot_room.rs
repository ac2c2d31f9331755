//! Watches the growth of a member's database while it sends a snapshot.
//!
//! A snapshot is one long read transaction. Until it ends, etcd reuses no page that a compaction has freed, so a database
//! that was steady grows with every write.

use std::future::pending;
use std::time::Duration;

use etcd_client::Client;
use tokio::time::sleep;

use super::backup::backup_source;
use super::{Cluster, timeouts};
use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::cluster::observation::{Disturbance, Observation};

/// The interval between polls of the database size. A snapshot that ends sooner causes no poll.
const INTERVAL: Duration = Duration::from_millis(200);

impl Cluster {
    /// Returns a warning once the snapshot's source member has used half of the space that it had left, or is nearly
    /// full and stops answering. Never returns otherwise.
    pub(crate) async fn room_runs_out(&self, live: &Observation) -> Finding {
        match Box::pin(self.watch_room(live)).await {
            Some(warning) => warning,
            None => pending().await,
        }
    }

    /// Polls the source member during a snapshot, and returns a warning once its database has grown past the safe
    /// limit. Returns `None` if it cannot or need not be monitored.
    async fn watch_room(&self, live: &Observation) -> Option<Finding> {
        // The alarm blocks all writes that need room.
        if live.disturbances.contains_key(&Disturbance::NoSpace) {
            return None;
        }

        let (member, endpoint) = backup_source(live).ok()?;
        let before = self.databases().get(member)?.in_use;
        let file = member.db_size?;
        let limit = most_allowed(before, file, member.quota);
        // A large value needs adjacent pages, so a file with scattered free pages grows while little of it is in use.
        let file_limit = most_allowed(file, file, member.quota);

        sleep(INTERVAL).await;
        // On the connection of the snapshot, each answer would wait behind megabytes of data.
        let watcher = self.with_settings(self.settings.clone()).ok()?;
        let growth = loop {
            let status = async |mut client: Client| client.status().await;
            let status = watcher.ask(endpoint, timeouts::ANSWER, status).await.ok();
            let size = |bytes: i64| Size(bytes.cast_unsigned());
            match status.map(|status| (size(status.0.db_size_in_use), size(status.0.db_size))) {
                Some((now, _)) if now > limit => {
                    break format!("it has gone from {before} to {now} in use");
                }
                Some((_, now)) if now > file_limit => {
                    break format!("its file has grown from {file} to {now}");
                }
                None if member.is_nearly_full() => {
                    break format!("it had {before} in use, and no longer reports its size");
                }
                _ => sleep(INTERVAL).await,
            }
        };

        let quota = match member.quota {
            Some(quota) => format!("its quota is {quota}"),
            None => "its quota is not known".to_owned(),
        };
        let message = format!("the database of {member} may fill up during the snapshot");
        let warning = Code::SnapshotMayFillDatabase
            .warning(message)
            .detail(format!("{growth}; {quota}"))
            .detail("etcd reuses no freed page while it sends a snapshot")
            .help("read the snapshot on a member's host or over a faster link, or raise the quota");
        Some(warning)
    }
}

/// Runs `work`, and calls `report` at once if `warning` completes in the meantime.
pub(crate) async fn with_warning<T>(
    work: impl Future<Output = T>,
    warning: impl Future<Output = Finding>,
    report: impl FnOnce(Finding),
) -> T {
    let watching = async {
        report(warning.await);
        pending().await
    };
    tokio::select! {
        biased;
        done = work => done,
        never = watching => never,
    }
}

/// Returns the size that a database's file, or the part in use, may reach during a snapshot: halfway to the quota.
///
/// The other half is for the writes that arrive until the snapshot ends. Without a quota, only the file's free pages
/// are known to be available.
fn most_allowed(Size(before): Size, file: Size, quota: Option<Size>) -> Size {
    let Size(full) = quota.unwrap_or(file);
    Size(before + full.saturating_sub(before) / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_may_take_half_of_the_room() {
        let most = |in_use: u64, file: u64, quota: Option<u64>| {
            let size = |mebibytes| Size(mebibytes << 20);
            most_allowed(size(in_use), size(file), quota.map(size)).0 >> 20
        };
        assert_eq!(most(80, 87, Some(100)), 90);
        assert_eq!(most(101, 101, Some(100)), 101);
        assert_eq!(most(500, 1000, None), 750);
        assert_eq!(most(1, 1, None), 1);
    }
}
