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
use crate::plan::host_settings::sync::{SettingsSync, begun_restarts};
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
use crate::topology::{Hook, Topology};

/// Makes a plan. If no safe plan exists, its findings say why.
pub fn make(topology: &Topology, seen: &Recording, request: &PlanRequest) -> PlanDocument {
    let plan = make_with_drift(topology, seen, request);
    if plan.applyable {
        return plan;
    }

    // Settings that the other members cannot get now must not keep a member down.
    let Some(repair) = repairs::only_repairs(topology, &seen.live, request) else { return plan };
    let repair = make_with_drift(topology, seen, &repair);
    if repair.applyable { repair } else { plan }
}

/// Makes a plan that corrects as much drift as it can.
fn make_with_drift(topology: &Topology, seen: &Recording, request: &PlanRequest) -> PlanDocument {
    let record = recorded::record(topology, seen, request).unwrap_or_default();
    let sync = SettingsSync::new(topology, seen, &record, request);

    let with_drift_of = |members: BTreeSet<Name>| {
        let less = sync.only(&members)?;
        let mut plan = make_with(topology, seen, request, &less);

        // A restart corrects drift whatever its reason, so the plan and its id must cover that.
        let restarted = plan.steps.iter().filter(|step| step.op().restarts());
        let members = restarted.map(|step| step.action.member.clone()).chain(members).collect();
        let more = sync.only(&members)?;
        if more.restarts != less.restarts {
            plan = make_with(topology, seen, request, &more);
        }
        (plan.applyable && plan.needs_run()).then_some(plan)
    };

    // Restarts for drift must not widen an unfinished change, or cause an unrelated change to be refused.
    begun_restarts(topology, seen).and_then(with_drift_of).unwrap_or_else(|| {
        let plan = make_with(topology, seen, request, &sync);
        if plan.applyable { plan } else { with_drift_of(BTreeSet::new()).unwrap_or(plan) }
    })
}

/// Makes one complete plan, which corrects the drift that `sync` selects.
fn make_with(
    topology: &Topology,
    seen: &Recording,
    request: &PlanRequest,
    sync: &SettingsSync,
) -> PlanDocument {
    let may_stop_writes = restart_outage::is_allowed(topology, seen, request);
    let Resumption { mut draft, notice } =
        interrupted_or_new_plan::interrupted_or_new(seen, request, |seen, adapted| {
            let mut draft = PlanDraft::new(topology, &seen.live, adapted);
            draft.requires.restart_outage = may_stop_writes;
            let stopped = stopped_members::asked_for(request, &seen.live);
            if let Err(refusals) = find_steps(&mut draft, seen, adapted, stopped, sync) {
                draft.refuse(refusals);
            }
            draft
        });
    reverts::decide_in_outage(&mut draft, seen, request);

    // The plan's id covers the order of its findings, and so the order of these phases.
    warn(&mut draft, seen);
    add_requirements(&mut draft, seen, request);
    add_notices(&mut draft, seen, request, notice);
    judge(&mut draft, seen, request, sync);
    draft.seal()
}

