//! Every command and flag, with the help that it prints.

mod backup;
mod hosts;
mod output;
mod recovery;
mod sandbox;
mod status;

use std::path::PathBuf;

use clap::builder::Styles;
use clap::builder::styling::AnsiColor;
use clap::parser::ValueSource;
use clap::{
    ArgAction, ArgGroup, Args, ColorChoice, CommandFactory as _, Parser, Subcommand, ValueEnum,
};
use color_print::cstr;

use crate::amount::TimeSpan;
use crate::cli::connection::Connection;
use crate::plan::upkeep;

pub(super) use backup::{Backup, BackupCommand};
pub(super) use hosts::{HostFlags, Login};
pub(super) use output::{Format, Output, OutputFile};
pub(super) use recovery::{DataDir, Recover, Salvage};
pub(super) use sandbox::Sandbox;
pub(super) use status::{Status, StatusFormat};

/// What `etcdplan --help` prints. It fits a terminal of 80 by 24.
const OVERVIEW: &str = cstr!(
    "\
Terraform's plan and apply for the members of an etcd cluster. A file lists the
members you want; etcdplan gets there one safe step at a time.

<bold,green>Start here</>
  <cyan>etcdplan adopt --endpoints URL > prod.yaml</>   save your cluster as a file
  <cyan>etcdplan plan -f prod.yaml</>                   edit the file, then see the steps
  <cyan>etcdplan apply -f prod.yaml</>                  perform them; it asks first

<bold,green>Change</>  <cyan>plan</>      Show the steps from the live cluster to the file
        <cyan>apply</>     Perform a plan, one step at a time
        <cyan>show</>      Show a saved plan, or what an earlier run did
        <cyan>validate</>  Check topology files, offline
<bold,green>Look</>    <cyan>status</>    Show members, health, and how many more may fail
        <cyan>observe</>   Record the live cluster, for `plan --live`
        <cyan>adopt</>     Write a topology file from a live cluster
<bold,green>Rescue</>  <cyan>backup</>    Save a verified copy of the database
        <cyan>recover</>   Plan the recovery of a cluster that lost quorum
        <cyan>inspect</>   Show a data directory's member, cluster and last log index
        <cyan>salvage</>   Rebuild the database from a data directory, replaying its WAL
<bold,green>Learn</>   <cyan>sandbox</>   Run a local etcd cluster to practise on
        <cyan>explain</>   Explain a code such as E0310

<cyan>etcdplan COMMAND --help</> has options and examples. Also: completions, schema
"
);

/// The colours of cargo and uv.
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
pub(super) struct Cli {
    /// Print only the result, and errors
    #[arg(short, long, global = true)]
    pub(super) quiet: bool,
    /// When to use colours
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(super) color: ColorChoice,
    // Every command accepts the next two. Those that explain or ask define them again, and show them.
    /// Explain every step
    #[arg(short, long, global = true, hide = true)]
    verbose: bool,
    /// Never ask
    #[arg(long, global = true, hide = true)]
    no_input: bool,
    /// Print the version
    #[arg(short = 'V', long, global = true, hide = true, action = ArgAction::Version)]
    version: Option<bool>,
    #[command(subcommand)]
    pub(super) command: Command,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Show the steps from the live cluster to the file
    Plan(Plan),
    /// Perform a plan, one step at a time
    Apply(Apply),
    /// Show a saved plan, or what an earlier run did
    Show(Show),
    /// Check topology files, offline
    Validate(Validate),
    /// Show members, health, and how many more may fail
    Status(Status),
    /// Record the live cluster, for `plan --live`
    Observe(Observe),
    /// Write a topology file from a live cluster
    Adopt(Adopt),
    /// Save a verified copy of the database
    Backup(Backup),
    /// Plan the recovery of a cluster that lost quorum
    Recover(Recover),
    /// Show a data directory's member, cluster and last log index
    Inspect(DataDir),
    /// Rebuild the database from a data directory, replaying its WAL
    Salvage(Salvage),
    /// Run a local etcd cluster to practise on
    #[command(subcommand)]
    Sandbox(Sandbox),
    /// Explain a code such as E0310
    Explain {
        /// The codes; without any, all codes are listed
        #[arg(value_name = "CODE")]
        codes: Vec<String>,
        /// Output format
        #[arg(long, hide = true, default_value = "text")]
        format: TextOrJson,
    },
    /// Print a JSON Schema, for editors and other programs
    #[command(hide = true)]
    Schema { name: Schema },
    /// Print a completion script for a shell
    #[command(hide = true, after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan completions bash > /etc/bash_completion.d/etcdplan
  etcdplan completions fish > ~/.config/fish/completions/etcdplan.fish"))]
    Completions { shell: clap_complete::Shell },
    /// Write the manual pages, for packages
    #[command(hide = true)]
    Man {
        /// Folder for all pages; without one, the main page is printed
        dir: Option<PathBuf>,
    },
    /// Forward connections from a member's old address to its new one, until Ctrl-C
    #[command(hide = true)]
    Relay {
        /// HOST:PORT to listen at
        #[arg(value_parser = host_and_port)]
        old: String,
        /// HOST:PORT to connect to
        #[arg(value_parser = host_and_port)]
        new: String,
    },
}

