//! Decides the health of a member, and gives the reason.
//!
//! A member is dead only if nothing answers at its URLs *and* no peer is connected to it, or its connections are
//! silent. Anything without evidence stays unknown.

use etcd_client::proto::PbMember;

use super::{ClusterView, names};
use crate::base::amount::TimeSpan;
use crate::base::url::Url;
use crate::live::etcd::endpoint_error::{EndpointError, EndpointPresence};
use crate::live::etcd::metrics::Metrics;
use crate::live::etcd::peer_traffic::{SILENCE, TrafficFlow};
use crate::model::cluster::learner_in_sync::etcd_would_promote;
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::unhealthy_reason::UnhealthyReason;

/// The reason shown for a member that stalls after a snapshot. `apply/session/stalled_learner.rs` explains the cause.
const STALL: &str = "it has received a snapshot, after which etcd pauses for about 7 s";

impl ClusterView<'_> {
    pub(super) fn health(&self, listed: &PbMember) -> Health {
        match self.by_member.get(&MemberId(listed.id)) {
            // Until a member has published its name, a process at its address does not count as that member.
            _ if listed.name.is_empty() => Health::Unstarted,
            Some(_) if self.raised_for("CORRUPT").contains(&Some(MemberId(listed.id))) => {
                Health::Corrupt
            }
            Some(_) if listed.is_learner && self.follows_closely(listed) => Health::Healthy,
            Some(_) if listed.is_learner => Health::Behind,
            Some(answer) if answer.reads && self.is_isolated(listed) => Health::Isolated,
            Some(answer) if answer.reads && self.is_behind_broken_link(listed) => Health::Isolated,
            Some(answer) if answer.reads => Health::Healthy,
            Some(_) => Health::Leaderless,
            None if self.is_down(listed) => Health::Dead,
            None => Health::Unknown,
        }
    }

    /// Whether etcd would promote a learner, and its peers can reach it. etcd itself checks only the first
    /// condition.
    fn follows_closely(&self, learner: &PbMember) -> bool {
        let id = MemberId(learner.id);
        let is_in_sync = self
            .raft_index()
            .zip(self.lag(id))
            .is_some_and(|(all, lag)| etcd_would_promote(lag, all));
        self.leader.is_some()
            && is_in_sync
            && self.is_connected(learner)
            && !self.is_isolated(learner)
            && !self.is_behind_broken_link(learner)
    }

    /// Whether any peer is connected to a member. Without peer metrics: whether its peer port is open.
    fn is_connected(&self, member: &PbMember) -> bool {
        let (connected, apart) = self.peers(member);
        connected > 0 || (apart == 0 && self.has_open_port(member))
    }

    /// Whether most of the peers that report metrics are not connected to a member.
    ///
    /// An isolated voter can still serve reads over its own outgoing connections. But two such voters cannot
    /// reach each other, so they cannot elect a leader without the other voters.
    ///
    /// One peer's report is not enough. If a message to a restarted member's old process fails late, the
    /// sender considers the new process inactive for as long as it runs (`pipeline.post` in `rafthttp`).
    pub(super) fn is_isolated(&self, member: &PbMember) -> bool {
        let (connected, apart) = self.peers(member);
        apart >= 2 && apart > connected
    }

    /// How many peers report that they are connected to a member, and how many that they are not.
    fn peers(&self, member: &PbMember) -> (usize, usize) {
        let id = MemberId(member.id);
        let others = self.by_member.iter().filter(|(other, _)| **other != id);
        let pages = others.filter_map(|(_, other)| other.metrics.as_ref());
        let (connected, apart): (Vec<_>, Vec<_>) =
            pages.partition(|page| page.active_peers().contains(&id));
        (connected.len(), apart.len())
    }

    fn has_open_port(&self, member: &PbMember) -> bool {
        member.peer_ur_ls.iter().any(|url| self.answers.open_ports.contains(&Url::observed(url)))
    }

    /// Whether all evidence agrees that a member that did not answer is down.
    fn is_down(&self, member: &PbMember) -> bool {
        // A peer without a leader may itself be partitioned. Its report counts only if the member's host also
        // refuses our connection.
        let is_refused = self.has_presence(member, EndpointPresence::Refused);
        let mut peers = self.by_member.values().filter(|answer| answer.metrics.is_some());
        !self.is_heard_of(member) && peers.any(|peer| peer.reads || is_refused)
    }

    /// Whether a member that did not answer shows signs of life: one of its ports is open, or a peer's connection to it
    /// has not gone silent.
    pub(super) fn is_heard_of(&self, member: &PbMember) -> bool {
        self.listens(member)
            || (self.is_active_peer(member) && self.flow(member) != TrafficFlow::Silent)
    }

    pub(super) fn is_silent_to_leader(&self, member: &PbMember) -> bool {
        self.leader.is_some() && self.flow(member) == TrafficFlow::Silent
    }

    /// Whether peers still receive traffic from a member whose only sign of life is that a peer counts it as active.
    /// Returns `NotSilent` for any other member.
    pub(super) fn flow(&self, member: &PbMember) -> TrafficFlow {
        let (id, traffic) = (MemberId(member.id), &self.answers.traffic);
        let has_answered = self.by_member.contains_key(&id);
        if has_answered
            || member.name.is_empty()
            || self.listens(member)
            || !self.is_active_peer(member)
        {
            return TrafficFlow::NotSilent;
        }

        let pages = self.by_member.values().map(|answer| answer.metrics.as_ref());
        let Some(leader) = self.leader else {
            // A follower of a hidden majority sends only the link's heartbeats, which do not name their sender.
            let flows =
                pages.map(|page| page.map_or(TrafficFlow::NotSilent, |page| traffic.in_all(page)));
            return flows.max().unwrap_or(TrafficFlow::NotSilent);
        };

        let at_leader = self.page(leader).filter(|page| page.leads() == Some(true));
        let at_leader = at_leader.and_then(|page| traffic.of_peer(page, id));
        // A member that has lost only its leader asks the others for their votes.
        let at_others = pages.flatten().filter_map(|page| traffic.of_peer(page, id));
        at_others.fold(at_leader.unwrap_or(TrafficFlow::NotSilent), TrafficFlow::max)
    }

    fn is_active_peer(&self, member: &PbMember) -> bool {
        self.pages().flat_map(Metrics::active_peers).any(|peer| peer == MemberId(member.id))
    }

    fn listens(&self, member: &PbMember) -> bool {
        self.has_open_port(member)
            || self.has_presence(member, EndpointPresence::Answers)
            || self.has_presence(member, EndpointPresence::Stalled)
    }

    fn has_presence(&self, member: &PbMember, presence: EndpointPresence) -> bool {
        self.endpoint_errors(member).any(|error| error.presence == presence)
    }

    /// The errors from a member's client URLs.
    fn endpoint_errors(&self, member: &PbMember) -> impl Iterator<Item = &EndpointError> {
        let answers =
            member.client_ur_ls.iter().map(|url| self.answers.clients.get(&Url::observed(url)));
        answers.filter_map(|answer| answer?.as_ref().err())
    }

    /// Explains to the operator why a member is not healthy. `None` if it is healthy, or is a learner that only lags.
    pub(super) fn reason(&self, listed: &PbMember, health: Health) -> Option<UnhealthyReason> {
        let endpoint_errors = || {
            let messages = self.endpoint_errors(listed).map(|error| error.finding.message.as_str());
            let messages = messages.collect::<Vec<_>>().join("; ");
            if messages.is_empty() { "another process answers there".into() } else { messages }
        };
        let is_stalled = self.has_presence(listed, EndpointPresence::Stalled);

        let reason = match health {
            Health::Leaderless | Health::Isolated | Health::Behind if self.is_isolated(listed) => {
                let urls = listed.peer_ur_ls.join("`, `");
                let advice = "if this persists, check `listenPeerURLs`, firewalls and certificates";
                format!("its peers cannot connect to it at `{urls}`: {advice}")
            }
            Health::Isolated | Health::Behind if self.is_behind_broken_link(listed) => {
                self.why_apart(listed)
            }
            Health::Leaderless if self.is_apart_from_leader(listed) => self.why_apart(listed),
            Health::Leaderless if self.has_leader(listed) => return Some(self.why_no_read(listed)),
            Health::Leaderless if self.leader.is_some() => {
                let guess = "it may be cut off by the network, or its disk may be hung";
                format!("it has lost contact with the leader: {guess}{}", self.disk_stall(listed))
            }
            Health::Leaderless => "it answers, but has no leader".into(),
            Health::Behind if !self.is_connected(listed) => {
                "no other member is connected to it".into()
            }
            Health::Corrupt => "it has an active CORRUPT alarm".into(),
            Health::Dead | Health::Unknown if self.flow(listed) == TrafficFlow::Silent => {
                let (errors, span) = (endpoint_errors(), TimeSpan(SILENCE));
                format!("{errors}; its peers have received nothing from it for {span}")
            }
            Health::Dead => format!("{}; no other member is connected to it", endpoint_errors()),
            Health::Unknown if self.is_heard_of(listed) && !is_stalled => {
                endpoint_errors()
                    + "; it may still be running: a peer is connected to it, or one of its ports is open"
            }
            Health::Unknown if is_stalled && listed.is_learner && self.has_got_snapshot(listed) => {
                format!("{}; {STALL}", endpoint_errors())
            }
            Health::Unknown => endpoint_errors(),
            Health::Unstarted if self.has_got_snapshot(listed) => STALL.into(),
            Health::Unstarted => {
                "it has not started, or cannot join: see etcd's log on its machine".into()
            }
            Health::Healthy
            | Health::Behind
            | Health::Isolated
            | Health::Stopped
            | Health::Wiped => return None,
        };
        Some(UnhealthyReason::new(reason))
    }

    fn why_apart(&self, member: &PbMember) -> String {
        let link = |other| {
            format!("the link between {} and {} is broken", names(&[member]), names(&[other]))
        };
        let links: Vec<_> = self.apart_from(member).into_iter().map(link).collect();
        format!(
            "{}: if this persists, check firewalls and peer certificates at both ends",
            links.join("; ")
        )
    }

    fn has_got_snapshot(&self, member: &PbMember) -> bool {
        let id = MemberId(member.id);
        self.is_connected(member) && self.pages().any(|page| page.has_sent_snapshot(id))
    }

    /// Whether a member credibly reports a leader.
    ///
    /// A member keeps naming its leader for an election timeout after it was cut off. So its report counts only if
    /// others confirm it, or if it still has committed entries to apply.
    fn has_leader(&self, listed: &PbMember) -> bool {
        let names_one = |member: &&PbMember| {
            self.by_member.get(&MemberId(member.id)).is_some_and(|answer| answer.names_a_leader())
        };
        let voters = self.listed.iter().copied().filter(|member| !member.is_learner);
        let led =
            Standing { voters: voters.clone().count(), healthy: voters.filter(names_one).count() };
        let is_confirmed = self.leader.is_some() || led.has_quorum();
        names_one(&listed) && (is_confirmed || self.backlog(MemberId(listed.id)) > 0)
    }

    /// How many committed entries a member has not applied.
    pub(super) fn backlog(&self, id: MemberId) -> u64 {
        let status = self.by_member.get(&id).map(|answer| &answer.status);
        status.map_or(0, |status| status.raft_index.saturating_sub(status.raft_applied_index))
    }

    fn why_no_read(&self, listed: &PbMember) -> UnhealthyReason {
        let why = match self.backlog(MemberId(listed.id)) {
            0 => "but served no read in time: a disk, a CPU or the network may be slow".to_owned(),
            count => format!(
                "and a backlog of {count} entries: it is overloaded, its disk is slow, or it is defragmenting"
            ),
        };
        UnhealthyReason::too_slow(&(why + &self.disk_stall(listed)))
    }

    fn disk_stall(&self, listed: &PbMember) -> String {
        let stall = self.page(MemberId(listed.id)).and_then(Metrics::disk_stall);
        stall.map_or_default(|stall| format!("; {stall}"))
    }
}
