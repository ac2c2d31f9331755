//! Diagnoses why members are down, and which running members would not survive a restart. Nothing here does I/O, so
//! recorded evidence gives the same verdict as the hosts.

mod callers;
mod crash;
mod crash_loop;
mod dead_end;
mod differences;
mod fault;
mod first_start;
mod invalid_certificates;
mod last_words;
mod log_patterns;
mod main_cause;
mod membership;
mod next_start;
mod open_peer_port;
mod peer_urls;
mod place;
mod projected_cluster;
mod remedy;
mod replaced_ca;
mod split;
mod unfinished_change;
mod unused_data;

use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::model::cluster::member::{ClusterId, Health, MemberId};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::hosts::{
    HostReport, MemberSite, MemberSites, RejectedClient, SiteProbeResult, WalOwner,
};
use crate::model::evidence::recording::Evidence;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::topology::{MemberSpec, Topology, TopologyFile};
use crate::plan::job::Job;
use crate::planner::host_readiness::start_obstacles::FailureCause;

pub(crate) use crash::describe_crash;
pub(crate) use dead_end::{EndpointRejections, RunningStart};
pub(crate) use fault::MemberFault;
pub(crate) use main_cause::MemberOnHost;
use place::DiagnosedHost;
pub(crate) use remedy::{Incident, IncidentRemedy};

/// An observation of the cluster, with a report from each host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostEvidence {
    /// The observation, or `None` if there is none, as when no member answers.
    pub(crate) live: Option<Observation>,
    pub(crate) reports: Vec<HostReport>,
    /// The certificate of this client, if no member answers and some reject it.
    #[serde(default, rename = "rejectedClient", skip_serializing_if = "Option::is_none")]
    pub(crate) rejected_client: Option<RejectedClient>,
}

/// The diagnosis of the hosts: current incidents, and future risks.
#[derive(Debug, Default)]
pub struct HostVerdict {
    /// What is broken now.
    pub incidents: Vec<Incident>,
    /// Whether a crash loop or a member's fault was found. The fault of a running member counts only if its cause is
    /// established.
    pub has_a_cause: bool,
    /// The members whose poor health this verdict accounts for, so that they need no other finding: those with a fault,
    /// and those that only wait for the others.
    ///
    /// A running member whose fault has an unknown cause is left out, unless it only waits.
    pub explained: Vec<MemberId>,
    /// Findings other than incidents, such as future failures and unread hosts. Those that are certain are errors.
    pub risks: Vec<Finding>,
}

/// The inputs for planning remedies, other than the host reports.
#[derive(Clone, Copy, Debug)]
pub struct RemedyPlanInput<'a> {
    /// The topology file, or the one that `adopt` would write.
    pub topology: &'a TopologyFile,
    /// Whether a topology file exists. If not, `topology` is what `adopt` would write, possibly with entries for other
    /// hosts that were read.
    pub exists: bool,
    /// The evidence that the planner needs besides the observation, as collected from the members that answer.
    pub evidence: &'a Evidence,
    /// The cluster's record of its settings, if it was read. A plan reverts those that the file drops.
    pub recorded: Option<&'a SettingsBase>,
}

/// The hosts and members under diagnosis, and the cluster that they should belong to.
struct OutageContext<'a> {
    file: RemedyPlanInput<'a>,
    reports: &'a [HostReport],
    live: Option<&'a Observation>,
    rejected_client: Option<&'a RejectedClient>,
    cluster: Option<ClusterId>,
    /// The reference host: its data counts as the cluster's, and all other data is compared with it.
    anchor: Option<&'a MemberSite>,
    /// Whether the most common cluster id on the hosts differs from the serving cluster's, and the file does not say
    /// which is right.
    is_contested: bool,
    places: Vec<DiagnosedHost<'a>>,
    members: Vec<LiveMember>,
}

impl HostEvidence {
    /// Returns the facts of all hosts.
    pub fn sites(&self) -> MemberSites {
        MemberSites(self.reports.iter().map(|report| report.site.clone()).collect())
    }

