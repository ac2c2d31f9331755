//! Turns a hint into a remedy that works: the hint itself if its command is accepted, or else the steps that clear the
//! way for it.

use std::collections::BTreeSet;
use std::mem;

use super::offer::{self, HintRequest};
use super::{HintChecker, is_refusal};
use crate::base::finding::{Code, Finding};
use crate::base::help::{
    Hint, HintCheckStatus, HintCommand, HintFlag, HintMembers, HintOrder, HintPremise, HintStep,
    HintSubcommand, HintTask,
};
use crate::base::text::listed;
use crate::plan::Plan;
use crate::plan::diff::ChangeKind;

/// How many levels of remedies are followed, since the remedy for a refusal may be refused too. Deeper commands are
/// omitted.
const MAX_DEPTH: usize = 2;

/// Adds checked hints to a finding.
#[derive(Clone, Copy)]
pub(super) struct RemedyWriter<'a> {
    checker: HintChecker<'a>,
    /// The findings that have their own remedies elsewhere in the output.
    shown: &'a [Finding],
    /// The refusals of the outer commands, for which this remedy clears the way.
    pending: &'a [Finding],
    /// The number of those outer commands.
    depth: usize,
}

/// A hint whose command is refused for reasons that the output does not show yet.
struct RefusedHint<'a> {
    hint: &'a Hint,
    command: &'a HintCommand,
    plan: &'a Plan,
    obstacles: Vec<Finding>,
}

impl<'a> RemedyWriter<'a> {
    pub(super) const fn new(checker: HintChecker<'a>, shown: &'a [Finding]) -> Self {
        Self { checker, shown, pending: &[], depth: 0 }
    }

    /// Plans the hint's command, and adds the hint to `finding`, after whatever must be done before it.
    pub(super) fn add(self, finding: &mut Finding, hint: Hint) {
        if self.depth > MAX_DEPTH && hint.command().is_some() {
            return;
        }

        let checker = self.checker;
        let is_addition = hint.command().is_some_and(|command| command.verb.is_none());
        let hint = hint.without_settings(|name, value| checker.file_has(name, value));
        let hint =
            hint.fitted(|flags| checker.is_refused && offer::accepts(checker.request, flags));
        let Some(command) = hint.command().filter(|_| hint.check == HintCheckStatus::Pending)
        else {
            return add_once(&mut finding.help, hint);
        };

        let offer = HintRequest::new(command, checker);
        let Some((plan, offer)) = offer.and_then(|it| Some((checker.plan(&it)?, it))) else {
            return add_once(&mut finding.help, hint.unchecked_with_flags());
        };
        let (known, obstacles): (Vec<_>, Vec<_>) =
            checker.refusals(&plan).into_iter().partition(|refusal| self.is_known(refusal));

        if obstacles.iter().any(|it| it.is(Code::MemberNotLost)) && !offer.lost.is_empty() {
            // The condition of this hint is false. If it is the only way out, `recover` says which members are lost.
            if self.depth == 0 && !is_addition {
                add_once(&mut finding.help, hint.run(HintSubcommand::Recover).unchecked());
            }
        } else if !obstacles.is_empty() {
            self.add_refused(finding, RefusedHint { hint: &hint, command, plan: &plan, obstacles });
        } else if known.is_empty() || (checker.is_refused && !is_plain_recovery(&hint)) {
            // Several refusals of one plan are fixed together. Anywhere else, the known obstacle has its own hint.
            // A plain `recover` would only repeat the refusals that are shown.
            for effect in surprises(&plan, command, &offer) {
                add_once(&mut finding.details, effect);
            }
            let clears_finding = known.iter().all(|it| it.code != finding.code);
            let hint =
                if clears_finding { self.marked(hint, &plan) } else { hint.unchecked_with_flags() };
            add_once(&mut finding.help, hint);
        }
    }

