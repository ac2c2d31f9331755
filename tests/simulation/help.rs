//! An operator who does only what the output says first. Once the faults end, that must lead to the goal.
//!
//! The operator tries nothing out, and undoes nothing. So a help that is wrong, or stands before the right one, is a breach
//! even if a later help would have worked.

mod acceptance;
mod chores;
mod commands;
mod conditions;
mod doctor;
mod edits;
mod reading;
mod tasks;

use std::collections::BTreeSet;
use std::fmt;

use etcdplan::internal::{Exit, Finding, HintTask};

use crate::laws::Law;
use crate::operator::{Life, Output};
use crate::story::{Command, Entry, File, Flags, Misdeed, Mishap, Switch, TlsSection};
use crate::world::{Host, Power, SECOND};

use chores::Chore;
use commands::map_flags;
pub use commands::whole_command;
use reading::{Reader, Unreadable};

/// A way out with more commands has no end, although each of its situations is new.
const MOST_COMMANDS: usize = 32;

/// What a help tells the operator to do.
#[derive(Clone, Debug)]
struct Advice {
    chores: Vec<Chore>,
    file: File,
    command: Command,
    /// Whether the quota in that file is meant to stay.
    sets_quota: bool,
    /// The `tls` section of the goal, if the hint changes that for good.
    lasting_tls: Option<TlsSection>,
}

impl Life {
    pub fn follow_first_help(&mut self, mishap: Option<Mishap>) {
        let goal = self.file.clone();
        if let Ok(Some(advice)) = self.next_advice(&goal) {
            self.follow(&advice, mishap);
            self.edit(&goal);
        }
    }

    /// The same, but without any work by hand or edit of the file that the help asks for.
    pub fn follow_first_command(&mut self) {
        let file = self.file.clone();
        if let Ok(Some(advice)) = self.next_advice(&file) {
            self.follow(&Advice::new(&file, advice.command), None);
        }
    }

    /// Ends the faults, and follows the help until the cluster matches the file.
    pub fn find_way_out(&mut self) {
        self.world.end_faults();
        // The hook may fail once more, but only in a way that the driver can see.
        let is_unseen = |it: &mut Misdeed| {
            !self.site.reads_new_hosts()
                && matches!(it, Misdeed::BreaksSettings | Misdeed::ReplacesBinaries)
        };
        self.world.next_misdeed.take_if(is_unseen);
        let is_lost = self.world.has_lost_everything();
        if is_lost {
            self.world.erase();
        }
        let flags =
            if is_lost { Flags::default().with(Switch::Bootstrap) } else { Flags::default() };
        let goal = self.file_without_lost_hosts();
        let first = Advice::new(&goal, Command::Apply(flags));
        match self.walk(first, goal) {
            Ok(commands) => self.judge.coverage.count_way_out(commands),
            Err(how) => self.judge.require(false, Law::ThereIsAWayOut, how),
        }
        self.judge.end_rescue(&self.world);
    }

    /// Returns the number of commands, or else how the help has failed.
    fn walk(&mut self, mut advice: Advice, mut goal: File) -> Result<usize, String> {
        let mut followed = BTreeSet::new();
        for commands in 1..=MOST_COMMANDS {
            if !followed.insert((advice.to_string(), self.situation())) {
                self.tell(|| advice.to_string());
                return Err(format!("the same advice comes back, after {}", self.last_code()));
            }
            if advice.sets_quota {
                goal.quota = advice.file.quota;
            }
            if let Some(tls) = advice.lasting_tls.take() {
                goal.tls = tls;
            }
            self.follow(&advice, None);
            if self.judge.breach.is_some() || self.has_reached(&goal) {
                return Ok(commands);
            }
            let next = self.next_advice(&goal).map_err(|unreadable| unreadable.to_string())?;
            advice = next.ok_or_else(|| format!("no help applies, after {}", self.last_code()))?;
        }
        Err("the advice has no end".to_owned())
    }

    fn last_code(&self) -> String {
        let first = self.last.as_ref().and_then(|(_, output)| output.findings.first());
        first.map_or("no finding".to_owned(), |finding| finding.code.to_string())
    }

    fn file_without_lost_hosts(&mut self) -> File {
        let mut file = self.file.clone();
        for entry in &mut file.members {
            if self.world.host(entry.host).power == Power::Gone {
                let number = self.world.spare_host();
                self.world.host(number);
                let Entry { is_learner, has_tls, .. } = *entry;
                *entry = Entry { has_tls, is_learner, ..Entry::new(number) };
            }
        }
        file
    }

    fn follow(&mut self, advice: &Advice, mishap: Option<Mishap>) {
        self.prepare(advice);
        self.run(&advice.command, mishap);
        if let Some(disaster) = self.world.disasters.pop() {
            self.judge.require(false, Law::NoDisaster, disaster);
        }
    }

    /// Does all that comes before the command.
    fn prepare(&mut self, advice: &Advice) {
        self.tell(|| advice.to_string());
        self.edit(&advice.file);
        for chore in &advice.chores {
            self.do_chore(*chore);
            self.world.pass(6 * SECOND);
        }
    }

