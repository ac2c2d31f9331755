//! The flags that make a command inspect the hosts.

use clap::Args;

use crate::cli::connection::SshFlags;

#[derive(Clone, Copy, Debug, Default, Args)]
#[command(next_help_heading = "Hosts")]
pub(crate) struct HostFlags {
    /// Read the hosts, and correct settings that have drifted.
    ///
    /// Members whose settings differ from the file are restarted. This is the default with the `ssh` driver.
    /// Other drivers cannot read settings, and only check the hosts as `apply` would.
    #[arg(long, overrides_with_all = ["refresh", "no_refresh"])]
    pub refresh: bool,
    /// Compare with the last applied settings, not the hosts.
    ///
    /// An edit of the file still restarts members, and `apply` still checks the hosts that it changes.
    #[arg(long, overrides_with_all = ["refresh", "no_refresh"])]
    pub no_refresh: bool,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Hosts")]
pub(in crate::cli) struct HostLoginFlags {
    /// Also read each host over ssh
    #[arg(long, group = "over_ssh")]
    pub hosts: bool,
    #[command(flatten)]
    pub ssh: SshFlags,
}
