//! Plans for a live cluster: fetches the evidence that `planner/plan_or_fetch.rs` asks for, until there is a plan.

use std::time::Duration;

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::json;
use crate::gather::hosts::check_hosts;
use crate::gather::look::{is_no_answer, while_logging_in};
use crate::gather::outage::{self, PlanResult};
use crate::gather::remains::survey;
use crate::gather::{self, TopologyWithHosts, lost_members};
use crate::live::backend::{Etcd, HostOperations};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{MemberSites, ProbeScope};
use crate::model::evidence::recording::Recording;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::model::topology::TopologyFile;
use crate::plan::Plan;
use crate::planner::advice::mark_recovery_hints_unchecked;
use crate::planner::draft::with_finding;
use crate::planner::host_readiness::tls_files;
use crate::planner::host_readiness::verdict::HostCheck;
use crate::planner::plan_or_fetch::{
    Decision, EvidenceFlags, EvidenceKind, Gathered, MissingEvidence,
};
use crate::planner::procedures::certificate_repair;
use crate::planner::repairs;
use crate::planner::request::{DriftMode, PlanRequest, PlanTask};
use crate::planner::situation::Situation;

/// Observes the cluster, fetches whatever else the request needs, and returns its plan with the last check of its
/// hosts.
pub async fn plan_live(
    file: &TopologyFile,
    request: &PlanRequest,
    flags: EvidenceFlags,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
) -> Result<(Plan, HostCheck), Vec<Finding>> {
    let with_hosts = TopologyWithHosts { topology: file, hosts: &*hosts };
    let observing = Box::pin(gather::recording(Some(with_hosts), cluster));
    let observed = if request.reads_hosts(file) {
        while_logging_in(cluster, &*hosts, observing).await
    } else {
        observing.await
    };

    let (recording, silence) = match observed {
        Ok(recording) => (recording, None),
        // Its certificates may be why the cluster cannot be observed.
        Err(why) if is_no_answer(&why) || file.tls.is_some() => {
            let mut recording = without_answer(cluster);
            if let Some(denial) = why.iter().find(|it| it.is(Code::PermissionDenied)) {
                recording.evidence.unread_keys = Some(UnreadKeys::Denied(denial.message.clone()));
            }
            (recording, Some(why))
        }
        Err(why) => return Err(why),
    };

    let (gathered, last_check) = (recording.into(), HostCheck::default());
    let mut planning = Gatherer { file, flags, cluster, hosts, gathered, silence, last_check };
    let made = Box::pin(planning.plan_without_needless_key(request)).await;
    if let Some(sites) = Box::pin(planning.hosts_if_tls_may_block(&made)).await {
        if let Some(jump) = tls_files::jump_to_https(file, &sites).filter(|_| made.is_err()) {
            return Err(jump.into());
        }
        let seen = &planning.gathered.recording;
        if let Some(renewal) = certificate_repair::plan(file, seen, sites, request.allow_outage) {
            let check_of_made = planning.last_check.clone();
            let renewal = Box::pin(planning.with_check(renewal)).await;
            if request.is_plain_change() {
                return Ok((renewal, planning.last_check));
            }
            let (made, hint) =
                (made.map(mark_recovery_hints_unchecked), outage::hint_to_renew(&renewal));
            return Ok((outage::with_first_hint(made, hint)?, check_of_made));
        }
    }

    let plan = Box::pin(planning.with_way_out_of_outage(made, request)).await?;
    Ok((plan, planning.last_check))
}

/// Plans a recovery from the `recording` of its remains, and checks its hosts as `apply` will.
pub async fn plan_recovery(
    file: &TopologyFile,
    recording: Recording,
    request: &PlanRequest,
    flags: EvidenceFlags,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
) -> Result<(Plan, HostCheck), Vec<Finding>> {
    let (silence, last_check) = Default::default();
    let gathered = recording.into();
    let mut planning = Gatherer { file, flags, cluster, hosts, gathered, silence, last_check };
    let plan = Box::pin(planning.plan(request)).await?;
    Ok((plan, planning.last_check))
}

/// Fetches the evidence for the plans of one command.
struct Gatherer<'a, E, H> {
    file: &'a TopologyFile,
    flags: EvidenceFlags,
    cluster: &'a E,
    hosts: &'a mut H,
    gathered: Gathered,
    /// Why the cluster could not be observed, if so.
    silence: Option<Vec<Finding>>,
    last_check: HostCheck,
}

