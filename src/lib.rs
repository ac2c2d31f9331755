//! etcdplan plans changes of an etcd cluster's members, and performs them one safe step at a time.
//!
//! This crate is a program, and has no stable Rust API. The README leads to the manual, and
//! `docs/internals/architecture.md` describes how the program is built.

#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
mod apply;
mod base;
mod cli;
mod diagnosis;
mod gather;
#[doc(hidden)]
pub mod internal;
mod live;
mod model;
mod pipeline;
mod plan;
mod planner;
mod report;

/// Runs the program.
pub fn main() -> std::process::ExitCode {
    cli::main(pipeline::run)
}

// The unit tests share their helpers with the test programs, which know this crate by its name.
#[cfg(test)]
extern crate self as etcdplan;
#[cfg(test)]
#[path = "../tests/shared/shared.rs"]
mod shared;
