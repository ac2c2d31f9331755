//! Deferred writes: records that the cluster rejected, for example during an alarm.
//!
//! They are stored beside this machine's journals, count as written for every command here, and go into the cluster
//! once it accepts writes again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::base::json;
use crate::base::text::sha256;
use crate::live::backend::{Etcd, Keys};
use crate::model::cluster::observation::Observation;
use crate::model::record::intent::LAST_APPLY_KEY;

/// The key for the settings of members that were started without a leader. It stays on this machine, and is merged into
/// the next record that this machine writes.
pub(super) const STARTS: &str = "etcdplan/starts";

/// The key for the original setting values of members that were started without a leader. It stays on this machine.
pub(super) const START_ORIGINALS: &str = "etcdplan/start-originals";

/// The key for the record of a bootstrap or a recovery that has begun to start members. It stays on this machine, until
/// the cluster can record that apply itself.
pub(super) const BEGUN: &str = "etcdplan/begun";

/// The deferred writes of one cluster, by key.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct DeferredWrites(BTreeMap<String, DeferredWrite>);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeferredWrite {
    value: String,
    /// The digest of the key's value when the write was deferred. If the value has changed since, this write is
    /// outdated.
    replaces: Option<String>,
    /// The raft index when the write was deferred. It detects a recreated cluster, which may have the same id but a new
    /// log.
    raft_index: Option<u64>,
}

impl DeferredWrites {
    /// Like [`Self::parse`]. A damaged file has none, and the reader of the last apply reports it.
    pub(crate) fn load(etcd: &impl Etcd, observation: &Observation) -> Self {
        Self::parse(etcd, observation).unwrap_or_default()
    }

    /// Reads a cluster's deferred writes, and skips those that are ahead of its raft log.
    pub(super) fn parse(etcd: &impl Etcd, observation: &Observation) -> Result<Self, String> {
        let Some(text) = etcd.read_deferred(observation.cluster_id) else {
            return Ok(Self::default());
        };
        let mut all: Self = json::read(&text)?;
        all.0.retain(|_, write| {
            observation.leader.is_none() || write.raft_index <= observation.raft_index
        });
        Ok(all)
    }

    /// Returns the keys that are yet to be written to the cluster.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.0
            .keys()
            .map(String::as_str)
            .filter(|key| ![STARTS, START_ORIGINALS, BEGUN].contains(key))
    }

    /// Returns the deferred value of a key, unless its `present` value in the cluster is newer.
    pub(super) fn value(&self, key: &str, present: Option<&[u8]>) -> Option<&str> {
        let write = self.0.get(key)?;
        (write.replaces == present.map(sha256)).then_some(&write.value)
    }

    /// Returns the deferred value of a key, even if it is outdated.
    pub(super) fn last_value(&self, key: &str) -> Option<&str> {
        Some(&self.0.get(key)?.value)
    }

    fn store(&self, etcd: &impl Etcd, observation: &Observation) -> Result<(), Finding> {
        let text = (!self.0.is_empty()).then(|| json::write(self));
        etcd.write_deferred(observation.cluster_id, text.as_deref())
    }
}

/// Saves a write on this machine, to be sent to the cluster later. `present` is the key's value in the cluster.
pub(super) fn add(
    etcd: &impl Etcd,
    observation: &Observation,
    key: &str,
    value: String,
    present: Option<&[u8]>,
) -> Result<(), Finding> {
    let mut all = DeferredWrites::load(etcd, observation);
    all.0.insert(
        key.to_owned(),
        DeferredWrite { value, replaces: present.map(sha256), raft_index: observation.raft_index },
    );
    all.store(etcd, observation)
}

/// Removes a deferred write. A failure is ignored: the leftover write is outdated or repeats a hook, which hooks must
/// allow.
pub(super) fn remove(etcd: &impl Etcd, observation: &Observation, key: &str) {
    let mut all = DeferredWrites::load(etcd, observation);
    if all.0.remove(key).is_some() {
        let _ = all.store(etcd, observation);
    }
}

/// Sends the deferred writes to the cluster. On a failure, the rest stay deferred, and the error is etcd's message.
pub(crate) async fn flush(etcd: &impl Etcd, observation: &Observation) -> Result<(), String> {
    let all = DeferredWrites::load(etcd, observation);
    for key in all.keys() {
        let present = etcd.read_keys(Keys::One(key), true).await?.remove(key);
        if let Some(value) = all.value(key, present.as_deref()) {
            etcd.write_key(key, value).await?;
        } else if key == LAST_APPLY_KEY {
            // Keep the outdated record until this machine writes the next one: it shows which settings the newer record
            // may have wrong.
            continue;
        }
        remove(etcd, observation, key);
    }
    Ok(())
}
