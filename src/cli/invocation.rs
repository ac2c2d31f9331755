//! The command line of this process, from which the commands in hints and follow-ups are built.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::{env, fmt, iter};

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use crate::base::finding::{Finding, Severity};
use crate::base::help::{Hint, HintCheckStatus, HintCommand, HintSubcommand, StockHint};
use crate::cli::fleet::is_many;
use crate::live::journal;
use crate::report::pasteable_commands::{self, is_shown_as_it_is};

/// The clap id of the positional argument that names the topology file.
pub(super) const FILE_ARGUMENT: &str = "topology";

pub(super) struct CliInvocation {
    command: Command,
    matches: ArgMatches,
    /// During a rollout, the file and change id of the cluster being applied. Printed commands use them for `-f` and
    /// `--expect`.
    turn: Mutex<Option<(String, String)>>,
    /// The topology file of the saved plan that this process applies.
    file_of_plan: OnceLock<String>,
    /// The answers of [`Self::accepts`] in this turn. The command line may name thousands of files.
    accepted: Mutex<BTreeMap<String, bool>>,
}

impl CliInvocation {
    pub(super) fn new(command: Command, matches: ArgMatches) -> Self {
        Self {
            command,
            matches,
            turn: Mutex::default(),
            file_of_plan: OnceLock::new(),
            accepted: Mutex::default(),
        }
    }

    pub(super) fn is(&self, subcommand: &str) -> bool {
        self.matches.subcommand_name() == Some(subcommand)
    }

