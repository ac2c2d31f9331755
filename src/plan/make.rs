//! Turns a topology file and evidence into a plan. Every kind of plan is made here.
//!
//! `gather.rs` collects the evidence into a [`Recording`]. From there on nothing does I/O or reads a clock, so
//! the same inputs give the same plan, byte for byte. Each stage adds to a [`PlanDraft`], which is sealed once.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::cluster::member::Name;
use crate::evidence::installs::InstallRecords;
use crate::evidence::recording::Recording;
use crate::evidence::unread_keys::UnreadKeys;
use crate::plan::change::ImplicitRestarts;
use crate::plan::diff::Requests;
use crate::plan::document::PlanDocument;
use crate::plan::draft::{PlanDraft, ProposedSteps};
use crate::plan::host_settings::sync::{HostComparison, begun_restarts};
use crate::plan::host_settings::{recorded, reverts};
use crate::plan::progress::interrupted_move;
use crate::plan::progress::interrupted_or_new_plan::{self, Resumption};
use crate::plan::purpose::PlanPurpose;
use crate::plan::recovery::{RecoveryMethod, stopped_members};
use crate::plan::request::{PlanRequest, PlanTask};
use crate::plan::{
    api_servers, bootstrap, change, cluster_identity, defragment_and_compact, destroy, divergence,
    failed_joins, hooks, install_hook, kubespray, less_tls, preflight, recovery, repairs,
    restart_outage, upgrade, warnings,
};
use crate::topology::{Hook, TopologyFile};

/// Makes a plan. If no safe plan exists, its findings say why.
pub fn make(file: &TopologyFile, recording: &Recording, request: &PlanRequest) -> PlanDocument {
    let plan = make_with_drift(file, recording, request);
    if plan.applyable {
        return plan;
    }

    // Settings that the other members cannot get now must not keep a member down.
    let Some(repair) = repairs::only_repairs(file, &recording.live, request) else {
        return plan;
    };
    let repair = make_with_drift(file, recording, &repair);
    if repair.applyable { repair } else { plan }
}

/// Makes a plan that corrects as much drift as it can.
fn make_with_drift(
    file: &TopologyFile,
    recording: &Recording,
    request: &PlanRequest,
) -> PlanDocument {
    let record = recorded::record(file, recording, request).unwrap_or_default();
    let sync = HostComparison::new(file, recording, &record, request);

    // Resuming must not restart more members than the interrupted apply would have.
    if let Some(members) = begun_restarts(file, recording)
        && let Some(plan) = make_with_drift_on(members, file, recording, request, &sync)
    {
        return plan;
    }

    let plan = make_with(file, recording, request, &sync);
    if plan.applyable {
        return plan;
    }

    // Drift must not block an unrelated change, so retry without the extra restarts.
    make_with_drift_on(BTreeSet::new(), file, recording, request, &sync).unwrap_or(plan)
}

/// Makes a plan that corrects drift only on `members`, and on the members that it restarts anyway.
///
/// Returns `None` if that leaves no restart out, or if the plan is refused or has nothing to do.
fn make_with_drift_on(
    mut members: BTreeSet<Name>,
    file: &TopologyFile,
    recording: &Recording,
    request: &PlanRequest,
    sync: &HostComparison,
) -> Option<PlanDocument> {
    let selected = sync.only(&members)?;
    let mut plan = make_with(file, recording, request, &selected);

    // A restart corrects drift whatever its reason, so the plan and its id must cover that.
    let restarts = plan.steps.iter().filter(|step| step.op().restarts());
    members.extend(restarts.map(|step| step.action.member.clone()));
    let widened = sync.only(&members)?;
    if widened.restarts != selected.restarts {
        plan = make_with(file, recording, request, &widened);
    }

    (plan.applyable && plan.needs_run()).then_some(plan)
}

/// Makes one complete plan, which corrects the drift that `sync` selects.
fn make_with(
    file: &TopologyFile,
    recording: &Recording,
    request: &PlanRequest,
    sync: &HostComparison,
) -> PlanDocument {
    let may_stop_writes = restart_outage::is_allowed(file, recording, request);
    let Resumption { mut draft, notice } =
        interrupted_or_new_plan::interrupted_or_new(recording, request, |recording, adapted| {
            let mut draft = PlanDraft::new(file, &recording.live, adapted);
            draft.requires.restart_outage = may_stop_writes;
            let stopped = stopped_members::asked_for(request, &recording.live);
            if let Err(refusals) = find_steps(&mut draft, recording, file, adapted, stopped, sync) {
                draft.refuse(refusals);
            }
            draft
        });
    reverts::decide_in_outage(&mut draft, recording, file);

    // The plan's id covers the order of its findings, and so the order of these phases.
    warn(&mut draft, recording);
    add_requirements(&mut draft, recording, file);
    add_notices(&mut draft, recording, file, request, notice);
    check_steps_and_hosts(&mut draft, recording, request, sync);
    draft.seal()
}