    /// Whether the output already tells the operator to resolve this refusal. A mere warning of the same problem does
    /// not, beside a refused command. An alarm or a lost quorum does, because it keeps its code in any plan.
    fn is_known(self, refusal: &Finding) -> bool {
        let counts = |shown: &&Finding| {
            !self.checker.is_refused || is_refusal(shown) || shown.code == refusal.code
        };
        refusal.is_among(self.shown.iter().filter(counts).chain(self.pending))
    }

    /// Adds the obstacles as details, then their remedies, and then the command itself.
    fn add_refused(self, finding: &mut Finding, mut refused: RefusedHint<'_>) {
        if let Some(root) = self.root_obstacle(&refused) {
            refused.obstacles = vec![root];
        }
        // Manual work comes before any command.
        refused
            .obstacles
            .sort_by_key(|it| it.help.first().is_some_and(|first| first.command().is_some()));
        let RefusedHint { hint, command, plan, ref obstacles } = refused;
        let pending = &[self.pending, obstacles].concat();
        let nested = RemedyWriter { pending, depth: self.depth + 1, ..self };
        let without_lost = self.without_lost_members(command, obstacles);

        let is_nested_recovery = self.depth > 0 && hint.recovers() && plan.steps.is_empty();
        let explains_itself = is_plain_recovery(hint) || is_nested_recovery;
        // Data can be missing for a different reason on each host.
        let is_manual = |it: &Finding| {
            !it.is(Code::MemberMayBeAlive)
                && it.help.first().is_some_and(|it| it.command().is_none())
        };
        let share_remedy = obstacles.iter().all(is_manual)
            && obstacles.is_sorted_by(|one, next| one.help.first() == next.help.first());
        if self.checker.is_refused && explains_itself && obstacles.len() > 1 && !share_remedy {
            // In one list, the remedies of several refusals would not show which member each is for.
            add_once(&mut finding.help, hint.clone().unchecked());
            if let Some(for_all) = without_lost {
                nested.add(finding, for_all);
            }
            return;
        }

        let (mut leads_on, hints_before) = (false, finding.help.len());
        for obstacle in obstacles {
            describe(finding, command, obstacle);
            // Every obstacle must go, so the remedies of several are steps and not choices.
            let mut is_next_step = finding.help.len() > hints_before;

            for mut remedy in remedies_for(command, obstacle) {
                // Any other remedy only clears the way for the command.
                leads_on |= remedy.step == HintStep::ChangeFlags || remedy.recovers();
                let declares_lost = !lost_members(&remedy).is_empty();
                if let HintStep::Run(added @ HintCommand { verb: None, .. }) = &mut remedy.step {
                    *added = command.with_all(mem::take(&mut added.flags));
                    leads_on = true;
                }
                let remedy = match &without_lost {
                    Some(for_all) if declares_lost => for_all.clone(),
                    _ => remedy.under(hint),
                };

                let is_next = mem::take(&mut is_next_step) && !is_listed(&remedy, finding);
                nested.add(finding, if is_next { remedy.next() } else { remedy });
            }
        }

        if !leads_on {
            // Setting a host up leaves the plan as it is. After any other remedy, a different plan is checked.
            let keeps_plan = obstacles.iter().all(|obstacle| obstacle.is(Code::HostNotReady));
            let again = hint.clone().next();
            let again =
                if keeps_plan { self.marked(again, plan) } else { again.unchecked_with_flags() };
            add_once(&mut finding.help, again);
        }
    }

    /// Returns the obstacle whose flag also removes all the others. Their remedies are then needless, and an edit among
    /// them could break the command.
    fn root_obstacle(self, refused: &RefusedHint<'_>) -> Option<Finding> {
        let RefusedHint { command, obstacles, .. } = refused;
        let suffices = |added: &HintCommand| {
            let command = command.with_all(added.flags.iter().cloned());
            let plan =
                HintRequest::new(&command, self.checker).and_then(|it| self.checker.plan(&it));
            plan.is_some_and(|plan| self.checker.refusals(&plan).iter().all(|it| self.is_known(it)))
        };
        let is_root = |obstacle: &&Finding| {
            let remedies = remedies_for(command, obstacle);
            let unconditional = remedies.iter().filter(|it| it.conditions.is_empty());
            unconditional.filter_map(Hint::command).filter(|it| it.verb.is_none()).any(suffices)
        };
        obstacles.iter().filter(|_| obstacles.len() > 1).find(is_root).cloned()
    }

