//! Observes a cluster once: queries all members concurrently.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::Duration;

use etcd_client::proto::{PbMember, PbStatusResponse};
use etcd_client::{Client, Error, GetOptions, MemberListResponse};
use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep, timeout};

use super::answers::{Answer, Answers};
use super::connect::Encoding;
use super::endpoint_error::{EndpointError, no_connection, not_etcd, rejected};
use super::login::is_auth_error;
use super::metrics::{Metrics, NO_LEADER};
use super::network::Port;
use super::{Cluster, Settings, error_message, interpret, timeouts, with_timeout};
use crate::base::amount::{Size, now};
use crate::base::finding::Finding;
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::cluster::member::{ClusterId, Health, MemberId, Role};
use crate::cluster::observation::{LastApply, LiveMember, Observation};
use crate::evidence::databases::{Database, Databases};
use crate::evidence::debug_log;
use crate::evidence::intent::LAST_APPLY_KEY;
use crate::evidence::links::BrokenLink;

/// A member that answers within this time is on the local network, where compressing the metrics page takes
/// longer than sending it. For a distant member, compression saves three round trips.
const NEAR: Duration = Duration::from_millis(10);

/// How often a survivor is asked for its leader while a read hangs.
const LEADER_POLL: Duration = Duration::from_millis(50);

/// The outcome of reading the record of the last apply from one member.
pub(super) struct ReadOutcome {
    /// The member served the read through its leader.
    pub(super) is_linearizable: bool,
    last_apply: Option<LastApply>,
}

/// The answers that only a voter gives.
struct VoterAnswer {
    read: ReadOutcome,
    list: Result<MemberListResponse, Error>,
}

impl Cluster {
    /// Observes the whole cluster once, without writing to it.
    ///
    /// An observation takes milliseconds, or some seconds if a member hangs. A second observation
    /// may show more after a [`Disturbance::Election`](crate::cluster::observation::Disturbance::Election) or a
    /// *not yet* error.
    pub async fn look(&self) -> Result<Observation, Vec<Finding>> {
        let observed_at = now();
        let Settings { endpoints, members, cluster, .. } = &self.settings;
        let mut urls: BTreeSet<Url> = self.endpoints().into_iter().collect();
        urls.extend(endpoints.iter().chain(members).cloned());
        urls.retain(|url| !self.state().removed.values().any(|removed| removed == url));
        let connections = self.leader_connections();
        let mut clients = self.ask_all(urls.clone()).await;
        if connections.is_some() && connections != self.leader_connections() {
            // The cached pages of the other members are out of date as well.
            self.forget_pages();
            clients = self.ask_all(urls).await;
        }
        let (cluster, endpoints) = (*cluster, endpoints.clone());
        let earlier = self.state().members.clone();
        let mut answers = Answers { cluster, endpoints, clients, earlier, ..Answers::default() };
        answers.is_tunnelled = self.connector.network.is_tunnelled();
        let nameless = interpret::nameless(&answers);
        self.ask_undecided(&mut answers).await;
        // The new answers may have supplied a name and client URLs that the first member lists lacked. Ask
        // those URLs too.
        if interpret::nameless(&answers) < nameless {
            self.ask_undecided(&mut answers).await;
        }
        answers.traffic = self.state().traffic.clone();
        let seen = interpret::observation(&answers);
        log_dropped(&answers, seen.as_ref().ok());
        self.remember(&answers, seen.as_ref().ok());
        seen.map(|seen| Observation { observed_at, ..seen })
    }

    /// The pairs of followers that could not reach each other in the last observation.
    pub(crate) fn broken_links(&self) -> Vec<BrokenLink> {
        self.state().broken_links.clone()
    }

    /// Begins to poll the ports of the lost members, so that their timeouts are in when an observation needs them.
    pub(super) fn watch_lost_members(&self) {
        let is_lost =
            |member: &&LiveMember| member.health == Health::Unknown || !member.health.may_run();
        for member in self.settings.lost.members.iter().filter(is_lost) {
            for url in member.client_urls.iter().chain(&member.peer_urls) {
                self.silent.watch(url);
            }
        }
    }

    /// Whether no host answers at any client URL of a member that is watched.
    pub(crate) async fn is_silent(&self, member: &LiveMember) -> bool {
        let ports = join_all(member.client_urls.iter().map(|url| self.silent.is_silent(url))).await;
        !ports.is_empty() && !ports.contains(&false)
    }

