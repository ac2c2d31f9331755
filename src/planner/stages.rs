//! The stages of one plan, of any kind. Each adds to a [`PlanDraft`], which is sealed once.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Finding, Severity};
use crate::base::version::unknown;
use crate::model::access::clients::ListedClient;
use crate::model::cluster::member::Name;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::model::evidence::versions;
use crate::plan::caveats::Caveat;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, host_names};
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::drift::on_hosts::HostComparison;
use crate::planner::drift::{consent, recorded, reverts, unrecorded};
use crate::planner::host_readiness::delete_or_rename_data::refusals_of_wipes;
use crate::planner::host_readiness::preflight::{self, PreflightResult};
use crate::planner::host_readiness::{departed_keys, kubespray, tls_files};
use crate::planner::inputs::{PlanScope, Planner};
use crate::planner::likely_mistakes::cluster_name::{rename_warning, require_same_name};
use crate::planner::likely_mistakes::unasked_upgrade::check_promotions;
use crate::planner::likely_mistakes::{
    abandoned_change, misspelled_settings, one_way_upgrade, upgrade, weaker_tls,
};
use crate::planner::open_change::OpenChange;
use crate::planner::procedures::change::{self, ImplicitRestarts, corruption};
use crate::planner::procedures::reboots::left_to_check;
use crate::planner::procedures::recovery::{self, RecoveryMethod, stopped_members};
use crate::planner::procedures::{
    api_servers, bootstrap, defragment_and_compact, destroy, divergence, failed_joins,
    restart_outage,
};
use crate::planner::progress::interrupted_move;
use crate::planner::request::{ChangeRequest, DriftMode};
use crate::planner::situation::Situation;
use crate::planner::{cluster_identity, continuation, repairs, required_hooks, warnings};

