//! Reads and edits the systemd unit that runs etcd, with its drop-ins and environment files.

pub(super) mod container;
mod environment;
pub(super) mod environment_file;
mod exec_start;
pub(super) mod hardening;
pub(super) mod manager;
mod script;
pub(super) mod service;
mod shell;
mod specifiers;
mod unit;
mod unit_file;
mod words;

#[cfg(test)]
mod against_systemd;
#[cfg(test)]
pub(super) mod generated_units;
