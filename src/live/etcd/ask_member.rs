//! What an observation asks of one member: its status, its metrics, a read, and the member list. All four are sent
//! together.

use std::future::{pending, ready};
use std::time::Duration;

use etcd_client::proto::{PbMember, PbStatusResponse};
use etcd_client::{Client, Error, GetOptions, MemberListResponse};
use futures_util::future::{Either, join, select};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::answers::MemberAnswer;
use super::connect::{MemberConnection, PageEncoding};
use super::endpoint_error::{EndpointError, no_connection, not_etcd, rejected};
use super::login::is_auth_error;
use super::metrics::{Metrics, reports_leader};
use super::{Cluster, error_message, with_timeout};
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::model::cluster::member::{MemberId, Role};
use crate::model::cluster::observation::{LastApply, LiveMember};
use crate::model::record::intent::LAST_APPLY_KEY;
use crate::model::record::stored::apply_in;

/// The response time within which a member counts as being on the local network.
///
/// There, compressing the metrics page takes longer than sending it. For a distant member, compression saves three
/// round trips.
const NEAR: Duration = Duration::from_millis(10);

/// How often a survivor is asked for its leader while a read hangs.
const LEADER_POLL: Duration = Duration::from_millis(50);

/// The outcome of reading the record of the last apply from one member.
pub(super) struct ReadOutcome {
    /// Whether the member served the read through its leader, or has a leader and denied permission for the read.
    pub(super) is_linearizable: bool,
    last_apply: Option<LastApply>,
}

/// The answers that only a voter gives.
struct VoterAnswer {
    read: ReadOutcome,
    list: Result<MemberListResponse, Error>,
}