    /// Diagnoses every host, and plans a remedy for each incident.
    pub fn verdict(&self, file: RemedyPlanInput<'_>) -> HostVerdict {
        let evidence = self.with_unread_joins(file.topology).without_copies();
        let outage = OutageContext::new(&evidence, file);
        if let Some(incident) = outage.unformed_cluster() {
            let explained = outage.members.iter().map(|member| member.id).collect();
            let incidents = vec![incident];
            return HostVerdict { incidents, has_a_cause: true, explained, risks: Vec::new() };
        }

        let (mut faults, mut waiting) = outage.faults();
        let crash_loops = outage.report_crash_loops(&mut faults);
        replaced_ca::name_changed_ca(&mut faults);

        let (certificate_repair, repaired) = outage.certificate_repair(&mut faults).unzip();
        waiting.extend(repaired.into_iter().flatten());

        // A replaced CA also explains why the members that have already loaded it do not serve, and keeps out any
        // member that is started.
        let replaced_ca = outage.replaced_ca(&faults).filter(|_| certificate_repair.is_none());
        let is_ca_outage = replaced_ca.is_some() && !faults.is_empty();
        if is_ca_outage {
            waiting.extend(faults.extract_if(.., |(_, fault)| fault.is_vague()));
        }

        let known =
            faults.iter().filter(|(_, fault)| !fault.runs || fault.cause != FailureCause::Unknown);
        let explained = known
            .chain(&waiting)
            .filter_map(|(place, _)| Some(place.member.as_ref()?.id))
            .collect();
        let has_a_cause = is_ca_outage
            || certificate_repair.is_some()
            || !crash_loops.is_empty()
            || faults.iter().any(|(_, fault)| !fault.is_vague());

        let stopped = self.sites().stopped_api_servers().into_iter();
        let mut risks: Vec<_> = stopped.map(Finding::into_error).chain(crash_loops).collect();

        // After a split, every host's remedy depends on which side the operator keeps.
        if let Some(split) = outage.split(&faults) {
            return HostVerdict { incidents: vec![split], has_a_cause, explained, risks };
        }

        // If no member answers and no cause is known, the fault may well be this client's.
        let is_quiet = |place: &&DiagnosedHost<'_>| {
            let is_repaired = certificate_repair.iter().any(|it| it.members.contains(&place.name));
            (outage.live.is_none() && !has_a_cause)
                || (!is_repaired && faults.iter().all(|(other, _)| other.site != place.site))
        };
        risks.extend(outage.risks(&outage.places.iter().filter(is_quiet).collect::<Vec<_>>()));
        risks.extend(outage.missing_member());
        risks.extend(outage.never_clustered().or_else(|| outage.unreachable_only_member()));
        risks.splice(0..0, outage.foreign_members());
        risks.splice(0..0, self.sites().api_certificates());
        risks.extend(outage.rejected_clients());

        let absent = outage.absent_founders();
        faults.retain(|(place, _)| absent.iter().all(|it| !it.members.contains(&place.name)));
        let mut incidents = Vec::from_iter(absent);
        incidents.extend(outage.incidents(faults));
        match replaced_ca {
            Some(found) if is_ca_outage => incidents.insert(0, found),
            Some(found) => risks.insert(0, found.finding),
            None => {}
        }
        risks.extend(outage.expired_on_hosts().filter(|_| certificate_repair.is_none()));
        incidents.splice(0..0, outage.unused_data().into_iter().chain(certificate_repair));

