//! Whether the premise of a hint holds. The operator judges by the world, as a person who looks at the hosts would.

use etcdplan::internal::{Hint, HintFlag, HintOrder, HintPremise, HintTask, ListedMember};

use crate::help::commands::{is_change, names};
use crate::help::reading::Reader;
use crate::story::{Command, Switch};
use crate::world::{Host, NETWORK, Power, Settings, Wal, host_number};

/// Whether a hint begins with an "if", as opposed to a purpose or a time. The steps after it depend on that, too.
pub(super) fn is_conditional(hint: &Hint) -> bool {
    use HintPremise::{
        AfterRepairOf, Goal, HostStaysOff, Later, NothingChanged, OtherGoal, QuorumIsBack,
        RestartIsNeeded,
    };
    let is_first = hint.order == HintOrder::Independent && hint.title.is_none();
    is_first
        && hint.premises.first().map_or(!hint.conditions.is_empty(), |first| {
            !matches!(
                first,
                Goal | OtherGoal
                    | Later
                    | AfterRepairOf(_)
                    | QuorumIsBack
                    | NothingChanged
                    | RestartIsNeeded
                    | HostStaysOff
            )
        })
}

impl Reader<'_> {
    pub(super) fn holds(self, premise: &HintPremise) -> bool {
        let world = self.world();
        let is_any_gone = |hosts: Vec<u8>| hosts.into_iter().any(|host| self.is_gone(host));
        match premise {
            // The operator has the time to wait, and accepts what the hint says that it costs.
            HintPremise::Goal | HintPremise::Confirmed | HintPremise::KeepsDataOf(_) => true,
            // The operator has no other wishes, and the world has no wrong addresses or paths.
            HintPremise::OtherGoal
            | HintPremise::Later
            | HintPremise::Retired
            | HintPremise::Mistake => false,
            HintPremise::AfterRepairOf(_) => self.hosts_would_start(),
            HintPremise::QuorumIsBack => world.leader().is_some(),
            HintPremise::NoLeader | HintPremise::NothingChanged => world.leader().is_none(),
            HintPremise::OutOfSpace => world.newest().is_some_and(|it| it.has_alarm),
            HintPremise::EtcdIsDown => {
                world.leader().is_none() || world.hosts.values().any(Host::is_looping)
            }
            HintPremise::OnlyStopped => self.has_majority_its_data(),
            HintPremise::RestartIsNeeded => {
                self.members().iter().any(|member| !self.serves(member))
            }
            HintPremise::ReplacementIsNeeded => self.needs_a_replacement(),
            HintPremise::FileOmitsMembers => world
                .newest()
                .is_some_and(|all| all.voters().count() > self.life.file.members.len()),
            HintPremise::OtherEndpoints => self.answers_elsewhere(),
            HintPremise::OtherPeerUrls => self.listens_elsewhere(),
            HintPremise::SameMachine => self.has_data_where_the_file_says(),
            HintPremise::MoveWasInterrupted => self.was_move_interrupted(),
            HintPremise::HostLostInMove => self.has_lost_a_host(),
            HintPremise::DataIsElsewhere => {
                self.members().iter().all(|member| self.has_data(member))
                    && !self.has_data_where_the_file_says()
            }
            HintPremise::DataIsLost => !self.members().iter().all(|member| self.has_data(member)),
            HintPremise::DataOfMajorityIsLost => !self.has_majority_its_data(),
            HintPremise::MajorityIsLost => {
                // A bootstrap whose first member has not started has lost nothing.
                let bootstraps =
                    matches!(self.command, Command::Apply(flags) if flags.has(Switch::Bootstrap));
                !self.has_majority_its_data() && (!bootstraps || world.newest().is_some())
            }
            HintPremise::DiskIsLeft => world.newest().is_some_and(|replica| {
                replica.members.iter().any(|member| world.host_with_data_of(member.id).is_some())
            }),
            HintPremise::ClusterIsLeft => !world.has_lost_everything(),
            HintPremise::ClusterIsGone => world.has_lost_everything(),
            HintPremise::HostIsLeft => !is_any_gone(self.hosts()),
            HintPremise::HostIsGone => self.hosts().into_iter().all(|host| self.is_gone(host)),
            // This is about the member of the finding, whoever the hint lets join in its place.
            HintPremise::NewHostIsGone => is_any_gone(self.hosts_among(&[])),
            HintPremise::HostStaysOff => {
                !self.hint.tasks.contains(&HintTask::ReplaceHost) || is_any_gone(self.hosts())
            }
            HintPremise::UnreadHostsAreLost => {
                world.hosts.values().all(|host| host.power != Power::Off)
            }
            HintPremise::Gone(_) => self.are_gone_for_good(),
        }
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
        let flags = self.hint.command().into_iter().flat_map(|command| &command.flags);
        let mut lost = flags.flat_map(|flag| match flag {
            HintFlag::Lost(members) => names(members),
            _ => Vec::new(),
        });
        let has_data = |name: &str| {
            let named = self.members_among(&[name]);
            let is_it = |member: &&ListedMember| {
                member.name.as_deref() == Some(name) || member.id.to_string() == name
            };
            named.into_iter().filter(is_it).any(|member| self.has_data(member))
        };
        !lost.any(has_data)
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