impl Cluster {
    /// Queries one endpoint for its status, its metrics, the record of the last apply and the member list.
    pub(super) async fn ask_member(&self, endpoint: &Url) -> Result<MemberAnswer, EndpointError> {
        if self.silent.is_silent(endpoint).await {
            return Err(no_connection(endpoint));
        }

        let (answered, has_answered) = oneshot::channel();
        let queried = Box::pin(self.ask_by_grpc(endpoint, answered));
        let page = async {
            let is_near = timeout(NEAR, has_answered).await.is_ok();
            let encoding = if is_near { PageEncoding::Identity } else { PageEncoding::Gzip };
            (self.metrics(endpoint, encoding).await, encoding)
        };

        let (queried, (mut metrics, encoding)) = join(queried, page).await;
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
        let mut answer = MemberAnswer { from, status, metrics, ..MemberAnswer::default() };

        let past = &self.settings.lost;
        let is_lost = past.member(MemberId(from.member_id)).is_some();
        if is_lost {
            // A member that denies us access reveals its member id, but not its cluster id.
            answer.from.cluster_id = from.cluster_id.max(past.cluster_id.number());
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

    /// Asks for the status, and at the same time for what a voter with a leader answers. `answered` is told when the
    /// status has arrived.
    async fn ask_by_grpc(
        &self,
        endpoint: &Url,
        answered: oneshot::Sender<()>,
    ) -> Result<(Option<VoterAnswer>, PbStatusResponse), Error> {
        let list = MemberConnection::linearizable_members;
        let list = self.ask_logged_in(endpoint, self.limit(endpoint), list);
        let through_leader = Box::pin(join(self.read(endpoint, true), list));

        // The status is sent first, so a failure to connect is reported to it.
        let (status, through_leader) =
            match select(Box::pin(self.timed_status(endpoint)), through_leader).await {
                Either::Left((status, rest)) => (status, Either::Left(rest)),
                Either::Right((answers, status)) => (status.await, Either::Right(ready(answers))),
            };
        let _ = answered.send(());
        let status = status?;
        if status.is_learner || !reports_leader(&status) {
            drop(through_leader);
            return Ok((Box::pin(self.ask_voter(endpoint, &status)).await, status));
        }

        let answer = async {
            let (read, list) = through_leader.await;
            let is_current = list.is_ok() && lists_linearizably(&status);
            VoterAnswer { read, list: if is_current { list } else { self.list(endpoint).await } }
        };
        let leaderless = tokio::select! {
            biased;
            answer = Box::pin(answer) => return Ok((Some(answer), status.clone())),
            later = Box::pin(self.loss_of_leader(endpoint, &status)) => later,
        };
        Ok((Box::pin(self.ask_voter(endpoint, &leaderless)).await, leaderless))
    }

    /// Polls a survivor of a lost cluster until it reports that it has no leader, and returns that status.
    ///
    /// Just after a quorum is lost, a survivor still names a leader, and a read hangs until its timeout. For any other
    /// cluster this never returns, so that the read waits out an election.
    async fn loss_of_leader(&self, endpoint: &Url, first: &PbStatusResponse) -> PbStatusResponse {
        if self.settings.lost.members.is_empty() || !reports_leader(first) {
            return pending().await;
        }
        loop {
            sleep(LEADER_POLL).await;
            if let Ok(status) = self.status(endpoint).await
                && !reports_leader(&status)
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
        let status = self.ask(endpoint, self.limit(endpoint), get_status).await?;
        self.state().statuses.insert(endpoint.clone(), (Instant::now(), status.clone()));
        Ok(status)
    }

    /// Asks for the member list as this member has it.
    async fn list(&self, endpoint: &Url) -> Result<MemberListResponse, Error> {
        self.ask(endpoint, self.limit(endpoint), get_members).await
    }

    /// Reads the record of the last apply, and then the member list. Returns `None` for a learner, which serves
    /// neither.
    async fn ask_voter(&self, endpoint: &Url, status: &PbStatusResponse) -> Option<VoterAnswer> {
        if status.is_learner {
            return None;
        }
        // Without a leader, a linearizable read would take seconds and then fail.
        let read = self.read(endpoint, reports_leader(status)).await;
        Some(VoterAnswer { read, list: self.list(endpoint).await })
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
        if !is_auth_error(&error_message(refusal)) {
            return None;
        }

        let mut status = metrics?.status()?;
        // `{"health":"false","reason":"ALARM NOSPACE"}`
        let health = self
            .connector()
            .page(endpoint, "/health", PageEncoding::Identity)
            .await
            .unwrap_or_default();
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
                let last_apply = found.kvs().first().and_then(|it| apply_in(it.value()));
                ReadOutcome { is_linearizable: has_leader, last_apply }
            }
            // etcd checks permissions after linearizing the read, so a denial also proves a quorum.
            Err(error) => ReadOutcome {
                is_linearizable: has_leader && is_auth_error(&error_message(&error)),
                last_apply: None,
            },
        }
    }
}

pub(super) async fn get_status(mut client: Client) -> Result<PbStatusResponse, Error> {
    Ok(client.status().await?.0)
}

pub(super) async fn get_members(mut client: Client) -> Result<MemberListResponse, Error> {
    client.member_list().await
}

/// Whether this version of etcd can give a linearizable member list. Otherwise the list must follow a linearizable
/// read.
fn lists_linearizably(status: &PbStatusResponse) -> bool {
    status.version.parse().is_ok_and(|version: Version| version >= Version::new(3, 5, 0))
}

/// Converts an entry of etcd's member list to a member of which nothing else is known.
pub(super) fn unobserved(member: &PbMember) -> LiveMember {
    LiveMember {
        id: MemberId(member.id),
        name: (!member.name.is_empty()).then(|| member.name.as_str().into()),
        peer_urls: Urls::observed(&member.peer_ur_ls),
        client_urls: Urls::observed(&member.client_ur_ls),
        ..LiveMember::default()
    }
}

/// Converts an observed member back to an entry of etcd's member list, to fill gaps in later answers.
pub(super) fn listed(member: &LiveMember) -> PbMember {
    PbMember {
        id: member.id.0,
        name: member.name.as_deref().unwrap_or_default().to_owned(),
        peer_ur_ls: member.peer_urls.to_strings(),
        client_ur_ls: member.client_urls.to_strings(),
        is_learner: member.role == Role::Learner,
    }
}
