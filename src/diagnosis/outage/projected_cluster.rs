//! Projects the state of the cluster after a remedy's earlier hints, so that the planner can check the next command.

use std::collections::BTreeSet;

use serde_json::json;

use super::{DiagnosedHost, HostFault, MemberFault, OutageContext};
use crate::base::finding::Finding;
use crate::base::help::{Hint, HintCommand, HintTask};
use crate::base::json::FORMAT_VERSION;
use crate::model::cluster::member::{Health, MemberId, Name, Role};
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::evidence::hosts::{
    DataState, HostFacts, MemberSite, MemberSites, SiteProbeResult, UnpublishedMember,
};
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::record::member_list_change::{JoiningMember, MemberListChange};
use crate::model::topology::{DataPolicy, HostDefaults, MemberSpec, TopologyFile, errors_in};
use crate::plan::diff::pair::fits;
use crate::plan::retirement::Retirement;
use crate::planner::advice::{HintChecker, assumed_remains};
use crate::planner::host_readiness::start_obstacles::{FailureCause, has_urls};
use crate::planner::request::PlanRequest;

/// The topology, cluster and hosts as they will be once the operator has followed the hints so far.
#[derive(Clone)]
pub(super) struct ProjectedCluster {
    file: TopologyFile,
    pub live: Observation,
    hosts: MemberSites,
    evidence: Evidence,
    /// The names of the topology entries whose data is too damaged for etcd to start.
    damaged: Vec<Name>,
    /// The obstacles that the manual repairs remove.
    settled: Vec<Finding>,
}

