//! The arguments of `backup`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, value_parser};
use color_print::cstr;

use crate::base::amount::TimeSpan;
use crate::cli::args::TextOrJson;
use crate::cli::connection::ConnectionFlags;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan backup -f prod.yaml --out /var/backups --keep 14
  etcdplan backup -f clusters --recursive --out /var/backups --keep 14
  etcdplan backup -f prod.yaml - | gzip > prod.db.gz
  etcdplan backup verify /var/backups --max-age 26h
  etcdplan backup verify --restore /var/backups/newest.db"))]
pub(in crate::cli) struct BackupArgs {
    #[command(subcommand)]
    pub command: Option<BackupCommand>,
    /// Like `--out`, but print only the new file's name. Use `-` to write the backup to standard output
    #[arg(conflicts_with = "out")]
    pub dir: Option<PathBuf>,
    /// Directory for the backup [default: `policy.backupDir`, or the current directory]
    #[arg(short, long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Keep this cluster's newest N backups in the directory and delete older ones
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    pub keep: Option<u16>,
    /// Back up from this member, for example if members have diverged
    #[arg(long, value_name = "NAME")]
    pub trust: Option<String>,
    /// The etcdutl binary used to check that the backup is readable
    #[arg(long, global = true, value_name = "PROGRAM")]
    pub etcdutl: Option<PathBuf>,
    /// Output format
    #[arg(long, global = true, value_name = "FORMAT", default_value = "text")]
    pub format: TextOrJson,
    // Each `-f` takes one value, because the backup directory may follow it.
    /// Topology file, or a directory containing them. Repeat the flag to name more
    #[arg(short, long)]
    pub file: Vec<PathBuf>,
    /// Include subdirectories; fail if two files define the same cluster
    #[arg(long, requires = "file")]
    pub recursive: bool,
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

impl BackupArgs {
    /// The directory that the command line names in either form, or `-` for standard output.
    pub(in crate::cli) fn destination(&self) -> Option<&Path> {
        self.dir.as_deref().or(self.out.as_deref())
    }
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum BackupCommand {
    /// Verify backup integrity
    Verify(VerifyArgs),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct VerifyArgs {
    /// Backup files or directories. For a directory, checks each cluster's newest backup
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Fail if a backup is older than this
    #[arg(long, value_name = "26h")]
    pub max_age: Option<TimeSpan>,
    /// Also write the results to this file for the node exporter's textfile collector
    #[arg(long, value_name = "FILE")]
    pub metrics: Option<PathBuf>,
    /// Also restore each backup into a temporary local etcd instance and read its keys
    #[arg(long)]
    pub restore: bool,
    /// The etcd binary for `--restore` [default: etcd on PATH]
    #[arg(long, value_name = "PROGRAM", requires = "restore")]
    pub etcd: Option<PathBuf>,
}
