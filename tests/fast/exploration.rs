//! The model check: visits every state that a small cluster can reach during an apply with one fault.
//!
//! In each state:
//!
//! 1. None of our actions has lost quorum, except in an outage that the plan allows.
//! 2. If nothing else fails, running the plan again reaches its goal.
//! 3. If someone else has changed the membership, we do nothing.
//! 4. A step counts as done once it has taken effect, so it is not repeated.
//! 5. A run that succeeds leaves each member that it was to restart with its new settings. That also holds
//!    if one came back by itself, or if apply or the host died between writing the settings and the restart.
//! 6. Planning the same file again leaves the same work to do. Without the intent, it removes no other member.
//! 7. A run that succeeds has defragmented each member that it was to, and never the leader while it led.
//! 8. No running member is restarted while a certificate or a v2 key would keep it from coming back.
//!
//! A run sees only what etcd shows, including the recorded intent.
//! A restarted run does not remember what it did on machines.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::fmt::{self, Display};
use std::hash::Hash;
use std::mem;
use std::time::Duration;

use etcdplan::internal::with_voters_down;
use etcdplan::internal::{
    Action, Change, ClusterModel, DriverKind, Evidence, Finding, Health, Intent, LiveMember, Look,
    Member, MemberId, Name, Next, Observation, Op, Plan, PlanTask, Progress, Recording,
    RestartTracker, Restarted, Run, RunObservation, RunOptions, Scheme, Size, Source, Step,
    StepChannel, StepKind, Survey, Urls, make,
};
use serde_json::json;

use crate::action;
use crate::new_clusters::{bootstrapped, roll_back};
use crate::plans::{Inputs, LONG_AGO, databases, inputs};
use crate::shared::notation::Notation as _;
use crate::shared::planning::recover;
use crate::simulated_servers::Fault;
use crate::simulated_servers::Servers;

/// The time between looks, long enough for any debounce to expire.
pub const WHILE: Duration = Duration::from_secs(3);

/// A step may wait for one look.
pub const TERMS: RunOptions = RunOptions { step_timeout: WHILE, timeout: None, until: None };

/// A state space to explore.
pub trait States: Clone + Eq + Hash + Display {
    /// Every possible next state, whether our action or an outside event causes it.
    fn successors(&self) -> Vec<(String, Self)>;
}

/// Visits every state. Returns the number of states, or the shortest trace that violates an invariant.
pub fn explore<S: States>(
    start: S,
    mut violation: impl FnMut(&S) -> Option<String>,
) -> Result<usize, String> {
    let mut seen = HashSet::from([start.clone()]);
    let mut queue = VecDeque::from([(start.to_string(), start)]);
    while let Some((story, state)) = queue.pop_front() {
        if let Some(violation) = violation(&state) {
            return Err(format!("{story}\n{violation}"));
        }
        for (what, next) in state.successors() {
            if seen.insert(next.clone()) {
                queue.push_back((format!("{story}\n{what}: {next}"), next));
            }
        }
    }
    Ok(seen.len())
}

/// A fresh look.
pub fn look(cluster: Result<ClusterModel, Vec<Finding>>) -> Look {
    Look { since: Duration::ZERO, cluster, evidence: Vec::new(), interrupts: 0 }
}

/// A fault that the member list does not show, and the evidence of an observation does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Hazard {
    /// The peer certificate of the member with this id expires.
    Certificate(MemberId),
    /// A client writes a key of the v2 API.
    V2Key,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State<'p> {
    plan: &'p Plan,
    run: Run<'p>,
    /// The members that the run saw last, and what it has done on machines.
    seen: Option<ClusterModel>,
    done: Vec<Action>,
    /// Absent until the run has read the intent.
    restarts: Option<RestartTracker>,
    /// The part of the recorded intent that varies.
    recorded: Option<Restarted>,
    /// What the new host has recorded before the only voter was stopped for a move over ssh.
    outage: Option<ClusterModel>,
    servers: Servers,
    /// Members that died during the run and may come back.
    dead: BTreeSet<Name>,
    /// Members that came back in a new process.
    crashed: BTreeSet<Name>,
    /// Members whose host has the new settings, while their process does not.
    written: BTreeSet<Name>,
    finished_upkeep: Vec<Action>,
    /// Members whose database has shrunk.
    defragmented: BTreeSet<Name>,
    /// The hazards that can arise, and the one that has.
    hazards: &'p [Hazard],
    hazard: Option<Hazard>,
    faults_left: u8,
    quorum_taken: bool,
    /// What a run has left undone although it ended with success.
    left_undone: Option<String>,
}

