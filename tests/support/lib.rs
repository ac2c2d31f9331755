//! What tests and benchmarks share: real etcd servers on loopback addresses, machines with systemd, and clients that write.
//!
//! ```no_run
//! for program in support::Program::all() {
//!     let mut servers = support::Servers::start(&program, 3, None, &[]);
//!     servers.kill(2);
//!     println!("{} {}", servers.client_url(1), servers.etcdctl(&["member", "list"]));
//! }
//! ```

#![expect(clippy::disallowed_methods, reason = "real servers need a real clock")]

pub mod advice;
pub mod bed;
mod certificates;
mod commands;
mod network;
mod openssl;
mod program;
mod relay;
mod servers;
mod skips;
mod slow_link;
pub mod writers;

pub use certificates::Tls;
pub use commands::assert_succeeds;
pub use network::Network;
pub use openssl::{Order, Pki};
pub use program::Program;
pub use relay::{Fault, Relay, Request};
pub use servers::{PASSWORD, Servers};
pub use skips::{has_tool, report_skipped};

const FIRST_WITH_ONLY_NEW_SHAPES: &str = "60abddbd";

/// This release, and all later ones that have a full set of samples.
pub fn releases_since(first: &str) -> impl Iterator<Item = &'static str> {
    let all = include_str!("../released/list").lines();
    let position = all.clone().position(|release| release == first).unwrap();
    all.skip(position).take_while(|release| *release != FIRST_WITH_ONLY_NEW_SHAPES)
}
