//! When the hooks run. For one member:
//!
//! ```text
//! install -> check the host -> beforeStop -> observe, judge -> the step -> afterStart
//! ```
//!
//! The plan shows this for the cluster as it was planned, and a run asks the same functions about the cluster as it is.

use std::collections::BTreeSet;

use crate::base::finding::{Finding, code};
use crate::cluster::member::{Health, MemberId, Role};
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::LiveMember;
use crate::cluster::op::Op;
use crate::plan::Step;
use crate::plan::document::Document;
use crate::plan::draft::Draft;
use crate::plan::job::Job;
use crate::plan::purpose::Purpose;
use crate::topology::{Hook, Hooks};

/// Records the hooks as a requirement for `apply`. A plan that can run none is left unchanged, and so is one that
/// recovers or destroys a cluster: a hook may depend on that very cluster.
pub(super) fn require(draft: &mut Draft, hooks: &Hooks, out_of_service: &BTreeSet<MemberId>) {
    if draft.is_recovery() || draft.purpose() == Purpose::Destroy {
        return;
    }
    let waiting = draft.base.members.iter().filter(|member| out_of_service.contains(&member.id));
    let waiting = waiting.filter(|_| hooks.program(Hook::AfterStart).is_some()).map(|member| {
        Finding::warning(
            code::OUT_OF_SERVICE,
            format!("an apply has not run the hook `afterStart` for {member} yet"),
        )
        .detail("`apply` runs it once that member is healthy, even if there are no changes")
    });
    let waiting: Vec<_> = waiting.collect();
    let has_work =
        draft.steps.iter().any(|step| step.op().takes_down() || draft.puts_into_service(step));
    if has_work || !waiting.is_empty() {
        draft.requires.hooks = hooks.clone();
    }
    draft.add(waiting);
}

impl Document {
    /// The operator's programs that run around the steps.
    pub(crate) const fn hooks(&self) -> &Hooks {
        &self.requires.hooks
    }

    /// The steps at which a hook runs if the cluster stays as planned.
    pub(crate) fn steps_with(&self, hook: Hook) -> impl Iterator<Item = &Step> {
        let has_hook = move |(step, before): &(&Step, &ClusterModel)| match hook {
            Hook::Install => self.installs_before(step).is_some_and(|restart| {
                self.steps
                    .iter()
                    .take(step.id - 1)
                    .all(|earlier| self.installs_before(earlier) != Some(restart))
            }),
            Hook::BeforeStop => takes_out_of_service(step, before),
            Hook::AfterStart => self.puts_into_service(step),
        };
        self.steps.iter().zip(&self.stages).filter(has_hook).map(|(step, _)| step)
    }

    /// The restart for which the hook `install` runs before this step. Before a downgrade is enabled, the older etcd is
    /// tried on the first member.
    pub(crate) fn installs_before<'p>(&'p self, step: &'p Step) -> Option<&'p Step> {
        if matches!(step.op(), Op::EnableDowngrade { .. }) {
            return self.steps.iter().find(|restart| self.needs_install(restart));
        }
        Some(step).filter(|step| self.needs_install(step))
    }

    /// Whether the hook `install` provides the etcd of this job, so that it cannot be checked before the first step.
    pub(crate) fn awaits_install(&self, job: &Job) -> bool {
        self.steps.iter().any(|step| step.id == job.step && self.needs_install(step))
    }

    /// Whether the step restarts its member with another version, which the hook `install` provides.
    fn needs_install(&self, step: &Step) -> bool {
        let Op::Restart { version: Some(version), .. } = step.op() else { return false };
        let differs = |member: &LiveMember| member.version.map(|runs| runs != version);
        // A member that does not answer is taken to have the version of the others.
        let own = step.member_id.and_then(|id| differs(self.base.member(id)?));
        self.hooks().program(Hook::Install).is_some()
            && own.unwrap_or_else(|| {
                self.base.members.iter().any(|other| differs(other) == Some(true))
            })
    }

    /// Whether the member takes clients after this step, and may not have taken them during it.
    pub(crate) fn puts_into_service(&self, step: &Step) -> bool {
        let (op, member) = (step.op(), &step.action.member);
        let role = self.stages.get(step.id).and_then(|after| Some(after.members.get(member)?.role));
        let is_promoted_later =
            self.steps_of(member).any(|later| later.id > step.id && later.op() == Op::Promote);
        let serves = role == Some(Role::Voter) || (step.member_id.is_some() && !is_promoted_later);
        serves && (op.starts() || matches!(op, Op::Promote | Op::Defragment { .. }))
    }

    /// Whether `afterStart` may run for a member. A learner that is to vote takes no clients yet.
    pub(crate) fn is_fit_for_service(&self, member: &LiveMember) -> bool {
        let wanted = self.topology.member(&self.name(member)).map(|entry| entry.role);
        member.health == Health::Healthy
            && (member.role == Role::Voter || wanted != Some(Role::Voter))
    }
}

/// Whether the step takes down a member that clients may be using. No hook runs for a member that does not answer, so
/// none can block its repair.
pub(crate) fn takes_out_of_service(step: &Step, cluster: &ClusterModel) -> bool {
    let health = cluster.members.get(&step.action.member).map(|member| member.health);
    step.op().takes_down()
        && health.is_some_and(|health| health.may_run() && health != Health::Unknown)
}
