//! What a run knows about its cluster: what etcd shows, plus completed actions that etcd does not show.
//!
//! Only the machines show whether a process will stay stopped and where its data is, so the driver or
//! operator verifies and reports those actions. A restarted run repeats them, which is safe.

pub(crate) mod done;
mod rest;
pub(crate) mod restarts;
pub(crate) mod resume;
pub(crate) mod stale;
pub(crate) mod upkeep;

use std::mem;

use crate::base::finding::{Finding, code};
use crate::cluster::action::Action;
use crate::cluster::member::{Health, Name};
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::cluster::quorum::Standing;
use crate::plan::diff::ChangeKind::{Readdress, Rename, Upgrade};
use crate::plan::progress::restarts::Restarts;
use crate::plan::{Plan, Step};

/// What a run knows of its cluster.
#[derive(Clone, Debug)]
pub struct Known<'p> {
    /// The plan that is performed.
    pub plan: &'p Plan,
    /// What etcd showed when it last answered.
    pub seen: Observation,
    /// What this run has done on machines, and its backup.
    pub done: Vec<Action>,
}

impl Known<'_> {
    /// Records a look. Getting no answer is expected if the plan has left too few voters running.
    pub fn take(
        &mut self,
        look: Result<Observation, Vec<Finding>>,
    ) -> Result<ClusterModel, Vec<Finding>> {
        self.take_with(look, &mut Restarts::default())
    }

    /// [`Self::take`], for a run that keeps evidence of its restarts. Notes those that this look shows done.
    #[doc(hidden)]
    pub fn take_with(
        &mut self,
        look: Result<Observation, Vec<Finding>>,
        restarts: &mut Restarts,
    ) -> Result<ClusterModel, Vec<Finding>> {
        let silence = look.map(|seen| self.seen = self.plan.with_unlisted(seen)).err();
        if silence.is_some() {
            self.seen.leader = None;
            for member in self.seen.members.iter_mut().filter(|member| member.health.may_run()) {
                (member.health, member.endpoint, member.connected) = (Health::Unknown, None, false);
            }
        }
        let done = mem::take(&mut self.done).into_iter();
        self.done = done
            .filter(|act| !matches!(act.op(), Op::MoveData { .. }) || self.still_holds(act))
            .collect();
        self.check_starts()?;
        let cluster = self.cluster(restarts);
        let running = cluster.voters().filter(|(_, voter)| voter.health.may_run()).count();
        // A roll-back stops its members whatever they do, and an earlier run may have stopped them.
        let could_answer = Standing { healthy: running, ..cluster.standing() }.has_quorum()
            && !self.plan.gives_up(cluster.id);
        match silence {
            // Members that reject our connection may still have a quorum.
            Some(why) if could_answer || why.iter().any(|it| it.code != code::NO_ANSWER) => {
                Err(why)
            }
            _ => {
                restarts.note_done(&cluster, self.plan, &self.seen, &self.done);
                Ok(cluster)
            }
        }
    }

    /// Refuses a plan that predates the last apply and would undo it, unless all its steps are done. Steps
    /// that etcd does not show are assumed to have been done by that apply, but restarts and upkeep only if it
    /// had this plan.
    pub fn check_age(&mut self, cluster: ClusterModel) -> Result<ClusterModel, Finding> {
        let plan = self.plan;
        let last = self.seen.apply_since(&plan.base, &plan.plan_id);
        let Some(stale) = last else { return Ok(cluster) };
        let was_applied = self.seen.last_apply.iter().any(|it| it.plan_id.as_str() == plan.plan_id);
        let is_own = |op: Op<'_>| {
            matches!(op, Op::Restart { .. } | Op::Compact { .. } | Op::Defragment { .. })
        };
        let is_assumed =
            |act: &&Action| if is_own(act.op()) { was_applied } else { !self.shows(act) };
        let hidden = plan.steps.iter().map(|step| &step.action).filter(is_assumed);
        self.done = hidden.cloned().collect();
        let cluster = self.cluster(&Restarts::default());
        // The model does not show upkeep.
        let is_left = |step: &Step| matches!(step.op(), Op::Defragment { .. }) && !was_applied;
        let is_done =
            plan.position(&cluster) == Some(plan.steps.len()) && !plan.steps.iter().any(is_left);
        if is_done { Ok(cluster) } else { Err(stale) }
    }

    /// A dead member that is to start with new settings may come back with its old ones. Starting it would
    /// then do nothing.
    fn check_starts(&self) -> Result<(), Finding> {
        for change in &self.plan.changes {
            let live = change.member_id.and_then(|id| self.seen.member(id));
            let (Some(live), Some(entry)) = (live, self.plan.wanted(change)) else { continue };
            let is_start = |act: &Action| act.op().starts() && !act.op().restarts();
            let gets_settings = matches!(change.kind, Readdress | Rename | Upgrade)
                && self.steps_of(&change.member).any(is_start);
            let versions = live.version.zip(self.plan.topology.cluster.version);
            let has_them = live.name.as_ref() == Some(&entry.name)
                && live.client_urls == entry.client_urls
                && versions.is_none_or(|(runs, wanted)| runs == wanted);
            if gets_settings && live.health == Health::Healthy && !has_them {
                let message = format!("{live} runs again, but not as the file says");
                return Err(Finding::refusal(code::STALE_PLAN, message)
                    .detail("its name, its client URLs or its etcd version differ")
                    .help("plan again"));
            }
        }
        Ok(())
    }

    pub(crate) fn steps_of(&self, member: &Name) -> impl Iterator<Item = &Action> {
        self.plan.steps.iter().map(|step| &step.action).filter(move |act| act.member == *member)
    }
}