        let is_calm = incidents.is_empty() && !risks.iter().any(super::needs_action);
        risks.extend(outage.differences(is_calm));
        risks.extend(outage.open_peer_ports().filter(|_| incidents.is_empty()));
        risks.extend(outage.missing_programs());
        HostVerdict { incidents, has_a_cause, explained, risks }
    }

    /// Marks a member dead if a copy of its data answers in its place. The copy must stop, so no remedy may count on
    /// its vote.
    fn without_copies(mut self) -> Self {
        let Some(live) = &mut self.live else { return self };
        let (listed, had_quorum) = (live.members.clone(), live.standing().has_quorum());
        for member in live.members.iter_mut().filter(|it| it.answers_as_copy(&listed)) {
            (member.health, member.endpoint, member.connected) = (Health::Dead, None, false);
        }

        if had_quorum && !live.standing().has_quorum() {
            live.leader = None;
            let healthy = live.members.iter_mut().filter(|it| it.health == Health::Healthy);
            healthy.for_each(|member| member.health = Health::Leaderless);
        }
        self
    }

    /// Adds a failed report for each member that was added on a host outside the file, and has never started.
    ///
    /// This applies if no member answers: only the file's hosts are read then, but such a member still counts towards
    /// the quorum.
    fn with_unread_joins(&self, topology: &Topology) -> Self {
        if self.live.is_some() {
            return self.clone();
        }

        let histories = self.reports.iter().filter_map(|report| report.site.history());
        let newest = histories.max_by_key(|it| (it.removed.len(), it.revision, it.members.len()));
        let listed = newest.map_or(&[][..], |it| &it.members);
        let unread = listed.iter().filter(|member| {
            member.name.is_none()
                && listed.iter().any(|other| other.name.is_some())
                && topology.members.iter().all(|it| !it.peer_urls.shares_host(&member.peer_urls))
        });

        let reports = unread.map(|member| {
            let host = member.peer_urls.first_host().to_owned();
            let why =
                Code::SshAccessFailed.error(format!("`{host}` was not read: the file lacks it"));
            let failure = SiteProbeResult::Failure(why.into());
            HostReport {
                site: MemberSite { host, entry: None, member_id: Some(member.id), probe: failure },
                last_start: None,
            }
        });
        let mut all = self.clone();
        all.reports.extend(reports);
        all
    }
}

type HostFault<'a> = (&'a DiagnosedHost<'a>, MemberFault);
type HostFaults<'a> = Vec<HostFault<'a>>;

impl<'a> OutageContext<'a> {
    /// Decides which cluster the hosts should belong to, and which host has the reference data.
    fn new(evidence: &'a HostEvidence, file: RemedyPlanInput<'a>) -> Self {
        let topology = file.topology;
        let sites = || evidence.reports.iter().map(|report| &report.site);

        // After `force-new-cluster`, a copy answers in the name of the member whose data it has.
        let is_impostor = |site: &MemberSite| {
            site.facts().is_ok_and(|facts| facts.process.is_some() && facts.is_forced())
                && !site.is_home_of_its_data(topology)
                && sites().any(|other| {
                    other.is_home_of_its_data(topology) && other.owner() == site.owner()
                })
        };
        let live = if sites().any(is_impostor) { None } else { evidence.live.as_ref() };

        let mut owners: Vec<_> = sites().filter_map(|site| site.data()?.owner).collect();
        let named = live.map(|live| live.cluster_id).or(topology.cluster.id);
        owners.sort_by_key(|owner| Some(owner.cluster) != named);
        let most = WalOwner::commonest_cluster(&owners)
            .filter(|(_, members)| *members > 1 || named.is_none());
        let most = most.map(|(id, _)| id);
        // Without a quorum, the member that answers may itself be left over from before a recovery.
        let serving = live.filter(|live| live.standing().has_quorum());
        let cluster = if serving.is_some() { named } else { most.or(named) };
        let is_contested = topology.cluster.id.is_none() && most.is_some() && most != cluster;

        let is_candidate = |site: &&MemberSite| {
            site.owner().is_some_and(|it| Some(it.cluster) == cluster)
                && serving.is_none_or(|live| !site.has_idle_data(live))
                && !is_impostor(site)
        };
        // A member that has recorded a removal has newer data than the removed member.
        let anchor = sites().filter(is_candidate).max_by_key(|site| {
            let peers =
                sites().filter(|it| it.data().is_some() && !it.is_of_other_cluster_than(site));
            let history =
                site.history().map(|it| (it.removed.len(), it.revision, it.members.len()));
            (peers.count(), history)
        });

        let is_stale = |live: &Observation| {
            let answers = |site: &&MemberSite| {
                site.member_id
                    .and_then(|id| live.member(id))
                    .is_some_and(|it| it.endpoint.is_some())
            };
            let mut answering = sites().filter(answers).peekable();
            answering.peek().is_some()
                && answering.all(|site| anchor.is_some_and(|it| it.is_apart_from(site, &[])))
        };
        let live = live.filter(|live| Some(live.cluster_id) == cluster && !is_stale(live));
        let rejected_client = evidence.rejected_client.as_ref();
        Self {
            rejected_client,
            is_contested,
            ..Self::of_cluster(&evidence.reports, file, live, cluster, anchor)
        }
    }

