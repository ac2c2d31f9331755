//! Whether the condition of a help holds. The operator judges by the world, as a person who looks at the hosts would.

use etcdplan::survey::ListedMember;

use crate::help::commands::is_change;
use crate::help::reading::Reader;
use crate::story::{Command, Switch};
use crate::world::{Host, NETWORK, Power, Settings, Wal, host_number};

/// How a help begins that has a condition, a purpose, or a time.
const BEGINNINGS: [&str; 9] =
    ["if ", "only if ", "unless ", "otherwise ", "to ", "after", "when ", "once ", "for "];

/// These are for another time, or for a wish that this operator does not have.
const NOT_NOW: &[&str] = &[
    "after the recovery",
    "afterwards",
    "when the cluster is back",
    "once the cluster is back",
    "once the member is back",
    "once every member is back",
    "before the first step",
    "to see why",
    "find the cause: `etcdplan doctor",
    "if that is not intended",
    "to see how to ",
    "to start the restored data anyway",
    "run this command again",
    "if a mount brings its data back",
    "retired for good",
    "to compare both sides",
    "to stop the member and copy its data instead",
    "`cluster.version` in the file",
    "add the `check` program",
];

/// The world has no firewalls, no slow transfers, no unknown faults, and no wrong addresses or paths.
const NEVER: &[&str] = &[
    "if the endpoints lead to another cluster",
    "if this file is a copy",
    "if a proxy or another machine has that address",
    "only if it is still receiving data",
    "make every member reachable",
    "the firewalls for the client port",
    "if the election does not end",
    "if the member belongs elsewhere",
    "correct the `host.address`",
    "correct `host.address`",
    "correct that on the host",
    "is the wrong directory",
    "if its WAL is at another path",
    "if only its settings are lost",
];

/// The operator has the time to wait, and accepts what the help says that it costs.
const ALWAYS: &[&str] = &[
    "if the problem is resolved",
    "once that is resolved",
    "if this change is still wanted",
    "if the other apply has crashed",
    "if that apply is no longer running",
    "if the learner never catches up",
    "if that voter stays disconnected",
    "if it is the right one",
    "if these are the members to change",
    "if nobody needs that",
    "to downgrade",
    "if a recovery has replaced the cluster",
    "to start it too",
    "to continue without this member",
    "if the fix needs a restart",
    "to keep the data of",
    "if it moves to another machine",
    "to see how else",
    "to shrink the database",
    "to change members before you free space",
    "to discard the member's data",
    "to cancel the downgrade",
    "to change this cluster",
    "to install `cluster.version` there",
    "to replace this cluster's data with the backup",
    "to restore its backup as a separate cluster",
];

