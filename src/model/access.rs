//! Who can connect to a member. This is pure, and `against_etcd.rs` compares it with the handshakes of real servers.
//!
//! ```text
//! settings and files -> a Port for clients, and one for peers -> accepts(certificate, time)
//!                                                             -> gained(before, after)
//! ```
//!
//! etcd reads its certificate at each handshake, and its CA file only at its start. So a port is built either from the
//! files on the disk, or from what the process has loaded.

#[cfg(test)]
mod against_etcd;
pub(crate) mod callers;
pub(crate) mod chain;
pub(crate) mod clients;
#[cfg(test)]
pub(crate) mod fixture;
pub(crate) mod listeners;
pub(crate) mod port;
mod restrictions;