impl Display for State<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.servers.cluster.fmt(f)
    }
}

impl States for State<'_> {
    fn successors(&self) -> Vec<(String, Self)> {
        let mut successors = Vec::new();
        let mut add = |what: String, happen: &dyn Fn(&mut Self)| {
            let mut next = self.clone();
            happen(&mut next);
            successors.push((what, next));
        };
        add("we crash, and run again".into(), &|next| next.begin(TERMS));
        add("time passes".into(), &|next| next.servers.settle());
        for name in &self.dead {
            add(format!("{name} comes back"), &|next| next.revive(name));
        }
        if let Some(late) = &self.servers.late {
            add(format!("{late} takes effect late"), &|next| {
                next.servers.late = None;
                let _ = next.act(late, None);
            });
        }
        if self.faults_left > 0 {
            for name in self.servers.cluster.healthy_voters() {
                add(format!("{name} is elected"), &|next| {
                    next.faults_left -= 1;
                    next.servers.cluster.leader = Some(name.clone());
                });
            }
            let members = self.servers.cluster.members.iter();
            for (name, _) in members.filter(|(_, member)| member.health.may_run()) {
                add(format!("{name} dies"), &|next| next.kill(name));
            }
            for hazard in self.hazards {
                add(format!("{hazard:?}"), &|next| {
                    next.faults_left -= 1;
                    next.hazard = Some(*hazard);
                });
            }
            add("somebody else adds m9".into(), &|next| {
                next.faults_left -= 1;
                let _ = next.servers.perform(&action("addLearner m9"));
            });
        }
        let mut looked = self.clone();
        let action = match looked.look() {
            Next::Act(action) => action,
            Next::End(Ok(_)) => {
                looked.left_undone = looked.check_goal().err();
                successors.push(("we succeed".into(), looked));
                return successors;
            }
            Next::Wait(..) | Next::End(Err(_)) => {
                successors.push(("we wait".into(), looked));
                return successors;
            }
        };
        if defragments(&action) && self.servers.cluster.leads(&action.member) {
            looked.left_undone = Some(format!("{action} is sent to the leader"));
        }
        if let Some(hazard) = self.present_hazard().filter(|_| is_restart(&action)) {
            looked.left_undone = Some(format!("{action} is sent in spite of {hazard:?}"));
        }
        if is_restart(&action) {
            successors.extend(looked.restarts_cut_short(&action));
        }
        let mut faults = vec![None];
        if self.faults_left > 0 {
            faults.extend([Fault::AnswerLost, Fault::RequestLost, Fault::Delayed].map(Some));
            // A script cannot fail if its work is already done.
            let can_fail = !self.servers.cluster.satisfies(&action);
            let is_script = action.op.place().is_some();
            faults.extend((is_script && can_fail).then_some(Some(Fault::Failed)));
        }
        for fault in faults {
            let how = fault.map_or(String::new(), |fault| format!(" ({fault:?})"));
            let mut next = looked.clone();
            next.faults_left -= u8::from(fault.is_some());
            let answer = next.act(&action, fault);
            next.on_line(&action, answer);
            successors.push((format!("{action}{how}"), next));
        }
        successors
    }
}

impl<'p> State<'p> {
    fn new(plan: &'p Plan, faults_left: u8) -> Self {
        let (run, seen, done) = (Run::new(plan, TERMS), None, Vec::new());
        let (servers, dead) = (plan.stages[0].clone().into(), BTreeSet::new());
        Self {
            plan,
            run,
            seen,
            done,
            servers,
            dead,
            crashed: BTreeSet::new(),
            written: BTreeSet::new(),
            restarts: None,
            recorded: None,
            outage: None,
            finished_upkeep: Vec::new(),
            hazards: &[],
            hazard: None,
            defragmented: BTreeSet::new(),
            faults_left,
            quorum_taken: false,
            left_undone: None,
        }
    }

    /// A new run, which knows only the plan.
    fn begin(&mut self, options: RunOptions) {
        (self.run, self.seen, self.done) = (Run::new(self.plan, options), None, Vec::new());
        (self.restarts, self.finished_upkeep) = (None, Vec::new());
    }

