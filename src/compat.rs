//! What only earlier releases need: their file formats, and their functions and paths in the library.
//!
//! A function here is a thin front of the engine, and never a copy of it. New work does not call these.

pub(crate) mod format1;
mod host_check;
mod hosts_and_disks;
pub(crate) mod job;
pub(crate) mod paths;
pub(crate) mod planning;
pub(crate) mod reporting;
pub(crate) mod running;
