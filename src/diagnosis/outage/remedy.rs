//! Says each fault once, with one remedy: the least destructive one that the evidence allows.

use serde::Serialize;

use super::{Fault, Outage, Place};
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cluster::member::{Name, Role};
use crate::cluster::quorum::Standing;
use crate::diagnosis::listed;
use crate::evidence::hosts::{DataState, HostFacts, Starter, Supervisor};
use crate::plan::start_obstacles::Cause;

/// Members that are down for the same cause.
#[derive(Debug, Serialize)]
pub(crate) struct Incident {
    pub members: Vec<Name>,
    pub cause: Cause,
    pub remedy: Remedy,
    #[serde(skip)]
    pub finding: Finding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Remedy {
    Start,
    Repair,
    Replace,
    Recover,
    StayDown,
}

type Faults<'a> = [(&'a Place<'a>, Fault)];

impl Outage<'_> {
    pub(super) fn incidents(&self, faults: &Faults<'_>) -> Vec<Incident> {
        let mut groups = Vec::<Vec<_>>::new();
        for (place, fault) in faults {
            let is_alike = |(other, first): &(&Place<'_>, Fault)| {
                (first.cause, first.runs) == (fault.cause, fault.runs)
                    && self.remedy(other, first, faults) == self.remedy(place, fault, faults)
            };
            match groups.iter_mut().find(|group| group.iter().any(is_alike)) {
                Some(group) => group.push((*place, fault.clone())),
                None => groups.push(vec![(*place, fault.clone())]),
            }
        }
        let mut all: Vec<_> =
            groups.iter().filter_map(|group| self.incident(group, faults)).collect();
        // A member can be replaced only once the others have brought the quorum back.
        all.sort_by_key(|incident| !matches!(incident.remedy, Remedy::Start | Remedy::Repair));
        all
    }

    fn incident(&self, group: &Faults<'_>, all: &Faults<'_>) -> Option<Incident> {
        let (place, first) = group.first()?;
        let members: Vec<_> = group.iter().map(|(place, _)| place.name.clone()).collect();
        let mut finding = Finding::error("W0305", first.headline(&members));
        // Of several members, only the first shows more than one line.
        let mut lines = if members.len() == 1 { usize::MAX } else { 2 };
        for (_, fault) in group {
            finding.details.extend(fault.evidence.iter().take(lines).cloned());
            lines = 1;
        }
        let remedy = self.remedy(place, first, all);
        if !first.runs && group.iter().all(|(place, fault)| has_data(place, fault)) {
            let whose = if members.len() == 1 { "its data is" } else { "their data is" };
            finding = finding.detail(format!(
                "{whose} there, with the right ids and headers; no more of it was read"
            ));
        }
        if self.is_contested && first.cause == Cause::OtherCluster {
            finding = finding
                .detail("most hosts have that id, so the cluster that answers may be the one that was restored by hand")
                .help("set `cluster.id` in the topology file to the id of the correct cluster");
            return Some(Incident { members, cause: first.cause, remedy, finding });
        }
        for (place, fault) in group {
            let help = if remedy == Remedy::StayDown {
                keep_down(place, fault)
            } else {
                fault.repair.clone()
            };
            finding.help.extend(help.filter(|help| !finding.help.contains(help)));
        }
        let step = self.last_step(group, remedy, all);
        let order = if finding.help.is_empty() { "" } else { "then " };
        finding.help.extend(step.map(|step| format!("{order}{step}").into()));
        Some(Incident { members, cause: first.cause, remedy, finding })
    }

    fn remedy(&self, place: &Place<'_>, fault: &Fault, all: &Faults<'_>) -> Remedy {
        match fault.cause {
            Cause::Removed | Cause::OtherCluster => Remedy::StayDown,
            _ if can_come_back(place, fault) && fault.repair.is_some() => Remedy::Repair,
            _ if can_come_back(place, fault) && self.can_regain_quorum(all) => Remedy::Start,
            _ if self.can_regain_quorum(all) => Remedy::Replace,
            _ => Remedy::Recover,
        }
    }