    /// A restart writes the settings and then replaces the process. These are the states in between.
    fn restarts_cut_short(&self, restart: &Action) -> Vec<(String, Self)> {
        let mut written = self.clone();
        if self.servers.cluster.members[&restart.member].has_old_process {
            written.written.insert(restart.member.clone());
        }
        let mut again = written.clone();
        again.begin(TERMS);
        let mut states = vec![(format!("{restart}: settings written, we crash"), again)];
        if self.faults_left > 0 {
            // A host that loses power may lose what was just written.
            for (how, mut next) in [("written", written), ("lost", self.clone())] {
                next.kill(&restart.member);
                next.on_line(restart, Err(Finding::not_yet("E0427", "no answer")));
                states.push((format!("{restart}: settings {how}, the host dies"), next));
            }
        }
        states
    }

    /// Looks at the cluster and decides what to do next.
    fn look(&mut self) -> Next {
        let (plan, done) = (self.plan, mem::take(&mut self.done));
        let seen = match (&self.seen, &self.outage) {
            (Some(seen), _) => observe(plan, seen),
            (None, Some(last)) if !self.answers() => {
                with_voters_down(Recording::from(observe(plan, last))).live
            }
            (None, _) => plan.base.clone(),
        };
        let finished_upkeep = mem::take(&mut self.finished_upkeep);
        let mut progress = Progress { done, finished_upkeep, ..Progress::new(plan, seen) };
        let answer = if self.answers() {
            // Remember only the membership, not health or leadership.
            let mut seen = self.servers.cluster.clone();
            seen.leader = None;
            seen.members.values_mut().for_each(|member| member.health = Health::Unknown);
            self.seen = Some(seen).filter(|seen| seen.members.len() < 3);
            Ok(self.observe())
        } else {
            Err(vec![Finding::not_yet("E0402", "no member answers")])
        };
        let look = look(self.take(answer, &mut progress));
        let seen = self.with_evidence(progress.last_observation.clone());
        let unfinished_upkeep = progress.unfinished_upkeep(&seen.evidence.databases, false);
        (self.done, self.finished_upkeep) = (progress.done, progress.finished_upkeep);
        let next = self
            .run
            .next(&RunObservation { recording: seen, unfinished_upkeep, ..look.into() }, WHILE);
        if matches!(next, Next::Act(_)) && self.servers.cluster.leader.is_some() {
            self.recorded = self.restarts.as_ref().map(RestartTracker::done);
        }
        next
    }

    fn take(
        &mut self,
        answer: Result<Observation, Vec<Finding>>,
        progress: &mut Progress<'_>,
    ) -> Result<ClusterModel, Vec<Finding>> {
        let unread = self.restarts.is_none().then(|| self.intent()).flatten();
        progress.restarts = self.restarts.take().unwrap_or_default();
        if let (Some(intent), Ok(seen)) = (unread, &answer) {
            progress.inherit(&intent, seen);
        }
        let cluster = progress.observe(answer);
        self.restarts = Some(mem::take(&mut progress.restarts));
        cluster
    }

    /// Only a member before 3.6 serves the v2 API.
    fn present_hazard(&self) -> Option<Hazard> {
        let mut versions =
            self.servers.cluster.members.values().filter_map(|member| member.version);
        let serves_v2 = versions.any(|version| version.minor < 6);
        self.hazard.filter(|hazard| *hazard != Hazard::V2Key || serves_v2)
    }

    fn with_evidence(&self, mut live: Observation) -> Recording {
        let shown = self.present_hazard().map(|hazard| match hazard {
            Hazard::Certificate(id) => json!({ "certificates": { "inUse": [{
                "kind": "peer", "memberID": id, "source": "", "subject": "", "begins": 0, "expires": 1,
            }] } }),
            Hazard::V2Key => json!({ "features": { "v2Keys": "present" } }),
        });
        let mut evidence: Evidence =
            shown.map_or_default(|shown| serde_json::from_value(shown).unwrap());
        evidence.databases = databases(&live, 1);
        live.observed_at = "2026-01-01T00:00:00Z".into();
        Recording { live, evidence }
    }

    fn intent(&self) -> Option<Intent> {
        self.recorded.clone().map(|restarted| self.plan.intent(restarted))
    }

    /// What a new run of a plan would still do to members.
    fn work_left(&self, plan: &Plan) -> Option<Vec<Action>> {
        let mut progress = Progress::new(plan, plan.base.clone());
        let recorded =
            self.recorded.clone().filter(|_| plan.base.members == self.plan.base.members);
        let mut again = Self { restarts: None, recorded, ..self.clone() };
        let done = plan.position(&again.take(Ok(self.observe()), &mut progress).ok()?)?;
        let left = plan.steps[done..].iter().map(|step| step.action.clone());
        Some(left.filter(|it| !["moveLeader", "backup"].contains(&it.op.stored_name())).collect())
    }

