//! The edits of the topology file that a help asks for.

use etcdplan::internal::{ListedMember, Role, Urls};

use crate::help::reading::Reader;
use crate::laws::members;
use crate::story::{Ca, Entry, File};
use crate::world::authorities::LONG_AGO;
use crate::world::certificates::Side;
use crate::world::host_number;

/// Each edit returns `None` if the operator cannot make it.
impl Reader<'_> {
    pub(super) fn without_edits(self, file: &File) -> Option<File> {
        let running = self.world().hosts.values().filter_map(|host| host.process.as_ref());
        let minor =
            running.filter(|process| process.has_served).map(|process| process.minor).max()?;
        Some(File { members: self.entries_as_they_are()?, minor, ..file.clone() })
    }

    /// Adds the first of these members that the file lacks.
    pub(super) fn with_missing_member(self, names: Vec<&str>, mut file: File) -> Option<File> {
        let name = names
            .into_iter()
            .find(|name| file.members.iter().all(|entry| entry.name() != *name))?;
        let entry = self.entry_of(self.members_among(&[name]).first()?)?;
        file.members.retain(|other| other.number != entry.number);
        file.members.push(entry);
        Some(file)
    }

    pub(super) fn with_named_members(self, mut file: File) -> File {
        for entry in self.members().into_iter().filter_map(|member| self.entry_of(member)) {
            file.members.retain(|other| other.number != entry.number && other.host != entry.host);
            file.members.push(entry);
        }
        file
    }

    pub(super) fn with_new_hosts(self, mut file: File) -> File {
        let gone = file.members.iter_mut().filter(|entry| self.is_gone(entry.host));
        gone.zip(self.world().spare_host()..).for_each(|(entry, spare)| entry.host = spare);
        file
    }

    pub(super) fn with_data_in_place(self, mut file: File) -> File {
        let hosts = self.hosts();
        for entry in file.members.iter_mut().filter(|entry| hosts.contains(&entry.host)) {
            entry.stays_in_place = true;
        }
        file
    }

    pub(super) fn with_another_voter(self, file: &File) -> Option<File> {
        let mut members = self.entries_as_they_are()?;
        members
            .push(Entry { has_tls: members[0].has_tls, ..Entry::new(self.world().spare_host()) });
        Some(File { members, ..file.clone() })
    }

    /// Only an operator who wants three voters has the hosts for them.
    pub(super) fn with_three_voters(self, file: &File) -> Option<File> {
        let mut members = self.entries_as_they_are()?;
        let is_new = |new: &&Entry| {
            members.iter().all(|old| old.number != new.number && old.host != new.host)
        };
        members.extend(voters(&self.goal.members).filter(is_new).copied().collect::<Vec<_>>());
        let is_wanted = voters(&self.goal.members).count().min(voters(&members).count()) >= 3;
        is_wanted.then_some(File { members, minor: self.world().newest()?.version, ..file.clone() })
    }

    /// Goes on issuing from the CA of the members' certificates, and only trusts the file's.
    pub(super) fn with_present_issuer(self, mut file: File) -> File {
        for side in Side::BOTH {
            let mut present =
                members(self.world()).filter_map(|it| it.1.tls_files(side).certificate.as_ref());
            let own = file.tls.of_mut(side);
            let Some(other) = present.find(|it| it.issuer.original() != own.issuer().original())
            else {
                continue;
            };
            let new = std::mem::replace(&mut own.ca, other.issuer.renewed().into());
            own.trust.retain(|it| it.0[0].original() != other.issuer.original());
            own.trust.push(new);
            if file.tls.peers.is_none() {
                break;
            }
        }
        file
    }

    /// Lists each CA that the finding names, for the ports that accept it.
    pub(super) fn with_named_cas(self, mut file: File) -> File {
        let is_named = |ca: &Ca| self.finding.message.as_str().contains(&format!("`CN={ca}`"));
        for ca in Ca::originals().filter(is_named) {
            for side in Side::BOTH.into_iter().filter(|side| self.is_accepted(ca, *side)) {
                let own = file.tls.of_mut(side);
                if own.trusted().iter().all(|listed| listed.original() != ca) {
                    own.trust.push(ca.renewed().into());
                }
            }
        }
        file
    }

    /// Adds `tls.peer`, without the CAs that only the client port accepts.
    pub(super) fn with_peer_section(self, mut file: File) -> File {
        let is_only_for_clients =
            |ca: &Ca| self.is_accepted(*ca, Side::Clients) && !self.is_accepted(*ca, Side::Peers);
        let mut peers = file.tls.of(Side::Peers).clone();
        peers.trust.retain(|it| !it.0.iter().any(is_only_for_clients));
        file.tls.peers = Some(peers);
        file
    }

    fn is_accepted(self, ca: Ca, side: Side) -> bool {
        members(self.world())
            .any(|(_, host)| ca.is_admitted_by(&host.tls_files(side).trusted, LONG_AGO))
    }

    /// The older version, if a downgrade is enabled.
    pub(super) fn downgrade(self) -> Option<u16> {
        Some(self.world().newest()?.downgrade?.0)
    }

    /// Until a downgrade has ended, that is the newer version.
    pub(super) fn running_minor(self) -> Option<u16> {
        let replica = self.world().newest()?;
        Some(replica.downgrade.map_or(replica.version, |(older, _)| older + 1))
    }

    pub(super) fn without(self, members: Vec<&ListedMember>, mut file: File) -> Option<File> {
        let named: Option<Vec<_>> =
            members.into_iter().map(|member| self.entry_of(member)).collect();
        let numbers: Vec<_> = named?.iter().map(|entry| entry.number).collect();
        let is_named = |entry: &Entry| self.names().contains(&&*entry.name());
        file.members.retain(|entry| !numbers.contains(&entry.number) && !is_named(entry));
        Some(file)
    }

    /// The members that the cluster has, each on the host that has its data.
    pub(super) fn entries_as_they_are(self) -> Option<Vec<Entry>> {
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

pub(super) fn with_entry(mut file: File, peers: &Urls, clients: &Urls) -> File {
    let has_tls = peers.iter().chain(clients).all(|url| url.as_str().starts_with("https"));
    let entry = Entry { has_tls, ..Entry::new(host_number(peers.first_host())) };
    // Two findings may ask for the same entry.
    if !file.members.contains(&entry) {
        file.members.push(entry);
    }
    file
}

pub(super) fn voters(entries: &[Entry]) -> impl Iterator<Item = &Entry> {
    entries.iter().filter(|entry| !entry.is_learner)
}
