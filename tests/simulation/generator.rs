//! The random operator. It knows only its own file, so the same story can be told to real servers.
//!
//! Half of the lives with the `exec` driver reboot hosts instead of restarting members. In their mishaps, `job` is the
//! reboot request, and `install` is the `beforeReboot` hook. Hosts with an odd number show their boot, as over ssh.

mod access;
mod bad_changes;
mod bare_hosts;
mod handovers;
mod provisions;
mod reverts;
mod wrong_repairs;

use etcdplan::internal::{PlanPurpose, StepKind};
use fastrand::Rng;
use strum::{Display, EnumIter, IntoEnumIterator as _};

use crate::story::{
    Accident, Blow, Command, DEFECTS, Driver, Entry, Fault, FaultKind, File, Flags, HookKind, Line,
    MINORS, Mishap, Moment, Policy, Site, Story, Switch, Target,
};

const MOST_COMMANDS: usize = 30;
const MOST_MEMBERS: usize = 5;
/// The first seeds also run on real servers, which have no hosts to reboot, no slow stops and no gigabytes of data.
const REAL_SEEDS: u64 = 20;
/// One of this many lives consists of faults, wrong repairs and the advice of `doctor`.
const WRONG_REPAIRS: u64 = 11;
/// One of this many lives rolls out a poisoned setting or binary.
pub const BAD_CHANGES: u64 = 19;
/// One life in this many reverts a change of settings.
pub const REVERTS: u64 = 23;
/// One life in this many hands an interrupted apply over to a colleague.
pub const HANDOVERS: u64 = 29;
/// One life in this many has bare hosts.
pub const BARE_HOSTS: u64 = 31;
/// One life in this many has `install` and `tls` in its file.
pub const PROVISIONS: u64 = 37;
/// The quotas that a file has in turn. The large ones are above etcd's default.
const SMALL_QUOTAS: &[Option<u64>] = &[Some(1), Some(2), Some(3)];
const LARGE_QUOTAS: &[Option<u64>] = &[Some(256), Some(512), None];
/// One of this many lives has a growing database, more edits of the settings, and a second operator.
const BUSY: u64 = 3;
/// One of this many lives has `policy.refresh`, and hosts that drift.
pub const DRIFTING: u64 = 13;
/// One of this many lives has `policy.allowOutage`.
const OUTAGES_BY_POLICY: u64 = 17;
const HEARTBEATS: &[Option<u64>] = &[None, Some(150), Some(200)];

/// What the operator sets out to do with one command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Errand {
    Add,
    Remove,
    Replace,
    ReplaceInPlace,
    Move,
    Readdress,
    ChangeRole,
    Restart,
    Settings,
    Upgrade,
    Downgrade,
    /// Writes the version from before the last upgrade or downgrade into the file.
    CallOff,
    Defragment,
    FreeSpace,
    Backup,
    Recover,
    RecoverInPlace,
    RollBack,
    Destroy,
    Bootstrap,
    ApplySaved,
    /// The last command, without its mishap.
    Again,
    Help,
    Status,
}

/// An errand that leads to this kind of step. The match has no wildcard, so a new kind needs its place here.
pub const fn errand_for_step(kind: StepKind) -> Errand {
    match kind {
        StepKind::AddLearner | StepKind::Start | StepKind::Promote => Errand::Add,
        StepKind::Remove | StepKind::Stop => Errand::Remove,
        StepKind::Wipe => Errand::ReplaceInPlace,
        StepKind::MoveData => Errand::Move,
        StepKind::UpdatePeerUrls => Errand::Readdress,
        StepKind::Restart | StepKind::Reboot | StepKind::MoveLeader | StepKind::Backup => {
            Errand::Restart
        }
        StepKind::EnableDowngrade => Errand::Downgrade,
        StepKind::CancelDowngrade => Errand::CallOff,
        StepKind::Defragment => Errand::Defragment,
        StepKind::Compact | StepKind::Disarm => Errand::FreeSpace,
        StepKind::PutAside | StepKind::Restore => Errand::Recover,
        StepKind::ForceNewCluster => Errand::RecoverInPlace,
    }
}

