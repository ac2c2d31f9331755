//! A plan under construction. It gets its id when it is sealed, and cannot be changed afterwards.

use std::ops::{Deref, DerefMut};

use crate::base::finding::{Code, Finding, permit};
use crate::base::json::FORMAT_VERSION;
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::{Op, StepChannel};
use crate::model::evidence::hosts::HostSection;
use crate::model::evidence::secret_values;
use crate::model::evidence::v2::WITHOUT_V2;
use crate::model::topology::TopologyFile;
use crate::plan::caveats::Caveat;
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::requirements::{RebootMethod, Requirements};
use crate::plan::step_safety::{Limits, missed_floor};
use crate::plan::{Plan, Step};
use crate::planner::inputs::Planner;
use crate::planner::likely_mistakes::invalid_settings;
use crate::planner::procedures::restart_outage;
use crate::planner::situation::Situation;

/// A plan under construction. This is the only form in which a plan can be edited.
#[derive(Debug)]
pub(crate) struct PlanDraft(Plan);

/// The steps that a planner proposes, before the safety rules have judged them.
#[derive(Debug, Default)]
pub(crate) struct ProposedSteps {
    pub purpose: PlanPurpose,
    pub steps: Vec<Step>,
    /// Warnings that are added to the plan only if the safety rules allow the steps.
    pub warnings: Vec<Finding>,
    /// The caveats that those warnings are about.
    pub caveats: Vec<Caveat>,
}

impl ProposedSteps {
    pub(super) fn new(purpose: PlanPurpose, steps: Vec<Step>) -> Self {
        Self { purpose, steps, ..Self::default() }
    }
}

impl PlanDraft {
    /// A plan without steps for this cluster, as if no flag was given.
    pub(super) fn new(file: &TopologyFile, base: &Observation) -> Self {
        let ssh_access = file.connect.ssh_access();
        let mut findings = file.warnings.clone();
        // That warning is about an upgrade that is still to come.
        if base.version.is_some_and(|version| version >= WITHOUT_V2) {
            findings.retain(|finding| !finding.is(Code::V2ApiEnabled));
        }

        Self(Plan {
            format_version: FORMAT_VERSION.to_owned(),
            source: file.source.clone(),
            topology: file.topology.clone(),
            base: base.clone(),
            limits: Limits { has_tls_section: file.tls.is_some(), ..Limits::from(&file.policy) },
            findings,
            extras_digest: file.extras_digest(),
            min_healthy_time: file.policy.min_healthy_time,
            requires: Requirements { ssh_access, ..Requirements::default() },
            purpose: PlanPurpose::Change.for_cluster(base),
            ..Plan::default()
        })
    }

    /// A plan without steps, with the permissions and requirements that follow from the flags.
    pub(super) fn for_situation(planner: Planner<'_>) -> Self {
        let Planner { file, recording, request, situation, .. } = planner;
        let is_bootstrap = matches!(situation, Situation::Bootstrap);
        let reboots = situation.change().is_some_and(|asked| asked.reboots);

        let mut draft = Self::new(file, &recording.live);
        draft.limits.allow_outage = request.allow_outage && !is_bootstrap;
        draft.requires.bootstrap = is_bootstrap;
        draft.file_of_recovery = request.change().and_then(|asked| asked.file_of_recovery.clone());
        draft.requires.renews_by_age = file.tls.is_some() && request.drift.reads_hosts();
        draft.requires.reboot =
            reboots.then(|| RebootMethod { program: file.driver.reboot_program() });
        draft
    }

    /// Turns a plan back into a draft, so that its findings can be edited.
    pub(super) const fn of(plan: Plan) -> Self {
        Self(plan)
    }

    /// A saved plan without its findings, so that it can be judged again.
    pub(super) fn reopen(saved: &Plan) -> Self {
        let mut draft = Self(saved.clone());
        draft.findings.clear();
        draft
    }

    /// Sets the steps, and judges each against the cluster that precedes it.
    pub(super) fn set_steps(
        &mut self,
        purpose: PlanPurpose,
        steps: Vec<Step>,
    ) -> Result<(), Vec<Finding>> {
        // A saved plan without steps cannot say what it was for.
        self.begin(if steps.is_empty() { PlanPurpose::Change } else { purpose });
        let evidence = self.planned_evidence();
        for step in steps {
            self.push_judged(step, &evidence)?;
        }
        self.derive_fields();

        let mut findings = Vec::new();
        // Upkeep ends with the members that it began with.
        if self.purpose() != PlanPurpose::Upkeep {
            findings.extend(missed_floor(&self.first_stage(), self.goal(), &self.limits));
        }
        findings.extend(invalid_settings::refusals(self));

        let warnings = permit(findings)?;
        self.warn(warnings);
        Ok(())
    }

