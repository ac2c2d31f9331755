//! The raw answers of the members, from which one observation is built.

use std::collections::{BTreeMap, BTreeSet};

use etcd_client::proto::{PbMember, PbResponseHeader, PbStatusResponse};

use super::endpoint_error::EndpointError;
use super::metrics::{Metrics, reports_leader};
use super::peer_traffic::PeerTraffic;
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::ClusterId;
use crate::model::cluster::observation::LastApply;

/// All answers collected for one observation.
#[derive(Clone, Debug, Default)]
pub(super) struct ClusterAnswers {
    /// The id of the target cluster, if known.
    pub(super) cluster: Option<ClusterId>,
    /// The configured endpoints. They identify the target cluster if its id is unknown.
    pub(super) endpoints: Urls,
    /// Whether the connections go through ssh.
    pub(super) is_tunnelled: bool,
    /// The answer or error from each client URL that was queried.
    pub(super) clients: BTreeMap<Url, Result<MemberAnswer, EndpointError>>,
    /// The peer URLs that accept connections. Only members that need more evidence are probed.
    pub(super) open_ports: BTreeSet<Url>,
    /// The members of the last successful observation. They supply names that no current member list has.
    pub(super) earlier: Vec<PbMember>,
    /// The members' counters of received bytes, and how long each has been unchanged.
    pub(super) traffic: PeerTraffic,
}

/// What one member has answered to the requests of an observation.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberAnswer {
    /// The response header, with the member and cluster ids. The cluster id may be 0 if the status was built from the
    /// metrics, which lack it.
    pub(super) from: PbResponseHeader,
    pub(super) status: PbStatusResponse,
    /// Whether the member served a linearizable read, or denied permission for it. Either proves that it has a leader
    /// with a quorum.
    pub(super) reads: bool,
    /// The record of the last apply, as read from this member. Without a leader, it comes from the member's local data.
    pub(super) last_apply: Option<LastApply>,
    /// The member list as this member has it. After a linearizable read, the list is up to date.
    ///
    /// A learner gives no list. If a survivor of a lost cluster gives none, this is the list in `Settings::lost`.
    pub(super) members: Vec<PbMember>,
    pub(super) metrics: Option<Metrics>,
}

impl MemberAnswer {
    pub(super) const fn cluster(&self) -> ClusterId {
        ClusterId::new(self.from.cluster_id)
    }

    /// Whether the member reports that it has a leader. If we lack permission for `Status`, a follower's metrics only
    /// say that it has a leader, and not which.
    pub(super) fn names_a_leader(&self) -> bool {
        let by_page = self.metrics.as_ref().and_then(|page| page.number("etcd_server_has_leader"));
        (self.status.leader != 0 || by_page == Some(1)) && reports_leader(&self.status)
    }
}
