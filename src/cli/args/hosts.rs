//! The flags that make a command inspect the hosts.

use clap::Args;

use crate::cli::connection::SshFlags;

#[derive(Clone, Copy, Debug, Default, Args)]
#[command(next_help_heading = "Machines")]
pub(in crate::cli) struct HostFlags {
    /// Inspect the hosts and restart members whose settings have drifted. Implied by `policy.refresh`
    #[arg(long, overrides_with_all = ["refresh", "no_refresh"])]
    pub refresh: bool,
    /// Compare against the last applied settings instead of inspecting the hosts
    #[arg(long, overrides_with_all = ["refresh", "no_refresh"])]
    pub no_refresh: bool,
    /// Also check each host and compare its etcd settings with the topology file
    #[arg(long)]
    pub check_hosts: bool,
    /// Push the topology file's settings to out-of-sync members and restart them
    #[arg(long)]
    pub sync_settings: bool,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Machines")]
pub(in crate::cli) struct HostLoginFlags {
    /// Also inspect each host over ssh
    #[arg(long, group = "over_ssh")]
    pub hosts: bool,
    #[command(flatten)]
    pub ssh: SshFlags,
}
