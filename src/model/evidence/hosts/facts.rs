//! How a member is installed on its host, and how a step changes that.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::base::json::is_default;
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::ListedMember;
use crate::model::etcd_config::{HostConfigError, SettingName, SettingValues, StoredSettings};
use crate::model::evidence::hosts::{
    ApiServer, BootFacts, ContainerRecreation, CrashHistory, CrashLoop, EtcdStarter, FileState,
    GeneratedFile, HostReadiness, ListeningSocket, ManifestState, Supervisor, TlsRecord,
    UnsupportedContainer,
};
use crate::model::evidence::originals::{HostOriginal, HostSettings};
use crate::model::evidence::restored_data::UnstartedRestore;
use crate::model::topology::DriverKind;

/// The installation and state of one member on one host, as a probe found them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct HostFacts {
    pub machine: HostIdentity,
    pub supervisor: Supervisor,
    /// Whether the supervisor runs etcd on a different data directory, or is set up to start it on other data.
    #[serde(rename = "isTaken", skip_serializing_if = "is_default")]
    pub supervisor_runs_other_data: bool,
    /// Whether the stored settings name a different directory that contains data.
    #[serde(skip_serializing_if = "is_default")]
    pub has_other_data: bool,
    /// The settings of the next start, if they can be read.
    #[serde(skip_serializing_if = "is_default")]
    pub stored: Option<StoredSettings>,
    /// The files that settings would be written to, and that a configuration tool manages.
    #[serde(skip_serializing_if = "is_default")]
    pub generated_files: Vec<GeneratedFile>,
    /// The variables in kubespray's environment file that `stored` omits, such as `GOGC`.
    #[serde(skip_serializing_if = "is_default")]
    pub other_variables: SettingValues,
    /// The host's original values of the settings that etcdplan has overridden.
    #[serde(skip_serializing_if = "is_default")]
    pub originals: BTreeMap<SettingName, HostOriginal>,
    /// The path of the file of originals, if it cannot be parsed.
    #[serde(skip_serializing_if = "is_default")]
    pub damaged_originals: Option<String>,
    /// What earlier applies have taken from the topology file, by the path of each TLS file.
    #[serde(skip_serializing_if = "is_default")]
    pub tls_records: BTreeMap<String, TlsRecord>,
    /// Why the stored settings cannot be read.
    #[serde(skip_serializing_if = "is_default")]
    pub not_understood: Option<HostConfigError>,
    /// Why the compose file of a container is not used. The stored settings are then those of the container.
    #[serde(skip_serializing_if = "is_default")]
    pub unread_file: Option<HostConfigError>,
    #[serde(skip_serializing_if = "is_default")]
    pub unsupported: Option<UnsupportedContainer>,
    /// Why etcd would not start with the stored settings.
    #[serde(skip_serializing_if = "is_default")]
    pub faults: Vec<HostConfigError>,
    /// Why the settings of the topology file cannot be written.
    #[serde(skip_serializing_if = "is_default")]
    pub unwritable: Option<HostConfigError>,
    #[serde(skip_serializing_if = "is_default")]
    pub recreation: Option<ContainerRecreation>,
    /// The file that sets `force-new-cluster`.
    #[serde(skip_serializing_if = "is_default")]
    pub forced_in: Option<String>,
    /// The process that has the data open.
    #[serde(skip_serializing_if = "is_default")]
    pub process: Option<RunningEtcd>,
    /// The recent crashes, if there are any. A plan does not read them for a member that has long been up.
    #[serde(skip_serializing_if = "is_default")]
    #[schemars(skip)]
    pub crash_history: Option<Box<CrashHistory>>,
    pub data: DataDirectory,
    /// The location that the topology file gives, if the member runs in a different directory or unit. All other facts
    /// describe the location in use.
    #[serde(skip_serializing_if = "is_default")]
    pub relocation: Option<Box<Relocation>>,
    /// Other units and manifests that start etcd on the same data.
    #[serde(skip_serializing_if = "is_default")]
    pub other_starters: Vec<EtcdStarter>,
    /// The reason to suspect that something unknown may start etcd on this data.
    #[serde(rename = "doubt", skip_serializing_if = "is_default")]
    pub unknown_starter_hint: Option<String>,
    /// The settings for a member that has no peer to inherit from.
    #[serde(skip_serializing_if = "is_default")]
    pub defaults: SettingValues,
    /// The host's own addresses that each host name in the member's URLs stands for.
    #[serde(skip_serializing_if = "is_default")]
    pub resolved: BTreeMap<String, BTreeSet<String>>,
    #[serde(skip_serializing_if = "is_default")]
    pub lacking: LackingTools,
    /// Whether sudo on the host logs the input and output of commands.
    #[serde(skip_serializing_if = "is_default")]
    pub has_io_log: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub boot: BootFacts,
    #[serde(skip_serializing_if = "is_default")]
    pub api_server: Option<ApiServer>,
    /// Whether the host's kubelet exits at every start, because kubeadm has yet to configure it.
    #[serde(skip_serializing_if = "is_default")]
    pub awaits_kubeadm: bool,
    pub readiness: HostReadiness,
}