    /// Drops all steps, and puts the refusals before the other findings.
    pub(super) fn refuse(&mut self, refusals: Vec<Finding>) {
        let requires = &mut self.requires;
        (requires.continues, requires.moving, requires.clean_ups) = Default::default();
        self.changes.retain(|change| change.kind != ChangeKind::CleanUp);
        self.begin(PlanPurpose::Change);
        self.findings.splice(0..0, refusals);
    }

    /// Adds findings. A refusal among them blocks `apply`, and the steps stay for people to read.
    pub(super) fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        self.findings.extend(findings);
    }

    /// Adds a caveat, with the warning that tells the operator about it.
    pub(super) fn add_caveat(&mut self, caveat: Caveat, warning: Finding) {
        self.caveats.insert(caveat);
        self.add([warning]);
    }

    /// Adds warnings. One that the plan already has only updates the details of the existing finding.
    pub(super) fn warn(&mut self, warnings: Vec<Finding>) {
        self.merge_warnings(warnings);
    }

    /// Finishes the plan: derives its summary and requirements from the steps and findings, and computes its ids.
    pub(super) fn seal(mut self) -> Plan {
        self.derive_fields();

        let is_new_maintenance =
            |op: &Op| op.channel() == StepChannel::Maintenance && !matches!(op, Op::Backup { .. });
        self.limits.allow_restart_outage &= restart_outage::is_needed(&self);
        let listing = self.topology.members.iter().filter(|it| !it.host.listed_defaults.is_empty());
        self.requires = Requirements {
            listed_defaults: listing
                .map(|it| (it.name.clone(), it.host.listed_defaults.clone()))
                .collect(),
            maintenance: self.has_step(is_new_maintenance),
            downgrade: self.controls_downgrade(),
            ca_certificates: self
                .topology
                .tls
                .as_ref()
                .map_or_default(|tls| tls.certificates.clone()),
            clients: self.topology.clients.clone(),
            client_files: self.topology.client_files(),
            only_renews: self.purpose() == PlanPurpose::Renewal,
            destroy: self.purpose() == PlanPurpose::Destroy,
            force_new_cluster: self.survivor().is_some(),
            roll_back: self.purpose() == PlanPurpose::RollBack,
            withheld_values: secret_values::first_withheld(&self.topology).is_some(),
            secret_digests: self.topology.secret_digests(),
            restart_outage: self.limits.allow_restart_outage,
            ..self.requires.clone()
        };
        self.restarts_stalled_learners = self.topology.driver.capabilities().sees_snapshots
            && self.steps.iter().any(|step| self.is_first_start_of_learner(step));
        // Steps may have been dropped since, or have got another reason.
        self.skippable_restarts =
            self.skippable_steps().map(|step| step.action.member.clone()).collect();

        self.limit_topology_to_requirements();
        self.0.with_change_id().with_id()
    }

    /// Sets the purpose, clears the steps, and resets the first stage, which depends on the purpose.
    pub(super) fn begin(&mut self, purpose: PlanPurpose) {
        self.purpose = self.purpose_for(purpose);
        self.steps.clear();
        self.stages = vec![self.first_stage()];
    }
}

/// Returns this plan with one more finding and a new id. Used for findings that are known only once all clusters
/// are planned.
pub(crate) fn with_finding(plan: Plan, finding: Finding) -> Plan {
    let mut draft = PlanDraft(plan);
    draft.add([finding]);
    draft.seal()
}

/// Returns the plan as `apply` shows it: with the same id, but with the warnings and host facts found since
/// planning. A new warning about lost writes, or about the same unchecked host, replaces the saved one.
#[must_use]
pub fn as_checked(plan: &Plan, warnings: Vec<Finding>, hosts: Option<HostSection>) -> Plan {
    let hosts = plan.hosts.clone().or(hosts);
    let mut shown = Plan { hosts, is_checked_by_apply: true, ..plan.clone() };
    let is_loss = |finding: &Finding| finding.is_any_of(Code::BACK_TO_BACKUP);
    if warnings.iter().any(is_loss) {
        shown.findings.retain(|finding| !is_loss(finding));
    }
    shown.findings.retain(|it| !(it.is(Code::HostNotChecked) && it.is_among(&warnings)));
    shown.findings.extend(warnings);
    shown
}

impl Deref for PlanDraft {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.0
    }
}

impl DerefMut for PlanDraft {
    fn deref_mut(&mut self) -> &mut Plan {
        &mut self.0
    }
}
