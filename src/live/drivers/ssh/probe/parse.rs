//! Parses what the functions of `discover/probe_over_ssh.sh` print. Some of it holds secrets, so raw answers are not
//! `Debug`.

use std::collections::BTreeMap;

use crate::live::drivers::ssh::probe::file_times::{milliseconds, parse_file_times};
use crate::live::drivers::ssh::probe::session::ProbeAnswer;
use crate::live::drivers::ssh::probe::text::decode;
use crate::live::storage::with_log;
use crate::model::etcd_config;
use crate::model::etcd_config::{FetchedFile, SettingValues};
use crate::model::evidence::hosts::{DataDirectory, DataState, ListeningSocket};

/// A process that has a database of etcd open.
pub(super) struct RawProcess {
    pub pid: u32,
    /// The data directory, as the process names it.
    pub data_dir: String,
    /// The device and inode of the database. Paths mislead in a container.
    pub database: String,
    /// Whether the database file was deleted while it was open.
    pub has_deleted_database: bool,
    pub is_contained: bool,
    /// When the process started, in milliseconds since 1970.
    pub began: Option<i64>,
    /// The systemd service that the process runs in.
    pub unit: Option<String>,
    /// The process's control groups, one per line. They identify its container.
    pub cgroups: String,
    pub arguments: Vec<String>,
    pub environment: BTreeMap<String, String>,
}

/// The state of a unit, as systemd reports it.
#[derive(Clone)]
pub(super) struct UnitState {
    /// The name of the unit, followed by its aliases.
    pub names: Vec<String>,
    pub is_masked: bool,
    pub is_rejected: bool,
    /// Whether systemd asks for a `daemon-reload`.
    pub needs_reload: bool,
    /// Whether the unit is running, is waiting for its restart, or starts at boot.
    pub is_in_use: bool,
    pub main_pid: Option<u32>,
}

/// A data directory, and its WAL directory if that is separate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DataAndWalDirs {
    pub data: String,
    pub wal: Option<String>,
}

/// A data directory, and the device and inode of its database.
#[derive(Clone)]
pub(super) struct RawDirectory {
    pub data: DataDirectory,
    pub database: Option<String>,
    /// The WAL directory, with symbolic links resolved.
    pub real_wal: String,
}

impl UnitState {
    /// Whether the unit has this name or alias, with or without `.service`.
    pub(super) fn is_called(&self, name: &str) -> bool {
        self.names.iter().any(|own| own == name || own.strip_suffix(".service") == Some(name))
    }
}

impl RawProcess {
    /// Returns the etcd settings in the process's flags and environment.
    pub(super) fn settings(&self) -> SettingValues {
        etcd_config::of_process(&self.arguments, &self.environment, |_| false)
    }
}

/// Parses the processes that have an etcd database open. `booted` is the boot time in milliseconds since 1970.
pub(super) fn processes(answer: &ProbeAnswer, booted: Option<i64>) -> Vec<RawProcess> {
    let process = |record: &ProbeAnswer| {
        // The start time is field 22 of `stat`, in hundredths of a second. The line begins with field 3.
        let ticks: i64 = record.get("stat")?.split(' ').nth(19)?.parse().ok()?;
        let units = record.all("cgroup").flat_map(|line| line.split('/'));
        let (data_dir, mark) = record.get("name")?.rsplit_once("/member/snap/db")?;
        Some(RawProcess {
            pid: record.number("pid")?,
            data_dir: data_dir.to_owned(),
            has_deleted_database: !mark.is_empty(),
            database: record.get("file")?.to_owned(),
            is_contained: record.get("contained").is_some(),
            began: booted.map(|booted| booted + 10 * ticks),
            unit: units.filter(|part| part.ends_with(".service")).last().map(str::to_owned),
            cgroups: record.text("cgroup"),
            arguments: record.words("arguments"),
            environment: variables(record.words("environment").iter().map(String::as_str)),
        })
    };
    let mut processes = answer.parse("pid", process);

    // A member that installs a snapshot still has its old database open for a while.
    let intact: Vec<_> =
        processes.iter().filter(|it| !it.has_deleted_database).map(|it| it.pid).collect();
    processes.retain(|process| !process.has_deleted_database || !intact.contains(&process.pid));
    processes
}

