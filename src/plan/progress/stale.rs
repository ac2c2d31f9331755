//! Whether a plan still fits the cluster, the disks and the hosts that it was made for.

pub(crate) mod disks;
pub(crate) mod members;
pub(crate) mod settings;