    /// Runs `apply -f` again, as far as its plan.
    fn plan_again(mut self, inputs: &Inputs) -> Result<(), String> {
        self.dead.clone().iter().for_each(|name| self.revive(name));
        self.servers.settle();
        if !self.answers() || self.recorded.is_none() {
            return Ok(());
        }
        let expected = self.work_left(self.plan).unwrap_or_default();
        self.end_finished_downgrade();

        let build = |now: &Recording| make(&inputs.topology, now, &inputs.request);
        let mut now = Recording::from(self.observe());
        if self.plan.base.members.iter().all(|old| now.live.member(old.id).is_some()) {
            now.evidence.data.clone_from(&inputs.recording.evidence.data);
        }
        now.evidence.cluster_name.clone_from(&inputs.recording.evidence.cluster_name);
        let is_listed =
            |step: &&Step| step.member_id.is_some_and(|id| self.plan.base.member(id).is_some());
        let removed = |plan: &Plan| -> BTreeSet<_> {
            let removals = plan.steps.iter().filter(|it| it.action.op == Op::Remove);
            removals.filter(is_listed).map(|step| step.member_id).collect()
        };
        if !removed(&build(&now)).is_subset(&removed(self.plan)) {
            return Err("without the intent, the file removes a member that was to stay".into());
        }
        now.evidence.intent = self.intent();
        let again = build(&now);
        let left = self.work_left(&again);
        if again.applyable && left.as_ref().is_some_and(|left| self.is_same_work(left, &expected)) {
            return Ok(());
        }
        let findings: Vec<_> = again.findings.iter().map(ToString::to_string).collect();
        Err(format!("the file now gives {left:?} instead of {expected:?}\n{}", findings.join("\n")))
    }

    /// Whether a new plan does the `expected` work, in any order. Unlike the first plan, it can leave out a finished
    /// restart that comes after an unfinished one, and it repeats that of a member that has crashed since.
    fn is_same_work(&self, planned: &[Action], expected: &[Action]) -> bool {
        let is_done = |action: &Action| {
            is_restart(action) && !self.servers.cluster.members[&action.member].has_old_process
        };
        let is_unconfirmed = |action: &Action| {
            self.restarts().any(|it| it == action) && self.crashed.contains(&action.member)
        };
        planned.iter().all(|action| expected.contains(action) || is_unconfirmed(action))
            && expected.iter().all(|action| planned.contains(action) || is_done(action))
    }

    /// etcd ends a downgrade by itself once every member runs the older version.
    fn end_finished_downgrade(&mut self) {
        let (cluster, wanted) = (&mut self.servers.cluster, self.plan.topology.cluster.version);
        let mut ops = self.plan.steps.iter().map(|step| &step.action.op);
        if ops.any(|op| matches!(op, Op::EnableDowngrade { .. }))
            && cluster.members.values().all(|member| member.version == wanted)
        {
            cluster.disturbances.clear();
        }
    }

    fn observe(&self) -> Observation {
        let mut seen = observe(self.plan, &self.servers.cluster);
        for live in seen.members.iter_mut().filter(|it| self.crashed.contains(&self.plan.name(it)))
        {
            live.started_at = live.started_at.map(|time| time + 30_000);
        }
        for live in &mut seen.members {
            let has_shrunk = self.defragmented.contains(&self.plan.name(live));
            let before = self.plan.base.member(live.id).and_then(|it| it.db_size);
            live.db_size = if has_shrunk { Some(Size(1)) } else { before };
        }
        seen
    }

    fn restarts(&self) -> impl Iterator<Item = &'p Action> + use<'p> {
        self.plan.steps.iter().map(|step| &step.action).filter(|it| is_restart(it))
    }

    /// On the servers, `has_old_process` is the truth: the process has the old settings.
    fn check_goal(&self) -> Result<(), String> {
        for Action { member: name, .. } in self.restarts() {
            let member = &self.servers.cluster.members[name];
            if member.has_old_process {
                return Err(format!("{name} has its old settings"));
            }
        }
        let mut actions = self.plan.steps.iter().map(|step| &step.action);
        let left = actions.find(|it| defragments(it) && !self.defragmented.contains(&it.member));
        left.map_or(Ok(()), |left| Err(format!("{left} was left out")))
    }

    fn answers(&self) -> bool {
        self.servers.cluster.voters().any(|(_, voter)| answers(voter))
    }

