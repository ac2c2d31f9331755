//! The arguments of `apply`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueEnum};
use color_print::cstr;

use crate::base::amount::TimeSpan;
use crate::cli::args::{ChangeRequestFlags, HostFlags, TextOrJson, recovery};
use crate::cli::connection::ConnectionFlags;
use crate::model::record::reviewed_scope::CHANGE_ID_LENGTH;

/// The arguments that conflict with the flags of a recovery, which is planned from one file and always reads the hosts.
const NOT_WITH_RECOVERY: [&str; 14] = [
    "plan",
    "recursive",
    "refresh",
    "no_refresh",
    "restart",
    "reboot",
    "replace",
    "defragment",
    "if_free",
    "free_space",
    "trust",
    "bootstrap",
    "downgrade",
    "destroy",
];

#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("what").required(true)))]
#[command(mut_args = |arg| match arg.get_id().as_str() {
    "lost" | "disk" | "backup" | "foreign_backup" | "in_place" => arg.conflicts_with_all(NOT_WITH_RECOVERY),
    "etcdutl" => arg.conflicts_with_all(NOT_WITH_RECOVERY).requires("backup"),
    _ => arg,
})]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan apply prod.plan.json              apply a saved plan
  etcdplan apply -f prod.yaml                create a plan, confirm it, and apply it
  etcdplan apply -f prod.yaml --until 3      stop after the third step
  etcdplan apply -f staging -f prod          apply two directories, one cluster at a time
  etcdplan apply -f prod.yaml --lost infra1 --lost infra2    recover from a lost quorum

With several clusters, the run stops at the first one that is not healthy.
Ctrl-C stops after the current step. Run the same command again to continue.
Exit codes: 0 done, 1 error, 3 refused, 4 stale or unexpected plan, 5 stopped before the end"))]
pub(crate) struct ApplyArgs {
    /// Saved plan to apply, as written by `plan -o`
    #[arg(group = "what", conflicts_with_all = ["restart", "replace", "trust", "allow_outage"])]
    #[arg(conflicts_with_all = ["bootstrap", "defragment", "free_space"])]
    #[arg(conflicts_with_all = ["if_free", "downgrade", "destroy", "reboot", "refresh"])]
    pub plan: Option<PathBuf>,
    /// Topology files or directories to plan and apply.
    ///
    /// Several clusters are applied in order, one at a time.
    #[arg(short, long, value_name = "FILE", group = "what", num_args = 1..)]
    pub file: Vec<PathBuf>,
    /// Include subdirectories; fail if two files define the same cluster
    #[arg(long, conflicts_with = "plan")]
    pub recursive: bool,
    /// Apply only if the change matches this ID (the reviewed plan's `changeID`). Otherwise, exit with code 4. For
    /// multiple clusters, pass one ID per cluster
    #[arg(long, value_name = "ID", value_parser = change_ids, conflicts_with = "no_verify")]
    pub expect: Vec<ChangeIds>,
    /// Explain each step in detail
    #[arg(short, long)]
    pub verbose: bool,
    /// Output format. With `json`, one result per cluster is printed at the end, and all text goes to standard error
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: TextOrJson,
    /// Skip the confirmation prompt. Does not imply `--allow-outage`
    #[arg(long, alias = "auto-approve")]
    pub yes: bool,
    /// Pass the cluster name to confirm `--destroy` non-interactively
    #[arg(long, value_name = "NAME")]
    pub confirm_destroy: Option<String>,
    /// Never prompt for input. Fails unless `--yes` is also given
    #[arg(long, env = "ETCDPLAN_NO_INPUT", hide_env_values = true)]
    #[arg(value_parser = clap::builder::FalseyValueParser::new())]
    pub no_input: bool,
    /// Stop after the step with this number, for example 3
    #[arg(long, value_name = "STEP", value_parser = step_number)]
    pub until: Option<usize>,
    /// Ask for confirmation before each step. Requires a terminal
    #[arg(long)]
    pub pause: bool,
    /// Time limit for each step. Overrides the limit in the topology file
    #[arg(long, value_name = "10m")]
    pub step_timeout: Option<TimeSpan>,
    /// Time limit for the whole run
    #[arg(long, value_name = "1h")]
    pub timeout: Option<TimeSpan>,
    /// Lock that prevents concurrent applies
    #[arg(long, default_value = "etcd")]
    pub lock: LockMode,
    /// How long to wait for another apply to finish
    #[arg(long, value_name = "30s", default_value = "30s")]
    pub lock_timeout: TimeSpan,

    #[command(flatten)]
    pub hosts: HostFlags,
    #[command(flatten)]
    pub requests: ChangeRequestFlags,
    /// Skip the check that all members have the same data
    #[arg(long, help_heading = "Overrides")]
    pub no_verify: bool,
    #[command(flatten)]
    pub recovery: recovery::RecoveryFlags,
    /// Confirm non-interactively that this member is permanently lost. For a saved plan, its name also works
    #[arg(long, value_name = "ID", help_heading = "Recovery")]
    pub confirm_lost: Vec<String>,
    #[command(flatten)]
    pub host_program: recovery::HostProgramFlag,
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

impl ApplyArgs {
    pub(in crate::cli) fn expected_ids(&self) -> impl Iterator<Item = &String> {
        self.expect.iter().flat_map(|ids| &ids.0)
    }
}

/// The change ids in one value of `--expect`.
#[derive(Clone, Debug)]
pub(crate) struct ChangeIds(pub Vec<String>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LockMode {
    Etcd,
    None,
}

/// Parses a step number, which starts at 1.
fn step_number(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|number| *number > 0).ok_or("expected a number like 3".to_owned())
}

/// Parses change ids that are separated by commas or whitespace.
///
/// An empty list is rejected, so that an unset variable in a script cannot disable the check. So is a plan id, which is
/// easily mistaken for a change id.
fn change_ids(text: &str) -> Result<ChangeIds, String> {
    let ids = text
        .split([',', ' ', '\t', '\r', '\n'])
        .filter(|id| !id.is_empty())
        .map(str::to_ascii_lowercase);
    let ids: Vec<_> = ids.collect();

    let is_id =
        |id: &String| id.len() == CHANGE_ID_LENGTH && id.chars().all(|it| it.is_ascii_hexdigit());
    if !ids.is_empty() && ids.iter().all(is_id) {
        return Ok(ChangeIds(ids));
    }
    Err(format!("expected the {CHANGE_ID_LENGTH} hex digits of the `changeID` of a plan"))
}
