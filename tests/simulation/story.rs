//! A cluster's life as text: how it begins, and one line for each thing that happens.
//!
//! ```text
//! cluster m1 m2 m3 version=3.6 driver=exec hooks=install,afterStart
//! file m1 m2 m3 version=3.5
//! apply --downgrade ! ctrl-c after install 1
//! reboot 2
//! ```
//!
//! The comment at the top of `stories.txt` lists all words.

mod notation;
mod tls;

use std::collections::BTreeSet;

use etcdplan::internal::Version;
use strum::{Display, EnumIter, EnumString};

pub use tls::{Authorities, Ca, CaFile, Http, TlsSection};

/// The minor versions of etcd 3 that a life uses.
pub const MINORS: std::ops::RangeInclusive<u16> = 5..=7;

/// The release of a minor version. Lives on real servers need the one that `tests/servers/get --all` has.
pub fn release(minor: u16) -> Version {
    Version::new(3, minor, [30, 18, 5][usize::from(minor - 5)])
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Story {
    /// The healthy cluster at the beginning, and its file.
    pub file: File,
    pub site: Site,
    pub lines: Vec<Line>,
}

/// What stays the same throughout a life.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Site {
    pub driver: Driver,
    pub hooks: Vec<HookKind>,
    pub policies: Vec<Policy>,
    /// Whether the step `stop` takes longer than the lock lasts.
    pub stops_slowly: bool,
    /// Whether the clients stop writing at the first repair by hand.
    pub has_idle_clients: bool,
    /// The cluster was just adopted, so its settings are not on record. That is always so with `policy.refresh`.
    pub lacks_record: bool,
    /// Whether each of the first hosts runs an API server that uses only the member there.
    pub is_kubernetes: bool,
    /// Whether the first process of a member that joins answers no client for 7 s.
    pub joins_stall: bool,
    /// Whether a host that has never had a member lacks etcd, its unit and its certificate.
    pub has_bare_hosts: bool,
    /// Whether the file has `install` and `tls`. That needs bare hosts and `policy.refresh`.
    pub provisions: bool,
    /// The CAs that the first hosts trust besides those of the file, for clients and for peers.
    pub unlisted: [BTreeSet<Ca>; 2],
    pub poison: Option<Poison>,
}

/// `poison=setting/loops/4`: with the poisoned setting, etcd dies 4 s after it serves, and is restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Poison {
    pub source: PoisonSource,
    pub symptom: Symptom,
    pub seconds: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum PoisonSource {
    /// `heartbeat=166`.
    Setting,
    /// etcd 3.7.
    Binary,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Symptom {
    Crashes,
    Loops,
    DiesAsLeader,
    RejectsWrites,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Display, EnumString)]
#[strum(serialize_all = "camelCase")]
pub enum Driver {
    /// It checks the installed version before a restart, and notices a process that exits.
    #[default]
    Process,
    /// It does neither.
    Exec,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString)]
#[strum(serialize_all = "camelCase")]
pub enum HookKind {
    Install,
    /// The hook `install` restarts etcd, as a package does.
    Package,
    /// `beforeStop` drains a member, and `afterStart` puts it back.
    Drain,
    /// The `prepare` hook sets up its own host.
    Prepare,
    /// The `prepare` hook sets up every host of the file that lacks something.
    Playbook,
}

/// `next-prepare replaces-ca`: what the next call of the `prepare` hook does besides its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Misdeed {
    ForgetsCertificate,
    /// An unconfigured etcd runs on its host, as after the installation of a package.
    LeavesEtcdRunning,
    /// The running members get another stored heartbeat.
    EditsSettings,
    /// They get a stored variable on which etcd exits.
    BreaksSettings,
    /// They get the binary of another minor version, and are not restarted.
    ReplacesBinaries,
    /// They get the file of another CA.
    ReplacesCa,
    /// The run's new connections fail for 5 s.
    DelaysConnections,
    /// They fail for longer than the run waits.
    BreaksConnections,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, EnumIter)]
#[strum(serialize_all = "camelCase")]
pub enum Policy {
    Backup,
    WipeRemoved,
    RemoveFailedJoins,
    /// The file has the `ssh` driver. The hosts behave as with the life's own driver, and show their facts.
    Refresh,
    AllowOutage,
    /// The `exec` driver has no `putAside` program.
    NoPutAside,
    /// No host has room for a new member beside the old data.
    SmallDisks,
    /// The file has `backup: none`. Only a hint leads to that.
    NoBackup,
}