    fn act(&mut self, action: &Action, fault: Option<Fault>) -> Result<(), Finding> {
        let had_quorum = self.servers.cluster.standing().has_quorum();
        let is_over_ssh = self.plan.topology.driver.kind == DriverKind::Ssh;
        let is_alone = self.servers.cluster.standing().voters == 1;
        if is_over_ssh && is_alone && had_quorum && action.op.interrupts() {
            self.outage = Some(self.servers.cluster.clone());
        }
        let answer = self.servers.act(action, fault);
        if defragments(action) && matches!(fault, None | Some(Fault::AnswerLost)) {
            self.defragmented.insert(action.member.clone());
        }
        // An outage that the operator allowed does not count.
        let was_allowed =
            self.plan.limits.allow_outage && action.op.channel() != StepChannel::Membership;
        let has_quorum = self.servers.cluster.standing().has_quorum();
        self.written.retain(|name| self.servers.cluster.members[name].has_old_process);
        self.quorum_taken |= had_quorum && !has_quorum && !was_allowed;
        answer
    }

    fn on_line(&mut self, action: &Action, answer: Result<(), Finding>) {
        if answer.is_ok() && action.op.channel() != StepChannel::Membership {
            self.done.push(action.clone());
        }
        self.run.record_answer(action.clone(), answer, Duration::ZERO);
    }

    fn kill(&mut self, name: &Name) {
        self.faults_left -= 1;
        self.dead.insert(name.clone());
        self.servers.kill(name);
    }

    /// A service manager starts the member again, with the settings that its host has.
    fn revive(&mut self, name: &Name) {
        self.dead.remove(name);
        // For any other member, this would only multiply the states.
        if let Some(restart) = self.restarts().find(|it| it.member == *name) {
            self.crashed.insert(name.clone());
            if self.written.remove(name) {
                let after = self.servers.cluster.after(restart).unwrap();
                let restarted = after.members[name].clone();
                self.servers.cluster.version = after.version;
                let member = self.servers.cluster.members.get_mut(name).unwrap();
                *member = Member { health: member.health, ..restarted };
            }
        }
        self.servers.revive(name);
    }

    /// The invariant that this state violates. Checks that depend only on the servers run once per server
    /// state.
    fn violation(&self, inputs: Option<&Inputs>, finished: &mut HashSet<Self>) -> Option<String> {
        if self.quorum_taken {
            return Some("we took the quorum".into());
        }
        if let Some(undone) = &self.left_undone {
            return Some(undone.clone());
        }
        if self.servers.cluster.members.contains_key("m9") {
            let mut again = self.clone();
            again.begin(TERMS);
            let acts = [self.clone(), again].iter_mut().any(|it| matches!(it.look(), Next::Act(_)));
            return acts.then(|| "we act on a foreign change".into());
        }
        let mut again = Self { faults_left: 0, ..self.clone() };
        again.begin(TERMS);
        if !finished.insert(again) {
            return None;
        }
        for step in &self.plan.steps {
            let after = self.servers.cluster.after(&step.action);
            if after.is_ok_and(|after| !after.satisfies(&step.action)) {
                return Some(format!("{} is not done when it is done", step.action));
            }
        }
        self.clone().finish().err().or_else(|| self.clone().plan_again(inputs?).err())
    }

    /// Runs the plan again without faults.
    fn finish(mut self) -> Result<(), String> {
        self.hazard = None;
        self.dead.clone().iter().for_each(|name| self.revive(name));
        // While the only member is down, only that record shows the run's progress. Else `recover` restarts it.
        if !self.answers() && self.outage.is_none() && self.plan.stages[0].standing().has_quorum() {
            return Ok(());
        }
        self.begin(RunOptions { step_timeout: 100 * WHILE, ..TERMS });
        for _ in 0..100 {
            self.servers.settle();
            match self.look() {
                Next::Act(action) => {
                    let answer = self.servers.perform(&action);
                    self.defragmented.extend(defragments(&action).then(|| action.member.clone()));
                    self.on_line(&action, answer);
                }
                Next::Wait(..) => {}
                Next::End(Ok(_)) => return self.check_goal(),
                Next::End(Err(findings)) => return Err(findings[0].to_string()),
            }
        }
        Err("the run never ends".into())
    }
}

fn is_restart(action: &Action) -> bool {
    matches!(action.op, Op::Restart { .. })
}

fn defragments(action: &Action) -> bool {
    <&str>::from(&action.op) == "defragment"
}

fn answers(member: &Member) -> bool {
    matches!(member.health, Health::Healthy | Health::Behind | Health::Leaderless)
}