impl Planner<'_> {
    /// Compares each member's host with the file, if the plan is a change and the hosts were read.
    pub(super) fn compare_hosts(self) -> HostComparison {
        let Some(asked) = self.situation.change() else { return HostComparison::default() };
        let record = recorded::record(self).unwrap_or_default();
        HostComparison::new(self.file, self.recording, &record, asked, self.request.drift)
    }

    /// Makes one complete plan.
    pub(super) fn plan(self, scope: PlanScope<'_>) -> Plan {
        let mut draft = PlanDraft::for_situation(self);
        draft.limits.allow_restart_outage = restart_outage::is_allowed(self);
        continuation::require(&mut draft, self, scope.keeps_to_review);
        if let Err(refusals) = self.find_steps(&mut draft, scope) {
            draft.refuse(refusals);
        }
        if let Err(refusal) = cluster_identity::check_name(&mut draft, self.recording) {
            draft.refuse(vec![refusal]);
        }
        let needs_no_step = draft.steps.is_empty() && !draft.is_refused();
        reverts::decide_in_outage(&mut draft, self.recording, self.file);

        // The plan's id covers the order of its findings, and so the order of these phases.
        self.warn(&mut draft);
        self.add_requirements(&mut draft);
        self.add_notices(&mut draft);
        self.add_key_deletions(&mut draft);
        self.check_steps_and_hosts(&mut draft, scope.drift);
        if needs_no_step {
            cluster_identity::check_name_without_steps(&mut draft, self.recording);
        }
        interrupted_move::offer_to_finish(&mut draft, self.recording);
        draft.seal()
    }

    /// Runs the stages that decide the steps, and sets the steps in the draft.
    fn find_steps(self, draft: &mut PlanDraft, scope: PlanScope<'_>) -> Result<(), Vec<Finding>> {
        let (evidence, situation) = (&self.recording.evidence, self.situation);
        let recorded_name = evidence.cluster_name.as_deref();
        draft.requires.sync_settings = recorded::record(self);

        let mut proposal = match situation {
            Situation::Change(asked) => {
                divergence::choose_trusted_data(draft, &evidence.data, asked.trust.as_deref())?;
                cluster_identity::check_for_change(draft, asked, recorded_name)?;
                let drifted = recorded::drifted(draft, self, scope.drift)?;
                self.propose_change(draft, asked, drifted, scope)?
            }
            Situation::StartInOutage(asked) => {
                self.keep_dropped_settings(draft);
                let reverted = repairs::reverted(draft, self.recording, self.file);
                stopped_members::plan(draft, &evidence.remains, &asked.members, &reverted)?
            }
            Situation::Bootstrap => {
                cluster_identity::is_not_pinned(self.file)?;
                bootstrap::propose(draft, self.file)?
            }
            Situation::Upkeep(asked) => {
                divergence::choose_trusted_data(draft, &evidence.data, None)?;
                cluster_identity::check_for_upkeep(draft, recorded_name)?;
                defragment_and_compact::propose(draft, evidence, asked)?
            }
            // In these two, the disks say which cluster is meant.
            Situation::Destroy => {
                require_same_name(draft, recorded_name)?;
                destroy::propose(draft, &evidence.remains.survey.disks)?
            }
            Situation::Recovery { in_place } => {
                recovery::propose(draft, &evidence.remains, RecoveryMethod::Any { in_place })?
            }
        };

        if let Some(intent) = &evidence.intent {
            continuation::number_on(draft, &mut proposal.steps, intent);
        }
        draft.set_steps(proposal.purpose, proposal.steps)?;
        draft.requires.pause =
            evidence.intent.as_ref().and_then(|it| continuation::pause(draft, it));
        if let Situation::Change(asked) = situation {
            let mut skippable = unrecorded::restarts(draft, self.recording, asked, scope.drift);
            let needed = self.restarts_for_files(draft, asked, scope);
            skippable.retain(|member| !needed.contains_key(member));
            draft.skippable_restarts = skippable;
        }
        draft.add(proposal.warnings);
        draft.caveats.extend(proposal.caveats);
        draft.add(divergence::warning(draft));
        Ok(())
    }

    /// Proposes the steps that make the members match the file. `drifted` are those whose settings differ from it.
    fn propose_change(
        self,
        draft: &mut PlanDraft,
        asked: &ChangeRequest,
        mut drifted: BTreeSet<Name>,
        scope: PlanScope<'_>,
    ) -> Result<ProposedSteps, Vec<Finding>> {
        let Self { file, recording, .. } = self;
        if scope.only_repairs {
            if let Some(warning) = repairs::postponed(&(&drifted - &asked.members.restart)) {
                draft.add_caveat(Caveat::OnlyRepairs, warning);
            }
            drifted.clear();
        } else if !asked.reboots {
            let unreviewed = &drifted - &continuation::reviewed_restarts(self).unwrap_or_default();
            consent::check(draft, self, asked, &unreviewed, scope.drift)?;
        }
        self.keep_dropped_settings(draft);

        let untried = &continuation::untried_installs(self, scope.keeps_to_review);
        let first =
            &[continuation::begun_restarts(self), repairs::first_to_restart(file, recording)]
                .concat();
        let mut others = continuation::restarts(self);
        // The rest of a repair keeps the restarts that belong to it.
        let is_rest = scope.keeps_to_review && self.open.is_some_and(|open| !open.only_starts);
        others.retain(|name, _| {
            !asked.reboots && (!scope.only_repairs || is_rest || repairs::is_down(name, self))
        });
        others.extend(self.restarts_for_files(draft, asked, scope));
        let closed = OpenChange::default();
        let pending = &self.open.unwrap_or(&closed).pending;
        let keep_version = &continuation::keep_version(self, asked, scope.keeps_to_review);
        let restarts = ImplicitRestarts {
            drifted: &drifted,
            untried,
            others: &others,
            pending,
            keep_version,
            first,
        };

        let mut proposal = change::propose(draft, recording, asked, restarts)?;
        corruption::disarm(&mut proposal, draft, &recording.evidence.removed_corrupt);
        cluster_identity::check_changes(draft, asked, recording.evidence.cluster_name.as_deref())?;
        Ok(proposal)
    }

    /// Returns the members that restart for their binary or their TLS files, each with the reason.
    fn restarts_for_files(
        self,
        draft: &PlanDraft,
        asked: &ChangeRequest,
        scope: PlanScope<'_>,
    ) -> BTreeMap<Name, &'static str> {
        let hosts = self
            .recording
            .evidence
            .hosts
            .as_ref()
            .filter(|_| !scope.only_repairs && !asked.reboots);
        let Some(hosts) = hosts else { return BTreeMap::new() };

        let may_correct = self.file.uncompared_settings.is_none() || asked.corrects_drift;
        let binaries = scope.drift.other_binaries.iter().filter(|_| may_correct);
        let binaries =
            binaries.map(|name| (name.clone(), "its host has another etcd than it runs"));
        binaries.chain(tls_files::restarts(draft, hosts)).collect()
    }

    fn keep_dropped_settings(self, draft: &mut PlanDraft) {
        if let Some(base) = &mut draft.requires.sync_settings {
            consent::keep_dropped(base, self);
        }
    }

    fn warn(self, draft: &mut PlanDraft) {
        let Self { file, recording, .. } = self;
        let hosts = recording.evidence.hosts.as_ref();
        let seen = versions::in_file(file).into_iter().chain(versions::in_recording(recording));
        draft.warn(unknown::warning(seen).into_iter().collect());
        draft.warn(warnings::of_plan(draft, hosts));
        draft.add(host_names::findings(draft));
        check_tls(draft, self);
        draft.add(reverts::tls_warning(draft));
        draft.add(interrupted_move::check_is_not_moved_twice(draft, recording));
        interrupted_move::offer_to_continue(&mut draft.findings, recording);
    }

    /// Records what `apply` must do besides the steps, such as running hooks and removing failed joins.
    fn add_requirements(self, draft: &mut PlanDraft) {
        let Self { file, recording, .. } = self;
        bootstrap::require_defaults(draft, &recording.evidence);
        failed_joins::require_removal(draft, file);
        required_hooks::add_to(draft, &file.hooks, &recording.evidence);
        required_hooks::require_install(draft, &recording.evidence);
        api_servers::require(draft, &recording.evidence.remains.hosts);
        api_servers::require_starts(draft, recording);
    }

    fn add_notices(self, draft: &mut PlanDraft) {
        let Self { recording, situation, .. } = self;
        continuation::add_notices(draft, self);
        let intent = recording.evidence.intent.as_ref();
        draft.add(intent.and_then(|intent| abandoned_change::warning(draft, intent)));
        draft.add(repairs::crash_loop_warnings(draft, recording));
        draft.add(recorded::left_out(draft));
        let is_repair = draft.purpose() != PlanPurpose::Change || self.is_repair();
        draft.add(reverts::lost_originals(draft, recording, is_repair));
        draft.add(kubespray::from_record(draft, &recording.evidence));

        let is_change = situation.change().is_some();
        if is_change && !draft.is_refused() && !draft.is_recovery() {
            draft.add(rename_warning(draft, recording.evidence.cluster_name.as_deref()));
        }
        // A change is refused for the unread keys, or has warned that it cannot compare the settings.
        let unread = recording.evidence.unread_keys.as_ref();
        let is_damaged = unread.is_some_and(UnreadKeys::is_damaged) && !draft.is_refused();
        draft.add(unread.and_then(UnreadKeys::warning).filter(|_| !is_change || is_damaged));
        draft.add(recording.evidence.certificates.warnings(&recording.live));
        for client in ListedClient::all(self.file) {
            let unread = client.conflict_with_file().filter(|_| draft.sites().is_none());
            draft.add(
                client
                    .standing(&recording.live, &recording.evidence.certificates)
                    .warning
                    .or(unread),
            );
        }
        draft.add(tls_files::unread_renewals(self.file, recording).filter(|_| is_change));
    }

    /// Records the keys that `apply` deletes last.
    fn add_key_deletions(self, draft: &mut PlanDraft) {
        let Recording { live, evidence } = self.recording;
        let Some(hosts) = evidence.hosts.as_ref().filter(|_| !draft.is_refused()) else { return };
        let pending = evidence.intent.as_ref().map_or_default(|it| it.delete_keys.as_slice());
        let mut deletions = departed_keys::deletions(draft, hosts, pending);
        if evidence.needs_admin_certificate {
            draft.add(departed_keys::keep_admin_keys(draft, &mut deletions));
        }

        if draft.steps.is_empty() && draft.has(Caveat::LeavesEarlierWork) {
            // Only an apply without a run can abandon that work.
            draft.add(
                deletions.iter().map(|it| it.not_done("the unfinished apply was to delete them")),
            );
        } else if !draft.steps.is_empty() || live.leader.is_some() {
            draft.requires.delete_keys = deletions;
        }
    }

    /// Checks the steps against the rule book and the hosts.
    fn check_steps_and_hosts(self, draft: &mut PlanDraft, on_hosts: &HostComparison) {
        let Self { recording, situation, .. } = self;
        let hosts =
            recording.evidence.hosts.clone().filter(|_| !situation.leaves_hosts_alone(draft));
        let review = hosts
            .as_ref()
            .map(|hosts| preflight::review(&left_to_check(draft, recording), hosts, None));
        let mut for_rules = recording.clone();
        for_rules.evidence.quotas_on_hosts.extend(review.iter().flat_map(|it| it.quotas.clone()));
        draft.add(draft.judge_remaining_steps(&for_rules));

        draft.add(refusals_of_wipes(draft));
        draft.add(check_promotions(draft));
        draft.add(misspelled_settings::refusals(draft, &recording.evidence));
        draft.add(upgrade::findings(draft, &recording.evidence));
        draft.add(one_way_upgrade::refusal(draft, self.file, recording));
        draft.add(cluster_identity::ports_in_use(draft, situation, &recording.evidence.listening));
        if let Some((hosts, review)) = hosts.zip(review) {
            add_host_findings(draft, &hosts, review, on_hosts);
        }

        // The driver has reviewed the same facts, so its findings may be duplicates.
        let is_new = |check: &&Finding| !check.is_among(&draft.findings);
        let checks: Vec<_> = recording.evidence.checks.iter().filter(is_new).cloned().collect();
        draft.add(checks);
    }
}

