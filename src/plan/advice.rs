//! Checks hints by planning the commands that they suggest, so that no hint advises a command that would be refused.
//!
//! Operators paste these commands under pressure, so etcdplan is responsible for them. A refused command is replaced by
//! its refusals and their remedies. No evidence is gathered for a hint: if some is missing, the command is marked as
//! unchecked.

mod assumed_disks;
mod offer;

use std::collections::BTreeSet;
use std::mem;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{
    Hint, HintCheckStatus, HintCommand, HintFlag, HintMembers, HintOrder, HintStep, HintSubcommand,
};
use crate::base::text::{Text, listed};
use crate::cluster::observation::Observation;
use crate::evidence::recording::{Evidence, Recording};
use crate::plan::diff::ChangeKind;
use crate::plan::document::PlanDocument;
use crate::plan::draft::PlanDraft;
use crate::plan::make::{make, make_with};
use crate::plan::planner::Planner;
use crate::plan::purpose::PlanPurpose;
use crate::plan::repairs;
use crate::plan::request::{PlanRequest, PlanTask};
use crate::plan::situation::Situation;
use crate::topology::{MemberSpec, TopologyFile};

pub(crate) use assumed_disks::assumed_remains;
use offer::HintRequest;

/// How many levels of remedies are followed, since the remedy for a refusal may be refused too. Deeper commands are
/// omitted.
const DEPTH: usize = 2;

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

/// Makes a plan for a person to read. Unlike [`make`], it counts members in a crash loop as dead, and checks the hints
/// of refusals.
pub fn make_with_advice(
    file: &TopologyFile,
    recording: &Recording,
    request: &PlanRequest,
) -> PlanDocument {
    // This is not part of `make`, because a diagnosis calls `make` for a cluster whose crashes it assumes to be over.
    let recording = &*repairs::with_crash_loops_down(file, recording, request);
    let planner = Planner::new(file, recording, request);
    with_checked_hints(make_with(planner), planner)
}

/// Checks the hints of a plan's refusals, on the evidence that the plan was made from.
pub(super) fn with_checked_hints(plan: PlanDocument, planner: Planner<'_>) -> PlanDocument {
    let Planner { file, recording, request, situation, .. } = planner;
    if plan.applyable || matches!(situation, Situation::Bootstrap | Situation::Destroy) {
        return plan;
    }

    let mut draft = PlanDraft::of(plan);
    let advisor = HintChecker { file, recording, request, is_refused: true };
    advisor.check(&mut draft.plan.findings, is_refusal);
    repairs::add_hint(&mut draft, recording, request, |command| {
        advisor.obstacles(command).is_empty()
    });
    draft.seal()
}

impl PlanDocument {
    /// Returns this plan with `hint`, which says how to restore the quorum, as the first hint of its most urgent
    /// finding. On a lost-quorum finding, `hint` replaces the other hints.
    pub(crate) fn with_way_to_quorum(self, hint: Hint) -> Self {
        let mut draft = PlanDraft::of(self);
        let says_so = draft.findings.iter().any(|it| it.is_any_of(Code::NO_QUORUM));
        if draft.applyable && !says_so {
            let lost = draft.base_model().lost_quorum();
            draft.add(lost.map(Finding::into_warning));
        }

        // A lost quorum is shown first, and then the refusals.
        let rank = |it: &&mut Finding| (!it.is_any_of(Code::NO_QUORUM), !is_refusal(it));
        if let Some(first) = draft.plan.findings.iter_mut().min_by_key(rank) {
            // Its other hints are guesses, and its later details say why those would be refused.
            if first.is_any_of(Code::NO_QUORUM) {
                first.help.clear();
                first.details.truncate(1);
            }
            first.help.insert(0, hint.into());
        }
        draft.seal()
    }

    /// Checks the hints of the errors that occurred while this plan was applied to the `live` cluster.
    pub(crate) fn check_advice(&self, live: &Observation, findings: &mut [Finding]) {
        // These plans create or end a cluster, so hints cannot be planned against `live`.
        if self.new_cluster().is_some() || self.purpose() == PlanPurpose::Destroy {
            return;
        }

        let mut file = TopologyFile::from(self.topology.clone());
        file.hooks = self.hooks().clone();
        file.extra_policy.allows_restart_outage = self.requires.restart_outage;

        let request =
            PlanRequest { allow_outage: self.limits.allow_outage, ..PlanRequest::default() };
        let recording = &live.clone().into();
        HintChecker { file: &file, recording, request: &request, is_refused: true }
            .check(findings, is_refusal);
    }
}