fn host_and_port(text: &str) -> Result<String, &'static str> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.contains('/') && port.parse::<u16>().is_ok() => Ok(text.into()),
        _ => Err("write it as `10.0.4.11:2380`"),
    }
}

impl Command {
    /// Whether its errors are printed as JSON. Those of `plan` and `show` are text in every format.
    pub(super) fn fails_in_json(&self) -> bool {
        match self {
            Self::Status(args) => args.format == StatusFormat::Json,
            Self::Backup(args) => args.format == TextOrJson::Json,
            Self::Explain { format, .. } => *format == TextOrJson::Json,
            Self::Recover(args) => args.output.format == Format::Json,
            _ => false,
        }
    }
}

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  See what would change:
    etcdplan plan -f prod.yaml

  Review a plan in a pull request, then perform exactly that:
    etcdplan plan -f prod.yaml -o prod.plan.json
    etcdplan show prod.plan.json --format markdown
    etcdplan apply prod.plan.json

  Restart every member, the leader last:
    etcdplan plan -f prod.yaml --restart all -o restart.plan.json

  Give every member the settings of `host.env`, and see the diff first:
    etcdplan plan -f prod.yaml --sync-settings

  Get space back when the database is full:
    etcdplan plan -f prod.yaml --free-space

  Alert when a cluster no longer matches its file (exit code 2):
    etcdplan plan -f prod.yaml --detailed-exitcode"))]
pub(super) struct Plan {
    /// Topology files, a folder of them, or `-` (stdin)
    #[arg(short, long, value_name = "FILE", required = true, num_args = 1..)]
    pub(super) file: Vec<PathBuf>,
    /// Save the plan, to apply exactly this later
    #[arg(short, long, value_name = "PLAN")]
    pub(super) out: Option<PathBuf>,
    #[command(flatten)]
    pub(super) output: Output,
    /// Exit with 2 if there are changes
    #[arg(long)]
    pub(super) detailed_exitcode: bool,
    /// Plan for a recorded cluster (see `observe`), offline
    #[arg(long, value_name = "FILE", conflicts_with = "bootstrap")]
    pub(super) live: Option<PathBuf>,

    #[command(flatten)]
    pub(super) hosts: HostFlags,
    #[command(flatten)]
    pub(super) requests: Requests,
    #[command(flatten)]
    pub(super) connection: Connection,
}

/// A plan of upkeep changes no member.
const NOT_WITH_UPKEEP: [&str; 5] = ["restart", "replace", "trust", "bootstrap", "sync_settings"];