impl<E: Etcd, H: HostOperations> Gatherer<'_, E, H> {
    /// Returns the plan for a request. Fails if no member answers, and the situation has no plan without one.
    async fn plan(&mut self, request: &PlanRequest) -> PlanResult {
        let situation = Situation::of(request, &self.gathered.recording);
        if let Some(why) = self.silence.clone().filter(|why| !is_no_answer(why)) {
            return Err(why);
        }
        if let Some(silence) = self.silence.clone().filter(|_| situation.needs_answer()) {
            let can_start = situation.change().is_some() && self.file.driver.reads_disks();
            return Err(if can_start { outage::suggest_start(silence) } else { silence });
        }

        loop {
            let Self { file, flags, gathered, .. } = &*self;
            match (Decision { file, request, flags: *flags, gathered }).decide() {
                Ok(plan) => return Ok(plan),
                Err(missing) => self.fetch(missing, request).await?,
            }
        }
    }

    /// Like [`plan`](Self::plan), but a renewal that can wait blocks no other change for want of the CA's key.
    async fn plan_without_needless_key(&mut self, request: &PlanRequest) -> PlanResult {
        let whole = self.plan(request).await?;
        if !whole.requires().renews_by_age
            || !whole.findings.iter().any(|it| it.is(Code::CaKeyAbsent))
        {
            return Ok(whole);
        }

        self.gathered.forget_checks();
        let narrower =
            self.plan(&PlanRequest { drift: DriftMode::Report, ..request.clone() }).await?;
        Ok(if narrower.applyable && narrower.needs_run() { narrower } else { whole })
    }

    /// Returns the facts of the hosts if `made` cannot be performed, and the members' certificates may be why.
    async fn hosts_if_tls_may_block(&self, made: &PlanResult) -> Option<MemberSites> {
        let can_run = made.as_ref().is_ok_and(|plan| {
            // A plan without steps restarts nobody, so it cannot replace an expired CA.
            let is_stuck =
                || plan.sites().is_some_and(|it| tls_files::has_expired_ca(self.file, it));
            plan.applyable
                && (!plan.steps.is_empty() || (plan.base.leader.is_some() && !is_stuck()))
        });
        let recording = &self.gathered.recording;
        let is_denied = matches!(recording.evidence.unread_keys, Some(UnreadKeys::Denied(_)));
        if (can_run && !(is_denied && self.file.has_admin())) || self.file.tls.is_none() {
            return None;
        }

        match &recording.evidence.hosts {
            Some(hosts) => Some(hosts.clone()),
            None => gather::host_facts(&*self.hosts, recording, &ProbeScope::Whole).await,
        }
    }

    /// Adds to a plan what the check of its hosts has found.
    async fn with_check(&mut self, plan: Plan) -> Plan {
        let mut findings = self.check_hosts(&plan).await.findings;
        findings.retain(|finding| !finding.is_among(&plan.findings));
        findings.into_iter().fold(plan, with_finding)
    }

    async fn fetch(
        &mut self,
        missing: MissingEvidence,
        request: &PlanRequest,
    ) -> Result<(), Vec<Finding>> {
        let (file, cluster, hosts) = (self.file, self.cluster, &*self.hosts);
        self.gathered.fetched.insert((&missing).into());
        let recording = &mut self.gathered.recording;
        let scope = &request.probe_scope();

        match missing {
            MissingEvidence::Remains => self.fetch_remains(request).await?,
            MissingEvidence::DataOwners => {
                let disks = hosts.inspect_disks(file).await;
                recording.evidence.checks.extend(disks.unchecked(file, &[], "whose data is there"));
                recording.evidence.remains.survey.disks = disks.disks();
            }
            MissingEvidence::Hashes => {
                recording.evidence.data = cluster.verify(&recording.live).await.comparison;
            }
            MissingEvidence::HostFacts => {
                recording.evidence.hosts = gather::host_facts(hosts, recording, scope).await;
            }
            MissingEvidence::Crashes => {
                let facts = gather::host_facts(hosts, recording, scope).await;
                if facts.as_ref().is_some_and(MemberSites::have_crashes) {
                    recording.evidence.hosts = facts;
                    self.gathered.forget_checks();
                }
            }
            MissingEvidence::NewHosts(new_cluster) => {
                let recorded = recording.evidence.recorded_settings();
                (recording.evidence.hosts, recording.evidence.listening) = tokio::join!(
                    hosts.facts(&new_cluster, &recorded, &ProbeScope::Whole),
                    gather::listening(file, &recording.live, cluster)
                );
            }
            MissingEvidence::HostCheck(plan) => {
                self.gathered.host_check = Some(self.check_hosts(&plan).await);
            }
            MissingEvidence::RepairCheck(plan) => {
                self.gathered.repair_check = Some(self.check_hosts(&plan).await);
            }
        }
        Ok(())
    }

    /// Inspects the disks and asks the surviving members. Fails if no member answers and no disk has data.
    async fn fetch_remains(&mut self, request: &PlanRequest) -> Result<(), Vec<Finding>> {
        let (file, cluster, hosts) = (self.file, self.cluster, &*self.hosts);
        let recording = &mut self.gathered.recording;

        // A quorum that comes and goes with a crash loop is an outage too. That must outlast the facts that show it.
        *recording = repairs::with_crash_loops_down(file, recording, request).into_owned();
        // The members' facts were read for a cluster that serves. In an outage, the disks take their place.
        let fetched = &self.gathered.fetched;
        if fetched.contains(&EvidenceKind::HostFacts) || fetched.contains(&EvidenceKind::Crashes) {
            recording.evidence.hosts = None;
        }

        let warn = |unread| recording.evidence.checks.extend(unread);
        let remains = survey(file, RecoveryEvidence::default(), [].into(), cluster, hosts, warn);
        (recording.evidence.remains, _) = Box::pin(remains).await?;

        match &self.silence {
            Some(silence) if recording.evidence.remains.survey.disks().next().is_none() => {
                let unread = self.hint_for_unread_disks(request);
                Err(outage::without_data(silence.clone(), &self.gathered.recording, unread))
            }
            _ => Ok(()),
        }
    }

    async fn check_hosts(&mut self, plan: &Plan) -> HostCheck {
        let mut check = Box::pin(check_hosts(plan, self.hosts)).await;
        if !self.flags.is_for_apply {
            check.leave_keys_to_apply();
        }
        let known = self.gathered.recording.evidence.remains.lost_members.clone();
        let lost = Box::pin(lost_members::search(plan, known, self.cluster, &*self.hosts)).await;
        check.findings.extend(Box::pin(lost_members::refusals(plan, &lost, self.cluster)).await);
        self.last_check.clone_from(&check);
        check
    }

    /// If `made` leaves the cluster down, puts the command that ends the outage before its other hints.
    async fn with_way_out_of_outage(
        &mut self,
        made: PlanResult,
        request: &PlanRequest,
    ) -> PlanResult {
        if !self.flags.is_for_apply {
            let is_refused = made.as_ref().is_ok_and(|plan| !plan.applyable);
            return match self.hint_for_unread_disks(request).filter(|_| is_refused) {
                Some(hint) => outage::with_first_hint(made, hint),
                None => made,
            };
        }

        // That command is advised only if its own plan is accepted.
        let Some(start) = outage::request_to_start(&made, self.file, request) else { return made };
        self.gathered.forget_checks();
        match self.plan(&start).await.ok().and_then(|plan| outage::hint_for_start(&plan)) {
            Some(hint) => outage::with_first_hint(made, hint),
            None => made,
        }
    }

    fn hint_for_unread_disks(&self, request: &PlanRequest) -> Option<Hint> {
        outage::hint_for_unread_disks(&self.gathered.recording, self.file, request)
            .filter(|_| !self.flags.is_for_apply)
    }
}

/// Before upkeep is planned, waits up to `limit` for a running defragmentation to finish.
///
/// A member continues to defragment after its apply is killed, and the plan would treat it as down. Calls `on_wait` if
/// there is such a member.
pub(crate) async fn wait_for_defragmentation(
    request: &PlanRequest,
    limit: Duration,
    cluster: &impl Etcd,
    on_wait: impl FnOnce(),
) {
    if !matches!(request.task, PlanTask::Upkeep(_)) || !cluster.is_defragmenting().await {
        return;
    }

    on_wait();
    let began = cluster.now();
    while cluster.now().saturating_sub(began) < limit && cluster.is_defragmenting().await {
        cluster.sleep(Duration::from_millis(250)).await;
    }
}

/// Returns an empty recording with the current time, for a cluster in which no member answers.
fn without_answer(cluster: &impl Etcd) -> Recording {
    let format_version = json::FORMAT_VERSION.to_owned();
    Observation { format_version, observed_at: cluster.date(), ..Observation::default() }.into()
}
