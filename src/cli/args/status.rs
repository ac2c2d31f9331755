//! The arguments of `status`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::base::amount::TimeSpan;
use crate::cli::args::HostLoginFlags;
use crate::cli::connection::ConnectionFlags;

#[derive(Debug, Args)]
#[command(after_help = "\
Exit codes: 0 healthy, 3 not healthy, 1 no member responds or `--check-data` cannot compare
With `--format prometheus`, the exit code is 0 whenever metrics are printed.")]
pub(in crate::cli) struct StatusArgs {
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: StatusFormat,
    /// Also show when each certificate expires
    #[arg(short, long)]
    pub verbose: bool,
    /// Refresh at this interval until you press Ctrl-C
    #[arg(long, value_name = "INTERVAL", value_parser = interval)]
    #[arg(num_args = 0..=1, default_missing_value = "2s", conflicts_with = "hosts")]
    pub watch: Option<TimeSpan>,
    /// Compare hashes of the members' data. Each member pauses to compute its hash
    #[arg(long, conflicts_with = "watch")]
    pub check_data: bool,
    /// Topology files or directories containing them. With multiple clusters, prints one line each
    #[arg(short, long, num_args = 1.., conflicts_with = "from_host")]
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
pub(in crate::cli) enum StatusFormat {
    Text,
    Json,
    Prometheus,
}

fn interval(text: &str) -> Result<TimeSpan, String> {
    let span: TimeSpan = text.parse()?;
    if span.0 < Duration::from_millis(100) {
        return Err("the interval must be at least 100ms".to_owned());
    }
    Ok(span)
}
