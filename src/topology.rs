//! The desired state: the topology file.
//!
//! These types are the format. `serde_yaml` reads a file into them, the schema for editors is
//! generated from them, and the rest of the program uses them as they are.

mod check;
mod deserialize;
mod findings;
mod load;
mod older_keys;
mod places;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::{Action, DataLocation, HostTask};
use crate::amount::{Size, TimeSpan};
use crate::finding::Finding;
use crate::member::{ClusterId, MemberId, Name, Role};
use crate::observation::LiveMember;
use crate::url::{Url, Urls};
use crate::version::Version;

pub use check::identity;
pub use load::{Loaded, load};
pub(crate) use load::{TopologyFile, load_file, load_values};
pub(crate) use older_keys::ExtraPolicy;

/// Which members an etcd cluster should have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(title = "etcdplan topology")]
pub struct Topology {
    /// The version of this format: `etcdplan/v1`.
    pub api_version: String,
    /// The cluster's identity, and the etcd version it should run.
    pub cluster: Cluster,
    /// How the cluster is reached.
    #[serde(default)]
    pub connect: Connect,
    /// How etcd is started and stopped on the hosts.
    #[serde(default)]
    pub driver: Driver,
    /// Defaults for every member's host; a member's own entries win.
    #[serde(default)]
    pub host: HostDefaults,
    /// The members.
    pub members: Vec<MemberSpec>,
    /// Safety limits and options for plans.
    #[serde(default)]
    pub policy: Policy,
}

/// The cluster's identity, and the etcd version it should run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Cluster {
    /// The cluster's display name; etcd does not know this name.
    pub name: String,
    /// The cluster id, as 16 hex digits. Any other cluster is refused.
    pub id: Option<ClusterId>,
    /// The etcd version that every member should run, in quotes.
    pub version: Option<Version>,
}

/// How the cluster is reached. Secrets are references, never values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Connect {
    /// Client URLs to connect to first; default: the members' clientURLs.
    pub endpoints: Urls,
    /// The CAs that sign the servers' certificates; relative to this file.
    pub ca_file: Option<String>,
    /// The client certificate.
    pub cert_file: Option<String>,
    /// The private key of the client certificate.
    pub key_file: Option<String>,
    /// The user to log in as; the password comes from `ETCDPLAN_PASSWORD` or `passwordFile`.
    pub user: Option<String>,
    /// The file that holds the password.
    pub password_file: Option<String>,
}

/// How etcd is started and stopped on the hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Driver {
    /// Which driver.
    pub kind: DriverKind,
    /// Settings of `ssh`.
    pub ssh: Option<Ssh>,
    /// Settings of `exec`.
    pub exec: Option<Exec>,
    /// Settings of `process`.
    pub process: Option<Process>,
}

/// Which driver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum DriverKind {
    /// Each step on a host prints a script for you to run.
    #[default]
    Manual,
    /// The same scripts, sent by ssh to machines with systemd.
    Ssh,
    /// Your own program for each action.
    Exec,
    /// etcd processes on this machine.
    Process,
}

impl DriverKind {
    /// Whether etcd runs as a systemd unit. If so, hosts are checked before a plan is applied, and a new
    /// member inherits the settings of a peer.
    pub(crate) fn has_units(self) -> bool {
        self == Self::Ssh
    }
}

/// How to log in. Anything not set here comes from OpenSSH's own configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Ssh {
    /// The user to log in as.
    pub user: Option<String>,
    /// A configuration file to use instead of `~/.ssh/config`; relative to this file.
    pub config_file: Option<String>,
}

/// A program for each action: an argument list, run without a shell. An action that is not
/// configured is done by hand.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = older_keys::exec_schema)]
pub struct Exec {
    /// Starts a member's process.
    pub start: Option<Vec<String>>,
    /// Stops a member, and prevents it from starting again.
    pub stop: Option<Vec<String>>,
    /// Restarts a member with the settings in this file.
    pub restart: Option<Vec<String>>,
    /// Moves a member's data directory to its new host.
    pub move_data: Option<Vec<String>>,
    /// Clears a member's data directory.
    pub wipe: Option<Vec<String>>,
    /// Prints the output of `etcdplan inspect DIR` on the host; used in a recovery and before a restart.
    pub check: Option<Vec<String>>,
    /// Renames a member's data directory to `ETCDPLAN_ASIDE_DIR`.
    pub put_aside: Option<Vec<String>>,
    /// Restores a member's data directory from `ETCDPLAN_BACKUP`.
    pub restore: Option<Vec<String>>,
    /// How long an action may take.
    #[serde(default = "TimeSpan::minutes::<2>")]
    pub timeout: TimeSpan,
    /// How long `moveData` and `restore` may take.
    #[serde(default = "TimeSpan::minutes::<60>")]
    pub move_data_timeout: TimeSpan,
}