/// The programs or program options that a host lacks, grouped by the work that needs them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct LackingTools {
    pub steps: Vec<String>,
    pub moves: Vec<String>,
    /// The missing programs that only cause a check to be skipped.
    pub checks: Vec<String>,
}

/// The name and addresses that identify a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct HostIdentity {
    /// The host name.
    pub name: String,
    /// The host's IP addresses, by network interface. Empty if they are unknown.
    pub addresses: BTreeMap<String, Vec<String>>,
}

/// A running etcd.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RunningEtcd {
    pub pid: u32,
    /// The settings that the process was started with. Absent if they are unknown, as when its configuration file has
    /// changed since.
    pub settings: Option<SettingValues>,
    /// Whether the supervisor started this process.
    pub is_supervised: bool,
    /// Whether the process's database was deleted, so that the open file is the only copy.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_deleted_database: bool,
}

/// How a member's directories or unit in the topology file differ from those in use.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Relocation {
    pub differences: Vec<LocationMismatch>,
    /// The host as a new member would find it at the location that the topology file gives. Data that leaves with the
    /// old member does not count.
    pub destination: HostFacts,
}

/// A field of `host` whose value in the file differs from the one in use.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "LocationDifference")]
pub(crate) struct LocationMismatch {
    pub field: LocationField,
    pub in_use: String,
    pub in_file: String,
}

/// The fields of `host` that say where a member runs.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, strum::Display,
)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub(crate) enum LocationField {
    DataDir,
    WalDir,
    Unit,
}

/// Where a member's data is or will be. All paths are paths on the host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DataDirectory {
    pub path: String,
    /// The path with symbolic links resolved.
    pub real_path: String,
    #[serde(skip_serializing_if = "is_default")]
    pub wal_dir: Option<String>,
    /// Whether the path is a guess, because neither the host nor the topology file names it. With the `process` driver:
    /// whether the data cannot be read.
    #[serde(skip_serializing_if = "is_default")]
    pub is_guess: bool,
    pub state: DataState,
    /// The member and cluster that the WAL belongs to.
    #[serde(skip_serializing_if = "is_default")]
    pub owner: Option<WalOwner>,
    /// The index and checksum of the first request in the WAL. They distinguish two clusters that have the same
    /// id.
    #[serde(rename = "beginning", skip_serializing_if = "is_default")]
    #[schemars(with = "Option<(u64, u32)>")]
    pub first_entry: Option<FirstEntry>,
    /// The folders in this directory that hold renamed data, such as `member.ID`.
    #[serde(skip_serializing_if = "is_default")]
    pub aside: Vec<String>,
    /// The cluster whose data a recovery renamed last.
    #[serde(skip_serializing_if = "is_default")]
    pub last_renamed: Option<ClusterId>,
    #[serde(skip_serializing_if = "is_default")]
    pub history: Option<DatabaseHistory>,
    /// The restore that produced this data, if etcd has not yet started on the data.
    #[serde(skip_serializing_if = "is_default")]
    pub unstarted_restore: Option<UnstartedRestore>,
}

