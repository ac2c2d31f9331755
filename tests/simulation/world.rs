//! Hosts, and the etcd on them, as they really are. Nothing here uses the engine's model of a cluster.
//!
//! Raft is reduced to its result: a leader with a majority commits at once, on all members that run.
//!
//! The world has the `process` and `exec` drivers, and etcd 3.5 to 3.7. Its `process` driver also tries the flags
//! before a restart, as `ssh` does. After a manual repair, the world also has the facts that `ssh` reads, second
//! clusters and forks, and every leader accepts writes. A copy of a member never joins its peers, and a member with an
//! empty log always crashes.

pub mod api_servers;
pub mod authorities;
pub mod bare_hosts;
pub mod certificates;
pub mod client;
pub mod driver;
mod facts;
pub mod poison;
pub mod ports;
pub mod provisions;
mod raft;
mod repairs;
mod start;
mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use etcdplan::internal::{
    ClusterId, ListedMember, LocalSettings, MemberId, Name, OriginalsFile, RestoreMarker, Role,
    Topology, Urls,
};

use crate::costs::Costs;
use crate::story::{Ca, Fault, FaultKind, File, Misdeed, Poison, Supply};

use bare_hosts::{Lack, Unconfigured};
use certificates::TlsFiles;

pub use raft::{Lock, Replica};

/// The first three numbers of each host's address.
pub const NETWORK: &str = "10.0.0";

pub const SECOND: Duration = Duration::from_secs(1);

pub const QUOTA: &str = "ETCD_QUOTA_BACKEND_BYTES";
pub const HEARTBEAT: &str = "ETCD_HEARTBEAT_INTERVAL";
const DEFAULT_QUOTA: u64 = 2 << 30;
const DEFAULT_HEARTBEAT: u64 = 100;
/// No file has this value, so it shows that somebody has edited a host.
pub const DRIFTED_HEARTBEAT: u64 = 133;

/// How long a host is off during a reboot that etcdplan has requested.
const BOOT: Duration = Duration::from_secs(4);

/// The size of a database without history.
const LIVE_DATA: u64 = 1 << 20;

#[derive(Clone, Debug, Default)]
pub struct World {
    pub now: Duration,
    pub costs: Costs,
    /// By the last number of their address.
    pub hosts: BTreeMap<u8, Host>,
    /// What a host has installed that nothing has touched yet.
    usual_minor: u16,
    /// The members that the load balancer sends no client to.
    pub drained: BTreeSet<Name>,
    /// The records that wait on the operator's machine.
    pub deferred: BTreeMap<ClusterId, String>,
    pub backups: Vec<(String, Rc<Replica>)>,
    /// How many acknowledged writes the cluster must have.
    pub acknowledged: u64,
    /// Whether the next etcd takes 6 s to start.
    pub starts_slowly: bool,
    /// How long each etcd is silent while it opens its database.
    pub database_opens_in: Duration,
    /// Whether each member that joins gets a snapshot, and then stalls.
    pub joins_stall: bool,
    pub poison: Option<Poison>,
    /// Whether a host that nothing has touched yet is bare.
    pub has_bare_hosts: bool,
    /// Whether the hosts have TLS files and listeners of their own, which is so in the lives with `install` and `tls`.
    pub has_certificates: bool,
    /// How far the operator's clock is ahead.
    pub operator_minutes_ahead: i16,
    /// What the operator's machine lacks.
    pub missing: BTreeSet<Supply>,
    /// Whether the file has `host.dataDir`. Otherwise a probe must guess that path on a bare host.
    pub is_data_dir_named: bool,
    pub next_misdeed: Option<Misdeed>,
    pub refuses_connections_until: Duration,
    /// When the hosts' clocks jump a minute ahead, which changes the start time that each process reports.
    pub clock_steps_at: Option<Duration>,
    /// How long an inhibitor delays each requested reboot.
    pub shutdown_delay: Duration,
    /// What must never happen, as the world has seen it.
    pub disasters: Vec<String>,
    /// Whether somebody has tried a repair by hand. Two leaders and lost writes may then be that person's doing.
    pub was_meddled_with: bool,
    /// Whether the clients have stopped writing.
    pub has_idle_clients: bool,
    /// The clusters that the operator does not mean.
    pub strays: BTreeSet<ClusterId>,
    /// The cluster as it began. The same settings give the same ids again.
    founding: Option<Rc<Replica>>,
    /// What was last committed, even if no disk has it any more.
    committed: Option<Rc<Replica>>,
    /// When the lock's lease ends.
    lease_ends: Duration,
    last_id: u64,
}

