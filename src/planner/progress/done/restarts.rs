//! Evidence that a process was started by a planned restart.
//!
//! A restart is done when a run requested it, and then saw a different process. The intent passes this evidence to the
//! next run, for which `earlier_restarts.rs` judges it.

use std::collections::BTreeSet;
use std::time::Duration;

use super::compare_processes::{self, has_other_quota};
use crate::base::amount::seconds;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::model::{ClusterModel, is_same_start};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::record::earlier_restarts::PlainRestart;
use crate::model::record::intent::{Intent, Restarted};
use crate::plan::{Performer, Plan, Step};

/// How long a finished restart counts as done. An older one is repeated, because by then the same command may have
/// another purpose, such as loading new certificates.
const VALID_FOR: Duration = Duration::from_hours(24);

/// The restarts that a run has requested, and those that it has seen finish.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RestartTracker(Restarted);

impl RestartTracker {
    /// Marks as done the restarts of the same change that have provably happened before this run, and returns their
    /// actions. Members that are down or `crashing` now are skipped.
    pub(crate) fn resume(
        &mut self,
        earlier: &Intent,
        plan: &Plan,
        observation: &Observation,
        crashing: &BTreeSet<Name>,
    ) -> Vec<Action> {
        let mut proven = Vec::new();
        let seen = compare_processes::as_reported(earlier, &plan.topology, observation);
        let finished = earlier.finished_restarts(observation, &seen, PlainRestart::NeedsRun);
        self.0.failed.extend(&earlier.restarted.failed);
        // While a member is down for its move, no restart can be repeated, and the move must not wait for one.
        let moves = plan.steps.iter().filter(|step| step.op().moves_data());
        let is_moving = moves
            .filter_map(|step| observation.member(step.member_id?))
            .any(|it| !it.health.may_run());

        for (step, live) in restarts(plan, observation) {
            // The operator may now ask for a restart that the earlier run has skipped.
            if earlier.restarted.skipped.contains(&live.id) {
                let is_sound = live.health.may_run() && !crashing.contains(&step.action.member);
                self.0.skipped.extend((is_sound && plan.may_skip(step)).then_some(live.id));
                continue;
            }

            let is_done = finished.contains(&live.id);
            let counts = if is_moving {
                is_done || earlier.restarted.done.contains_key(&live.id)
            } else {
                is_done
                    && !has_expired(live.started_at, observation)
                    && !crashing.contains(&step.action.member)
            };
            if counts && live.health.may_run() {
                self.0.done.insert(live.id, live.started_at);
                proven.push(step.action.clone());
            }
        }

        proven
    }

    /// Returns the requested and the finished restarts, to be stored for the next run.
    pub fn done(&self) -> Restarted {
        self.0.clone()
    }

    /// Counts a member's restart as done, because its process already has the settings.
    pub(crate) fn skip(&mut self, member: MemberId) {
        self.0.skipped.insert(member);
    }

    pub(crate) fn cancel_skip(&mut self, member: MemberId) {
        self.0.skipped.remove(&member);
    }

    pub(crate) fn is_skipped(&self, member: MemberId) -> bool {
        self.0.skipped.contains(&member)
    }

    /// Records the process that an action replaces, once a driver has performed the action or the operator has its
    /// script.
    pub(crate) fn asked(&mut self, action: &Action, plan: &Plan, observation: &Observation) {
        for (_, live) in restarts(plan, observation).filter(|(step, _)| step.action == *action) {
            self.0.failed.remove(&live.id);
            let planned = || plan.base.member(live.id)?.started_at;
            self.0.asked.extend(live.started_at.or_else(planned).map(|old| (live.id, old)));
        }
    }

    /// Whether a member may still run in the process that its restart was asked to replace.
    pub(crate) fn may_be_pending(&self, live: &LiveMember, plan: &Plan, done: &[Action]) -> bool {
        let Some(old) = self.0.asked.get(&live.id) else { return false };
        reported(plan, done).filter(|step| step.member_id == Some(live.id)).any(|step| {
            match step.by {
                // A person may not have run the script yet.
                Performer::Hand => may_be(Some(*old), live) || shows_old_settings(plan, step, live),
                Performer::Driver | Performer::Api => live.started_at == Some(*old),
            }
        })
    }

    /// Records the start time of the new process for each finished restart.
    pub(crate) fn note_done(
        &mut self,
        cluster: &ClusterModel,
        plan: &Plan,
        observation: &Observation,
        done: &[Action],
    ) {
        let finished = reported(plan, done).filter(|step| cluster.satisfies(&step.action));
        for live in finished.filter_map(|step| observation.member(step.member_id?)) {
            self.0.asked.remove(&live.id);
            self.0.done.entry(live.id).or_insert(live.started_at);
        }
    }
}

/// The restarts that a driver has performed, or whose script was printed for the operator.
fn reported<'p>(plan: &'p Plan, done: &[Action]) -> impl Iterator<Item = &'p Step> {
    plan.steps.iter().filter(|step| step.op().restarts() && done.contains(&step.action))
}

/// The restarts of a plan, each with its live member.
fn restarts<'p, 's>(
    plan: &'p Plan,
    observation: &'s Observation,
) -> impl Iterator<Item = (&'p Step, &'s LiveMember)> {
    let steps = plan.steps.iter().filter(|step| step.op().restarts());
    steps.filter_map(|step| Some((step, observation.member(step.member_id?)?)))
}

/// Whether the member's process may be the one that started at this time.
fn may_be(started_at: Option<u64>, live: &LiveMember) -> bool {
    is_same_start(started_at, live.started_at)
}

/// Whether the member's name, client URLs or quota still differ from the file. etcd reports no other settings.
fn shows_old_settings(plan: &Plan, step: &Step, live: &LiveMember) -> bool {
    let Some(entry) = plan.topology.member(&step.action.member) else { return false };
    live.name.as_ref() != Some(&entry.name)
        || live.client_urls != entry.client_urls
        || has_other_quota(live, entry)
}

/// Whether what was done at this time, in milliseconds since 1970, no longer counts as done.
pub(crate) fn has_expired(done_at: Option<u64>, observation: &Observation) -> bool {
    let now = seconds(&observation.observed_at).and_then(|now| u64::try_from(now).ok());
    now.zip(done_at).is_some_and(|(now, then)| {
        Duration::from_secs(now).saturating_sub(Duration::from_millis(then)) > VALID_FOR
    })
}
