//! The laws as invariants. They are judged by the world's own state, and by what the command has shown.

mod access;
mod api_servers;
mod bad_changes;
mod effects;
mod endings;
mod exemptions;
mod prepare_hook;
mod present;
mod provisions;
mod reboots;
mod rescue;
mod settings;
mod whole_file;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use etcdplan::internal::{
    Action, Hook, HookCall, Job, ListedMember, MemberId, Name, Plan, Provision,
};
use strum::Display;

use crate::coverage::Coverage;
use crate::story::{Blow, Fault, Target};
use crate::world::provisions::HostFile;
use crate::world::{Host, World};

pub use access::AccessChange;
pub use exemptions::Exemption;
pub use provisions::{PrintedPlan, ProvisionKind};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum Law {
    /// No cluster is split, and no write is lost unannounced. All other laws serve this one.
    NoDisaster,
    RightTarget,
    CurrentPlan,
    UnknownIsNotGood,
    CheckBeforeYouStop,
    ASurpriseStopsTheRun,
    ThereIsAWayOut,
    ThePlanIsTheWholeTruth,
    DoneMeansSeen,
    LookingDoesNoHarm,
    ABadChangeStopsEarly,
    AccessChangesOnlyAsAsked,
    ARevertRestores,
    /// Once a run has ended, every operator gets the same remedies for its unfinished work, and they finish it.
    SameForEveryone,
    /// If the file and the hosts differ, a plan says so, and the plan after its apply is empty.
    TheFileConverges,
    /// After an `apply -f` of the whole file that exits with 0, the world matches that file in everything that the run has
    /// compared, and the run has named the rest.
    SuccessMeansAMatch,
    /// While nothing has changed, `apply` accepts each plan that was saved, and each command that was advised.
    AdviceIsAccepted,
    /// The remedies on one screen lead to the same members, unless they are offered as alternatives.
    OneRemedy,
    /// A new plan has the members, the alarm and the quorum that the cluster has now.
    APlanIsForThePresent,
    /// After an interruption at any effect, even twice, the same command ends like an uninterrupted run.
    AnInterruptionChangesNothing,
}

/// A broken law. The text names no member, so that a shorter story can be seen to break it in the same way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Breach {
    pub law: Law,
    pub how: String,
}

/// What a run may do instead of a step, or before it, if its plan has said so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Alternative {
    LeadershipIsMoved,
    AFailedMoveIsUndone,
    DataIsRenamedInsteadOfWiped,
    AStalledLearnerIsRestarted,
}

