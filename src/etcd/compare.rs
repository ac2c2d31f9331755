//! Collects what is needed to compare the members' data, without writing to the cluster.
//!
//! Revisions are cheap, and show writes that a member lacks. A hash also shows other content at the same
//! revision, but the member reads its whole database for it and applies no write meanwhile. So a large
//! database is hashed only to confirm a suspicion or to verify, and then on one member at a time.

mod witness;

use std::time::Duration;

use etcd_client::Client;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::connect::Encoding;
use super::login::is_about_users;
use super::metrics::Metrics;
use super::timeouts;
use super::{Cluster, words};
use crate::base::amount::Size;
use crate::cluster::member::{Health, Role};
use crate::cluster::observation::{LiveMember, Observation};
use crate::evidence::comparison::{Comparison, DataGroup, Verification};
use witness::{
    FEWEST_SAMPLES, Hash, Sample, Witness, agreement, are_hashed, are_level, groups, suspects,
};

/// Up to this size a database is always hashed.
const SMALL: Size = Size(16 << 20);

/// How long a hash may take: etcd's largest advised database on a slow disk.
const HASH_LIMIT: Duration = Duration::from_secs(120);

/// Under write load, members are sampled at most this often, and for this long.
const MOST_SAMPLES: usize = 30;
const SAMPLING: Duration = Duration::from_millis(500);

/// A difference counts if a second attempt finds it too: members finish a compaction at different times.
const ATTEMPTS: usize = 3;
const PAUSE: Duration = Duration::from_millis(200);

/// A compaction between two members' hashes spoils an attempt to verify.
const ATTEMPTS_TO_VERIFY: usize = 6;

/// When hashes are asked for.
#[derive(Clone, Copy, PartialEq)]
enum Hashing {
    IfCheapOrSuspect,
    Always,
}

impl Cluster {
    /// Compares the data of the members that answered in a look, at little cost to them.
    pub(crate) async fn compare(&self, live: &Observation) -> Comparison {
        self.compare_until_sure(live, Hashing::IfCheapOrSuspect).await.comparison
    }

    /// Compares the hashes of all voters at one revision.
    pub(crate) async fn verify(&self, live: &Observation) -> Verification {
        Box::pin(self.compare_until_sure(live, Hashing::Always)).await
    }

    async fn compare_until_sure(&self, live: &Observation, hashing: Hashing) -> Verification {
        let verifies = hashing == Hashing::Always;
        let mut last = self.compare_once(live, hashing).await;
        for _ in 1..if verifies { ATTEMPTS_TO_VERIFY } else { ATTEMPTS } {
            let Comparison { groups, unchecked, by_revision_only } = &last.comparison;
            let (differs, lacks_hashes) =
                (!groups.is_empty(), *by_revision_only && !last.is_denied);
            if !(differs || !unchecked.is_empty() || (verifies && lacks_hashes)) {
                break;
            }
            sleep(PAUSE).await;
            last = self.compare_once(live, if differs { Hashing::Always } else { hashing }).await;
            if differs && !last.comparison.groups.is_empty() {
                return last;
            }
        }
        let once = |it: DataGroup| {
            format!("seen once, and not confirmed: {}", it.evidence.as_str()).into()
        };
        let Comparison { groups, unchecked, .. } = &mut last.comparison;
        unchecked.extend(groups.drain(..).map(once));
        last
    }

    async fn compare_once(&self, live: &Observation, hashing: Hashing) -> Verification {
        let follows = |it: &&LiveMember| {
            matches!(it.health, Health::Healthy | Health::Isolated | Health::Behind)
                // An alarm may name the wrong members.
                || (it.health == Health::Corrupt && hashing == Hashing::Always)
        };
        let mut witnesses: Vec<_> =
            live.members.iter().filter(follows).filter_map(Witness::new).collect();
        if witnesses.len() < 2 {
            return Verification::default();
        }
        self.sample_all(&mut witnesses).await;
        let is_small = live.db_size() <= Some(SMALL);
        let is_suspect =
            suspects(&witnesses).any(|pair| pair.iter().all(|it| it.role == Role::Voter));
        if is_small || is_suspect || hashing == Hashing::Always {
            let at_once = is_small && hashing != Hashing::Always;
            Box::pin(self.hash_all(&mut witnesses, is_small, at_once)).await;
        }
        let groups = groups(&witnesses);
        let mut unchecked: Vec<_> = witnesses.iter().filter_map(Witness::failure).collect();
        if groups.is_empty()
            && let Some([one, other]) = suspects(&witnesses).next()
        {
            let doubt =
                format!("the revisions of {one} and {other} do not fit, and no hash decides it");
            unchecked.push(doubt.into());
        }
        Verification {
            agreement: agreement(&witnesses).filter(|_| groups.is_empty()),
            is_denied: witnesses.iter().any(|witness| witness.is_denied),
            comparison: Comparison { groups, unchecked, by_revision_only: !are_hashed(&witnesses) },
        }
    }