impl DataDirectory {
    /// Returns the command that renames this data and its WAL, by adding a suffix.
    pub(crate) fn rename_hint(&self, suffix: &str) -> Hint {
        let folders = [format!("{}/member", self.path)].into_iter().chain(self.wal_dir.clone());
        let renames = folders.map(|folder| {
            let folder = folder.trim_end_matches('/');
            // An earlier repair may have left a folder of that name.
            let paths = shell_words::join([folder, &format!("{folder}-{suffix}")]);
            format!("sudo mv -T --backup=numbered {paths}")
        });
        HintTask::RenameData
            .say("rename the data")
            .run_on_host(renames.collect::<Vec<_>>().join(" && "))
    }

    /// Returns the cluster whose data a recovery renamed last. `folders` has the WAL time and the name of each
    /// directory.
    pub(crate) fn newest_renamed<'n, T: Ord>(
        folders: impl Iterator<Item = (T, &'n str)>,
    ) -> Option<ClusterId> {
        let clusters = folders.filter_map(|(time, name)| {
            Some((time, name.strip_prefix("member.")?.parse::<ClusterId>().ok()?))
        });
        clusters.max().map(|(_, cluster)| cluster)
    }
}

/// The index and checksum of the first request in a WAL. It is serialized as a pair, to stay compatible with released
/// versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "(u64, u32)", into = "(u64, u32)")]
pub(crate) struct FirstEntry {
    index: u64,
    checksum: u32,
}

impl From<(u64, u32)> for FirstEntry {
    fn from((index, checksum): (u64, u32)) -> Self {
        Self { index, checksum }
    }
}

impl From<FirstEntry> for (u64, u32) {
    fn from(first: FirstEntry) -> Self {
        (first.index, first.checksum)
    }
}

/// A summary of a member's database, from a few of its pages. It is read if some host has data that is not being
/// served, or sets `force-new-cluster`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "History")]
pub(crate) struct DatabaseHistory {
    /// The current revision. Absent if the database changed while it was read. A database without writes has revision
    /// 1.
    pub revision: Option<u64>,
    /// The number of keys in the database. They are counted only if it is small and belongs to an unconfigured etcd.
    #[serde(skip_serializing_if = "is_default")]
    pub keys: Option<u64>,
    /// The revision of the authentication data. It begins at 1, and grows with each change of a user or role, which
    /// leaves `revision` as it is.
    #[serde(skip_serializing_if = "is_default")]
    pub auth_revision: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub has_authentication: bool,
    pub members: Vec<ListedMember>,
    #[serde(skip_serializing_if = "is_default")]
    pub removed: BTreeSet<MemberId>,
    /// Whether each compared host's database contains this database's last write. After a compaction, that is unknown.
    #[serde(skip_serializing_if = "is_default")]
    pub last_write_on: BTreeMap<String, bool>,
}

/// What a data directory holds.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
)]
#[serde(rename_all = "camelCase")]
pub(crate) enum DataState {
    /// The directory has no data, or only a database that a failed start has created.
    #[default]
    #[strum(to_string = "no data")]
    Empty,
    /// The data is complete: the WAL has entries, and the database exists or can be rebuilt from the WAL.
    #[strum(to_string = "data")]
    Whole,
    /// A log that has no entry yet.
    #[strum(to_string = "an empty log")]
    EmptyLog,
    /// Data without a log, which is lost or elsewhere.
    #[strum(to_string = "data without a log")]
    WithoutLog,
    /// A log whose database file is missing or empty, and cannot be rebuilt from the log.
    #[strum(to_string = "a log without a database")]
    WithoutDatabase,
    /// The log cannot be read, or is not etcd's.
    #[strum(to_string = "a log that cannot be read")]
    Unreadable,
}

/// The member and cluster that a WAL belongs to, according to its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Owner")]
pub(crate) struct WalOwner {
    pub member: MemberId,
    pub cluster: ClusterId,
}

impl WalOwner {
    /// Returns the cluster that most members belong to, and their number. The first cluster wins a tie. Hosts with a
    /// package's default data all have the same ids, and count once.
    pub(crate) fn commonest_cluster(all: &[Self]) -> Option<(ClusterId, usize)> {
        let members = |cluster| {
            let of_it = all.iter().filter(|owner| owner.cluster == cluster);
            (cluster, of_it.map(|owner| owner.member).collect::<BTreeSet<_>>().len())
        };
        all.iter().rev().map(|owner| members(owner.cluster)).max_by_key(|(_, count)| *count)
    }

