//! One short shell script for each job, which a person can read.
//!
//! The script is the same whether it runs by hand, locally or over ssh. It does not rely on an earlier look:
//! it checks for itself that the data on the host belongs to this member.

use std::collections::BTreeMap;
use std::fmt;

use crate::action::{HostTask, Origin};
use crate::machines::job::Job;

/// What runs on a host, as root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// What it does: `start m4`.
    pub purpose: String,
    /// The host, as the driver reaches it.
    pub host: String,
    text: String,
}

/// The inputs of a script besides the job. The script detects an empty unit or directory on the host.
#[derive(Clone, Debug, Default)]
pub(super) struct Host {
    /// The unit that runs etcd, or `none`.
    pub unit: String,
    pub data_dir: String,
    pub wal_dir: String,
    /// The host that data is moved from. Empty: this host.
    pub source: String,
    /// The data directory and the separate WAL directory on that host.
    pub source_dirs: [String; 2],
    /// What etcd is started with.
    pub settings: BTreeMap<String, String>,
    /// The names of the settings that apply only if the unit does not set them.
    pub defaults: Vec<String>,
    /// Whether the settings may be written on the host.
    pub writes: bool,
    /// Whether the driver knows that nothing starts the stopped member again.
    pub is_disabled: bool,
    /// `host:port` of each member, which a check tries to reach.
    pub peers: Vec<String>,
    /// The programs `etcd` and `etcdplan` there.
    pub programs: [String; 2],
}

/// A file of `scripts/`.
macro_rules! file {
    ($name:literal) => {
        include_str!(concat!("scripts/", $name, ".sh"))
    };
}

/// The shared script fragments in execution order, each keyed by the functions that others call.
const COMMON: [(&[&str], &str); 11] = [
    (&["fail"], file!("member")),
    (&["property"], file!("unit")),
    (&["manifests"], file!("manifests")),
    (&["lock_host"], file!("lock_host")),
    (&["may_write"], file!("settings")),
    (&["may_start"], file!("may_start")),
    (&["stop_etcd"], file!("stop_etcd")),
    (&["start_etcd"], file!("start_etcd")),
    (&["keep_down", "supervisor_is_known"], file!("supervisor")),
    (&["is_not_forced"], file!("force_new_cluster")),
    (&["report_problems"], file!("report_problems")),
];

impl Script {
    /// The script that performs a job.
    pub(super) fn new(job: &Job, host: &Host) -> Self {
        let (verb, main) = match &job.task {
            HostTask::Start { .. } => ("start", file!("start")),
            HostTask::Restart { .. } => ("restart", file!("start")),
            HostTask::Stop { .. } => ("stop", file!("stop")),
            HostTask::Wipe { .. } => ("clear the data of", file!("wipe")),
            HostTask::MoveData { .. } => ("move the data of", file!("move_data")),
            HostTask::PutAside { .. } if job.differing_suffix().is_some() => {
                ("put aside the data of", file!("put_aside_removed"))
            }
            HostTask::PutAside { .. } => ("put aside the data of", file!("put_aside")),
            task if task.restores_in_place() => ("drop the peers of", file!("restore_in_place")),
            HostTask::Restore { .. } => ("restore the data of", file!("restore")),
        };
        Self::assemble(verb, main, job, host)
    }

    /// A read-only script that checks whether etcd could start for a job.
    pub(super) fn check(job: &Job, host: &Host) -> Self {
        Self::assemble("look at", file!("check"), job, host)
    }

    /// A read-only script that checks what may start the member again.
    pub(super) fn check_supervisor(job: &Job, host: &Host) -> Self {
        Self::assemble("look at", file!("check_supervisor"), job, host)
    }

    /// A read-only script that only searches for `force-new-cluster`.
    pub(super) fn check_not_forced(job: &Job, host: &Host) -> Self {
        Self::assemble("look at", "report_problems is_not_forced\necho end", job, host)
    }

    /// A script that prints what the data directory holds.
    pub(super) fn inspect(job: &Job, host: &Host) -> Self {
        Self::assemble("inspect", file!("inspect"), job, host)
    }

