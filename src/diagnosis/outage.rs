//! Why members are down, and which running members would not come back. This is pure: recorded evidence gives the same
//! verdict as the hosts.

mod log_patterns;
mod main_cause;
mod next_start;
mod remedy;

use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::cluster::member::{ClusterId, Health, MemberId, Name};
use crate::cluster::observation::{LiveMember, Observation};
use crate::evidence::hosts::{HostFacts, HostReport, Hosts, LastStart, Owner, RunState, Site};
use crate::plan::job::Job;
use crate::plan::start_obstacles::Cause;
use crate::topology::{MemberSpec, Topology};

pub(crate) use main_cause::{Fault, MemberOnHost};
pub(crate) use remedy::Incident;

/// The cluster and its hosts, as they are now.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostEvidence {
    /// Absent if no member answers.
    pub(crate) live: Option<Observation>,
    pub(crate) reports: Vec<HostReport>,
}

/// What the hosts explain, and what they foretell.
#[derive(Debug, Default)]
pub(crate) struct HostVerdict {
    pub incidents: Vec<Incident>,
    /// If not, all members of the incidents run, and only their logs tell anything.
    pub has_a_cause: bool,
    /// The listed members that need no other finding: those of the incidents, and those that only wait for them.
    pub explained: Vec<MemberId>,
    /// What will go wrong later, and the hosts that were not seen. These are errors if they are certain.
    pub risks: Vec<Finding>,
}

/// A host with the member that runs there, or should.
struct Place<'a> {
    site: &'a Site,
    name: Name,
    /// As the cluster lists it. If no member answers, as the file and the disk describe it.
    member: Option<LiveMember>,
    seen: Option<(&'a HostFacts, &'a LastStart)>,
}

struct Outage<'a> {
    topology: &'a Topology,
    live: Option<&'a Observation>,
    cluster: Option<ClusterId>,
    /// Whether most hosts have another cluster than the one that serves, and the file does not say which is meant.
    is_contested: bool,
    places: Vec<Place<'a>>,
    members: Vec<LiveMember>,
}

impl HostEvidence {
    pub(crate) fn sites(&self) -> Hosts {
        Hosts(self.reports.iter().map(|report| report.site.clone()).collect())
    }

    pub(crate) fn verdict(&self, topology: &Topology) -> HostVerdict {
        let outage = Outage::new(self, topology);
        let mut faults: Vec<_> =
            outage.places.iter().filter_map(|place| Some((place, outage.fault(place)?))).collect();
        // Without a quorum, every member that runs complains of the others.
        let mut waiting = Vec::new();
        if !outage.has_quorum() && faults.iter().any(|(_, fault)| !fault.is_vague()) {
            waiting.extend(faults.extract_if(.., |(_, fault)| fault.is_vague()));
        }
        let known = faults.iter().filter(|(_, fault)| !fault.runs || fault.cause != Cause::Unknown);
        let explained =
            known.chain(&waiting).filter_map(|(place, _)| place.site.member_id).collect();
        let is_quiet =
            |place: &&Place<'_>| faults.iter().all(|(other, _)| other.site != place.site);
        let risks = outage.risks(&outage.places.iter().filter(is_quiet).collect::<Vec<_>>());
        let has_a_cause = faults.iter().any(|(_, fault)| !fault.is_vague());
        HostVerdict { incidents: outage.incidents(&faults), has_a_cause, explained, risks }
    }
}

/// The problems that `doctor --hosts` finds on the hosts, for the tests.
pub fn host_problems(evidence: &HostEvidence, topology: &Topology) -> Vec<Finding> {
    let HostVerdict { incidents, risks, .. } = evidence.verdict(topology);
    let certain = risks.into_iter().filter(super::needs_action);
    incidents.into_iter().map(|incident| incident.finding).chain(certain).collect()
}