/// etcd processes on this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Process {
    /// The etcd program; a bare name is looked up on PATH.
    pub etcd: String,
    /// Where data, logs, and pid files are kept; relative to this file.
    pub root: String,
}

/// Defaults for every member's host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HostDefaults {
    /// etcd's --data-dir.
    pub data_dir: Option<String>,
    /// etcd's --wal-dir.
    pub wal_dir: Option<String>,
    /// The systemd unit that runs etcd.
    pub unit: Option<String>,
    /// Whether etcdplan writes etcd's settings, or only checks them.
    pub settings: SettingsPolicy,
    /// Extra environment variables for etcd.
    pub env: BTreeMap<String, String>,
    /// Values for the driver's programs: `ETCDPLAN_VAR_<NAME>`.
    pub vars: BTreeMap<String, String>,
}

/// Who writes the settings that etcd is started with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum SettingsPolicy {
    /// etcdplan writes the settings that membership needs.
    #[default]
    Write,
    /// Another tool writes them (Ansible, Puppet); etcdplan reports what is missing.
    Check,
}

/// A member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MemberSpec {
    /// etcd's --name.
    pub name: Name,
    /// Where the other members reach it.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Urls,
    /// Where clients reach it.
    #[serde(rename = "clientURLs")]
    pub client_urls: Urls,
    /// The failure domain.
    pub zone: Option<String>,
    /// Voter, or permanent learner.
    #[serde(default)]
    pub role: Role,
    /// Pins this entry to a member id: 16 hex digits.
    pub id: Option<MemberId>,
    /// What happens to its data when its address changes.
    #[serde(default)]
    pub data: DataPolicy,
    /// Refuse to replace or demote it. Deleting the whole entry still removes the member.
    #[serde(default)]
    pub protect: bool,
    /// Its machine.
    #[serde(default)]
    pub host: Host,
}

/// A member's machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Host {
    /// How the driver reaches it; default: the host of the first peer URL.
    pub address: String,
    /// etcd's --data-dir.
    pub data_dir: Option<String>,
    /// etcd's --wal-dir.
    pub wal_dir: Option<String>,
    /// The systemd unit that runs etcd.
    pub unit: Option<String>,
    /// etcd's --listen-peer-urls; default: the peer URLs where their host is an IP.
    #[serde(rename = "listenPeerURLs")]
    pub listen_peer_urls: Urls,
    /// etcd's --listen-client-urls; default: the client URLs where their host is an IP.
    #[serde(rename = "listenClientURLs")]
    pub listen_client_urls: Urls,
    /// Extra environment variables for etcd.
    pub env: BTreeMap<String, String>,
    /// Values for the driver's programs: `ETCDPLAN_VAR_<NAME>`.
    pub vars: BTreeMap<String, String>,
}

/// What happens to a member's data when its address changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = older_keys::data_schema)]
pub enum DataPolicy {
    /// Like `replace`, with a warning if the database is larger than policy.copyDataAbove.
    #[default]
    Auto,
    /// The driver copies it; the member keeps its id.
    Copy,
    /// The data is already there: the host got a new address, or the disk was re-attached.
    InPlace,
    /// A new, empty member replaces the old one.
    Replace,
}

/// Safety limits and options for plans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = older_keys::policy_schema)]
pub struct Policy {
    /// How many voter failures the cluster must tolerate at every moment.
    pub min_can_lose: MinCanLose,
    /// Above this database size, a plan that replaces a member suggests `data: copy`.
    pub copy_data_above: Size,
    /// How many raft entries a learner may lag when it is promoted.
    pub max_learner_lag: u64,
    /// The folder in which a backup is saved before the first step; default: no backup.
    pub backup_dir: Option<String>,
    /// Clear the data directory of a removed member.
    pub wipe_removed: bool,
    /// Allow an even number of voters as the wanted end state.
    pub allow_even_voters: bool,
    /// Whether voters must be spread over zones.
    pub zone_spread: ZoneSpread,
    /// How long one step may take.
    pub step_timeout: TimeSpan,
}

