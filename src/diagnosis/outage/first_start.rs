//! Explains why a member has never started. It has no data to lose or to recover, so only its setup is judged.

use std::collections::BTreeSet;

use super::place::names_of;
use super::{DiagnosedHost, Incident, IncidentRemedy, OutageContext};
use crate::base::finding::Code;
use crate::base::help::{Hint, HintFlag, HintOrder, HintPremise, HintTask};
use crate::base::text::{Text, listed};
use crate::model::cluster::observation::BOOTSTRAP_TOKEN;
use crate::model::etcd_config::InitialCluster;
use crate::model::evidence::default_ids::DEFAULT_IDS;
use crate::model::evidence::hosts::{
    DataState, EarlierCluster, EtcdProcessState, HostFacts, ListedMount,
};
use crate::planner::host_readiness::start_obstacles::FailureCause;

const LOOK_FOR_DATA: &str = "start nothing, and look for its data: `etcdplan explain W0737`";

/// The evidence of why first starts fail, and the repairs.
#[derive(Default)]
struct FirstStartFaults {
    evidence: Vec<Text>,
    /// Each repair, with the hosts that need it. One that names its own hosts has none.
    repairs: Vec<(Hint, Vec<String>)>,
}

impl OutageContext<'_> {
    /// Returns an incident if no host has data, and the hosts show why etcd does not serve. Without such a cause, empty
    /// hosts may as well have lost their data.
    pub(super) fn unformed_cluster(&self) -> Option<Incident> {
        let has_id = self.id_in_file().is_some();
        let mut read: Vec<_> = self.places.iter().filter(|it| it.probed.is_some()).collect();
        read.sort_by_key(|place| &place.site.host);
        if has_id || self.has_quorum() || !read.iter().all(|place| place.has_no_data()) {
            return None;
        }

        let mut faults = FirstStartFaults::default();
        for place in &read {
            self.add_own_faults(place, &mut faults);
        }
        faults.add_disagreement(&read);
        faults.add_lack_of_a_founder(&read);
        let doubts: Vec<_> = self.places.iter().flat_map(DiagnosedHost::doubts).collect();
        if faults.repairs.is_empty() {
            return if doubts.is_empty() { waiting_founders(&read) } else { None };
        }

        faults.discard_earlier_attempt(&read);
        let is_ours = |place: &&DiagnosedHost<'_>| {
            place.initial_cluster().is_some_and(|it| it.token.starts_with(BOOTSTRAP_TOKEN))
        };
        let start = if read.iter().any(is_ours) {
            Hint::new("create the cluster").run(HintFlag::Bootstrap).unchecked()
        } else {
            HintTask::RestartAll.say("start etcd on all hosts together: each waits for a majority")
        };

        Some(if doubts.is_empty() {
            faults.into_new_cluster("the cluster cannot start for the first time", &read, start)
        } else {
            faults.evidence.splice(0..0, doubts);
            faults.into_doubtful_cluster(&read, start)
        })
    }

    /// Returns an incident for the founding members of a serving cluster that have never started. etcd lists their
    /// names from the beginning, and their client URLs after their first start.
    pub(super) fn absent_founders(&self) -> Option<Incident> {
        let is_absent = |place: &&DiagnosedHost<'_>| {
            place.member.iter().any(|it| it.name.is_some() && it.client_urls.is_empty())
                && place.site.owner().is_none()
                && place.has_no_data()
        };
        let absent: Vec<_> = self.places.iter().filter(is_absent).collect();
        if absent.is_empty() || !self.has_quorum() {
            return None;
        }

        let mut faults = FirstStartFaults::default();
        for place in &absent {
            self.add_own_faults(place, &mut faults);
        }
        let listed_urls = self.members.iter().flat_map(|member| &member.peer_urls).collect();
        for place in &absent {
            if place.initial_cluster().is_none_or(|it| it.urls() != listed_urls) {
                let evidence = "`ETCD_INITIAL_CLUSTER` does not list the cluster's members";
                let repair = "list the current members in `ETCD_INITIAL_CLUSTER`, and set \
                    `ETCD_INITIAL_CLUSTER_STATE=existing`";
                let repair = HintTask::CorrectSetting.say(repair).on_host();
                faults.add(place, [place.at_host(evidence)], [repair]);
            }
        }

        let names = listed(names_of(&absent));
        let verb = if absent.len() == 1 { "has" } else { "have" };
        let hosts = listed(absent.iter().map(|place| place.host_as_code()));
        let start = HintTask::StartIfDown.say(format!("start etcd on {hosts}"));
        Some(faults.into_incident(format!("{names} {verb} never started"), &absent, start))
    }

    /// Adds what is wrong on one host that has no data.
    fn add_own_faults(&self, place: &DiagnosedHost<'_>, faults: &mut FirstStartFaults) {
        let Some(initial) = place.initial_cluster().filter(|_| place.site.owner().is_none()) else {
            return;
        };
        if let Some(mistake) = initial.mistake() {
            let repair = HintTask::CorrectSetting.say(mistake.remedy).on_host();
            return faults.add(place, [place.at_host(&mistake.problem)], [repair]);
        }

        // A join fails anyway while there is no cluster.
        if place.has_failed()
            && (self.has_quorum() || !initial.joins)
            && let Some(mut member) = self.on_host(place)
        {
            member.job.live.iter_mut().for_each(|live| live.name = None);
            let fault = member.fault();
            faults.add(place, fault.evidence, fault.repairs);
        }
    }
}

