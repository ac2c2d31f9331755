//! The command line: parse, run, exit.
//!
//! Every command is a function `run(args, console) -> Result<Exit, Vec<Finding>>`. If it returns an error, the findings
//! are printed and decide the exit code.

mod activity;
mod adopt;
pub(crate) mod apply;
pub(crate) mod args;
mod backup;
mod bug_report;
mod connection;
pub(crate) mod console;
mod default_file;
mod diagnostic;
mod doctor;
mod etcdctl;
mod explain;
pub(crate) mod file;
pub(crate) mod fleet;
mod guesses;
mod hosts;
mod init;
mod invocation;
mod issue;
mod journals;
pub(crate) mod observe;
mod output;
pub(crate) mod plan;
mod planning;
mod progress;
pub(crate) mod recordings;
mod recover;
mod sandbox;
mod show;
mod status;
mod unfinished;
mod validate;

use std::ffi::{OsStr, OsString};
use std::process::ExitCode;
use std::{env, fs};

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _};
use schemars::schema_for;
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::live::debug_log;

use args::{Cli, CliCommand, SchemaName};
use console::Console;
use invocation::CliInvocation;

/// The hidden `ci` command, whose jobs are built on the other commands.
pub(crate) type RunCi = fn(&args::CiCommand, Console) -> Result<Exit, Vec<Finding>>;

/// Runs the program.
pub(crate) fn main(run_ci: RunCi) -> ExitCode {
    bug_report::explain_panics();

    let typed: Vec<_> = env::args_os().collect();
    let mut words = typed.clone();
    let default_file = guesses::refuse_misread_flag(&words)
        .and_then(|()| default_file::add_to(&mut words, Cli::command()));

    let matches = Cli::command().try_get_matches_from(&words);
    let invocation =
        CliInvocation::new(Cli::command(), matches.as_ref().cloned().unwrap_or_default());
    let mut console = Console::new(Box::leak(Box::new(invocation)));

    let parsed = matches.and_then(|matches| Cli::from_arg_matches(&matches));
    let ended = match (default_file, parsed) {
        (Err(why), _) => Err(why.into()),
        (Ok(_), Err(error)) => help(&error, &typed, console),
        (Ok(default_file), Ok(cli)) => {
            set_up_and_run(&cli, default_file.as_deref(), &mut console, run_ci)
        }
    };

    activity::set(None);
    ExitCode::from(ended.unwrap_or_else(|findings| console.fail(&findings)).code())
}

/// Applies the global flags to the console, and runs the command.
fn set_up_and_run(
    cli: &Cli,
    default_file: Option<&OsStr>,
    console: &mut Console,
    run_ci: RunCi,
) -> Result<Exit, Vec<Finding>> {
    console::use_colour(cli.color);
    console.is_quiet = cli.quiet;
    console.can_ask &= !cli.no_input;
    let log = bug_report::start_log();
    console.can_redraw &= !cli.quiet && !debug_log::is_on();
    console.reports_json = cli.command.fails_in_json();

    if !cli.quiet && (console.can_redraw || !console.reports_json) {
        activity::display(console.can_redraw);
    }
    if let Some(file) = default_file {
        console.note(format!("Using `{}`.", file.display()));
    }
    console.report(guesses::surprising_path(&cli.command).as_slice());

    if cli.command.reads_cluster() {
        activity::begin("Reading the cluster");
    }
    log?;
    run(&cli.command, *console, run_ci)
}

/// Prints the help that was asked for, or returns what is wrong with the command line.
fn help(error: &clap::Error, words: &[OsString], console: Console) -> Result<Exit, Vec<Finding>> {
    let lacks_command = error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand;
    if lacks_command || !error.use_stderr() {
        console.print(&error.render().ansi().to_string())?;
        return Ok(Exit::Done);
    }

    let mut finding = guesses::instead_of(error, words).unwrap_or_else(|| diagnostic::usage(error));
    if error.kind() == ErrorKind::MissingRequiredArgument {
        finding = finding.details(default_file::why_unused(words));
    }
    Err(finding.into())
}