pub(super) fn variables<'a>(lines: impl Iterator<Item = &'a str>) -> BTreeMap<String, String> {
    let pairs = lines.filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub(super) fn units(answer: &ProbeAnswer) -> Vec<UnitState> {
    let mut units = BTreeMap::new();
    for block in answer.0.split("\n\n") {
        let properties = variables(block.lines());
        let get = |name: &str| properties.get(name).map_or("", String::as_str);
        let aliases = get("Names").split(' ').filter(|name| !name.is_empty() && *name != get("Id"));
        let is_wanted =
            [get("WantedBy"), get("RequiredBy")].iter().any(|by| by.contains(".target"));
        let state = UnitState {
            names: [get("Id")].into_iter().chain(aliases).map(str::to_owned).collect(),
            is_masked: get("LoadState") == "masked",
            is_rejected: ["bad-setting", "error"].contains(&get("LoadState")),
            needs_reload: get("NeedDaemonReload") == "yes",
            is_in_use: (is_wanted && get("LoadState") != "masked")
                || get("UnitFileState").starts_with("enabled")
                || !["inactive", "failed"].contains(&get("ActiveState")),
            main_pid: get("MainPID").parse().ok(),
        };
        units.insert(get("Id").to_owned(), state);
    }

    units.remove("");
    units.into_values().collect()
}

/// Returns the paths in the lines `EnvironmentFiles=/etc/default/etcd (ignore_errors=yes)` of `units`.
pub(super) fn environment_files(answer: &ProbeAnswer) -> impl Iterator<Item = &str> {
    answer.0.lines().filter_map(|line| {
        // Old versions of systemd print the name without the last letter.
        let (name, value) = line.split_once('=')?;
        name.starts_with("EnvironmentFile").then_some(value.rsplit_once(" (")?.0)
    })
}

pub(super) fn files(answer: &ProbeAnswer) -> Vec<FetchedFile> {
    let file = |record: &ProbeAnswer| {
        let bytes = record.bytes("text").filter(|bytes| !bytes.contains(&0));
        Some(FetchedFile {
            path: record.get("path")?.to_owned(),
            real_path: record.get("real")?.to_owned(),
            text: bytes.map(|bytes| decode(&bytes)),
            times: parse_file_times(record)?,
        })
    };
    answer.parse("path", file)
}

/// Parses a host's clock into milliseconds since 1970. Returns `None` outside the years 2001 to 2286, because such a
/// time is useless for checking certificates.
pub(super) fn clock(seconds: &str) -> Option<i64> {
    milliseconds(seconds).filter(|time| (1_000_000_000_000..10_000_000_000_000).contains(time))
}

pub(super) fn directory(answer: &ProbeAnswer, path: &str, wal_dir: Option<&str>) -> RawDirectory {
    let digits = answer.get("log").unwrap_or_default().as_bytes().chunks(2);
    let log: Vec<_> =
        digits.filter_map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok()).collect();
    let renamed = answer.all("renamed").filter_map(|line| line.split_once(' '));
    let renamed = renamed.map(|(time, name)| (time.parse::<u64>().ok(), name));
    let usual_wal = format!("{}/member/wal", path.trim_end_matches('/'));

    let data = DataDirectory {
        path: path.to_owned(),
        real_path: answer.get("real").unwrap_or(path).to_owned(),
        wal_dir: wal_dir
            .map(|path| path.trim_end_matches('/').to_owned())
            .filter(|path| *path != usual_wal),
        state: match answer.get("state") {
            Some("empty") => DataState::Empty,
            Some("whole") => DataState::Whole,
            Some("empty-log") => DataState::EmptyLog,
            Some("without-log") if answer.get("unused").is_some() => DataState::Empty,
            Some("without-log") => DataState::WithoutLog,
            Some("without-database") => DataState::WithoutDatabase,
            _ => DataState::Unreadable,
        },
        last_renamed: DataDirectory::newest_renamed(renamed),
        aside: answer.all("aside").map(str::to_owned).collect(),
        ..DataDirectory::default()
    };

    RawDirectory {
        data: with_log(data, &log, answer.get("restored").unwrap_or_default().as_bytes()),
        database: answer.get("file").map(str::to_owned),
        real_wal: answer.get("wal").or(wal_dir).unwrap_or(&usual_wal).to_owned(),
    }
}

/// Parses each interface's addresses from lines of `ip -o address`: `2: eth0    inet 10.0.0.1/24 …`.
pub(super) fn addresses(answer: &ProbeAnswer) -> BTreeMap<String, Vec<String>> {
    let mut addresses = BTreeMap::<_, Vec<_>>::new();
    for line in answer.0.lines() {
        if let [_, interface, _, address, ..] = line.split_whitespace().collect::<Vec<_>>()[..] {
            let address = address.split('/').next().unwrap_or(address);
            addresses.entry(interface.to_owned()).or_default().push(address.to_owned());
        }
    }
    addresses
}

/// Parses lines of `ss -ltnp`: `LISTEN 0 4096 10.0.0.1:2379 0.0.0.0:* users:(("etcd",pid=7,fd=8))`.
pub(super) fn listeners(answer: &ProbeAnswer) -> Vec<ListeningSocket> {
    let listener = |line: &str| {
        let (address, port) = line.split_whitespace().nth(3)?.rsplit_once(':')?;
        let pid = line.split("pid=").nth(1).and_then(|rest| rest.split(',').next()?.parse().ok());
        Some(ListeningSocket {
            address: address.split('%').next()?.trim_matches(['[', ']']).to_owned(),
            port: port.parse().ok()?,
            program: line.split('"').nth(1).unwrap_or("another program").to_owned(),
            pid,
        })
    };

    let mut listeners: Vec<_> = answer.0.lines().filter_map(listener).collect();
    listeners.sort_by_key(|listener| (listener.port, listener.address.clone()));
    listeners
}

/// The first file that sets `force-new-cluster`. Any value that is not plainly false counts.
pub(super) fn forced_in(answer: &ProbeAnswer) -> Option<String> {
    let sets_it = |file: &&ProbeAnswer| {
        let lines = file.all("line").map(str::trim).filter(|line| !line.starts_with(['#', ';']));
        let lines: Vec<_> = lines.map(|line| line.split(" #").next().unwrap_or(line)).collect();
        let text = lines.join("\n").to_lowercase().replace('_', "-").replace(['"', '\''], "");
        text.split("force-new-cluster").skip(1).any(|rest| {
            let value = rest.trim_start_matches([' ', '=', ':']);
            let word = value.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
            // Go sets a boolean flag without `=` to true, whatever word follows.
            let has_value = rest.trim_start_matches(' ').starts_with(['=', ':']);
            let is_off = (has_value && ["false", "f", "0", "no", "off"].contains(&word))
                || rest.starts_with("=\n")
                || rest == "=";
            !rest.starts_with('-') && !is_off
        })
    };

    Some(answer.records("path").iter().find(sets_it)?.get("path")?.to_owned())
}

#[cfg(test)]
mod tests;