#[derive(Clone, Debug, Default)]
pub struct Host {
    pub power: Power,
    /// How often it has booted since the life began.
    pub boots: u32,
    /// When a requested reboot takes it down, and when it boots after that.
    pub goes_down_at: Option<Duration>,
    pub boots_at: Option<Duration>,
    pub installed: u16,
    pub lacks: Option<Lack>,
    /// Whether it has got etcd, although it may still lack the unit.
    pub has_got_binary: bool,
    /// The minor version that `install.from` has last replaced.
    pub previous_binary: Option<u16>,
    /// By `Side`.
    pub tls: [TlsFiles; 2],
    /// The certificate and the key of `tls.admin`.
    pub admin: TlsFiles,
    /// What etcdplan has recorded about each TLS file. The world does not read that.
    pub tls_records: BTreeMap<String, serde_json::Value>,
    /// How far its clock is ahead. Only certificates are judged by that clock.
    pub minutes_ahead: i16,
    pub unconfigured: Option<Unconfigured>,
    /// Whether a `prepare` hook has replaced its CA file.
    pub has_other_ca: bool,
    /// Whether the operator has made room, in a life with small disks.
    pub has_larger_disk: bool,
    /// The minor version that a `prepare` hook for another host has found here, and the one that it has left.
    pub replaced_binary: Option<(u16, u16)>,
    /// Whether the hook `install` has put that version there, and not a person.
    pub is_installed_by_hook: bool,
    /// When the hook has run, unless a later process has served.
    pub untried_since: Option<Duration>,
    /// The only minor version that knows all of its flags.
    pub only_minor: Option<u16>,
    pub gives_no_hash: bool,
    /// Each of its `DEFECTS`, with the number of boots before it.
    pub defects: BTreeMap<FaultKind, u32>,
    pub starts_at_boot: bool,
    pub stored: Option<Settings>,
    pub originals: OriginalsFile,
    /// The quota that `ssh` gives a new member here, if the file has none: the host's own, or a peer's.
    pub inherited_quota: Option<u64>,
    pub process: Option<Process>,
    /// Why its last start has failed.
    pub last_words: Option<&'static str>,
    pub data: Option<Data>,
    /// What a recovery has renamed.
    pub aside: Option<Data>,
    pub api_server: Option<api_servers::Pod>,
    pub poisoning: poison::Poisoning,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Power {
    #[default]
    On,
    Off,
    Gone,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub name: Name,
    pub peer_urls: Urls,
    pub client_urls: Urls,
    pub quota: u64,
    pub heartbeat: u64,
    /// The name and the peer URLs of each member in `initial-cluster`.
    pub initial_cluster: Vec<(Name, Urls)>,
    /// Without data, the member begins a cluster with this token. Otherwise it joins one.
    pub token: Option<String>,
    pub forces_new_cluster: bool,
    /// The TLS settings and the client listeners, as the plans have approved them. Empty in a life without `tls`.
    pub access: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub struct Process {
    pub minor: u16,
    pub settings: Settings,
    pub started_at: Duration,
    ready_at: Duration,
    /// It replicates before this time, but answers no client.
    serves_at: Duration,
    /// A new process answers no client before it has had a leader.
    pub has_served: bool,
    /// How often it has served its metrics.
    scrapes: u64,
    /// The host of its leader.
    pub leader: Option<u8>,
    /// Since when it could have won an election.
    stands_since: Option<Duration>,
    /// The CAs that it has loaded at its start, by `Side`.
    pub trusted: [BTreeSet<Ca>; 2],
    /// Whether its certificate keeps every client out.
    pub rejects_clients: bool,
    /// When its peer URLs were first changed. The connections that were open then stay open.
    readdressed_at: Option<Duration>,
}

#[derive(Clone, Debug)]
pub struct Data {
    pub member: MemberId,
    pub replica: Rc<Replica>,
    /// The oldest minor version that reads the database.
    pub format: u16,
    pub file_size: u64,
    pub wal: Wal,
    /// Whether it was copied from another host, where the member's peers still call it.
    pub is_copy: bool,
    pub marker: Option<RestoreMarker>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wal {
    Whole,
    Deleted,
    /// A member that had lost its log has begun another one.
    Empty,
}

impl World {
    pub fn takes_writes(&self) -> bool {
        self.leading().is_some_and(|replica| !replica.has_alarm)
    }

    /// The record of the last apply, as the leader has it.
    pub fn last_apply(&self) -> Option<serde_json::Value> {
        serde_json::from_str(self.leading()?.keys.get(etcdplan::internal::LAST_APPLY_KEY)?).ok()
    }

    /// The value of a setting that this record gives each member.
    pub fn recorded(&self, setting: &str) -> BTreeMap<MemberId, u64> {
        self.recorded_in("members", setting)
    }

    /// The value that each member had before the file named a setting, by this record.
    pub fn recorded_originals(&self, setting: &str) -> BTreeMap<MemberId, u64> {
        self.recorded_in("originals", setting)
    }

    fn recorded_in(&self, part: &str, setting: &str) -> BTreeMap<MemberId, u64> {
        let record = self.last_apply().unwrap_or_default();
        let members = record["settings"][part].as_object().into_iter().flatten();
        members
            .filter_map(|(id, given)| {
                Some((
                    id.parse().ok()?,
                    in_effect(setting, Some(&given[setting].as_str()?.to_owned())),
                ))
            })
            .collect()
    }

    /// A healthy cluster that has run for a minute. If its quota is above the default, so is its size.
    pub fn new(file: &File, has_record: bool) -> Self {
        let mut world = Self { usual_minor: file.minor, last_id: 0x100, ..Self::default() };
        let listed = file.members.iter().map(|entry| ListedMember {
            id: MemberId(entry.number.into()),
            peer_urls: Urls::observed(&[entry.peer_url(NETWORK)]),
            role: if entry.is_learner { Role::Learner } else { Role::Voter },
            ..ListedMember::default()
        });
        let history = if file.quota_bytes() > Some(DEFAULT_QUOTA) { DEFAULT_QUOTA } else { 0 };
        let mut replica =
            Replica { history, ..Replica::new(ClusterId::new(0xc1), listed.collect(), file.minor) };
        if has_record {
            replica.record_settings_of(file);
        }
        let replica = Rc::new(replica);
        let named = file.members.iter().zip(&replica.members);
        let initial_cluster: Vec<_> =
            named.map(|(entry, listed)| (entry.name().into(), listed.peer_urls.clone())).collect();
        world.founding = Some(Rc::clone(&replica));
        for (entry, listed) in file.members.iter().zip(&replica.members) {
            let host = world.host(entry.host);
            host.stored = Some(Settings {
                name: entry.name().into(),
                peer_urls: listed.peer_urls.clone(),
                client_urls: Urls::observed(&[entry.client_url(NETWORK)]),
                quota: file.quota_bytes().unwrap_or(DEFAULT_QUOTA),
                heartbeat: file.heartbeat.unwrap_or(DEFAULT_HEARTBEAT),
                initial_cluster: initial_cluster.clone(),
                token: Some(String::new()),
                forces_new_cluster: false,
                access: BTreeMap::new(),
            });
            host.data = Some(Data::new(listed.id, Rc::clone(&replica)));
            host.starts_at_boot = true;
            world.launch(entry.host).expect("a new cluster starts");
        }
        world.pass(60 * SECOND);
        world
    }

    pub fn host(&mut self, number: u8) -> &mut Host {
        let (installed, lacks) =
            (self.usual_minor, self.has_bare_hosts.then_some(Lack::Everything));
        self.hosts.entry(number).or_insert_with(|| Host { installed, lacks, ..Host::default() })
    }

    /// A person installs a version on every host, also on those that are off or not used yet.
    pub fn install_everywhere(&mut self, minor: u16) {
        self.usual_minor = minor;
        for host in self.hosts.values_mut() {
            (host.installed, host.is_installed_by_hook) = (minor, false);
        }
    }

    /// The hook `install` does not run for a new member, so a person provides the hosts that have none.
    pub fn install_on_spare_hosts(&mut self, minor: u16) {
        self.usual_minor = minor;
        let spare = |host: &&mut Host| host.data.is_none() && !host.is_installed_by_hook;
        self.hosts.values_mut().filter(spare).for_each(|host| host.installed = minor);
    }

    pub fn suffer(&mut self, Fault { kind, host: number }: Fault) {
        let host = self.host(number);
        match kind {
            FaultKind::Fill => self.fill(),
            FaultKind::Grow => self.grow(),
            _ if host.power == Power::Gone => {}
            FaultKind::Reboot | FaultKind::On => {
                if kind == FaultKind::Reboot || host.power == Power::Off {
                    (host.power, host.process) = (Power::On, None);
                    (host.boots, host.goes_down_at, host.boots_at) = (host.boots + 1, None, None);
                    if host.starts_at_boot {
                        let _ = self.launch(number);
                    }
                }
            }
            FaultKind::Crash => host.process = None,
            FaultKind::Off => {
                (host.power, host.process) = (Power::Off, None);
                (host.goes_down_at, host.boots_at) = (None, None);
            }
            FaultKind::Vanish => *host = Host { power: Power::Gone, ..Host::default() },
            FaultKind::Reinstall => {
                let (installed, boots) = (host.installed, host.boots + 1);
                *host = Host { installed, boots, lacks: Some(Lack::Everything), ..Host::default() };
            }
            FaultKind::OddFlag => {
                let runs = host.process.as_ref().map(|process| process.minor);
                host.only_minor = runs.filter(|minor| *minor == host.installed).or(host.only_minor);
            }
            FaultKind::Drift => {
                host.stored.iter_mut().for_each(|it| it.heartbeat = DRIFTED_HEARTBEAT);
            }
            FaultKind::NoHash => host.gives_no_hash = true,
            FaultKind::FullDisk
            | FaultKind::ReadOnly
            | FaultKind::Unmounted
            | FaultKind::BadSetting => _ = host.defects.entry(kind).or_insert(host.boots),
        }
        self.settle();
    }

    fn continue_reboots(&mut self) {
        let now = self.now;
        let is_due = |time: Option<Duration>| time.is_some_and(|time| time <= now);
        while let Some((&host, state)) =
            self.hosts.iter().find(|(_, host)| is_due(host.goes_down_at.or(host.boots_at)))
        {
            if state.goes_down_at.is_some() {
                self.suffer(Fault { kind: FaultKind::Off, host });
                self.host(host).boots_at = Some(now + BOOT);
            } else {
                self.suffer(Fault { kind: FaultKind::On, host });
            }
        }
    }

    /// All faults end, but a process that has crashed stays down, and a host that is gone stays away.
    pub fn end_faults(&mut self) {
        (self.starts_slowly, self.poison) = (false, None);
        self.missing.clear();
        self.correct_clocks();
        for host in self.hosts.values_mut() {
            host.poisoning = <_>::default();
            (host.only_minor, host.gives_no_hash) = (None, false);
            host.defects.clear();
            host.put_binary_back();
        }
        for host in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.suffer(Fault { kind: FaultKind::On, host });
        }
        self.pass(20 * SECOND);
    }

    /// Ends every etcd, and deletes all data. Hosts that are off are emptied before they come back.
    pub fn erase(&mut self) {
        for host in self.hosts.values_mut() {
            (host.process, host.untried_since) = (None, None);
            (host.installed, host.is_installed_by_hook) = (self.usual_minor, false);
            (host.data, host.aside, host.starts_at_boot) = (None, None, false);
            (host.unconfigured, host.replaced_binary) = (None, None);
        }
        self.drained.clear();
        self.backups.clear();
        self.strays.clear();
        (self.was_meddled_with, self.has_idle_clients) = (false, false);
        self.committed = None;
        self.acknowledged = 0;
    }

    /// A life has one cluster. So the operator deletes the old one before a bootstrap on hosts that it does not use.
    pub fn make_room_for(&mut self, topology: &Topology) {
        let mut hosts = topology
            .members
            .iter()
            .filter_map(|entry| self.hosts.get(&host_number(entry.peer_urls.first_host())));
        if hosts.all(|host| host.data.is_none()) {
            // The plan installs etcd by the binaries that it has seen.
            let installed: Vec<_> = self.hosts.values().map(|host| host.installed).collect();
            self.erase();
            if topology.install.is_some() {
                self.hosts.values_mut().zip(installed).for_each(|(host, it)| host.installed = it);
            }
        }
    }

    /// The host of the leader, if there is one.
    pub fn leader(&self) -> Option<u8> {
        self.leaders().find(|number| self.hosts[number].data.iter().all(|it| self.is_meant(it)))
    }

    /// After a wrong repair, there may be several.
    pub fn leaders(&self) -> impl Iterator<Item = u8> {
        let leads = |(number, host): &(&u8, &Host)| host.leader() == Some(**number);
        self.hosts.iter().filter(leads).map(|(number, _)| *number)
    }

    fn is_meant(&self, data: &Data) -> bool {
        !self.strays.contains(&data.replica.cluster)
    }

    /// What the leader has committed.
    pub fn leading(&self) -> Option<&Rc<Replica>> {
        Some(&self.hosts[&self.leader()?].data.as_ref()?.replica)
    }

    /// The leader's replica or, without a leader, the most recent one on any disk.
    pub fn newest(&self) -> Option<&Rc<Replica>> {
        let on_disks = self
            .hosts
            .values()
            .filter_map(|host| host.data.as_ref().or(host.aside.as_ref()))
            .filter(|data| self.is_meant(data))
            .map(|data| &data.replica);
        self.leading()
            .or_else(|| on_disks.max_by_key(|replica| (replica.generation, replica.end())))
    }

    /// Whether there is no backup, and no member has its data.
    pub fn has_lost_everything(&self) -> bool {
        let is_current = |data: &Data| {
            self.is_meant(data)
                && self.committed.as_ref().is_some_and(|last| {
                    last.member(data.member).is_some() || data.replica.generation > last.generation
                })
        };
        self.backups.is_empty()
            && self.leader().is_none()
            && !self
                .hosts
                .values()
                .flat_map(|host| host.data.iter().chain(&host.aside))
                .any(is_current)
    }

    /// The host that has the data of a member.
    pub fn home(&self, cluster: ClusterId, member: MemberId) -> Option<(u8, &Host)> {
        let has_it = |(_, host): &(&u8, &Host)| {
            host.data.as_ref().is_some_and(|data| {
                (data.replica.cluster, data.member) == (cluster, member) && !data.is_copy
            })
        };
        self.hosts.iter().find(has_it).map(|(number, host)| (*number, host))
    }

    /// Adds the file's name to the record of the last apply.
    pub fn record_name(&mut self) {
        self.record_as("life");
    }

    /// Gives the cluster this name in the record of the last apply.
    pub fn record_as(&mut self, name: &str) {
        let key = etcdplan::internal::LAST_APPLY_KEY;
        self.commit(|replica| {
            let old = replica.keys.get(key).map_or("{}", |record| &**record);
            let mut record: serde_json::Value = serde_json::from_str(old).unwrap();
            record["clusterName"] = name.into();
            Rc::make_mut(&mut replica.keys).insert(key.to_owned(), record.to_string().into());
        });
    }

    /// The host that has the data of a member, also if a recovery has renamed it.
    pub fn host_with_data_of(&self, member: MemberId) -> Option<u8> {
        let has_it = |host: &Host| {
            host.data.iter().chain(&host.aside).any(|data| data.member == member && !data.is_copy)
        };
        self.hosts.iter().find(|(_, host)| has_it(host)).map(|(number, _)| *number)
    }

    /// The host that has the data of a member, or else the one that its peers call.
    pub fn host_of(&self, member: &ListedMember) -> u8 {
        let listed_at = host_number(member.peer_urls.first_host());
        self.host_with_data_of(member.id).unwrap_or(listed_at)
    }

    pub fn first_cluster(&self) -> Option<ClusterId> {
        self.founding.as_ref().map(|replica| replica.cluster)
    }

    /// Whether every member serves, and would come back as a member after a restart.
    pub fn is_healthy(&self) -> bool {
        let is_well = |(_, host): (u8, &Host)| {
            host.leader().is_some() && host.stored.iter().all(|stored| !stored.forces_new_cluster)
        };
        self.leading().is_some_and(|replica| {
            replica.members.iter().all(|it| self.home(replica.cluster, it.id).is_some_and(is_well))
        })
    }

    /// A host that nothing has used or named yet.
    pub fn spare_host(&self) -> u8 {
        (21..u8::MAX).find(|number| !self.hosts.contains_key(number)).unwrap()
    }

    /// Whether a member runs and has a leader.
    pub fn serves(&self, cluster: ClusterId, member: MemberId) -> bool {
        self.home(cluster, member).is_some_and(|(_, host)| host.leader().is_some())
    }

    pub fn new_member_id(&mut self) -> MemberId {
        self.last_id += 1;
        MemberId(self.last_id)
    }
}

impl Host {
    /// The settings that a file may name, and their originals.
    pub fn local_settings(&self) -> LocalSettings {
        let stored =
            self.stored.iter().flat_map(|it| [QUOTA, HEARTBEAT].map(|name| (name, it.get(name))));
        // The quota that a new member inherits counts as its host's own.
        let inherited = self.inherited_quota.filter(|_| self.stored.is_none());
        let all = stored.chain(inherited.map(|quota| (QUOTA, quota)));
        let set = all.filter(|(name, value)| *value != in_effect(name, None));
        let access = self.stored.iter().flat_map(|it| &it.access);
        let access = access.map(|(name, value)| (name.as_str(), value.clone()));
        let set = set.map(|(name, value)| (name, value.to_string()));
        LocalSettings::new(set.chain(access), self.originals.clone())
    }

    /// Why the installed etcd would exit on this host's flags and data, if it would.
    pub fn check_starts(&self) -> Result<(), &'static str> {
        if self.only_minor.is_some_and(|only| only != self.installed) {
            return Err("flag provided but not defined");
        }
        match &self.data {
            Some(data) if self.installed < data.format.max(data.replica.version) => {
                Err("invalid downgrade")
            }
            Some(data) if self.installed > data.replica.version + 1 => {
                Err("panic: a log entry of an older version")
            }
            _ => Ok(()),
        }
    }

    pub fn leader(&self) -> Option<u8> {
        self.process.as_ref()?.leader
    }
}

impl Settings {
    pub fn get(&self, setting: &str) -> u64 {
        if setting == QUOTA { self.quota } else { self.heartbeat }
    }
}

impl Data {
    pub fn new(member: MemberId, replica: Rc<Replica>) -> Self {
        let (format, file_size) = (replica.version, replica.in_use());
        Self { member, replica, format, file_size, wal: Wal::Whole, is_copy: false, marker: None }
    }