    /// Returns the suffix with which a removed member's data is renamed. It is not a cluster id, so a recovery never
    /// restores from that data.
    pub(crate) fn removed_suffix(self) -> String {
        format!("removed-{}", self.member)
    }
}

impl HostFacts {
    /// Predicts the facts of this site after a step has run at `target`, which may be this site or any other.
    pub(crate) fn after(&self, op: &Op, target: &Self) -> Self {
        let mut after = self.clone();
        if self.machine != target.machine {
            return after;
        }

        let is_same_data = self.data.real_path == target.data.real_path;
        if op.deletes_data() && !target.keeps_old_data() {
            after.gain_room_of(target);
        }

        match op {
            Op::PutAside { cluster, .. }
                if self.data.owner.is_some_and(|owner| owner.cluster != *cluster) => {}
            Op::Stop { .. } => after.stop(target, is_same_data),
            Op::Wipe { .. } | Op::PutAside { .. } if is_same_data => {
                after.readiness.wal_kib = 0;
                (after.data.state, after.data.owner) = (DataState::Empty, None);
                after.readiness.used_kib = 0;
                (after.readiness.foreign_file, after.readiness.closed_file) = (None, None);
            }
            Op::Restore { cluster, new_member, .. }
            | Op::ForceNewCluster { cluster, survivor: new_member, .. }
                if is_same_data =>
            {
                after.data.state = DataState::Whole;
                after.data.owner = Some(WalOwner { member: *new_member, cluster: *cluster });
            }
            _ => {}
        }

        after
    }

    /// Adds the space that wiping the data and WAL of `wiped` frees to each path on the same file system.
    fn gain_room_of(&mut self, wiped: &Self) {
        let HostReadiness { used_kib, wal_kib, ref file_systems, .. } = wiped.readiness;
        let wal = wiped.data.wal_dir.iter().map(|wal| (wal, wal_kib));
        for (path, freed) in wal.chain([(&wiped.data.path, used_kib.saturating_sub(wal_kib))]) {
            let device = file_systems.get(path).map(|disk| disk.device);
            // Earlier recordings have no file systems.
            let mut has_data = *path == self.data.path;
            for (own, disk) in &mut self.readiness.file_systems {
                if Some(disk.device) == device {
                    disk.free_kib = disk.free_kib.map(|free| free + freed);
                    has_data |= *own == self.data.path;
                }
            }

            if has_data {
                self.readiness.free_kib = self.readiness.free_kib.map(|free| free + freed);
            }
        }
    }

    /// Updates these facts for a stop of the member at `target`, which is on the same host.
    fn stop(&mut self, target: &Self, is_same_data: bool) {
        self.readiness.listeners.retain(|listener| !target.is_own(listener));
        if is_same_data {
            self.process = None;
        }

        if target.relocation.is_some()
            && let Some(unit) = target.unit_to_stop()
        {
            self.other_starters.retain(|other| *other != EtcdStarter::Unit(unit.to_owned()));
        }

        if self.supervisor.name() == target.supervisor.name() && !target.supervisor_runs_other_data
        {
            self.supervisor_runs_other_data = false;
            if let Supervisor::Kubelet(kubelet) = &mut self.supervisor {
                kubelet.copies.clear();
            }
        }
    }

    /// Returns the crash loop that the member is in, whether it is up or down at this instant. Also returns `None`
    /// if the probe did not read the crashes.
    pub(crate) fn crash_loop(&self) -> Option<CrashLoop> {
        self.crash_history.as_ref()?.crash_loop()
    }

    /// Whether etcd may be in a crash loop: it has crashed at least once, its supervisor restarts it, and no process
    /// has stayed up since.
    pub(crate) fn may_crash_again(&self) -> bool {
        self.crash_history.as_ref().is_some_and(|history| history.may_crash_again())
    }

    /// Whether etcd has failed by itself and not recovered, as opposed to running or having been stopped.
    pub(crate) fn has_crashed(&self) -> bool {
        self.may_crash_again() || self.crash_history.iter().any(|history| history.has_given_up)
    }

    /// Whether the unit's etcd binary is missing, or has another version.
    pub(crate) fn has_other_binary_than(&self, version: Version) -> bool {
        let is_other = self.readiness.version.is_some_and(|installed| installed != version);
        self.supervisor.plain_unit().is_some_and(|unit| unit.lacks_program || is_other)
    }

