//! etcdplan plans changes of an etcd cluster's members, and performs them one safe step at a time.
//!
//! The README leads to the manual, and `docs/internals/architecture.md` describes how the program is built.
//!
//! Planning is a pure function: the same topology, flags and evidence give the same plan, byte for byte.
//!
//! ```
//! use etcdplan::{observation::Observation, plan, topology};
//!
//! let file = topology::load("replace.yaml", include_bytes!("../examples/replace.yaml"))?;
//! let live = Observation::from_json(include_str!("../examples/live/healthy.json"))?;
//!
//! let plan = plan::build(&file.topology, &live, &plan::PlanOptions::default());
//!
//! assert_eq!(plan.steps[0].action.to_string(), "addLearner infra3");
//! assert_eq!(plan.summary.min_can_lose, 1);
//! # Ok::<(), Vec<etcdplan::finding::Finding>>(())
//! ```

#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod apply;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
mod backend;
mod base;
pub mod cli;
mod cluster;
mod compat;
mod config;
mod diagnosis;
pub mod etcd;
mod evidence;
mod gather;
#[doc(hidden)]
pub mod internal;
pub mod machines;
pub mod plan;
pub mod report;
mod rollout;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub mod safety;
pub mod sim;
mod storage;
pub mod topology;

// The paths of earlier releases. Code in this crate uses the paths through the folders.
pub use base::{amount, finding, json, spelling, text, url, version};
pub use cluster::{action, member, model, observation, quorum, survey};
pub use compat::paths::{adopt, diff, journal, recovery, sandbox};
