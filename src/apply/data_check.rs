//! When a run compares the members' data: cheaply all along, and by hashes before it gives any up.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::action::Action;
use crate::cluster::member::{Health, MemberId, Role};
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::etcd::Cluster;
use crate::evidence::comparison::Comparison;
use crate::plan::progress::Known;

/// How long a comparison counts while the same processes run in the same roles.
const VALID_FOR: Duration = Duration::from_secs(30);

/// The last comparison of a run.
#[derive(Debug, Default)]
pub(super) struct DataCheck {
    pub result: Comparison,
    compared: BTreeMap<MemberId, Process>,
    ended: Option<Instant>,
    /// Whether hashes are still to be compared.
    is_unverified: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Process {
    role: Role,
    started_at: Option<u64>,
}

impl DataCheck {
    pub(super) fn new(skips_hashes: bool) -> Self {
        Self { is_unverified: !skips_hashes, ..Self::default() }
    }

    /// Compares again if the result is old, or a member has joined, left, restarted or been promoted.
    pub(super) async fn refresh(&mut self, cluster: &Cluster, seen: &Observation) {
        let is_current = self.ended.is_some_and(|ended| ended.elapsed() <= VALID_FOR);
        if is_current && self.compared == processes(seen) {
            return;
        }
        // Revisions alone would not show again what hashes have shown.
        let result = if self.result.groups.is_empty() {
            cluster.compare(seen).await
        } else {
            cluster.verify(seen).await.comparison
        };
        self.keep(result, seen);
    }

    /// Whether the action is the first that removes a healthy member, or wipes one that was.
    pub(super) fn is_due_before(&self, action: &Action, known: &Known<'_>) -> bool {
        let planned =
            || known.plan.base.members.iter().find(|it| known.plan.name(it) == action.member);
        let member = known.member(action).or_else(planned);
        let gives_up = matches!(action.op(), Op::Remove | Op::Wipe { .. });
        self.is_unverified && gives_up && member.is_some_and(|it| it.health == Health::Healthy)
    }

    /// Compares hashes, and says what they show.
    pub(super) async fn verify(&mut self, cluster: &Cluster, seen: &Observation) -> String {
        let verified = cluster.verify(seen).await;
        let verdict = verified.verdict(seen);
        self.keep(verified.comparison, seen);
        self.is_unverified = false;
        verdict
    }

    fn keep(&mut self, result: Comparison, seen: &Observation) {
        (self.result, self.compared, self.ended) = (result, processes(seen), Some(Instant::now()));
    }
}

fn processes(seen: &Observation) -> BTreeMap<MemberId, Process> {
    let healthy = seen.members.iter().filter(|member| member.health == Health::Healthy);
    healthy.map(|it| (it.id, Process { role: it.role, started_at: it.started_at })).collect()
}