    /// Whether a majority of the voters runs, or has its data.
    fn can_regain_quorum(&self, all: &Faults<'_>) -> bool {
        let is_voter =
            |place: &Place<'_>| place.member.as_ref().is_some_and(|it| it.role == Role::Voter);
        let voters = self.places.iter().filter(|place| is_voter(place)).count();
        let lost =
            all.iter().filter(|(place, fault)| is_voter(place) && !can_come_back(place, fault));
        self.has_quorum() || Standing { voters, healthy: voters - lost.count() }.has_quorum()
    }

    /// The command of etcdplan that ends the incident, after the repair if there is one.
    fn last_step(&self, group: &Faults<'_>, remedy: Remedy, all: &Faults<'_>) -> Option<String> {
        let (place, first) = group.first()?;
        let them = if group.len() == 1 { "it" } else { "them" };
        let apply = |flag: &str, faults: &mut dyn Iterator<Item = &(&Place<'_>, Fault)>| {
            let flags = faults.flat_map(|(place, _)| [flag, &place.name]);
            format!("`etcdplan apply -f FILE {}`", shell_words::join(flags))
        };
        let is_lost = |(_, fault): &&(&Place<'_>, Fault)| {
            fault.cause == Cause::MissingData && fault.repair.is_none()
        };
        let lost = all.iter().filter(is_lost).flat_map(|(place, _)| ["--lost", &place.name]);
        let recover = format!(
            "`{}`",
            format!("etcdplan recover -f FILE {}", shell_words::join(lost)).trim_end()
        );
        let once = if self.has_quorum() { "" } else { " once the quorum is back" };
        Some(match remedy {
            _ if place.member.as_ref().is_some_and(|member| member.name.is_none()) => {
                format!("let {them} join: `etcdplan apply -f FILE`")
            }
            Remedy::Start | Remedy::Repair if first.runs => {
                let restart = apply("--restart", &mut group.iter());
                match first.cause {
                    Cause::Frozen | Cause::Network => return None,
                    _ if self.has_quorum() => format!("restart {them}, if need be: {restart}"),
                    _ => "run this command again; if nothing has changed, restart etcd on each host".to_owned(),
                }
            }
            Remedy::Start | Remedy::Repair if self.has_quorum() => {
                format!("start {them}: {}", apply("--restart", &mut group.iter()))
            }
            // Without a quorum, only `recover` starts an etcd that was disabled, perhaps on purpose.
            Remedy::Start | Remedy::Repair if !self.can_regain_quorum(all) || group.iter().any(is_disabled) => {
                format!("plan the way back: {recover}")
            }
            // Too few members would wait for a quorum for ever.
            Remedy::Start | Remedy::Repair => {
                let mut startable = all.iter().filter(|(place, fault)| {
                    !fault.runs && can_come_back(place, fault) && (fault.repair.is_none() || remedy == Remedy::Repair)
                });
                format!("start {them}: {}", apply("--restart", &mut startable))
            }
            Remedy::Replace if first.cause == Cause::UnseenHost => format!(
                "power the host on; if it is gone for good, put a new host into its entry of the file{once}: `etcdplan apply -f FILE`"
            ),
            Remedy::Recover if first.cause == Cause::UnseenHost => {
                let lost = shell_words::join(group.iter().flat_map(|(place, _)| ["--lost", &place.name]));
                format!("power the hosts on; only if they are gone for good: `etcdplan recover -f FILE {lost}`")
            }
            Remedy::Recover => format!("too few members have their data for a quorum: {recover}"),
            Remedy::StayDown if !self.has_quorum() => return None,
            Remedy::StayDown if place.member.is_none() => {
                "to join again as a new member, with its entry in the file: `etcdplan apply -f FILE`".to_owned()
            }
            Remedy::Replace | Remedy::StayDown => {
                format!("replace {them}{once}: {}", apply("--replace", &mut group.iter()))
            }
        })
    }
}

