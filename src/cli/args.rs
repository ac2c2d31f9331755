//! Every command, with the help that it prints. Those with many flags have a file in `args/`.

mod adopt;
mod apply;
mod backup;
mod doctor;
mod etcdctl;
mod hosts;
mod init;
mod issue;
mod observe;
mod output;
mod plan;
mod recovery;
mod requests;
mod sandbox;
mod short_help;
mod status;

use std::path::PathBuf;

use clap::builder::Styles;
use clap::builder::styling::AnsiColor;
use clap::{ArgAction, Args, ColorChoice, Parser, Subcommand, ValueEnum};
use color_print::cstr;

use crate::cli::default_file;

pub(super) use adopt::AdoptArgs;
pub(crate) use apply::ApplyArgs;
pub(super) use apply::{ChangeIds, LockMode};
pub(super) use backup::{BackupArgs, BackupCommand, VerifyArgs};
pub(super) use doctor::{DoctorArgs, DoctorFormat};
pub(super) use etcdctl::EtcdctlArgs;
pub(super) use hosts::{HostFlags, HostLoginFlags};
pub(super) use init::{InitArgs, address};
pub(super) use issue::IssueArgs;
pub(crate) use observe::ObserveArgs;
pub(crate) use output::PlanOutputFormat;
pub(super) use output::{OutputFile, OutputFlags};
pub(crate) use plan::PlanArgs;
pub(super) use recovery::{DataDirArgs, RecoverArgs, RecoveryFlags, SalvageArgs};
pub(super) use requests::ChangeRequestFlags;
pub(super) use sandbox::SandboxCommand;
pub(super) use status::{StatusArgs, StatusFormat};

/// What `etcdplan --help` prints. It fits a terminal of 80 by 24.
const OVERVIEW: &str = cstr!(
    "\
Terraform's plan and apply for etcd clusters, one safe step at a time.

<bold,green>Start</>   <cyan>etcdplan init NAME ADDRESS...</>, then <cyan>etcdplan apply --bootstrap</>
        or <cyan>etcdplan adopt --from-host HOST -o etcdplan.yaml</>, then edit and <cyan>apply</>
<bold,green>Jobs</>    <cyan>apply --restart all</>, <cyan>--defragment all</>, <cyan>--replace NAME</>, <cyan>--backup FILE</>
<bold,green>Set up</>  <cyan>init</>      Write the topology file and the CA for a new cluster
        <cyan>adopt</>     Write a topology file from a live cluster
<bold,green>Change</>  <cyan>plan</>      Show the steps to make the cluster match the topology file
        <cyan>apply</>     Apply a plan, one step at a time
        <cyan>show</>      Show a saved plan, or list and view previous runs
        <cyan>validate</>  Check topology files without contacting a cluster
<bold,green>Check</>   <cyan>status</>    Show the members, their health, and how many voters can fail
        <cyan>doctor</>    Find out why a cluster is down, slow or running out of space
        <cyan>observe</>   Record the cluster state for use with `plan --live`
<bold,green>Use</>     <cyan>issue</>     Issue a client certificate for an application
        <cyan>etcdctl</>   Run etcdctl against the cluster
<bold,green>Rescue</>  <cyan>backup</>    Save a verified copy of the database
        <cyan>recover</>   Plan the recovery of a cluster that lost quorum
        <cyan>inspect</>   Show the IDs and last log index stored in a data directory
        <cyan>salvage</>   Rebuild the database from a data directory, replaying its WAL
<bold,green>Learn</>   <cyan>sandbox</>   Run a local etcd cluster to practice on
        <cyan>explain</>   Explain an error or warning code, such as E0310
<cyan>etcdplan COMMAND --help</> has the options. Also: completions, man, schema
"
);

/// The colours of the help output, which match those of cargo and uv.
const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Green.on_default().bold())
    .usage(AnsiColor::Green.on_default().bold())
    .literal(AnsiColor::Cyan.on_default())
    .placeholder(AnsiColor::Cyan.on_default());

