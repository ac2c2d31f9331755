//! Observes a cluster for a command, and waits out an election or a start.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::base::finding::{Finding, Severity};
use crate::cluster::member::Health;
use crate::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::etcd::Cluster;

/// How long an election may take. A voter waits up to two election timeouts, each 1 s by default and 5 s in
/// deployments tuned for slow disks.
const ELECTION: Duration = Duration::from_secs(12);

/// How long a member may take to start, and the others to connect to it.
pub(super) const START: Duration = Duration::from_secs(3);

/// Observes a cluster for a read-only command. The caller does not retry, so every finding is an error.
pub(super) async fn look(cluster: &Cluster) -> Result<Observation, Vec<Finding>> {
    let as_error = |finding| Finding { severity: Severity::Error, ..finding };
    let live = look_until_settled(cluster, Instant::now()).await;
    live.map_err(|findings| findings.into_iter().map(as_error).collect())
}

/// Repeats the observation, for a limited time, while members are starting, connecting or electing a leader. That time
/// counts from when the command `began`.
pub(super) async fn look_until_settled(
    cluster: &Cluster,
    began: Instant,
) -> Result<Observation, Vec<Finding>> {
    loop {
        let mut look = cluster.look().await;
        if look
            .as_ref()
            .is_err_and(|why| why.iter().any(|finding| finding.severity == Severity::NotYet))
        {
            // Retry once: behind a load balancer, the next connection may reach a responsive member.
            look = cluster.look().await;
        }
        let mut live = look?;
        let (waited, has_quorum) = (began.elapsed(), live.standing().has_quorum());
        // A starting member runs but does not answer yet, or its peers have not connected to it yet.
        let starts = |member: &LiveMember| member.connected || member.health == Health::Isolated;
        let is_starting = waited < START && (!has_quorum || live.members.iter().any(starts));
        let is_electing =
            waited < ELECTION && live.disturbances.contains_key(&Disturbance::Election);
        if !is_starting && !is_electing {
            // If the quorum is still missing after this long, the cause is not an election.
            if !has_quorum {
                live.disturbances.remove(&Disturbance::Election);
            }
            return Ok(live);
        }
        sleep(ELECTION / 40).await;
    }
}