/// What the topology file asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    pub members: Vec<Entry>,
    pub minor: u16,
    /// In units of 16 MiB. `None`: the file has no such line.
    pub quota: Option<u64>,
    /// In milliseconds. Unlike the quota, etcd does not report it.
    pub heartbeat: Option<u64>,
    pub tls: TlsSection,
}

/// What happens between two commands in a life with `install` and `tls`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Incident {
    /// `days 250`.
    DaysPass(u16),
    /// `other-binary 2`: somebody installs another minor version on a host, and restarts nothing.
    OtherBinary(u8),
    /// `clock 2 -180`: the clock of a host is set to be this many minutes ahead.
    Clock(u8, i16),
    /// `operator-clock 120`.
    OperatorClock(i16),
    /// `without ca-key`.
    Without(Supply),
    /// `with ca-key`.
    With(Supply),
}

/// What `install` and `tls` need on the operator's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Supply {
    Archives,
    CaKey,
}

/// `m2`, or with all marks `m2@12:2390+/tls/copy/learner`. `+` is another client port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub number: u8,
    pub host: u8,
    pub peer_port: u16,
    pub client_port: u16,
    pub has_tls: bool,
    pub copies: bool,
    pub is_learner: bool,
    /// `data: inPlace`, which only a help asks for.
    pub stays_in_place: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    /// The operator edits the file. Without the hook `install`, the operator also installs its version on every host.
    File(File),
    Run(Command, Option<Mishap>),
    Fault(Fault),
    Repair(Repair),
    NextPrepare(Misdeed),
    Incident(Incident),
    /// The operator ends every etcd, and deletes all data.
    Erase,
    /// A different operator reverts the last edit of the file, applies it, and follows at most one hint.
    Revert,
    /// A colleague on another machine runs `status --hosts`, and the command with which it continues an apply.
    Handover,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// `apply -f FILE --yes`.
    Apply(Flags),
    /// `plan -f FILE -o PLAN`.
    Plan(Flags),
    /// `apply PLAN`, for the plan that was saved this many plans before the last.
    ApplySaved(usize),
    /// `recover -o PLAN`, with `--lost` for the hosts that are gone, and then `apply PLAN`.
    Recover(Flags),
    Backup,
    Status,
    /// Does what the first help of the last command says.
    Help,
    /// `doctor --hosts` and its remedies, until it finds nothing.
    Doctor,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    pub switches: Vec<Switch>,
    pub restart: Vec<String>,
    pub reboot: Vec<String>,
    pub replace: Vec<String>,
    pub defragment: Vec<String>,
    pub lost: Vec<String>,
    pub until: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Switch {
    AllowOutage,
    Bootstrap,
    Destroy,
    Downgrade,
    FreeSpace,
    InPlace,
    /// With the newest backup.
    Backup,
    ForeignBackup,
    /// `apply -f FILE` with the flags of this `recover`, in place of a saved plan.
    AtOnce,
    NoRefresh,
}

/// `! kill after install 2`: what goes wrong at the second call of the hook `install`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mishap {
    pub blow: Blow,
    pub moment: Moment,
    pub target: Target,
    pub nth: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blow {
    Accident(Accident),
    Fault(Fault),
}

/// What happens to a command, or to the thing that it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Accident {
    CtrlC,
    CtrlCTwice,
    Kill,
    /// A program fails, or a request or its answer is lost.
    Fail,
    Hang,
    /// The next etcd needs 6 s to start.
    Slow,
    /// The process stands still until its lock has expired, and a second operator has applied another heartbeat.
    Suspend,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString)]
#[strum(serialize_all = "camelCase")]
pub enum Moment {
    Before,
    After,
}

/// A kind of effect of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, EnumIter)]
#[strum(serialize_all = "camelCase")]
pub enum Target {
    /// Also the hook `beforeReboot`.
    Install,
    BeforeStop,
    AfterStart,
    /// Work on a host.
    Job,
    /// A step by etcd's API.
    Call,
    /// One of etcdplan's keys is written or deleted.
    Write,
    Prepare,
    /// A file that `install` or `tls` puts on a host.
    Provide,
    /// The plan is made, and the operator reads it. Only a fault strikes there, and only in written stories.
    Prompt,
}

