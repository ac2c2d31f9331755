//! The arguments of `doctor`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueEnum};
use color_print::cstr;

use crate::base::amount::TimeSpan;
use crate::cli::args::HostLoginFlags;
use crate::cli::connection::ConnectionFlags;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("source").args(["file", "from_host"])))]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan doctor --from-host cp1
  etcdplan doctor -f prod.yaml --hosts
  etcdplan doctor -f prod.yaml --no-keys --window 35s
  etcdplan doctor -f prod.yaml --format html > doctor.html
  etcdplan doctor -f clusters --recursive --no-keys
  etcdplan doctor --backup /var/backups/prod.db

This command changes nothing, and never shows the values of keys.
Exit codes: 0 no action needed, 3 action needed, 1 no member responds"))]
pub(in crate::cli) struct DoctorArgs {
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: DoctorFormat,
    /// Show all measurements and full notes
    #[arg(short, long)]
    pub verbose: bool,
    /// How long to measure. etcd probes peer links every 30s, so use 35s to cover them all
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = whole_seconds)]
    pub window: u64,
    /// Do not download a snapshot. The report then omits the space used by each key prefix
    #[arg(long)]
    pub no_keys: bool,
    /// Show space usage for this backup without contacting a cluster
    #[arg(long, value_name = "FILE", conflicts_with_all = ["no_keys", "window", "file", "from_host", "hosts"])]
    pub backup: Option<PathBuf>,
    /// Topology files, or directories containing them
    #[arg(short, long, num_args = 1..)]
    pub file: Vec<PathBuf>,
    /// Include subdirectories; fail if two files define the same cluster
    #[arg(long, requires = "file")]
    pub recursive: bool,
    #[command(flatten)]
    pub connection: ConnectionFlags,
    #[command(flatten)]
    pub login: HostLoginFlags,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum DoctorFormat {
    Text,
    Json,
    Html,
}

fn whole_seconds(text: &str) -> Result<u64, String> {
    let TimeSpan(span) = text.parse()?;
    if span.subsec_nanos() > 0 || !(1..=3600).contains(&span.as_secs()) {
        return Err("the window must be whole seconds, from 1s to 1h".to_owned());
    }
    Ok(span.as_secs())
}
