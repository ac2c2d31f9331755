//! What a line of help tells a person to do: under a condition, work by hand, an edit of the file, and a command.

use std::fmt;

use etcdplan::finding::Finding;
use etcdplan::survey::ListedMember;
use etcdplan::text::Text;

use crate::help::Advice;
use crate::operator::Life;
use crate::story::{Command, Entry, File, MINORS};
use crate::world::{NETWORK, QUOTA, World, host_number};

/// One help, and what the operator knows while reading it.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub life: &'a Life,
    pub finding: &'a Finding,
    pub help: &'a str,
    /// What "the same command" means.
    pub command: &'a Command,
    pub goal: &'a File,
}

/// A help with words that the operator has not been taught. To skip it would hide what it leads to.
pub(super) struct Unreadable(String);

/// The help asks for something that cannot be done, or that is done already.
pub(super) struct NothingToDo;

/// "Do this; if that holds, do the other" are two helps.
pub(super) fn clauses(help: &str) -> Vec<&str> {
    let help = help.trim_start_matches("then ");
    let second = ["; if ", "; only if ", "; otherwise "].iter().find_map(|words| help.find(words));
    let halves = second.map(|at| help.split_at(at));
    halves.map_or(vec![help], |(first, second)| vec![first, second.trim_start_matches("; ")])
}

impl<'a> Reader<'a> {
    /// `None`: this help does not apply.
    pub(super) fn read(self) -> Result<Option<Advice>, Unreadable> {
        if !self.condition().ok_or_else(|| self.unreadable())? {
            return Ok(None);
        }
        if self.says(&["its own file and flags", "the same file and flags", "that command again"]) {
            return Ok(self.earlier_command().map(|(file, command)| Advice::new(&file, command)));
        }
        let (Ok(file), Ok(chores)) = (self.edited_file(), self.chores()) else { return Ok(None) };
        let command = self.named_command();
        if file.is_none()
            && chores.is_empty()
            && command.is_none()
            && !self.says(&["again", "its lock expires", "command below"])
        {
            return Err(self.unreadable());
        }
        let file = file.unwrap_or_else(|| self.life.file.clone());
        let mut command = command.unwrap_or_else(|| self.command.clone());
        // Who takes a member out of the file does not ask for its restart.
        if let Command::Apply(flags) = &mut command {
            let is_out = |name: &String| {
                let has = |file: &File| file.members.iter().any(|entry| entry.name() == *name);
                has(&self.life.file) && !has(&file)
            };
            flags.restart.retain(|name| !is_out(name));
        }
        Ok(Some(Advice { chores, file, command, sets_quota: self.says(&[QUOTA]) }))
    }

    /// The command that has not finished, with its file, unless the operator has just tried it or has lost its hosts.
    pub(super) fn earlier_command(self) -> Option<(File, Command)> {
        let (file, command) = self.life.unfinished.clone()?;
        let command = super::without_until(command);
        let lacks_a_host = file.members.iter().any(|entry| self.is_gone(entry.host));
        ((file != self.life.file || command != *self.command) && !lacks_a_host)
            .then_some((file, command))
    }

    pub(super) fn says(self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.help.contains(phrase))
    }

    pub(super) fn words(self) -> impl Iterator<Item = &'a str> {
        self.help.split(|c: char| !c.is_ascii_alphanumeric())
    }

    pub(super) const fn world(self) -> &'a World {
        &self.life.world
    }

    /// The minor version that the help names.
    pub(super) fn minor(self) -> Option<u16> {
        MINORS.into_iter().find(|minor| self.help.contains(&format!(" 3.{minor}")))
    }

    /// The members that the help names, or else those of its finding.
    pub(super) fn members(self) -> Vec<&'a ListedMember> {
        // A recovery also names those that only an old disk or a backup lists.
        let world = self.world();
        let on_disks = world.hosts.values().flat_map(|host| host.data.iter().chain(&host.aside));
        let older =
            on_disks.map(|data| &data.replica).chain(world.backups.iter().rev().map(|it| &it.1));
        let all: Vec<_> =
            world.newest().into_iter().chain(older).flat_map(|it| &it.members).collect();
        self.named(|word| {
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

    /// The hosts that the help or its finding names, or else those of the members that it names.
    pub(super) fn hosts(self) -> Vec<u8> {
        let (entries, world) = (&self.life.file.members, self.world());
        let address = |word: &str| -> Option<u8> {
            word.strip_prefix(NETWORK)?.strip_prefix('.')?.parse().ok()
        };
        let ways: [&dyn Fn() -> Vec<u8>; 4] = [
            &|| self.named_between(|c| c == '`', address),
            &|| self.members().into_iter().map(|member| world.host_of(member)).collect(),
            &|| self.named(|word| Some(entries.iter().find(|entry| entry.name() == word)?.host)),
            &|| self.named(address),
        ];
        // Of alike members, the details have the address of only the first.
        let is_for_all = !self.help.contains(NETWORK)
            && self.finding.details.iter().any(|it| it.as_str().starts_with("it is the same for"));
        ways.iter()
            .skip(is_for_all.into())
            .map(|way| way())
            .find(|hosts| !hosts.is_empty())
            .unwrap_or_default()
    }

    fn named<T: PartialEq>(self, find: impl Fn(&str) -> Option<T>) -> Vec<T> {
        self.named_between(|c| !c.is_ascii_alphanumeric() && c != '.', find)
    }

    /// What the first of the help, the message and the details names that names anything.
    fn named_between<T: PartialEq>(
        self,
        is_border: fn(char) -> bool,
        find: impl Fn(&str) -> Option<T>,
    ) -> Vec<T> {
        let details: Vec<_> = self.finding.details.iter().map(Text::as_str).collect();
        let texts = [self.help, self.finding.message.as_str(), &details.join(" ")];
        let names_its_own =
            self.words().any(|word| word.parse::<Entry>().is_ok_and(|it| it.name() == word));
        let mut found = Vec::new();
        for text in &texts[..if names_its_own { 1 } else { texts.len() }] {
            for word in text.split(is_border) {
                found.extend(find(word).filter(|thing| !found.contains(thing)));
            }
            if !found.is_empty() {
                break;
            }
        }
        found
    }

    fn unreadable(self) -> Unreadable {
        Unreadable(self.help.replace(|c: char| c.is_ascii_digit(), ""))
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the operator cannot read \"{}\"", self.0)
    }
}