/// What etcd shows of a cluster.
fn observe(plan: &Plan, cluster: &ClusterModel) -> Observation {
    let is_lost = !cluster.standing().has_quorum();
    let member = |(name, member): (&Name, &Member)| {
        let is_its =
            |change: &&Change| change.member == *name && cluster.id == plan.base.cluster_id;
        let id = plan.changes.iter().find(is_its).and_then(|change| change.member_id);
        // The URLs that a process publishes stay listed after it exits.
        let moves = plan
            .steps
            .iter()
            .any(|it| it.action.member == *name && it.action.op.kind() == StepKind::MoveData);
        let awaits_start = moves && (!member.data_moved || member.health == Health::Stopped);
        let has_moved =
            !member.has_old_process && !awaits_start && plan.topology.member(name).is_some();
        let before = id.and_then(|id| plan.base.member(id)).filter(|_| !has_moved);
        let entry = plan.topology.member(name).map(|entry| &entry.client_urls);
        let client_urls =
            before.map(|live| &live.client_urls).or(entry).cloned().unwrap_or_default();
        let new_id = 1000 + name.bytes().map(u64::from).sum::<u64>();
        // Without quorum, no member can confirm that a silent machine is dead.
        let health = match member.health {
            Health::Dead | Health::Stopped | Health::Wiped if is_lost => Health::Unknown,
            Health::Stopped | Health::Wiped => Health::Dead,
            health => health,
        };
        LiveMember {
            id: id.unwrap_or(MemberId(new_id)),
            name: (member.health != Health::Unstarted)
                .then(|| before.and_then(|it| it.name.clone()).unwrap_or(name.clone())),
            peer_urls: member.peer_urls.clone(),
            endpoint: client_urls.first().filter(|_| answers(member)).cloned(),
            client_urls,
            role: member.role,
            health,
            started_at: answers(member)
                .then_some(LONG_AGO + u64::from(!member.has_old_process) * 60_000),
            version: member.version,
            ..LiveMember::default()
        }
    };
    let members: Vec<_> = cluster.members.iter().map(member).collect();
    let is_leader = |live: &&LiveMember| Some(plan.name(live)) == cluster.leader;
    let leader = cluster.leader.is_some().then(|| members.iter().find(is_leader)).flatten();
    Observation {
        cluster_id: cluster.id,
        version: cluster.version,
        leader: leader.map(|leader| leader.id),
        members,
        disturbances: cluster.disturbances.iter().map(|it| (*it, "".into())).collect(),
        ..Observation::default()
    }
}

fn explore_plan(plan: &Plan, inputs: Option<&Inputs>, faults_left: u8) -> Result<usize, String> {
    assert!(plan.applyable && !plan.steps.is_empty(), "{:#?}", plan.findings);
    let mut finished = HashSet::new();
    explore(State::new(plan, faults_left), |state| state.violation(inputs, &mut finished))
}

#[track_caller]
fn check(live: &str, wanted: &str) {
    let inputs = inputs(live, wanted);
    // A plan of upkeep is not rebuilt from the intent: it leaves out the members that are done.
    let replanned = Some(&inputs).filter(|it| matches!(it.request.task, PlanTask::Change(_)));
    match explore_plan(&inputs.document(), replanned, 1) {
        Ok(states) => println!("{live} -> {wanted}: {states} states"),
        Err(story) => panic!("{story}"),
    }
}

#[test]
#[ignore = "exhaustive"]
fn a_leader_is_replaced() {
    check("voters=(m1* m2 m3)", "m2 m3 m4 --backup");
}

#[test]
#[ignore = "exhaustive"]
fn a_dead_member_is_replaced() {
    check("voters=(m1* m2! m3)", "m1 m3 m4 --wipe-removed");
}

#[test]
#[ignore = "exhaustive"]
fn a_cluster_grows_from_one() {
    check("voters=(m1*)", "m1 m2 m3");
}

#[test]
fn a_cluster_shrinks_to_one() {
    check("voters=(m1* m2 m3)", "m1");
}

#[test]
#[ignore = "exhaustive"]
fn a_cluster_is_upgraded() {
    check("voters=(m1*@3.5.30 m2@3.5.30 m3@3.5.30)", "m1 m2 m3 --version 3.6.14");
}

#[test]
#[ignore = "exhaustive"]
fn a_cluster_is_downgraded() {
    check(
        "voters=(m1*@3.6.14 m2@3.6.14 m3@3.6.14)",
        "m1 m2 m3 --version 3.5.30 --runs-as 3.6.0 --downgrade",
    );
}

#[test]
fn a_downgrade_is_called_off() {
    check(
        "voters=(m1*@3.6.14 m2@3.5.30 m3@3.6.14) disturbances=(downgrade)",
        "m1 m2 m3 --version 3.6.14 --runs-as 3.5.0",
    );
}