/// How many voter failures the cluster must tolerate at every moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", expecting = "expected `auto` or a number")]
pub enum MinCanLose {
    /// As many as the best order allows.
    Auto,
    /// A hard floor.
    #[serde(untagged)]
    Floor(u32),
}

/// Whether voters must be spread over zones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ZoneSpread {
    /// Zones are not checked.
    Off,
    /// Warn if losing one zone would lose quorum.
    #[default]
    Warn,
    /// Fail if losing one zone would lose quorum, or if a voter has no zone.
    Require,
}

impl Default for Process {
    fn default() -> Self {
        Self { etcd: "etcd".to_owned(), root: ".etcdplan".to_owned() }
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            min_can_lose: MinCanLose::Auto,
            copy_data_above: Size(50 << 20),
            max_learner_lag: 1000,
            backup_dir: None,
            wipe_removed: false,
            allow_even_voters: false,
            zone_spread: ZoneSpread::Warn,
            step_timeout: TimeSpan::minutes::<10>(),
        }
    }
}

impl Topology {
    /// The members that should vote.
    pub fn voters(&self) -> impl Iterator<Item = &MemberSpec> {
        self.members.iter().filter(|member| member.role == Role::Voter)
    }

    /// The entry of this name.
    pub fn member(&self, name: &str) -> Option<&MemberSpec> {
        self.members.iter().find(|member| &*member.name == name)
    }

    /// Client URLs that lead to a service in front of several members.
    pub fn services(&self) -> BTreeSet<Url> {
        Urls::services(self.members.iter().map(|member| &member.client_urls))
    }

    /// Where a live member runs: from its entry if the host matches, else from its URLs and the defaults.
    pub fn place_of(&self, live: &LiveMember) -> DataLocation {
        let entry = live.name.as_ref().and_then(|name| self.member(name));
        let entry = entry.filter(|entry| entry.peer_urls.shares_host(&live.peer_urls));
        let clients = live.client_urls.without(&self.services());
        let urls = if clients.is_empty() { &live.peer_urls } else { &clients };
        let host = urls.first_host().to_owned();
        let (data_dir, wal_dir) = (self.host.data_dir.clone(), self.host.wal_dir.clone());
        entry.map_or(DataLocation { host, data_dir, wal_dir }, MemberSpec::place)
    }
}

impl Driver {
    /// The operator's program for a task, if there is one.
    pub fn program(&self, task: &HostTask) -> Option<&[String]> {
        let exec = self.exec.as_ref()?;
        match task {
            HostTask::Start { .. } => exec.start.as_deref(),
            HostTask::Stop { .. } => exec.stop.as_deref(),
            HostTask::Restart { .. } => exec.restart.as_deref(),
            HostTask::MoveData { .. } => exec.move_data.as_deref(),
            HostTask::Wipe { .. } => exec.wipe.as_deref(),
            HostTask::PutAside { .. } => exec.put_aside.as_deref(),
            // The program `restore` expects data that was put aside.
            HostTask::Restore { .. } if task.restores_in_place() => None,
            HostTask::Restore { .. } => exec.restore.as_deref(),
        }
    }

    /// Refuses an action that this driver cannot perform. Every driver performs them all.
    pub fn refusal(&self, _action: &Action) -> Option<Finding> {
        None
    }

    /// Whether the operator performs this task by hand.
    pub fn is_by_hand(&self, task: &HostTask) -> bool {
        match self.kind {
            DriverKind::Manual => true,
            DriverKind::Exec => self.program(task).is_none(),
            DriverKind::Ssh | DriverKind::Process => false,
        }
    }

    /// [`is_by_hand`](Self::is_by_hand) for the restore of a backup, before there is such a task.
    pub(crate) fn restores_by_hand(&self) -> bool {
        let has_program = self.exec.as_ref().is_some_and(|exec| exec.restore.is_some());
        self.kind == DriverKind::Manual || (self.kind == DriverKind::Exec && !has_program)
    }
}

