//! The arguments of `doctor`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use color_print::cstr;

use crate::base::amount::TimeSpan;
use crate::cli::args::Cluster;

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan doctor -f prod.yaml
  etcdplan doctor -f prod.yaml --no-keys --window 35s
  etcdplan doctor -f prod.yaml --format html > doctor.html
  etcdplan doctor --backup /var/backups/prod.db

It changes nothing, and shows no value of any key.
Exit codes: 0 nothing needs action, 3 something does, 1 no answer"))]
pub(in crate::cli) struct Doctor {
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: DoctorFormat,
    /// List more prefixes and keys
    #[arg(short, long)]
    pub verbose: bool,
    /// How long to watch the members; etcd probes its links every 30s
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = whole_seconds)]
    pub window: u64,
    /// Read no snapshot, and so show no space by prefix
    #[arg(long)]
    pub no_keys: bool,
    /// Show what fills this backup, offline
    #[arg(long, value_name = "FILE", conflicts_with_all = ["no_keys", "window", "file"])]
    pub backup: Option<PathBuf>,
    #[command(flatten)]
    pub cluster: Cluster,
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
