//! Builds one readable shell script for each job, from the files in `shell/`.
//!
//! A script does not rely on an earlier observation: it checks for itself that the data on the host belongs to
//! this member. A script that the operator runs must also find the member's unit and directories. Over ssh, a
//! probe has already found them, and the script only guards and acts.

mod host;
mod outline;
mod parts;
mod run;
mod variables;

use std::fmt;

use crate::base::text::Text;
use crate::model::evidence::hosts::{ApiServer, HostFacts};
use crate::model::evidence::secret_values::WITHHELD;
use crate::model::topology::Topology;
use crate::plan::job::Job;

use parts::{ScriptRecipe, ShellFile};

pub(super) use host::{FileWrite, MoveSource, OriginalsWrite, ScriptInputs, ScriptSupervisor};
pub(super) use run::{UNLIMITED, with_stderr};

/// A shell script for a member's host. It is meant to run as root, except with the `process` driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// A short description of the script, such as `start m4`.
    pub purpose: String,
    /// The address of the host on which the script runs.
    pub host: String,
    text: String,
    /// The text without secrets, for logs and the journal. It takes them from `secret_variables`.
    withheld: Option<String>,
    /// The variables that a person must export before running the text without secrets.
    pub(crate) secret_variables: Vec<String>,
    /// A summary of the script for the operator, in a few lines. Empty over ssh.
    pub(crate) outline: Vec<Text>,
}

impl Script {
    /// Builds the script for a job on a host that was not probed. The operator runs it, or it runs on this machine.
    pub(super) fn new(job: &Job, host: &ScriptInputs) -> Self {
        let outline = outline::outline(job, host);
        let withheld = host.settings.iter().filter(|(_, value)| job.starts() && *value == WITHHELD);
        Self {
            outline,
            secret_variables: withheld.map(|(name, _)| variables::secret_variable(name)).collect(),
            ..Self::assemble(&ScriptRecipe::by_hand(job, host), job, host)
        }
    }

    /// The script that performs a job on a host that was just probed.
    pub(super) fn over_ssh(job: &Job, host: &ScriptInputs) -> Self {
        Self::assemble(&ScriptRecipe::over_ssh(job, host), job, host)
    }

    /// The script with which a person reboots the host of a job.
    pub(crate) fn reboot_by_hand(job: &Job, topology: &Topology) -> Self {
        let mut host = ScriptInputs::from_topology(job, topology);
        host.settings.clear();
        Self {
            outline: outline::of_reboot(job),
            ..Self::assemble(&ScriptRecipe::reboot_by_hand(), job, &host)
        }
    }

    pub(super) fn reboot_over_ssh(job: &Job, host: &ScriptInputs) -> Self {
        Self::assemble(&ScriptRecipe::reboot_over_ssh(), job, host)
    }

    /// A script that calls functions of `move_data/transfer_over_ssh.sh`, on either host of a move.
    pub(super) fn of_transfer(job: &Job, host: &ScriptInputs, main: &'static str) -> Self {
        Self::assemble(&ScriptRecipe::of_transfer(job, host, main), job, host)
    }

    /// A read-only script that searches this machine for `force-new-cluster`, and checks the version of etcd.
    pub(super) fn check_not_forced(job: &Job, host: &ScriptInputs) -> Self {
        Self::assemble(&ScriptRecipe::check_not_forced(), job, host)
    }

    /// Builds a read-only script that prints whether the member has installed the leader's snapshot: `true` or `false`.
    pub(in crate::live) fn has_installed_snapshot(job: &Job, data_dir: String) -> Self {
        let main = "if has_installed_snapshot; then echo true; else echo false; fi";
        Self::inspect_data(job, data_dir, main)
    }

    /// Builds a script that prints the id of each process that has the member's data open.
    pub(in crate::live) fn process_ids(job: &Job, data_dir: String) -> Self {
        Self::inspect_data(job, data_dir, "processes")
    }

    fn inspect_data(job: &Job, data_dir: String, main: &'static str) -> Self {
        let recipe = ScriptRecipe { verb: "inspect", main, parts: vec![ShellFile::MemberData] };
        let host = ScriptInputs { data_dir: Some(data_dir), ..ScriptInputs::default() };
        Self::assemble(&recipe, job, &host)
    }

    /// Builds a script that replaces the saved original settings on a job's host.
    pub(super) fn store_originals(job: &Job, originals: OriginalsWrite) -> Self {
        let recipe = ScriptRecipe {
            verb: "store the original settings of",
            main: "store_originals \"$ORIGINALS_AFTER\"",
            parts: vec![ShellFile::MemberData, ShellFile::LockHost, ShellFile::Originals],
        };
        Self::assemble(
            &recipe,
            job,
            &ScriptInputs { originals: Some(originals), ..ScriptInputs::default() },
        )
    }

    /// Attaches a copy of the script without secrets. Only that copy is printed or recorded.
    pub(super) fn recorded_as(self, withheld: Self) -> Self {
        let Self { text, outline, secret_variables, .. } = withheld;
        Self { withheld: Some(text), outline, secret_variables, ..self }
    }

