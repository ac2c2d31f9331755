//! Tracks the progress of a plan, for the planner, the run and the model check.
//!
//! | question | answer |
//! |---|---|
//! | Is a step done? | `done.rs` |
//! | Is the plan stale? | `stale/` |
//! | At which step does a run continue? | `plan/resume_at_step.rs` |
//! | What has an unfinished apply left to do? | `still_pending.rs`, from `model/record/remaining.rs` |
//! | Where is a member whose move was interrupted? | `interrupted_move.rs` |

pub(crate) mod done;
pub(crate) mod interrupted_move;
pub(crate) mod stale;
pub(crate) mod still_pending;

use std::collections::BTreeSet;

use done::restarts::RestartTracker;

use crate::base::finding::{Code, Finding};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;
use crate::model::record::intent::Intent;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::{Plan, assumed_health};

/// The progress of a run: the last observation, and the completed actions that etcd does not show.
///
/// Only a host shows whether a process will stay stopped and where its data is, so the driver or the operator reports
/// those actions. The next run repeats those of which it has no evidence, which is safe.
#[derive(Clone, Debug)]
pub struct Progress<'p> {
    /// The plan that is performed.
    pub plan: &'p Plan,
    /// The latest observation. If no member answers, the previous one is kept, and its members' health is adjusted.
    pub last_observation: Observation,
    /// The actions on hosts and of the maintenance API that count as performed. They include those whose script was
    /// only printed, and those that an earlier run is known or assumed to have finished.
    pub done: Vec<Action>,
    /// The restarts that were requested, and those that were seen to finish.
    pub restarts: RestartTracker,
    /// The compactions and defragmentations that were seen to be done. Later writes do not undo that.
    pub finished_upkeep: Vec<Action>,
    /// The time at which an earlier run finished the plan, if that run's journal records one.
    pub finished_at: Option<String>,
    /// The members in a crash loop. Each counts as down until it is started. Outside a recovery, that applies only
    /// while the other voters are enough for a quorum.
    pub crashing: BTreeSet<Name>,
}

impl<'p> Progress<'p> {
    /// Creates the progress of a run that has done nothing yet, starting from `observation`.
    pub fn new(plan: &'p Plan, observation: Observation) -> Self {
        let (done, restarts, finished_upkeep) = Default::default();
        Self {
            plan,
            last_observation: observation,
            done,
            restarts,
            finished_upkeep,
            finished_at: None,
            crashing: BTreeSet::new(),
        }
    }

    /// Counts as done the restarts of the same change that have provably happened before this run.
    pub fn inherit(&mut self, earlier: &Intent, now: &Observation) {
        self.done.extend(self.restarts.resume(earlier, self.plan, now, &self.crashing));
    }

    /// Records that a driver has performed an action, or that a person has its script.
    pub(crate) fn record(&mut self, action: &Action) {
        self.restarts.asked(action, self.plan, &self.last_observation);
        self.done.push(action.clone());
    }

    /// Records an observation, and returns the model of the cluster and its hosts. If the plan has left too few voters
    /// running, it is not an error that no member answers.
    pub fn observe(
        &mut self,
        answer: Result<Observation, Vec<Finding>>,
    ) -> Result<ClusterModel, Vec<Finding>> {
        let silence = match answer {
            Ok(observation) => {
                self.last_observation = with_unlisted(self.plan, observation);
                None
            }
            Err(silence) => {
                assumed_health::after_silence(&mut self.last_observation);
                Some(silence)
            }
        };
        self.count_crashing_as_down();

        // A copy is permanently outdated once its member has run again on the old host.
        let is_kept = |action: &Action| !action.op().moves_data() || self.still_holds(action);
        self.done = self.done.iter().filter(|action| is_kept(action)).cloned().collect();

        stale::health::check_starts(self.plan, &self.last_observation)?;
        stale::settings::check_quotas(self.plan, &self.last_observation)?;

        let cluster = self.cluster();
        let expected = cluster.voters().filter(|(name, _)| !does_without(self.plan, name));
        let running = expected.filter(|(_, voter)| voter.health.may_run()).count();
        // A plan that ends a cluster stops the members regardless of their state, and an earlier run may already have
        // stopped them.
        let could_answer = Standing { healthy: running, ..cluster.standing() }.has_quorum()
            && !self.plan.ends_cluster(cluster.id);
        // Members that reject our connection may still have a quorum.
        let is_rejected =
            |why: &[Finding]| why.iter().any(|finding| !finding.is(Code::NoMemberResponds));
        if let Some(why) = silence.filter(|why| could_answer || is_rejected(why)) {
            return Err(why);
        }

        self.restarts.note_done(&cluster, self.plan, &self.last_observation, &self.done);
        Ok(cluster)
    }

    /// Marks the members in a crash loop as dead in the last observation, unless they have been started since.
    fn count_crashing_as_down(&mut self) {
        let mut down = BTreeSet::new();
        for name in self.crashing.iter().filter(|name| !self.has_done(name, Op::starts)) {
            let members =
                self.last_observation.members.iter().filter(|it| self.plan.name(it) == *name);
            down.extend(members.map(|member| member.id));
        }

        // If a sound member has failed since a change was planned, the rules must protect what quorum is left.
        let others = self
            .last_observation
            .voters()
            .filter(|it| it.health.may_run() && !down.contains(&it.id));
        let without_them = Standing { healthy: others.count(), ..self.last_observation.standing() };
        if self.plan.is_recovery() || without_them.has_quorum() {
            assumed_health::dead_if_crashing(&mut self.last_observation, &down);
        }
    }
}

/// Whether the run should not count on this member for a quorum, because its health was unknown when a recovery
/// that only starts and stops members was planned.
///
/// Counting on it would stall the run: the first started member does not answer until the next has started.
fn does_without(plan: &Plan, name: &Name) -> bool {
    let only_starts =
        plan.steps.iter().all(|step| matches!(step.op(), Op::Start { .. } | Op::Stop { .. }));
    let planned = plan.stages.first().and_then(|base| base.members.get(name));
    plan.is_recovery()
        && only_starts
        && planned.is_some_and(|member| member.health == Health::Unknown)
}

/// Adds the members that the plan knows only from disks to an observation of the cluster that a restore replaces.
///
/// A survivor lists neither a former member whose data still exists, nor a member whose addition it has missed.
fn with_unlisted(plan: &Plan, mut observation: Observation) -> Observation {
    let is_replaced = plan.is_recovery()
        && observation.cluster_id == plan.base.cluster_id
        && plan.goal().id != observation.cluster_id
        && !plan.has_dropped_others(observation.members.iter().map(|member| member.id));
    let is_former = |member: &LiveMember| plan.is_former(member) || is_former_seed(plan, member);
    let is_lacking = |member: &&LiveMember| {
        is_replaced
            && observation.member(member.id).is_none()
            && (observation.leader.is_none() || is_former(member))
    };

    let lacking: Vec<_> = plan.base.members.iter().filter(is_lacking).cloned().collect();
    observation.members.extend(lacking);
    observation
}

/// Whether a restore begins the new cluster on the host of this former member. The plan lists such a member as a
/// nameless learner.
fn is_former_seed(plan: &Plan, member: &LiveMember) -> bool {
    let is_seed =
        |change: &Change| change.kind == ChangeKind::Restart && change.member_id == Some(member.id);
    member.role == Role::Learner && member.name.is_none() && plan.changes.iter().any(is_seed)
}