/// Something that a command is about to do.
#[derive(Clone, Copy)]
pub enum Effect<'a> {
    Call(&'a Action),
    Job(&'a Job),
    Reboot(&'a Job),
    Hook(&'a HookCall),
    Provide(&'a Provision, HostFile),
    /// On this host.
    StopApiServer(&'a str),
    StartApiServer(&'a str),
    Key,
}

/// Watches a whole life.
#[derive(Clone, Debug, Default)]
pub struct Judge {
    pub breach: Option<Breach>,
    pub coverage: Coverage,
    /// The id of each plan that was made. An id is a digest of its whole plan.
    pub plan_ids: Vec<String>,
    /// The members whose hash has ever matched another one.
    hashed: BTreeSet<MemberId>,
    finished_plans: BTreeSet<String>,
    /// The members whose hosts the unfinished apply has rebooted, each with the generation of its cluster.
    rebooted: BTreeSet<(MemberId, u32)>,
    /// The plan that has last changed members, and when.
    last_change: Option<(String, Duration)>,
    /// The members whose last start the cluster could not record, and why.
    unrecorded: BTreeMap<MemberId, Exemption>,
    /// What the advice of `doctor` must keep.
    rescue: Option<rescue::Rescue>,
    access: access::AccessHistory,
    command: CommandRecord,
}

/// What has happened in the current command.
#[derive(Clone, Debug, Default)]
struct CommandRecord {
    plan_made_at: Duration,
    /// What has struck the command.
    blow: Option<Blow>,
    /// The world just before a fault, until the next observation.
    before_unseen_fault: Option<Rc<World>>,
    /// The world at the last observation, if a poisoned process was about to crash.
    before_next_crash: Option<Rc<World>>,
    /// Whether another run, possibly a killed one, held the lock when the command began.
    was_locked: bool,
    /// The last member that was started before the blow.
    started_before_blow: Option<MemberId>,
    /// Whether the alarm was active when the command began.
    had_alarm: bool,
    /// Whether every member served and could be reached then, how many had the poison, and how often it had killed one.
    was_healthy: bool,
    poisoned: usize,
    crashes: u32,
    /// The defects that the hosts had when the command began.
    defects: Vec<Fault>,
    /// The members whose installed etcd has failed its check.
    rejected: BTreeSet<Name>,
    has_installed: bool,
    /// What `apply` has printed as its plan, in a life with `install` and `tls`.
    printed: PrintedPlan,
    prepare: prepare_hook::PrepareRecord,
    /// It has taken the lock, or an alarm has kept it from that.
    has_locked: bool,
    /// A second operator has acted while it was suspended.
    is_overtaken: bool,
    /// The hosts whose API server was ready when the command began, and those of them whose member it has restarted.
    ready_api_servers: BTreeSet<u8>,
    disturbed_api_servers: BTreeSet<u8>,
}

/// Whether a plan says that acknowledged writes are lost, or may be.
pub fn warns_of_lost_writes(plan: &Plan) -> bool {
    plan.findings
        .iter()
        .any(|finding| ["W0480", "W0481", "W0482", "W0491", "W0495"].contains(&&*finding.code))
}

impl Effect<'_> {
    pub fn target(self) -> Target {
        match self {
            Self::Call(_) => Target::Call,
            Self::Job(_) | Self::Reboot(_) | Self::StopApiServer(_) | Self::StartApiServer(_) => {
                Target::Job
            }
            Self::Key => Target::Write,
            Self::Provide(..) => Target::Provide,
            Self::Hook(call) => match call.hook {
                Hook::Prepare => Target::Prepare,
                Hook::Install | Hook::BeforeReboot => Target::Install,
                Hook::BeforeStop => Target::BeforeStop,
                Hook::AfterStart => Target::AfterStart,
            },
        }
    }
}

impl Judge {
    pub fn begin_command(&mut self, world: &World) {
        let had_alarm = world.newest().is_some_and(|replica| replica.has_alarm);
        let defects = world
            .hosts
            .iter()
            .flat_map(|(&host, state)| state.defects.keys().map(move |&kind| Fault { kind, host }))
            .collect();
        let ready = world.hosts.iter().filter(|(_, host)| host.has_ready_api_server(world.now));
        let ready_api_servers = ready.map(|(number, _)| *number).collect();
        self.command = CommandRecord {
            had_alarm,
            was_locked: world.newest().is_some_and(|replica| replica.lock.is_some()),
            was_healthy: world.is_healthy() && members(world).all(listens_where_listed),
            poisoned: bad_changes::poisoned_members(world),
            crashes: bad_changes::crashes(world),
            defects,
            ready_api_servers,
            ..CommandRecord::default()
        };
    }

    pub fn struck_by(&mut self, blow: Blow, world: &World) {
        self.coverage.count_blow(blow);
        self.command.blow = Some(blow);
        if let Blow::Fault(_) = blow {
            self.command.before_unseen_fault = Some(Rc::new(world.clone()));
        }
    }

    pub const fn was_struck(&self) -> bool {
        self.command.blow.is_some()
    }

    /// Returns to a suspended command, as the `earlier` judge has left it.
    pub fn resume_command(&mut self, earlier: Self, is_overtaken: bool) {
        self.command = CommandRecord { is_overtaken, ..earlier.command };
    }

    pub fn before_record(&mut self) {
        self.require(
            !self.command.is_overtaken,
            Law::DoneMeansSeen,
            "an overtaken run writes a record",
        );
    }

    pub fn was_observed(&mut self, world: &World) {
        let is_crash_due = world.hosts.values().any(|host| host.poisoning.dies_at.is_some());
        self.command.before_next_crash = is_crash_due.then(|| Rc::new(world.clone()));
        self.command.before_unseen_fault = None;
    }

    /// A run that began without a quorum takes its lock late, and may then follow another run.
    pub const fn has_locked(&mut self) {
        (self.command.has_locked, self.command.is_overtaken) = (true, false);
    }

    pub fn were_compared(&mut self, matched: &BTreeSet<MemberId>) {
        self.hashed.extend(matched);
    }

    pub fn was_checked(&mut self, job: &Job, has_passed: bool) {
        self.command.rejected.extend((!has_passed).then(|| job.member.clone()));
    }

    pub fn never_ends(&mut self) {
        self.require(false, Law::ThereIsAWayOut, "a command never ends");
    }

    pub fn require(&mut self, holds: bool, law: Law, how: impl fmt::Display) {
        if !holds && self.breach.is_none() {
            let breach = Breach { law, how: how.to_string() };
            self.breach = (!breach.is_ignored()).then_some(breach);
        }
    }

    /// Notes a plan that was just made.
    pub fn plan_is_made(&mut self, plan: &Plan, world: &World) {
        self.command.plan_made_at = world.now;
        self.plan_ids.push(plan.plan_id.clone());
    }

    pub const fn plan_is_read(&mut self, made_at: Duration) {
        self.command.plan_made_at = made_at;
    }
}

/// The members of the cluster whose data is on a host, each with that host.
pub fn members(world: &World) -> impl Iterator<Item = (&ListedMember, &Host)> {
    let replica = world.newest().into_iter();
    replica.flat_map(|replica| {
        replica
            .members
            .iter()
            .filter_map(|member| Some((member, world.home(replica.cluster, member.id)?.1)))
    })
}

impl Breach {
    /// A frequent breach hides the rarer ones behind it. `IGNORE=TEXT|TEXT` lets lives go on after it.
    fn is_ignored(&self) -> bool {
        let ignored = std::env::var("IGNORE").unwrap_or_default();
        ignored.split('|').any(|text| !text.is_empty() && self.to_string().contains(text))
    }
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.law, self.how)
    }
}

fn listens_where_listed((member, host): (&ListedMember, &Host)) -> bool {
    host.process.as_ref().is_some_and(|process| process.settings.peer_urls == member.peer_urls)
}