/// Plans and applies etcd membership changes, one safe step at a time
#[derive(Debug, Parser)]
#[command(name = "etcdplan", version, override_help = OVERVIEW, styles = STYLES)]
#[command(max_term_width = 100, disable_help_subcommand = true)]
#[command(propagate_version = true, disable_version_flag = true)]
#[command(mut_subcommands = |command| short_help::shorten(default_file::with_argument(command)))]
pub(super) struct Cli {
    /// Print only results and errors
    #[arg(short, long, global = true, hide_short_help = true)]
    pub(super) quiet: bool,
    /// When to use color
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        default_value = "auto",
        hide_short_help = true
    )]
    pub(super) color: ColorChoice,
    // Every command accepts the next two flags. Commands that use them define them again, to show them in their help.
    /// Explain each step in detail
    #[arg(short, long, global = true, hide = true)]
    verbose: bool,
    /// Never prompt for input
    #[arg(long, global = true, hide = true)]
    pub no_input: bool,
    /// Print the version
    #[arg(short = 'V', long, global = true, hide = true, action = ArgAction::Version)]
    version: Option<bool>,
    #[command(subcommand)]
    pub(super) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum CliCommand {
    /// Write the topology file and the CA for a new cluster
    Init(InitArgs),
    /// Show the steps to make the cluster match the topology file
    Plan(PlanArgs),
    /// Apply a plan, one step at a time
    Apply(ApplyArgs),
    /// Show a saved plan, or list and view previous runs
    Show(ShowArgs),
    /// Check topology files without contacting a cluster
    Validate(ValidateArgs),
    /// Show the members, their health, and how many voters can fail
    Status(StatusArgs),
    /// Find out why a cluster is down, slow or running out of space
    Doctor(DoctorArgs),
    /// Record the cluster state for use with `plan --live`
    Observe(ObserveArgs),
    /// Write a topology file from a live cluster
    Adopt(AdoptArgs),
    /// Issue a client certificate for an application
    Issue(IssueArgs),
    /// Run etcdctl against the cluster
    Etcdctl(EtcdctlArgs),
    /// Save a verified copy of the database
    Backup(BackupArgs),
    /// Plan the recovery of a cluster that lost quorum
    Recover(RecoverArgs),
    /// Show the IDs and last log index stored in a data directory
    Inspect(DataDirArgs),
    /// Rebuild the database from a data directory, replaying its WAL
    Salvage(SalvageArgs),
    /// Run a local etcd cluster to practice on
    #[command(subcommand)]
    Sandbox(SandboxCommand),
    /// Explain an error or warning code, such as E0310
    Explain {
        /// Codes to explain. If omitted, all codes are listed
        #[arg(value_name = "CODE")]
        codes: Vec<String>,
        /// Output format
        #[arg(long, default_value = "text")]
        format: TextOrJson,
    },
    /// Decide and write for a job of the action
    #[command(hide = true, subcommand)]
    Ci(CiCommand),
    /// Print a JSON Schema, for editors and other programs
    #[command(hide = true)]
    Schema { name: SchemaName },
    /// Print a completion script for a shell
    #[command(hide = true, after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan completions bash > /etc/bash_completion.d/etcdplan
  etcdplan completions fish > ~/.config/fish/completions/etcdplan.fish"))]
    Completions { shell: clap_complete::Shell },
    /// Write the manual pages, for packages
    #[command(hide = true)]
    Man {
        /// Directory to write all pages to. If omitted, the main page is printed
        dir: Option<PathBuf>,
    },
}

/// The jobs of the action, which is the only caller.
#[derive(Debug, Subcommand)]
pub(crate) enum CiCommand {
    /// Plan a pull request, and write its comment
    Plan(PlanArgs),
    /// Roll out a merged pull request
    Apply(ApplyArgs),
    /// Apply a change that was started by hand
    Manual(ApplyArgs),
    /// Record the clusters for the plans of pull requests
    Record(ObserveArgs),
    /// Check that the clusters have an order, before the drift job plans them
    Order(PlanArgs),
}

impl CliCommand {
    /// Whether the command starts by waiting for etcd or the hosts. `status --watch` has its own display, so it is
    /// excluded.
    pub(super) const fn reads_cluster(&self) -> bool {
        use CliCommand::{Adopt, Apply, Backup, Ci, Doctor, Observe, Plan, Recover};
        matches!(
            self,
            Plan(_)
                | Apply(_)
                | Doctor(_)
                | Observe(_)
                | Adopt(_)
                | Backup(_)
                | Recover(_)
                | Ci(_)
                | Self::Status(StatusArgs { watch: None, .. })
        )
    }

    /// Whether the command prints its errors as JSON. `plan` and `show` print them as text in every format.
    pub(super) fn fails_in_json(&self) -> bool {
        match self {
            Self::Status(args) => args.format == StatusFormat::Json,
            Self::Doctor(args) => args.format == DoctorFormat::Json,
            Self::Backup(args) => args.format == TextOrJson::Json,
            Self::Explain { format, .. } => *format == TextOrJson::Json,
            Self::Recover(args) => args.output.format == PlanOutputFormat::Json,
            _ => false,
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    /// Saved plan, journal, or ID of an applied plan. If omitted, lists your runs on this machine
    pub(super) plan: Option<PathBuf>,
    #[command(flatten)]
    pub(super) output: OutputFlags,
}

#[derive(Debug, Args)]
pub(super) struct ValidateArgs {
    /// Topology files, directories containing them, or `-` for standard input
    #[arg(required_unless_present = "file", value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
    /// Same as the positional arguments
    #[arg(short, long, num_args = 1..)]
    pub(super) file: Vec<PathBuf>,
    /// Include subdirectories; fail if two files define the same cluster
    #[arg(long)]
    pub(super) recursive: bool,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(super) format: ValidateFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ValidateFormat {
    Text,
    Json,
    Github,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TextOrJson {
    Text,
    Json,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum SchemaName {
    Topology,
    Plan,
    Observation,
    // The output of `apply --format json`.
    Result,
}
