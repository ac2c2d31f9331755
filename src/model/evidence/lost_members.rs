//! What is left of a member that a recovery gives up: on its old host, and at its peer port.

use crate::base::text::Text;
use crate::base::url::Url;
use crate::model::evidence::hosts::EtcdStarter;

/// The evidence about one lost member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostMemberTraces {
    /// The address of the host.
    pub host: OldHost,
    pub port: PeerPort,
}

/// What a driver found on the host where a lost member ran.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OldHost {
    /// Nothing on the host runs or starts an etcd with the member's ids.
    Clear,
    /// An etcd with the member's ids runs there, or starts at the next boot.
    HasMember(RemainingEtcd),
    /// The driver cannot read hosts, or has tried this one for an entry of the file.
    NotAsked,
    /// The host could not be read, for this reason.
    Unread(Text),
}

/// An etcd that has the ids of a lost member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemainingEtcd {
    /// The address of the host.
    pub host: String,
    /// Whether it has a process now. Otherwise it is only enabled.
    pub runs: bool,
    /// What would start it again.
    pub starter: Option<EtcdStarter>,
}

/// What accepts connections at the peer URLs of a lost member. A later variant is the greater danger.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PeerPort {
    /// Nothing, or an etcd of a different cluster.
    Harmless,
    /// Something that names no cluster: a hung etcd, one that accepts only its peers, or a proxy.
    Unidentified(Url),
    /// An etcd of the lost cluster.
    LostCluster(Url),
}

/// How long a driver waits for a host that may be off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostWait {
    /// About as long as a host that is up needs.
    Short,
    /// As long as for any other host.
    Full,
}
