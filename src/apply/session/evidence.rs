//! The evidence that each observation of a run carries, and when it is gathered again. The safety rules judge it.
//!
//! Hashes are compared only before some steps, as a preparation: `plan/preparation.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::apply::MAX_AGE;
use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::version::Version;
use crate::live::backend::{Backend, Clock as _, Etcd as _};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId, Role};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::certificates::Certificates;
use crate::model::evidence::comparison::Comparison;
use crate::model::evidence::features::Features;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::planner::progress::Progress;

/// How long a comparison of the data stays valid while the same processes run in the same roles.
const COMPARISON_LASTS: Duration = Duration::from_secs(30);

/// The evidence that is too costly to gather at every observation.
#[derive(Debug, Default)]
pub(super) struct GatheredEvidence {
    data: Option<ExpiringEvidence<Comparison>>,
    for_start: Option<ExpiringEvidence<StartEvidence>>,
}

/// The evidence that the safety rules need before a step starts a member.
#[derive(Debug)]
struct StartEvidence {
    action: Action,
    certificates: Certificates,
    features: Features,
}

/// Which evidence must be gathered before an action starts a member.
#[derive(Debug)]
pub(super) struct StartEvidenceRequest {
    action: Action,
    needs_certificates: bool,
    upgrade: Option<Version>,
}

/// Cached evidence that expires after a while, or as soon as a member restarts, is promoted, or joins or leaves the set
/// of healthy members.
#[derive(Debug)]
struct ExpiringEvidence<T> {
    value: T,
    gathered_at: Duration,
    processes: BTreeMap<MemberId, ProcessFingerprint>,
}

#[derive(Debug, PartialEq, Eq)]
struct ProcessFingerprint {
    role: Role,
    started_at: Option<u64>,
}

impl GatheredEvidence {
    pub(super) fn comparison(&self) -> Comparison {
        self.data.as_ref().map_or_default(|data| data.value.clone())
    }

    fn features(&self) -> Features {
        self.for_start.as_ref().map_or_default(|start| start.value.features)
    }

    /// Returns which evidence must still be gathered for an action. Certificates may have expired, and clients may have
    /// written v2 keys, since the plan was made.
    pub(super) fn open_questions(
        &self,
        progress: &Progress<'_>,
        action: &Action,
    ) -> Option<StartEvidenceRequest> {
        if self.for_start.as_ref().is_some_and(|start| start.value.action == *action) {
            return None;
        }

        let needs_certificates =
            action.op().restarts() && progress.last_observation.has_tls_peers();
        let mut versions =
            progress.last_observation.members.iter().filter_map(|member| member.version);
        let started = action.op().started_version(progress.plan.topology.cluster.version);
        let upgrade = started.filter(|to| versions.any(|from| from.is_minor_before(*to)));
        if !needs_certificates && upgrade.is_none() {
            return None;
        }
        Some(StartEvidenceRequest { action: action.clone(), needs_certificates, upgrade })
    }

    /// Discards the evidence for a start. An action may change certificates and versions without a new start time that
    /// would show it.
    pub(super) fn forget_start(&mut self) {
        self.for_start = None;
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Keeps the comparison of the data current, and drops the evidence for a start once it is outdated.
    pub(super) async fn refresh_evidence(&mut self) {
        if !self.sees_ending_cluster() {
            self.compare_data().await;
        }

        let observation = &self.progress.last_observation;
        let now = self.etcd.now();
        self.auxiliary
            .evidence
            .for_start
            .take_if(|start| !start.is_current(MAX_AGE, observation, now));
    }

    /// The last observation with its evidence.
    pub(super) fn recording(&self) -> Recording {
        let for_start = self.auxiliary.evidence.for_start.as_ref();
        let evidence = Evidence {
            data: self.auxiliary.evidence.comparison(),
            databases: self.etcd.databases(),
            broken_links: self.etcd.broken_links(),
            certificates: for_start.map_or_default(|start| start.value.certificates.clone()),
            features: self.auxiliary.evidence.features(),
            installs: self.auxiliary.installs.records.unproven(&self.progress.last_observation),
            quotas_on_hosts: self.checked.quotas.clone(),
            suspects: self.suspects(),
            ..Evidence::default()
        };
        Recording { live: self.progress.last_observation.clone(), evidence }
    }

    /// Compares the members' data again if the last comparison has expired, and shows any new reason why the comparison
    /// is incomplete.
    async fn compare_data(&mut self) {
        let cluster = &self.etcd;
        let observation = &self.progress.last_observation;
        let data = self.auxiliary.evidence.data.as_ref();
        if data.is_some_and(|data| data.is_current(COMPARISON_LASTS, observation, cluster.now())) {
            return;
        }

        let before = self.auxiliary.evidence.comparison();
        // A difference that only the hashes revealed would be missed by a comparison of revisions.
        let now = if before.groups.is_empty() {
            cluster.compare(observation).await
        } else {
            cluster.verify(observation).await.comparison
        };

        // Keep a known divergence: the diverged member may only have missed this comparison.
        if now.groups.is_empty() && self.plan.unplanned_divergence(&before).is_some() {
            return self.keep_comparison(before);
        }

        for why in now.unchecked.iter().filter(|why| !before.unchecked.contains(why)) {
            self.show(format!("the members' data was not compared in full: {}", why.as_str()));
        }
        self.keep_comparison(now);
    }

    pub(super) fn keep_comparison(&mut self, data: Comparison) {
        self.auxiliary.evidence.data =
            Some(ExpiringEvidence::new(data, &self.progress.last_observation, self.etcd.now()));
    }

    pub(super) async fn gather_for_start(&mut self, questions: StartEvidenceRequest) {
        let cluster = &self.etcd;
        let observation = &self.progress.last_observation;

        let mut certificates = Certificates::default();
        let mut features = Features::default();
        if questions.needs_certificates {
            certificates = cluster.fresh_certificates(observation, &self.plan.topology).await;
        }
        if let Some(version) = questions.upgrade {
            features = cluster.features(observation, version).await;
        }

        let answers = StartEvidence { action: questions.action, certificates, features };
        self.auxiliary.evidence.for_start =
            Some(ExpiringEvidence::new(answers, observation, cluster.now()));
    }
}

impl<T> ExpiringEvidence<T> {
    fn new(value: T, observation: &Observation, now: Duration) -> Self {
        Self { value, gathered_at: now, processes: processes(observation) }
    }

    fn is_current(&self, lasts: Duration, observation: &Observation, now: Duration) -> bool {
        now.saturating_sub(self.gathered_at) <= lasts && self.processes == processes(observation)
    }
}

fn processes(observation: &Observation) -> BTreeMap<MemberId, ProcessFingerprint> {
    let healthy = observation.members.iter().filter(|member| member.health == Health::Healthy);
    healthy
        .map(|member| {
            (member.id, ProcessFingerprint { role: member.role, started_at: member.started_at })
        })
        .collect()
}