#[test]
fn a_cluster_is_destroyed() {
    let plan = inputs(
        "voters=(m1* m2 m3)",
        "m1 m2 m3 --destroy --allow-outage --cluster-id 000000000000001d",
    )
    .document();
    assert!(plan.goal().members.values().all(|member| member.health == Health::Stopped));
    check_while_it_serves(&plan);
}

#[test]
#[ignore = "exhaustive"]
fn a_cluster_is_restarted() {
    check("voters=(m1* m2 m3)", "m1 m2 m3 --restart m1 m2 m3");
}

/// This covers the order and the quorum. The record that prevents a second reboot is the session's, and
/// `tests/simulation/reboots.rs` interrupts that at every effect.
#[test]
fn hosts_are_rebooted() {
    check_hazards(&inputs("voters=(m1* m2 m3)", "m1 m2 m3 --reboot m1 m2").document(), &[]);
}

#[track_caller]
fn check_hazards(plan: &Plan, hazards: &[Hazard]) {
    assert!(plan.applyable, "{:#?}", plan.findings);
    let (mut finished, mut arisen) = (HashSet::new(), HashSet::new());
    let states = explore(State { hazards, ..State::new(plan, 1) }, |state| {
        arisen.extend(state.hazard);
        state.violation(None, &mut finished)
    });
    println!("{} states", states.unwrap_or_else(|story| panic!("{story}")));
    assert_eq!(arisen.len(), hazards.len());
}

#[test]
fn a_certificate_expires_during_a_restart() {
    let mut inputs = inputs("voters=(m1* m2 m3)", "m1 m2 m3 --restart m2 m3");
    let with_tls =
        |urls: &mut Urls| *urls = urls.iter().map(|url| url.with_scheme(Scheme::Https)).collect();
    inputs.topology.members.iter_mut().for_each(|entry| with_tls(&mut entry.peer_urls));
    inputs.recording.live.members.iter_mut().for_each(|member| with_tls(&mut member.peer_urls));
    check_hazards(&inputs.document(), &[1, 2].map(|id| Hazard::Certificate(MemberId(id))));
}

#[test]
fn a_v2_key_is_written_during_an_upgrade() {
    let inputs = inputs("voters=(m1*@3.6.14 m2@3.5.30 m3@3.5.30)", "m1 m2 m3 --version 3.6.14");
    check_hazards(&inputs.document(), &[Hazard::V2Key]);
}

#[test]
fn a_member_moves_with_its_data() {
    check("voters=(m1* m2 m3)", "m1 m2@12/copy m3");
}

#[test]
fn the_only_member_moves_with_its_data() {
    check("voters=(m1*)", "m1@11/copy --allow-outage");
}

#[test]
fn the_only_member_moves_over_ssh_and_continues_while_it_is_down() {
    check("voters=(m1*)", "m1@11/copy --allow-outage --ssh");
}

/// A dead member counts as stopped once its data was seen on its host.
#[test]
fn a_dead_member_moves_with_its_data() {
    check("voters=(m1* m2- m3)", "m1 m2@12/copy m3 --ssh");
}

#[test]
#[ignore = "exhaustive"]
fn a_member_is_replaced_where_it_is() {
    check("voters=(m1* m2 m3)", "m1 m2 m3 --replace m3");
}

#[test]
#[ignore = "exhaustive"]
fn a_leader_whose_data_differs_is_replaced() {
    check("voters=(m1* m2 m3)", "m1 m2 m3 --data 1 2,3 --replace m1");
}

#[test]
#[ignore = "exhaustive"]
fn a_full_cluster_is_freed() {
    check("voters=(m1* m2 m3) disturbances=(NOSPACE)", "m1 m2 m3 --free-space --filled 100 10");
}

#[test]
fn a_corrupt_member_is_replaced_and_its_alarm_disarmed() {
    let plan =
        inputs("voters=(m1* m2 m3#) disturbances=(CORRUPT)", "m1 m2 m3 --replace m3").document();
    assert!(plan.goal().disturbances.is_empty());
    println!("{} states", explore_plan(&plan, None, 1).unwrap_or_else(|story| panic!("{story}")));
}

