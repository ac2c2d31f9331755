//! Groups faults into incidents, each with the least destructive remedy that the planner accepts.

mod by_hand;
mod commands;
mod last_resort;

use serde::Serialize;

use super::projected_cluster::ProjectedCluster;
use super::{DiagnosedHost, HostFault, MemberFault, OutageContext, grouped};
use crate::base::finding::{Code, Finding};
use crate::base::help::{HOW_TO_REPORT, Hint, HintFlag, HintPremise, HintTask};
use crate::base::text::{Text, listed};
use crate::model::cluster::member::{Name, Role};
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::hosts::{DataState, HostFacts};
use crate::planner::host_readiness::start_obstacles::FailureCause;

use by_hand::by_hand;
use commands::apply;

/// A group of members that fail for the same cause, with their remedy and the finding that reports them.
#[derive(Debug, Serialize)]
pub struct Incident {
    pub members: Vec<Name>,
    pub cause: FailureCause,
    pub remedy: IncidentRemedy,
    #[serde(skip)]
    pub finding: Finding,
    /// The details of the finding that describe the fault, and not its remedy.
    #[serde(skip)]
    pub evidence: Vec<Text>,
}

impl Incident {
    /// Creates an incident whose evidence is all the details that its finding has so far.
    pub(super) fn new(
        members: Vec<Name>,
        cause: FailureCause,
        remedy: IncidentRemedy,
        finding: Finding,
    ) -> Self {
        Self { members, cause, remedy, evidence: finding.details.clone(), finding }
    }
}

/// The kinds of remedy, in the order in which the operator can follow them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum IncidentRemedy {
    /// The operator must say which data to keep.
    Choose,
    Repair,
    Start,
    Recover,
    Replace,
    Join,
    StayDown,
}

/// The way in which the cluster regains its quorum.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QuorumRemedy {
    HasQuorum,
    /// Enough members run, and only need their repairs.
    Repairs,
    Starts,
    Recovery,
}

/// Plans the remedies for the faults of an outage.
pub(super) struct RemedyPlanner<'a> {
    outage: &'a OutageContext<'a>,
    all: &'a [HostFault<'a>],
    projected: ProjectedCluster,
    way_back: QuorumRemedy,
    /// The edits that the topology file needs before any command is run.
    edits: Vec<Hint>,
}

