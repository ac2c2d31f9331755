//! What a line of help tells a person to do.

use std::collections::BTreeSet;

use etcdplan::member::Role;
use etcdplan::survey::ListedMember;
use etcdplan::url::Urls;

use crate::help::{Advice, Chore};
use crate::laws::members;
use crate::operator::Life;
use crate::story::{Command, Entry, File, Flags, MINORS, Switch};
use crate::world::host_number;

fn says(help: &str, phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| help.contains(phrase))
}

impl Life {
    /// Everything that one line of help may mean, after this command.
    pub(super) fn read(&self, help: &str, command: &Command) -> Vec<Advice> {
        let same = Advice { chore: None, file: self.file.clone(), command: command.clone() };
        let chores =
            chores(help).into_iter().map(|chore| Advice { chore: Some(chore), ..same.clone() });
        let commands = self
            .commands(help, command)
            .into_iter()
            .map(|command| Advice { command, ..same.clone() });
        let edits = self.edits(help).into_iter().map(|file| Advice { file, ..same.clone() });
        let means_earlier = says(
            help,
            &["its own file and flags", "the same file and flags", "that command again"],
        );
        let earlier =
            self.unfinished.iter().filter(|_| means_earlier).map(|(file, command)| Advice {
                chore: None,
                file: file.clone(),
                command: super::without_until(command.clone()),
            });
        let again = says(help, &["again"]).then(|| same.clone());
        commands.chain(edits).chain(chores).chain(earlier).chain(again).collect()
    }

    fn commands(&self, help: &str, command: &Command) -> Vec<Command> {
        let is_change = |flags: &Flags| {
            flags.defragment.is_empty()
                && flags.reboot.is_empty()
                && !flags.has(Switch::FreeSpace)
                && !flags.has(Switch::Destroy)
        };
        let mut change = match command {
            Command::Apply(flags) if is_change(flags) => flags.clone(),
            _ => Flags::default(),
        };
        let mut all = Vec::new();
        for switch in [Switch::AllowOutage, Switch::Downgrade, Switch::ForeignBackup] {
            if help.contains(&format!("--{switch}`")) {
                all.extend(map_flags(command, |flags| flags.with(switch)));
                change = change.with(switch);
            }
        }
        if let Some(names) = self.names_after("--restart ", help) {
            all.push(Command::Apply(Flags {
                restart: merged(&change.restart, &names),
                ..change.clone()
            }));
        }
        if let Some(names) = self.names_after("--replace ", help) {
            change.restart.retain(|name| !names.contains(name));
            all.push(Command::Apply(Flags { replace: merged(&change.replace, &names), ..change }));
        }
        let lost = self.names_after("--lost ", help).filter(|_| !help.contains("leave out"));
        if let Some(names) = lost.filter(|names| names.iter().all(|name| self.is_lost(name))) {
            all.extend(map_flags(command, |flags| Flags {
                lost: merged(&flags.lost, &names),
                ..flags
            }));
        }
        let recovery =
            if let Command::Recover(flags) = command { flags.clone() } else { Flags::default() };
        let whole = [
            (&["--free-space"][..], Command::Apply(Flags::default().with(Switch::FreeSpace))),
            (&["etcdplan recover"], Command::Recover(Flags::default())),
            (&["--backup"], Command::Recover(recovery.with(Switch::Backup))),
            (
                &["plan again", "etcdplan plan -f FILE`", "apply again", "apply the file"],
                Command::Apply(Flags::default()),
            ),
        ];
        all.extend(
            whole
                .into_iter()
                .filter(|(phrases, _)| says(help, phrases))
                .map(|(_, command)| command),
        );
        all
    }

    fn edits(&self, help: &str) -> Vec<File> {
        let (file, mut all) = (&self.file, Vec::new());
        if says(help, &["`cluster.version`", "one minor version at a time", "restore it with etcd"])
        {
            all.extend(
                self.versions_in(help)
                    .into_iter()
                    .filter(|minor| *minor != file.minor)
                    .map(|minor| File { minor, ..file.clone() }),
            );
        }
        let as_it_is = [
            "only that change",
            "to a host in the file",
            "into the file until",
            "correct its address",
            "exactly the members",
            "where its data is",
        ];
        if says(help, &as_it_is) {
            all.extend(self.file_as_it_is());
        }
        if help.contains("until the other members have joined") {
            let members = file.members.iter().copied().filter(|entry| !entry.is_learner).collect();
            all.push(File { members, ..file.clone() });
        }
        if help.contains("data: inPlace") {
            let has_data = |entry: &Entry| {
                self.world.hosts.get(&entry.host).is_some_and(|host| host.data.is_some())
            };
            let members = file
                .members
                .iter()
                .map(|entry| Entry { stays_in_place: has_data(entry), ..*entry });
            all.push(File { members: members.collect(), ..file.clone() });
        }
        if let Some((_, rest)) = help.split_once("ETCD_QUOTA_BACKEND_BYTES: \"") {
            let bytes: u64 = rest.split('"').next().unwrap().parse().unwrap();
            all.push(File { quota: Some(bytes.div_ceil(1 << 24)), ..file.clone() });
        }
        all
    }