/// Records the file's consent and its reverts in the plan, and checks the starts on the hosts that were not read.
fn check_tls(draft: &mut PlanDraft, Planner { file, recording, .. }: Planner<'_>) {
    // Only a host may show that a start needs the consent, and `apply` reads the hosts after the review.
    draft.requires.weaker_tls = file.policy.allow_weaker_tls && draft.has_step(Op::starts);
    draft.reverted_members = weaker_tls::reverts::members(draft, file, recording);

    let evidence = &recording.evidence;
    draft.add(weaker_tls::in_file(draft, &evidence.local_settings, evidence.hosts.as_ref()));
}

/// Adds what was seen on the hosts to a plan, with the settings that it writes and the findings about both.
fn add_host_findings(
    draft: &mut PlanDraft,
    sites: &MemberSites,
    review: PreflightResult,
    sync: &HostComparison,
) {
    let section = review.section(draft, sites.clone(), review.settings.clone());
    let mut findings = review.findings;
    let writes = !section.settings.is_empty() || !section.unprepared.is_empty();
    draft.hosts = Some(section);

    let is_handled = |id| {
        draft.steps.iter().any(|step| {
            step.member_id == Some(id) && (step.op().applies_settings() || step.op() == &Op::Remove)
        })
    };
    let unresolved = sync.findings(!draft.needs_run() && !draft.is_refused(), is_handled);

    // Prefer the more detailed finding of the settings comparison, unless the review's finding refuses a step.
    findings.retain(|it| it.severity > Severity::Warning || !it.is_among(&unresolved));
    let new: Vec<_> = unresolved.into_iter().filter(|it| !it.is_among(&findings)).collect();

    draft.add(findings.into_iter().chain(new));
    preflight::lost_data::withdraw_starts(draft, sites);
    sites.adapt_help(&mut draft.findings);
    draft.requires.exact_settings = sync.mode != DriftMode::Report && writes;
}
