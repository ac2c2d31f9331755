//! The arguments of `observe`, which records the state of live clusters.

use std::path::PathBuf;

use clap::Args;
use color_print::cstr;

use crate::cli::connection::ConnectionFlags;

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  Record one cluster, and plan from that anywhere:
    etcdplan observe -f prod.yaml --hosts > live.json
    etcdplan plan -f prod.yaml --live live.json

  The same for a fleet, with one line for each cluster:
    etcdplan observe -f clusters --recursive --hosts > live.jsonl
    etcdplan plan -f clusters --recursive --live live.jsonl"))]
pub(crate) struct ObserveArgs {
    /// Topology files, or directories containing them
    #[arg(short, long, value_name = "FILE", num_args = 1..)]
    pub file: Vec<PathBuf>,
    /// Include subdirectories
    #[arg(long, requires = "file")]
    pub recursive: bool,
    /// Also record each host's state and etcd settings. Secrets are omitted
    #[arg(long, requires = "file", help_heading = "Hosts")]
    pub hosts: bool,
    /// Also compare hashes of the members' data, as `plan --replace` does
    #[arg(long)]
    pub check_data: bool,
    #[command(flatten)]
    pub connection: ConnectionFlags,
}