impl<'a> RemedyPlanner<'a> {
    pub(super) fn new(outage: &'a OutageContext<'a>, all: &'a [HostFault<'a>]) -> Self {
        let mut projected = ProjectedCluster::new(outage, all);
        let mut edits = projected.add_entries_of_members(outage);
        edits.extend(projected.allow_even_voters(outage));

        let mut remedies =
            Self { outage, all, projected, way_back: QuorumRemedy::HasQuorum, edits };
        if !outage.has_quorum() {
            remedies.way_back = remedies.find_way_back();
        }
        remedies
    }

    /// Returns one incident, with its hints, for each group of members with the same cause and remedy.
    pub(super) fn incidents(&self) -> Vec<Incident> {
        let incident = |group: Vec<_>| {
            let mut incident = self.described(&group)?;
            if self.outage.is_contested && incident.cause == FailureCause::OtherCluster {
                incident.finding = incident
                    .finding
                    .detail(
                        "most hosts have that id, so the cluster that answers may be the one that \
                         was restored manually",
                    )
                    .help(HintTask::SetClusterId(None).say(
                        "set `cluster.id` in the topology file to the id of the correct cluster",
                    ));
            } else {
                if incident.cause == FailureCause::Stopped && !self.outage.has_quorum() {
                    self.add_caveats(&mut incident.finding);
                }
                incident.finding.help = by_hand(&group);
                self.add_commands(&mut incident.finding, &group);
                self.add_last_resort(&mut incident.finding, &group);
                self.add_way_back_from_join(&mut incident.finding, &group);
                self.add_way_to_lost_writes(&mut incident.finding, &group);
            }

            if incident.cause == FailureCause::Unknown {
                incident.finding.help.push(HOW_TO_REPORT.into());
            }
            Some(incident)
        };

        let mut all: Vec<_> = self.groups().into_iter().filter_map(incident).collect();
        if !self.outage.is_contested {
            self.move_stops_forward(&mut all);
            self.add_return_to_unfinished_change(&mut all);
            // The commands were planned for the cluster on the disks.
            if let Some(id) = self.outage.id_to_write()
                && let Some(first) = all.first_mut()
            {
                first.finding.help.insert(0, id.hint_after_recovery());
            }
        }
        all
    }

    /// Ends the last remedy with the removal that an apply has left unfinished. Without a quorum, the commands are
    /// planned for a file that still has that member, because its vote or its data may be needed.
    fn add_return_to_unfinished_change(&self, incidents: &mut [Incident]) {
        let kept = self.projected.entries_removed_by(&self.outage.recorded_change());
        let last = incidents
            .iter_mut()
            .rfind(|it| it.remedy != IncidentRemedy::StayDown && !it.finding.help.is_empty());
        let Some(last) = last.filter(|_| !kept.is_empty() && !self.outage.has_quorum()) else {
            return;
        };

        let hint = HintPremise::Later.when("once the cluster is back").say(format!(
            "continue the unfinished apply with its own file, which removes {}",
            listed(kept)
        ));
        let help = &mut last.finding.help;
        let steps = help.iter().take_while(|it| !it.order.is_alternative()).count();
        help.insert(steps, hint.next());
    }

    /// Whether an unfinished apply removes this host's member.
    fn is_leaving(&self, place: &DiagnosedHost<'_>) -> bool {
        self.outage.leaves(place, &self.outage.recorded_change())
    }

    /// Warns that a restore or a destroy that is still running may have stopped the members. Without a quorum, the
    /// cluster's lock cannot reveal such a run.
    fn add_caveats(&self, finding: &mut Finding) {
        finding.details.insert(
            0,
            "a restore or destroy may still be running elsewhere: ask your team first".into(),
        );

        let unread = self.outage.places.iter().filter(|place| place.probed.is_none());
        let hosts: Vec<_> = unread.map(DiagnosedHost::host_as_code).collect();
        if !hosts.is_empty() {
            finding
                .details
                .push(format!("not checked for restored data: {}", listed(hosts)).into());
        }
    }

    /// Sets a finding's hints to the remedies of all faults, as one sequence: the manual work, and then the commands.
    pub(super) fn as_one(&self, mut finding: Finding) -> Finding {
        finding.help = by_hand(self.all);
        for group in self.groups() {
            self.add_commands(&mut finding, &group);
        }
        finding
    }

    /// Groups the faults by cause and remedy, in the order in which to follow the remedies.
    fn groups(&self) -> Vec<Vec<HostFault<'a>>> {
        let kind = |(place, fault): &HostFault<'_>| {
            (self.remedy(place, fault), fault.cause, fault.runs, place.member.is_some())
        };
        let by_kind = grouped(self.all.iter().map(|one| (kind(one), one.clone())));
        let mut groups: Vec<_> = by_kind.into_iter().map(|(_, group)| group).collect();

        // The last change of members has the command, which must not depend on a host that may come back.
        let order = |one: &HostFault<'_>| (changes(one) && one.0.probed.is_some(), kind(one).0);
        groups.sort_by_key(|group| group.first().map(order));
        groups
    }

    /// Moves the hints that stop etcd on foreign data, or delete `force-new-cluster`, to the start of the first
    /// incident.
    ///
    /// A recovery is refused until they are followed. Also, any `apply` may start a new member on such a host, and a
    /// later stop would hit that member.
    fn move_stops_forward(&self, incidents: &mut [Incident]) {
        let Some((first, others)) = incidents.split_first_mut() else { return };

        let foreign: Vec<_> =
            self.all.iter().filter(|(_, it)| it.has_foreign_data()).cloned().collect();
        let mut stops = by_hand(&foreign);
        let unforced = self.outage.places.iter().filter_map(DiagnosedHost::end_of_force);
        stops.extend(unforced.filter(|help| !stops.contains(help)).collect::<Vec<_>>());

        first.finding.help.retain(|help| !stops.contains(help));
        first.finding.help.splice(0..0, stops.iter().cloned());
        for other in others {
            other.finding.help.retain(|help| !stops.contains(help));
        }
    }

    /// Builds the incident for a group of faults, with merged evidence but without hints.
    fn described(&self, group: &[HostFault<'_>]) -> Option<Incident> {
        let (place, first) = group.first()?;
        let members: Vec<_> = group.iter().map(|(place, _)| place.name.clone()).collect();
        let mut finding = Code::MemberUnhealthy.problem(first.headline(&members));

        let mut also = Vec::new();
        for (other, fault) in group {
            let same =
                first.evidence.first().map(|it| it.renamed(&place.site.host, &other.site.host));
            let is_same = same.zip(fault.evidence.first()).is_some_and(|(same, own)| {
                let renamed =
                    same.words().map(|it| if *it == *place.name { &*other.name } else { it });
                renamed.eq(own.words())
            });
            if other.name != place.name && is_same && fault.repairs == first.repairs {
                also.push(other.name.clone());
                continue;
            }

            let new = fault.evidence.iter().filter(|line| !finding.details.contains(line));
            // Members with the same repairs have nearly the same evidence.
            let is_alike = !finding.details.is_empty() && fault.repairs == first.repairs;
            let lines: Vec<_> = new.take(if is_alike { 1 } else { usize::MAX }).cloned().collect();
            finding.details.extend(lines);
        }

        let is_data_there =
            !first.runs && group.iter().all(|(place, fault)| has_data(place, fault));
        if !also.is_empty() {
            let data =
                if is_data_there { "; the data of each is there, with the right ids" } else { "" };
            finding = finding.detail(format!("it is the same for {}{data}", listed(&also)));
        } else if is_data_there {
            let whose = if members.len() == 1 { "its data is" } else { "their data is" };
            finding = finding.detail(format!(
                "{whose} present and has valid IDs and headers (contents not verified)"
            ));
        }

        let with_writes = group.iter().filter(|(place, fault)| {
            (fault.has_foreign_data() && self.outage.may_have_own_writes(place))
                || (fault.cause == FailureCause::CopiedData && self.outage.may_be_last_copy(place))
        });
        let finding = finding.details(with_writes.map(|(place, _)| {
            place.at_host("that data may have acknowledged writes that this cluster lacks")
        }));

        Some(Incident::new(members, first.cause, self.remedy(place, first), finding))
    }

    fn remedy(&self, place: &DiagnosedHost<'_>, fault: &MemberFault) -> IncidentRemedy {
        match fault.cause {
            FailureCause::Removed | FailureCause::OtherCluster => IncidentRemedy::StayDown,
            _ if can_come_back(place, fault) && !fault.repairs.is_empty() => IncidentRemedy::Repair,
            _ if self.way_back == QuorumRemedy::Recovery => IncidentRemedy::Recover,
            _ if can_come_back(place, fault) => IncidentRemedy::Start,
            FailureCause::OtherAddress => IncidentRemedy::Repair,
            _ if self.is_leaving(place) => IncidentRemedy::StayDown,
            _ if place.member.is_none() || place.is_unstarted() => IncidentRemedy::Join,
            _ => IncidentRemedy::Replace,
        }
    }

    /// Decides whether starts, repairs or only a recovery can restore the quorum. The planner checks the starts: it
    /// refuses those that would elect no leader, or the wrong one.
    fn find_way_back(&self) -> QuorumRemedy {
        let startable: Vec<_> = self.startable().collect();
        if self.can_start(&startable) {
            return QuorumRemedy::Starts;
        }

        let runs = |place: &&DiagnosedHost<'_>| {
            let fault = self.all.iter().find(|(other, _)| other.site == place.site);
            place.member.as_ref().is_some_and(|member| member.role == Role::Voter)
                && fault.is_none_or(|(_, fault)| fault.runs)
        };
        let healthy = self.outage.places.iter().filter(runs).count();
        let standing = Standing { healthy, ..self.projected.live.standing() };
        if standing.has_quorum() { QuorumRemedy::Repairs } else { QuorumRemedy::Recovery }
    }

    /// Whether starting these members would bring the quorum back.
    fn can_start(&self, members: &[&HostFault<'_>]) -> bool {
        let is_of_recovery = |it: &Finding| it.is_any_of(Code::RECOVERY_REFUSALS);
        let obstacles = || self.projected.obstacles(&apply(HintFlag::Restart, members));
        !members.is_empty() && !obstacles().iter().any(is_of_recovery)
    }

    fn startable(&self) -> impl Iterator<Item = &'a HostFault<'a>> {
        self.all.iter().filter(|(place, fault)| !fault.runs && can_come_back(place, fault))
    }
}

