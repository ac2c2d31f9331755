//! etcdplan plans changes of an etcd cluster's members, and performs them one safe step at a time.
//!
//! This crate is a program, and has no stable Rust API. The README leads to the manual, and
//! `docs/internals/architecture.md` describes how the program is built.

mod access;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
mod apply;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
mod backend;
mod base;
mod cli;
mod cluster;
mod diagnosis;
mod drivers;
mod etcd;
mod etcd_config;
mod evidence;
mod format1;
mod gather;
mod host_checks;
#[doc(hidden)]
pub mod internal;
mod plan;
mod plan_checks;
mod planner;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
mod progress;
mod report;
mod reviews;
mod rollout;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
mod safety;
mod storage;
mod supplies;
mod topology;

/// Runs the program.
pub fn main() -> std::process::ExitCode {
    cli::main(rollout::run)
}

// The unit tests share their helpers with the test programs, which know this crate by its name.
#[cfg(test)]
extern crate self as etcdplan;
#[cfg(test)]
#[path = "../tests/shared/shared.rs"]
mod shared;
