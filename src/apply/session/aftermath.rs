//! What a run leaves behind: the cluster's standing, and the members that went down without being asked to.

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::backend::{Backend, Etcd as _};
use crate::base::finding::{Code, Finding};
use crate::cluster::member::Health;
use crate::cluster::model::is_same_process;
use crate::cluster::observation::LiveMember;
use crate::cluster::quorum::Standing;
use crate::plan::purpose::PlanPurpose;
use crate::plan::way_back::ChangeReach;

/// The state in which a run left the cluster, with warnings about it.
#[derive(Debug, Default)]
pub struct Aftermath {
    /// The standing after a run that acted and stopped early, or whose final check found a crash. `None` in other
    /// cases, or if the cluster could not be observed.
    pub standing: Option<Standing>,
    /// Warnings for the operator, such as members that went down unexpectedly, failed ssh tunnels and stopped API
    /// servers.
    pub warnings: Vec<Finding>,
    /// Which members have the change. `None` if the plan has no steps or is not a change, such as a recovery.
    pub(crate) reach: Option<ChangeReach>,
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Returns the state in which the run left the cluster. If the run stopped early, the cluster is observed again: a
    /// hook or a job may have taken a member down since the last observation.
    pub(super) async fn aftermath(&mut self, has_stopped_early: bool) -> Aftermath {
        if !self.history.has_acted {
            return Aftermath::default();
        }
        if !has_stopped_early {
            return Aftermath {
                standing: None,
                warnings: Vec::from_iter(self.who_went_down()),
                reach: None,
            };
        }

        self.limits.interrupts.mark_unchanged();
        let look = tokio::select! {
            biased;
            Ok(()) = self.limits.interrupts.changed() => return Aftermath::default(),
            look = self.etcd.look() => look,
        };

        let has_answered = look.is_ok();
        let standing = match self.progress.observe(look) {
            // The model of a cluster that the plan replaces has no quorum, but no step has touched the cluster yet.
            Ok(_) if has_answered && self.progress.done.is_empty() => {
                self.progress.last_observation.standing()
            }
            Ok(cluster) => cluster.standing(),
            // The plan is stale, but the cluster was seen.
            Err(_) if has_answered => self.progress.last_observation.standing(),
            Err(why) => {
                let hidden = why.into_iter().find(|why| why.is(Code::NoSshTunnel));
                let warning = hidden.map(Finding::into_warning);
                return Aftermath {
                    standing: None,
                    warnings: Vec::from_iter(warning),
                    reach: None,
                };
            }
        };

        Aftermath {
            standing: Some(standing),
            warnings: Vec::from_iter(self.who_went_down()),
            reach: None,
        }
    }

    /// Groups the members by whether they have the change. `is_current` says whether they were just observed.
    pub(super) fn change_reach(&self, is_current: bool) -> Option<ChangeReach> {
        if self.plan.purpose() != PlanPurpose::Change || self.plan.steps.is_empty() {
            return None;
        }

        let observation = &self.progress.last_observation;
        let has_removed_member =
            self.plan.base.members.iter().any(|old| observation.member(old.id).is_none());
        let is_file_unchanged = self
            .record
            .earlier_change
            .as_ref()
            .is_some_and(|last| last.finished && last.topology == self.plan.scope().file);
        let mut reach =
            ChangeReach { has_removed_member, is_file_unchanged, ..ChangeReach::default() };

        for member in &observation.members {
            let name = self.plan.name(member);
            let before = self.plan.base.member(member.id);
            let earlier =
                self.record.earlier_change.as_ref().and_then(|it| it.unfinished_start(member));
            let is_inherited =
                earlier.is_some_and(|start| start.topology == self.plan.scope().file);
            let is_begun = self.record.started.contains(&member.id);
            let has_old_process = is_current
                && member.health.may_run()
                && before.is_some_and(|it| it.started_at.is_some() && is_same_process(it, member));

            if is_inherited || before.is_none() || (is_begun && !has_old_process) {
                if !member.health.may_run() {
                    reach.down.insert(name.clone());
                }
                reach.changed.insert(name);
            } else if is_begun {
                reach.begun.insert(name);
            } else if earlier.is_some() {
                reach.earlier.insert(name);
            } else {
                reach.unchanged.insert(name);
            }
        }
        Some(reach)
    }

    /// Returns a warning about the members that went down or restarted although no step stops them.
    fn who_went_down(&self) -> Option<Finding> {
        let mut lines = Vec::new();
        for then in self.history.members_at_start.iter().flatten() {
            if !self.should_keep_running(then) {
                continue;
            }

            let Some(now) = self.progress.last_observation.member(then.id) else { continue };
            if !now.health.may_run() {
                lines.push(format!("{now} is down"));
            } else if !is_same_process(then, now) {
                lines.push(format!(
                    "{now} crashed or was restarted, and is running as a new process"
                ));
            }
        }
        if lines.is_empty() {
            return None;
        }

        let finding = Code::MemberFailedDuringRun.warning("a member went down unexpectedly");
        Some(finding.details(lines).detail("etcd's log shows the cause"))
    }

    /// Whether a member, as first observed, is expected to stay up throughout the run. Members whose crash or failure
    /// is already known are left out.
    fn should_keep_running(&self, member: &LiveMember) -> bool {
        let name = self.plan.name(member);
        member.health == Health::Healthy
            && !self.progress.crashing.contains(&name)
            && !self.auxiliary.changed.has_failed(&name)
            && self.plan.steps_of(&name).all(|step| step.op().is_upkeep())
    }
}
