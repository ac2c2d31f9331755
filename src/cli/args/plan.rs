//! The arguments of `plan`.

use std::path::PathBuf;

use clap::Args;
use color_print::cstr;

use crate::cli::args::{HostFlags, Output, Requests};
use crate::cli::connection::Connection;

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  See what would change:
    etcdplan plan -f prod.yaml

  Review a plan in a pull request, then perform exactly that:
    etcdplan plan -f prod.yaml -o prod.plan.json
    etcdplan show prod.plan.json --format markdown
    etcdplan apply prod.plan.json

  Restart every member, the leader last:
    etcdplan plan -f prod.yaml --restart all -o restart.plan.json

  Give every member the settings of `host.env`, and see the diff first:
    etcdplan plan -f prod.yaml --sync-settings

  Get space back when the database is full:
    etcdplan plan -f prod.yaml --free-space

  Alert when a cluster no longer matches its file (exit code 2):
    etcdplan plan -f prod.yaml --detailed-exitcode"))]
pub(in crate::cli) struct Plan {
    /// Topology files, a folder of them, or `-` (stdin)
    #[arg(short, long, value_name = "FILE", required = true, num_args = 1..)]
    pub file: Vec<PathBuf>,
    /// Save the plan, to apply exactly this later
    #[arg(short, long, value_name = "PLAN")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub output: Output,
    /// Exit with 2 if there are changes
    #[arg(long)]
    pub detailed_exitcode: bool,
    /// Plan for a recorded cluster (see `observe`), offline
    #[arg(long, value_name = "FILE", conflicts_with = "bootstrap")]
    pub live: Option<PathBuf>,

    #[command(flatten)]
    pub hosts: HostFlags,
    #[command(flatten)]
    pub requests: Requests,
    #[command(flatten)]
    pub connection: Connection,
}