    /// Asks a newly started member for its status, which etcd holds back until it is ready. Otherwise the next
    /// observation could query its peers before they have connected to it.
    pub async fn wait_for_start(&self, client_urls: &Urls) {
        join_all(client_urls.iter().map(|url| self.status(url))).await;
        self.forget_pages();
    }

    /// Asks the leader first.
    pub(crate) async fn is_learner(&self, member: MemberId) -> bool {
        let list = async |mut client: Client| client.member_list().await;
        let list = self.ask_any(timeouts::ANSWER, list).await;
        list.is_ok_and(|list| list.0.members.iter().any(|it| it.id == member.0 && it.is_learner))
    }

    /// The cluster id of the process at a peer URL. `None`: nothing answers, or it requires a peer certificate.
    pub(crate) async fn cluster_at_peer_url(&self, url: &Url) -> Option<ClusterId> {
        self.connector.network.prepare(url).await;
        let limit = self.state().patience.short_limit();
        let header = self.connector.header(url, "/members", "x-etcd-cluster-id");
        timeout(limit, header).await.ok()??.parse().ok()
    }

    async fn ask_undecided(&self, answers: &mut Answers) {
        let undecided = self.undecided(answers);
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
            .map(async |url| (self.silent.try_port(&url).await == Port::Open).then_some(url));
        join_all(attempts).await.into_iter().flatten().collect()
    }

    /// The members that need more evidence, except removed ones, which a lagging member may still list.
    fn undecided(&self, answers: &Answers) -> Vec<PbMember> {
        let state = self.state();
        let mut members = interpret::undecided(answers);
        members.retain(|member| !state.removed.contains_key(&MemberId(member.id)));
        members
    }

    fn remember(&self, answers: &Answers, seen: Option<&Observation>) {
        let answered = |url: &Url| answers.clients.get(url).is_some_and(Result::is_ok);
        let mut state = self.state();
        let is_in_order =
            |member: &LiveMember| matches!(member.health, Health::Healthy | Health::Unstarted);
        if !seen.is_some_and(|seen| seen.members.iter().all(is_in_order)) {
            state.pages.clear();
        }
        // Reconnect to endpoints that did not answer: a broken connection can hang forever.
        state.clients.retain(|url, _| answered(url));
        state.removed.retain(|_, url| !answered(url));
        let late = answers.clients.iter().filter(|(_, answer)| is_late(answer));
        state.patience.record_late(late.map(|(url, _)| url));
        state.awaits_silence = interpret::awaits_silence(answers);
        state.silence = interpret::silence(answers);
        state.broken_links = interpret::broken_links(answers);
        state.databases = seen.map(|seen| databases(answers, seen)).unwrap_or_default();
        if let Some(seen) = seen {
            let mut members: Vec<_> = seen.members.iter().collect();
            members.sort_by_key(|member| (!seen.leads(member), member.health != Health::Healthy));
            state.members = seen.members.iter().map(listed).collect();
            state.endpoints = members.into_iter().flat_map(endpoints).collect();
            // If the cluster still lists a member, then its unanswered removal did not take effect.
            state.removed.retain(|id, _| seen.leader.is_none() || seen.member(*id).is_none());
        }
    }

    async fn ask_all(
        &self,
        endpoints: BTreeSet<Url>,
    ) -> BTreeMap<Url, Result<Answer, EndpointError>> {
        let questions =
            endpoints.into_iter().filter(|url| !url.is_socket()).map(async |endpoint| {
                self.connector.network.prepare(&endpoint).await;
                let answer = match self.ask_member(&endpoint).await {
                    Err(error) => Err(self.blame_tunnel(&endpoint, error).await),
                    answer => answer,
                };
                (endpoint, answer)
            });
        join_all(questions).await.into_iter().collect()
    }

