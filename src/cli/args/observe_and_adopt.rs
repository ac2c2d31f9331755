//! The arguments of `observe` and `adopt`, which save a live cluster's state to a file.

use std::path::PathBuf;

use clap::Args;
use color_print::cstr;

use crate::cli::args::HostLoginFlags;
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

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan adopt --from-host cp1 --name prod -o prod.yaml
  etcdplan adopt --endpoints https://10.0.4.11:2379 --name prod > prod.yaml
  etcdplan adopt --endpoints https://10.0.4.11:2379 --hosts --ssh-user ops -o prod.yaml"))]
pub(in crate::cli) struct AdoptArgs {
    /// Cluster name. Default: the name that an earlier apply recorded
    #[arg(long)]
    pub name: Option<String>,
    /// Write the topology to this new file instead of standard output
    #[arg(short, long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// Overwrite the output file if it exists
    #[arg(long, requires = "out")]
    pub force: bool,
    /// Use a recording made by `observe` instead of contacting the cluster
    #[arg(long, value_name = "FILE", conflicts_with = "from_host")]
    pub live: Option<PathBuf>,
    #[command(flatten)]
    pub login: HostLoginFlags,
    #[command(flatten)]
    pub connection: ConnectionFlags,
}