    /// The minor versions that a help names, or else those that the cluster has to do with.
    fn versions_in(&self, help: &str) -> Vec<u16> {
        let named: Vec<_> = MINORS.filter(|minor| help.contains(&format!(" 3.{minor}"))).collect();
        let Some(replica) = self.world.newest().filter(|_| named.is_empty()) else { return named };
        let is_in_use = |minor: &u16| {
            *minor == replica.version
                || replica.downgrade.is_some_and(|(to, _)| [to, to + 1].contains(minor))
                || members(&self.world)
                    .any(|(_, host)| host.process.iter().any(|process| process.minor == *minor))
        };
        MINORS.filter(is_in_use).collect()
    }

    /// The names after a flag. `NAME` stands for the members that are down.
    fn names_after(&self, flag: &str, help: &str) -> Option<Vec<String>> {
        let names = help.split_once(flag)?.1.split(['`', ' ']).next()?;
        if names != "NAME" {
            return Some(names.split(',').map(str::to_owned).collect());
        }
        let down = members(&self.world).filter(|(_, host)| host.process.is_none());
        Some(
            down.filter_map(|(member, _)| Some(member.name.as_ref()?.to_string()))
                .collect::<Vec<_>>(),
        )
        .filter(|names| !names.is_empty())
    }

    /// An honest operator calls a member lost only if no host has its data.
    fn is_lost(&self, name: &str) -> bool {
        members(&self.world).all(|(member, _)| {
            member.name.as_deref() != Some(name) && member.id.to_string() != name
        })
    }

    /// The file with the members that the cluster has, each on the host that has its data.
    pub(super) fn file_as_it_is(&self) -> Option<File> {
        let replica = self.world.newest()?;
        let entry = |member: &ListedMember| {
            let listed_at = host_number(member.peer_urls.first_host());
            let host = self.world.host_with_data_of(member.id).unwrap_or(listed_at);
            let number = if host > 20 { host } else { host % 10 };
            let port = |urls: &Urls| urls.iter().next()?.port();
            let (usual, is_learner) = (Entry::new(number), member.role == Role::Learner);
            let client_port = port(&member.client_urls).unwrap_or(usual.client_port);
            Some(Entry {
                host,
                peer_port: port(&member.peer_urls)?,
                client_port,
                is_learner,
                ..usual
            })
        };
        let mut members: Vec<_> = replica.members.iter().filter_map(entry).collect();
        members.sort_by_key(|entry| entry.number);
        members.dedup_by_key(|entry| entry.number);
        members.iter().any(|entry| !entry.is_learner).then(|| File { members, ..self.file.clone() })
    }
}

fn chores(help: &str) -> Vec<Chore> {
    let starts = [
        "start the members that are down",
        "bring back",
        "bring every member back",
        "start it",
        "on its host with etcd",
        "where its data is",
    ];
    let clears = [
        "move it away",
        "data away",
        "data directory",
        "to another place",
        "stop its process",
        "end its process",
        "stop its etcd",
    ];
    let chores = [
        (&["`--endpoints`"][..], Chore::PassEndpoints),
        (&starts, Chore::StartStoppedMembers),
        (&clears, Chore::ClearForeignData),
        (&["`cluster.id`"], Chore::NameCluster),
        (&["delete these ids"], Chore::ForgetClusterId),
    ];
    // Once the faults have ended, the only cause that etcd's log can show is the installed version.
    let leaves_version_open =
        says(help, &["correct the cause", "in its log", "etcd's log", "the etcd of the file"]);
    let minors = MINORS
        .rev()
        .filter(|minor| leaves_version_open || help.contains(&format!("install etcd 3.{minor}")));
    let named =
        chores.into_iter().filter(|(phrases, _)| says(help, phrases)).map(|(_, chore)| chore);
    named.chain(minors.map(Chore::Install)).collect()
}

pub(super) fn map_flags(command: &Command, change: impl FnOnce(Flags) -> Flags) -> Option<Command> {
    match command {
        Command::Apply(flags) | Command::Plan(flags) => Some(Command::Apply(change(flags.clone()))),
        Command::Recover(flags) => Some(Command::Recover(change(flags.clone()))),
        Command::ApplySaved(_) | Command::Backup | Command::Status | Command::Help => None,
    }
}

fn merged(names: &[String], more: &[String]) -> Vec<String> {
    let all: BTreeSet<_> = names.iter().chain(more).cloned().collect();
    if all.contains("all") { vec!["all".to_owned()] } else { all.into_iter().collect() }
}
