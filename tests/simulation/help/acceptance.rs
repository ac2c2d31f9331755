//! What etcdplan saves or advises, `apply` accepts, and the remedies on one screen agree on the members.
//!
//! Each command is tried on a copy of the life, so nothing has changed since it was saved or advised.

use std::collections::BTreeSet;

use etcdplan::finding::{Finding, Severity};
use etcdplan::text::Text;

use crate::help::Advice;
use crate::help::reading::{Reader, clauses};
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
            let texts = super::texts(finding);
            let first_way = remedies(&texts, true).into_iter().take_while(|it| !is_alternative(it));
            for remedy in first_way.filter(|it| !has_condition(it)) {
                // In "do this; if that holds, do the other", the second clause is an alternative.
                let remedy: Vec<_> = remedy.iter().map(|help| clauses(help)[0]).collect();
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
            for remedy in remedies(&super::texts(finding), *command == Command::Doctor) {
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
        remedy: &[&str],
        command: &Command,
    ) -> Option<Vec<Advice>> {
        let mut life = self.clone();
        let mut steps = Vec::new();
        for help in remedy {
            let reader = Reader { life: &life, finding, help, command, goal: &self.file };
            let read = |help| Reader { help, ..reader }.read().ok().flatten();
            let step = clauses(help.trim_start_matches("or, ")).into_iter().find_map(read)?;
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
fn remedies(texts: &[Text], is_diagnosis: bool) -> Vec<Vec<&str>> {
    let mut all: Vec<Vec<&str>> = Vec::new();
    let helps: Vec<_> = texts.iter().map(Text::as_str).collect();
    for help in helps {
        match all.last_mut() {
            Some(remedy)
                if help.starts_with("then ") || (is_diagnosis && is_manual_work(remedy, help)) =>
            {
                if !remedy.iter().any(|step| names_command(step)) {
                    remedy.push(help);
                }
            }
            _ => all.push(vec![help]),
        }
    }
    all
}

/// Whether `next` continues a `remedy` that so far only has unconditional work by hand.
fn is_manual_work(remedy: &[&str], next: &str) -> bool {
    !remedy.iter().any(|step| names_command(step))
        && !has_condition(remedy)
        && !is_alternative(&[next])
}

fn names_command(help: &str) -> bool {
    ["`etcdplan apply", "`etcdplan plan", "`etcdplan recover", ": `--"]
        .iter()
        .any(|words| help.contains(words))
}

/// No check can know which backup or address the operator will fill in.
fn names_checked_command(help: &str) -> bool {
    let open_ends = ["(unchecked)", "--backup ", "`--endpoints`"];
    names_command(help) && !open_ends.iter().any(|words| help.contains(words))
}

fn is_alternative(remedy: &[&str]) -> bool {
    remedy.first().is_some_and(|first| first.starts_with("or, "))
}

fn has_condition(remedy: &[&str]) -> bool {
    remedy.first().is_some_and(|first| first.starts_with("if ") || first.starts_with("only if "))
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
