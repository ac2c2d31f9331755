//! An operator who does only what the output says. Once the faults end, that must lead to the goal.

mod reading;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use etcdplan::internal::Exit;

use crate::laws::Law;
use crate::operator::{Life, Output};
use crate::story::{Command, Entry, File, Flags, Mishap, Switch};
use crate::world::{Host, Power, SECOND};

use reading::map_flags;

/// How many commands the operator gives before giving up.
const PATIENCE: usize = 64;

/// What a help tells the operator to do.
#[derive(Clone, Debug)]
struct Advice {
    chore: Option<Chore>,
    file: File,
    command: Command,
}

/// Work without etcdplan.
#[derive(Clone, Copy, Debug)]
enum Chore {
    StartStoppedMembers,
    Install(u16),
    /// Stops the etcd of everyone who is no member, and moves its data away.
    ClearForeignData,
    NameCluster,
    ForgetClusterId,
    PassEndpoints,
}

impl Life {
    pub fn follow_first_help(&mut self, mishap: Option<Mishap>) {
        let goal = self.file.clone();
        if let Some(advice) = self.advice(&goal).first() {
            self.follow(advice, mishap);
            self.edit(&goal);
        }
    }

    /// Ends the faults, and follows the help until the cluster matches the file. What is done stays done.
    pub fn find_way_out(&mut self) {
        self.world.end_faults();
        let is_lost = self.world.has_lost_everything();
        if is_lost {
            self.world.erase();
        }
        let flags =
            if is_lost { Flags::default().with(Switch::Bootstrap) } else { Flags::default() };
        let goal = self.file_without_lost_hosts();
        let first = Advice { chore: None, file: goal.clone(), command: Command::Apply(flags) };
        let is_found = self.walk(first, &goal);
        let code = self
            .last
            .iter()
            .flat_map(|(_, output)| &output.findings)
            .next()
            .map(|finding| finding.code.clone());
        let how = format!("no help leads to the goal, after {}", code.unwrap_or_default());
        self.judge.require(is_found, Law::ThereIsAWayOut, how);
    }

    /// Takes the first advice that is new in this situation, but tires of one that has acted twice. If a command has
    /// changed nothing, the advice before it still stands. Returns whether the goal was reached.
    fn walk(&mut self, first: Advice, goal: &File) -> bool {
        let (mut open, mut tried) = (vec![first], BTreeSet::new());
        let mut uses = BTreeMap::<String, usize>::new();
        for commands in 1..=PATIENCE {
            let situation = self.situation();
            let is_new =
                |advice: &&Advice| !tried.contains(&(advice.to_string(), situation.clone()));
            let weariness =
                |advice: &&Advice| uses.get(&advice.to_string()).map_or(0, |uses| uses / 2);
            let Some(advice) = open.iter().filter(is_new).min_by_key(weariness) else {
                // A detour has led back to a known situation, in which other advice is now less tiresome.
                tried.clear();
                continue;
            };
            tried.insert((advice.to_string(), situation));
            self.follow(advice, None);
            if self.judge.breach.is_some() || self.has_reached(goal) {
                self.judge.coverage.count_way_out(commands);
                return true;
            }
            if self.last.as_ref().is_some_and(|(_, output)| output.has_acted) {
                *uses.entry(advice.to_string()).or_default() += 1;
                open.clear();
            }
            open.splice(0..0, self.advice(goal));
        }
        false
    }

    fn file_without_lost_hosts(&mut self) -> File {
        let mut file = self.file.clone();
        for place in 0..file.members.len() {
            let entry = file.members[place];
            if self.world.host(entry.host).power == Power::Gone {
                let number =
                    (21..u8::MAX).find(|number| !self.world.hosts.contains_key(number)).unwrap();
                self.world.host(number);
                file.members[place] = Entry { is_learner: entry.is_learner, ..Entry::new(number) };
            }
        }
        file
    }

    fn follow(&mut self, advice: &Advice, mishap: Option<Mishap>) {
        self.tell(|| advice.to_string());
        self.edit(&advice.file);
        if let Some(chore) = advice.chore {
            self.do_chore(chore);
            self.world.pass(6 * SECOND);
        }
        self.run(&advice.command, mishap);
        if let Some(disaster) = self.world.disasters.pop() {
            self.judge.require(false, Law::NoDisaster, disaster);
        }
    }

