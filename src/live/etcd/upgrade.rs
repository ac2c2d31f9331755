//! The requests that an upgrade sends to members that still run the old version.

use std::time::Duration;

use etcd_client::{AlarmAction, AlarmType, Client, Error};
use futures_util::future::join_all;

use super::connect::PageEncoding;
use super::{Cluster, error_message, timeouts, with_timeout};
use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::features::{
    Features, NEW_AUTHENTICATION, WITH_GUARDED_CALLS, arrives, crosses,
};
use crate::model::evidence::v2::{V2Keys, WITHOUT_V2};

/// How many entries before its snapshot a leader keeps and sends to a new member:
/// `DefaultSnapshotCatchUpEntries`.
const KEPT_ENTRIES: usize = 5000;

/// The largest default of `--snapshot-count`, that of 3.4 and 3.5.
const DEFAULT_SNAPSHOT_COUNT: usize = 100_000;

/// How many no-op raft entries are appended concurrently to force a snapshot. They share their disk writes, and leave
/// capacity for clients.
const AT_ONCE: usize = 100;

/// How many no-op raft entries are appended between two checks of the metrics for a new snapshot.
const BETWEEN_READS: usize = 1000;

const LIMIT: Duration = Duration::from_secs(10);

impl Cluster {
    /// Finds out whether the cluster uses the features that an upgrade to this version affects. Other features are not
    /// queried.
    pub(crate) async fn features(&self, live: &Observation, to: Version) -> Features {
        let before = |first| {
            let mut old = live.clone();
            old.members
                .retain(|member| member.version.is_some_and(|from| crosses(from, to, first)));
            old
        };
        let answers: Vec<_> = self.v2_keys(&before(WITHOUT_V2)).await;
        let mut worst_first = [V2Keys::Present, V2Keys::Absent, V2Keys::NotServed].into_iter();
        let v2_keys = worst_first.find(|keys| answers.iter().any(|answer| answer.keys == *keys));

        let mut running = live.members.iter().filter_map(|member| member.version);
        let is_asked = running.any(|from| {
            crosses(from, to, NEW_AUTHENTICATION) || arrives(from, to, WITH_GUARDED_CALLS)
        });
        let authentication = if is_asked { self.has_authentication().await } else { None };
        Features { authentication, v2_keys: v2_keys.unwrap_or_default() }
    }

    /// Finds out whether authentication is enabled, by logging in with an empty name. `AuthStatus` would crash
    /// every member that runs 3.4.
    pub(crate) async fn has_authentication(&self) -> Option<bool> {
        let log_in = async |client: Client| {
            client.auth_client().authenticate(String::new(), String::new()).await
        };
        let endpoint = self.endpoints().into_iter().next()?;
        let message = error_message(&self.ask(&endpoint, timeouts::LOGIN, log_in).await.err()?);
        let is_enabled = message.contains("authentication failed");
        (is_enabled || message.contains("authentication is not enabled")).then_some(is_enabled)
    }

    /// Makes each of these members write a raft snapshot, so that no member replays the current log again.
    /// Returns how many entries were appended for that, and passes the count so far to `on_progress`.
    ///
    /// etcd has no call for this, but takes a snapshot after `--snapshot-count` entries. So this function
    /// appends entries that change nothing. It is safe to interrupt at any time.
    pub(crate) async fn cause_raft_snapshots(
        &self,
        members: &[LiveMember],
        mut on_progress: impl FnMut(usize),
    ) -> Result<usize, Finding> {
        let mut appended = self.append_entries(KEPT_ENTRIES).await?;
        let mut waiting = Vec::new();
        for member in members {
            waiting.push((member, self.raft_snapshots(member).await));
        }

        while !waiting.is_empty() {
            on_progress(appended);
            if appended > 3 * DEFAULT_SNAPSHOT_COUNT {
                let names: Vec<_> = waiting.iter().map(|(member, _)| member.to_string()).collect();
                return Err(no_snapshot(&format!(
                    "{} wrote no snapshot during {appended} new raft entries",
                    names.join(", ")
                ))
                .help("restart each of these members with its current etcd version and a lower `ETCD_SNAPSHOT_COUNT`"));
            }

            appended += self.append_entries(BETWEEN_READS).await?;
            for (member, before) in std::mem::take(&mut waiting) {
                let has_one = match before {
                    Some(_) => self.raft_snapshots(member).await > before,
                    // Without metrics, assume that the member uses the default snapshot count.
                    None => appended > KEPT_ENTRIES + DEFAULT_SNAPSHOT_COUNT,
                };
                waiting.extend((!has_one).then_some((member, before)));
            }
        }

        Ok(appended)
    }

    /// Appends at least `count` no-op entries to the raft log, and returns their number.
    async fn append_entries(&self, count: usize) -> Result<usize, Finding> {
        let mut appended = 0;
        while appended < count {
            let answers = join_all((0..AT_ONCE).map(|_| self.append_entry())).await;
            let errors: Vec<_> = answers.into_iter().filter_map(Result::err).collect();
            if errors.len() == AT_ONCE
                && let Some(error) = errors.first()
            {
                return Err(no_snapshot(&error_message(error)).help("run the same command again"));
            }
            appended += AT_ONCE - errors.len();
        }
        Ok(appended)
    }

    /// Appends a raft entry that changes nothing, by listing the alarms. That call needs no permission and no space,
    /// and raises no revision.
    pub(crate) async fn append_entry(&self) -> Result<(), Error> {
        let list =
            async |mut client: Client| client.alarm(AlarmAction::Get, AlarmType::None, None).await;
        self.ask_any(LIMIT, list).await.map(drop)
    }

    /// How many raft snapshots a member's process has written.
    async fn raft_snapshots(&self, member: &LiveMember) -> Option<u64> {
        let page = self.read_metrics(member.endpoint.as_ref()?, PageEncoding::Gzip);
        with_timeout(LIMIT, async { Ok(page.await) }).await.ok()??.raft_snapshots()
    }
}

fn no_snapshot(evidence: &str) -> Finding {
    Code::NoRaftSnapshot
        .error("cannot make the members write a raft snapshot")
        .detail(evidence)
        .detail(
            "without a snapshot, a member replays old entries of the raft log, which can crash a \
             newer etcd or fill a new database",
        )
}
