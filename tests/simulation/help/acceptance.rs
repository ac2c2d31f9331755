//! What etcdplan saves or advises, `apply` accepts, and the remedies on one screen agree on the members.
//!
//! Each command is tried on a copy of the life, so nothing has changed since it was saved or advised.
//!
//! The first law holds if the command read the hosts. It excludes commands that are marked `unchecked`, or need a
//! backup or an address filled in. The second law excludes remedies that are alternatives.

use std::collections::BTreeSet;

use etcdplan::internal::{
    Finding, Hint, HintCheckStatus, HintFlag, HintOrder, HintPremise, HintSubcommand, Severity,
};

use crate::help::Advice;
use crate::help::conditions::is_conditional;
use crate::help::reading::Reader;
use crate::laws::Law;
use crate::operator::{Life, Output};
use crate::story::{Command, Switch};
use crate::world::SECOND;

impl Life {
    /// Judges what a command has just saved or advised. Only a command that has read the hosts answers for them.
    pub fn check_acceptance(&mut self, command: &Command, output: &Output) {
        let has_host_facts = match command {
            Command::Apply(flags) | Command::Plan(flags) => {
                self.site.refreshes() && !flags.has(Switch::NoRefresh)
            }
            Command::Recover(_) => self.site.refreshes(),
            Command::Doctor => true,
            Command::ApplySaved(_) | Command::Backup | Command::Status | Command::Help => false,
        };
        if !has_host_facts || output.has_acted || self.judge.breach.is_some() {
            return;
        }

        match command {
            _ if output.is_saved && !output.is_complete => {
                let saved = Advice::new(&self.file, Command::ApplySaved(0));
                self.require_accepted(&[saved], &[], "a saved plan");
            }
            // Of several problems, the later ones may have to wait for the first. `doctor.rs` follows them in order.
            Command::Doctor => {
                self.check_remedies(command, output.findings.first(), &[], "`doctor`");
            }
            _ if output.is_plan_refused => {
                let refusals = output.findings.iter().filter(|it| it.severity > Severity::Warning);
                self.check_remedies(command, refusals, &output.findings, "a refusal");
            }
            _ => {}
        }
    }

    /// Judges what `status --hosts` prints now.
    pub fn check_one_remedy(&mut self) {
        if self.judge.breach.is_some() {
            return;
        }

        let mut later = self.clone();
        // The lock of a killed run expires.
        later.world.pass(20 * SECOND);
        let findings = later.all_remedies();
        let mut member_lists = BTreeSet::new();
        for finding in &findings {
            let first_way =
                remedies(finding, true).into_iter().take_while(|it| !it[0].order.is_alternative());
            for remedy in first_way
                .filter(|it| !is_conditional(it[0]) && !it.iter().any(|hint| is_second_try(hint)))
            {
                let steps = later.read_remedy(finding, &remedy, &Command::Status);
                let last = steps.iter().flatten().last().filter(|it| applies_members(&it.command));
                member_lists.extend(last.map(|step| {
                    let members = step.file.members.iter();
                    members.map(|entry| (entry.number, entry.host)).collect::<BTreeSet<_>>()
                }));
            }
        }

        self.judge.coverage.count_screen();
        if member_lists.len() > 1 {
            self.tell(|| findings.iter().map(|it| it.to_string() + "\n").collect());
            self.judge.require(false, Law::OneRemedy, "two remedies lead to different members");
        }
    }

