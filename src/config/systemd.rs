//! Reads and edits the systemd unit that runs etcd, with its drop-ins and environment files.

pub(super) mod environment;
pub(super) mod environment_file;
pub(super) mod exec_start;
pub(super) mod manager;
pub(super) mod service;
pub(super) mod shell;
pub(super) mod specifiers;
pub(super) mod unit;
pub(super) mod unit_file;
pub(super) mod words;

#[cfg(test)]
mod against_systemd;
#[cfg(test)]
pub(super) mod generated;