    /// Assembles a script from the variables that it uses, its main part, and the functions that it calls.
    /// The main part precedes the functions, for readability.
    ///
    /// The subshell has three purposes. The shell parses all of it before running any, so a script truncated
    /// by a lost connection does nothing. No command can consume the rest of the script as its input. And
    /// `exit` does not close the shell of an operator who pastes the script.
    fn assemble(verb: &str, main: &str, job: &Job, host: &Host) -> Self {
        let mut common = with_functions(main, "");
        if host.data_dir.is_empty() || (host.unit.is_empty() && common.contains("$UNIT")) {
            common = with_functions(main, file!("find"));
        }
        let values = values(job, host).into_iter().filter(|(name, _)| {
            let uses = [format!("${name}"), format!("${{{name}")];
            uses.iter().any(|it| main.contains(it) || common.contains(it))
        });
        let values: Vec<_> =
            values.map(|(name, value)| format!("{name}={}", quote(&value))).collect();
        let (values, main) = (values.join("\n"), main.trim_end().replace('\n', "\n  "));
        let text =
            format!("(\n{values}\n\nmain() {{\n  {main}\n}}\n\n{common}\nmain\n) </dev/null\n");
        Self { purpose: format!("{verb} {}", job.member), host: job.place().host.clone(), text }
    }
}

/// Puts the fragments that `main` and `setup` call in front of `setup`.
fn with_functions(main: &str, setup: &str) -> String {
    let mut text = setup.to_owned();
    for (functions, file) in COMMON.iter().rev() {
        if functions.iter().any(|function| main.contains(function) || text.contains(function)) {
            text = format!("{file}\n{text}");
        }
    }
    text
}

/// The script that a move runs on its source host, so that etcd does not start there again.
fn at_source(job: &Job, host: &Host) -> String {
    let is_needed = matches!(job.task, HostTask::MoveData { .. }) && !host.is_disabled;
    let Some(stop) = job.stop_before().filter(|_| is_needed) else { return String::new() };
    let [data_dir, wal_dir] = host.source_dirs.clone();
    let source = Host { data_dir, wal_dir, ..host.clone() };
    Script::assemble("stop", file!("leave_source"), &stop, &source).text
}

/// All variables that scripts can use.
fn values(job: &Job, host: &Host) -> Vec<(&'static str, String)> {
    let yes_or_no = |is_so| if is_so { "yes" } else { "no" }.to_owned();
    let ids: Vec<_> = job.ids().iter().map(|byte| format!("{byte:02x}")).collect();
    let settings = host.settings.iter().map(|(name, value)| format!("{name}={value}"));
    let [from_dir, from_wal_dir] = &host.source_dirs;
    let [etcd, etcdplan] = host.programs.clone();
    let is_restart = matches!(job.task, HostTask::Restart { .. });
    let mut values = vec![
        ("MEMBER", job.member.to_string()),
        // A dash never matches the hex dump of a log.
        ("IDS", if ids.is_empty() { "-".to_owned() } else { ids.concat() }),
        ("IS_NEW", yes_or_no(job.is_new())),
        ("IS_RESTORED", yes_or_no(job.recovery.is_some() && !job.is_new())),
        ("UNIT", host.unit.clone()),
        ("DATA_DIR", host.data_dir.clone()),
        ("WAL_DIR", host.wal_dir.clone()),
        ("HOW", if is_restart { "restart" } else { "start" }.to_owned()),
        ("SETTINGS", settings.collect::<Vec<_>>().join("\n")),
        ("DEFAULTS", host.defaults.join(" ")),
        ("WRITES", yes_or_no(host.writes)),
        ("PEERS", host.peers.join(" ")),
        ("FROM_HOST", host.source.clone()),
        // Quoted twice, because a shell on the source host parses them again.
        ("FROM_DIR", quote(from_dir)),
        ("FROM_WAL_DIR", if from_wal_dir.is_empty() { String::new() } else { quote(from_wal_dir) }),
        ("ETCD", etcd),
        ("ETCDPLAN", etcdplan),
        ("IS_DISABLED", yes_or_no(host.is_disabled)),
        ("AT_SOURCE", at_source(job, host)),
    ];
    if let HostTask::PutAside { cluster, .. } = &job.task {
        values.push(("CLUSTER", cluster.to_string()));
        values.extend(job.differing_suffix().map(|suffix| ("SUFFIX", suffix)));
    }
    if let HostTask::Restore { token, peer_urls, from, raise_revisions, .. } = &job.task {
        let (backup, sha256) = match from {
            Origin::Backup { path, sha256 } => (path.clone(), sha256.clone()),
            Origin::Log => Default::default(),
        };
        values.extend([
            ("BACKUP", backup),
            ("SHA256", sha256),
            ("NAME", job.name().to_string()),
            ("PEER_URLS", peer_urls.to_string()),
            ("TOKEN", token.clone()),
            ("RAISE", raise_revisions.to_string()),
        ]);
    }
    values
}

/// Quotes a value for the shell. A single quote must be escaped outside the quotes.
fn quote(value: &str) -> String {
    format!("'{}'", value.replace('\'', r"'\''"))
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