    /// Whether neither a supervisor, a process nor data was found for the member.
    pub(crate) fn has_no_trace_of_etcd(&self) -> bool {
        self.supervisor == Supervisor::Unknown
            && self.process.is_none()
            && self.data.state == DataState::Empty
    }

    /// Whether the member's data is not on this host, as opposed to being at a path that was not found.
    pub(crate) fn has_no_data(&self, driver: DriverKind) -> bool {
        let is_bare = self.has_no_trace_of_etcd() && driver != DriverKind::Process;
        let may_be_elsewhere = (self.data.is_guess && !is_bare)
            || self.has_other_data
            || self.supervisor_runs_other_data
            || self.unsupported.is_some();
        self.data.state == DataState::Empty && self.process.is_none() && !may_be_elsewhere
    }

    /// Whether a part of the member's installation was removed or masked, as when its host is retired.
    pub(crate) fn is_dismantled(&self) -> bool {
        let lacks_supervisor = match &self.supervisor {
            Supervisor::Unknown => self.stored.is_none(),
            Supervisor::Unit(unit) => unit.is_masked || unit.lacks_program,
            Supervisor::Kubelet(pod) => pod.state == ManifestState::Absent || !pod.runs,
            Supervisor::Engine(_) => false,
        };
        lacks_supervisor || self.readiness.files.values().any(|file| *file == FileState::Missing)
    }

    /// Whether a `wipe` only renames this data, because its member moves to another directory.
    pub(crate) fn keeps_old_data(&self) -> bool {
        self.relocation.as_ref().is_some_and(|relocation| relocation.moves_data())
    }

    /// Returns the unit that is disabled when this member stops.
    pub(crate) fn unit_to_stop(&self) -> Option<&str> {
        let Supervisor::Unit(unit) = &self.supervisor else { return None };
        unit.owns_data.then_some(&unit.name)
    }

    /// Whether a listening socket belongs to this member. That includes the ports that Docker or podman publishes for
    /// its container.
    pub(crate) fn is_own(&self, listener: &ListeningSocket) -> bool {
        // In a crash loop, the next process may start between the listing of processes and that of sockets.
        let is_restarting = self.may_crash_again();
        let last_crash = self.crash_history.as_ref().and_then(|history| history.crashes.last());
        let has_had_ports = is_restarting && last_crash.is_some_and(|last| !last.is_failed_start());
        if has_had_ports && listener.program == "etcd" {
            return true;
        }

        if self.process.as_ref().is_some_and(|process| listener.pid == Some(process.pid)) {
            return true;
        }

        let Some(container) = self.supervisor.container() else { return false };
        let is_active = self.process.is_some() || is_restarting;
        is_active && container.published_ports.contains(&listener.port)
    }

    /// Returns the stored settings, or else those of the process.
    pub(crate) fn settings(&self) -> Option<SettingValues> {
        self.stored.as_ref().map(StoredSettings::values).or_else(|| self.running().cloned())
    }

    /// Returns the stored settings with their originals. Returns `None` if they cannot be read.
    pub(crate) fn host_settings(&self) -> Option<HostSettings> {
        let current = self.stored.as_ref()?.values();
        Some(HostSettings {
            current,
            originals: self.originals.clone(),
            has_damaged_originals: self.damaged_originals.is_some(),
        })
    }

    /// Returns the settings of the process, if they are known.
    pub(crate) fn running(&self) -> Option<&SettingValues> {
        self.process.as_ref()?.settings.as_ref()
    }
}

impl LackingTools {
    pub(crate) fn refusal(host: &str, tools: &[String]) -> Finding {
        Code::HostLacksProgram
            .refusal(format!("`{host}` lacks `{}`", tools.join("`, `")))
            .help("install GNU coreutils or uutils there, and GNU findutils and util-linux")
    }
}

impl HostIdentity {
    /// Whether a process on this host can listen on an address. True for a host name, and if the host's
    /// addresses are unknown.
    pub(crate) fn has_address(&self, host: &str) -> bool {
        let Ok(address) = host.parse::<std::net::IpAddr>() else { return true };
        address.is_loopback()
            || address.is_unspecified()
            || self.addresses.is_empty()
            || self.addresses.values().flatten().any(|own| own.parse() == Ok(address))
    }
}