    pub(super) fn set_turn(&self, turn: Option<(String, String)>) {
        *self.turn.lock().unwrap_or_else(PoisonError::into_inner) = turn;
        self.accepted.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    pub(super) fn set_file_of_plan(&self, file: &str) {
        self.file_of_plan.get_or_init(|| file.to_owned());
    }

    /// Fills in this invocation's file and connection flags in the findings' commands, so that they can be pasted.
    /// `file` is given if the findings are about one of several files.
    pub(super) fn complete(&self, file: Option<&str>, findings: &mut [Finding]) {
        if findings.is_empty() {
            return;
        }

        self.fit(findings);
        let file = file.map(str::to_owned).or_else(|| self.file_of_plan.get().cloned());
        if let Some(file) = file.or_else(|| self.only_file())
            && Path::new(&file).is_file()
        {
            pasteable_commands::complete(findings, &file, &self.connection_flags());
        } else if let Some(flags) = self.flags_with_host().filter(|flags| is_shown_as_it_is(flags))
        {
            // `adopt` overwrites no file.
            let names = (1..1000).map(|number| format!("cluster-{number}.yaml"));
            pasteable_commands::complete_without_file(
                findings,
                names.filter(|name| !Path::new(name).exists()),
                &flags,
            );
        } else if let Some(flags) = self.endpoint_flags().filter(|flags| is_shown_as_it_is(flags)) {
            pasteable_commands::complete_without_file(
                findings,
                iter::empty(),
                &format!("{flags} --hosts"),
            );
        }

        self.complete_lock_hints(findings);
    }

    /// Replaces the bare `--lock none` in hints with a complete `apply` command, which has this invocation's arguments
    /// and so makes the same plan.
    fn complete_lock_hints(&self, findings: &mut [Finding]) {
        for help in findings.iter_mut().flat_map(|finding| &mut finding.help) {
            if StockHint::stored_as(help) != Some(StockHint::SkipLock) {
                continue;
            }

            let command = self.command_line(&["apply"], &["lock", "lock_timeout"]);
            if is_shown_as_it_is(&command) {
                *help = Hint::skip_lock(&format!("{command} --lock none"));
            }
        }
    }

    /// Adapts hints so that they offer no flag that this command line would reject. A suggested command that the
    /// planner has not tried is marked as unchecked.
    ///
    /// Warnings are not marked, because their hints are for the time after the plan.
    pub(super) fn fit(&self, findings: &mut [Finding]) {
        for Finding { severity, help, .. } in findings {
            for text in help {
                let mut hint = text.clone().fitted(|flags| self.accepts(&flags.to_string()));
                if self.is_for_many() {
                    hint = hint.with_endpoints_in_file();
                }
                let is_unplanned =
                    hint.check == HintCheckStatus::Pending && *severity > Severity::Warning;
                *text = if is_unplanned { hint.unchecked() } else { hint };
            }
        }
    }

    /// Whether `-f` names several files or a directory.
    fn is_for_many(&self) -> bool {
        is_many(&self.files().take(2).map(PathBuf::from).collect::<Vec<_>>(), false)
    }

    /// Whether this command line would still parse with `flags` added.
    fn accepts(&self, flags: &str) -> bool {
        let Some(name) = self.matches.subcommand_name() else { return false };
        let mut accepted = self.accepted.lock().unwrap_or_else(PoisonError::into_inner);
        *accepted.entry(flags.to_owned()).or_insert_with(|| {
            let words = shell_words::split(&format!("{} {flags}", self.command_line(&[name], &[])));
            words.is_ok_and(|words| self.command.clone().try_get_matches_from(words).is_ok())
        })
    }

    /// Returns this `apply` command for the journal, without its confirmations, `--until` and `--format`.
    pub(super) fn for_journal(&self, plan: Option<PathBuf>) -> Option<journal::JournaledCommand> {
        let left_out = ["yes", "no_input", "confirm_lost", "confirm_destroy", "until", "format"];
        let directory = env::current_dir().ok()?.to_str()?.to_owned();
        Some(journal::JournaledCommand {
            command: self.command_line(&["apply"], &left_out),
            directory,
            plan,
        })
    }

    /// Builds a follow-up command line: `start`, then the arguments of this invocation that the new command also
    /// accepts, except those in `left_out`. The password is omitted.
    pub(super) fn command_line(&self, start: &[&str], left_out: &[&str]) -> String {
        let mut words = vec!["etcdplan".to_owned()];
        words.extend(start.iter().map(|word| (*word).to_owned()));
        let name = start.first().copied().unwrap_or_default();
        words.extend(self.given(name, |id| !left_out.contains(&id)));
        shell_words::join(words)
    }

    /// Formats a command for this `file`, with this invocation's connection flags.
    pub(super) fn pasteable(&self, command: &HintCommand, file: &str) -> String {
        let verb = command.verb.unwrap_or(HintSubcommand::Apply).to_string();
        let start = ["etcdplan", &verb, "-f", file].map(str::to_owned);
        let start = shell_words::join(start.into_iter().chain(self.connection_flags()));
        command.flags.iter().fold(start, |line, flag| format!("{line} {flag}"))
    }

    /// The flags of this invocation that say how to reach the cluster. None of them confirms anything.
    pub(super) fn connection_flags(&self) -> Vec<String> {
        self.given("apply", |id| ["endpoints", "cacert", "cert", "key", "user"].contains(&id))
    }

    /// Returns the values of a long flag, and whether they were typed or come from its variable. An empty value counts
    /// as unset.
    pub(super) fn values(&self, flag: &str) -> Option<(ValueSource, Vec<String>)> {
        let (parsed, id) = (self.arguments()?, flag.replace('-', "_"));
        let values = parsed.try_get_raw(&id).ok()??.map(|it| it.to_string_lossy().into_owned());
        let values: Vec<_> = values.filter(|value| !value.trim().is_empty()).collect();
        (!values.is_empty()).then_some((parsed.value_source(&id)?, values))
    }

    /// The arguments of the innermost subcommand.
    fn arguments(&self) -> Option<&ArgMatches> {
        let (_, parsed) = self.matches.subcommand()?;
        Some(parsed.subcommand().map_or(parsed, |(_, inner)| inner))
    }

    /// Returns the ssh and connection flags of this invocation, or `None` without `--from-host`.
    fn flags_with_host(&self) -> Option<String> {
        let is_given = !self.given("adopt", |id| id == "from_host").is_empty();
        let login = self.given("adopt", |id| ["from_host", "ssh_user", "ssh_config"].contains(&id));
        is_given.then(|| shell_words::join([login, self.connection_flags()].concat()))
    }

    /// Returns the connection flags, if this invocation has `--endpoints` and names no file or plan.
    fn endpoint_flags(&self) -> Option<String> {
        let has = |wanted| !self.given("apply", |id| id == wanted).is_empty();
        (has("endpoints") && !has("file") && !has("plan"))
            .then(|| shell_words::join(self.connection_flags()))
    }

    /// The values of `-f`.
    fn files(&self) -> impl Iterator<Item = &OsStr> {
        self.arguments().and_then(|parsed| parsed.try_get_raw("file").ok()?).into_iter().flatten()
    }

    /// The file of this turn, or else the value of `-f` if there is exactly one.
    fn only_file(&self) -> Option<String> {
        if let Some((file, _)) = self.turn() {
            return Some(file);
        }
        let mut files = self.files();
        let (Some(file), None) = (files.next(), files.next()) else { return None };
        Some(file.to_string_lossy().into_owned())
    }

    fn turn(&self) -> Option<(String, String)> {
        self.turn.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the typed arguments that the subcommand `name` also takes and whose id passes `is_wanted`. The password
    /// is removed from `--user`.
    fn given(&self, name: &str, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let mut words = Vec::new();
        let arguments =
            self.command.find_subcommand(name).into_iter().flat_map(Command::get_arguments);
        let Some(parsed) = self.arguments() else { return words };
        let turn = self.turn();

        for argument in arguments {
            let id = argument.get_id();
            if !is_wanted(id.as_str()) {
                continue;
            }

            if let Some((file, change)) = &turn {
                match id.as_str() {
                    "file" => words.extend(["-f".to_owned(), file.clone()]),
                    "expect" => words.extend(["--expect".to_owned(), change.clone()]),
                    _ => {}
                }
                if ["file", "expect", "recursive"].contains(&id.as_str()) {
                    continue;
                }
            }

            let is_given = parsed.ids().any(|present| present == id)
                && parsed.value_source(id.as_str()) == Some(ValueSource::CommandLine);
            if !is_given || id == FILE_ARGUMENT {
                continue;
            }

            let short = argument.get_short().map(|short| format!("-{short}"));
            let flag = short.or_else(|| Some(format!("--{}", argument.get_long()?)));
            if !argument.get_action().takes_values() {
                words.extend(flag);
                continue;
            }

            for value in parsed.get_raw(id.as_str()).into_iter().flatten() {
                let value = value.to_string_lossy();
                words.extend(flag.clone());
                words.push(match id.as_str() {
                    "user" => value.split(':').next().unwrap_or_default().to_owned(),
                    // The ids may come one on each line, and a printed command must stay on one.
                    "expect" => value.split_whitespace().collect::<Vec<_>>().join(","),
                    _ => value.into_owned(),
                });
            }
        }

        words
    }
}

/// Omits the arguments, because they may hold a password.
impl fmt::Debug for CliInvocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Invocation")
    }
}
