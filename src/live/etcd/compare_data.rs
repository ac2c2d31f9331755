//! Collects what is needed to compare the members' data, without writing to the cluster.
//!
//! Revisions are cheap to read, and reveal writes that a member lacks. A hash also reveals different content at
//! the same revision, but the member reads its whole database to compute it, and applies no write meanwhile. So
//! a large database is hashed only to confirm a suspicion or on request, and then on one member at a time.

mod divergence;

use std::time::Duration;

use etcd_client::Client;
use etcd_client::proto::PbStatusResponse;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::connect::PageEncoding;
use super::login::is_auth_error;
use super::metrics::Metrics;
use super::{Cluster, error_message, timeouts};
use crate::base::amount::Size;
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::comparison::{Comparison, DataGroup, Verification};
use divergence::{
    FEWEST_SAMPLES, KeyspaceHash, Replica, RevisionSample, agreement, are_hashed, are_level,
    groups, matched, suspects,
};

/// The database size up to which every comparison requests hashes, from all members at once.
const SMALL: Size = Size(16 << 20);

/// How long a hash may take for each GiB or part of one: enough for a slow disk.
const HASH_LIMIT: Duration = Duration::from_secs(120);

/// The maximum number of times that a comparison samples the members' revisions. Under write load, they may never be
/// seen at the same revision.
const MOST_SAMPLES: usize = 30;
const SAMPLING: Duration = Duration::from_millis(500);

/// For how long the statuses of an observation can serve as the first samples of a comparison.
const RECENT: Duration = Duration::from_millis(500);

/// The maximum number of attempts at a comparison. A difference counts only if a second attempt finds it too, because
/// members finish a compaction at different times.
const ATTEMPTS: usize = 3;
const PAUSE: Duration = Duration::from_millis(200);

/// The maximum number of attempts to verify that the voters' hashes match. It exceeds `ATTEMPTS` because a compaction
/// between the hashes of two members spoils an attempt.
const ATTEMPTS_TO_VERIFY: usize = 6;

/// When a comparison requests the members' hashes.
#[derive(Clone, Copy, PartialEq)]
enum HashPolicy {
    IfCheapOrSuspect,
    Always,
}

impl Cluster {
    /// Compares the data of the answering members that are healthy, isolated or behind, at little cost to them.
    pub(crate) async fn compare(&self, live: &Observation) -> Comparison {
        self.compare_until_sure(live, HashPolicy::IfCheapOrSuspect).await.comparison
    }

    /// Compares the voters' hashes at one revision. Skips voters that did not answer, or are leaderless.
    pub(crate) async fn verify(&self, live: &Observation) -> Verification {
        Box::pin(self.compare_until_sure(live, HashPolicy::Always)).await
    }

    /// Compares the members' data, and retries to confirm a difference or to complete a partial result.
    async fn compare_until_sure(&self, live: &Observation, hashing: HashPolicy) -> Verification {
        let verifies = hashing == HashPolicy::Always;
        let mut last = self.compare_once(live, hashing).await;
        for _ in 1..if verifies { ATTEMPTS_TO_VERIFY } else { ATTEMPTS } {
            let Comparison { groups, unchecked, by_revision_only } = &last.comparison;
            let (differs, lacks_hashes) =
                (!groups.is_empty(), *by_revision_only && !last.is_denied);
            if !(differs || !unchecked.is_empty() || (verifies && lacks_hashes)) {
                break;
            }

            sleep(PAUSE).await;
            self.state().statuses.clear();
            last =
                self.compare_once(live, if differs { HashPolicy::Always } else { hashing }).await;
            if differs && !last.comparison.groups.is_empty() {
                return last;
            }
        }

        let once = |group: DataGroup| {
            format!("a difference was seen once, but not confirmed: {}", group.evidence.as_str())
                .into()
        };
        let Comparison { groups, unchecked, .. } = &mut last.comparison;
        unchecked.extend(groups.drain(..).map(once));
        last
    }

    async fn compare_once(&self, live: &Observation, hashing: HashPolicy) -> Verification {
        let follows = |member: &&LiveMember| {
            matches!(member.health, Health::Healthy | Health::Isolated | Health::Behind)
                // An alarm may name the wrong members.
                || (member.health == Health::Corrupt && hashing == HashPolicy::Always)
        };
        let mut replicas: Vec<_> =
            live.members.iter().filter(follows).filter_map(Replica::new).collect();
        if replicas.len() < 2 {
            return Verification::default();
        }

        if !self.reuse_level_statuses(&mut replicas) {
            self.sample_all(&mut replicas).await;
        }
        let is_small = live.db_size() <= Some(SMALL);
        let is_suspect =
            suspects(&replicas).any(|pair| pair.iter().all(|member| member.role == Role::Voter));
        if is_small || is_suspect || hashing == HashPolicy::Always {
            Box::pin(self.hash_all(&mut replicas, is_small)).await;
        }

        let groups = groups(&replicas);
        let mut unchecked: Vec<_> = replicas.iter().filter_map(Replica::failure).collect();
        if groups.is_empty()
            && let Some([one, other]) = suspects(&replicas).next()
        {
            let doubt = format!(
                "the revisions of {one} and {other} are inconsistent, and no hash shows whether their data differs"
            );
            unchecked.push(doubt.into());
        }

        Verification {
            agreement: if groups.is_empty() { agreement(&replicas) } else { None },
            matched: matched(&replicas),
            is_denied: replicas.iter().any(|replica| replica.is_denied),
            comparison: Comparison { groups, unchecked, by_revision_only: !are_hashed(&replicas) },
        }
    }

