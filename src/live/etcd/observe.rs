//! Observes a cluster once: queries all members concurrently.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etcd_client::proto::PbMember;
use futures_util::StreamExt as _;
use futures_util::future::{join, join_all};
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout, timeout_at};

use super::answers::{ClusterAnswers, MemberAnswer};
use super::ask_member::{get_members, listed, unobserved};
use super::connect::PageEncoding;
use super::endpoint_error::EndpointError;
use super::metrics::Metrics;
use super::network::PortState;
use super::{Cluster, interpret, timeouts};
use crate::base::amount::{Size, now};
use crate::base::finding::Finding;
use crate::base::url::{Url, Urls};
use crate::live::debug_log;
use crate::model::cluster::member::{ClusterId, Health, MemberId};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::databases::{Database, Databases};
use crate::model::evidence::links::BrokenLink;
use crate::model::evidence::process::ProcessCounters;

/// By how much a member must be later than twice the first answer, before its host may be off.
const LATE: Duration = Duration::from_millis(50);

type EndpointAnswers = BTreeMap<Url, Result<MemberAnswer, EndpointError>>;

impl Cluster {
    /// Observes the whole cluster once, without writing to it.
    ///
    /// An observation takes milliseconds, or some seconds if a member hangs. A second observation
    /// may show more after a [`Disturbance::Election`](crate::model::cluster::observation::Disturbance::Election) or a
    /// *not yet* error.
    pub async fn look(&self) -> Result<Observation, Vec<Finding>> {
        self.check_not_rejected()?;
        let observed_at = now();
        let mut urls: BTreeSet<Url> = self.endpoints().into_iter().collect();
        urls.extend(self.settings.urls().cloned());
        urls.retain(|url| !self.state().removed.values().any(|removed| removed == url));

        let connections = self.leader_connections();
        let mut clients = self.ask_all(urls.clone()).await;
        if connections.is_some() && connections != self.leader_connections() {
            // The cached pages of the other members are out of date as well.
            self.forget_pages();
            clients = self.ask_all(urls).await;
        }

        let (cluster, endpoints) = (self.settings.cluster, self.settings.endpoints.clone());
        let earlier = self.state().members.clone();
        let mut answers =
            ClusterAnswers { cluster, endpoints, clients, earlier, ..ClusterAnswers::default() };
        answers.is_tunnelled = self.connector().network.is_tunnelled();

        let nameless = interpret::nameless(&answers);
        self.ask_undecided(&mut answers).await;
        // The new answers may have supplied a name and client URLs that the first member lists lacked. Ask
        // those URLs too.
        if interpret::nameless(&answers) < nameless {
            self.ask_undecided(&mut answers).await;
        }

        answers.traffic = self.state().traffic.clone();
        let mut observation = interpret::observation(&answers);

        let mut hidden = observation.as_ref().map_or_default(urls_of_impersonated);
        hidden.retain(|url| !answers.clients.contains_key(url));
        if !hidden.is_empty() {
            answers.clients.extend(self.ask_all(hidden).await);
            observation = interpret::observation(&answers);
        }

        log_dropped(&answers, observation.as_ref().ok());
        self.remember(&answers, observation.as_ref().ok());
        observation.map(|observation| Observation { observed_at, ..observation })
    }

    /// The pairs of followers that could not reach each other in the last observation.
    pub(crate) fn broken_links(&self) -> Vec<BrokenLink> {
        self.state().broken_links.clone()
    }

    /// The counters of a member's process in the last successful observation.
    pub(crate) fn process_counters(&self, member: MemberId) -> ProcessCounters {
        self.state().process_counters.get(&member).copied().unwrap_or_default()
    }

    /// Begins to poll the ports of the lost members, so that the attempts have already timed out when an observation
    /// needs them.
    pub(super) fn watch_lost_members(&self) {
        let is_lost =
            |member: &&LiveMember| member.health == Health::Unknown || !member.health.may_run();
        for member in self.settings.lost.members.iter().filter(is_lost) {
            for url in member.client_urls.iter().chain(&member.peer_urls) {
                self.silent.watch(url);
            }
        }
    }

