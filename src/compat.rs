//! Compatibility with earlier releases: their file formats, and their library functions and module paths.
//!
//! Each function here is a thin wrapper around the engine, never a copy of it. New code does not call these functions.

pub(crate) mod format1;
mod host_check;
mod hosts_and_disks;
pub(crate) mod job;
pub(crate) mod paths;
pub(crate) mod planning;
pub(crate) mod reporting;
pub(crate) mod running;
