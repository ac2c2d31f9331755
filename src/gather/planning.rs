//! Plans for a live cluster: gathers the evidence that the request needs, and gives it to the planner.

use std::borrow::Cow;
use std::time::Duration;

use crate::backend::{Etcd, HostOperations};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand, StockHint};
use crate::base::json;
use crate::cluster::member::Health;
use crate::cluster::observation::{LiveMember, Observation};
use crate::evidence::hosts::{HostFacts, MemberSites};
use crate::evidence::recording::Recording;
use crate::evidence::remains::RecoveryEvidence;
use crate::evidence::settings_record::SettingsBase;
use crate::gather::look::is_no_answer;
use crate::gather::remains::survey;
use crate::gather::{self, TopologyWithHosts, outage};
use crate::plan::advice::make_with_advice;
use crate::plan::diff::ChangeKind;
use crate::plan::document::PlanDocument;
use crate::plan::make::make;
use crate::plan::recovery::stopped_members;
use crate::plan::repairs;
use crate::plan::request::{ChangeRequest, PlanRequest, PlanTask};
use crate::topology::{Topology, TopologyFile};

/// The flags that control how much evidence is gathered.
#[derive(Clone, Copy, Debug, Default)]
pub struct EvidenceFlags {
    /// Whether `--check-hosts` asks to read and check the hosts.
    pub checks_hosts: bool,
    /// Whether the plan is about to be applied, in which case the hosts of its steps are checked.
    pub is_for_apply: bool,
    /// Whether `--no-verify` turns off the comparison of hashes.
    pub skips_hashes: bool,
}

impl EvidenceFlags {
    /// Whether all hosts are read before the first plan is made.
    fn reads_hosts(self, request: &PlanRequest) -> bool {
        self.checks_hosts || request.drift.reads_hosts()
    }
}

/// Gathers the evidence that a request needs from the live cluster and its hosts, and makes the plan.
pub async fn plan_live(
    file: &TopologyFile,
    request: &PlanRequest,
    mut flags: EvidenceFlags,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
) -> Result<PlanDocument, Vec<Finding>> {
    let mut made = Box::pin(gather_and_plan(file, request, flags, cluster, hosts)).await;
    if !flags.is_for_apply {
        return made;
    }

    if let Ok(plan) = &made
        && !flags.reads_hosts(request)
        && has_missed_crashes(plan, request, hosts).await
    {
        flags.checks_hosts = true;
        made = Box::pin(gather_and_plan(file, request, flags, cluster, hosts)).await;
    }

    // The command that ends an outage is advised only once its own plan is accepted.
    let Some(start) = outage::request_to_start(&made, file, request) else { return made };
    match Box::pin(gather_and_plan(file, &start, flags, cluster, hosts)).await {
        Ok(plan) if plan.starts_restored_data() => outage::with_first_hint(
            made,
            Hint::ask_doctor("to see how to continue the unfinished restore, or back out of it"),
        ),
        Ok(plan) if plan.applyable && plan.is_recovery() => outage::advise_start(made),
        Ok(_) | Err(_) => made,
    }
}

/// Whether the hosts show crashes that a plan without their facts did not know of.
async fn has_missed_crashes(
    plan: &PlanDocument,
    request: &PlanRequest,
    hosts: &impl HostOperations,
) -> bool {
    let Some(change) = request.change() else { return false };
    // A start during an outage has inspected the hosts for itself.
    let is_start = plan.applyable && plan.is_recovery() && !change.members.restart.is_empty();
    let restarts = plan.changes.iter().any(|change| change.kind == ChangeKind::Restart);
    if is_start || !restarts {
        return false;
    }

    let has_crashes = |sites: &MemberSites| {
        sites.0.iter().any(|site| site.facts().is_ok_and(HostFacts::has_crashed))
    };
    if let Some(sites) = plan.sites() {
        return has_crashes(sites);
    }

    // The hosts of a refused plan were not checked.
    !plan.applyable
        && hosts.facts(&plan.base, &SettingsBase::default()).await.iter().any(has_crashes)
}