/// Changes requested by flags, in addition to those in the file.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "More changes")]
pub(super) struct Requests {
    /// Restart this member, or `all`
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(super) restart: Vec<String>,
    /// Replace this member by a new, empty one
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(super) replace: Vec<String>,
    /// Shrink the database file of this member, or of `all`
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with_all = NOT_WITH_UPKEEP)]
    pub(super) defragment: Vec<String>,
    /// Compact, defragment all members, and end the NOSPACE alarm
    #[arg(long, conflicts_with_all = NOT_WITH_UPKEEP, conflicts_with = "defragment")]
    pub(super) free_space: bool,
    /// If members hold different data: keep this member's
    #[arg(long, value_name = "NAME")]
    pub(super) trust: Option<String>,
    /// Allow steps that stop writes (no voter to spare)
    #[arg(long)]
    pub(super) allow_outage: bool,
    /// Create the cluster, if all hosts are empty and nothing answers
    #[arg(long, conflicts_with_all = ["restart", "replace", "trust"])]
    pub(super) bootstrap: bool,
}

impl Requests {
    /// What `--defragment` or `--free-space` asks for.
    pub(super) fn upkeep(&self) -> Option<upkeep::Request> {
        match self.defragment.as_slice() {
            [] => self.free_space.then_some(upkeep::Request::FreeSpace),
            [all] if all == "all" => Some(upkeep::Request::DefragmentAll),
            names => Some(upkeep::Request::Defragment(
                names.iter().map(|it| it.as_str().into()).collect(),
            )),
        }
    }
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true)))]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan apply prod.plan.json              exactly what was reviewed
  etcdplan apply -f prod.yaml                plan now, ask, then perform
  etcdplan apply -f prod.yaml --until s3     stop after the third step

Ctrl-C stops after the current step. Run the same command again to continue.
Exit codes: 0 done, 1 error, 3 refused, 4 the plan is stale, 5 stopped part-way"))]
pub(super) struct Apply {
    /// Saved plan (see `plan -o`)
    #[arg(group = "what", conflicts_with_all = ["restart", "replace", "trust", "allow_outage"])]
    #[arg(conflicts_with_all = ["check_hosts", "sync_settings", "bootstrap", "defragment", "free_space"])]
    pub(super) plan: Option<PathBuf>,
    /// Topology file: plan now, and apply that
    #[arg(short, long, group = "what")]
    pub(super) file: Option<PathBuf>,
    /// Explain every step
    #[arg(short, long)]
    pub(super) verbose: bool,
    /// Do not ask. Does not imply `--allow-outage`
    #[arg(long, alias = "auto-approve")]
    pub(super) yes: bool,
    /// Never ask: fail without `--yes`
    #[arg(long, env = "ETCDPLAN_NO_INPUT", hide_env_values = true)]
    #[arg(value_parser = clap::builder::FalseyValueParser::new())]
    pub(super) no_input: bool,
    /// Confirm without a prompt that this member is gone for good
    #[arg(long, value_name = "NAME", help_heading = "Recovery")]
    pub(super) confirm_lost: Vec<String>,
    #[command(flatten)]
    pub(super) host_program: recovery::HostProgram,
    /// Do not compare hashes of the members' data
    #[arg(long)]
    pub(super) no_verify: bool,
    /// Stop after this step, for example s3
    #[arg(long, value_name = "STEP", value_parser = step_number)]
    pub(super) until: Option<usize>,
    /// Ask before each step; needs a terminal
    #[arg(long, hide = true)]
    pub(super) pause: bool,
    /// Time limit for each step, instead of the file's
    #[arg(long, value_name = "10m")]
    pub(super) step_timeout: Option<TimeSpan>,
    /// Time limit for the whole run
    #[arg(long, value_name = "1h")]
    pub(super) timeout: Option<TimeSpan>,
    /// Lock against a second apply
    #[arg(long, default_value = "etcd")]
    pub(super) lock: Lock,
    /// How long to wait for another apply to finish
    #[arg(long, value_name = "30s", default_value = "30s")]
    pub(super) lock_timeout: TimeSpan,

