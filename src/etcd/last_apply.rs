//! The permanent key that records the last apply, and its intent until it has finished.

use etcd_client::{Client, GetOptions};
use serde::{Deserialize, Serialize};

use super::lock::unavailable;
use super::timeouts;
use super::{Cluster, error_message};
use crate::base::finding::Finding;
use crate::cluster::observation::{LastApply, Observation};
use crate::evidence::intent::Intent;

/// The key of the record. Every observation reads it.
pub(super) const KEY: &str = "etcdplan/last-apply";

/// The apply and its intent share one value. An earlier release that knows no intents therefore drops the
/// intent with its first write, and never leaves a stale one.
#[derive(Serialize, Deserialize)]
struct Record {
    #[serde(flatten)]
    apply: LastApply,
    #[serde(skip_serializing_if = "Option::is_none")]
    intent: Option<Intent>,
}

/// How far an apply has come.
#[derive(Debug)]
pub(crate) enum ApplyState<'a> {
    Begun(Option<&'a Intent>),
    Finished,
}

impl Cluster {
    /// Records in the cluster that an apply of this plan has started, or has finished. Does nothing without a
    /// leader, because the write would fail.
    pub async fn note(
        &self,
        holder: &str,
        plan_id: &str,
        seen: &Observation,
        finished: bool,
    ) -> Result<(), Finding> {
        let last = seen.last_apply.as_ref();
        let is_begun = last.is_some_and(|last| !last.finished && last.plan_id.as_str() == plan_id);
        if is_begun != finished || seen.leader.is_none() {
            return Ok(());
        }
        let state = if finished { ApplyState::Finished } else { ApplyState::Begun(None) };
        self.record_apply(holder, plan_id, seen, state).await
    }

    /// Writes the record, and overwrites any earlier one.
    pub(crate) async fn record_apply(
        &self,
        holder: &str,
        plan_id: &str,
        seen: &Observation,
        state: ApplyState<'_>,
    ) -> Result<(), Finding> {
        let (finished, intent) = match state {
            ApplyState::Begun(intent) => (false, intent.cloned()),
            ApplyState::Finished => (true, None),
        };
        let raft_index = seen.raft_index.unwrap_or_default();
        let apply = LastApply { plan_id: plan_id.into(), by: holder.into(), raft_index, finished };
        // Serializing strings and numbers cannot fail.
        let record = serde_json::to_string(&Record { apply, intent }).unwrap_or_default();
        let put = async |mut client: Client| client.put(KEY, record.clone(), None).await;
        self.ask_any(timeouts::KEY, put).await.map(drop).map_err(|error| unavailable(&error))
    }

    /// The intent of the unfinished apply that an observation has found. An intent in an unknown format is
    /// ignored.
    pub(crate) async fn intent(&self, seen: &Observation) -> Result<Option<Intent>, Finding> {
        if seen.last_apply.as_ref().is_none_or(|last| last.finished) {
            return Ok(None);
        }
        let local = (!seen.standing().has_quorum()).then(|| GetOptions::new().with_serializable());
        let get = async |mut client: Client| client.get(KEY, local.clone()).await;
        let found = self.ask_any(timeouts::KEY, get).await.map_err(|error| {
            Finding::not_yet("E0443", "cannot read the record of the unfinished apply")
                .detail(error_message(&error))
                .help("run the same command again")
        })?;
        let record =
            found.kvs().first().and_then(|key| serde_json::from_slice::<Record>(key.value()).ok());
        // A restored cluster still has the record of the cluster that was backed up, so compare the cluster
        // ids.
        Ok(record
            .and_then(|record| record.intent)
            .filter(|intent| intent.base.cluster_id == seen.cluster_id))
    }
}