/// Gathers the evidence once, and makes a plan from it.
async fn gather_and_plan(
    file: &TopologyFile,
    request: &PlanRequest,
    flags: EvidenceFlags,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
) -> Result<PlanDocument, Vec<Finding>> {
    if request.drift.reads_hosts() && !file.driver.capabilities().probes_hosts {
        let flag = if request.drift.is_sync() { "--sync-settings" } else { "--refresh" };
        return Err(needs_ssh(flag).into());
    }

    let reads_hosts = flags.reads_hosts(request);
    if reads_hosts {
        hosts.log_in_ahead().await;
    }

    let with_hosts = TopologyWithHosts { topology: file, hosts: &*hosts };
    let mut recording = match gather::recording(Some(with_hosts), cluster).await {
        Ok(mut recording) => {
            if stopped_members::asked_for(request, &recording.live).is_some() {
                add_remains(&mut recording, file, cluster, hosts).await?;
            }
            recording
        }
        Err(why) if !is_no_answer(&why) => return Err(why),
        // No member answers. Only a bootstrap, a start and `--destroy` can still be planned.
        Err(silence) => match &request.task {
            PlanTask::Change(change) if change.continues_bootstrap => {
                return Ok(plan_bootstrap(file, request, flags, cluster, hosts).await);
            }
            PlanTask::Change(_) if starts_stopped_cluster(request) => {
                gather_for_start(silence, file, request, flags, cluster, hosts).await?
            }
            PlanTask::Change(_) if file.driver.reads_disks() => {
                return Err(suggest_start(silence));
            }
            PlanTask::Destroy => gather_for_destroy(file, cluster, hosts).await,
            _ => return Err(silence),
        },
    };

    if !flags.skips_hashes
        && request.change().is_some_and(|asked| needs_hashes(asked, &recording.live))
    {
        recording.evidence.data = cluster.verify(&recording.live).await.comparison;
    }

    // In an outage, only a plan knows the members.
    let is_outage =
        !recording.evidence.remains.survey.disks.is_empty() || recording.live.members.is_empty();
    if reads_hosts && !is_outage {
        add_host_facts(&mut recording, file, request, cluster, hosts).await?;
    }

    Ok(Box::pin(plan_or_repair(file, recording, request, flags, hosts)).await)
}

/// Whether the request starts members of a cluster in which none answers.
fn starts_stopped_cluster(request: &PlanRequest) -> bool {
    stopped_members::asked_for(request, &Observation::default()).is_some()
}

