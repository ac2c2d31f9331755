//! All I/O: the cluster, its hosts, and the files on this machine. Nothing here decides a step.
//!
//! The engine reaches it through the traits in [`backend`], which the simulation implements too.

#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub(crate) mod backend;
pub(crate) mod debug_log;
pub(crate) mod drivers;
pub(crate) mod etcd;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub(crate) mod journal;
pub(crate) mod storage;
pub(crate) mod supplies;
