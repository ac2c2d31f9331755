//! When the hooks run. For one member:
//!
//! ```text
//! install -> check the host -> beforeStop -> beforeReboot -> observe, judge -> the step -> afterStart
//! ```
//!
//! `install_hook.rs` decides when `install` is due, and `prepare_hook.rs` when `prepare` is. The plan shows the hooks
//! for the cluster as it was planned. A run calls the same functions with the current state of the cluster.

use std::collections::BTreeSet;

use crate::base::version::Version;
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::etcd_config::SettingValues;
use crate::model::topology::{Hook, Hooks};
use crate::plan::job::Job;
use crate::plan::{Plan, Step};

/// One call of a hook.
#[derive(Clone, Debug)]
pub struct HookCall {
    /// The hook to run.
    pub hook: Hook,
    /// The version that `install` or `prepare` is to provide.
    pub version: Option<Version>,
    /// The job that would start the hook's member. The hook gets its variables.
    pub start: Job,
    /// The further inputs of `prepare`. `None` for the other hooks.
    pub prepare: Option<PrepareInputs>,
}

/// What the `prepare` hook is told, besides the variables that every hook gets.
#[derive(Clone, Debug, Default)]
pub struct PrepareInputs {
    /// The hosts of all members once the plan is done.
    pub hosts: Vec<String>,
    /// The hosts that have a member now, and none once the plan is done.
    pub departing_hosts: BTreeSet<String>,
    /// The host of a healthy member. In an outage, a host that is configured for a member.
    pub peer_host: Option<String>,
    /// The systemd unit that is to run the member.
    pub unit: Option<String>,
    /// The member's settings, including the inherited ones, without secrets.
    pub(crate) settings: SettingValues,
}

impl Plan {
    /// The operator's programs that run around the steps.
    pub(crate) const fn hooks(&self) -> &Hooks {
        &self.requires.hooks
    }

    /// The steps at which a hook runs if the cluster stays as planned.
    pub fn steps_with(&self, hook: Hook) -> impl Iterator<Item = &Step> {
        let has_hook = move |(step, before): &(&Step, &ClusterModel)| match hook {
            Hook::Prepare => self.prepared_before(step).next().is_some(),
            Hook::Install => self.version_to_install(step).is_some(),
            Hook::BeforeStop => takes_out_of_service(step, before),
            Hook::BeforeReboot => matches!(step.op(), Op::Reboot { .. }),
            Hook::AfterStart => self.puts_into_service(step),
        };
        self.steps.iter().zip(&self.stages).filter(has_hook).map(|(step, _)| step)
    }

    /// Whether the step's member begins or resumes serving clients after it, so that the `afterStart` hook is due.
    pub(crate) fn puts_into_service(&self, step: &Step) -> bool {
        let (op, member) = (step.op(), &step.action.member);
        let role =
            self.stages.get(step.position).and_then(|after| Some(after.members.get(member)?.role));
        let is_promoted_later = self
            .steps_of(member)
            .any(|later| later.position > step.position && later.op() == &Op::Promote);
        let serves = role == Some(Role::Voter) || (step.member_id.is_some() && !is_promoted_later);
        serves && (op.starts() || matches!(op, Op::Promote | Op::Defragment { .. }))
    }

    /// Whether a member is ready for clients, so that `afterStart` may run for it. A learner that is to vote takes no
    /// clients yet.
    pub(crate) fn is_fit_for_service(&self, member: &LiveMember) -> bool {
        let wanted = self.topology.member(&self.name(member)).map(|entry| entry.role);
        member.health == Health::Healthy
            && (member.role == Role::Voter || wanted != Some(Role::Voter))
    }
}

/// Whether the step takes down a member that clients may be using. No hook runs for a member that does not answer, so
/// none can block its repair. Without a leader, the cluster could not record that the member must be put back.
pub(crate) fn takes_out_of_service(step: &Step, cluster: &ClusterModel) -> bool {
    let health = cluster.members.get(&step.action.member).map(|member| member.health);
    step.op().takes_down()
        && cluster.leader.is_some()
        && health.is_some_and(|health| health.may_run() && health != Health::Unknown)
}
