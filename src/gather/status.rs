//! Gathers what `status` reports.

use std::time::Duration;

use crate::base::finding::Finding;
use crate::diagnosis::{members_differ, rejected_writes};
use crate::gather::look::{explain_silence, look};
use crate::live::backend::Etcd;
use crate::live::backend::records::{installs, last_apply};
use crate::model::cluster::observation::Observation;
use crate::model::topology::Topology;
use crate::report::ClusterStatus;

/// Observes the cluster, and returns its status with all problems found. `verifies` also compares the members' hashes.
pub async fn examine(
    cluster: &impl Etcd,
    file: Option<&Topology>,
    verifies: bool,
) -> Result<ClusterStatus, Vec<Finding>> {
    let began = cluster.now();
    let live = match look(cluster).await {
        Ok(live) => live,
        Err(why) => return Err(explain_silence(why, file, cluster).await),
    };
    Ok(assess(cluster, &live, cluster.now().saturating_sub(began), file, verifies).await)
}

/// Builds the status of an observed cluster: checks its certificates, compares its data, and reads etcdplan's keys.
/// `took` is how long the observation took.
pub(crate) async fn assess(
    cluster: &impl Etcd,
    live: &Observation,
    took: Duration,
    file: Option<&Topology>,
    verifies: bool,
) -> ClusterStatus {
    let named = file.map(|file| &file.cluster);
    let name = named.map(|named| named.name.as_str());
    let mut status = ClusterStatus::new(live.clone(), name).with_databases(cluster.databases());
    status.broken_links = cluster.broken_links();
    status.findings.splice(0..0, named.and_then(|named| named.check_id(live).err()));

    let certificates = cluster.certificates(live, file, took);
    let compared = async {
        if verifies {
            status.verified(cluster.verify(live).await)
        } else {
            status.compared(cluster.compare(live).await)
        }
    };
    let (certificates, installs, record, mut status) = tokio::join!(
        certificates,
        installs::read(cluster, live),
        last_apply::read(cluster, live),
        compared,
    );

    status.intent = record.unfinished(live).cloned();
    status.warnings.extend(rejected_writes(live, &record.suspects(live)));
    status.warnings.extend(record.unread.and_then(|unread| unread.warning()));
    status.last_outcome = record.outcome;
    // Most clusters have no `install` hook, so only a plan with that hook warns of records that cannot be read.
    status.warnings.extend(installs.unwrap_or_default().unproven(live).warnings(&live.members));
    status.warnings.extend(file.and_then(|file| members_differ(file, live)));
    status.with_certificates(certificates).with_clients(file)
}