/// Whether a host's fault needs a member to be added or removed, as in a join or a replacement.
fn changes((place, fault): &HostFault<'_>) -> bool {
    !fault.runs && !can_come_back(place, fault) && fault.cause != FailureCause::OtherAddress
}

/// Whether the member has its own data, as far as its host and its log show.
fn has_data(place: &DiagnosedHost<'_>, fault: &MemberFault) -> bool {
    let is_own = |(facts, _): (&HostFacts, _)| {
        let owner = facts.data.owner.map(|owner| owner.member);
        facts.data.state == DataState::Whole && owner == place.member.as_ref().map(|it| it.id)
    };
    let is_spoilt = matches!(fault.cause, FailureCause::MissingData | FailureCause::DamagedData);
    !is_spoilt && !fault.has_foreign_data() && place.probed.is_some_and(is_own)
}

/// Whether the member can serve again on its own data, possibly after a repair. A repair may bring missing data back,
/// and data whose path was only guessed does not count as lost.
fn can_come_back(place: &DiagnosedHost<'_>, fault: &MemberFault) -> bool {
    match fault.cause {
        _ if fault.has_foreign_data() || place.member.is_none() || place.is_unstarted() => false,
        cause if cause.is_of_unread_host() => false,
        FailureCause::OtherAddress => false,
        FailureCause::MissingData | FailureCause::DamagedData | FailureCause::Mount => {
            !fault.repairs.is_empty()
        }
        _ => {
            has_data(place, fault)
                || fault.runs
                || !fault.repairs.is_empty()
                || place.probed.is_some_and(|(it, _)| it.data.is_guess)
        }
    }
}