    /// Begins to poll the ports of the peers that each survivor lists, and announces them, before any disk has named
    /// them.
    pub(crate) async fn watch_peers_of_survivors(&self) {
        let named: BTreeSet<_> = self.settings.urls().collect();
        let survivors = named.into_iter().map(async |endpoint| {
            let Ok(list) = self.ask(endpoint, timeouts::ANSWER, get_members).await else { return };
            let from = list.0.header.unwrap_or_default();
            if self.settings.cluster.is_some_and(|id| id.number() != from.cluster_id) {
                return;
            }

            for member in list.0.members.iter().filter(|it| it.id != from.member_id) {
                self.announce([member]);
                for url in member.client_ur_ls.iter().chain(&member.peer_ur_ls) {
                    self.silent.watch(&Url::observed(url));
                }
            }
        });
        join_all(survivors).await;
    }

    /// Whether the background polls of all of a member's client URLs time out. False for a member that is not polled.
    pub(crate) async fn is_silent(&self, member: &LiveMember) -> bool {
        let ports = join_all(member.client_urls.iter().map(|url| self.silent.is_silent(url))).await;
        !ports.is_empty() && !ports.contains(&false)
    }

    /// Asks a newly started member for its status, which etcd holds back until it is ready. Otherwise the next
    /// observation could query its peers before they have connected to it.
    pub async fn wait_for_start(&self, client_urls: &Urls) {
        let connector = self.connector();
        // The request for a page opens the connection that the metrics will need.
        let ask = |url| {
            let page = connector.read_page(url, "/version", PageEncoding::Identity);
            join(self.status(url), timeout(self.limit(url), page))
        };
        join_all(client_urls.iter().map(ask)).await;
        self.forget_pages();
    }

    /// Whether the cluster currently lists a member as a learner. The leader is asked first.
    pub(crate) async fn is_learner(&self, member: MemberId) -> bool {
        let list = self.ask_any(timeouts::ANSWER, get_members).await;
        list.is_ok_and(|list| list.0.members.iter().any(|it| it.id == member.0 && it.is_learner))
    }

    /// Returns the cluster id of the process at a peer URL. Returns `None` if no id arrives in time, as when nothing
    /// answers or a peer certificate is required.
    pub(crate) async fn cluster_at_peer_url(&self, url: &Url) -> Option<ClusterId> {
        let connector = self.connector();
        connector.network.prepare(url).await;
        let limit = self.state().patience.short_limit();
        let header = connector.header(url, "/members", "x-etcd-cluster-id");
        timeout(limit, header).await.ok()??.parse().ok()
    }

    /// Queries the client URLs and probes the peer ports of the members whose health needs more evidence.
    async fn ask_undecided(&self, answers: &mut ClusterAnswers) {
        let undecided = self.undecided(answers);
        self.announce(&undecided);
        let urls = |urls: fn(&PbMember) -> &Vec<String>| -> BTreeSet<Url> {
            undecided.iter().flat_map(urls).map(|url| Url::observed(url)).collect()
        };
        let mut clients = urls(|member| &member.client_ur_ls);
        clients.retain(|url| !answers.clients.contains_key(url));
        let peers = urls(|member| &member.peer_ur_ls);

        let (clients, open_ports) = join(self.ask_all(clients), self.open_ports(peers)).await;
        answers.clients.extend(clients);
        answers.open_ports = open_ports;
    }

    async fn open_ports(&self, urls: BTreeSet<Url>) -> BTreeSet<Url> {
        let attempts = urls
            .into_iter()
            .map(async |url| (self.silent.try_port(&url).await == PortState::Open).then_some(url));
        join_all(attempts).await.into_iter().flatten().collect()
    }

    /// Returns the members whose health needs more evidence. Skips removed ones, which a lagging member may still list.
    fn undecided(&self, answers: &ClusterAnswers) -> Vec<PbMember> {
        let state = self.state();
        let mut members = interpret::undecided(answers);
        members.retain(|member| !state.removed.contains_key(&MemberId(member.id)));
        members
    }

