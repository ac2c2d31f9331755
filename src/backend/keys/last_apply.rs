//! The permanent key that records the last apply, and its intent until it has finished.

use serde::{Deserialize, Serialize};

use crate::backend::{Etcd, Keys};
use crate::base::finding::Finding;
use crate::cluster::observation::{LastApply, Observation};
use crate::etcd::key_unavailable;
use crate::evidence::intent::{Intent, LAST_APPLY_KEY};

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

/// Writes the record, and overwrites any earlier one.
pub(crate) async fn write(
    etcd: &impl Etcd,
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
    etcd.write_key(LAST_APPLY_KEY, &record).await.map_err(key_unavailable)
}

/// The intent of the unfinished apply that an observation has found. An intent in an unknown format is ignored.
pub(crate) async fn intent(
    etcd: &impl Etcd,
    seen: &Observation,
) -> Result<Option<Intent>, Finding> {
    if seen.last_apply.as_ref().is_none_or(|last| last.finished) {
        return Ok(None);
    }
    let found = etcd.read_keys(Keys::One(LAST_APPLY_KEY), seen.standing().has_quorum()).await;
    let found = found.map_err(|message| {
        Finding::not_yet("E0443", "cannot read the record of the unfinished apply")
            .detail(message)
            .help("run the same command again")
    })?;
    let record = found.values().find_map(|value| serde_json::from_slice::<Record>(value).ok());
    // A restored cluster still has the record of the cluster that was backed up, so compare the cluster ids.
    Ok(record
        .and_then(|record| record.intent)
        .filter(|intent| intent.base.cluster_id == seen.cluster_id))
}