    #[command(flatten)]
    pub(super) hosts: HostFlags,
    #[command(flatten)]
    pub(super) requests: Requests,
    #[command(flatten)]
    pub(super) connection: Connection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Lock {
    Etcd,
    None,
}

/// Reads a step as the plan names it, `s3`, or as the report counts it, `3`.
fn step_number(text: &str) -> Result<usize, String> {
    let number = text.strip_prefix('s').unwrap_or(text).parse();
    number.ok().filter(|number| *number > 0).ok_or("expected a step like s3".to_owned())
}

#[derive(Debug, Args)]
pub(super) struct Show {
    /// Saved plan, or the journal of a run
    pub(super) plan: PathBuf,
    #[command(flatten)]
    pub(super) output: Output,
}

#[derive(Debug, Args)]
pub(super) struct Validate {
    /// Topology files, folders of them, or `-` (stdin)
    #[arg(required = true, value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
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

/// A live cluster, by its file or its endpoints.
#[derive(Debug, Args)]
pub(super) struct Cluster {
    /// Topology file
    #[arg(short, long)]
    pub(super) file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) connection: Connection,
}

#[derive(Debug, Args)]
pub(super) struct Observe {
    /// Also record the machines and their settings, without secrets
    #[arg(long, requires = "file")]
    pub(super) check_hosts: bool,
    /// Compare a hash of all data, as `plan --replace` does
    #[arg(long)]
    pub(super) check_data: bool,
    #[command(flatten)]
    pub(super) cluster: Cluster,
}

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan adopt --endpoints https://10.0.4.11:2379 --name prod > prod.yaml
  etcdplan adopt --endpoints https://10.0.4.11:2379 --hosts --ssh-user ops -o prod.yaml"))]
pub(super) struct Adopt {
    /// Name of the cluster
    #[arg(long)]
    pub(super) name: Option<String>,
    /// Write a new file, instead of standard output
    #[arg(short, long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
    /// Overwrite that file if it exists
    #[arg(long, hide = true, requires = "out")]
    pub(super) force: bool,
    /// Adopt a recorded cluster (see `observe`), offline
    #[arg(long, hide = true, value_name = "FILE")]
    pub(super) live: Option<PathBuf>,
    #[command(flatten)]
    pub(super) login: Login,
    #[command(flatten)]
    pub(super) connection: Connection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum TextOrJson {
    Text,
    Json,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Schema {
    Topology,
    // The JSON of several files is one plan a line.
    #[value(alias = "fleet")]
    Plan,
    Observation,
}

/// Builds a follow-up command line: `start`, then the arguments of this invocation that the new command also
/// accepts, except those in `left_out`. The password is omitted.
pub(super) fn command_line(start: &[&str], left_out: &[&str]) -> String {
    let mut words = vec!["etcdplan".to_owned()];
    words.extend(start.iter().map(|word| (*word).to_owned()));
    let (command, matches) = (Cli::command(), Cli::command().get_matches());
    let target = start.first().and_then(|name| command.find_subcommand(name));
    let arguments = target.into_iter().flat_map(clap::Command::get_arguments);
    let Some((_, given)) = matches.subcommand() else { return shell_words::join(words) };
    for argument in arguments {
        let id = argument.get_id();
        let is_given = given.ids().any(|given| given == id)
            && given.value_source(id.as_str()) == Some(ValueSource::CommandLine);
        if !is_given || left_out.contains(&id.as_str()) {
            continue;
        }
        let short = argument.get_short().map(|short| format!("-{short}"));
        let flag = short.or_else(|| Some(format!("--{}", argument.get_long()?)));
        if !argument.get_action().takes_values() {
            words.extend(flag);
            continue;
        }
        for value in given.get_raw(id.as_str()).into_iter().flatten() {
            let value = value.to_string_lossy();
            let name = value.split(':').next().unwrap_or_default();
            words.extend(flag.clone());
            words.push(if id == "user" { name.to_owned() } else { value.into_owned() });
        }
    }
    shell_words::join(words)
}

#[cfg(test)]
#[path = "../../tests/unit/released_args.rs"]
mod released;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overview_lists_every_command() {
        let overview = anstream::adapter::strip_str(OVERVIEW).to_string();
        for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
            let line = format!(" {:<8}  {}\n", command.get_name(), command.get_about().unwrap());
            assert!(overview.contains(&line), "{line}");
        }
        assert!(overview.lines().all(|line| line.len() <= 80), "{overview}");
        assert!(overview.lines().count() < 24, "{overview}");
    }

    #[test]
    fn arguments_are_consistent() {
        Cli::command().debug_assert();
    }
}