    /// Updates the client's connections, caches and timeouts after an observation.
    fn remember(&self, answers: &ClusterAnswers, observation: Option<&Observation>) {
        let answered = |url: &Url| answers.clients.get(url).is_some_and(Result::is_ok);
        let mut state = self.state();
        let is_in_order =
            |member: &LiveMember| matches!(member.health, Health::Healthy | Health::Unstarted);
        if !observation.is_some_and(|it| it.members.iter().all(is_in_order)) {
            state.pages.clear();
        }

        // Reconnect to endpoints that did not answer: a broken connection can hang forever.
        state.connections.retain(|url, _| answered(url));
        state.removed.retain(|_, url| !answered(url));

        let late = answers.clients.iter().filter(|(_, answer)| is_late(answer));
        state.patience.record_late(late.map(|(url, _)| url));
        state.awaits_silence = interpret::awaits_silence(answers);
        state.silence = interpret::silence(answers);
        state.broken_links = interpret::broken_links(answers);
        state.databases = observation.map_or_default(|it| databases(answers, it));

        if let Some(observation) = observation {
            state.process_counters = process_counters(answers, observation);
            state.members = observation.members.iter().map(listed).collect();
            state.endpoints = endpoints_by_preference(observation);
            // If the cluster still lists a member, then its unanswered removal did not take effect.
            state
                .removed
                .retain(|id, _| observation.leader.is_none() || observation.member(*id).is_none());
        }
    }

    async fn ask_all(&self, endpoints: BTreeSet<Url>) -> EndpointAnswers {
        let began = Instant::now();
        let questions = endpoints.iter().filter(|url| !url.is_socket()).map(async |endpoint| {
            self.connector().network.prepare(endpoint).await;
            let answer = match self.ask_member(endpoint).await {
                Err(error) => Err(self.blame_tunnel(endpoint, error).await),
                answer => answer,
            };
            (endpoint.clone(), answer)
        });
        let mut open: FuturesUnordered<_> = questions.collect();
        let mut answers = BTreeMap::new();

        while !answers.values().any(Result::is_ok)
            && let Some((endpoint, answer)) = open.next().await
        {
            answers.insert(endpoint, answer);
        }
        // Later observations already know which ports are silent.
        if self.state().members.is_empty() {
            let late = Instant::now() + began.elapsed() + LATE;
            while let Ok(Some((endpoint, answer))) = timeout_at(late, open.next()).await {
                answers.insert(endpoint, answer);
            }
            self.look_for_late_members(&endpoints, &answers);
        }

        answers.extend(open.collect::<Vec<_>>().await);
        answers
    }

    /// Announces the members that were `asked`, and begins to poll the peer ports of those that have not answered yet.
    /// If their hosts are off, all their ports then time out together.
    fn look_for_late_members(&self, asked: &BTreeSet<Url>, answers: &EndpointAnswers) {
        for member in answers.values().flatten().flat_map(|answer| &answer.members) {
            let mut urls = Urls::observed(&member.client_ur_ls).to_vec();
            urls.retain(|url| asked.contains(url) && !url.is_socket());
            if urls.is_empty() {
                continue;
            }

            self.announce([member]);
            if !urls.iter().any(|url| answers.contains_key(url)) {
                member.peer_ur_ls.iter().for_each(|url| self.silent.watch(&Url::observed(url)));
            }
        }
    }

    fn announce<'a>(&self, members: impl IntoIterator<Item = &'a PbMember>) {
        let members = members.into_iter().map(|member| (MemberId(member.id), unobserved(member)));
        self.asked.send_modify(|asked| asked.extend(members));
    }

    /// Calls `tell` with the members that an observation asks, as soon as they are known. Never returns.
    pub(crate) async fn follow_asked_members(&self, mut tell: impl FnMut(Vec<LiveMember>)) {
        let mut asked = self.asked.subscribe();
        // The sender lives as long as this call.
        while asked.changed().await.is_ok() {
            tell(asked.borrow_and_update().values().cloned().collect());
        }
    }
}

