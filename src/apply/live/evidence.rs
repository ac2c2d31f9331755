//! The evidence that each observation of a run carries, and when it is gathered again. The rule book judges it.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::apply::live::{Live, Operator};
use crate::apply::{Event, MAX_AGE};
use crate::cluster::member::{Health, MemberId, Role};
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::Observation;
use crate::evidence::certificates::Certificates;
use crate::evidence::comparison::Comparison;
use crate::evidence::features::Features;
use crate::evidence::recording::{Evidence, Recording};
use crate::plan::Step;

/// How long a comparison of the data stays valid while the same processes run in the same roles.
const COMPARISON_LASTS: Duration = Duration::from_secs(30);

/// The evidence that is too costly to gather at every observation.
#[derive(Debug, Default)]
pub(super) struct GatheredEvidence {
    data: Option<Dated<Comparison>>,
    for_start: Option<Dated<StartEvidence>>,
}

/// What the rule book needs before a step starts a member.
#[derive(Debug)]
struct StartEvidence {
    /// The number of that step.
    step: usize,
    certificates: Certificates,
    features: Features,
}

/// Evidence is valid for a limited time, and only until a member joins, leaves, restarts or is promoted.
#[derive(Debug)]
struct Dated<T> {
    value: T,
    gathered_at: Instant,
    processes: BTreeMap<MemberId, Process>,
}

#[derive(Debug, PartialEq, Eq)]
struct Process {
    role: Role,
    started_at: Option<u64>,
}

impl GatheredEvidence {
    pub(super) fn comparison(&self) -> Comparison {
        self.data.as_ref().map(|data| data.value.clone()).unwrap_or_default()
    }

    pub(super) fn features(&self) -> Features {
        self.for_start.as_ref().map(|start| start.value.features).unwrap_or_default()
    }

    pub(super) fn set_comparison(&mut self, comparison: Comparison, seen: &Observation) {
        self.data = Some(Dated::new(comparison, seen));
    }
}

impl<O: Operator + Send> Live<'_, O> {
    /// Refreshes the evidence that is outdated.
    pub(super) async fn gather_evidence(&mut self, cluster: &ClusterModel) {
        if !self.sees_rolled_back_cluster() {
            self.compare_data().await;
        }
        let plan = self.plan;
        let next = plan.position(cluster).and_then(|done| plan.steps.get(done));
        match next.filter(|step| step.op().starts() && !self.progress.done.contains(&step.action)) {
            Some(step) => Box::pin(self.gather_for_start(step)).await,
            None => self.evidence.for_start = None,
        }
    }

    /// The last observation with its evidence.
    pub(super) fn recording(&self) -> Recording {
        let for_start = self.evidence.for_start.as_ref();
        let evidence = Evidence {
            data: self.evidence.comparison(),
            databases: self.access.cluster.databases(),
            certificates: for_start
                .map(|start| start.value.certificates.clone())
                .unwrap_or_default(),
            features: self.evidence.features(),
            ..Evidence::default()
        };
        Recording { live: self.progress.seen.clone(), evidence }
    }

    /// Keeps the comparison of the members' data current, and says once what it could not check.
    async fn compare_data(&mut self) {
        let (cluster, seen) = (&self.access.cluster, &self.progress.seen);
        if self.evidence.data.as_ref().is_some_and(|data| data.is_current(COMPARISON_LASTS, seen)) {
            return;
        }
        let before = self.evidence.comparison();
        // A difference that only the hashes revealed would be missed by a comparison of revisions.
        let now = if before.groups.is_empty() {
            cluster.compare(seen).await
        } else {
            cluster.verify(seen).await.comparison
        };
        if let (None, Some(limit)) = (before.limit(), now.limit()) {
            self.operator.show(Event::Output(&limit));
        }
        for why in now.unchecked.iter().filter(|why| !before.unchecked.contains(why)) {
            let line = format!("the members' data was not compared in full: {}", why.as_str());
            self.operator.show(Event::Output(&line.into()));
        }
        self.evidence.set_comparison(now, seen);
    }

    /// Certificates may have expired, and clients may have written v2 keys, since the plan was made.
    async fn gather_for_start(&mut self, step: &Step) {
        let (topology, cluster, seen) =
            (&self.plan.topology, &self.access.cluster, &self.progress.seen);
        let is_current = |last: &Dated<StartEvidence>| {
            last.value.step == step.id && last.is_current(MAX_AGE, seen)
        };
        if self.evidence.for_start.as_ref().is_some_and(is_current) {
            return;
        }
        let (mut certificates, mut features) = Default::default();
        if step.op().restarts() && seen.has_tls_peers() {
            certificates = cluster.fresh_certificates(seen, topology).await;
        }
        if let Some(version) = step.op().started_version(topology.cluster.version) {
            features = cluster.features(seen, version).await;
        }
        self.evidence.for_start =
            Some(Dated::new(StartEvidence { step: step.id, certificates, features }, seen));
    }
}

impl<T> Dated<T> {
    fn new(value: T, seen: &Observation) -> Self {
        Self { value, gathered_at: Instant::now(), processes: processes(seen) }
    }

    fn is_current(&self, lasts: Duration, seen: &Observation) -> bool {
        self.gathered_at.elapsed() <= lasts && self.processes == processes(seen)
    }
}

fn processes(seen: &Observation) -> BTreeMap<MemberId, Process> {
    let healthy = seen.members.iter().filter(|member| member.health == Health::Healthy);
    healthy
        .map(|member| (member.id, Process { role: member.role, started_at: member.started_at }))
        .collect()
}