impl<'a> Outage<'a> {
    fn new(evidence: &'a HostEvidence, topology: &'a Topology) -> Self {
        let live = evidence.live.as_ref();
        let facts = evidence.reports.iter().filter_map(|report| report.site.facts().ok());
        let mut owners: Vec<_> = facts.filter_map(|facts| facts.data.owner).collect();
        let named = live.map(|live| live.cluster_id).or(topology.cluster.id);
        owners.sort_by_key(|owner| Some(owner.cluster) != named);
        let most = Owner::commonest_cluster(&owners)
            .filter(|(_, members)| *members > 1 || named.is_none());
        let most = most.map(|(id, _)| id);
        // Without a quorum, the member that answers may itself be left over from before a recovery.
        let has_quorum = live.is_some_and(|live| live.standing().has_quorum());
        let cluster = if has_quorum { named } else { most.or(named) };
        let is_contested = topology.cluster.id.is_none() && most.is_some() && most != cluster;
        let live = live.filter(|live| Some(live.cluster_id) == cluster);
        let mut places: Vec<_> =
            evidence.reports.iter().map(|report| Place::new(report, topology, live)).collect();
        places.sort_by_key(|place| (place.name.len(), place.name.clone()));
        // A member may have ended since the cluster was observed, and then refuses the connections of its peers.
        let as_it_is = |place: &Place<'_>| {
            let member = place.member.clone()?;
            let has_ended = member.health == Health::Healthy
                && place.seen.is_some_and(|(facts, last)| {
                    last.state.has_ended() && facts.process.is_none() && !facts.data.is_guess
                });
            Some(if has_ended { LiveMember { health: Health::Dead, ..member } } else { member })
        };
        let members = places.iter().filter_map(as_it_is).collect();
        Self { topology, live, cluster, is_contested, places, members }
    }

    fn has_quorum(&self) -> bool {
        self.live.is_some_and(|live| live.standing().has_quorum())
    }

    /// `None`: the member serves, or the cluster's own findings say all that is known.
    fn fault(&self, place: &Place<'a>) -> Option<Fault> {
        let health = place.member.as_ref().map(|member| member.health);
        let has_failed = place.seen.is_some_and(|(_, last)| last.state == RunState::Failed);
        match health {
            Some(Health::Unstarted) if has_failed => return Some(self.on_host(place)?.fault()),
            Some(Health::Healthy | Health::Behind | Health::Corrupt | Health::Unstarted) => {
                return None;
            }
            _ => {}
        }
        match place.site.facts() {
            Ok(facts) => self.stranger(place, facts).or_else(|| Some(self.on_host(place)?.fault())),
            Err(why) => {
                let is_silent =
                    |member: &LiveMember| member.endpoint.is_none() && !member.is_heard_of();
                let evidence = vec![why.message.clone()];
                place.member.iter().any(is_silent).then(|| Fault::new(Cause::UnseenHost, evidence))
            }
        }
    }

    /// Whether the host has the data of a member that must not run here.
    fn stranger(&self, place: &Place<'_>, facts: &HostFacts) -> Option<Fault> {
        let (Owner { member, cluster }, ours) = (facts.data.owner?, self.cluster?);
        let found = format!("`{}`: `{}` has the data of", place.site.host, facts.data.path);
        let (cause, evidence) = if cluster != ours {
            (Cause::OtherCluster, format!("{found} cluster {cluster}, and its peers have {ours}"))
        } else if self.is_removed(member) {
            (Cause::Removed, format!("{found} member {member}, which its peers no longer list"))
        } else {
            return None;
        };
        Some(Fault { runs: facts.process.is_some(), ..Fault::new(cause, vec![evidence.into()]) })
    }

    /// Without a quorum, only the databases of its peers tell.
    fn is_removed(&self, member: MemberId) -> bool {
        if let Some(live) = self.live.filter(|_| self.has_quorum()) {
            return live.member(member).is_none();
        }
        let mut seen = self.places.iter().filter_map(|place| place.seen);
        seen.any(|(facts, last)| {
            facts.data.owner.map(|it| it.cluster) == self.cluster && last.removed.contains(&member)
        })
    }

    fn on_host<'s>(&'s self, place: &Place<'a>) -> Option<MemberOnHost<'s>> {
        let (facts, last_start) = place.seen?;
        let entry = place.site.entry.as_ref().and_then(|name| self.topology.member(name));
        let member = place.member.clone()?;
        let at = entry.map_or_else(|| self.topology.place_of(&member), MemberSpec::place);
        let listed = self.members.iter().map(|it| (it.to_string().into(), it.peer_urls.clone()));
        let job = Job {
            live: Some(member),
            entry: entry.cloned(),
            members: listed.collect(),
            cluster: self.cluster,
            ..Job::start(place.name.clone(), at)
        };
        // With a quorum, a member that does not serve proves nothing about the others.
        let is_witness = |other: &&Place<'_>| {
            other.site != place.site && other.runs() && (other.serves() || !self.has_quorum())
        };
        let peers = self.places.iter().filter(is_witness);
        let peers = peers.filter_map(|other| Some((other.name.clone(), other.seen?.0))).collect();
        let (topology, members) = (self.topology, &self.members);
        Some(MemberOnHost { topology, members, job, facts, last_start, peers })
    }
}

impl<'a> Place<'a> {
    fn new(report: &'a HostReport, topology: &Topology, live: Option<&Observation>) -> Self {
        let (site, facts) = (&report.site, report.site.facts().ok());
        let entry = site.entry.as_ref().and_then(|name| topology.member(name));
        let member = match live {
            Some(live) => site.member_id.and_then(|id| live.member(id)).cloned(),
            None => entry.map(|entry| LiveMember {
                id: facts
                    .and_then(|facts| facts.data.owner)
                    .map(|it| it.member)
                    .unwrap_or_default(),
                name: Some(entry.name.clone()),
                peer_urls: entry.peer_urls.clone(),
                client_urls: entry.client_urls.clone(),
                ..LiveMember::default()
            }),
        };
        let name = site.entry.clone().or_else(|| Some(member.as_ref()?.to_string().into()));
        let name = name.unwrap_or_else(|| site.host.as_str().into());
        Self { site, name, member, seen: facts.zip(report.last_start.as_ref()) }
    }

    fn runs(&self) -> bool {
        self.seen.is_some_and(|(_, last)| !last.state.has_ended())
    }

    fn serves(&self) -> bool {
        self.member.as_ref().is_some_and(|it| matches!(it.health, Health::Healthy | Health::Behind))
    }
}
