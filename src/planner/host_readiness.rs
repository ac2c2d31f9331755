//! Judges a plan by the facts of its hosts: will each start work, and what may a run write or delete there.
//!
//! `verdict.rs` is the entry. Nothing here does I/O, so a recording gives the same result as the hosts.

pub(crate) mod delete_or_rename_data;
pub(crate) mod departed_keys;
pub(crate) mod kubespray;
pub(crate) mod preflight;
pub(crate) mod provisioning;
pub(crate) mod settings_to_write;
pub(crate) mod start_obstacles;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod tls_files;
mod unit_for_new_host;
pub(crate) mod verdict;