type Condition = (&'static [&'static str], fn(Reader<'_>) -> bool);

const CONDITIONS: &[Condition] = &[
    (NOT_NOW, |_| false),
    (NEVER, |_| false),
    (ALWAYS, |_| true),
    (&["if its data is lost", "if it is lost"], |it| !it.members().iter().all(|m| it.has_data(m))),
    (&["if their data is lost", "if a majority is lost"], |it| !it.has_majority_its_data()),
    // A bootstrap whose first member has not started has lost nothing.
    (&["if a majority is lost"], |it| {
        let bootstraps =
            matches!(it.command, Command::Apply(flags) if flags.has(Switch::Bootstrap));
        !bootstraps || it.world().newest().is_some()
    }),
    (&["if the file omits members that are down"], |it| {
        it.world().newest().is_some_and(|all| all.voters().count() > it.life.file.members.len())
    }),
    (&["if etcd is down or keeps crashing"], |it| {
        it.world().leader().is_none() || it.world().hosts.values().any(Host::is_looping)
    }),
    (&["if the data belongs to this member"], |it| {
        !it.hosts().iter().any(|host| it.is_gone(*host))
    }),
    (&["if a member must be replaced first"], |it| it.needs_a_replacement()),
    (&["` into the file until"], |it| !it.hosts().iter().any(|host| it.is_gone(*host))),
    (&["after the repair of"], |it| it.hosts_would_start()),
    (&["if a pending edit of the file causes this"], |_| false),
    (&["if its members are only stopped"], |it| it.has_majority_its_data()),
    (&["if it is gone permanently, put"], |it| it.hosts().iter().any(|host| it.is_gone(*host))),
    // This is about the member of the finding, whoever the help lets join in its place.
    (&["or its host is gone"], |it| {
        Reader { help: "", ..it }.hosts().iter().any(|host| it.is_gone(*host))
    }),
    (&["if that address is right"], |it| !it.hosts().iter().any(|host| it.is_gone(*host))),
    (&["only if you have lost"], |it| {
        it.world().hosts.values().all(|host| host.power != Power::Off)
    }),
    (&["is gone permanently", "are gone", "if it never ran"], |it| it.are_gone_for_good()),
    (&["if its host is gone"], |it| it.hosts().iter().all(|host| it.is_gone(*host))),
    (&["other addresses now", "has new `clientURLs`", "only this machine cannot reach"], |it| {
        it.answers_elsewhere()
    }),
    (&["if it does not listen at its peer URLs"], |it| it.listens_elsewhere()),
    (&["if nothing has changed", "if no member answers"], |it| it.world().leader().is_none()),
    (&[", if necessary"], |it| it.members().iter().any(|member| !it.serves(member))),
    (&["if the cluster is out of space"], |it| it.world().newest().is_some_and(|it| it.has_alarm)),
    (&["to bring that cluster back"], |it| !it.world().has_lost_everything()),
    (&["if the cluster is gone"], |it| it.world().has_lost_everything()),
    (&["if a move was interrupted"], |it| it.was_move_interrupted()),
    (&["if a host was lost after a move"], |it| it.has_lost_a_host()),
    (&["its data on another host"], |it| {
        it.members().iter().all(|member| it.has_data(member)) && !it.has_data_where_the_file_says()
    }),
    (&["stays on its machine"], |it| it.has_data_where_the_file_says()),
    (&["if the members are on other hosts", "if the disk of any member"], |it| {
        it.world().newest().is_some_and(|replica| {
            replica.members.iter().any(|member| it.world().host_with_data_of(member.id).is_some())
        })
    }),
    (&["once the quorum is back"], |it| it.world().leader().is_some()),
    (&["belongs to a removed member", "the process of a removed member"], |_| true),
];

impl Reader<'_> {
    /// `None`: the help has a condition that is not in the table.
    pub(super) fn condition(self) -> Option<bool> {
        let named: Vec<_> = CONDITIONS.iter().filter(|(phrases, _)| self.says(phrases)).collect();
        let has_condition = BEGINNINGS.iter().any(|words| self.help.starts_with(words));
        (!named.is_empty() || !has_condition).then(|| named.iter().all(|(_, holds)| holds(self)))
    }

    /// Data that a recovery has renamed does not count, because etcd does not find it.
    pub(super) fn has_data(self, member: &ListedMember) -> bool {
        let world = self.world();
        let home = world.newest().and_then(|replica| world.home(replica.cluster, member.id));
        home.is_some_and(|(_, host)| host.data.iter().all(|data| data.wal == Wal::Whole))
    }

    fn serves(self, member: &ListedMember) -> bool {
        self.world().leading().is_some_and(|it| self.world().serves(it.cluster, member.id))
    }

    /// A member is lost, or an earlier help has asked for its replacement.
    fn needs_a_replacement(self) -> bool {
        let mut members = self.world().newest().into_iter().flat_map(|replica| &replica.members);
        matches!(self.command, Command::Apply(flags) if !flags.replace.is_empty())
            || !members.all(|member| self.has_data(member))
    }

    fn hosts_would_start(self) -> bool {
        self.members().into_iter().all(|member| {
            let host = &self.world().hosts[&self.world().host_of(member)];
            let is_set_up =
                |it: &Settings| it.peer_urls == member.peer_urls && !it.forces_new_cluster;
            host.defects.is_empty() && host.stored.iter().all(is_set_up)
        })
    }

    fn has_majority_its_data(self) -> bool {
        self.world().newest().is_some_and(|replica| {
            // Data that a move has copied cannot start until a quorum has changed its member's peer URLs.
            let is_stranded = |voter: &ListedMember| {
                let host = self.world().host_of(voter);
                host != host_number(voter.peer_urls.first_host())
                    && self.world().hosts[&host].stored.is_none()
            };
            let whole =
                replica.voters().filter(|voter| self.has_data(voter) && !is_stranded(voter));
            whole.count() > replica.voters().count() / 2
        })
    }

    /// An honest operator calls a member lost only if no host has its data.
    fn are_gone_for_good(self) -> bool {
        let lost = self.help.split("--lost ").skip(1).filter_map(|it| it.split([' ', '`']).next());
        let has_data = |name: &str| {
            let named = Reader { help: name, ..self }.members();
            let is_it = |member: &&ListedMember| {
                member.name.as_deref() == Some(name) || member.id.to_string() == name
            };
            named.into_iter().filter(is_it).any(|member| self.has_data(member))
        };
        !lost.into_iter().any(has_data)
    }

    fn has_data_where_the_file_says(self) -> bool {
        self.members().iter().all(|member| {
            let host = self.world().host_with_data_of(member.id);
            self.life.file.members.iter().any(|entry| Some(entry.host) == host)
        })
    }

    pub(super) fn is_gone(self, host: u8) -> bool {
        self.world().hosts.get(&host).is_some_and(|host| host.power == Power::Gone)
    }

    fn answers_elsewhere(self) -> bool {
        let in_file =
            |url: &str| self.life.file.members.iter().any(|entry| entry.client_url(NETWORK) == url);
        let processes = self.world().hosts.values().filter_map(|host| host.process.as_ref());
        let mut urls = processes.filter(|it| it.has_served).flat_map(|it| &it.settings.client_urls);
        !self.life.passes_endpoints && urls.any(|url| !in_file(url.as_str()))
    }

    fn listens_elsewhere(self) -> bool {
        self.members().iter().any(|member| {
            let host = &self.world().hosts[&self.world().host_of(member)];
            host.process.iter().any(|process| process.settings.peer_urls != member.peer_urls)
        })
    }

    /// A member's client URLs show its old host until it starts on the new one.
    fn has_lost_a_host(self) -> bool {
        let mut entries = self.life.unfinished.iter().flat_map(|(file, _)| &file.members);
        let listed = || self.world().newest().into_iter().flat_map(|replica| &replica.members);
        let mut published = listed().flat_map(|member| &member.client_urls);
        entries.any(|entry| self.is_gone(entry.host))
            || listed().any(|member| self.is_gone(self.world().host_of(member)))
            || published.any(|url| self.is_gone(host_number(url.host())))
    }

    /// Whether the unfinished command moves a member that is down.
    fn was_move_interrupted(self) -> bool {
        let can_move = |(_, command): &(_, Command)| {
            !matches!(command, Command::Apply(flags) if !is_change(flags))
                && !self.has_lost_a_host()
        };
        self.earlier_command().filter(can_move).is_some_and(|(file, _)| {
            let moves = |member: &&ListedMember| {
                let mut moved = file.members.iter().filter(|entry| entry.copies);
                moved.any(|entry| member.name.as_deref() == Some(&entry.name()))
            };
            let mut members =
                self.world().newest().into_iter().flat_map(|replica| &replica.members);
            members.any(|member| moves(&member) && !self.serves(member) && self.has_data(member))
        })
    }
}
