//! The arguments of `plan`.

use std::path::PathBuf;

use clap::Args;
use color_print::cstr;

use crate::cli::args::{ChangeRequestFlags, HostFlags, OutputFlags};
use crate::cli::connection::ConnectionFlags;

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  See what would change:
    etcdplan plan -f prod.yaml

  Review a plan in a pull request, then apply exactly that plan:
    etcdplan plan -f prod.yaml -o prod.plan.json
    etcdplan show prod.plan.json --format markdown
    etcdplan apply prod.plan.json

  Restart every member, the leader last:
    etcdplan plan -f prod.yaml --restart all -o restart.plan.json

  Check that every host would come back from a reboot:
    etcdplan plan -f prod.yaml --reboot all --refresh

  Plan without reading the hosts:
    etcdplan plan -f prod.yaml --no-refresh

  Free space when the database is full:
    etcdplan plan -f prod.yaml --free-space

  Plan the clusters that a branch changes:
    git diff --name-only --relative --no-renames -z main... > changed
    etcdplan plan -f clusters --recursive --changed changed

  Alert when a cluster no longer matches its file (exit code 2):
    etcdplan plan -f prod.yaml --detailed-exitcode"))]
pub(crate) struct PlanArgs {
    /// Topology files, or directories containing them.
    ///
    /// Use `-` for standard input.
    #[arg(short, long, value_name = "FILE", required = true, num_args = 1..)]
    pub file: Vec<PathBuf>,
    /// Include subdirectories; fail if two files define the same cluster
    #[arg(long)]
    pub recursive: bool,
    /// Plan only clusters affected by the paths in LIST (`-` for standard input)
    #[arg(long, value_name = "LIST")]
    pub changed: Option<PathBuf>,
    /// Save the plan to this file or directory.
    ///
    /// `apply PLAN` then runs exactly these steps.
    #[arg(short, long, value_name = "PLAN")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub output: OutputFlags,
    /// Exit with code 2 if there are pending changes.
    ///
    /// Changes left by an unfinished apply count too.
    #[arg(long)]
    pub detailed_exitcode: bool,
    /// Plan from a recording made by `observe` instead of contacting the cluster
    #[arg(long, value_name = "FILE", conflicts_with = "bootstrap")]
    pub live: Option<PathBuf>,

    #[command(flatten)]
    pub hosts: HostFlags,
    #[command(flatten)]
    pub requests: ChangeRequestFlags,
    #[command(flatten)]
    pub connection: ConnectionFlags,
}