#[test]
#[ignore = "exhaustive"]
fn a_lost_cluster_is_recovered() {
    // Two disks are enough for quorum. A single disk seeds a new cluster.
    for (left, lost) in [
        ("voters=(m1-@10 m2-@15 m3!)", "m3"),
        ("voters=(m1-@15 m2! m3!)", "m2 m3"),
        ("voters=(m1^@15 m2! m3!)", "m2 m3"),
    ] {
        let mut survey: Survey = left.notation();
        survey.lost = lost.split(' ').map(Into::into).collect();
        let plan = recover(&"m1 m2 m3".notation(), &survey, &Source::default());
        let states = explore_plan(&plan, None, 1).unwrap_or_else(|story| panic!("{story}"));
        println!("{left}: {states} states");
    }
}

#[test]
#[ignore = "exhaustive"]
fn a_cluster_is_rolled_back() {
    check_while_it_serves(&roll_back("voters=(m1*@15 m2@15 m3@15)", &[], true));
}

/// A plan that ends a cluster counts it as one without a quorum. It still serves.
fn check_while_it_serves(plan: &Plan) {
    let mut start = State::new(plan, 1);
    start.servers.settle();
    assert!(start.servers.cluster.lost_quorum().is_none());
    let mut finished = HashSet::new();
    let states = explore(start, |state| state.violation(None, &mut finished));
    println!("{} states", states.unwrap_or_else(|story| panic!("{story}")));
}

#[test]
fn a_cluster_is_bootstrapped() {
    let plan = bootstrapped(&"m1 m2 m3".notation());
    println!("{} states", explore_plan(&plan, None, 1).unwrap_or_else(|story| panic!("{story}")));
}

#[test]
#[ignore = "exhaustive"]
fn every_kind_of_plan() {
    for (live, wanted) in [
        ("voters=(m1* m2 m3)", "m1 m2 m3 m4 m5"),
        ("voters=(m1* m2 m3 m4 m5)", "m3 m4 m5"),
        ("voters=(m1* m2 m3)", "m4 m5 m6"),
        ("voters=(m1*)", "m2"),
        ("voters=(m1* m2)", "m2 m3 --allow-outage"),
        ("voters=(m1* m2)", "m1@11/copy m2 --allow-outage"),
        ("voters=(m1* m2 m3)", "m1@11/copy m2 m3"),
        ("voters=(m1* m2 m3)", "m1:2390 m2:2390 m3"),
        ("voters=(m1* m2 m3)", "m1 m2@12/inPlace m3"),
        ("voters=(m1* m2 m3)", "r1@1 m2 m3"),
        ("voters=(m1* m2 m3 m4)", "m1 m2 m3 m4/learner"),
        ("voters=(m1* m2 m3) learners=(m4)", "m1 m2 m3 m4"),
        ("voters=(m1* m2 m3) learners=(m4?)", "m1 m2 m3 m4"),
        ("voters=(m1* m2 m3) learners=(m4)", "m1 m2 m3"),
        ("voters=(m1* m2 m3 m4! m5!)", "m1 m2 m3 m6 m7"),
        ("voters=(m1* m2 m3 m4! m5)", "m1 m2:2390 m3 m6 m5"),
        ("voters=(m1* m2 m3 m4 m5)", "m1 m2 m3 m4 m5 --defragment m1 m2 m3 --filled 50 10"),
        ("voters=(m1* m2 m3!)", "m1 m2 m3 --defragment all --filled 50 10 --allow-outage"),
    ] {
        check(live, wanted);
    }
}

/// etcd cannot make a call conditional on all members still being healthy, so this race is unavoidable.
#[test]
fn two_faults_at_once_can_take_the_quorum() {
    let story = explore_plan(&inputs("voters=(m1*)", "m1 m2").document(), None, 2);
    let expected = "
promote m2 (Delayed): voters=(m1*) learners=(m2)
m2 dies: voters=(m1*) learners=(m2!)
promote m2 takes effect late: voters=(m1* m2!)
we took the quorum";
    assert!(story.unwrap_err().ends_with(expected));
}

/// A start on the old host could be a second process with the member's id.
#[test]
fn a_move_whose_data_may_be_in_place_only_goes_forward() {
    let plan = inputs("voters=(m1* m2 m3)", "m1 m2@12/copy m3").document();
    let mut state = State::new(&plan, 0);
    let Next::Act(stop) = state.look() else { panic!() };
    let answer = state.act(&stop, None);
    state.on_line(&stop, answer);
    let Next::Act(copy) = state.look() else { panic!() };
    assert_eq!(copy.op.kind(), StepKind::MoveData);
    state.on_line(&copy, Err(Finding::error("E0533", "m2 stays down")));
    assert!(matches!(state.look(), Next::End(Err(_))));
    assert_eq!(state.finish(), Ok(()));
}
