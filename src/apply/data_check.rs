//! When a run compares the members' data again.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::comparison::Comparison;
use crate::etcd::Cluster;
use crate::member::{Health, MemberId, Role};
use crate::observation::Observation;

/// How long a comparison counts while the same processes run in the same roles.
const VALID_FOR: Duration = Duration::from_secs(30);

/// The last comparison of a run.
#[derive(Debug, Default)]
pub(super) struct DataCheck {
    pub result: Comparison,
    compared: BTreeMap<MemberId, Process>,
    ended: Option<Instant>,
}

#[derive(Debug, PartialEq, Eq)]
struct Process {
    role: Role,
    started_at: Option<u64>,
}

impl DataCheck {
    /// Compares again if the result is old, or a member has joined, left, restarted or been promoted.
    pub(super) async fn refresh(&mut self, cluster: &Cluster, seen: &Observation) {
        let healthy = seen.members.iter().filter(|member| member.health == Health::Healthy);
        let compared = healthy
            .map(|it| (it.id, Process { role: it.role, started_at: it.started_at }))
            .collect();
        if self.compared != compared || self.ended.is_none_or(|ended| ended.elapsed() > VALID_FOR) {
            let result = cluster.compare(seen).await;
            *self = Self { result, compared, ended: Some(Instant::now()) };
        }
    }
}