impl ProjectedCluster {
    /// Projects the state after the manual repairs on all hosts.
    pub(super) fn new(outage: &OutageContext<'_>, faults: &[HostFault<'_>]) -> Self {
        let mut topology = outage.file.topology.clone();
        topology.cluster.id = topology.cluster.id.and(outage.cluster);
        if !outage.file.exists {
            let unlisted = outage.places.iter().filter(|place| place.member.is_none());
            let unlisted: Vec<_> = unlisted.filter_map(|place| place.site.entry.as_ref()).collect();
            topology.members.retain(|entry| !unlisted.contains(&&entry.name));
        }

        let silent = || Observation {
            format_version: FORMAT_VERSION.to_owned(),
            cluster_id: outage.cluster.unwrap_or_default(),
            ..Observation::default()
        };
        let live = outage.live.cloned().unwrap_or_else(silent);
        let site = |place: &DiagnosedHost<'_>| MemberSite {
            member_id: place.member.as_ref().map(|member| member.id),
            ..place.site.clone()
        };
        let mut projected = Self {
            file: topology,
            live: Observation { members: outage.members.clone(), ..live },
            hosts: MemberSites(outage.places.iter().map(site).collect()),
            // All other evidence is about the members that answer.
            evidence: outage.live.map_or_default(|_| outage.file.evidence.clone()),
            damaged: Vec::new(),
            settled: Vec::new(),
        };

        projected.take_over(&outage.unfinished_change());
        projected.hosts.0.iter_mut().filter_map(facts_mut).for_each(|facts| facts.forced_in = None);
        for (place, fault) in faults {
            projected.repair(place, fault);
            if !fault.repairs.is_empty()
                && let Some(member) = outage.on_host(place)
            {
                projected.settled.extend(member.certain_obstacles().map(|it| it.finding));
            }
        }
        projected
    }

    /// Assumes a restored quorum: marks the `lost` members dead and all other started members healthy, and picks a
    /// leader.
    pub(super) fn with_quorum(mut self, lost: &[MemberId]) -> Self {
        let listed = self.live.members.clone();
        for member in self.live.members.iter_mut().filter(|it| it.health != Health::Unstarted) {
            let entry = self.file.members.iter().find(|it| it.peer_urls == member.peer_urls);
            if let Some(own) = entry
                && member.is_impersonated(&listed)
            {
                member.name = Some(own.name.clone());
                member.client_urls.clone_from(&own.client_urls);
            }

            if lost.contains(&member.id) {
                member.health = Health::Dead;
                member.endpoint = None;
            } else {
                member.health = Health::Healthy;
                member.endpoint = member.client_urls.first().cloned();
            }
        }

        let leader = self.live.voters().find(|it| it.endpoint.is_some()).map(|it| it.id);
        self.live.leader = leader;
        self.live.disturbances.remove(&Disturbance::Election);
        self.evidence.broken_links.clear();
        self.hosts.0.iter_mut().filter_map(facts_mut).for_each(|it| it.readiness.reach.clear());
        self
    }

    /// Adds an entry for a host's member to the projected topology, unless it has one. Returns the hint for that edit.
    pub(super) fn add_entry(
        &mut self,
        outage: &OutageContext<'_>,
        place: &DiagnosedHost<'_>,
    ) -> Option<Hint> {
        let drafted = place.entry(outage.file.topology);
        let member = place.member.as_ref();
        let is_its = |entry: &MemberSpec| match drafted {
            Some(drafted) => drafted.name == entry.name,
            None => member.is_some_and(|member| entry.peer_urls == member.peer_urls),
        };
        if self.file.members.iter().any(is_its) {
            return None;
        }

        let entry = drafted.cloned().or_else(|| Some(new_entry(outage, member?, Some(place))))?;
        if let Some(site) = self.site(place) {
            site.entry = Some(entry.name.clone());
        }
        Some(self.push_entry(entry))
    }

    /// Adds an entry for each member that the file lacks, if it answers or has its data, and returns the hints.
    /// Otherwise the next `apply` would remove those members. That is right if an unfinished apply removes them.
    pub(super) fn add_entries_of_members(&mut self, outage: &OutageContext<'_>) -> Vec<Hint> {
        let (mut helps, change) = (Vec::new(), outage.unfinished_change());
        for member in outage.members.iter().filter(|member| member.name.is_some()) {
            if change.removes(member.id) || self.file.members.iter().any(|it| fits(it, member)) {
                continue;
            }
            match outage
                .places
                .iter()
                .find(|it| it.member.as_ref().is_some_and(|it| it.id == member.id))
            {
                Some(place) if place.site.data().is_some() => {
                    helps.extend(self.add_entry(outage, place));
                }
                _ if member.endpoint.is_some() => {
                    helps.push(self.push_entry(new_entry(outage, member, None)));
                }
                _ => {}
            }
        }
        helps
    }

    /// Appends an entry to the projected topology, and returns the hint for that edit.
    fn push_entry(&mut self, mut entry: MemberSpec) -> Hint {
        entry.complete(&self.file.host, &self.file.services());
        let address = Some(entry.address()).filter(|it| *it != entry.peer_urls.first_host());
        let address = address.map(|address| format!(", host: {{ address: {} }}", json!(address)));
        let fields = format!(
            "name: {}, peerURLs: {}, clientURLs: {}{}",
            json!(entry.name),
            json!(entry.peer_urls),
            json!(entry.client_urls),
            address.unwrap_or_default()
        );
        let role = if entry.role == Role::Learner { ", role: learner" } else { "" };

        let (before, name, urls) =
            (errors_in(&self.file), entry.name.clone(), entry.peer_urls.clone());
        let clients = entry.client_urls.clone();
        self.file.members.push(entry);

        // Only the operator knows a zone, or which of two addresses is wrong.
        let mut errors = errors_in(&self.file).into_iter();
        if let Some(error) = errors.find(|it| before.iter().all(|old| old.code != it.code)) {
            let fix = error.help.first().map_or_else(|| error.message.clone(), Hint::text);
            let fix = fix.as_str();
            return Hint::new(format!("add {name} at `{urls}` to `members`, and {fix}"))
                .edits_file();
        }
        HintTask::AddEntry { peers: urls, clients }
            .say(format!("add this entry to `members`: `- {{ {fields}{role} }}`"))
            .edits_file()
    }

    /// Removes the entry of a host's member from the projected topology, and returns its name.
    pub(super) fn remove_entry(&mut self, place: &DiagnosedHost<'_>) -> Option<Name> {
        let name = self.site(place)?.entry.take()?;
        self.file.members.retain(|entry| entry.name != name);
        Some(name)
    }

    /// Returns the entries of the projected topology whose members the `change` removes for good.
    pub(super) fn entries_removed_by(&self, change: &MemberListChange<'_>) -> Vec<&Name> {
        let leaving = self.file.members.iter().filter(|entry| change.vacates(&entry.peer_urls));
        leaving.map(|entry| &entry.name).collect()
    }

    /// Makes the edit of a retirement in the projected topology.
    pub(super) fn after(mut self, retirement: &Retirement<'_>) -> Self {
        self.file.topology =
            Retirement { members: retirement.members.clone(), file: &self.file }.edited_file();
        for site in &mut self.hosts.0 {
            site.entry.take_if(|entry| retirement.members.contains(entry));
        }
        self
    }

    /// Sets `policy.allowEvenVoters` if the projected topology needs it, and returns the hint for that edit.
    ///
    /// Without a file, this follows `adopt`, which sets the policy only if the cluster has an even number of voters.
    pub(super) fn allow_even_voters(&mut self, outage: &OutageContext<'_>) -> Option<Hint> {
        let is_even = self.live.standing().voters.is_multiple_of(2);
        let allows = if outage.file.exists { self.file.policy.allow_even_voters } else { is_even };
        let is_needed = !allows && self.file.voters().count().is_multiple_of(2);
        self.file.policy.allow_even_voters |= is_needed;
        is_needed.then(|| {
            Hint::new("allow an even number of voters in the file: `policy.allowEvenVoters: true`")
                .edits_file()
        })
    }

    /// Returns the members whose data `recover` will not find, named as `recover` names them.
    pub(super) fn without_data(&self) -> BTreeSet<Name> {
        let disks = assumed_remains(&self.file, &self.live, Some(&self.hosts), &[]).survey.disks;
        let lacks_data = |member: &&LiveMember| {
            member.endpoint.is_none() && disks.values().flatten().all(|it| it.member != member.id)
        };
        let name = |member: &LiveMember| {
            let entry = self.hosts.of_member(member.id).and_then(|site| site.entry.clone());
            entry.unwrap_or_else(|| member.to_string().into())
        };
        self.live.members.iter().filter(lacks_data).map(name).collect()
    }

    /// Returns the planner's reasons to refuse a command, except those that the repairs remove.
    pub(super) fn obstacles(&self, command: &HintCommand) -> Vec<Finding> {
        let mut found = self.ask(|advisor| advisor.obstacles(command));
        found.retain(|obstacle| !obstacle.is_among(&self.settled));
        found
    }

    /// Plans a hint's command on the projected state, and adds the hint, or the obstacles to it, to a finding.
    pub(super) fn offer(&self, finding: &mut Finding, hint: Hint) {
        self.ask(|advisor| advisor.offer(finding, hint, &self.settled));
    }

    /// Like [`Self::offer`], but makes the hint the next step of the finding's remedy.
    pub(super) fn offer_next(&self, finding: &mut Finding, hint: Hint) {
        let hint = if finding.help.is_empty() { hint } else { hint.next() };
        self.offer(finding, hint);
    }

    /// Calls `question` with a `HintChecker` for the projected state.
    fn ask<T>(&self, question: impl FnOnce(HintChecker<'_>) -> T) -> T {
        let Self { file, live, hosts, damaged, .. } = self;
        let remains = assumed_remains(file, live, Some(hosts), damaged);
        let evidence = Evidence { remains, hosts: Some(hosts.clone()), ..self.evidence.clone() };
        question(HintChecker {
            file,
            recording: &Recording { live: live.clone(), evidence: evidence.without_record() },
            request: &PlanRequest::without_flags(file),
            is_refused: false,
        })
    }

    /// Adds and removes the entries of an unfinished change, if the file lacks it. The operator is told to get the
    /// file of that apply: see `UnfinishedApply::require_its_file`.
    fn take_over(&mut self, change: &MemberListChange<'_>) {
        if change.is_in(&self.file) {
            return;
        }

        self.file.members.retain(|entry| !change.vacates(&entry.peer_urls));
        for site in &mut self.hosts.0 {
            site.entry.take_if(|name| self.file.member(name).is_none());
        }
        // The file may also lack the members that an earlier run of the change has added.
        let staying = self.live.members.iter().filter(|member| !change.removes(member.id));
        let staying = staying.filter_map(|LiveMember { name, peer_urls, role, .. }| {
            let name = name.as_ref().filter(|name| self.file.member(name).is_none())?;
            Some(JoiningMember { name, peer_urls, role: *role })
        });
        let staying: Vec<_> = staying.collect();
        for JoiningMember { name, peer_urls, role } in change.joining.iter().chain(&staying) {
            if self.file.members.iter().any(|entry| entry.peer_urls == **peer_urls) {
                continue;
            }

            let listed = &self.live.members;
            let new = LiveMember { peer_urls: (*peer_urls).clone(), ..LiveMember::default() };
            let member = listed.iter().find(|it| it.peer_urls == new.peer_urls).unwrap_or(&new);
            let mut client_urls = member.client_urls.clone();
            if client_urls.is_empty() {
                let unpublished = UnpublishedMember { member, listed, settings: &<_>::default() };
                client_urls = [unpublished.guessed_client_url()].into_iter().collect();
            }
            for site in self.hosts.0.iter_mut().filter(|it| it.member_id == Some(member.id)) {
                site.entry = Some((*name).clone());
            }

            let (name, peer_urls, role) = ((*name).clone(), (*peer_urls).clone(), *role);
            let mut entry = MemberSpec { name, peer_urls, client_urls, role, ..<_>::default() };
            entry.complete(&self.file.host, &self.file.services());
            self.file.members.push(entry);
        }
        self.file.policy.allow_even_voters |= self.file.voters().count().is_multiple_of(2);
    }

    /// Updates the projection as if the operator had done a fault's manual repairs.
    fn repair(&mut self, place: &DiagnosedHost<'_>, fault: &MemberFault) {
        if fault.cause == FailureCause::DamagedData {
            self.damaged.extend(place.site.entry.clone());
        }

        let is_own = |entry: &&mut MemberSpec| Some(&entry.name) == place.site.entry.as_ref();
        let moved = place.urls_at_new_address().or_else(|| place.own_urls());
        if fault.cause == FailureCause::OtherAddress
            && let Some((entry, (peers, clients))) =
                self.file.members.iter_mut().find(is_own).zip(moved)
        {
            (entry.peer_urls, entry.data) = (peers, DataPolicy::InPlace);
            if !clients.is_empty() {
                entry.client_urls = clients;
            }
            (entry.host.listen_peer_urls, entry.host.listen_client_urls) = <_>::default();
            entry.host.listed_defaults.clear();
            entry.complete(&HostDefaults::default(), &BTreeSet::new());
        }

        let is_stopped = fault.has_foreign_data() || fault.cause == FailureCause::RunByHand;
        if is_stopped {
            self.stop_member(place);
        }

        let Some(facts) = self.site(place).and_then(facts_mut) else { return };
        if is_stopped {
            let before = facts.clone();
            facts.readiness.listeners.retain(|listener| !before.is_own(listener));
            (facts.process, facts.supervisor_runs_other_data) = (None, false);
        }

        // A mount hides whatever a start without the disk has written.
        let is_hidden = fault.cause == FailureCause::Mount || !shows_member(facts);
        if fault.has_foreign_data() {
            if fault.needs_rename {
                (facts.data.state, facts.data.owner, facts.data.first_entry) =
                    (DataState::Empty, None, None);
            }
        } else if !fault.repairs.is_empty() && is_hidden {
            // Only the repair will show the settings or the data, and the command then reads them itself.
            self.hosts.0.retain(|site| !is_same(site, place.site));
        }
    }

    fn stop_member(&mut self, place: &DiagnosedHost<'_>) {
        self.live.disturbances.remove(&Disturbance::SecondCluster);
        self.live.strangers.retain(|url, _| url.host() != place.site.host);
        let id = place.member.as_ref().map(|member| member.id);
        let Some(member) = self.live.members.iter_mut().find(|it| Some(it.id) == id) else {
            return;
        };

        self.live.strangers.retain(|url, _| !member.client_urls.contains(url));
        (member.endpoint, member.connected) = (None, false);
        if member.health != Health::Unstarted {
            member.health = Health::Dead;
        }
    }

    fn site(&mut self, place: &DiagnosedHost<'_>) -> Option<&mut MemberSite> {
        self.hosts.0.iter_mut().find(|site| is_same(site, place.site))
    }
}

