//! The keys that record the calls of the `install` hook. They must outlast any other apply.

use crate::base::finding::{Code, Finding};
use crate::live::backend::{Etcd, Keys};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::installs::{InstallRecord, InstallRecords};

/// The prefix of the keys that record calls of the `install` hook. The host's address follows it.
const PREFIX: &str = "etcdplan/install/";

/// Reads the record of the `install` hook for each host. Records are included even if the member already runs the
/// installed version.
///
/// If an alarm or missing permissions prevent the read, `Err` holds only a warning, so that a repair is not blocked.
/// Without a leader, the result is empty: no hook runs then, and the request would only prolong the outage.
pub(crate) async fn read(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Result<InstallRecords, Finding> {
    if observation.leader.is_none() {
        return Ok(InstallRecords::default());
    }

    let found = etcd.read_keys(Keys::Below(PREFIX), observation.standing().has_quorum()).await;
    let found = found.map_err(|why| {
        let message =
            "it is unknown whether an earlier apply has left a different etcd version on a host";
        Code::InstalledVersionUnknown
            .warning(message)
            .detail(format!("the keys under `{PREFIX}` cannot be read: {why}"))
    })?;

    let records = found.into_iter().filter_map(|(key, value)| {
        Some((key.strip_prefix(PREFIX)?.to_owned(), serde_json::from_slice(&value).ok()?))
    });
    Ok(InstallRecords(records.collect()))
}

/// Records a call of the `install` hook for a host. The error is etcd's message.
pub(crate) async fn write(
    etcd: &impl Etcd,
    host: &str,
    install: InstallRecord,
) -> Result<(), String> {
    // Serializing a version and numbers cannot fail.
    let value = serde_json::to_string(&install).unwrap_or_default();
    etcd.write_key(&format!("{PREFIX}{host}"), &value).await
}

/// Deletes the record of the `install` hook for a host. A failure is ignored, because a leftover record is harmless
/// while its member runs the installed version.
pub(crate) async fn delete(etcd: &impl Etcd, host: &str) {
    let _ = etcd.delete_key(&format!("{PREFIX}{host}")).await;
}
