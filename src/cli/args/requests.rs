//! The flags of `plan` and `apply` that ask for more than the file says.

use clap::Args;

use crate::model::evidence::databases::LeastFree;
use crate::planner::request::UpkeepRequest;

/// The flags that conflict with `--defragment`, `--free-space` and `--reboot`, whose plans change no member.
const NOT_WITH_UPKEEP: [&str; 6] =
    ["restart", "replace", "trust", "bootstrap", "downgrade", "destroy"];

/// The operations that flags request in addition to the file, and the overrides of the planner's refusals.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Operations")]
pub(crate) struct ChangeRequestFlags {
    /// Restart this member, or `all` of them one at a time
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub restart: Vec<String>,
    /// Reboot this member's host, or `all` hosts one at a time
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with_all = NOT_WITH_UPKEEP)]
    #[arg(conflicts_with_all = ["defragment", "if_free", "free_space"])]
    pub reboot: Vec<String>,
    /// Replace this member with a new one.
    ///
    /// The new member syncs its data from the leader.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub replace: Vec<String>,
    /// Defragment this member to shrink its database file. Use `all` for every member
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with_all = NOT_WITH_UPKEEP)]
    pub defragment: Vec<String>,
    /// Defragment only members with at least this much reclaimable space, e.g. `40%` or `500MiB`
    #[arg(long, value_name = "AMOUNT", requires = "defragment", conflicts_with = "free_space")]
    #[arg(conflicts_with_all = NOT_WITH_UPKEEP)]
    pub if_free: Option<LeastFree>,
    /// Compact, defragment, and disarm the NOSPACE alarm.
    ///
    /// This compacts the history, and defragments every member.
    #[arg(long, conflicts_with_all = NOT_WITH_UPKEEP, conflicts_with = "defragment")]
    pub free_space: bool,
    /// If members have diverged, keep this member's data
    #[arg(long, value_name = "NAME", help_heading = "Overrides")]
    pub trust: Option<String>,
    /// Allow steps during which the cluster cannot accept writes
    #[arg(long, help_heading = "Overrides")]
    pub allow_outage: bool,
    /// Create a new cluster. Fails if any host has etcd data or any endpoint responds
    #[arg(long, conflicts_with_all = ["restart", "replace", "trust"])]
    pub bootstrap: bool,
    /// Allow a downgrade by one minor version, to the version in `cluster.version`
    #[arg(long, conflicts_with = "bootstrap", help_heading = "Overrides")]
    pub downgrade: bool,
    /// Stop and disable every member. No data is deleted
    #[arg(long, conflicts_with_all = ["restart", "replace", "trust", "bootstrap", "downgrade"])]
    pub destroy: bool,
}

impl ChangeRequestFlags {
    /// Returns the maintenance that `--defragment` or `--free-space` requests, if either is given.
    pub(in crate::cli) fn upkeep(&self) -> Option<UpkeepRequest> {
        let members = match self.defragment.as_slice() {
            [] => return self.free_space.then_some(UpkeepRequest::FreeSpace),
            [all] if all == "all" => None,
            names => Some(names.iter().map(|name| name.as_str().into()).collect()),
        };
        Some(UpkeepRequest::Defragment { members, if_free: self.if_free })
    }
}
