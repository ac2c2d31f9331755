//! Checks hints by planning the commands that they suggest, so that no hint advises a command that would be refused.
//!
//! Operators paste these commands under pressure, so etcdplan is responsible for them. A refused command is replaced by
//! its refusals and their remedies. No evidence is gathered for a hint: if some is missing, the command is marked as
//! unchecked.

mod assumed_disks;
mod offer;
mod remedy;

use std::mem;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintCommand};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::topology::{MemberSpec, TopologyFile};
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::planner::draft::{PlanDraft, with_finding};
use crate::planner::inputs::Planner;
use crate::planner::make::{make, make_with};
use crate::planner::repairs;
use crate::planner::request::{PlanRequest, PlanTask};
use crate::planner::situation::Situation;

pub(crate) use assumed_disks::assumed_remains;
use offer::HintRequest;
use remedy::RemedyWriter;

/// Checks hints by planning their commands from the evidence that was already gathered.
#[derive(Clone, Copy)]
pub(crate) struct HintChecker<'a> {
    pub file: &'a TopologyFile,
    pub recording: &'a Recording,
    /// The command line whose output has the hints.
    pub request: &'a PlanRequest,
    /// Whether the hints are treated as ways to get a refused `request` accepted. If so, a hint that only names flags
    /// adds them to that command line, where they are valid.
    pub is_refused: bool,
}

/// Makes a plan from a recording, for a person to read. Unlike [`make`], it counts members in a crash loop as dead,
/// checks the hints of refusals, and says what only a live plan checks.
pub(crate) fn make_with_advice(
    file: &TopologyFile,
    recording: &Recording,
    request: &PlanRequest,
) -> Plan {
    // This is not part of `make`, because a diagnosis calls `make` for a cluster whose crashes it assumes to be over.
    let recording = &*repairs::with_crash_loops_down(file, recording, request);
    let planner = Planner::new(file, recording, request);
    let plan = with_checked_hints(make_with(planner), planner);
    plan.checks_that_a_recording_lacks().into_iter().fold(plan, with_finding)
}

/// Checks the hints of a plan's refusals, on the evidence that the plan was made from.
pub(super) fn with_checked_hints(plan: Plan, planner: Planner<'_>) -> Plan {
    let Planner { file, recording, request, situation, .. } = planner;
    if plan.applyable || matches!(situation, Situation::Bootstrap | Situation::Destroy) {
        return plan;
    }

    let mut draft = PlanDraft::of(plan);
    let advisor = HintChecker { file, recording, request, is_refused: true };
    advisor.check(&mut draft.findings, is_refusal);
    repairs::add_hint(&mut draft, recording, request, |command| {
        advisor.obstacles(command).is_empty()
    });
    draft.seal()
}

/// Returns this plan with `hint`, which says how to restore the quorum, as the first hint of its most urgent
/// finding. On a lost-quorum finding, `hint` replaces the other hints.
pub(crate) fn with_hint_for_quorum(plan: Plan, hint: Hint) -> Plan {
    let mut draft = PlanDraft::of(plan);
    let says_so = draft.findings.iter().any(|it| it.is_any_of(Code::NO_QUORUM));
    if draft.applyable && !says_so {
        let lost = draft.base_model().lost_quorum();
        draft.add(lost.map(Finding::into_warning));
    }

    // A lost quorum is shown first, and then the refusals.
    let rank = |it: &&mut Finding| (!it.is_any_of(Code::NO_QUORUM), !is_refusal(it));
    if let Some(first) = draft.findings.iter_mut().min_by_key(rank) {
        // Its other hints are guesses, and its later details say why those would be refused.
        if first.is_any_of(Code::NO_QUORUM) {
            first.help.clear();
            first.details.truncate(1);
        }
        first.help.insert(0, hint);
    }
    draft.seal()
}

/// Marks all advice to recover as unchecked. Members with expired certificates still run, so `recover` may refuse.
pub(crate) fn mark_recovery_hints_unchecked(plan: Plan) -> Plan {
    let mut draft = PlanDraft::of(plan);
    let hints = draft.findings.iter_mut().flat_map(|finding| &mut finding.help);
    for hint in hints.filter(|hint| hint.recovers()) {
        *hint = hint.clone().unchecked();
    }
    draft.seal()
}

/// Checks the hints of the errors that occurred while this plan was applied to the `live` cluster.
pub(crate) fn check_hints_of_run(plan: &Plan, live: &Observation, findings: &mut [Finding]) {
    // These plans create or end a cluster, so hints cannot be planned against `live`.
    if plan.new_cluster().is_some() || plan.purpose() == PlanPurpose::Destroy {
        return;
    }

    let file = TopologyFile::from(plan.topology.clone());
    let request = PlanRequest { allow_outage: plan.limits.allow_outage, ..PlanRequest::default() };
    let mut evidence = Evidence::default().without_record();
    // This plan has passed the check of the cluster's name.
    evidence.cluster_name = Some(file.cluster.name.clone());
    let recording = &Recording { live: live.clone(), evidence };
    HintChecker { file: &file, recording, request: &request, is_refused: true }
        .check(findings, is_refusal);
}