/// Gathers the evidence for `--restart` when no member answers. Fails with `silence` if no data is found on any disk.
async fn gather_for_start(
    silence: Vec<Finding>,
    file: &TopologyFile,
    request: &PlanRequest,
    flags: EvidenceFlags,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> Result<Recording, Vec<Finding>> {
    let mut recording = without_answer(cluster);
    add_remains(&mut recording, file, cluster, hosts).await?;
    let has_data = recording.evidence.remains.survey.disks().next().is_some();
    if has_data {
        return Ok(recording);
    }

    // Without any data, the silence itself is the likelier problem.
    if !flags.is_for_apply
        && let Some(hint) = outage::hint_for_unread_disks(&recording, file, request)
    {
        let findings = [silence, recording.evidence.checks].concat();
        return Err(outage::findings_with_first_hint(findings, hint));
    }

    let help =
        "if the members are on other hosts, write them into the file until the cluster is back";
    Err([before_recovery(silence, &Hint::new(help)), recording.evidence.checks].concat())
}

/// Adds the hint to start all members, in case they are only stopped.
fn suggest_start(silence: Vec<Finding>) -> Vec<Finding> {
    let help = Hint::when("if its members are only stopped")
        .say("start them first")
        .run(HintSubcommand::Apply.with([HintFlag::RESTART_ALL]));
    before_recovery(silence, &help)
}

/// Gathers the evidence for `--destroy` when no member answers: whose data is on the disks.
async fn gather_for_destroy(
    topology: &Topology,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> Recording {
    let disks = hosts.inspect_disks(topology).await;
    let mut recording = without_answer(cluster);
    recording.evidence.checks.extend(disks.unchecked(topology, &[], "whose data is there"));
    recording.evidence.remains.survey.disks = disks.disks();
    recording
}

/// Adds the facts of all hosts. If they reveal an outage in which the request starts members, adds the evidence for
/// that start instead.
async fn add_host_facts(
    recording: &mut Recording,
    file: &TopologyFile,
    request: &PlanRequest,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> Result<(), Vec<Finding>> {
    recording.evidence.hosts = gather::host_facts(hosts, recording).await;

    // A quorum that comes and goes with a crash loop is an outage too.
    if let Cow::Owned(down) = repairs::with_crash_loops_down(file, recording, request)
        && stopped_members::asked_for(request, &down.live).is_some()
    {
        *recording = down;
        recording.evidence.hosts = None;
        add_remains(recording, file, cluster, hosts).await?;
    }
    Ok(())
}

/// Makes and checks the plan for the whole request. If that is refused, tries the request's repairs alone.
async fn plan_or_repair(
    file: &TopologyFile,
    recording: Recording,
    request: &PlanRequest,
    flags: EvidenceFlags,
    hosts: &mut impl HostOperations,
) -> PlanDocument {
    let plan = plan_and_check(file, recording.clone(), request, flags, hosts).await;
    if plan.applyable {
        return plan;
    }

    if !flags.is_for_apply
        && let Some(hint) = outage::hint_for_unread_disks(&recording, file, request)
    {
        return plan.with_way_to_quorum(hint);
    }

    // The checks may have refused a host that the repair alone does not need.
    if let Some(repair) = repairs::only_repairs(file, &plan.base, request)
        && plan.steps.len() > 1
    {
        let repair = plan_and_check(file, recording, &repair, flags, hosts).await;
        if repair.applyable {
            return repair;
        }
    }

    plan
}

/// Makes a plan. If the flags ask for it, checks the hosts of its steps and plans again with the results.
///
/// The check also tells the `ssh` driver which settings the run may write.
async fn plan_and_check(
    file: &TopologyFile,
    mut recording: Recording,
    request: &PlanRequest,
    flags: EvidenceFlags,
    hosts: &mut impl HostOperations,
) -> PlanDocument {
    let plan = make_with_advice(file, &recording, request);
    let lacks_probes = flags.checks_hosts && !file.driver.capabilities().probes_hosts;
    let has_checks = plan.needs_run() || lacks_probes;
    let wants_checks = flags.reads_hosts(request) || flags.is_for_apply;
    if !plan.applyable || !has_checks || !wants_checks {
        return plan;
    }

    add_checks(&mut recording, &plan, hosts).await;
    if lacks_probes {
        let message = "settings, free space, ports and certificates were not checked: that needs the `ssh` driver";
        recording.evidence.checks.push(Code::HostNotChecked.warning(message));
    }
    make_with_advice(file, &recording, request)
}

/// Checks the hosts of a preliminary `plan`, and adds the results to `recording` as evidence for the final plan.
async fn add_checks(
    recording: &mut Recording,
    plan: &PlanDocument,
    hosts: &mut impl HostOperations,
) {
    let (Ok(findings) | Err(findings)) = hosts.check(&plan.left_to_check(recording)).await;
    recording.evidence.checks.extend(findings);
    if let Some(checked) = hosts.checked() {
        recording.evidence.hosts = Some(checked.sites);
    }
}

/// Inserts `hint` before the advice to recover, so that the least destructive remedy comes first. A finding without
/// that advice, as when members are known to run, is unchanged.
fn before_recovery(mut silence: Vec<Finding>, hint: &Hint) -> Vec<Finding> {
    for finding in &mut silence {
        if finding.withdraw(StockHint::Recover) {
            finding.help.extend([hint.clone().unchecked().into(), StockHint::Recover.into()]);
        }
    }
    silence
}

/// Inspects the disks and asks the surviving members, as `recover` does, and adds the results to `recording`.
async fn add_remains(
    recording: &mut Recording,
    topology: &Topology,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> Result<(), Vec<Finding>> {
    let warn = |unread| recording.evidence.checks.extend(unread);
    recording.evidence.remains =
        Box::pin(survey(topology, RecoveryEvidence::default(), [].into(), cluster, hosts, warn))
            .await?;
    Ok(())
}

/// The refusal of a flag that needs the facts of the hosts.
pub(crate) fn needs_ssh(flag: &str) -> Finding {
    Code::SshDriverRequired
        .refusal(format!("`{flag}` needs the `ssh` driver"))
        .help("write `driver: { kind: ssh }` into the file")
        .help(
            Hint::when("to give every member the file's settings with this driver")
                .run(HintFlag::RESTART_ALL),
        )
}

/// Before upkeep is planned, waits up to `limit` for a running defragmentation to finish.
///
/// A member continues to defragment after its apply is killed, and the plan would treat it as down. Calls `on_wait` if
/// there is such a member.
pub async fn wait_for_defragmentation(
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

/// Plans `--bootstrap` when no member answers. A preliminary plan supplies the first member, which the host checks
/// need.
async fn plan_bootstrap(
    file: &TopologyFile,
    request: &PlanRequest,
    flags: EvidenceFlags,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
) -> PlanDocument {
    let request = &request.for_other_task(PlanTask::Bootstrap);
    let mut recording = without_answer(cluster);
    let plan = make(file, &recording, request);
    if !plan.applyable {
        return plan;
    }

    let recorded = recording.evidence.recorded_settings();
    (recording.evidence.hosts, recording.evidence.listening) = tokio::join!(
        hosts.facts(&plan.base, &recorded),
        gather::listening(file, &recording.live, cluster)
    );

    if recording.evidence.hosts.is_none() {
        add_checks(&mut recording, &plan, hosts).await;
    } else if flags.is_for_apply {
        let plan_with_facts = make(file, &recording, request);
        add_checks(&mut recording, &plan_with_facts, hosts).await;
    }

    make(file, &recording, request)
}

/// Whether a plan needs the members' hashes. A run that finds a difference by hashes advises `--trust` and
/// `--replace`, so a plan with these flags must find that difference too.
fn needs_hashes(asked: &ChangeRequest, live: &Observation) -> bool {
    let is_replaced = |member: &LiveMember| {
        member.health == Health::Healthy && asked.members.replace.contains(&*member.to_string())
    };
    asked.trust.is_some() || live.members.iter().any(is_replaced)
}

/// Returns an empty recording with the current time, for a cluster in which no member answers.
fn without_answer(cluster: &impl Etcd) -> Recording {
    let format_version = json::FORMAT_VERSION.to_owned();
    Observation { format_version, observed_at: cluster.date(), ..Observation::default() }.into()
}
