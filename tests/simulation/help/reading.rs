//! What a hint tells a person to do: under its premises, work by hand, an edit of the file, and a command.

use std::fmt;

use etcdplan::internal::{
    Finding, Hint, HintOrder, HintPremise, HintStep, HintTask, ListedMember, Text,
};

use crate::help::Advice;
use crate::help::commands::members_in;
use crate::help::tasks::Work;
use crate::operator::Life;
use crate::story::{Command, Entry, File};
use crate::world::{NETWORK, World, host_number};

/// One hint, and what the operator knows while reading it.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub life: &'a Life,
    pub finding: &'a Finding,
    pub hint: &'a Hint,
    /// What "the same command" means.
    pub command: &'a Command,
    pub goal: &'a File,
}

/// A hint whose condition or work has no type. To skip it would hide what it leads to.
pub(super) struct Unreadable(String);

impl<'a> Reader<'a> {
    /// `None`: this hint does not apply.
    pub(super) fn read(self) -> Result<Option<Advice>, Unreadable> {
        let Hint { premises, conditions, tasks, .. } = self.hint;
        let mut advice = Advice::new(&self.life.file, self.command.clone());
        if premises.contains(&HintPremise::HostStaysOff) && !self.power_on().is_empty() {
            return Ok(Some(Advice { chores: self.power_on(), ..advice }));
        }
        if premises.is_empty() && !conditions.is_empty() {
            return Err(self.unreadable());
        }
        if !premises.iter().all(|premise| self.holds(premise)) {
            return Ok(None);
        }

        let tasks: Vec<_> = tasks.iter().cloned().chain(self.implied_task()).collect();
        let own_command = self.hint.command().and_then(|command| self.typed(command));
        if tasks.is_empty() && own_command.is_none() {
            return Err(self.unreadable());
        }
        for task in &tasks {
            advice.sets_quota |= matches!(task, HintTask::SetQuota(_));
            if matches!(
                task,
                HintTask::RenewCa | HintTask::SeparatePeers | HintTask::IssueClient(_)
            ) && let Work::Edit(goal) = self.work(task, self.goal.clone())
            {
                advice.lasting_tls = Some(goal.tls);
            }
            match self.work(task, advice.file.clone()) {
                Work::Impossible => return Ok(None),
                Work::Chores(chores) => advice.chores.extend(chores),
                Work::Edit(file) => advice.file = file,
                Work::Command(command) => advice.command = command,
                Work::Continue(file, command) => return Ok(Some(Advice::new(&file, command))),
            }
            if *task == HintTask::BringBackOrRemove {
                advice.chores.extend(self.bring_back(self.hosts()));
            }
        }
        advice.command = own_command.unwrap_or(advice.command);

        // Who takes a member out of the file does not ask for its restart.
        if let Command::Apply(flags) = &mut advice.command {
            let is_out = |name: &String| {
                let has = |file: &File| file.members.iter().any(|entry| entry.name() == *name);
                has(&self.life.file) && !has(&advice.file)
            };
            flags.restart.retain(|name| !is_out(name));
        }
        Ok(Some(advice))
    }

    /// To stop an etcd whose data nobody needs is only the first half of clearing its host. The next hint has the rest.
    fn implied_task(self) -> Option<HintTask> {
        let renames = |next: &Hint| {
            next.order == HintOrder::Next
                && next.conditions.is_empty()
                && next.tasks.contains(&HintTask::RenameData)
        };
        let clears = self.hint.premises.last() == Some(&HintPremise::Confirmed)
            && matches!(self.hint.step, HintStep::OnHost { .. })
            && !self.hint.tasks.contains(&HintTask::RenameData);
        (clears && self.finding.help.iter().any(renames)).then_some(HintTask::RenameData)
    }

    /// The command that has not finished, with its file, unless the operator has just tried it or has lost its hosts.
    pub(super) fn earlier_command(self) -> Option<(File, Command)> {
        let (file, command) = self.life.unfinished.clone()?;
        let command = super::without_until(command);
        let lacks_a_host = file.members.iter().any(|entry| self.is_gone(entry.host));
        ((file != self.life.file || command != *self.command) && !lacks_a_host)
            .then_some((file, command))
    }