    /// Tries each remedy whose command is printed as checked, and whose condition holds. The refusals on the `screen`
    /// have remedies of their own.
    fn check_remedies<'f>(
        &mut self,
        command: &Command,
        findings: impl IntoIterator<Item = &'f Finding>,
        screen: &[Finding],
        source: &str,
    ) {
        for finding in findings {
            let others: Vec<_> = screen.iter().filter(|it| *it != finding).collect();
            for remedy in remedies(finding, *command == Command::Doctor) {
                if remedy.last().is_some_and(|last| names_checked_command(last))
                    && let Some(steps) = self.read_remedy(finding, &remedy, command)
                {
                    let what = format!("a command that {source} ({}) advises", finding.code);
                    self.require_accepted(&steps, &others, &what);
                }
            }
        }
    }

    /// Reads each step with the edits of the earlier ones. Returns `None` unless the operator would take them all.
    fn read_remedy(
        &self,
        finding: &Finding,
        remedy: &[&Hint],
        command: &Command,
    ) -> Option<Vec<Advice>> {
        let mut life = self.clone();
        let mut steps = Vec::new();
        for hint in remedy {
            // Only a premise says whether the operator wants an alternative.
            if hint.title.is_some() && hint.premises.is_empty() {
                return None;
            }
            let reader = Reader { life: &life, finding, hint, command, goal: &self.file };
            let step = reader.read().ok()??;
            life.edit(&step.file);
            steps.push(step);
        }
        Some(steps)
    }

    /// Does the manual work of all steps, and then runs the command of the last one.
    fn require_accepted(&mut self, steps: &[Advice], known: &[&Finding], what: &str) {
        let Some(last) = steps.last() else { return };
        let mut copy = self.clone();
        copy.transcript = self.transcript.as_ref().map(|_| Vec::new());
        // Only `apply` checks the CA's key, and no archive is fetched for a plan that is merely advised.
        copy.world.missing.clear();
        for step in steps {
            copy.prepare(step);
        }
        let output = copy.try_out(&last.command);
        self.judge.coverage.count_tried_advice();

        let is_new = |it: &&Finding| {
            it.severity > Severity::Warning && known.iter().all(|other| other.code != it.code)
        };
        if (output.is_plan_refused || !output.is_complete)
            && let Some(refusal) = output.findings.iter().find(is_new)
        {
            self.tell(|| format!("  on a copy:\n{}", copy.transcript.unwrap().join("\n")));
            let how = format!("{what} is refused with {}", refusal.code);
            self.judge.require(false, Law::AdviceIsAccepted, how);
        }
    }
}

/// Splits the hints of a finding into remedies. A remedy is a hint, and those that follow it with "then", up to its
/// first command. If the finding `is_diagnosis`, work by hand also belongs to the remedy after it.
fn remedies(finding: &Finding, is_diagnosis: bool) -> Vec<Vec<&Hint>> {
    let mut all: Vec<Vec<&Hint>> = Vec::new();
    for hint in &finding.help {
        match all.last_mut() {
            Some(remedy)
                if hint.order == HintOrder::Next
                    || (is_diagnosis && is_manual_work(remedy, hint)) =>
            {
                if !remedy.iter().any(|step| names_command(step)) {
                    remedy.push(hint);
                }
            }
            _ => all.push(vec![hint]),
        }
    }
    all
}

/// Whether `next` continues a `remedy` that so far only has unconditional work by hand.
fn is_manual_work(remedy: &[&Hint], next: &Hint) -> bool {
    !remedy.iter().any(|step| names_command(step))
        && !is_conditional(remedy[0])
        && !next.order.is_alternative()
}

fn names_command(hint: &Hint) -> bool {
    hint.command().is_some_and(|command| {
        !matches!(command.verb, Some(HintSubcommand::Doctor | HintSubcommand::Backup))
    })
}

/// No check can know which backup the operator will fill in.
fn names_checked_command(hint: &Hint) -> bool {
    let mut flags = hint.command().into_iter().flat_map(|command| &command.flags);
    names_command(hint)
        && hint.check != HintCheckStatus::Unchecked
        && !flags.any(|flag| matches!(flag, HintFlag::Backup(_)))
}

/// Whether the work of a hint is an alternative to something that the same hint has the operator try first.
fn is_second_try(hint: &Hint) -> bool {
    hint.premises
        .iter()
        .any(|it| matches!(it, HintPremise::HostStaysOff | HintPremise::NothingChanged))
}

/// Upkeep leaves the members as they are, whatever the file says.
fn applies_members(command: &Command) -> bool {
    match command {
        Command::Apply(flags) | Command::Plan(flags) => {
            !flags.has(Switch::FreeSpace) && flags.defragment.is_empty()
        }
        _ => *command != Command::Status,
    }
}