/// `reboot 2`: what happens to a host. `fill` and `grow` ignore the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    pub kind: FaultKind,
    pub host: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum FaultKind {
    Reboot,
    /// etcd dies, and nothing starts it again.
    Crash,
    Off,
    On,
    /// The host and its disk are gone for good.
    Vanish,
    /// The host's etcd has a flag that the other minor versions lack.
    OddFlag,
    /// The host's etcd gives no hash of its data.
    NoHash,
    /// The history fills the database.
    Fill,
    /// The database grows to three quarters of the smallest quota, which raises no alarm.
    Grow,
    /// The disk of the data has no room for a start.
    FullDisk,
    ReadOnly,
    /// The next boot mounts an empty disk over the data.
    Unmounted,
    /// A stored variable has a value on which etcd exits.
    BadSetting,
    /// Somebody edits the stored heartbeat. etcd gets it at its next start.
    Drift,
    /// The host gets a new operating system, and is bare.
    Reinstall,
}

/// `delete-data 2`: what somebody does on a host without etcdplan, as guides and forums suggest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repair {
    pub kind: RepairKind,
    pub host: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumString, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum RepairKind {
    DeleteData,
    DeleteWal,
    /// `etcdctl member remove`.
    MemberRemove,
    /// `etcdctl member add`, and the settings for a join.
    MemberAdd,
    /// The same, but the command has an address that no host has.
    MemberAddTypo,
    /// The same, but the command has `http` for `https`.
    MemberAddHttp,
    /// `initial-cluster-state: new`.
    StateNew,
    /// The same, and `initial-cluster` has only this member.
    Alone,
    /// The setting stays after the start.
    ForceNewCluster,
    /// From the first other host that has some.
    CopyData,
    CopySettings,
    /// `systemctl enable` and `systemctl restart`.
    Start,
}

/// The faults that a running etcd does not notice, and that only the facts of its host show.
pub const DEFECTS: [FaultKind; 4] =
    [FaultKind::FullDisk, FaultKind::ReadOnly, FaultKind::Unmounted, FaultKind::BadSetting];

impl Site {
    pub fn has(&self, hook: HookKind) -> bool {
        self.hooks.contains(&hook)
    }

    pub fn keeps_originals(&self) -> bool {
        self.driver == Driver::Process || self.refreshes()
    }

    pub fn refreshes(&self) -> bool {
        self.policies.contains(&Policy::Refresh)
    }

    pub fn prepares(&self) -> bool {
        self.has(HookKind::Prepare) || self.has(HookKind::Playbook)
    }

    /// Whether the driver finds out what a new host lacks, as `ssh` does.
    pub fn reads_new_hosts(&self) -> bool {
        self.has_bare_hosts && self.refreshes()
    }

    pub fn installs(&self) -> bool {
        self.has(HookKind::Install) || self.has(HookKind::Package)
    }
}

impl Entry {
    pub const fn new(number: u8) -> Self {
        let (peer_port, client_port) = (2380, 2379);
        Self {
            number,
            host: number,
            peer_port,
            client_port,
            has_tls: false,
            copies: false,
            is_learner: false,
            stays_in_place: false,
        }
    }

    pub fn name(self) -> String {
        format!("m{}", self.number)
    }

    pub fn peer_url(self, network: &str) -> String {
        format!("{}://{network}.{}:{}", self.scheme(), self.host, self.peer_port)
    }

    pub fn client_url(self, network: &str) -> String {
        format!("{}://{network}.{}:{}", self.scheme(), self.host, self.client_port)
    }

    const fn scheme(self) -> &'static str {
        if self.has_tls { "https" } else { "http" }
    }
}

impl File {
    pub fn quota_bytes(&self) -> Option<u64> {
        self.quota.map(|units| units << 24)
    }

    /// The section `members` of the topology file. `network` is the first three numbers of each address.
    pub fn members_yaml(&self, network: &str) -> String {
        let entry = |entry: &Entry| {
            let host = if self.tls.http == Http::Closed && entry.has_tls {
                format!(", host: {{ listenClientURLs: [\"{}\"] }}", entry.client_url(network))
            } else {
                String::new()
            };
            format!(
                "- {{ name: {}, peerURLs: [\"{}\"], clientURLs: [\"{}\"], data: {}, role: {}{host} }}\n",
                entry.name(),
                entry.peer_url(network),
                entry.client_url(network),
                if entry.stays_in_place {
                    "inPlace"
                } else if entry.copies {
                    "copy"
                } else {
                    "auto"
                },
                if entry.is_learner { "learner" } else { "voter" },
            )
        };
        format!("members:\n{}", self.members.iter().map(entry).collect::<String>())
    }
}

impl Flags {
    pub fn has(&self, switch: Switch) -> bool {
        self.switches.contains(&switch)
    }

    pub fn with(mut self, switch: Switch) -> Self {
        if !self.has(switch) {
            self.switches.push(switch);
        }
        self
    }
}