    fn do_chore(&mut self, chore: Chore) {
        let newest = self.world.newest().cloned();
        let is_member = |host: &Host| {
            let owner = host.data.as_ref().zip(newest.as_ref());
            owner.is_some_and(|(data, newest)| {
                data.replica.cluster == newest.cluster && newest.member(data.member).is_some()
            })
        };
        match chore {
            Chore::StartStoppedMembers => {
                let is_down = |(_, host): &(&u8, &Host)| {
                    host.power == Power::On && host.process.is_none() && is_member(host)
                };
                for number in self
                    .world
                    .hosts
                    .iter()
                    .filter(is_down)
                    .map(|(number, _)| *number)
                    .collect::<Vec<_>>()
                {
                    let _ = self.world.launch(number);
                }
            }
            Chore::Install(minor) => self.world.install_everywhere(minor),
            Chore::ClearForeignData => {
                for host in self.world.hosts.values_mut().filter(|host| {
                    host.power == Power::On && host.data.is_some() && !is_member(host)
                }) {
                    (host.process, host.data, host.starts_at_boot) = (None, None, false);
                }
            }
            Chore::NameCluster => self.cluster_id = newest.map(|replica| replica.cluster),
            Chore::PassEndpoints => self.passes_endpoints = true,
            Chore::ForgetClusterId => self.cluster_id = None,
        }
    }

    /// Everything that the last output, and then `status`, tell the operator to do.
    fn advice(&mut self, goal: &File) -> Vec<Advice> {
        let Some((command, output)) = self.last.clone() else { return Vec::new() };
        let command = without_until(command);
        let at = |file: &File, command| Advice { chore: None, file: file.clone(), command };
        let mut all = Vec::new();
        if output.exit == Some(Exit::Done) && output.is_complete {
            let chore = self.cluster_id.map(|_| Chore::ForgetClusterId);
            all.push(Advice { chore, ..at(goal, Command::Apply(Flags::default())) });
        } else if output.has_acted || output.exit.is_none() {
            all.push(at(&self.file, continuation(&command, &output)));
        }
        let status = self.status();
        for (output, command) in [(&output, &command), (&status, &Command::Apply(Flags::default()))]
        {
            let helps = output.findings.iter().flat_map(|finding| &finding.help);
            let helps = helps.filter(|help| {
                !(output.has_acted && help.as_str().contains("before the first step"))
            });
            all.extend(helps.flat_map(|help| self.read(help.as_str(), command)));
        }
        all.push(at(goal, Command::Apply(Flags::default())));
        // Any operator also thinks of making one change at a time: first the version, or first the members.
        if output.exit != Some(Exit::Done) {
            let running =
                self.world.newest().map(|replica| File { minor: replica.version, ..goal.clone() });
            let halves =
                [running, self.file_as_it_is().map(|file| File { minor: goal.minor, ..file })];
            all.extend(
                halves.iter().flatten().map(|file| at(file, Command::Apply(Flags::default()))),
            );
        }
        all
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

    /// What makes it worth trying the same thing again.
    fn situation(&self) -> String {
        let hosts = self.world.hosts.iter().map(|(number, host)| {
            let data = host.data.as_ref().map(|data| {
                (data.replica.cluster, data.format, data.replica.members.len(), data.file_size)
            });
            let process =
                host.process.as_ref().map(|process| (process.minor, &process.settings.peer_urls));
            format!(
                "{number} {} {data:?} {process:?} {}",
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
                self.world.last_apply().map(|last| last["settings"].to_string()),
            )
        });
        format!(
            "{} {cluster:?} {:?} {:?}",
            hosts.collect::<String>(),
            self.world.drained,
            (self.cluster_id, self.passes_endpoints)
        )
    }
}

/// The command that a run prints after "To continue".
pub fn continuation(command: &Command, output: &Output) -> Command {
    match command {
        Command::Apply(flags) if !output.needs_replace && output.exit.is_some() => {
            Command::Apply(Flags { replace: Vec::new(), ..flags.clone() })
        }
        Command::Recover(_) => Command::ApplySaved(0),
        other => other.clone(),
    }
}

fn without_until(command: Command) -> Command {
    map_flags(&command, |flags| Flags { until: None, ..flags }).unwrap_or(command)
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let chore = self.chore.map(|chore| format!("{chore:?}; ")).unwrap_or_default();
        write!(f, "=> {chore}file {}; {}", self.file, self.command)
    }
}