    async fn sample_all(&self, witnesses: &mut [Witness<'_>]) {
        let began = Instant::now();
        for round in 1..=MOST_SAMPLES {
            let answering = witnesses.iter_mut().filter(|it| it.error.is_none());
            join_all(answering.map(async |witness| match self.sample(witness).await {
                Ok(sample) => witness.samples.push(sample),
                Err(error) => witness.error = Some(error),
            }))
            .await;
            let is_late = round >= FEWEST_SAMPLES && began.elapsed() > SAMPLING;
            if is_late || are_level(witnesses) {
                break;
            }
        }
    }

    async fn sample(&self, witness: &Witness<'_>) -> Result<Sample, String> {
        let (status, is_from_metrics) = match self.status(witness.endpoint).await {
            Ok(status) => (status, false),
            Err(error) if is_about_users(&words(&error)) => {
                let page = self.connector.page(witness.endpoint, "/metrics", Encoding::Gzip).await;
                let status = page.ok().and_then(|page| Metrics::read(&page)?.status());
                (status.ok_or_else(|| words(&error))?, true)
            }
            Err(error) => return Err(words(&error)),
        };
        Ok(Sample {
            revision: witness.revision_in(status.header)?,
            applied: status.raft_applied_index,
            committed: status.raft_index.max(status.raft_applied_index),
            is_from_metrics,
        })
    }

    async fn hash_all(&self, witnesses: &mut [Witness<'_>], is_small: bool, at_once: bool) {
        // The newest revision, since members that differ may share their older history.
        let newest = witnesses.iter().filter_map(|it| Some(it.samples.last()?.revision)).max();
        // A learner serves no hash.
        let voters =
            witnesses.iter_mut().filter(|it| it.member.role == Role::Voter && it.error.is_none());
        let hashes = voters.map(async |witness| {
            match self.hash(witness, newest.unwrap_or_default(), is_small).await {
                Ok(hash) => witness.hash = Some(hash),
                // Only the role `root` may ask. For other users, the revisions decide.
                Err(error) if is_about_users(&error) => witness.is_denied = true,
                Err(error) => witness.error = Some(error),
            }
        });
        if at_once {
            join_all(hashes).await;
        } else {
            for hash in hashes {
                hash.await;
            }
        }
    }

    /// The member's hash at this revision or, if it has no later one, at its own.
    async fn hash(
        &self,
        witness: &Witness<'_>,
        revision: u64,
        is_small: bool,
    ) -> Result<Hash, String> {
        // After a linearizable read, a sound member has every revision that another one had before.
        self.read(witness.endpoint, true).await;
        // 0 means the current revision. By its number, etcd refuses that one once it is compacted.
        let is_past = self.sample(witness).await?.revision > revision;
        let limit = if is_small { 3 * timeouts::ANSWER } else { HASH_LIMIT };
        let at = async |asked: u64| {
            let ask = async |mut client: Client| client.hash_kv(asked.cast_signed()).await;
            let answer = self.ask(witness.endpoint, limit, ask).await.map_err(|it| words(&it))?.0;
            let current = witness.revision_in(answer.header)?;
            let revision = if asked == 0 { current } else { asked };
            Ok::<_, String>(Hash {
                revision,
                compacted: answer.compact_revision,
                value: answer.hash,
            })
        };
        let hash = at(if is_past { revision } else { 0 }).await?;
        if hash.revision > revision { at(revision).await } else { Ok(hash) }
    }
}