    async fn ask_member(&self, endpoint: &Url) -> Result<Answer, EndpointError> {
        if self.silent.is_silent(endpoint).await {
            return Err(no_connection(endpoint));
        }
        let mut status = Box::pin(self.timed_status(endpoint));
        let early = timeout(NEAR, &mut status).await.ok();
        let encoding = if early.is_some() { Encoding::Identity } else { Encoding::Gzip };
        let queried = async {
            let status = if let Some(early) = early { early? } else { status.await? };
            let leaderless = tokio::select! {
                biased;
                answer = Box::pin(self.ask_voter(endpoint, &status)) => return Ok((answer, status.clone())),
                later = Box::pin(self.loss_of_leader(endpoint, &status)) => later,
            };
            Ok((Box::pin(self.ask_voter(endpoint, &leaderless)).await, leaderless))
        };
        // Fetch the metrics concurrently: they take longer than all other requests together.
        let (mut metrics, queried) = join(self.metrics(endpoint, encoding), queried).await;
        if metrics.is_none()
            && queried.as_ref().is_err_and(|error| is_auth_error(&error_message(error)))
        {
            // The metrics page can replace the status, so try it once more. If the page is merely slow, report
            // the timeout and not a missing permission.
            let again = with_timeout(self.limit(endpoint), async {
                Ok(self.read_metrics(endpoint, encoding).await)
            });
            match again.await {
                Ok(page) => metrics = page,
                Err(late) => return Err(self.explain(endpoint, &late).await),
            }
        }
        let (queried, status) = match queried {
            Ok(queried) => queried,
            Err(error) => match self.public_status(endpoint, metrics.as_ref(), &error).await {
                Some(status) => {
                    // The page is now the only source of this member's raft index, so do not cache it.
                    self.state().pages.remove(endpoint);
                    self.ask_by_page(endpoint, status).await
                }
                None => return Err(self.explain_status(endpoint, &error, metrics.as_ref()).await),
            },
        };
        let from = status.header.unwrap_or_default();
        // Behind a load balancer, the page may come from a different member.
        let is_page_of = |page: &Metrics, id| page.owner().is_none_or(|owner| owner.0 == id);
        let metrics = metrics.filter(|page| is_page_of(page, from.member_id));
        let mut answer = Answer { from, status, metrics, ..Answer::default() };
        let past = &self.settings.lost;
        let is_lost = past.member(MemberId(from.member_id)).is_some();
        if is_lost {
            // A member that denies us access reveals its member id, but not its cluster id.
            answer.from.cluster_id = from.cluster_id.max(past.cluster_id.0);
            answer.members = past.members.iter().map(listed).collect();
        }
        let Some(VoterAnswer { read, list }) = queried else { return Ok(answer) };
        answer.reads = read.is_linearizable;
        answer.last_apply = read.last_apply;
        match list {
            // No member has id 0. A gRPC proxy lists itself with that id.
            Ok(list) if list.0.members.iter().any(|member| member.id == 0) => Err(rejected(
                not_etcd(endpoint).detail("it is a gRPC proxy in front of the members"),
            )),
            Ok(list) => {
                answer.from = list.0.header.unwrap_or_default();
                answer.metrics =
                    answer.metrics.filter(|page| is_page_of(page, answer.from.member_id));
                answer.members = list.0.members;
                Ok(answer)
            }
            // Logins are impossible without a leader.
            Err(_) if is_lost && self.is_logged_out(endpoint) => Ok(answer),
            Err(error) => Err(self.explain(endpoint, &error).await),
        }
    }

    /// Just after a quorum is lost, a survivor still names a leader, and a read hangs until its timeout. Returns the
    /// status in which the survivor itself reports that loss. In any other cluster, the read waits out an election.
    async fn loss_of_leader(&self, endpoint: &Url, first: &PbStatusResponse) -> PbStatusResponse {
        if self.settings.lost.members.is_empty() || !has_leader(first) {
            return pending().await;
        }
        loop {
            sleep(LEADER_POLL).await;
            if let Ok(status) = self.status(endpoint).await
                && !has_leader(&status)
            {
                return status;
            }
        }
    }

    /// Asks for the status, and records how long the answer took.
    async fn timed_status(&self, endpoint: &Url) -> Result<PbStatusResponse, Error> {
        let began = Instant::now();
        let status = self.status(endpoint).await;
        if status.as_ref().err().is_none_or(|error| is_auth_error(&error_message(error))) {
            self.state().patience.record_answer(endpoint, began.elapsed());
        }
        status
    }

    pub(super) async fn status(&self, endpoint: &Url) -> Result<PbStatusResponse, Error> {
        let status = async |mut client: Client| client.status().await;
        Ok(self.ask(endpoint, self.limit(endpoint), status).await?.0)
    }

