//! The flags of `plan` and `apply` that ask for more than the file says.

use clap::Args;

use crate::evidence::databases::LeastFree;
use crate::plan::request::UpkeepRequest;

/// A plan of upkeep changes no member.
const NOT_WITH_UPKEEP: [&str; 7] =
    ["restart", "replace", "trust", "bootstrap", "sync_settings", "downgrade", "destroy"];

/// Changes requested by flags, in addition to those in the file.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "More changes")]
pub(in crate::cli) struct Requests {
    /// Restart this member, or `all`
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub restart: Vec<String>,
    /// Replace this member by a new, empty one
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub replace: Vec<String>,
    /// Shrink the database file of this member, or of `all`
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with_all = NOT_WITH_UPKEEP)]
    pub defragment: Vec<String>,
    /// Skip members with less to free: `40%` of the file, or `500MiB`
    #[arg(long, value_name = "AMOUNT", requires = "defragment", conflicts_with = "free_space")]
    #[arg(conflicts_with_all = NOT_WITH_UPKEEP)]
    pub if_free: Option<LeastFree>,
    /// Compact, defragment all members, and end the NOSPACE alarm
    #[arg(long, conflicts_with_all = NOT_WITH_UPKEEP, conflicts_with = "defragment")]
    pub free_space: bool,
    /// If members hold different data: keep this member's
    #[arg(long, value_name = "NAME")]
    pub trust: Option<String>,
    /// Allow steps that stop writes (no voter to spare)
    #[arg(long)]
    pub allow_outage: bool,
    /// Create the cluster, if all hosts are empty and nothing answers
    #[arg(long, conflicts_with_all = ["restart", "replace", "trust"])]
    pub bootstrap: bool,
    /// Let `cluster.version` take the cluster back by one minor version
    #[arg(long, conflicts_with = "bootstrap")]
    pub downgrade: bool,
    /// Stop and disable every member. No data is deleted
    #[arg(long, conflicts_with_all = ["restart", "replace", "trust", "bootstrap", "sync_settings", "downgrade"])]
    pub destroy: bool,
}

impl Requests {
    /// What `--defragment` or `--free-space` asks for.
    pub(in crate::cli) fn upkeep(&self) -> Option<UpkeepRequest> {
        let members = match self.defragment.as_slice() {
            [] => return self.free_space.then_some(UpkeepRequest::FreeSpace),
            [all] if all == "all" => None,
            names => Some(names.iter().map(|name| name.as_str().into()).collect()),
        };
        Some(UpkeepRequest::Defragment { members, if_free: self.if_free })
    }
}