/// An errand that leads to this kind of plan.
pub const fn errand_for_plan(purpose: PlanPurpose) -> Errand {
    match purpose {
        PlanPurpose::Change => Errand::Add,
        // Any `apply` renews certificates that have expired.
        PlanPurpose::Renewal => Errand::Again,
        PlanPurpose::Upkeep => Errand::Defragment,
        PlanPurpose::Recovery => Errand::Recover,
        PlanPurpose::RollBack => Errand::RollBack,
        PlanPurpose::Bootstrap => Errand::Bootstrap,
        PlanPurpose::Destroy => Errand::Destroy,
    }
}

/// The life with this seed, and the errand of each of its commands.
pub fn life(seed: u64) -> (Story, Vec<Errand>) {
    let mut rng = Rng::with_seed(seed);
    if seed >= REAL_SEEDS && seed.is_multiple_of(BARE_HOSTS) {
        return bare_hosts::life(rng);
    }
    if seed >= REAL_SEEDS && seed.is_multiple_of(PROVISIONS) {
        return provisions::life(rng);
    }
    if seed >= REAL_SEEDS && seed.is_multiple_of(WRONG_REPAIRS) {
        return (wrong_repairs::story(&mut rng), Vec::new());
    }
    if seed >= REAL_SEEDS && seed.is_multiple_of(BAD_CHANGES) {
        return (bad_changes::story(&mut rng), Vec::new());
    }
    if seed >= REAL_SEEDS && seed.is_multiple_of(HANDOVERS) {
        return (handovers::story(&mut rng), Vec::new());
    }
    if seed >= REAL_SEEDS && seed.is_multiple_of(REVERTS) {
        return (reverts::story(&mut rng), Vec::new());
    }
    let members = (1..=pick(&mut rng, &[1, 1, 2, 3, 3, 3, 3, 4, 5, 5])).map(Entry::new).collect();
    let quotas = if seed >= REAL_SEEDS && seed % 5 == 1 { LARGE_QUOTAS } else { SMALL_QUOTAS };
    let is_busy = seed >= REAL_SEEDS && (seed / 4).is_multiple_of(BUSY);
    let quota = if is_busy { pick(&mut rng, quotas) } else { quotas[0] };
    let drifts = seed >= REAL_SEEDS && seed.is_multiple_of(DRIFTING);
    let file = File {
        members,
        minor: rng.u16(MINORS),
        quota,
        heartbeat: drifts.then_some(150),
        tls: <_>::default(),
    };
    let install = pick(&mut rng, &[None, Some(HookKind::Install), Some(HookKind::Package)]);
    let site = Site {
        stops_slowly: seed >= REAL_SEEDS && seed % 3 == 1,
        has_idle_clients: false,
        lacks_record: seed % 4 == 2,
        has_bare_hosts: false,
        provisions: false,
        unlisted: <_>::default(),
        poison: None,
        joins_stall: seed >= REAL_SEEDS && seed % 5 == 3,
        is_kubernetes: seed >= REAL_SEEDS && seed % 7 == 2,
        driver: if drifts {
            Driver::Exec
        } else {
            pick(&mut rng, &[Driver::Process, Driver::Exec])
        },
        hooks: install.into_iter().chain(rng.bool().then_some(HookKind::Drain)).collect(),
        policies: Policy::iter()
            .filter(|policy| match policy {
                // It draws no number, so that the other seeds keep their stories.
                Policy::Refresh => drifts,
                Policy::AllowOutage => seed >= REAL_SEEDS && seed.is_multiple_of(OUTAGES_BY_POLICY),
                Policy::NoBackup => false,
                Policy::NoPutAside => seed >= REAL_SEEDS && seed % 7 == 3,
                Policy::SmallDisks => seed >= REAL_SEEDS && seed % 7 == 5,
                _ => rng.u8(..4) == 0,
            })
            .collect(),
    };
    // Each life keeps to some errands, and has its own share of bad luck. Rare combinations then occur far more often
    // than if all lives were alike.
    let mut errands: Vec<_> = Errand::iter().filter(|_| rng.u8(..3) == 0).collect();
    errands.push(Errand::Again);
    // The world neither streams data nor begins a cluster as `ssh` does.
    errands.retain(|errand| !(drifts && matches!(errand, Errand::Move | Errand::Bootstrap)));
    let mut operator = Operator {
        bad_luck: pick(&mut rng, &[10, 30, 60]),
        // It draws no number either.
        reboots: site.driver == Driver::Exec && !drifts && seed >= REAL_SEEDS && seed % 4 >= 2,
        has_defects: seed >= REAL_SEEDS && seed % 7 >= 5,
        is_busy,
        earlier_minor: file.minor,
        quotas,
        story: Story { file: file.clone(), site, lines: Vec::new() },
        file,
        last: Command::Apply(Flags::default()),
        rng,
    };
    let longest = operator.rng.usize(1..=MOST_COMMANDS);
    let mut done = Vec::new();
    for _ in 0..operator.rng.usize(1..=longest) {
        let errand = pick(&mut operator.rng, &errands);
        operator.run(errand);
        done.push(errand);
    }
    (operator.story, done)
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

struct Operator {
    rng: Rng,
    story: Story,
    file: File,
    earlier_minor: u16,
    quotas: &'static [Option<u64>],
    last: Command,
    /// In percent: how many commands have a mishap.
    bad_luck: u8,
    /// Whether the errand `restart` reboots the hosts.
    reboots: bool,
    /// Whether hosts get broken disks and bad settings.
    has_defects: bool,
    is_busy: bool,
}

impl Operator {
    fn run(&mut self, errand: Errand) {
        if self.chance(self.bad_luck / 2) {
            let fault = self.fault();
            self.story.lines.push(Line::Fault(fault));
        }
        let drift = if self.story.site.has_bare_hosts { 10 } else { 50 };
        if self.story.site.refreshes() && self.chance(drift) {
            let place = self.rng.usize(..self.file.members.len());
            let host = self.file.members[place].host;
            self.cause(FaultKind::Drift, host);
            if self.chance(40) {
                self.cause(FaultKind::Reboot, host);
            }
        }
        let before = self.file.clone();
        let mut command = self.prepare(errand);
        // Settings ride along with every kind of plan.
        if self.is_busy && self.chance(20) {
            self.file.quota = pick(&mut self.rng, self.quotas);
        }
        if self.is_busy && self.chance(20) {
            self.file.heartbeat = pick(&mut self.rng, HEARTBEATS);
        }
        if self.file != before {
            self.story.lines.push(Line::File(self.file.clone()));
        }
        self.last = command.clone();
        if let Command::Apply(flags) = &command
            && self.chance(15)
        {
            command = Command::Plan(flags.clone());
            if self.is_busy && self.chance(50) {
                self.story.lines.push(Line::Run(command, None));
                self.cause(FaultKind::Grow, 1);
                command = Command::ApplySaved(0);
            }
        }
        if let Command::Apply(flags) | Command::Recover(flags) = &mut command
            && self.chance(self.bad_luck / 2)
        {
            flags.until = Some(self.rng.usize(1..=4));
        }
        if let Command::Recover(flags) = &mut command
            && !flags.has(Switch::AtOnce)
            && !self.story.lines.len().is_multiple_of(3)
        {
            flags.switches.push(Switch::AtOnce);
        }
        let acts = !matches!(command, Command::Plan(_) | Command::Status | Command::Backup);
        let mishap = (acts && self.chance(self.bad_luck)).then(|| self.mishap());
        self.story.lines.push(Line::Run(command, mishap));
    }

    /// Edits the file, causes what the errand is about, and returns its command.
    fn prepare(&mut self, errand: Errand) -> Command {
        let mut flags = Flags::default();
        let place = self.rng.usize(..self.file.members.len());
        let (name, count) = (self.file.members[place].name(), self.file.members.len());
        let voters = self.file.members.iter().filter(|entry| !entry.is_learner).count();
        let is_last_voter = voters == 1 && !self.file.members[place].is_learner;
        let one_or_all = vec![if self.rng.bool() { name.clone() } else { "all".to_owned() }];
        let new = self.new_entry();
        let entry = &mut self.file.members[place];
        match errand {
            Errand::Add if count < MOST_MEMBERS => self.file.members.push(new),
            Errand::Remove if !is_last_voter => drop(self.file.members.remove(place)),
            Errand::ChangeRole if !is_last_voter && (entry.is_learner || voters == count) => {
                entry.is_learner = !entry.is_learner;
            }
            Errand::Add | Errand::Remove | Errand::ChangeRole => {}
            Errand::Replace => *entry = Entry { is_learner: entry.is_learner, ..new },
            Errand::ReplaceInPlace => {
                let host = entry.host;
                self.may_reinstall(host);
                flags.replace = vec![name];
            }
            Errand::Move => (entry.host, entry.copies) = ((entry.host + 10) % 20, true),
            Errand::Readdress if self.rng.bool() => entry.peer_port = 2380 + 2390 - entry.peer_port,
            Errand::Readdress => entry.client_port = 2379 + 2479 - entry.client_port,
            Errand::Restart if self.reboots => flags.reboot = one_or_all,
            Errand::Restart => flags.restart = one_or_all,
            Errand::Settings => {
                let mut turns =
                    self.quotas.iter().cycle().skip_while(|quota| **quota != self.file.quota);
                self.file.quota = *turns.nth(1).unwrap();
            }
            Errand::Upgrade => self.set_minor(self.file.minor + 1),
            Errand::Downgrade => {
                self.set_minor(self.file.minor - 1);
                flags = flags.with(Switch::Downgrade);
            }
            Errand::CallOff => self.set_minor(self.earlier_minor),
            Errand::Defragment => flags.defragment = one_or_all,
            Errand::FreeSpace => {
                self.cause(FaultKind::Fill, 1);
                flags = flags.with(Switch::FreeSpace);
            }
            Errand::Backup => return Command::Backup,
            Errand::Recover | Errand::RecoverInPlace => return self.lose_quorum(errand),
            Errand::RollBack => {
                return Command::Recover(flags.with(Switch::Backup).with(Switch::AllowOutage));
            }
            Errand::Destroy => flags = flags.with(Switch::Destroy).with(Switch::AllowOutage),
            Errand::Bootstrap => {
                self.story.lines.push(Line::Erase);
                self.file.members.clone().iter().for_each(|entry| self.may_reinstall(entry.host));
                return Command::Apply(flags.with(Switch::Bootstrap));
            }
            Errand::ApplySaved => return Command::ApplySaved(self.rng.usize(..3)),
            Errand::Again => return self.last.clone(),
            Errand::Help => return Command::Help,
            Errand::Status => return Command::Status,
        }
        let needs_outage = if voters <= 2 { 85 } else { 10 };
        Command::Apply(if self.chance(needs_outage) {
            flags.with(Switch::AllowOutage)
        } else {
            flags
        })
    }

    fn set_minor(&mut self, minor: u16) {
        if MINORS.contains(&minor) {
            self.earlier_minor = std::mem::replace(&mut self.file.minor, minor);
        }
    }

    /// Most of the time a majority goes down first. Hosts that vanish get successors in the file.
    fn lose_quorum(&mut self, errand: Errand) -> Command {
        let kind = pick(&mut self.rng, &[FaultKind::Vanish, FaultKind::Vanish, FaultKind::Crash]);
        let is_bare = self.story.site.has_bare_hosts;
        let kind = if is_bare && self.chance(25) { FaultKind::Reinstall } else { kind };
        let loses_all = is_bare && errand == Errand::Recover && self.chance(30);
        let mut places: Vec<_> = (0..self.file.members.len()).collect();
        self.rng.shuffle(&mut places);
        if !loses_all {
            places.truncate(if self.chance(80) { places.len().div_ceil(2) } else { 0 });
        }
        for place in places {
            let Entry { host, is_learner, .. } = self.file.members[place];
            self.cause(kind, host);
            if kind == FaultKind::Vanish && self.chance(80) {
                self.file.members[place] = Entry { is_learner, ..self.new_entry() };
            }
        }
        Command::Recover(match errand {
            Errand::RecoverInPlace => Flags::default().with(Switch::InPlace),
            _ if loses_all || self.chance(25) => Flags::default().with(Switch::Backup),
            _ => Flags::default(),
        })
    }

    fn may_reinstall(&mut self, host: u8) {
        if self.story.site.has_bare_hosts && self.chance(60) {
            self.cause(FaultKind::Reinstall, host);
        }
    }

    fn cause(&mut self, kind: FaultKind, host: u8) {
        self.story.lines.push(Line::Fault(Fault { kind, host }));
    }

    /// An entry that the file does not have. Its host may have had a member before.
    fn new_entry(&mut self) -> Entry {
        let is_free = |number: &u8| self.file.members.iter().all(|entry| entry.number != *number);
        let free: Vec<_> = (1..=9).filter(is_free).collect();
        let has_tls = self.story.site.provisions && self.file.members[0].has_tls;
        Entry { has_tls, ..Entry::new(pick(&mut self.rng, &free)) }
    }

    fn fault(&mut self) -> Fault {
        let place = self.rng.usize(..self.file.members.len());
        // Few lives would get far if hosts vanished as often as they reboot.
        let is_defect = self.has_defects && self.rng.bool();
        let kinds: Vec<_> = FaultKind::iter()
            .filter(|kind| DEFECTS.contains(kind) == is_defect)
            .filter(|kind| self.is_busy || *kind != FaultKind::Grow)
            .filter(|kind| *kind != FaultKind::Drift)
            .filter(|kind| self.story.site.has_bare_hosts || *kind != FaultKind::Reinstall)
            .collect();
        let kind = match pick(&mut self.rng, &kinds) {
            _ if self.story.site.has_bare_hosts && self.chance(15) => FaultKind::Reinstall,
            _ if self.story.site.refreshes() && self.chance(40) => FaultKind::Drift,
            FaultKind::Vanish if self.chance(60) => FaultKind::Reboot,
            kind => kind,
        };
        Fault { kind, host: self.file.members[place].host }
    }

    fn mishap(&mut self) -> Mishap {
        let site = &self.story.site;
        let occurs = |target: &Target| match target {
            Target::Install => site.installs(),
            Target::BeforeStop | Target::AfterStart => site.has(HookKind::Drain),
            Target::Job | Target::Call | Target::Write => true,
            Target::Prepare => site.prepares(),
            Target::Provide => site.provisions,
            Target::Prompt => false,
        };
        let targets: Vec<_> = Target::iter().filter(occurs).collect();
        let accidents: Vec<_> =
            Accident::iter().filter(|it| self.is_busy || *it != Accident::Suspend).collect();
        Mishap {
            blow: if self.chance(70) {
                Blow::Accident(pick(&mut self.rng, &accidents))
            } else {
                Blow::Fault(self.fault())
            },
            moment: pick(&mut self.rng, &[Moment::Before, Moment::After]),
            target: pick(&mut self.rng, &targets),
            nth: pick(&mut self.rng, &[1, 1, 1, 1, 2, 2, 3, 4, 6]),
        }
    }

    fn chance(&mut self, percent: u8) -> bool {
        self.rng.u8(..100) < percent
    }
}
