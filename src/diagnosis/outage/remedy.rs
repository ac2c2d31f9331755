//! Says each fault once, with the least destructive remedy that the engine accepts.

use std::slice;

use serde::Serialize;

use super::prospect::{Prospect, renames_by_hand};
use super::{Fault, Outage, Place};
use crate::base::finding::Finding;
use crate::base::help::{ALTERNATIVE, HOW_TO_REPORT, THEN};
use crate::base::text::Text;
use crate::base::url::Scheme;
use crate::cluster::member::{Name, Role};
use crate::cluster::quorum::Standing;
use crate::diagnosis::listed;
use crate::evidence::hosts::{DataState, HostFacts, Starter, Supervisor};
use crate::plan::start_obstacles::Cause;

const APPLY: &str = "`etcdplan apply -f FILE`";
const BELOW: &str = "the last command below";

/// Members that are down for the same cause.
#[derive(Debug, Serialize)]
pub(crate) struct Incident {
    pub members: Vec<Name>,
    pub cause: Cause,
    pub remedy: Remedy,
    #[serde(skip)]
    pub finding: Finding,
}

/// In the order in which they can be followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Remedy {
    /// The operator must say which data to keep.
    Choose,
    Repair,
    Start,
    Recover,
    Replace,
    Join,
    StayDown,
}

/// How the cluster gets its quorum.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WayBack {
    HasQuorum,
    /// Enough members run, and only need their repairs.
    Repairs,
    Starts,
    Recovery,
}

pub(super) type Faults<'a> = [(&'a Place<'a>, Fault)];

/// The faults of an outage, and what the engine makes of them.
pub(super) struct Remedies<'a> {
    outage: &'a Outage<'a>,
    all: &'a Faults<'a>,
    prospect: Prospect,
    way_back: WayBack,
    /// What the file needs before any command.
    edits: Vec<String>,
}

impl<'a> Remedies<'a> {
    pub(super) fn new(outage: &'a Outage<'a>, all: &'a Faults<'a>) -> Self {
        let mut prospect = Prospect::new(outage, all);
        let mut edits = prospect.add_entries_of_members(outage);
        edits.extend(prospect.allow_even_voters(outage));
        let mut remedies = Self { outage, all, prospect, way_back: WayBack::HasQuorum, edits };
        if !outage.has_quorum() {
            remedies.way_back = remedies.find_way_back();
        }
        remedies
    }

    pub(super) fn incidents(&self) -> Vec<Incident> {
        let incident = |group: Vec<_>| {
            let mut incident = self.described(&group)?;
            if self.outage.is_contested && incident.cause == Cause::OtherCluster {
                incident.finding = incident.finding
                    .detail("most hosts have that id, so the cluster that answers may be the one that was restored by hand")
                    .help("set `cluster.id` in the topology file to the id of the correct cluster");
            } else {
                incident.finding.help = by_hand(&group);
                self.add_commands(&mut incident.finding, &group);
                self.add_way_back_from_join(&mut incident.finding, &group);
            }
            let is_unknown = incident.cause == Cause::Unknown;
            incident.finding.help.extend(is_unknown.then(|| HOW_TO_REPORT.into()));
            Some(incident)
        };
        let mut all: Vec<_> = self.groups().into_iter().filter_map(incident).collect();
        if !self.outage.is_contested {
            self.move_stops_forward(&mut all);
        }
        all
    }

    /// The remedies of all faults as one sequence: first the work by hand, and then the commands.
    pub(super) fn as_one(&self, mut finding: Finding) -> Finding {
        finding.help = by_hand(self.all);
        for group in self.groups() {
            self.add_commands(&mut finding, &group);
        }
        finding
    }