    /// Takes the members' last statuses as their only samples, if all are recent and level. Returns whether they are.
    fn reuse_level_statuses(&self, replicas: &mut [Replica<'_>]) -> bool {
        for replica in &mut *replicas {
            let last = self.state().statuses.get(replica.endpoint).cloned();
            let recent = last.filter(|(arrived, _)| arrived.elapsed() < RECENT);
            let sample = recent.and_then(|(_, status)| sample_of(replica, &status, false).ok());
            replica.samples.extend(sample);
        }

        let is_enough = replicas.iter().all(|it| !it.samples.is_empty()) && are_level(replicas);
        if !is_enough {
            for replica in replicas.iter_mut() {
                replica.samples.clear();
            }
        }
        is_enough
    }

    /// Samples the members' revisions and raft indexes until all are equal, or the sampling limit is reached.
    async fn sample_all(&self, replicas: &mut [Replica<'_>]) {
        let began = Instant::now();
        for round in 1..=MOST_SAMPLES {
            let answering = replicas.iter_mut().filter(|replica| replica.error.is_none());
            join_all(answering.map(async |replica| match self.sample(replica).await {
                Ok(sample) => replica.samples.push(sample),
                Err(error) => replica.error = Some(error),
            }))
            .await;
            let is_late = round >= FEWEST_SAMPLES && began.elapsed() > SAMPLING;
            if is_late || are_level(replicas) {
                break;
            }
        }
    }

    async fn sample(&self, replica: &Replica<'_>) -> Result<RevisionSample, String> {
        let (status, is_from_metrics) = match self.status(replica.endpoint).await {
            Ok(status) => (status, false),
            Err(error) if is_auth_error(&error_message(&error)) => {
                let page =
                    self.connector().page(replica.endpoint, "/metrics", PageEncoding::Gzip).await;
                let status = page.ok().and_then(|page| Metrics::read(&page)?.status());
                (status.ok_or_else(|| error_message(&error))?, true)
            }
            Err(error) => return Err(error_message(&error)),
        };
        sample_of(replica, &status, is_from_metrics)
    }

    async fn hash_all(&self, replicas: &mut [Replica<'_>], is_small: bool) {
        // Hash at the newest revision, because members that differ may share their older history.
        let newest =
            replicas.iter().filter_map(|replica| Some(replica.samples.last()?.revision)).max();

        // A learner serves no hash.
        let voters = replicas
            .iter_mut()
            .filter(|replica| replica.member.role == Role::Voter && replica.error.is_none());
        let hashes = voters.map(async |replica| {
            match self.hash(replica, newest.unwrap_or_default(), is_small).await {
                Ok(hash) => replica.hash = Some(hash),
                // Only the `root` role may request a hash. For other users, the revisions decide.
                Err(error) if self.is_denied(replica.endpoint, &error) => replica.is_denied = true,
                Err(error) => replica.error = Some(error),
            }
        });

        if is_small {
            join_all(hashes).await;
        } else {
            for hash in hashes {
                hash.await;
            }
        }
    }

    /// The member's hash at this revision, or at its current revision if that is not later.
    async fn hash(
        &self,
        replica: &Replica<'_>,
        revision: u64,
        is_small: bool,
    ) -> Result<KeyspaceHash, String> {
        // After a linearizable read, a correct member has every revision that another member had before the
        // read.
        if replica.samples.last().is_none_or(|last| last.revision < revision) {
            self.read(replica.endpoint, true).await;
        }
        // Revision 0 requests the current revision. If that revision is requested by number, etcd refuses once
        // it is compacted. A small database that was idle is more quickly hashed again than asked first.
        let was_idle = is_small && replica.samples.len() == 1;
        let is_past = !was_idle && self.sample(replica).await?.revision > revision;

        let gib = replica.member.db_size.map_or(1, |Size(bytes)| bytes.div_ceil(1 << 30).max(1));
        let limit = if is_small {
            timeouts::ANSWER
        } else {
            HASH_LIMIT.saturating_mul(gib.try_into().unwrap_or(u32::MAX))
        };

        let at = async |asked: u64| {
            let ask = async |mut client: Client| client.hash_kv(asked.cast_signed()).await;
            let answer = self
                .ask(replica.endpoint, limit, ask)
                .await
                .map_err(|error| error_message(&error))?
                .0;
            let current = replica.revision_in(answer.header)?;
            let revision = if asked == 0 { current } else { asked };
            Ok::<_, String>(KeyspaceHash {
                revision,
                compacted: answer.compact_revision,
                value: answer.hash,
            })
        };

        let hash = at(if is_past { revision } else { 0 }).await?;
        if hash.revision > revision { at(revision).await } else { Ok(hash) }
    }
}

fn sample_of(
    replica: &Replica<'_>,
    status: &PbStatusResponse,
    is_from_metrics: bool,
) -> Result<RevisionSample, String> {
    Ok(RevisionSample {
        revision: replica.revision_in(status.header)?,
        applied: status.raft_applied_index,
        committed: status.raft_index.max(status.raft_applied_index),
        is_from_metrics,
    })
}