    /// Sends a read, and then asks for the member list. A learner serves neither.
    async fn ask_voter(&self, endpoint: &Url, status: &PbStatusResponse) -> Option<VoterAnswer> {
        if status.is_learner {
            return None;
        }
        // Without a leader, a linearizable read would take seconds and then fail.
        let read = self.read(endpoint, has_leader(status)).await;
        let list = async |mut client: Client| client.member_list().await;
        Some(VoterAnswer { read, list: self.ask(endpoint, self.limit(endpoint), list).await })
    }

    /// Like [`Self::ask_voter`], for a status that was built from the metrics. Before 3.6 the metrics miss a
    /// change of role that arrived in a snapshot, so the member's response decides whether it is a learner.
    async fn ask_by_page(
        &self,
        endpoint: &Url,
        mut status: PbStatusResponse,
    ) -> (Option<VoterAnswer>, PbStatusResponse) {
        status.is_learner &=
            status.version.parse().is_ok_and(|version: Version| version >= Version::new(3, 6, 0));
        let mut voter_answer = self.ask_voter(endpoint, &status).await;
        let is_refused = |error: &Error| error_message(error).contains("not supported for learner");
        voter_answer.take_if(|voter_answer| voter_answer.list.as_ref().is_err_and(is_refused));
        status.is_learner = voter_answer.is_none();
        (voter_answer, status)
    }

    /// Builds a status from the pages that need no login, if the user lacks permission for `Status`.
    async fn public_status(
        &self,
        endpoint: &Url,
        metrics: Option<&Metrics>,
        refusal: &Error,
    ) -> Option<PbStatusResponse> {
        let mut status = metrics?.status().filter(|_| is_auth_error(&error_message(refusal)))?;
        // `{"health":"false","reason":"ALARM NOSPACE"}`
        let health =
            self.connector.page(endpoint, "/health", Encoding::Identity).await.unwrap_or_default();
        let alarms = ["NOSPACE", "CORRUPT"].into_iter().filter(|alarm| health.contains(alarm));
        status.errors.extend(alarms.map(|alarm| format!("alarm:{alarm}")));
        Some(status)
    }

    /// Reads the record of the last apply: through the leader, or without one from the member's own data.
    pub(super) async fn read(&self, endpoint: &Url, has_leader: bool) -> ReadOutcome {
        let own = (!has_leader).then(|| GetOptions::new().with_serializable());
        let read = async |mut client: Client| client.get(LAST_APPLY_KEY, own.clone()).await;
        match self.ask(endpoint, self.limit(endpoint), read).await {
            Ok(found) => {
                let note = found.kvs().first().map(|note| serde_json::from_slice(note.value()));
                ReadOutcome { is_linearizable: has_leader, last_apply: note.and_then(Result::ok) }
            }
            // etcd checks permissions after linearizing the read, so a denial also proves a quorum.
            Err(error) => ReadOutcome {
                is_linearizable: has_leader && is_auth_error(&error_message(&error)),
                last_apply: None,
            },
        }
    }
}

fn has_leader(status: &PbStatusResponse) -> bool {
    !status.errors.iter().any(|error| error.contains(NO_LEADER))
}

/// Logs each endpoint from which the observation has taken nothing.
fn log_dropped(answers: &Answers, seen: Option<&Observation>) {
    let members = || seen.iter().flat_map(|seen| &seen.members);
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
fn is_late(answer: &Result<Answer, EndpointError>) -> bool {
    match answer {
        Ok(answer) => !answer.reads && !answer.status.is_learner,
        Err(error) => error.is_unanswered(),
    }
}

/// Converts a member to etcd's format, for survivors of a lost cluster that cannot return a member list.
fn listed(member: &LiveMember) -> PbMember {
    PbMember {
        id: member.id.0,
        name: member.name.as_deref().unwrap_or_default().to_owned(),
        peer_ur_ls: member.peer_urls.to_strings(),
        client_ur_ls: member.client_urls.to_strings(),
        is_learner: member.role == Role::Learner,
    }
}

fn databases(answers: &Answers, seen: &Observation) -> Databases {
    let database = |member: &LiveMember| {
        let Answer { status, metrics, .. } =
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
    Databases(seen.members.iter().filter_map(database).collect())
}

/// Where to query a member next time: the URL where it answered, or else all its advertised URLs.
fn endpoints(member: &LiveMember) -> Vec<Url> {
    let advertised = || member.client_urls.iter().cloned().collect();
    member.endpoint.clone().map_or_else(advertised, |endpoint| vec![endpoint])
}
