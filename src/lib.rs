//! etcdplan plans changes of an etcd cluster's members, and performs them one safe step at a time.

pub mod action;
pub mod adopt;
pub mod amount;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod apply;
pub mod cli;
pub mod diff;
pub mod etcd;
pub mod finding;
pub mod journal;
pub mod json;
pub mod machines;
pub mod member;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod model;
pub mod observation;
pub mod plan;
pub mod quorum;
pub mod recovery;
pub mod report;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod safety;
pub mod sandbox;
pub mod sim;
pub mod spelling;
pub mod survey;
pub mod text;
pub mod topology;
pub mod url;
pub mod version;
