//! The steps that each kind of plan needs, before the safety rules judge them.

pub(crate) mod api_servers;
pub(crate) mod bootstrap;
pub(crate) mod certificate_repair;
pub(crate) mod change;
pub(crate) mod defragment_and_compact;
pub(crate) mod destroy;
pub(crate) mod divergence;
pub(crate) mod failed_joins;
mod new_cluster_joins;
pub(crate) mod reboots;
pub(crate) mod recovery;
pub(crate) mod restart_outage;
