//! What `--from-host` has found out about a cluster.

use std::collections::BTreeMap;

use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::hosts::StoredCluster;
use crate::model::topology::SshAccess;

/// How to reach a cluster and its members' hosts, as discovered by `--from-host`.
#[derive(Clone, Debug, Default)]
pub struct DiscoveredRoute {
    pub(crate) access: SshAccess,
    /// The ssh alias of each member's host, unless the member's URLs already name that host.
    pub(crate) aliases: BTreeMap<MemberId, String>,
    /// The member on the `--from-host` host, if it did not answer for the cluster. The cluster may not list it.
    pub(crate) own: Option<LiveMember>,
    /// The member list that a member returned. It is kept because that member may not answer again.
    pub(crate) listed: Vec<LiveMember>,
    /// The member lists in the hosts' data directories, if no member answered.
    pub(crate) stored: Option<StoredCluster>,
}
