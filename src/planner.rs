//! Makes plans: from a topology file, a request and evidence to the steps, in the safest order.
//!
//! `make.rs` is the entry, and `stages.rs` lists what is done for every plan. Nothing here does I/O.

pub(crate) mod advice;
pub(crate) mod cluster_identity;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
mod continuation;
pub(crate) mod draft;
pub(crate) mod drift;
pub(crate) mod host_readiness;
pub(crate) mod inputs;
pub(crate) mod left_undone;
pub(crate) mod likely_mistakes;
pub(crate) mod make;
mod open_change;
pub(crate) mod order;
pub(crate) mod plan_or_fetch;
pub(crate) mod procedures;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub(crate) mod progress;
pub(crate) mod recorded_hosts;
pub(crate) mod repairs;
pub(crate) mod request;
pub(crate) mod required_hooks;
pub(crate) mod saved_plan;
pub(crate) mod situation;
mod stages;
pub(crate) mod unfinished;
mod warnings;
pub(crate) mod way_back;