    /// Marks a hint as planned or unchecked. A command that shares a refusal with an outer one is not accepted yet.
    fn marked(self, hint: Hint, plan: &Plan) -> Hint {
        if self.checker.refusals(plan).iter().any(|refusal| refusal.is_among(self.pending)) {
            return hint.unchecked_with_flags();
        }
        self.checker.marked(hint, plan)
    }

    /// Returns one hint to run `recover` without all the members that its `obstacles` offer to declare lost. A command
    /// that names only one of them would be refused for the others.
    fn without_lost_members(self, command: &HintCommand, obstacles: &[Finding]) -> Option<Hint> {
        let answers = |name: &String| {
            let members = &self.checker.recording.live.members;
            members.iter().any(|it| it.endpoint.is_some() && it.to_string() == *name)
        };
        let offered = obstacles.iter().flat_map(|it| &it.help).flat_map(lost_members);
        let lost: BTreeSet<_> = offered.filter(|name| !answers(name)).collect();
        if lost.is_empty() || !command.recovers() {
            return None;
        }

        let command = command.with_all(lost.iter().map(HintFlag::lost));
        let all = named_as_lost(&command);
        let verb = if all.len() == 1 { "is" } else { "are" };
        Some(
            HintPremise::Gone(all.clone())
                .when(format!("if {} {verb} gone permanently", listed(&all)))
                .run(command),
        )
    }
}

fn is_plain_recovery(hint: &Hint) -> bool {
    hint.order == HintOrder::Independent && hint.command() == Some(&HintSubcommand::Recover.into())
}

/// Says in the details of `finding` why a command is refused.
fn describe(finding: &mut Finding, command: &HintCommand, obstacle: &Finding) {
    let line = format!("`{}` is refused: {}", command.title(), obstacle.message.as_str());
    add_once(&mut finding.details, line);
    // The details of such a refusal list what to set up on the host.
    let lines = if obstacle.is(Code::HostNotReady) { usize::MAX } else { 2 };
    for line in obstacle.details.iter().take(lines).cloned() {
        add_once(&mut finding.details, line);
    }
}

/// Returns the hints of a refusal that get its command accepted.
fn remedies_for(command: &HintCommand, obstacle: &Finding) -> Vec<Hint> {
    // The name belongs to a member, so it is not a misspelling.
    if obstacle.is(Code::UnknownMemberInFlag) {
        return vec![
            HintTask::AddEntryFor(command.clone())
                .say("add that member to `members` in the file")
                .edits_file(),
        ];
    }
    // An alternative gives up on the command.
    obstacle.help.iter().take_while(|hint| !hint.order.is_alternative()).cloned().collect()
}

/// Whether `finding` already has a hint in the same words.
fn is_listed(hint: &Hint, finding: &Finding) -> bool {
    finding.help.iter().any(|other| {
        other.order == hint.order
            && other.conditions == hint.conditions
            && other.words == hint.words
    })
}

/// Returns the members that a remedy declares lost by adding `--lost` to the refused command.
fn lost_members(remedy: &Hint) -> Vec<String> {
    remedy.command().filter(|added| added.verb.is_none()).map_or_default(named_as_lost)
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
fn surprises(plan: &Plan, command: &HintCommand, offer: &HintRequest) -> Vec<String> {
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

fn add_once<T: PartialEq>(lines: &mut Vec<T>, line: impl Into<T>) {
    let line = line.into();
    if !lines.contains(&line) {
        lines.push(line);
    }
}