    pub(super) const fn world(self) -> &'a World {
        &self.life.world
    }

    /// The members and hosts that the hint names, in the order of its text.
    pub(super) fn names(self) -> Vec<&'a str> {
        self.names_with(self.hint.premises.iter())
    }

    pub(super) fn names_with(
        self,
        premises: impl Iterator<Item = &'a HintPremise>,
    ) -> Vec<&'a str> {
        let in_premises = premises.flat_map(|premise| match premise {
            HintPremise::AfterRepairOf(names)
            | HintPremise::KeepsDataOf(names)
            | HintPremise::Gone(names) => names.as_slice(),
            _ => &[],
        });
        let mut names: Vec<_> = in_premises.chain(&self.hint.names).map(String::as_str).collect();
        match &self.hint.step {
            HintStep::Run(command) => names.extend(members_in(command)),
            HintStep::OnHost { host: Some(host), .. } => names.push(host.trim_matches('`')),
            _ => {}
        }
        names
    }

    /// The members that the hint names, or else those of its finding.
    pub(super) fn members(self) -> Vec<&'a ListedMember> {
        self.members_among(&self.names())
    }

    pub(super) fn members_among(self, names: &[&str]) -> Vec<&'a ListedMember> {
        // A recovery also names those that only an old disk or a backup lists.
        let world = self.world();
        let on_disks = world.hosts.values().flat_map(|host| host.data.iter().chain(&host.aside));
        let older =
            on_disks.map(|data| &data.replica).chain(world.backups.iter().rev().map(|it| &it.1));
        let all: Vec<_> =
            world.newest().into_iter().chain(older).flat_map(|it| &it.members).collect();
        self.named(names, is_word_border, |word| {
            all.iter().copied().find(|member| {
                let entry = self.life.file.members.iter().find(|entry| entry.name() == word);
                let is_entry = |host| host == host_number(member.peer_urls.first_host());
                let has_name = match &member.name {
                    Some(name) => **name == *word,
                    None => entry.is_some_and(|entry| is_entry(entry.host)),
                };
                has_name || member.id.to_string() == word
            })
        })
    }

    /// The hosts that the hint or its finding names, or else those of the members that it names.
    pub(super) fn hosts(self) -> Vec<u8> {
        self.hosts_among(&self.names())
    }

    pub(super) fn hosts_among(self, names: &[&str]) -> Vec<u8> {
        let (entries, world) = (&self.life.file.members, self.world());
        let address = |word: &str| -> Option<u8> {
            word.strip_prefix(NETWORK)?.strip_prefix('.')?.parse().ok()
        };
        let in_file = |word: &str| Some(entries.iter().find(|entry| entry.name() == word)?.host);
        let ways: [&dyn Fn() -> Vec<u8>; 4] = [
            &|| self.named(names, |c| c == '`', address),
            &|| self.members_among(names).into_iter().map(|member| world.host_of(member)).collect(),
            &|| self.named(names, is_word_border, in_file),
            &|| self.named(names, is_word_border, address),
        ];
        // Of alike members, the details have the address of only the first.
        let is_for_all = names.iter().all(|name| address(name).is_none())
            && self.finding.details.iter().any(|it| it.as_str().starts_with("it is the same for"));
        ways.iter()
            .skip(is_for_all.into())
            .map(|way| way())
            .find(|hosts| !hosts.is_empty())
            .unwrap_or_default()
    }

    /// What `find` finds among the hint's `names`. Unless those include a member, the finding's message is next, and
    /// then its details.
    fn named<T: PartialEq>(
        self,
        names: &[&str],
        is_border: fn(char) -> bool,
        find: impl Fn(&str) -> Option<T>,
    ) -> Vec<T> {
        let mut sources = vec![names.to_vec()];
        if !names.iter().any(|name| name.parse::<Entry>().is_ok_and(|it| it.name() == *name)) {
            let Finding { message, details, .. } = self.finding;
            sources.push(message.as_str().split(is_border).collect());
            sources.push(
                details.iter().map(Text::as_str).flat_map(|it| it.split(is_border)).collect(),
            );
        }

        let mut found = Vec::new();
        for words in sources {
            for word in words {
                found.extend(find(word).filter(|thing| !found.contains(thing)));
            }
            if !found.is_empty() {
                break;
            }
        }
        found
    }

    fn unreadable(self) -> Unreadable {
        Unreadable(self.hint.text().as_str().replace(|c: char| c.is_ascii_digit(), ""))
    }
}

const fn is_word_border(character: char) -> bool {
    !character.is_ascii_alphanumeric() && character != '.'
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the operator cannot follow \"{}\", which has no type", self.0)
    }
}
