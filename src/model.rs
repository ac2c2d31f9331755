//! What a plan is made from: the file, the cluster, what was seen of its hosts, and what earlier applies have recorded.
//!
//! Nothing here does I/O.

pub(crate) mod access;
pub(crate) mod cluster;
pub(crate) mod etcd_config;
pub(crate) mod evidence;
pub(crate) mod record;
pub(crate) mod topology;