    /// The one thing that the operator does after the last command.
    fn next_advice(&mut self, goal: &File) -> Result<Option<Advice>, Unreadable> {
        let Some((command, output)) = self.last.clone() else { return Ok(None) };
        let (command, plain) = (without_until(command), Command::Apply(Flags::default()));
        let chores = self.cluster_id.map(|_| Chore::ForgetClusterId).into_iter().collect();
        let back = Advice { chores, ..Advice::new(goal, plain.clone()) };
        let is_success =
            output.is_complete && (output.has_acted || output.exit == Some(Exit::Done));
        let is_detour = self.file != *goal || (!output.has_acted && command != plain);
        // A recovery has had the file only "until the cluster is back".
        let is_back = !matches!(command, Command::Apply(_))
            && output.has_acted
            && self.world.leader().is_some()
            && output.at_the_end.first().is_none_or(|why| why.code != "E0330");
        if is_detour && (is_success || is_back) {
            return Ok(Some(back));
        }
        if output.has_acted || output.exit.is_none() {
            // The other findings were printed before the run, and are about the cluster as it was then.
            let rest = if is_success {
                back
            } else {
                Advice::new(&self.file, continuation(&command, &output))
            };
            return Ok(self.first_advice(&output.at_the_end, &rest.command, goal)?.or(Some(rest)));
        }
        let first_help = output.findings.first().and_then(|finding| finding.help.first());
        if first_help.is_some_and(|help| help.tasks.contains(&HintTask::ContinueRestore)) {
            let command = self.unfinished_apply().and_then(|it| self.continuing_command(&it));
            return Ok(command.map(|command| Advice::new(&self.file, command)));
        }
        match self.first_advice(&output.findings, &command, goal)? {
            None if is_success => {
                let problems = self.status().findings;
                self.first_advice(&problems, &plain, goal)
            }
            advice => Ok(advice),
        }
    }

    /// The first help whose condition holds. The findings are in the order in which they are printed.
    fn first_advice(
        &self,
        findings: &[Finding],
        command: &Command,
        goal: &File,
    ) -> Result<Option<Advice>, Unreadable> {
        for finding in findings {
            for hint in &finding.help {
                if let Some(advice) =
                    (Reader { life: self, finding, hint, command, goal }).read()?
                {
                    return Ok(Some(advice));
                }
            }
        }
        Ok(None)
    }

    fn has_reached(&self, goal: &File) -> bool {
        let is_applied = matches!(&self.last, Some((Command::Apply(_), output)) if output.exit == Some(Exit::Done));
        let Some(replica) = self.world.leading().filter(|_| is_applied && self.file == *goal)
        else {
            return false;
        };
        let is_well = |entry: &Entry| {
            let host = self.world.hosts.get(&entry.host);
            let runs = |host: &Host| {
                host.process
                    .as_ref()
                    .is_some_and(|process| process.minor == goal.minor && process.leader.is_some())
            };
            host.is_some_and(|host| runs(host) && host.check_starts().is_ok())
                && (entry.is_learner || !self.world.drained.contains(&*entry.name()))
        };
        replica.members.len() == goal.members.len()
            && !replica.has_alarm
            && replica.downgrade.is_none()
            && goal.members.iter().all(is_well)
    }

    /// All that can make the same advice end in another way.
    fn situation(&self) -> String {
        let hosts = self.world.hosts.iter().map(|(number, host)| {
            let data = host.data.as_ref().map(|data| {
                (data.replica.cluster, data.format, data.replica.members.len(), data.file_size)
            });
            let process =
                host.process.as_ref().map(|process| (process.minor, &process.settings.peer_urls));
            let setup = (host.power, host.starts_at_boot, &host.defects, &host.stored);
            let setup = (setup, host.lacks, host.unconfigured, host.has_other_ca);
            let setup = (
                setup,
                &host.tls,
                &host.admin,
                &host.tls_records,
                host.process.as_ref().map(|it| &it.trusted),
            );
            format!(
                "{number} {} {data:?} {process:?} {} {setup:?}",
                host.installed,
                host.untried_since.is_some()
            )
        });
        let cluster = self.world.leading().map(|replica| {
            (
                replica.has_alarm,
                replica.history,
                replica.downgrade.is_some(),
                &replica.members,
                replica.keys.len(),
                replica.lock.map(|_| self.world.now),
                self.world
                    .last_apply()
                    .map(|last| format!("{} {}", last["settings"], last["finished"])),
            )
        });
        format!(
            "{} {cluster:?} {:?} {:?}",
            hosts.collect::<String>(),
            self.world.drained,
            (
                self.cluster_id,
                self.passes_endpoints,
                self.world.next_misdeed,
                self.world.is_data_dir_named,
                &self.site.policies,
            )
        )
    }
}

/// The command that a run prints after "To continue".
pub fn continuation(command: &Command, output: &Output) -> Command {
    match command {
        Command::Apply(flags) if !output.needs_replace && output.exit.is_some() => {
            Command::Apply(Flags { replace: Vec::new(), ..flags.clone() })
        }
        Command::Recover(flags) if !flags.has(Switch::AtOnce) => Command::ApplySaved(0),
        other => other.clone(),
    }
}

fn without_until(command: Command) -> Command {
    map_flags(&command, |flags| Flags { until: None, ..flags }).unwrap_or(command)
}

impl Advice {
    fn new(file: &File, command: Command) -> Self {
        Self {
            chores: Vec::new(),
            file: file.clone(),
            command,
            sets_quota: false,
            lasting_tls: None,
        }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("=> ")?;
        self.chores.iter().try_for_each(|chore| write!(f, "{chore:?}; "))?;
        write!(f, "file {}; {}", self.file, self.command)
    }
}