/// Whether both a member's data and its stored URLs were found on the host.
fn shows_member(facts: &HostFacts) -> bool {
    facts.data.owner.is_some() && facts.stored.as_ref().is_some_and(|it| has_urls(&it.values()))
}

fn is_same(site: &MemberSite, original: &MemberSite) -> bool {
    let is_its_member = original.member_id.is_some() && site.member_id == original.member_id;
    site.host == original.host && (is_its_member || site.entry == original.entry)
}

fn facts_mut(site: &mut MemberSite) -> Option<&mut HostFacts> {
    if let SiteProbeResult::Facts(facts) = &mut site.probe { Some(facts) } else { None }
}

/// Builds an entry for a member that the file lacks.
fn new_entry(
    outage: &OutageContext<'_>,
    member: &LiveMember,
    place: Option<&DiagnosedHost<'_>>,
) -> MemberSpec {
    let settings = &place.and_then(|place| place.facts()?.settings()).unwrap_or_default();
    let unpublished = UnpublishedMember { member, listed: &outage.members, settings };
    let published = Some(member.client_urls.clone()).filter(|urls| !urls.is_empty());
    let name = member.name.clone().or_else(|| unpublished.name_on_host());
    let name = name.filter(|name| outage.file.topology.member(name).is_none());

    MemberSpec {
        name: name.unwrap_or_else(|| format!("member-{}", member.id).into()),
        peer_urls: unpublished.corrected_peer_urls().unwrap_or_else(|| member.peer_urls.clone()),
        client_urls: (published.or_else(|| unpublished.client_urls_on_host()))
            .unwrap_or_else(|| [unpublished.guessed_client_url()].into_iter().collect()),
        // A learner that has never started was presumably meant to become a voter.
        role: if member.name.is_some() { member.role } else { Role::Voter },
        ..MemberSpec::default()
    }
}
