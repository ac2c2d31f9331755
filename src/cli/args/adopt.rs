//! The arguments of `adopt`, which writes a topology file for a live cluster.

use std::path::PathBuf;

use clap::Args;
use color_print::cstr;

use crate::cli::args::HostLoginFlags;
use crate::cli::connection::ConnectionFlags;

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan adopt --from-host cp1 --name prod -o prod.yaml
  etcdplan adopt --endpoints https://192.0.2.11:2379 --name prod > prod.yaml
  etcdplan adopt --endpoints https://192.0.2.11:2379 --hosts --ssh-user ops -o prod.yaml"))]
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
