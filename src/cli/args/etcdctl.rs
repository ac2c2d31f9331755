//! The arguments of `etcdctl`, which runs that program against a cluster.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use color_print::cstr;

use crate::cli::connection::SshFlags;
use crate::cli::default_file;

#[derive(Debug, Args)]
#[command(override_usage = "etcdplan etcdctl [OPTIONS] -- <ARGUMENTS>...", after_help = cstr!("\
Changes of the membership, `downgrade` and `snapshot` are refused.

<bold,green>Examples:</>
  etcdplan etcdctl -- endpoint status --cluster -w table
  etcdplan etcdctl --from-host cp1 -- get /registry --prefix --keys-only"))]
pub(in crate::cli) struct EtcdctlArgs {
    /// etcdctl's command and flags
    #[arg(required = true, trailing_var_arg = true)]
    pub arguments: Vec<OsString>,
    #[arg(
        help = default_file::FLAG_HELP,
        short,
        long,
        value_name = "FILE",
        required_unless_present = "from_host",
        conflicts_with = "from_host"
    )]
    pub file: Option<PathBuf>,
    #[command(flatten)]
    pub ssh: SshFlags,
}
