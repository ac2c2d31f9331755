//! Hosts, and the etcd on them, as they really are. Nothing here uses the engine's model of a cluster.
//!
//! Raft is reduced to its result: a leader with a majority commits at once, on all members that run.

pub mod client;
pub mod driver;
mod facts;
mod raft;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use etcdplan::member::{ClusterId, MemberId, Name, Role, first_member};
use etcdplan::survey::ListedMember;
use etcdplan::topology::Topology;
use etcdplan::url::Urls;

use crate::story::{Fault, FaultKind, File};

pub use raft::{Lock, Replica};

/// The first three numbers of each host's address.
pub const NETWORK: &str = "10.0.0";

pub const SECOND: Duration = Duration::from_secs(1);

pub const QUOTA: &str = "ETCD_QUOTA_BACKEND_BYTES";
const DEFAULT_QUOTA: u64 = 2 << 30;

/// How long etcd needs from its start until it takes part.
const START: Duration = Duration::from_millis(500);

/// How long a host is off during a reboot that etcdplan has requested.
const BOOT: Duration = Duration::from_secs(4);

/// The size of a database without history.
const LIVE_DATA: u64 = 1 << 20;

#[derive(Clone, Debug, Default)]
pub struct World {
    pub now: Duration,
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
    /// How long an inhibitor delays each requested reboot.
    pub shutdown_delay: Duration,
    /// What must never happen, as the world has seen it.
    pub disasters: Vec<String>,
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
    pub process: Option<Process>,
    pub data: Option<Data>,
    /// What a recovery has renamed.
    pub aside: Option<Data>,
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
    /// Without data, the member begins a cluster with this token. Otherwise it joins one.
    pub token: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Process {
    pub minor: u16,
    pub settings: Settings,
    pub started_at: Duration,
    ready_at: Duration,
    /// A new process answers no client before it has had a leader.
    pub has_served: bool,
    /// The host of its leader.
    pub leader: Option<u8>,
    /// Since when it could have won an election.
    stands_since: Option<Duration>,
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
}

impl World {
    pub fn takes_writes(&self) -> bool {
        self.leading().is_some_and(|replica| !replica.has_alarm)
    }

    /// The record of the last apply, as the leader has it.
    pub fn last_apply(&self) -> Option<serde_json::Value> {
        serde_json::from_str(self.leading()?.keys.get(etcdplan::internal::LAST_APPLY_KEY)?).ok()
    }

    /// The quota that this record gives each member.
    pub fn recorded_quotas(&self) -> BTreeMap<MemberId, u64> {
        let record = self.last_apply().unwrap_or_default();
        let members = record["settings"]["members"].as_object().into_iter().flatten();
        members
            .filter_map(|(id, given)| {
                Some((id.parse().ok()?, quota_in_effect(Some(&given[QUOTA].as_str()?.to_owned()))))
            })
            .collect()
    }

    /// A healthy cluster that has run for a minute. If its quota is above the default, so is its size.
    pub fn new(file: &File) -> Self {
        let mut world = Self { usual_minor: file.minor, last_id: 0x100, ..Self::default() };
        let listed = file.members.iter().map(|entry| ListedMember {
            id: MemberId(entry.number.into()),
            peer_urls: Urls::observed(&[entry.peer_url(NETWORK)]),
            role: if entry.is_learner { Role::Learner } else { Role::Voter },
            ..ListedMember::default()
        });
        let history = if file.quota_bytes() > Some(DEFAULT_QUOTA) { DEFAULT_QUOTA } else { 0 };
        let replica = Rc::new(Replica {
            history,
            ..Replica::new(ClusterId(0xc1), listed.collect(), file.minor)
        });
        for (entry, listed) in file.members.iter().zip(&replica.members) {
            let host = world.host(entry.host);
            host.stored = Some(Settings {
                name: entry.name().into(),
                peer_urls: listed.peer_urls.clone(),
                client_urls: Urls::observed(&[entry.client_url(NETWORK)]),
                quota: file.quota_bytes().unwrap_or(DEFAULT_QUOTA),
                token: None,
            });
            host.data = Some(Data::new(listed.id, Rc::clone(&replica)));
            host.starts_at_boot = true;
            world.launch(entry.host).expect("a new cluster starts");
        }
        world.pass(60 * SECOND);
        world
    }

    pub fn host(&mut self, number: u8) -> &mut Host {
        let installed = self.usual_minor;
        self.hosts.entry(number).or_insert_with(|| Host { installed, ..Host::default() })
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
            _ if host.power == Power::Gone && kind != FaultKind::Fill => {}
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
            FaultKind::OddFlag => {
                let runs = host.process.as_ref().map(|process| process.minor);
                host.only_minor = runs.filter(|minor| *minor == host.installed).or(host.only_minor);
            }
            FaultKind::NoHash => host.gives_no_hash = true,
            FaultKind::Fill => self.fill(),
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
        self.starts_slowly = false;
        for host in self.hosts.values_mut() {
            (host.only_minor, host.gives_no_hash) = (None, false);
            host.defects.clear();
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
        }
        self.drained.clear();
        self.backups.clear();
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
            self.erase();
        }
    }