/// Runs the planning stages that decide the steps, and sets the steps in the draft.
///
/// A refusal in any of them leaves the plan without steps. `stopped` has the members to start if there is no quorum.
fn find_steps(
    draft: &mut PlanDraft,
    recording: &Recording,
    file: &TopologyFile,
    request: &PlanRequest,
    stopped: Option<&Requests>,
    sync: &HostComparison,
) -> Result<(), Vec<Finding>> {
    recorded::add_record(draft, recording, file, request);
    if let Some(asked) = stopped {
        let reverted = repairs::reverted(draft, recording, file);
        return stopped_members::plan(draft, &recording.evidence.remains, asked, &reverted);
    }

    // `--destroy` copies and deletes no data, so it need not know which member's data is right.
    if !matches!(request.task, PlanTask::Destroy) {
        divergence::choose_trusted_data(draft, &recording.evidence.data, request)?;
    }
    cluster_identity::check(draft, &request.task)?;

    let mut drifted = recorded::drifted(draft, recording, file, request, sync)?;
    let ProposedSteps { purpose, steps, warnings } = match &request.task {
        PlanTask::Change(asked) => {
            let has_hook = file.hooks.program(Hook::Install).is_some();
            let none = InstallRecords::default();
            let untried = if has_hook { &recording.evidence.installs } else { &none };
            if asked.only_repairs {
                draft.add(repairs::postponed(&(&drifted - &asked.members.restart)));
                drifted.clear();
            }
            let first = &repairs::first_to_restart(file, recording, request);
            change::propose(
                draft,
                recording,
                asked,
                ImplicitRestarts { drifted: &drifted, untried, first },
            )?
        }
        PlanTask::Upkeep(asked) => {
            defragment_and_compact::propose(draft, &recording.evidence, asked)?
        }
        PlanTask::Bootstrap => bootstrap::propose(draft)?,
        PlanTask::Destroy => destroy::propose(draft, &recording.evidence.remains.survey.disks)?,
        PlanTask::Recover { in_place } => recovery::propose(
            draft,
            &recording.evidence.remains,
            RecoveryMethod::Any { in_place: *in_place },
        )?,
    };

    cluster_identity::check_changes(draft, &request.task)?;
    draft.set_steps(purpose, steps)?;
    draft.add(cluster_identity::warning(draft, &request.task));
    draft.add(warnings);
    draft.add(divergence::warning(draft));
    Ok(())
}

fn warn(draft: &mut PlanDraft, recording: &Recording) {
    draft.warn(warnings::of_plan(draft, recording.evidence.hosts.is_some()));
    draft.warn(less_tls::in_file(
        draft,
        &recording.evidence.settings,
        recording.evidence.hosts.as_ref(),
    ));
    draft.add(reverts::tls_warning(draft));
    draft.add(interrupted_move::check_is_not_moved_twice(draft, recording));
    interrupted_move::offer_to_continue(&mut draft.plan.findings, recording);
}

/// Records what `apply` must do besides the steps: remove failed joins, run hooks, and stop or start API servers.
fn add_requirements(draft: &mut PlanDraft, recording: &Recording, file: &TopologyFile) {
    failed_joins::require_removal(draft, file);
    hooks::require(draft, &file.hooks, &recording.evidence);
    install_hook::require(draft, &recording.evidence.installs);
    api_servers::require(draft, &recording.evidence.remains.hosts);
    api_servers::require_starts(draft, recording);
}

fn add_notices(
    draft: &mut PlanDraft,
    recording: &Recording,
    file: &TopologyFile,
    request: &PlanRequest,
    notice: impl IntoIterator<Item = Finding>,
) {
    // An unfinished apply cannot be finished before the quorum is back.
    if draft.purpose() != PlanPurpose::Recovery {
        draft.add(notice);
    }

    draft.add(repairs::crash_loop_warnings(draft, recording));
    draft.add(recorded::left_out(draft));
    draft.add(kubespray::from_record(draft, &recording.evidence));
    draft.add(reverts::without_policy(draft, recording, file, request));
    // With `policy.syncSettings`, a change has already been refused for the unread keys.
    if !file.extra_policy.syncs_settings || request.change().is_none() {
        draft.add(recording.evidence.unread_keys.as_ref().and_then(UnreadKeys::warning));
    }
    draft.add(recording.evidence.certificates.warnings(&recording.live));
}

/// Checks the steps against the rule book and the hosts.
fn check_steps_and_hosts(
    draft: &mut PlanDraft,
    recording: &Recording,
    request: &PlanRequest,
    sync: &HostComparison,
) {
    let hosts = recording.evidence.hosts.clone();
    let review =
        hosts.as_ref().map(|hosts| preflight::review(&draft.left_to_check(recording), hosts, None));
    let mut for_rules = recording.clone();
    for_rules.evidence.quotas_on_hosts.extend(review.iter().flat_map(|it| it.quotas.clone()));
    draft.add(draft.judge_remaining_steps(&for_rules));

    draft.add(upgrade::findings(draft, &recording.evidence));
    draft.add(cluster_identity::ports_in_use(draft, &request.task, &recording.evidence.listening));
    if let Some((hosts, review)) = hosts.zip(review) {
        preflight::add_to(draft, hosts, review, sync);
    }

    // The driver has reviewed the same facts, so its findings may be duplicates.
    let is_new = |check: &&Finding| !check.is_among(&draft.findings);
    let checks: Vec<_> = recording.evidence.checks.iter().filter(is_new).cloned().collect();
    draft.add(checks);
}