/// Runs the planning stages that decide the steps, and sets the steps in the draft.
///
/// A refusal in any of them leaves the plan without steps. `stopped` has the members to start if there is no quorum.
fn find_steps(
    draft: &mut PlanDraft,
    seen: &Recording,
    request: &PlanRequest,
    stopped: Option<&Requests>,
    sync: &SettingsSync,
) -> Result<(), Vec<Finding>> {
    recorded::add_record(draft, seen, request);
    if let Some(asked) = stopped {
        let reverted = repairs::reverted(draft, seen, request);
        return stopped_members::plan(draft, &seen.evidence.remains, asked, &reverted);
    }

    // `--destroy` copies and deletes no data, so it need not know which member's data is right.
    if !matches!(request.task, PlanTask::Destroy) {
        divergence::choose_trusted_data(draft, &seen.evidence.data, request)?;
    }
    cluster_identity::check(draft, &request.task)?;

    let mut drifted = recorded::drifted(draft, seen, request, sync)?;
    let ProposedSteps { purpose, steps, warnings } = match &request.task {
        PlanTask::Change(asked) => {
            let has_hook = request.hooks.program(Hook::Install).is_some();
            let none = InstallRecords::default();
            let untried = if has_hook { &seen.evidence.installs } else { &none };
            if asked.only_repairs {
                draft.add(repairs::postponed(&(&drifted - &asked.members.restart)));
                drifted.clear();
            }
            let first = &repairs::first_to_restart(&draft.topology, seen, request);
            change::propose(
                draft,
                seen,
                asked,
                ImplicitRestarts { drifted: &drifted, untried, first },
            )?
        }
        PlanTask::Upkeep(asked) => defragment_and_compact::propose(draft, &seen.evidence, asked)?,
        PlanTask::Bootstrap => bootstrap::propose(draft)?,
        PlanTask::Destroy => destroy::propose(draft, &seen.evidence.remains.survey.disks)?,
        PlanTask::Recover { in_place } => recovery::propose(
            draft,
            &seen.evidence.remains,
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

fn warn(draft: &mut PlanDraft, seen: &Recording) {
    draft.warn(warnings::of_plan(draft, seen.evidence.hosts.is_some()));
    draft.warn(less_tls::in_file(draft, &seen.evidence.settings, seen.evidence.hosts.as_ref()));
    draft.add(reverts::tls_warning(draft));
    draft.add(interrupted_move::check_is_not_moved_twice(draft, seen));
    interrupted_move::offer_to_continue(&mut draft.plan.findings, seen);
}

/// Records what `apply` must do besides the steps: remove failed joins, run hooks, and stop or start API servers.
fn add_requirements(draft: &mut PlanDraft, seen: &Recording, request: &PlanRequest) {
    failed_joins::require_removal(draft, request);
    hooks::require(draft, &request.hooks, &seen.evidence);
    install_hook::require(draft, &seen.evidence.installs);
    api_servers::require(draft, &seen.evidence.remains.hosts);
    api_servers::require_starts(draft, seen);
}

fn add_notices(
    draft: &mut PlanDraft,
    seen: &Recording,
    request: &PlanRequest,
    notice: impl IntoIterator<Item = Finding>,
) {
    // An unfinished apply cannot be finished before the quorum is back.
    if draft.purpose() != PlanPurpose::Recovery {
        draft.add(notice);
    }

    draft.add(repairs::crash_loop_warnings(draft, seen));
    draft.add(recorded::left_out(draft));
    draft.add(kubespray::from_record(draft, &seen.evidence));
    draft.add(reverts::without_policy(draft, seen, request));
    // With `policy.syncSettings`, a change has already been refused for the unread keys.
    if !request.syncs_settings || request.change().is_none() {
        draft.add(seen.evidence.unread_keys.as_ref().and_then(UnreadKeys::warning));
    }
    draft.add(seen.evidence.certificates.warnings(&seen.live));
}

/// Checks the steps against the rule book and the hosts.
fn judge(draft: &mut PlanDraft, seen: &Recording, request: &PlanRequest, sync: &SettingsSync) {
    let hosts = seen.evidence.hosts.clone();
    let review =
        hosts.as_ref().map(|hosts| preflight::review(&draft.left_to_check(seen), hosts, None));
    let mut for_rules = seen.clone();
    for_rules.evidence.quotas_on_hosts.extend(review.iter().flat_map(|it| it.quotas.clone()));
    draft.add(draft.judge_remaining_steps(&for_rules));

    draft.add(upgrade::findings(draft, &seen.evidence));
    draft.add(cluster_identity::ports_in_use(draft, &request.task, &seen.evidence.listening));
    if let Some((hosts, review)) = hosts.zip(review) {
        preflight::add_to(draft, hosts, review, sync);
    }

    // The driver has reviewed the same facts, so its findings may be duplicates.
    let is_new =
        |check: &&Finding| draft.findings.iter().all(|known| known.message != check.message);
    let checks: Vec<_> = seen.evidence.checks.iter().filter(is_new).cloned().collect();
    draft.add(checks);
}