impl Exec {
    /// The programs by their names in the file.
    pub fn programs(&self) -> [(&'static str, Option<&[String]>); 8] {
        [
            ("start", &self.start),
            ("stop", &self.stop),
            ("restart", &self.restart),
            ("moveData", &self.move_data),
            ("wipe", &self.wipe),
            ("check", &self.check),
            ("putAside", &self.put_aside),
            ("restore", &self.restore),
        ]
        .map(|(name, program)| (name, program.as_deref()))
    }
}

impl MemberSpec {
    /// Where it runs.
    pub fn place(&self) -> DataLocation {
        let Host { data_dir, wal_dir, .. } = self.host.clone();
        DataLocation { host: self.address().to_owned(), data_dir, wal_dir }
    }

    /// Whether this member cannot start until `other` is gone: they share an address or a directory.
    pub fn needs_place_of(&self, other: &LiveMember, topology: &Topology) -> bool {
        self.peer_urls.shares_any(&other.peer_urls)
            || self.client_urls.without(&topology.services()).shares_any(&other.client_urls)
            || self.needs_directory_of(other, topology)
    }

    /// Whether this member will use the data directory of `other`.
    pub fn needs_directory_of(&self, other: &LiveMember, topology: &Topology) -> bool {
        let directory = |place: DataLocation| (place.data_dir, place.wal_dir);
        self.peer_urls.shares_host(&other.peer_urls)
            && directory(self.place()) == directory(topology.place_of(other))
            && (self.host.data_dir.is_some() || other.name.as_ref() == Some(&self.name))
    }

    /// How the driver reaches its machine.
    pub fn address(&self) -> &str {
        match self.host.address.as_str() {
            "" => self.peer_urls.first_host(),
            address => address,
        }
    }

    /// The listen URLs that the file itself names, each with its setting. The others are only defaults.
    pub(crate) fn own_listeners(&self) -> impl Iterator<Item = (&'static str, &Urls)> {
        let sides = [
            ("ETCD_LISTEN_PEER_URLS", &self.host.listen_peer_urls, &self.peer_urls),
            ("ETCD_LISTEN_CLIENT_URLS", &self.host.listen_client_urls, &self.client_urls),
        ];
        sides.into_iter().filter_map(|(setting, listeners, advertised)| {
            let is_default = |url: &Url| advertised.iter().any(|it| listen_url(it) == *url);
            (!listeners.iter().all(is_default)).then_some((setting, listeners))
        })
    }

    /// This entry with the URLs and location that the member had before its move.
    #[must_use]
    pub fn before_move(
        &self,
        live: &LiveMember,
        place: &DataLocation,
        topology: &Topology,
    ) -> Self {
        let DataLocation { host: address, data_dir, wal_dir } = place.clone();
        // Leave the listen URLs empty: `complete` derives them from the advertised URLs.
        let Host { unit, env, vars, .. } = self.host.clone();
        let host = Host { address, data_dir, wal_dir, unit, env, vars, ..Host::default() };
        let (peer_urls, client_urls) = (live.peer_urls.clone(), live.client_urls.clone());
        let mut entry = Self { peer_urls, client_urls, host, ..self.clone() };
        entry.complete(&topology.host, &topology.services());
        entry
    }

    /// Fills in the defaults. Service URLs are not used as listen URLs: a member cannot bind to them.
    fn complete(&mut self, defaults: &HostDefaults, services: &BTreeSet<Url>) {
        self.host.address = self.address().to_owned();
        let host = &mut self.host;
        if host.listen_peer_urls.is_empty() {
            host.listen_peer_urls = self.peer_urls.iter().map(listen_url).collect();
        }
        if host.listen_client_urls.is_empty() {
            let own = self.client_urls.without(services);
            host.listen_client_urls = own.iter().map(listen_url).collect();
        }
        host.unit = host.unit.take().or_else(|| defaults.unit.clone());
        host.data_dir = host.data_dir.take().or_else(|| defaults.data_dir.clone());
        host.wal_dir = host.wal_dir.take().or_else(|| defaults.wal_dir.clone());
        for (all, own) in [(&defaults.env, &mut host.env), (&defaults.vars, &mut host.vars)] {
            for (name, value) in all {
                own.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
    }
}

/// The listen URL for an advertised URL. etcd cannot bind to a host name, so a name becomes `0.0.0.0`.
fn listen_url(url: &Url) -> Url {
    match url.host().parse::<IpAddr>() {
        Ok(_) => url.clone(),
        Err(_) => url.on_host("0.0.0.0"),
    }
}