impl HintChecker<'_> {
    /// Checks and rewrites the hints of each finding that `is_chosen` selects. `findings` are all those that are shown
    /// together.
    pub(crate) fn check(self, findings: &mut [Finding], is_chosen: impl Fn(&Finding) -> bool) {
        let shown = findings.to_vec();
        for finding in findings.iter_mut().filter(|finding| is_chosen(finding)) {
            for help in mem::take(&mut finding.help) {
                self.add_checked(finding, help.hint(), &shown, DEPTH);
            }
        }
    }

    /// Adds a hint to `finding` or, if its command would be refused, the refusals and their remedies. `settled` has the
    /// refusals that earlier hints resolve.
    pub(crate) fn offer(self, finding: &mut Finding, hint: Hint, settled: &[Finding]) {
        Self { is_refused: true, ..self }.add_checked(finding, hint, settled, DEPTH);
    }

    /// Returns the refusals that a command would get. Empty if it is accepted, or cannot be planned from the available
    /// evidence.
    pub(crate) fn obstacles(self, command: &HintCommand) -> Vec<Finding> {
        let plan = HintRequest::new(command, self).and_then(|offer| self.plan(&offer));
        plan.as_ref().map(|plan| self.refusals(plan)).unwrap_or_default()
    }

    /// The plan of a command. Returns `None` if it is refused, or cannot be planned from the evidence at hand.
    pub(crate) fn accepted_plan(self, command: &HintCommand) -> Option<PlanDocument> {
        self.plan(&HintRequest::new(command, self)?).filter(|plan| self.refusals(plan).is_empty())
    }

    /// Plans the hint's command, and adds the hint to `finding`. Refusals that are not already `shown` are added as
    /// details, and their remedies are checked recursively, up to `depth` levels.
    fn add_checked(self, finding: &mut Finding, hint: Hint, shown: &[Finding], depth: usize) {
        let is_addition = hint.command().is_some_and(|command| command.verb.is_none());
        let hint = hint.without_settings(|name, value| self.file_has(name, value));
        let hint = hint.fitted(|flags| self.is_refused && offer::accepts(self.request, flags));
        if hint.check != HintCheckStatus::Pending {
            return add_once(&mut finding.help, hint);
        }
        let Some(command) = hint.command() else { return add_once(&mut finding.help, hint) };

        let planned = HintRequest::new(command, self).and_then(|it| Some((self.plan(&it)?, it)));
        let Some((plan, offer)) = planned else {
            return add_once(&mut finding.help, hint.unchecked_with_flags());
        };

        let (known, new): (Vec<_>, Vec<_>) =
            self.refusals(&plan).into_iter().partition(|it| it.is_among(shown));
        if new.iter().any(|obstacle| obstacle.is(Code::MemberNotLost)) && !offer.lost.is_empty() {
            // The condition of this hint is false. If it is the only way out, `recover` says which members are lost.
            if depth == DEPTH && !is_addition {
                add_once(&mut finding.help, hint.run(HintSubcommand::Recover).unchecked());
            }
            return;
        }

        let is_plain_recovery =
            hint.order == HintOrder::Independent && *command == HintSubcommand::Recover.into();
        if self.is_refused && is_plain_recovery && new.len() > 1 {
            // In one list, the remedies of several refusals would not show which member each is for.
            add_once(&mut finding.help, hint.clone().unchecked());
            if let Some((for_all, depth)) =
                self.without_lost_members(command, &new).zip(depth.checked_sub(1))
            {
                self.add_checked(finding, for_all, &[shown, &new].concat(), depth);
            }
            return;
        }

        if new.is_empty() {
            // Several refusals of one plan are fixed together. Anywhere else, the known obstacle has its own hint.
            // A plain `recover` would only repeat the refusals that are shown.
            if known.is_empty() || (self.is_refused && !is_plain_recovery) {
                for effect in surprises(&plan, command, &offer) {
                    add_once(&mut finding.details, effect);
                }
                let hint = if known.iter().any(|it| it.code == finding.code) {
                    // The command does not clear the refusal that it is advised for.
                    hint.unchecked_with_flags()
                } else {
                    self.marked(hint, &plan)
                };
                add_once(&mut finding.help, hint);
            }
            return;
        }

        let mut leads_on = false;
        // Setting a host up leaves the plan as it is. After any other remedy, a different plan is checked.
        let keeps_plan = new.iter().all(|obstacle| obstacle.is(Code::HostNotReady));
        let shown = &[shown, &new].concat();
        let without_lost = self.without_lost_members(command, &new);
        for mut obstacle in new {
            let line = format!("`{}` is refused: {}", command.title(), obstacle.message.as_str());
            add_once(&mut finding.details, line);
            // The details of such a refusal list what to set up on the host.
            let lines = if obstacle.is(Code::HostNotReady) { usize::MAX } else { 2 };
            for line in obstacle.details.iter().take(lines).cloned() {
                add_once(&mut finding.details, line);
            }

            // The name belongs to a member, so it is not a misspelling.
            if obstacle.is(Code::UnknownMemberInFlag) {
                obstacle.help =
                    vec![Hint::new("add that member to `members` in the file").edits_file().into()];
            }

            // An alternative gives up on the command.
            for mut remedy in obstacle.hints().take_while(|it| it.order != HintOrder::Alternative) {
                // Any other remedy only clears the way for the command.
                leads_on |=
                    remedy.step == HintStep::ChangeFlags || remedy.runs(HintSubcommand::Recover);
                let declares_lost = !lost_members(&remedy).is_empty();
                if let HintStep::Run(added @ HintCommand { verb: None, .. }) = &mut remedy.step {
                    *added = mem::take(&mut added.flags)
                        .into_iter()
                        .fold(command.clone(), HintCommand::with);
                    leads_on = true;
                }
                let remedy = match &without_lost {
                    Some(for_all) if declares_lost => for_all.clone(),
                    _ => remedy.under(&hint),
                };
                match depth.checked_sub(1) {
                    Some(depth) => self.add_checked(finding, remedy, shown, depth),
                    None if remedy.command().is_some() => {}
                    None => add_once(&mut finding.help, remedy),
                }
            }
        }

        if !leads_on {
            let again = hint.next();
            let again =
                if keeps_plan { self.marked(again, &plan) } else { again.unchecked_with_flags() };
            add_once(&mut finding.help, again);
        }
    }

    /// Marks a hint as planned if the `plan` of its command has been through every check, and otherwise as unchecked.
    fn marked(self, hint: Hint, plan: &PlanDocument) -> Hint {
        // A plan that is refused without steps has not reached the later checks.
        let stops_early = !plan.applyable && plan.steps.is_empty();
        let lacks_evidence = plan.findings.iter().any(|it| self.is_for_lack_of_evidence(it));
        if stops_early || lacks_evidence || self.lacks_facts_for(plan) {
            hint.unchecked_with_flags()
        } else {
            hint.planned()
        }
    }

    /// Returns one hint to run `recover` without all the members that its `obstacles` offer to declare lost. A command
    /// that names only one of them would be refused for the others.
    fn without_lost_members(self, command: &HintCommand, obstacles: &[Finding]) -> Option<Hint> {
        let answers = |name: &String| {
            let members = &self.recording.live.members;
            members.iter().any(|it| it.endpoint.is_some() && it.to_string() == *name)
        };
        let offered =
            obstacles.iter().flat_map(Finding::hints).flat_map(|hint| lost_members(&hint));
        let lost: BTreeSet<_> = offered.filter(|name| !answers(name)).collect();
        if lost.is_empty() || command.verb != Some(HintSubcommand::Recover) {
            return None;
        }

        let command = lost.iter().map(HintFlag::lost).fold(command.clone(), HintCommand::with);
        let all = named_as_lost(&command);
        let verb = if all.len() == 1 { "is" } else { "are" };
        Some(Hint::when(format!("if {} {verb} gone permanently", listed(&all))).run(command))
    }

    /// Plans a suggested command. Returns `None` if too little is known about the cluster.
    fn plan(self, offer: &HintRequest) -> Option<PlanDocument> {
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
    fn refusals(self, plan: &PlanDocument) -> Vec<Finding> {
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
    fn lacks_facts_for(self, plan: &PlanDocument) -> bool {
        let Recording { live, evidence } = self.recording;
        if !plan.is_recovery() {
            return live.members.is_empty();
        }

        let probes = self.file.driver.capabilities().probes_hosts;
        evidence.hosts.is_none() && (probes || evidence.remains.survey.disks.is_empty())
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

/// Returns the members that a remedy declares lost by adding `--lost` to the refused command.
fn lost_members(remedy: &Hint) -> Vec<String> {
    remedy.command().filter(|added| added.verb.is_none()).map(named_as_lost).unwrap_or_default()
}

fn named_as_lost(command: &HintCommand) -> Vec<String> {
    let names = command.flags.iter().flat_map(|flag| match flag {
        HintFlag::Lost(HintMembers::Named(names)) => names.as_slice(),
        _ => &[],
    });
    names.cloned().collect()
}

/// Describes the effects of an accepted command that its hint does not mention: other changes in the file, and weaker
/// TLS.
fn surprises(plan: &PlanDocument, command: &HintCommand, offer: &HintRequest) -> Vec<String> {
    let named = offer.request.change().map(|asked| &asked.members.restart | &asked.members.replace);
    let named = named.filter(|named| !named.is_empty() && command.verb.is_some());
    let unasked = plan.changes.iter().filter(|change| {
        let is_asked = |named: &BTreeSet<_>| change.entry.iter().any(|name| named.contains(name));
        change.kind != ChangeKind::Keep && named.as_ref().is_some_and(|named| !is_asked(named))
    });
    let unasked: Vec<_> = unasked.map(|it| format!("{} {}", it.kind, it.member)).collect();
    let of_file = (!unasked.is_empty())
        .then(|| format!("the command below also applies the file: {}", unasked.join(", ")));

    let is_grave = |finding: &&Finding| finding.is(Code::WeakensTls);
    let grave = plan.findings.iter().filter(is_grave);
    let grave = grave.map(|it| format!("with the command below, {}", it.message.as_str()));

    of_file.into_iter().chain(grave).collect()
}

fn add_once(lines: &mut Vec<Text>, line: impl Into<Text>) {
    let line = line.into();
    if !lines.contains(&line) {
        lines.push(line);
    }
}
