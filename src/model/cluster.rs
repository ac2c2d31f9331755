//! An etcd cluster as data: its members, what was observed of it, and what each kind of step does to it.

pub(crate) mod action;
pub(crate) mod aside;
pub(crate) mod learner_in_sync;
pub(crate) mod member;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub(crate) mod model;
mod notation;
pub(crate) mod observation;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub(crate) mod op;
pub(crate) mod overload;
pub(crate) mod quorum;
pub(crate) mod survey;
pub(crate) mod unhealthy_reason;