impl HintChecker<'_> {
    /// Checks and rewrites the hints of each finding that `is_chosen` selects. `findings` are all those that are shown
    /// together.
    pub(crate) fn check(self, findings: &mut [Finding], is_chosen: impl Fn(&Finding) -> bool) {
        let shown = findings.to_vec();
        for finding in findings.iter_mut().filter(|finding| is_chosen(finding)) {
            for help in mem::take(&mut finding.help) {
                RemedyWriter::new(self, &shown).add(finding, help.clone());
            }
        }
    }

    /// Adds a hint to `finding` or, if its command would be refused, the refusals and their remedies. `settled` has the
    /// refusals that earlier hints resolve.
    pub(crate) fn offer(self, finding: &mut Finding, hint: Hint, settled: &[Finding]) {
        RemedyWriter::new(Self { is_refused: true, ..self }, settled).add(finding, hint);
    }

    /// Returns the refusals that a command would get. Empty if it is accepted, or cannot be planned from the available
    /// evidence.
    pub(crate) fn obstacles(self, command: &HintCommand) -> Vec<Finding> {
        let plan = HintRequest::new(command, self).and_then(|offer| self.plan(&offer));
        plan.as_ref().map_or_default(|plan| self.refusals(plan))
    }

    /// The plan of a command. Returns `None` if it is refused, or cannot be planned from the evidence at hand.
    pub(crate) fn accepted_plan(self, command: &HintCommand) -> Option<Plan> {
        self.plan(&HintRequest::new(command, self)?).filter(|plan| self.refusals(plan).is_empty())
    }

    /// Marks a hint as planned if the `plan` of its command has been through every check, and otherwise as unchecked.
    fn marked(self, hint: Hint, plan: &Plan) -> Hint {
        // A plan that is refused without steps has not reached the later checks.
        let stops_early = !plan.applyable && plan.steps.is_empty();
        let lacks_evidence = plan.findings.iter().any(|it| self.is_for_lack_of_evidence(it));
        let lacks_facts = self.lacks_facts_for(plan) || self.starts_unseen_data(plan);
        if stops_early || lacks_evidence || lacks_facts {
            hint.unchecked_with_flags()
        } else {
            hint.planned()
        }
    }

    /// Plans a suggested command. Returns `None` if too little is known about the cluster.
    fn plan(self, offer: &HintRequest) -> Option<Plan> {
        let Recording { live, evidence } = self.recording;
        let live = Some(live).filter(|live| !live.members.is_empty());
        let live = live.or(evidence.remains.survey.live.as_ref());
        let has_disks = !evidence.remains.survey.disks.is_empty();
        let remains = || {
            let mut remains = if has_disks {
                evidence.remains.clone()
            } else {
                assumed_remains(self.file, live?, evidence.hosts.as_ref(), &[])
            };
            remains.survey.lost.extend(offer.lost.iter().cloned());
            Some(remains)
        };

        let recording = if let PlanTask::Recover { .. } = offer.request.task {
            let (remains, hosts) = (remains()?, evidence.hosts.clone());
            Recording { evidence: Evidence { hosts, remains, ..<_>::default() }, ..<_>::default() }
        } else {
            let live = live.cloned().unwrap_or_default();
            let mut recording = Recording { live, evidence: evidence.clone() };
            // A diagnosis describes local members as hosts, but `apply` runs no host checks for them.
            recording.evidence.hosts.take_if(|_| self.file.driver.capabilities().runs_locally);
            match Situation::of(&offer.request, &recording) {
                Situation::StartInOutage(_) if self.file.driver.reads_disks() => {
                    recording.evidence.remains = remains()?;
                }
                Situation::StartInOutage(_) => recording.evidence.remains.survey.disks.clear(),
                _ if recording.live.members.is_empty() => return None,
                _ => {}
            }
            recording
        };

        let entries = &self.file.members;
        let has_urls = !entries.is_empty() && entries.iter().all(|it| !it.peer_urls.is_empty());
        has_urls.then(|| make(self.file, &recording, &offer.request))
    }

    /// Returns the plan's refusals, except those that may only be caused by missing evidence.
    fn refusals(self, plan: &Plan) -> Vec<Finding> {
        let all = plan.findings.iter().filter(|finding| is_refusal(finding));
        all.filter(|refusal| !self.is_for_lack_of_evidence(refusal)).cloned().collect()
    }

    /// Whether the file gives every member this setting.
    fn file_has(self, name: &str, value: &str) -> bool {
        let has_it = |entry: &MemberSpec| entry.host.env.get(name).is_some_and(|it| it == value);
        !self.file.members.is_empty() && self.file.members.iter().all(has_it)
    }

    /// Whether the command of this plan reads something that was not read: the hosts of a recovery, or the members at
    /// the file's endpoints. A refused `recover` has read only the disks, and has asked the members in its own way.
    fn lacks_facts_for(self, plan: &Plan) -> bool {
        let Recording { live, evidence } = self.recording;
        if !plan.is_recovery() {
            return live.members.is_empty();
        }

        let probes = self.file.driver.capabilities().probes_hosts;
        evidence.hosts.is_none() && (probes || evidence.remains.survey.disks.is_empty())
    }

    /// Whether the hosts were read, except that of a member which the plan restarts. Only a repair, such as a mount,
    /// will show that member's data.
    fn starts_unseen_data(self, plan: &Plan) -> bool {
        let Some(hosts) = &self.recording.evidence.hosts else { return false };
        let mut starts = plan.steps.iter().filter(|it| it.op().starts() && !plan.is_join(it));
        starts.any(|start| hosts.of_entry(&start.action.member).is_none())
    }

    /// Whether a refusal may be gone once the command has gathered its own evidence.
    fn is_for_lack_of_evidence(self, refusal: &Finding) -> bool {
        let Recording { live, evidence } = self.recording;
        let lacks_intent =
            live.last_apply.iter().any(|last| !last.finished) && evidence.intent.is_none();
        refusal.is_any_of(Code::LACKS_EVIDENCE)
            || (refusal.is(Code::CannotMoveDownMember) && lacks_intent)
    }
}

/// Whether a finding blocks the plan. The hints of a plan's warnings are not checked, because they are meant for after
/// the plan.
fn is_refusal(finding: &Finding) -> bool {
    finding.severity > Severity::Warning
}