/// Logs each endpoint whose answer the observation did not use, and why.
fn log_dropped(answers: &ClusterAnswers, observation: Option<&Observation>) {
    let members = || observation.iter().flat_map(|observation| &observation.members);
    for (url, answer) in &answers.clients {
        let why = match answer {
            Ok(_) if members().any(|member| member.endpoint.as_ref() == Some(url)) => continue,
            Ok(answer) => format!(
                "it is from member {:x} of cluster {}",
                answer.from.member_id,
                answer.cluster()
            ),
            Err(error) => debug_log::reason(&error.finding),
        };
        debug_log::note(format_args!("using no answer from {url}: {why}"));
    }
}

/// Whether a request to an endpoint may have timed out.
fn is_late(answer: &Result<MemberAnswer, EndpointError>) -> bool {
    match answer {
        Ok(answer) => !answer.reads && !answer.status.is_learner,
        Err(error) => error.is_unanswered(),
    }
}

fn databases(answers: &ClusterAnswers, observation: &Observation) -> Databases {
    let database = |member: &LiveMember| {
        let MemberAnswer { status, metrics, .. } =
            answers.clients.get(member.endpoint.as_ref()?)?.as_ref().ok()?;
        let page = metrics.as_ref();
        let database = Database {
            revision: status.header?.revision.cast_unsigned(),
            compacted: page.and_then(Metrics::compacted),
            keys: page.and_then(Metrics::keys),
            in_use: Size(status.db_size_in_use.cast_unsigned()),
            transfers_snapshot: page.is_some_and(Metrics::transfers_snapshot),
            streams_backup: page.is_some_and(Metrics::streams_backup),
            has_no_quota: page.is_some_and(Metrics::has_no_quota),
        };
        Some((member.id, database))
    };
    Databases(observation.members.iter().filter_map(database).collect())
}

fn process_counters(
    answers: &ClusterAnswers,
    observation: &Observation,
) -> BTreeMap<MemberId, ProcessCounters> {
    let counters = |member: &LiveMember| {
        let answer = answers.clients.get(member.endpoint.as_ref()?)?.as_ref().ok()?;
        Some((member.id, answer.metrics.as_ref()?.process_counters()))
    };
    observation.members.iter().filter_map(counters).collect()
}

/// Returns where to send a request that any member can answer, the leader first. Members that did not answer come last,
/// because each host that is off costs a timeout.
fn endpoints_by_preference(live: &Observation) -> Vec<Url> {
    let mut members: Vec<_> = live.members.iter().collect();
    members
        .sort_by_key(|it| (it.endpoint.is_none(), !live.leads(it), it.health != Health::Healthy));
    members.into_iter().flat_map(endpoints).cloned().collect()
}

/// Where to query a member next time: the URL where it answered, or else all its advertised URLs.
pub(super) fn endpoints(member: &LiveMember) -> &[Url] {
    member.endpoint.as_ref().map_or(&member.client_urls, std::slice::from_ref)
}

/// Guesses the real client URLs of the members that are listed with a peer's client URLs.
fn urls_of_impersonated(live: &Observation) -> BTreeSet<Url> {
    let all = live.members.iter().filter(|member| member.is_impersonated(&live.members));
    all.filter_map(|it| Some(it.client_urls.first()?.on_host(it.peer_urls.first_host()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::notation::Notation as _;

    #[test]
    fn a_survivor_is_asked_before_the_lost_members() {
        let mut live: Observation = "voters=(m1! m2! m3^)".notation();
        let survivor = live.members.last_mut().unwrap();
        survivor.endpoint = survivor.client_urls.first().cloned();

        let urls = endpoints_by_preference(&live);
        let hosts: Vec<_> = urls.iter().map(Url::host).collect();
        assert_eq!(hosts, ["10.0.0.3", "10.0.0.1", "10.0.0.2"]);
    }
}