    /// Starts etcd with the stored settings. The error is why it exits at once.
    pub fn launch(&mut self, number: u8) -> Result<(), &'static str> {
        let host = self.host(number);
        let (settings, minor) = (host.stored.clone().ok_or("etcd is not set up")?, host.installed);
        host.check_starts()?;
        if host
            .defects
            .iter()
            .any(|(kind, boots)| *kind != FaultKind::Unmounted || *boots < host.boots)
        {
            return Err("its host has a defect");
        }
        if host.data.is_none() {
            let data = self.first_data(&settings, minor)?;
            self.host(number).data = Some(data);
        }
        let takes = if std::mem::take(&mut self.starts_slowly) { 6 * SECOND } else { START };
        // Two processes of a member never have the same start time, nor times exactly a second apart.
        self.now += Duration::from_millis(7);
        let (started_at, ready_at) = (self.now, self.now + takes);
        let (has_served, leader, stands_since) = (false, None, None);
        self.host(number).process = Some(Process {
            minor,
            settings,
            started_at,
            ready_at,
            has_served,
            leader,
            stands_since,
            readdressed_at: None,
        });
        Ok(())
    }

    /// The data with which a member begins: that of a new cluster, or the leader's.
    fn first_data(&self, settings: &Settings, minor: u16) -> Result<Data, &'static str> {
        if let Some(token) = &settings.token {
            let (id, cluster) = first_member(&settings.peer_urls, token);
            let only = ListedMember {
                id,
                peer_urls: settings.peer_urls.clone(),
                ..ListedMember::default()
            };
            return Ok(Data::new(id, Rc::new(Replica::new(cluster, vec![only], minor))));
        }
        let replica = self.leading().ok_or("no peer answers")?;
        let own = replica.members.iter().find(|member| member.peer_urls == settings.peer_urls);
        let own = own.filter(|own| own.name.is_none()).ok_or("it is no new member")?;
        if !(replica.version..=replica.version + 1).contains(&minor) {
            return Err("incompatible with current running cluster");
        }
        Ok(Data::new(own.id, Rc::clone(replica)))
    }

    /// The host of the leader, if there is one.
    pub fn leader(&self) -> Option<u8> {
        let leads = |(number, host): &(&u8, &Host)| host.leader() == Some(**number);
        self.hosts.iter().find(leads).map(|(number, _)| *number)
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
            .filter_map(|host| Some(&host.data.as_ref().or(host.aside.as_ref())?.replica));
        self.leading()
            .or_else(|| on_disks.max_by_key(|replica| (replica.generation, replica.end())))
    }

    /// Whether there is no backup, and no member has its data.
    pub fn has_lost_everything(&self) -> bool {
        let is_current = |data: &Data| {
            self.committed.as_ref().is_some_and(|last| {
                last.member(data.member).is_some() || data.replica.generation > last.generation
            })
        };
        self.backups.is_empty()
            && !self
                .hosts
                .values()
                .flat_map(|host| host.data.iter().chain(&host.aside))
                .any(is_current)
    }

    /// The host that has the data of a member.
    pub fn home(&self, cluster: ClusterId, member: MemberId) -> Option<(u8, &Host)> {
        let has_it = |(_, host): &(&u8, &Host)| {
            host.data
                .as_ref()
                .is_some_and(|data| (data.replica.cluster, data.member) == (cluster, member))
        };
        self.hosts.iter().find(has_it).map(|(number, host)| (*number, host))
    }

    /// The host that has the data of a member, also if a recovery has renamed it.
    pub fn host_with_data_of(&self, member: MemberId) -> Option<u8> {
        let has_it =
            |host: &Host| host.data.iter().chain(&host.aside).any(|data| data.member == member);
        self.hosts.iter().find(|(_, host)| has_it(host)).map(|(number, _)| *number)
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

impl Data {
    pub fn new(member: MemberId, replica: Rc<Replica>) -> Self {
        Self { member, format: replica.version, file_size: replica.in_use(), replica }
    }
}

/// The last number of an address.
pub fn host_number(address: &str) -> u8 {
    address.rsplit('.').next().and_then(|last| last.parse().ok()).expect(address)
}

/// An empty variable is one that was removed.
pub fn quota_in_effect(variable: Option<&String>) -> u64 {
    variable.and_then(|bytes| bytes.parse().ok()).unwrap_or(DEFAULT_QUOTA)
}
