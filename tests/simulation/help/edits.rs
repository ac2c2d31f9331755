//! The edits of the topology file that a help asks for.

use etcdplan::member::Role;
use etcdplan::survey::ListedMember;
use etcdplan::url::Urls;

use crate::help::reading::{NothingToDo, Reader};
use crate::story::{Entry, File};
use crate::world::{HEARTBEAT, QUOTA, host_number, in_effect};

/// `None`: the operator cannot make this edit.
type Edit = (&'static [&'static str], fn(Reader<'_>, File) -> Option<File>);

const EDITS: &[Edit] = &[
    (&["a release of 3", "` back to 3", "go to 3", "restore it with etcd 3"], |it, file| {
        Some(File { minor: it.minor()?, ..file })
    }),
    (&["set to the running version"], |it, file| Some(File { minor: it.running_minor()?, ..file })),
    (&["bring back or remove"], |it, file| {
        it.without(it.members().into_iter().filter(|member| !it.has_data(member)).collect(), file)
    }),
    (&["to finish the downgrade"], |it, file| {
        let (older, _) = it.world().newest()?.downgrade?;
        Some(File { minor: it.goal.minor.clamp(older, older + 1), ..file })
    }),
    (&["`cluster.version` to the newer version"], |it, file| {
        Some(File { minor: it.world().newest()?.downgrade?.0 + 1, ..file })
    }),
    (
        &[
            "only that change",
            "exactly the members",
            "to a host in the file",
            "write them into the file",
        ],
        |it, file| Some(File { members: it.entries_as_they_are()?, ..file }),
    ),
    (&["add that member to `members`"], |it, mut file| {
        let mut details = it.finding.details.iter();
        let (_, name) = details.find_map(|line| line.as_str().split_once("has no member "))?;
        let entry = it.entry_of(Reader { help: name, ..it }.members().first()?)?;
        file.members.retain(|other| other.number != entry.number);
        file.members.push(entry);
        Some(file)
    }),
    (&["a file that changes nothing else"], |it, file| {
        let running = it.world().hosts.values().filter_map(|host| host.process.as_ref());
        let minor =
            running.filter(|process| process.has_served).map(|process| process.minor).max()?;
        Some(File { members: it.entries_as_they_are()?, minor, ..file })
    }),
    (&["` into the file until", "correct its address"], |it, mut file| {
        for entry in it.members().into_iter().filter_map(|member| it.entry_of(member)) {
            file.members.retain(|other| other.number != entry.number && other.host != entry.host);
            file.members.push(entry);
        }
        Some(file)
    }),
    (&[" from the file", "take it out of the file", " out of `members`"], |it, file| {
        it.without(it.members(), file).filter(|file| *file != it.life.file)
    }),
    (&["put a new host into its entry", "replace its entry in the file"], |it, mut file| {
        let gone = file.members.iter_mut().filter(|entry| it.is_gone(entry.host));
        gone.zip(it.world().spare_host()..).for_each(|(entry, spare)| entry.host = spare);
        Some(file)
    }),
    (&["add this entry to `members`"], |it, mut file| {
        let urls: Vec<_> = it.help.split('"').filter(|word| word.contains("://")).collect();
        let host = host_number(Urls::observed(&urls[..1]).first_host());
        let has_tls = urls.iter().all(|url| url.starts_with("https"));
        file.members.push(Entry { has_tls, ..Entry::new(host) });
        Some(file)
    }),
    // Only an operator who wants three voters has the hosts for them.
    (&["grow to three voters"], |it, file| {
        let mut members = it.entries_as_they_are()?;
        let is_new = |new: &&Entry| {
            members.iter().all(|old| old.number != new.number && old.host != new.host)
        };
        members.extend(voters(&it.goal.members).filter(is_new).copied().collect::<Vec<_>>());
        let is_wanted = voters(&it.goal.members).count().min(voters(&members).count()) >= 3;
        is_wanted.then_some(File { members, minor: it.world().newest()?.version, ..file })
    }),
    (&["first add another voter"], |it, file| {
        let mut members = it.entries_as_they_are()?;
        members.push(Entry { has_tls: members[0].has_tls, ..Entry::new(it.world().spare_host()) });
        Some(File { members, ..file })
    }),
    (&["data: inPlace"], |it, mut file| {
        let hosts = it.hosts();
        for entry in file.members.iter_mut().filter(|entry| hosts.contains(&entry.host)) {
            entry.stays_in_place = true;
        }
        Some(file)
    }),
    (&["its value in the file"], |it, file| {
        let original = |name| {
            let line = it.finding.details.iter().find(|line| line.as_str().contains(name))?;
            Some(in_effect(name, line.as_str().split('`').nth(3).map(str::to_owned).as_ref()))
        };
        let quota = file.quota.or(original(QUOTA).map(|bytes| bytes >> 24));
        let heartbeat = file.heartbeat.or(original(HEARTBEAT));
        Some(File { quota, heartbeat, ..file })
    }),
    (&["ETCD_QUOTA_BACKEND_BYTES: \""], |it, file| {
        let bytes: u64 = it.help.split('"').nth(1)?.parse().ok()?;
        Some(File { quota: Some(bytes.div_ceil(1 << 24)), ..file })
    }),
];

impl Reader<'_> {
    /// `None`: the help asks for no edit.
    pub(super) fn edited_file(self) -> Result<Option<File>, NothingToDo> {
        if self.says(&["delete these ids"]) {
            return Ok(None);
        }
        let mut edited = None;
        for (_, edit) in EDITS.iter().filter(|(phrases, _)| self.says(phrases)) {
            let file = edit(self, edited.unwrap_or_else(|| self.life.file.clone()));
            edited = Some(file.filter(|it| voters(&it.members).count() > 0).ok_or(NothingToDo)?);
        }
        Ok(edited)
    }

    /// Until a downgrade has ended, that is the newer version.
    fn running_minor(self) -> Option<u16> {
        let replica = self.world().newest()?;
        Some(replica.downgrade.map_or(replica.version, |(older, _)| older + 1))
    }

    fn without(self, members: Vec<&ListedMember>, mut file: File) -> Option<File> {
        let named: Option<Vec<_>> =
            members.into_iter().map(|member| self.entry_of(member)).collect();
        let numbers: Vec<_> = named?.iter().map(|entry| entry.number).collect();
        let is_named = |entry: &Entry| self.words().any(|word| word == entry.name());
        file.members.retain(|entry| !numbers.contains(&entry.number) && !is_named(entry));
        Some(file)
    }

    /// The members that the cluster has, each on the host that has its data.
    fn entries_as_they_are(self) -> Option<Vec<Entry>> {
        let listed = self.world().newest()?.members.iter();
        let mut entries: Vec<_> = listed.filter_map(|member| self.entry_of(member)).collect();
        entries.sort_by_key(|entry| entry.number);
        entries.dedup_by_key(|entry| entry.number);
        Some(entries)
    }

    fn entry_of(self, member: &ListedMember) -> Option<Entry> {
        let host = self.world().host_of(member);
        let named = member.name.as_ref().and_then(|name| name.strip_prefix('m')?.parse().ok());
        let usual = Entry::new(named.unwrap_or(if host > 20 { host } else { host % 10 }));
        let port = |urls: &Urls| urls.iter().next()?.port();
        Some(Entry {
            host,
            peer_port: port(&member.peer_urls)?,
            client_port: port(&member.client_urls).unwrap_or(usual.client_port),
            has_tls: member.peer_urls.iter().all(|url| url.as_str().starts_with("https")),
            is_learner: member.role == Role::Learner,
            ..usual
        })
    }
}

fn voters(entries: &[Entry]) -> impl Iterator<Item = &Entry> {
    entries.iter().filter(|entry| !entry.is_learner)
}