fn run(command: &CliCommand, console: Console, run_ci: RunCi) -> Result<Exit, Vec<Finding>> {
    match command {
        CliCommand::Init(args) => init::run(args, console),
        CliCommand::Issue(args) => issue::run(args, console),
        CliCommand::Etcdctl(args) => etcdctl::run(args, console),
        CliCommand::Plan(args) => plan::run(args, console),
        CliCommand::Apply(args) => apply::run(args, console),
        CliCommand::Show(args) => show::run(args, console),
        CliCommand::Validate(args) => validate::run(args, console),
        CliCommand::Status(args) => status::run(args, console),
        CliCommand::Doctor(args) => doctor::run(args, console),
        CliCommand::Observe(args) => observe::run(args, console),
        CliCommand::Adopt(args) => adopt::adopt(args, console),
        CliCommand::Backup(args) => backup::run(args, console),
        CliCommand::Recover(args) => recover::run(args, console),
        CliCommand::Inspect(args) => recover::inspect_disk(args, console),
        CliCommand::Salvage(args) => recover::salvage_disk(args, console),
        CliCommand::Ci(command) => run_ci(command, console),
        CliCommand::Sandbox(args) => sandbox::run(args, console),
        CliCommand::Explain { codes, format } => explain::run(codes, *format, console),
        CliCommand::Schema { name } => console.print(schema(*name)),
        CliCommand::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut Cli::command(), "etcdplan", &mut script);
            console.print(&String::from_utf8_lossy(&script))
        }
        CliCommand::Man { dir: None } => {
            let mut page = Vec::new();
            let rendered = clap_mangen::Man::new(Cli::command()).render(&mut page);
            rendered.map_err(|error| Code::LocalSystemError.error(error))?;
            console.print(&String::from_utf8_lossy(&page))
        }
        CliCommand::Man { dir: Some(dir) } => {
            fs::create_dir_all(dir).map_err(|error| file::unwritable(dir, &error))?;
            let pages = clap_mangen::generate_to(Cli::command(), dir);
            pages.map_err(|error| file::unwritable(dir, &error))?;
            Ok(Exit::Done)
        }
    }
}

/// Returns a JSON Schema. A test generates these files from the types, because the generating code would take several
/// times as much space in the binary.
const fn schema(name: SchemaName) -> &'static str {
    match name {
        SchemaName::Topology => include_str!("../schemas/topology.v1.json"),
        SchemaName::Plan => include_str!("../schemas/plan.v2.json"),
        SchemaName::Observation => include_str!("../schemas/observation.v2.json"),
        SchemaName::Result => include_str!("../schemas/result.v1.json"),
    }
}

/// Generates the schema of `apply --format json` for the schema test, which cannot name the private type.
#[doc(hidden)]
pub fn result_schema() -> schemars::Schema {
    schema_for!(apply::ApplyResult)
}

/// Returns the command-line parser, so that tests can check the commands in hints and in the manual.
#[doc(hidden)]
pub fn parser() -> clap::Command {
    Cli::command()
}

/// Runs async work to completion on a new runtime.
fn block_on<T>(work: impl Future<Output = Result<T, Vec<Finding>>>) -> Result<T, Vec<Finding>> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Code::LocalSystemError.error(error))?;
    let ended = runtime.block_on(work);

    // Do not wait for blocking tasks: one may still be reading the answer to a prompt.
    runtime.shutdown_background();
    ended
}

/// Runs `work` until it finishes, or until Ctrl-C or SIGTERM. A signal drops it, which deletes its temporary files.
async fn until_interrupted<T>(
    work: impl Future<Output = Result<T, Vec<Finding>>>,
) -> Result<T, Vec<Finding>> {
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;

    tokio::select! {
        ended = Box::pin(work) => return ended,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Err(Code::InterruptedBySignal.error("interrupted").into())
}

/// Starts to handle a signal, which from then on no longer ends the process. This needs a running runtime.
fn listen(kind: SignalKind) -> Result<Signal, Finding> {
    signal(kind).map_err(|error| Code::LocalSystemError.error(error))
}