impl Fault {
    /// As in "etcd2 cannot start, because a setting is invalid".
    pub(crate) fn headline(&self, members: &[Name]) -> String {
        let (names, is_one) = (listed(members), members.len() == 1);
        let [is, was, has, s] =
            if is_one { ["is", "was", "has", "s"] } else { ["are", "were", "have", ""] };
        let what = match self.cause {
            Cause::Stopped => format!("{is} stopped"),
            Cause::Killed => format!("{was} killed"),
            Cause::Frozen => format!("{is} frozen"),
            Cause::Memory => format!("{has} run out of memory"),
            Cause::Removed => format!("{was} removed from the cluster, and must stay down"),
            Cause::OtherCluster => format!("belong{s} to another cluster, and must stay down"),
            Cause::UnseenHost => format!(
                "{is} down, and ssh does not get to the host{}",
                if is_one { "" } else { "s" }
            ),
            Cause::Network if self.runs => format!("run{s}, but {is} cut off by the network"),
            cause if self.runs => format!("run{s}, but cannot serve, {}", because(cause)),
            cause => format!("cannot start, {}", because(cause)),
        };
        format!("{names} {what}")
    }
}

pub(super) const fn because(cause: Cause) -> &'static str {
    match cause {
        Cause::Supervisor => "because of its supervisor",
        Cause::Settings => "because a setting is invalid",
        Cause::Program => "because of the installed etcd",
        Cause::Rights => "because permission is denied",
        Cause::FullDisk => "because a disk is full",
        Cause::UnwritableDisk => "because a disk is read-only or broken",
        Cause::Mount => "because the right disk is not mounted",
        Cause::MissingData => "because the data is missing",
        Cause::DamagedData => "because the data is damaged",
        Cause::Certificates => "because of a certificate",
        Cause::Address => "because of a port or an address",
        Cause::Network => "because of a firewall or the network",
        _ => "for an unknown cause",
    }
}

/// Whether the member has its own data, as far as its host and its log show.
fn has_data(place: &Place<'_>, fault: &Fault) -> bool {
    let is_own = |(facts, _): (&HostFacts, _)| {
        let owner = facts.data.owner.map(|owner| owner.member);
        facts.data.state == DataState::Whole && owner == place.member.as_ref().map(|it| it.id)
    };
    let is_spoilt = [Cause::MissingData, Cause::DamagedData, Cause::Removed, Cause::OtherCluster];
    !is_spoilt.contains(&fault.cause) && place.seen.is_some_and(is_own)
}

/// A repair may bring missing data back. Data that was not found is not known to be lost.
fn can_come_back(place: &Place<'_>, fault: &Fault) -> bool {
    match fault.cause {
        Cause::Removed | Cause::OtherCluster | Cause::UnseenHost => false,
        Cause::MissingData | Cause::DamagedData | Cause::Mount => fault.repair.is_some(),
        _ => {
            has_data(place, fault)
                || fault.runs
                || fault.repair.is_some()
                || place.seen.is_some_and(|(it, _)| it.data.is_guess)
        }
    }
}

fn is_disabled((place, _): &(&Place<'_>, Fault)) -> bool {
    place.seen.is_some_and(|(facts, _)| !facts.boot.disabled_units.is_empty())
}

/// A replacement renames the data of a removed member, but never touches that of another cluster.
fn keep_down(place: &Place<'_>, fault: &Fault) -> Option<Text> {
    let (facts, last) = place.seen?;
    let stop = match &facts.supervisor {
        Supervisor::Unit(unit) => Starter::Unit(unit.name.clone()).how_to_disable(),
        Supervisor::Kubelet(pod) => Starter::Manifest(pod.manifest.clone()).how_to_disable(),
        Supervisor::Engine(own) => {
            Starter::Container(own.container.engine, own.container.names.first()?.clone())
                .how_to_disable()
        }
        Supervisor::Unknown if last.state.has_ended() => "keep its etcd stopped".to_owned(),
        Supervisor::Unknown => "stop its etcd".to_owned(),
    };
    if fault.cause == Cause::Removed {
        return Some(stop.into());
    }
    let data = format!("{}/member", facts.data.path);
    let rename = shell_words::join(["sudo", "mv", &data, &format!("{data}-of-another-cluster")]);
    Some(format!("{stop}, and rename the data: `{rename}`").into())
}