    /// Returns a view of the same hosts in which the data on `anchor` counts as the cluster's.
    fn as_seen_from(&self, anchor: &'a MemberSite) -> Self {
        let cluster = anchor.owner().map(|owner| owner.cluster);
        Self::of_cluster(self.reports, self.file, None, cluster, Some(anchor))
    }

    /// Pairs each host with its member, and builds the member list of the given cluster.
    fn of_cluster(
        reports: &'a [HostReport],
        file: RemedyPlanInput<'a>,
        live: Option<&'a Observation>,
        cluster: Option<ClusterId>,
        anchor: Option<&'a MemberSite>,
    ) -> Self {
        let mut places: Vec<_> = reports
            .iter()
            .map(|report| DiagnosedHost::new(report, file.topology, live, anchor))
            .collect();
        DiagnosedHost::merge_doubles(&mut places);
        places.sort_by_key(|place| (place.name.len(), place.name.clone()));

        // A member may have ended since the cluster was observed, and then refuses the connections of its peers.
        let as_it_is = |place: &DiagnosedHost<'_>| {
            let member = place.member.clone()?;
            let has_ended = (member.health == Health::Healthy || live.is_none())
                && !place.is_unstarted()
                && place.probed.is_some_and(|(facts, last)| {
                    last.state.has_ended() && facts.process.is_none() && !facts.data.is_guess
                });
            Some(if has_ended { LiveMember { health: Health::Dead, ..member } } else { member })
        };
        let mut members: Vec<_> = places.iter().filter_map(as_it_is).collect();

        let stored = anchor
            .and_then(MemberSite::history)
            .iter()
            .flat_map(|it| &it.members)
            .map(LiveMember::from)
            .collect();
        for listed in live.map_or(stored, |live| live.members.clone()) {
            let is_known = |it: &LiveMember| it.id == listed.id || it.peer_urls == listed.peer_urls;
            members.extend((!members.iter().any(is_known)).then_some(listed.clone()));
        }
        members.sort_by_key(|member| member.id);