    /// Members with the same cause and remedy, in the order of the remedies.
    fn groups(&self) -> Vec<Vec<(&'a Place<'a>, Fault)>> {
        let mut groups = Vec::<Vec<_>>::new();
        let kind = |(place, fault): &(&Place<'_>, Fault)| {
            (self.remedy(place, fault), fault.cause, fault.runs, place.member.is_some())
        };
        for one in self.all {
            match groups.iter_mut().find(|group| group.iter().any(|it| kind(it) == kind(one))) {
                Some(group) => group.push(one.clone()),
                None => groups.push(vec![one.clone()]),
            }
        }
        // The last change of members has the command, which must not depend on a host that may come back.
        let order = |one: &(&Place<'_>, Fault)| (changes(one) && one.0.seen.is_some(), kind(one).0);
        groups.sort_by_key(|group| group.first().map(order));
        groups
    }

    /// The first incident gets the stops of all foreign data. A recovery is refused while that data runs, and any `apply` may
    /// let a new member join on its host, which a later stop would hit.
    fn move_stops_forward(&self, incidents: &mut [Incident]) {
        let foreign: Vec<_> =
            self.all.iter().filter(|(_, it)| it.has_foreign_data()).cloned().collect();
        let (stops, Some((first, others))) = (by_hand(&foreign), incidents.split_first_mut())
        else {
            return;
        };
        first.finding.help.retain(|help| !stops.contains(help));
        first.finding.help.splice(0..0, stops.iter().cloned());
        for other in others {
            other.finding.help.retain(|help| !stops.contains(help));
        }
    }

    fn described(&self, group: &Faults<'_>) -> Option<Incident> {
        let (place, first) = group.first()?;
        let members: Vec<_> = group.iter().map(|(place, _)| place.name.clone()).collect();
        let mut finding = Finding::error("W0305", first.headline(&members));
        for (_, fault) in group {
            let new = fault.evidence.iter().filter(|line| !finding.details.contains(line));
            // Members with the same repairs have nearly the same evidence.
            let is_alike = !finding.details.is_empty() && fault.repairs == first.repairs;
            let lines: Vec<_> = new.take(if is_alike { 1 } else { usize::MAX }).cloned().collect();
            finding.details.extend(lines);
        }
        if !first.runs && group.iter().all(|(place, fault)| has_data(place, fault)) {
            let whose = if members.len() == 1 { "its data is" } else { "their data is" };
            finding = finding.detail(format!(
                "{whose} there, with the right ids and headers; no more of it was read"
            ));
        }
        let with_writes = group.iter().filter(|(place, fault)| {
            fault.has_foreign_data() && self.outage.may_have_own_writes(place)
        });
        let finding = finding.details(with_writes.map(|(place, _)| {
            place.at_host("that data may have acknowledged writes that this cluster lacks")
        }));
        Some(Incident { members, cause: first.cause, remedy: self.remedy(place, first), finding })
    }

    fn remedy(&self, place: &Place<'_>, fault: &Fault) -> Remedy {
        match fault.cause {
            Cause::Removed | Cause::OtherCluster => Remedy::StayDown,
            _ if can_come_back(place, fault) && !fault.repairs.is_empty() => Remedy::Repair,
            _ if self.way_back == WayBack::Recovery => Remedy::Recover,
            _ if can_come_back(place, fault) => Remedy::Start,
            Cause::OtherAddress => Remedy::Repair,
            _ if place.member.is_none() || place.is_unstarted() => Remedy::Join,
            _ => Remedy::Replace,
        }
    }

    /// The engine says whether starts are enough: it refuses those that would elect no leader, or the wrong one.
    fn find_way_back(&self) -> WayBack {
        let startable: Vec<_> = self.startable().collect();
        let is_of_recovery =
            |it: &Finding| it.code.starts_with("E047") || it.code.starts_with("E048");
        let obstacles =
            || self.prospect.obstacles(&format!("start: {}", apply("--restart", &startable)));
        if !startable.is_empty() && !obstacles().iter().any(is_of_recovery) {
            return WayBack::Starts;
        }
        let runs = |place: &&Place<'_>| {
            let fault = self.all.iter().find(|(other, _)| other.site == place.site);
            place.member.as_ref().is_some_and(|member| member.role == Role::Voter)
                && fault.is_none_or(|(_, fault)| fault.runs)
        };
        let healthy = self.outage.places.iter().filter(runs).count();
        let standing = Standing { healthy, ..self.prospect.live.standing() };
        if standing.has_quorum() { WayBack::Repairs } else { WayBack::Recovery }
    }

