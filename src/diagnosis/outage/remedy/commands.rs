//! The file edits and etcdplan commands that resolve an incident. The planner checks the commands before they are
//! suggested.

use std::slice;

use super::by_hand::by_hand;
use super::{QuorumRemedy, RemedyPlanner, can_come_back, changes};
use crate::base::finding::Finding;
use crate::base::help::{
    Hint, HintCommand, HintFlag, HintMembers, HintPremise, HintSubcommand, HintTask,
};
use crate::base::text::{Text, listed};
use crate::base::url::Scheme;
use crate::diagnosis::outage::projected_cluster::ProjectedCluster;
use crate::diagnosis::outage::{DiagnosedHost, HostFault, MemberFault};
use crate::model::cluster::member::Name;
use crate::model::evidence::certificates::AFTER_THE_CA;
use crate::model::topology::DataPolicy;
use crate::planner::host_readiness::start_obstacles::FailureCause;

const BELOW: &str = "the last command below";

impl RemedyPlanner<'_> {
    /// Adds hints with the file edits and etcdplan commands that resolve an incident.
    pub(super) fn add_commands(&self, finding: &mut Finding, group: &[HostFault<'_>]) {
        let Some((place, first)) = group.first() else { return };
        let members = &group.iter().collect::<Vec<_>>();
        let them = self.them(members);
        let is_serving = self.way_back == QuorumRemedy::HasQuorum
            || (self.way_back == QuorumRemedy::Repairs
                && self.all.iter().all(|(_, fault)| !fault.runs));
        let mut later = self.with_quorum(!can_come_back(place, first));

        let is_edited =
            finding.help.iter().any(|hint| self.edits.iter().any(|edit| edit.words == hint.words));
        if !is_edited {
            for edit in &self.edits {
                later.offer_next(finding, edit.clone());
            }
        }

        match self.way_back {
            _ if first.runs => self.add_restart(finding, group),
            QuorumRemedy::Recovery => self.add_recovery(finding, first),
            QuorumRemedy::Starts if can_come_back(place, first) => self.add_starts(finding, first),
            _ if can_come_back(place, first) => {
                // The command applies the file, which must not remove a member that another remedy lets join.
                let joins = |(it, _): &&HostFault<'_>| {
                    it.probed.is_some()
                        && it.is_unstarted()
                        && !self.is_leaving(it)
                        && !self.would_join_without_tls(it)
                };
                let kept = group.iter().chain(self.all.iter().filter(joins));
                self.add_entries(finding, &mut later, kept.map(|(place, _)| *place));
                let start = once_serving(is_serving, &format!("start {them}"));
                later.offer_next(finding, start.run(apply(HintFlag::Restart, members)));
            }
            _ if first.cause == FailureCause::OtherAddress => {
                let correct = once_serving(is_serving, "correct the member list");
                later.offer_next(finding, correct.run(HintSubcommand::Apply));
            }
            _ if group.iter().all(|(place, _)| self.is_leaving(place)) => {
                let words = format!(
                    "leave {them} down: the unfinished apply removes {}",
                    self::them(group)
                );
                later.offer_next(finding, Hint::new(words));
            }
            _ if place.probed.is_none() && place.is_unstarted() => {
                finding.help.push(
                    HintPremise::HostIsLeft
                        .say(format!(
                            "if that address is right, make {} reachable",
                            hosts_of(&names(group))
                        ))
                        .asks(HintTask::PowerOn)
                        .about(names(group)),
                );
                self.add_removal(
                    finding,
                    group,
                    HintPremise::NewHostIsGone
                        .when("if that address is wrong, or its host is gone"),
                );
            }
            _ if self.would_join_without_tls(place) => {
                self.add_removal(
                    finding,
                    group,
                    HintPremise::Goal.when("because its peer URL lacks TLS"),
                );
            }
            _ if place.probed.is_none() => self.add_new_host(finding, &later, group, is_serving),
            _ if !is_serving
                && first.cause == FailureCause::MissingData
                && group.iter().all(|(place, _)| self.is_moved(place)) =>
            {
                finding.help.push(
                    HintPremise::QuorumIsBack
                        .say(
                            "the file moves that data from another host, so run this again once \
                             the quorum is back",
                        )
                        .asks(HintTask::Repeat),
                );
            }
            _ => {
                self.add_entries(finding, &mut later, group.iter().map(|(place, _)| *place));
                let step = if place.member.is_none() {
                    format!("let {them} rejoin from scratch")
                } else if place.is_unstarted() {
                    format!("let {them} join")
                } else {
                    format!("replace {them}")
                };
                self.add_change(finding, &mut later, group, once_serving(is_serving, &step));
            }
        }
    }

    /// Adds the hints for hosts that were not read: bring them back, or else replace them.
    fn add_new_host(
        &self,
        finding: &mut Finding,
        later: &ProjectedCluster,
        group: &[HostFault<'_>],
        is_serving: bool,
    ) {
        let is_last = self.is_last_change(group);
        if is_last {
            finding.help.extend(self.hosts_of_joins());
        }

        let is_in_file = group.iter().any(|(place, _)| place.site.entry.is_some());
        let needs_edit = is_in_file || !self.outage.file.exists;
        let edit = if needs_edit { "put a new host into its entry in `members`, and " } else { "" };
        let below = if is_last { String::new() } else { format!(" with {BELOW}") };
        let step = once_serving(is_serving, &format!("{edit}apply the file"));
        let words = format!("{}{below}", step.text().as_str());
        // The finding of a split has the remedies of all hosts, so each hint names its own.
        let hosts = hosts_of(&names(group));
        let finish = |hint: Hint| {
            let mut hint = hint.about(names(group));
            hint.premises.extend_from_slice(&step.premises);
            hint.tasks.extend(needs_edit.then_some(HintTask::ReplaceHost));
            // Only the operator knows the new host.
            if is_last {
                hint.run(HintSubcommand::Apply).unchecked()
            } else {
                hint.asks(HintTask::Defer).edits_file()
            }
        };

        if group.iter().all(|(_, fault)| fault.cause == FailureCause::UnseenHost) {
            let one = if group.len() == 1 { "it" } else { "one" };
            let hint = HintPremise::HostStaysOff
                .say(format!("power on {hosts}; if {one} is gone permanently, {words}"));
            return later.offer_next(finding, finish(hint));
        }
        later.offer_next(finding, HintPremise::Later.say("run this command again"));
        let verb = if group.len() == 1 { "is" } else { "are" };
        later.offer(
            finding,
            finish(
                Hint::alternative(format!("if {hosts} {verb} gone permanently"))
                    .provided(HintPremise::Gone(Vec::new()))
                    .say(words),
            ),
        );
    }

    /// Adds the hint for a membership change. No member can join while a voter is dead, so one command makes all
    /// changes. The last group gets that command, and earlier groups refer to it.
    fn add_change(
        &self,
        finding: &mut Finding,
        later: &mut ProjectedCluster,
        group: &[HostFault<'_>],
        step: Hint,
    ) {
        if !self.is_last_change(group) {
            let words = format!("{}, with {BELOW}", step.text().as_str());
            return later.offer_next(finding, step.say(words).asks(HintTask::Defer));
        }

        let mut all: Vec<_> = self.all.iter().filter(|one| self.needs_change(one)).collect();
        all.retain(|(it, _)| it.probed.is_some() && it.member.is_some() && !it.is_unstarted());
        // The hints of earlier incidents have already added these entries.
        for (place, _) in &all {
            later.add_entry(self.outage, place);
        }

        later.offer_next(finding, step.run(apply(HintFlag::Replace, &all)));
    }

    /// Returns a hint to power on each unreachable host whose entry is not yet a member. The next `apply` would try to
    /// add it.
    fn hosts_of_joins(&self) -> impl Iterator<Item = Hint> {
        let places = self
            .outage
            .places
            .iter()
            .filter(|it| self.outage.file.exists && it.site.entry.is_some());
        places.filter(|place| place.member.is_none() && place.probed.is_none()).map(|place| {
            HintTask::PowerOn
                .say(format!("power on the host of {}, because the file lets it join", place.name))
                .about([&place.name])
        })
    }

    /// Whether the file asks for a member's data to be copied to this host.
    fn is_moved(&self, place: &DiagnosedHost<'_>) -> bool {
        place.entry(self.outage.file.topology).is_some_and(|entry| entry.data == DataPolicy::Copy)
    }

    /// Whether a fault needs a membership change that no unfinished apply makes.
    fn needs_change(&self, one: &HostFault<'_>) -> bool {
        changes(one) && !self.is_leaving(one.0)
    }

    /// Whether no later group needs a membership change.
    fn is_last_change(&self, group: &[HostFault<'_>]) -> bool {
        let last = self.groups().into_iter().flatten().rfind(|one| self.needs_change(one));
        last.is_none_or(|(last, _)| group.iter().any(|(place, _)| place.site == last.site))
    }

    /// Whether an unstarted member would join with an `http` peer URL, although its peers use `https`. The URL in the
    /// file takes precedence.
    fn would_join_without_tls(&self, place: &DiagnosedHost<'_>) -> bool {
        let in_file = place.entry(self.outage.file.topology).map(|entry| &entry.peer_urls);
        let urls = in_file.or(place.member.as_ref().map(|member| &member.peer_urls));
        let is_plain = urls.into_iter().flatten().any(|url| url.scheme() == Some(Scheme::Http));
        is_plain && place.is_unstarted() && self.projected.live.has_tls_peers()
    }

    /// Adds a hint to restart running members whose fault may need it. A restart that the planner refuses is left out
    /// silently, because the repair may be enough.
    fn add_restart(&self, finding: &mut Finding, group: &[HostFault<'_>]) {
        let restart = apply(HintFlag::Restart, &group.iter().collect::<Vec<_>>());
        let help = match self.way_back {
            _ if group.iter().all(|(_, it)| {
                matches!(
                    it.cause,
                    FailureCause::Frozen | FailureCause::Network | FailureCause::Names
                ) || it.repairs.contains(&AFTER_THE_CA.into())
            }) =>
            {
                return;
            }
            QuorumRemedy::HasQuorum => HintPremise::RestartIsNeeded
                .say(format!("restart {}, if necessary", them(group)))
                .run(restart),
            _ if group.iter().all(|(_, it)| it.cause == FailureCause::Address) => {
                HintTask::RestartAll.say("restart etcd on each of these hosts")
            }
            _ => HintPremise::NothingChanged
                .say("run this command again; if nothing has changed, restart etcd on each host")
                .asks(HintTask::RestartAll),
        };

        if help.command().is_none_or(|restart| self.projected.obstacles(restart).is_empty()) {
            self.projected.offer_next(finding, help);
        }
    }

    /// Adds a hint with one command that starts enough members to restore the quorum. Fewer would wait for it forever.
    fn add_starts(&self, finding: &mut Finding, first: &MemberFault) {
        let help = |members: &[_]| {
            Hint::new(format!("start {}", self.them(members)))
                .run(apply(HintFlag::Restart, members))
        };
        let (ready, unrepaired): (Vec<_>, Vec<_>) =
            self.startable().partition(|(_, it)| it.repairs.is_empty());

        let starts = |command: &HintCommand| {
            command.flags.iter().any(|it| matches!(it, HintFlag::Restart(_)))
        };
        if finding.help.iter().any(|hint| hint.command().is_some_and(starts)) {
            return;
        }

        if first.repairs.is_empty()
            && self.projected.obstacles(&apply(HintFlag::Restart, &ready)).is_empty()
        {
            return self.projected.offer_next(finding, help(&ready));
        }

        let is_told = |one: &HostFault<'_>| {
            by_hand(slice::from_ref(one)).iter().all(|help| finding.help.contains(help))
        };
        let waits_for = unrepaired.iter().filter(|one| !is_told(one));
        let names: Vec<_> = waits_for.map(|(place, _)| place.name.to_string()).collect();
        let mut all = help(&self.startable().collect::<Vec<_>>());
        if !names.is_empty() {
            all.conditions.push(format!("after the repair of {}", listed(&names)));
            all.premises.push(HintPremise::AfterRepairOf(names));
        }
        self.projected.offer_next(finding, all);
    }

    fn add_recovery(&self, finding: &mut Finding, first: &MemberFault) {
        if finding.help.iter().any(Hint::recovers) {
            return;
        }

        if self.projected.obstacles(&HintSubcommand::Recover.into()).is_empty()
            && !first.cause.is_of_unread_host()
        {
            let hint = Hint::new("plan the recovery").run(HintSubcommand::Recover);
            return self.projected.offer_next(finding, hint);
        }

        let command =
            HintSubcommand::Recover.with(self.projected.without_data().iter().map(HintFlag::lost));
        let unread: Vec<_> =
            self.all.iter().filter(|(_, it)| it.cause.is_of_unread_host()).collect();
        if unread.is_empty() {
            finding.details.extend(self.members_outside_the_file());
            let hint = Hint::new("recover without the members whose data was not found");
            return self.projected.offer_next(finding, hint.run(command));
        }

        if matches!(first.cause, FailureCause::ChangedHostKey | FailureCause::UnreadHost) {
            finding.help.push(HintPremise::Later.say("run this command again").next());
        }
        let off = unread.iter().filter(|(_, fault)| fault.cause == FailureCause::UnseenHost);
        let off: Vec<_> = off.map(|(place, _)| &place.name).collect();
        if !off.is_empty() {
            finding.help.push(
                HintTask::PowerOn
                    .say(format!("power on {}, if you can", hosts_of(&off)))
                    .about(&off),
            );
        }

        let lost = if off.len() == unread.len() {
            them(&off).to_owned()
        } else {
            listed(unread.iter().map(|(place, _)| &place.name))
        };
        let hint = HintPremise::UnreadHostsAreLost
            .when(format!("only if you have lost {lost} permanently"));
        self.projected.offer(finding, hint.say("recover the cluster").run(command));
    }

    /// Says which members were not looked for. Without an answer from the cluster, only the file's hosts are read.
    fn members_outside_the_file(&self) -> impl Iterator<Item = Text> {
        let is_read =
            |id| self.outage.places.iter().flat_map(|it| &it.member).any(|it| it.id == id);
        let unread = self.outage.members.iter().filter(move |member| !is_read(member.id));
        unread.map(|member| {
            format!(
                "the file lacks {member}, so its host was not read; unless it is lost, add it first"
            )
            .into()
        })
    }

    /// Offers to cancel an unfinished join, because a member that was added by mistake can be removed without loss.
    pub(super) fn add_way_back_from_join(&self, finding: &mut Finding, group: &[HostFault<'_>]) {
        let is_new = |(place, fault): &HostFault<'_>| {
            place.probed.is_some()
                && matches!(fault.cause, FailureCause::NotJoined | FailureCause::OwnCluster)
                && !self.would_join_without_tls(place)
        };
        if self.way_back == QuorumRemedy::HasQuorum && group.iter().all(is_new) {
            self.add_removal(finding, group, Hint::alternative("to cancel the join"));
        }
    }

    /// Offers a salvage and a restore if a host's data may have writes that no other host has. That data cannot run as
    /// the cluster, so only a restore keeps them.
    pub(super) fn add_way_to_lost_writes(&self, finding: &mut Finding, group: &[HostFault<'_>]) {
        let with_writes = group.iter().filter(|(place, fault)| match fault.cause {
            FailureCause::CopiedData => self.outage.may_be_last_copy(place),
            // Peers that have begun again on empty disks list the member as one that has never started.
            FailureCause::OtherCluster | FailureCause::OwnCluster => {
                self.outage.has_lost_writes_of(place)
                    && self.outage.anchor.is_some_and(|it| !it.is_apart_from(place.site, &[]))
            }
            _ => false,
        });
        let newest =
            with_writes.map(|(place, _)| place.site).max_by_key(|site| site.history()?.revision);
        let Some((site, data)) = newest.and_then(|site| Some((site, site.data()?))) else { return };

        let salvage = shell_words::join(["etcdplan", "salvage", &data.path, "-o", "kept.db"]);
        finding.help.extend([
            Hint::alternative(
                "to keep its acknowledged writes, and lose those that only others have",
            )
            .say(format!("run `{salvage}`"))
            .on_host()
            .at(format!("`{}`", site.host)),
            Hint::new("copy that file here, and plan a restore")
                .run(
                    HintSubcommand::Recover
                        .with([HintFlag::Backup("kept.db".into()), HintFlag::AllowOutage]),
                )
                .next(),
        ]);
    }

    /// Adds the hints that remove a group's members, with `lead` introducing the first hint. Any host that has tried to
    /// join without being added joins in the same plan.
    fn add_removal(&self, finding: &mut Finding, group: &[HostFault<'_>], lead: Hint) {
        let (mut later, mut steps) =
            (self.with_quorum(true), Finding { help: Vec::new(), ..finding.clone() });
        let names: Vec<_> =
            group.iter().filter_map(|(place, _)| later.remove_entry(place)).collect();
        if !names.is_empty() {
            later.offer_next(
                &mut steps,
                HintTask::RemoveEntry
                    .say(format!("take {} out of `members`", listed(&names)))
                    .about(names)
                    .edits_file(),
            );
        }

        let meant: Vec<_> = self.outage.waiting_to_be_added().map(|(place, _)| place).collect();
        self.add_entries(&mut steps, &mut later, meant.iter().copied());
        let joins = (!meant.is_empty())
            .then(|| format!(", and let {} join", listed(meant.iter().map(|it| &it.name))));
        let step = format!("remove {} from the cluster{}", them(group), joins.unwrap_or_default());
        self.add_change(&mut steps, &mut later, group, step.into());

        if let Some(first) = steps.help.first_mut() {
            first.conditions.splice(0..0, lead.conditions);
            first.premises.splice(0..0, lead.premises);
            (first.order, first.title) = (lead.order, lead.title);
        }

        finding.details = steps.details;
        finding.help.extend(steps.help);
    }

    /// Adds the hints that give these hosts' members an entry in the file, and makes the same edits in `later`.
    fn add_entries<'p>(
        &self,
        finding: &mut Finding,
        later: &mut ProjectedCluster,
        places: impl Iterator<Item = &'p DiagnosedHost<'p>>,
    ) {
        let mut edits: Vec<_> =
            places.filter_map(|place| later.add_entry(self.outage, place)).collect();
        edits.extend(later.allow_even_voters(self.outage));
        for edit in edits {
            later.offer_next(finding, edit);
        }
    }

    /// Returns the members' names for a hint, or "it" or "them" if they are all the members with a fault.
    pub(super) fn them(&self, members: &[&HostFault<'_>]) -> String {
        if members.len() == self.all.len() {
            return them(members).to_owned();
        }
        listed(members.iter().map(|(place, _)| &place.name))
    }

    /// Projects the cluster with a quorum. If `is_last`, also assumes that the startable members and unreachable hosts
    /// are back.
    fn with_quorum(&self, is_last: bool) -> ProjectedCluster {
        let returns = |(place, fault): &HostFault<'_>| {
            is_last && !fault.runs && (can_come_back(place, fault) || place.probed.is_none())
        };
        if self.way_back == QuorumRemedy::HasQuorum && !self.all.iter().any(returns) {
            return self.projected.clone();
        }

        let is_back = |one: &&HostFault<'_>| one.1.runs || returns(one);
        let lost = self.all.iter().filter(|one| !is_back(one));
        let lost: Vec<_> = lost.filter_map(|(place, _)| Some(place.member.as_ref()?.id)).collect();
        self.projected.clone().with_quorum(&lost)
    }
}

/// Creates the hint for a step that needs a quorum. It says so unless the cluster `is_serving` by then.
fn once_serving(is_serving: bool, step: &str) -> Hint {
    if is_serving {
        step.into()
    } else {
        HintPremise::QuorumIsBack.say(format!("{step} once the quorum is back"))
    }
}

/// Builds an `apply` command with `flag` for each of the faults' members.
pub(super) fn apply(flag: fn(HintMembers) -> HintFlag, faults: &[&HostFault<'_>]) -> HintCommand {
    HintSubcommand::Apply
        .with(faults.iter().map(|(place, _)| flag(HintMembers::named([&place.name]))))
}

fn names<'a>(group: &[HostFault<'a>]) -> Vec<&'a Name> {
    group.iter().map(|(place, _)| &place.name).collect()
}

/// Returns "the host of m1", or "the hosts of m1 and m2".
fn hosts_of(members: &[&Name]) -> String {
    let hosts = if members.len() == 1 { "host" } else { "hosts" };
    format!("the {hosts} of {}", listed(members))
}

const fn them<T>(members: &[T]) -> &'static str {
    if members.len() == 1 { "it" } else { "them" }
}