/// Returns an incident if the settings are right, but too few of the founding members were started.
fn waiting_founders(places: &[&DiagnosedHost<'_>]) -> Option<Incident> {
    let hosts_with = |state: EtcdProcessState| -> Vec<_> {
        let places = places.iter().filter(|it| it.probed.is_some_and(|it| it.1.state == state));
        places.map(|place| place.host_as_code()).collect()
    };
    let (waiting, stopped) =
        (hosts_with(EtcdProcessState::Running), hosts_with(EtcdProcessState::Stopped));
    if waiting.is_empty() || stopped.is_empty() || waiting.len() + stopped.len() < places.len() {
        return None;
    }

    let (waiting, stopped) = (listed(waiting), listed(stopped));
    let evidence = format!("etcd waits for a majority on {waiting}, and does not run on {stopped}");
    let faults = FirstStartFaults { evidence: vec![evidence.into()], repairs: Vec::new() };
    let start = HintTask::StartIfDown.say(format!("start etcd on {stopped}"));
    Some(faults.into_new_cluster("the cluster has not formed yet", places, start))
}

impl FirstStartFaults {
    fn add(
        &mut self,
        place: &DiagnosedHost<'_>,
        evidence: impl IntoIterator<Item = Text>,
        repairs: impl IntoIterator<Item = Hint>,
    ) {
        self.evidence.extend(evidence);
        let host = place.host_as_code();
        for repair in repairs {
            match self.repairs.iter_mut().find(|(known, _)| *known == repair) {
                Some((_, hosts)) => hosts.push(host.clone()),
                None => self.repairs.push((repair, vec![host.clone()])),
            }
        }
    }

    fn add_for_all(&mut self, evidence: String, repair: Hint) {
        self.evidence.push(evidence.into());
        self.repairs.push((repair, Vec::new()));
    }

    /// Adds a difference between the hosts in what etcd derives the cluster's id from. A token is a secret, so only the
    /// ids in the data show that it differs.
    fn add_disagreement(&mut self, places: &[&DiagnosedHost<'_>]) {
        let all = places.iter().filter_map(|place| Some((place.site, place.initial_cluster()?)));
        let all: Vec<_> = all.filter(|(_, initial)| !initial.joins).collect();
        let Some(((first, model), others)) = all.split_first() else { return };
        let ids: BTreeSet<_> = all.iter().filter_map(|(it, _)| Some(it.owner()?.cluster)).collect();

        if let Some((other, _)) = others.iter().find(|(_, own)| own.urls() != model.urls()) {
            let hosts = format!("`{}` and `{}`", first.host, other.host);
            self.add_for_all(
                format!("`ETCD_INITIAL_CLUSTER` differs between {hosts}, so they create different clusters"),
                HintTask::CorrectSetting.say("give all hosts the same `ETCD_INITIAL_CLUSTER`"),
            );
        } else if ids.len() > 1 {
            self.add_for_all(
                "the hosts have created different clusters: their tokens differ, or their settings \
                 did at an earlier attempt"
                    .to_owned(),
                HintTask::CorrectSetting
                    .say("check that all hosts have the same `ETCD_INITIAL_CLUSTER_TOKEN`"),
            );
        }
    }

    /// Adds the hints that set aside the empty data of an earlier attempt. With it, etcd ignores the corrected
    /// settings.
    fn discard_earlier_attempt(&mut self, places: &[&DiagnosedHost<'_>]) {
        for place in places {
            if let Some(data) = place.site.data().filter(|data| data.is_blank()) {
                self.add(place, [], [Hint::new("stop etcd").on_host(), data.rename_hint("empty")]);
            }
        }
    }

    /// Adds the fault of hosts that have all failed to join.
    fn add_lack_of_a_founder(&mut self, places: &[&DiagnosedHost<'_>]) {
        let has_failed_to_join = |place: &&DiagnosedHost<'_>| {
            place.site.owner().is_none()
                && place.initial_cluster().is_some_and(|initial| initial.joins)
                && place.has_failed()
        };
        let joining: Vec<_> = places.iter().copied().filter(has_failed_to_join).collect();
        if joining.is_empty() {
            return;
        }

        let hosts = listed(joining.iter().map(|place| place.host_as_code()));
        let evidence = format!(
            "`ETCD_INITIAL_CLUSTER_STATE` is `existing` on {hosts}, but there is no cluster to join"
        );
        let condition = HintPremise::Mistake.when("only if this cluster has never served");
        self.add_for_all(
            evidence,
            condition.say("set `ETCD_INITIAL_CLUSTER_STATE=new` on all hosts"),
        );
    }

    /// Advises the repairs first, because nothing shows that the cluster has ever served.
    fn into_new_cluster(
        self,
        message: &str,
        places: &[&DiagnosedHost<'_>],
        mut start: Hint,
    ) -> Incident {
        start.conditions.push("if this is a new cluster".to_owned());
        let mut incident =
            self.into_incident(message.to_owned(), places, start.provided(HintPremise::Confirmed));
        incident.finding.help.push(
            Hint::alternative("if this cluster has served before")
                .provided(HintPremise::DataOfMajorityIsLost)
                .say(LOOK_FOR_DATA),
        );
        incident
    }

    /// Advises the search for data first. After the repairs, a supervisor may start an empty cluster with the old ids.
    fn into_doubtful_cluster(self, places: &[&DiagnosedHost<'_>], start: Hint) -> Incident {
        let message = "etcd cannot start, and would create an empty cluster if it did";
        let mut incident = self.into_incident(message.to_owned(), places, start);
        let help = &mut incident.finding.help;
        for repair in help.iter_mut() {
            repair.order = HintOrder::Next;
        }
        if let Some(first) = help.first_mut() {
            first.order = HintOrder::Alternative;
            first.title = Some("only if you want a new, empty cluster".to_owned());
            first.premises.insert(0, HintPremise::Confirmed);
        }
        let search = HintPremise::DataOfMajorityIsLost.when("if this cluster has served before");
        help.insert(0, search.say(LOOK_FOR_DATA));
        incident
    }

    fn into_incident(
        self,
        message: String,
        places: &[&DiagnosedHost<'_>],
        start: Hint,
    ) -> Incident {
        let mut finding = Code::FirstStartFails.problem(message).details(self.evidence);
        let at_hosts = |(repair, hosts): (Hint, Vec<String>)| {
            if hosts.is_empty() { repair } else { repair.at(listed(hosts)) }
        };
        finding.help = self.repairs.into_iter().map(at_hosts).collect();
        finding.help.push(if finding.help.is_empty() { start } else { start.next() });

        Incident::new(names_of(places), FailureCause::Settings, IncidentRemedy::Repair, finding)
    }
}

impl DiagnosedHost<'_> {
    /// Returns the settings for a first start, if they list any member.
    fn initial_cluster(&self) -> Option<InitialCluster> {
        let initial = InitialCluster::new(&self.facts()?.settings()?);
        (!initial.urls().is_empty()).then_some(initial)
    }

    /// Returns the reasons to doubt that this host is new.
    fn doubts(&self) -> Vec<Text> {
        let Some((_, last)) = self.probed else {
            return vec![self.at_host("the host was not read, and may have the cluster's data")];
        };
        let EarlierCluster { had_leader, data } = &last.earlier_cluster;
        let logged = had_leader.then(|| "its log shows that it has served in a cluster".to_owned());
        let found = data.iter().map(|path| format!("`{path}` has the data of an etcd member"));
        found.chain(logged).map(|doubt| self.at_host(&doubt)).collect()
    }

    /// Whether the host has no write of any member in the places that etcd and etcdplan use.
    fn has_no_data(&self) -> bool {
        let Some((facts, last)) = self.probed else { return false };
        let HostFacts { data, boot, .. } = facts;
        let is_empty = data.state == DataState::Empty && !data.is_guess;
        (is_empty || data.is_blank() || facts.has_no_trace_of_etcd())
            && data.last_renamed.is_none()
            && data.unstarted_restore.is_none()
            && !facts.has_other_data
            && last.other_data.iter().all(|(_, owner)| *owner == DEFAULT_IDS)
            && !boot.mounts.iter().any(ListedMount::awaits_mount)
    }
}