    /// Returns the text to print or record: the copy without secrets, if one was attached.
    pub(crate) fn without_secrets(&self) -> &str {
        self.withheld.as_ref().unwrap_or(&self.text)
    }

    /// The script that a move runs on its source host, so that etcd does not start there again.
    fn at_source(job: &Job, host: &ScriptInputs) -> Option<Self> {
        if host.is_disabled || !job.op().moves_data() {
            return None;
        }

        let MoveSource { data_dir, wal_dir, .. } = host.move_source.clone()?;
        let stop = job.stop_before()?;
        let source = ScriptInputs { data_dir, wal_dir, ..host.clone() };
        Some(Self::assemble(&ScriptRecipe::leave_source(&source), &stop, &source))
    }

    /// The script that prints the directories on the source host of a move, unless the file names them.
    fn locate_source(job: &Job, host: &ScriptInputs) -> Option<Self> {
        let origin = host.move_source.as_ref().filter(|origin| origin.data_dir.is_none())?;
        let source =
            ScriptInputs { data_dir: None, wal_dir: origin.wal_dir.clone(), ..host.clone() };
        Some(Self::assemble(&ScriptRecipe::locate_source(&source), &job.stop_before()?, &source))
    }

    /// Assembles a script from the variables that it uses, its main part, and the functions that it calls.
    /// The main part precedes the functions, for readability.
    ///
    /// The subshell has three purposes. The shell parses all of it before running any, so a script truncated
    /// by a lost connection does nothing. No command can consume the rest of the script as its input. And
    /// `exit` does not close the shell of an operator who pastes the script.
    fn assemble(recipe: &ScriptRecipe, job: &Job, host: &ScriptInputs) -> Self {
        let mut functions = ShellFile::joined(&recipe.parts);
        if recipe.parts.contains(&ShellFile::WriteSettingsOverSsh) {
            functions += &variables::each_file(&host.files);
        }

        let is_used = |name: &str| {
            let uses = [format!("${name}"), format!("${{{name}")];
            uses.iter().any(|usage| recipe.main.contains(usage) || functions.contains(usage))
        };
        let values = variables::all(job, host).into_iter().filter(|(name, _)| is_used(name));
        let writes_by_hand = recipe.parts.contains(&ShellFile::WriteSettingsByHand);
        let values = values.map(|(name, value)| match name {
            "SETTINGS" if writes_by_hand => variables::settings_by_hand(host),
            _ => format!("{name}={}", quote(&value)),
        });
        let values: Vec<_> = values.collect();

        let (values, main) = (values.join("\n"), recipe.main.trim_end().replace('\n', "\n  "));
        Self {
            purpose: format!("{} {}", recipe.verb, job.member),
            host: job.place().host.clone(),
            text: format!(
                "(\n{values}\n\nmain() {{\n  {main}\n}}\n\n{functions}\nmain\n) </dev/null\n"
            ),
            withheld: None,
            secret_variables: Vec::new(),
            outline: Vec::new(),
        }
    }
}

/// The shell functions that a probe calls. Their comments and indentation would cost a new connection one
/// more round trip.
pub(super) fn probe_functions() -> String {
    without_comments(&ShellFile::joined(&parts::PROBE))
}

/// Returns the part of the probe's functions that finds a host's members and their certificates.
pub(super) fn credential_functions() -> String {
    without_comments(&ShellFile::joined(&[ShellFile::ProbeCredentials]))
}

fn without_comments(functions: &str) -> String {
    let lines = functions.split_inclusive('\n').map(|line| line.trim_start_matches(' '));
    lines.filter(|line| !line.starts_with('#')).collect()
}

/// Builds a script that calls one function of `kubernetes/api_server.sh`.
pub(super) fn for_api_server(function: &str, server: &ApiServer) -> String {
    let functions = ShellFile::joined(&[
        ShellFile::MemberData,
        ShellFile::LockHost,
        ShellFile::StopPod,
        ShellFile::ApiServer,
    ]);
    let manifests = shell_words::join(&server.manifests);
    format!("ADDRESS={}\n{functions}\n{function} {manifests} </dev/null", quote(&server.address))
}

/// Builds a script that makes these calls of the functions in `provide/write_files.sh`.
pub(super) fn for_provision(calls: &[Vec<String>]) -> String {
    let functions = ShellFile::joined(&[
        ShellFile::MemberData,
        ShellFile::LockHost,
        ShellFile::Selinux,
        ShellFile::WriteFiles,
    ]);
    let calls: Vec<_> = calls.iter().map(shell_words::join).collect();
    format!("{functions}\nbegin\n{}", calls.join("\n"))
}

/// Returns the shell variable assignments that a stop's safety checks need, so that a probe can run those checks.
pub(super) fn guard_variables(facts: &HostFacts) -> String {
    let mut all = variables::of_runner(Some(&ScriptSupervisor::of(&facts.supervisor, false)));
    all.push(("DATA_DIR", facts.data.path.clone()));
    all.iter().map(|(name, value)| format!("{name}={}", quote(value))).collect::<Vec<_>>().join(" ")
}

/// Quotes a value for the shell. A single quote must be escaped outside the quotes.
pub(super) fn quote(value: &str) -> String {
    format!("'{}'", value.replace('\'', r"'\''"))
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
