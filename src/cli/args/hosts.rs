//! The flags that make a command look at the machines.

use clap::Args;

use crate::cli::connection::SshFlags;

#[derive(Clone, Copy, Debug, Default, Args)]
#[command(next_help_heading = "Machines")]
pub(in crate::cli) struct HostFlags {
    /// Read the hosts, and restart members whose settings have drifted. Default with `policy.refresh`
    #[arg(long, overrides_with_all = ["refresh", "no_refresh"])]
    pub refresh: bool,
    /// Compare the file with the settings that the cluster has recorded, and not with the hosts
    #[arg(long, overrides_with_all = ["refresh", "no_refresh"])]
    pub no_refresh: bool,
    /// Also check the members' machines, and compare their etcd settings with the topology file
    #[arg(long)]
    pub check_hosts: bool,
    /// Write the settings of the topology file to members that differ, and restart those members
    #[arg(long)]
    pub sync_settings: bool,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Machines")]
pub(in crate::cli) struct Login {
    /// Also inspect the members' machines over ssh
    #[arg(long, group = "over_ssh")]
    pub hosts: bool,
    #[command(flatten)]
    pub ssh: SshFlags,
}
