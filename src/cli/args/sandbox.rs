//! The arguments of `sandbox`.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use clap::{Subcommand, value_parser};

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum SandboxCommand {
    /// Start a new cluster on this machine
    Up {
        /// The etcd binary: a path or a name on PATH
        #[arg(long, value_name = "PROGRAM", default_value = "etcd")]
        etcd: String,
        /// Number of members
        #[arg(long, value_name = "N", default_value = "3", value_parser = value_parser!(u8).range(1..=9))]
        members: u8,
        /// Loopback address of the first member. The remaining members use consecutive addresses
        #[arg(long, value_name = "ADDRESS")]
        first_address: Option<Ipv4Addr>,
        /// Directory to create for the members' data and the topology file
        #[arg(long, default_value = "sandbox")]
        dir: PathBuf,
        /// Cluster name
        #[arg(long, default_value = "sandbox")]
        name: String,
    },
    /// Stop all members, including any added later, and delete their data
    Down {
        /// Sandbox directory
        #[arg(long, default_value = "sandbox")]
        dir: PathBuf,
        /// Stop the members but keep the directory
        #[arg(long)]
        keep_data: bool,
    },
    /// Show the members' processes
    Status {
        /// Sandbox directory
        #[arg(long, default_value = "sandbox")]
        dir: PathBuf,
    },
}