    /// What `--force-new-cluster` does at a start.
    pub fn drop_other_members(&mut self) {
        let (own, replica) = (self.member, Rc::make_mut(&mut self.replica));
        replica
            .removed
            .extend(replica.members.iter().map(|member| member.id).filter(|id| *id != own));
        replica.members.retain(|member| member.id == own);
        replica.members.iter_mut().for_each(|member| member.role = Role::Voter);
        replica.index += 1;
        self.is_copy = false;
    }
}

/// The last number of an address.
pub fn host_number(address: &str) -> u8 {
    address.rsplit('.').next().and_then(|last| last.parse().ok()).expect(address)
}

/// A number that tells a time from others.
fn short_time(time: Duration) -> u32 {
    u32::try_from(time.as_millis() % u128::from(u32::MAX)).unwrap()
}

/// An empty variable is one that was removed.
pub fn in_effect(setting: &str, variable: Option<&String>) -> u64 {
    let default = if setting == QUOTA { DEFAULT_QUOTA } else { DEFAULT_HEARTBEAT };
    variable.and_then(|number| number.parse().ok()).unwrap_or(default)
}

impl Replica {
    /// Stores the record that an apply of this file would have left.
    fn record_settings_of(&mut self, file: &File) {
        let named = [(QUOTA, file.quota_bytes()), (HEARTBEAT, file.heartbeat)].into_iter();
        let given: BTreeMap<_, _> =
            named.filter_map(|(name, value)| Some((name, value?.to_string()))).collect();
        let members: BTreeMap<_, _> = self.members.iter().map(|it| (it.id, &given)).collect();
        let record = serde_json::json!({
            "planID": "0000000000000000", "by": "ops", "raftIndex": 0, "finished": true,
            "settings": { "clusterID": self.cluster, "members": members },
        });
        let key = etcdplan::internal::LAST_APPLY_KEY.to_owned();
        Rc::make_mut(&mut self.keys).insert(key, record.to_string().into());
    }
}