        Self {
            file,
            reports,
            live,
            rejected_client: None,
            cluster,
            anchor,
            is_contested: false,
            places,
            members,
        }
    }

    fn has_quorum(&self) -> bool {
        self.live.is_some_and(|live| live.standing().has_quorum())
    }

    /// Returns the cluster id in the operator's file.
    fn id_in_file(&self) -> Option<ClusterId> {
        self.file.topology.cluster.id.filter(|_| self.file.exists)
    }

    /// Returns the cluster's id, if the operator's file has a different one.
    fn id_to_write(&self) -> Option<ClusterId> {
        self.cluster.filter(|id| self.id_in_file().is_some_and(|named| named != *id))
    }

    /// Returns two lists: the members' own faults, and the faults of members that only wait for the others.
    fn faults(&'a self) -> (HostFaults<'a>, HostFaults<'a>) {
        let mut faults: Vec<_> =
            self.places.iter().filter_map(|place| Some((place, self.fault(place)?))).collect();
        let mut waiting = Vec::new();

        // Without a quorum every member that runs complains of the others, and so do both ends of a broken link.
        let is_apart =
            faults.iter().any(|(_, it)| it.runs && it.cause == FailureCause::Certificates);
        // A start that waits for a quorum also times out.
        let waits =
            |it: &MemberFault| it.is_vague() || (it.runs && it.cause == FailureCause::StartTimeout);
        if (!self.has_quorum() || is_apart) && faults.iter().any(|(_, fault)| !waits(fault)) {
            waiting.extend(faults.extract_if(.., |(_, fault)| waits(fault)));
        }
        (faults, waiting)
    }

    /// Diagnoses one host. Returns `None` if it shows no fault, or if the cluster's own findings say all that is known.
    fn fault(&self, place: &DiagnosedHost<'a>) -> Option<MemberFault> {
        let health = place.member.as_ref().map(|member| member.health);
        if (place.serves() && !self.has_left_listed_url(place)) || health == Some(Health::Corrupt) {
            return self.rejected_by_peers(place);
        }
        if let Some(mut difference) = self.difference(place) {
            if difference.cause == FailureCause::OtherAddress && place.is_readdressed_in(self.file)
            {
                difference.repairs.clear();
            }
            return Some(difference);
        }

        if place.probed.is_none() {
            let is_silent = |it: &LiveMember| it.endpoint.is_none() && !it.is_heard_of();
            if !place.member.iter().any(is_silent) {
                return None;
            }
            return Some(MemberFault::of_unread_host(place.site.facts().err()?));
        }
        if place.is_unstarted() && !place.has_failed() {
            return None;
        }

        let mut fault = self.on_host(place)?.fault();
        let was_forced_out = || {
            let is_forced =
                |other: &DiagnosedHost<'_>| other.probed.is_some_and(|(it, _)| it.is_forced());
            self.places.iter().any(|other| other.site.has_removed(place.site) || is_forced(other))
        };
        let is_copied = place.member.iter().any(|member| member.is_impersonated(&self.members));
        match fault.cause {
            // The member panics if the leader mistakes the copy's log for the member's. A new leader no longer does.
            FailureCause::Stopped
            | FailureCause::Unknown
            | FailureCause::MissingData
            | FailureCause::DamagedData
                if is_copied
                    && !fault.runs
                    && !self.has_quorum()
                    && self.on_host(place)?.certain_obstacles().next().is_none() =>
            {
                let why = "a copy of its data has voted in its place; without that copy, writes pause until it starts";
                fault = MemberFault::new(FailureCause::Stopped, vec![why.into()]);
            }
            // Its log repeats what a member that has left the cluster told it.
            FailureCause::Removed if was_forced_out() => fault.cause = FailureCause::Stopped,
            // The DNS name of a lost host may have been deleted with the host.
            FailureCause::Names
                if self.places.iter().any(|it| it.member.is_some() && it.probed.is_none()) =>
            {
                fault.is_from_facts = false;
            }
            // After a restart, it would have the same backlog.
            FailureCause::Unknown if place.member.as_ref().is_some_and(LiveMember::is_too_slow) => {
                return None;
            }
            FailureCause::Unknown => fault.evidence.extend(self.words_of_peers(place)),
            _ => {}
        }

        if fault.is_vague()
            && let Some(rejection) = self.rejected_by_peers(place)
        {
            return Some(rejection);
        }
        Some(fault)
    }

    /// Collects what is known about a host's member. Returns `None` if the host was not read, or has no member.
    fn on_host<'s>(&'s self, place: &DiagnosedHost<'a>) -> Option<MemberOnHost<'s>> {
        let (facts, last_start) = place.probed?;
        let topology = self.file.topology;
        let (entry, member) = (place.entry(topology), place.member.clone()?);
        let at = entry.map_or_else(|| topology.place_of(&member), MemberSpec::place);
        let listed = self.members.iter().map(|it| (it.to_string().into(), it.peer_urls.clone()));

        let mut job = Job {
            live: Some(member),
            entry: entry.cloned(),
            members: listed.collect(),
            cluster: self.cluster,
            ..Job::start(place.name.clone(), at)
        };
        // The host is judged by its own settings, and not by those that a plan would write.
        job.entry.iter_mut().for_each(|entry| entry.host.env.clear());

        // With a quorum, a member that does not serve proves nothing about the others.
        let is_witness = |other: &&DiagnosedHost<'_>| {
            other.site != place.site && other.runs() && (other.serves() || !self.has_quorum())
        };
        let peers = self.places.iter().filter(is_witness);
        let peers = peers.filter_map(|other| Some((other.name.clone(), other.facts()?))).collect();
        let (members, has_member_list) =
            (&self.members, self.live.is_some() || self.anchor.is_some());
        Some(MemberOnHost { topology, members, has_member_list, job, facts, last_start, peers })
    }
}

/// Groups values by their keys, in the order in which the keys first occur.
fn grouped<K: PartialEq, V>(pairs: impl IntoIterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups = Vec::<(K, Vec<V>)>::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}