    fn startable(&self) -> impl Iterator<Item = &'a (&'a Place<'a>, Fault)> {
        self.all.iter().filter(|(place, fault)| !fault.runs && can_come_back(place, fault))
    }

    /// Adds the commands of etcdplan that end an incident.
    fn add_commands(&self, finding: &mut Finding, group: &Faults<'_>) {
        let Some((place, first)) = group.first() else { return };
        let members = &group.iter().collect::<Vec<_>>();
        let them = self.them(members);
        let is_serving = self.way_back == WayBack::HasQuorum
            || (self.way_back == WayBack::Repairs && self.all.iter().all(|(_, fault)| !fault.runs));
        let once = if is_serving { "" } else { " once the quorum is back" };
        let mut later = self.with_quorum(!can_come_back(place, first));
        let is_edited =
            finding.help.iter().any(|help| self.edits.iter().any(|it| help.as_str().ends_with(it)));
        for edit in self.edits.iter().filter(|_| !is_edited) {
            then(finding, &later, edit);
        }
        match self.way_back {
            _ if first.runs => self.add_restart(finding, group),
            WayBack::Recovery => self.add_recovery(finding, first),
            WayBack::Starts if can_come_back(place, first) => self.add_starts(finding, first),
            _ if can_come_back(place, first) => {
                self.add_entries(finding, &mut later, group.iter().map(|(place, _)| *place));
                then(
                    finding,
                    &later,
                    &format!("start {them}{once}: {}", apply("--restart", members)),
                );
            }
            _ if first.cause == Cause::OtherAddress => {
                then(finding, &later, &format!("correct the member list{once}: {APPLY}"));
            }
            _ if place.seen.is_none() && place.is_unstarted() => {
                self.add_removal(finding, group, "if that address is wrong, or its host is gone, ");
            }
            _ if self.would_join_without_tls(place) => {
                self.add_removal(finding, group, "its peer URL lacks TLS, so ");
            }
            _ if place.seen.is_none() => {
                let command = if self.is_last_change(group) { APPLY } else { BELOW };
                let help = format!(
                    "power the host on; if it is gone for good, put a new host into its entry in `members`, and apply the file{once} with {command}"
                );
                then(finding, &later, &help);
            }
            _ => {
                self.add_entries(finding, &mut later, group.iter().map(|(place, _)| *place));
                let step = if place.member.is_none() {
                    format!("let {them} join anew{once}")
                } else if place.is_unstarted() {
                    format!("let {them} join{once}")
                } else {
                    format!("replace {them}{once}")
                };
                self.add_change(finding, &mut later, group, &step);
            }
        }
    }

    /// No member joins beside a dead voter, so one command makes all changes of members. It follows the work for the last.
    fn add_change(
        &self,
        finding: &mut Finding,
        later: &mut Prospect,
        group: &Faults<'_>,
        step: &str,
    ) {
        if !self.is_last_change(group) {
            return then(finding, later, &format!("{step}, with {BELOW}"));
        }
        let mut all: Vec<_> = self.all.iter().filter(|one| changes(one)).collect();
        all.retain(|(it, _)| it.seen.is_some() && it.member.is_some() && !it.is_unstarted());
        // The earlier incidents have had these entries added.
        for (place, _) in &all {
            later.add_entry(self.outage, place);
        }
        let command = if all.is_empty() { APPLY.to_owned() } else { apply("--replace", &all) };
        then(finding, later, &format!("{step}: {command}"));
    }

    fn is_last_change(&self, group: &Faults<'_>) -> bool {
        let last = self.groups().into_iter().flatten().rfind(changes);
        last.is_none_or(|(last, _)| group.iter().any(|(place, _)| place.site == last.site))
    }

    /// A member that was added with `http` among peers that have `https`, and that the file does not correct.
    fn would_join_without_tls(&self, place: &Place<'_>) -> bool {
        let in_file = place.entry(self.outage.file.topology).map(|entry| &entry.peer_urls);
        let urls = in_file.or(place.member.as_ref().map(|member| &member.peer_urls));
        let is_plain = urls.into_iter().flatten().any(|url| url.scheme() == Some(Scheme::Http));
        is_plain && place.is_unstarted() && self.prospect.live.has_tls_peers()
    }

    /// The repair may be all that a running member needs, so a restart that is refused is no obstacle.
    fn add_restart(&self, finding: &mut Finding, group: &Faults<'_>) {
        let restart = apply("--restart", &group.iter().collect::<Vec<_>>());
        let help = match self.way_back {
            _ if group.iter().all(|(_, it)| {
                matches!(it.cause, Cause::Frozen | Cause::Network | Cause::Names)
            }) =>
            {
                return;
            }
            WayBack::HasQuorum => format!("restart {}, if need be: {restart}", them(group)),
            _ => "run this command again; if nothing has changed, restart etcd on each host"
                .to_owned(),
        };
        if self.prospect.obstacles(&help).is_empty() {
            then(finding, &self.prospect, &help);
        }
    }

    /// Too few members would wait for a quorum for ever, so one command starts all that can be started.
    fn add_starts(&self, finding: &mut Finding, first: &Fault) {
        let help = |members: &[_]| {
            format!("start {}: {}", self.them(members), apply("--restart", members))
        };
        let (ready, unrepaired): (Vec<_>, Vec<_>) =
            self.startable().partition(|(_, it)| it.repairs.is_empty());
        let is_started =
            |finding: &Finding| finding.help.iter().any(|it| it.as_str().contains("--restart"));
        if is_started(finding) {
            return;
        }
        if first.repairs.is_empty() && self.prospect.obstacles(&help(&ready)).is_empty() {
            return then(finding, &self.prospect, &help(&ready));
        }
        let is_told = |one: &(&Place<'_>, Fault)| {
            by_hand(slice::from_ref(one)).iter().all(|help| finding.help.contains(help))
        };
        let waits_for = unrepaired.iter().filter(|one| !is_told(one));
        let names: Vec<_> = waits_for.map(|(place, _)| &place.name).collect();
        let after = (!names.is_empty()).then(|| format!("after the repair of {}, ", listed(names)));
        let all = help(&self.startable().collect::<Vec<_>>());
        then(finding, &self.prospect, &(after.unwrap_or_default() + &all));
    }

    fn add_recovery(&self, finding: &mut Finding, first: &Fault) {
        if finding.help.iter().any(|help| help.as_str().contains("etcdplan recover")) {
            return;
        }
        let plain = "plan the way back: `etcdplan recover -f FILE`";
        if self.prospect.obstacles(plain).is_empty() && first.cause != Cause::UnseenHost {
            return then(finding, &self.prospect, plain);
        }
        let lost = self.prospect.without_data();
        let flags = shell_words::join(lost.iter().flat_map(|name| ["--lost", name]));
        let command = format!("etcdplan recover -f FILE {flags}");
        let unseen = self.all.iter().filter(|(_, fault)| fault.cause == Cause::UnseenHost);
        let unseen: Vec<_> = unseen.map(|(place, _)| &place.name).collect();
        let help = if unseen.is_empty() {
            "plan the way back, without the members whose data was not found".to_owned()
        } else {
            let (names, them) = (listed(&unseen), them(&unseen));
            finding.help.push(format!("power the host of {names} on, if you can").into());
            let help = format!(
                "only if you have lost {them} for good, plan a recovery: `{}`",
                command.trim_end()
            );
            return self.prospect.offer(finding, &help);
        };
        then(finding, &self.prospect, &format!("{help}: `{}`", command.trim_end()));
    }

    /// A member that was added by mistake can leave without a trace.
    fn add_way_back_from_join(&self, finding: &mut Finding, group: &Faults<'_>) {
        let is_new = |(place, fault): &(&Place<'_>, Fault)| {
            place.seen.is_some()
                && matches!(fault.cause, Cause::NotJoined | Cause::OwnCluster)
                && !self.would_join_without_tls(place)
        };
        if self.way_back == WayBack::HasQuorum && group.iter().all(is_new) {
            self.add_removal(finding, group, &format!("{ALTERNATIVE}to call the join off: "));
        }
    }

    /// `lead` begins the first of its helps. A host that was meant instead joins in the same plan.
    fn add_removal(&self, finding: &mut Finding, group: &Faults<'_>, lead: &str) {
        let (mut later, mut steps) =
            (self.with_quorum(true), Finding { help: Vec::new(), ..finding.clone() });
        let names: Vec<_> =
            group.iter().filter_map(|(place, _)| later.remove_entry(place)).collect();
        if !names.is_empty() {
            then(&mut steps, &later, &format!("take {} out of `members`", listed(names)));
        }
        let meant: Vec<_> = self.outage.waiting_to_be_added().map(|(place, _)| place).collect();
        self.add_entries(&mut steps, &mut later, meant.iter().copied());
        let joins = (!meant.is_empty())
            .then(|| format!(", and let {} join", listed(meant.iter().map(|it| &it.name))));
        let step = format!("remove {} from the cluster{}", them(group), joins.unwrap_or_default());
        self.add_change(&mut steps, &mut later, group, &step);
        if let Some(first) = steps.help.first_mut() {
            *first = format!("{lead}{}", first.as_str()).into();
        }
        finding.details = steps.details;
        finding.help.extend(steps.help);
    }

    fn add_entries<'p>(
        &self,
        finding: &mut Finding,
        later: &mut Prospect,
        places: impl Iterator<Item = &'p Place<'p>>,
    ) {
        let mut edits: Vec<_> =
            places.filter_map(|place| later.add_entry(self.outage, place)).collect();
        edits.extend(later.allow_even_voters(self.outage));
        for edit in edits {
            then(finding, later, &edit);
        }
    }

    /// A remedy names the members that a step is for, unless it is for all that are down.
    fn them(&self, members: &[&(&Place<'_>, Fault)]) -> String {
        if members.len() == self.all.len() {
            return them(members).to_owned();
        }
        listed(members.iter().map(|(place, _)| &place.name))
    }

    /// The cluster once it has a quorum and, if `is_last`, once the other members are started and the hosts are back.
    fn with_quorum(&self, is_last: bool) -> Prospect {
        let returns = |(place, fault): &(&Place<'_>, Fault)| {
            is_last && !fault.runs && (can_come_back(place, fault) || place.seen.is_none())
        };
        if self.way_back == WayBack::HasQuorum && !self.all.iter().any(returns) {
            return self.prospect.clone();
        }
        let is_back = |one: &&(&Place<'_>, Fault)| one.1.runs || returns(one);
        let lost = self.all.iter().filter(|one| !is_back(one));
        let lost: Vec<_> = lost.filter_map(|(place, _)| Some(place.member.as_ref()?.id)).collect();
        self.prospect.clone().with_quorum(&lost)
    }
}

/// Whether the remedy is a change of members.
fn changes((place, fault): &(&Place<'_>, Fault)) -> bool {
    !fault.runs && !can_come_back(place, fault) && fault.cause != Cause::OtherAddress
}

/// Adds the next step of a remedy, through the engine.
fn then(finding: &mut Finding, prospect: &Prospect, help: &str) {
    let order = if finding.help.is_empty() { "" } else { THEN };
    prospect.offer(finding, &format!("{order}{help}"));
}

fn apply(flag: &str, faults: &[&(&Place<'_>, Fault)]) -> String {
    let flags = faults.iter().flat_map(|(place, _)| [flag, &place.name]);
    format!("`etcdplan apply -f FILE {}`", shell_words::join(flags))
}

const fn them<T>(members: &[T]) -> &'static str {
    if members.len() == 1 { "it" } else { "them" }
}

/// Whether the member has its own data, as far as its host and its log show.
fn has_data(place: &Place<'_>, fault: &Fault) -> bool {
    let is_own = |(facts, _): (&HostFacts, _)| {
        let owner = facts.data.owner.map(|owner| owner.member);
        facts.data.state == DataState::Whole && owner == place.member.as_ref().map(|it| it.id)
    };
    let is_spoilt = matches!(fault.cause, Cause::MissingData | Cause::DamagedData);
    !is_spoilt && !fault.has_foreign_data() && place.seen.is_some_and(is_own)
}

/// A repair may bring missing data back. Data that was not found is not known to be lost.
fn can_come_back(place: &Place<'_>, fault: &Fault) -> bool {
    match fault.cause {
        _ if fault.has_foreign_data() || place.member.is_none() || place.is_unstarted() => false,
        Cause::UnseenHost | Cause::OtherAddress => false,
        Cause::MissingData | Cause::DamagedData | Cause::Mount => !fault.repairs.is_empty(),
        _ => {
            has_data(place, fault)
                || fault.runs
                || !fault.repairs.is_empty()
                || place.seen.is_some_and(|(it, _)| it.data.is_guess)
        }
    }
}

/// The work on the hosts. Each command names its host.
pub(super) fn by_hand(faults: &Faults<'_>) -> Vec<Text> {
    let mut helps = Vec::new();
    for (place, fault) in faults {
        let own = keep_down(place, fault).into_iter().chain(fault.repairs.iter().cloned());
        for help in own.chain(place.end_of_force()) {
            let help = help.as_str().replace("on that host", &format!("on `{}`", place.site.host));
            helps.extend(Some(Text::from(help)).filter(|help| !helps.contains(help)));
        }
    }
    helps
}

fn keep_down(place: &Place<'_>, fault: &Fault) -> Vec<Text> {
    let Some((facts, last)) = place.seen.filter(|_| fault.has_foreign_data()) else {
        return Vec::new();
    };
    let (host, container) = (&place.site.host, facts.supervisor.container());
    let starter = match &facts.supervisor {
        Supervisor::Unit(unit) => Some(Starter::Unit(unit.name.clone())),
        Supervisor::Kubelet(pod) => Some(Starter::Manifest(pod.manifest.clone())),
        Supervisor::Engine(_) | Supervisor::Unknown => container
            .and_then(|own| Some(Starter::Container(own.engine, own.names.first()?.clone()))),
    };
    let stop = match starter {
        Some(starter @ Starter::Manifest(_)) => {
            format!("on that host: {}", starter.how_to_disable())
        }
        Some(starter) => starter.how_to_disable(),
        None if last.state.has_ended() => format!("keep etcd stopped on `{host}`"),
        None => format!("stop etcd on `{host}`"),
    };
    let suffix = if fault.cause == Cause::CopiedData { "copied" } else { "of-another-cluster" };
    let folders =
        [format!("{}/member", facts.data.path)].into_iter().chain(facts.data.wal_dir.clone());
    let renames = folders.map(|folder| {
        let folder = folder.trim_end_matches('/');
        shell_words::join(["sudo", "mv", "-T", folder, &format!("{folder}-{suffix}")])
    });
    let rename =
        format!("rename the data on that host: `{}`", renames.collect::<Vec<_>>().join(" && "));
    [stop].into_iter().chain(renames_by_hand(fault).then_some(rename)).map(Text::from).collect()
}
