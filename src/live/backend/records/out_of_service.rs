//! The keys that name the members for which the `afterStart` hook has yet to run.
//!
//! They are separate from the record of the last apply, because they must outlast any other apply.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::live::backend::records::deferred::{self, DeferredWrites};
use crate::live::backend::{Etcd, Keys};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::Observation;

/// The prefix of the keys that mark members as out of service. Each key ends with a member's id, and its value names
/// the run that wrote it.
const PREFIX: &str = "etcdplan/out-of-service/";

/// Returns the members that are out of service, including deferred records.
///
/// A read error, as from an alarm or missing permissions, is ignored: it must not block a repair, and a later apply
/// still finds the keys.
pub(crate) async fn read(etcd: &impl Etcd, observation: &Observation) -> BTreeSet<MemberId> {
    let found = etcd.read_keys(Keys::Below(PREFIX), observation.standing().has_quorum()).await;
    let (found, waiting) = (found.unwrap_or_default(), DeferredWrites::load(etcd, observation));
    let keys = found.keys().map(String::as_str).chain(waiting.keys());
    keys.filter_map(|key| key.strip_prefix(PREFIX)?.parse().ok()).collect()
}

/// Records a member as out of service. The error is etcd's message.
pub(crate) async fn write(etcd: &impl Etcd, member: MemberId) -> Result<(), String> {
    etcd.write_key(&format!("{PREFIX}{member}"), &etcd.holder()).await
}

/// Records a member as out of service on this machine, for when the cluster rejects the write.
pub(crate) fn defer(
    etcd: &impl Etcd,
    observation: &Observation,
    member: MemberId,
) -> Result<(), Finding> {
    deferred::add(etcd, observation, &format!("{PREFIX}{member}"), etcd.holder(), None)
}

/// Deletes a member's out-of-service record, on this machine and in the cluster. If this fails, the next apply runs
/// `afterStart` once more, which hooks must allow.
pub(crate) async fn delete(etcd: &impl Etcd, observation: &Observation, member: MemberId) {
    let key = format!("{PREFIX}{member}");
    deferred::remove(etcd, observation, &key);
    let _ = etcd.delete_key(&key).await;
}
