//! What a run leaves behind: the cluster's standing, and the members that went down without being asked to.

use std::collections::BTreeSet;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::live::backend::{Backend, Etcd as _, HostOperations as _};
use crate::model::cluster::member::{Health, MemberId, Name};
use crate::model::cluster::model::is_same_process;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::record::intent::Intent;
use crate::model::record::last_change::RecordedFailure;
use crate::plan::purpose::PlanPurpose;
use crate::planner::likely_mistakes::leftovers::FinishedWork;
use crate::planner::way_back::reach::{BegunStarts, ChangeExtent, ChangeReach};
use crate::planner::way_back::{StoppedChange, WayBack, way_back_from};

/// The state in which a run left the cluster, with warnings about it.
#[derive(Debug, Default)]
pub struct Aftermath {
    /// The standing after a run that acted and stopped early, or whose final check found a crash. `None` in other
    /// cases, or if the cluster could not be observed.
    pub standing: Option<Standing>,
    /// Warnings for the operator, such as members that went down unexpectedly, failed ssh tunnels and stopped API
    /// servers.
    pub warnings: Vec<Finding>,
    /// What the run has left on the hosts beyond what the file describes, as lines for the operator.
    pub leftovers: Vec<Text>,
    /// The members whose restart was skipped, because they already ran with the file's settings.
    pub not_restarted: BTreeSet<Name>,
    /// `None` if the plan has no steps or is not a change, such as a recovery.
    pub(crate) change: Option<PartialChange>,
    /// The member that failed after it got the change, if any.
    pub(crate) failed_member: Option<(MemberId, RecordedFailure)>,
}

/// Which members have the change of a run, and how to undo it.
#[derive(Debug)]
pub(crate) struct PartialChange {
    pub reach: ChangeReach,
    intent: Intent,
    live: Observation,
    has_install_hook: bool,
    has_copied_data: bool,
}

impl PartialChange {
    /// Returns how to undo the change, or an error that says why no apply can. `standing` is the final one, if known.
    pub(crate) fn way_back(&self, standing: Option<Standing>) -> Result<WayBack, &'static str> {
        let Self { reach, intent, live, .. } = self;
        let unchanged = reach.names(ChangeExtent::Unchanged).len();
        way_back_from(
            intent,
            StoppedChange {
                live,
                reach,
                has_quorum: standing.map_or(unchanged > 1, Standing::has_quorum),
                has_install_hook: self.has_install_hook,
                has_copied_data: self.has_copied_data,
            },
        )
    }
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
                warnings: Vec::from_iter(self.who_went_down()),
                ..Aftermath::default()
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
                return Aftermath { warnings: Vec::from_iter(warning), ..Aftermath::default() };
            }
        };

        Aftermath {
            standing: Some(standing),
            warnings: Vec::from_iter(self.who_went_down()),
            ..Aftermath::default()
        }
    }

    /// Returns how far the change has come. `is_observed` says whether the members were just observed.
    pub(super) fn partial_change(&self, is_observed: bool) -> Option<PartialChange> {
        if self.plan.purpose() != PlanPurpose::Change || self.plan.steps.is_empty() {
            return None;
        }

        let (intent, live) = (self.intent(), &self.progress.last_observation);
        let recorded = self.record.earlier_change.as_ref();
        let starts = BegunStarts { recorded, unrecorded: &self.record.started, is_observed };
        let reach = ChangeReach::new(&intent, live, starts, |member| self.plan.name(member));

        Some(PartialChange {
            reach,
            intent,
            live: live.clone(),
            has_install_hook: self.plan.can_install(),
            has_copied_data: self.progress.done.iter().any(|it| it.op().moves_data()),
        })
    }

    pub(super) fn leftovers(&self) -> Vec<Text> {
        let steps = self.plan.steps.iter().take(self.history.steps_done).map(|step| &step.action);
        let skipped = self.skipped_members();
        let mut done: Vec<_> = steps.filter(|it| !skipped.contains(&it.member)).collect();
        let others: Vec<_> = self.progress.done.iter().filter(|it| !done.contains(it)).collect();
        done.extend(others);

        let (hosts, live) = (self.backend.hosts(), &self.progress.last_observation);
        let work = FinishedWork {
            plan: self.plan,
            done: &done,
            live,
            hosts: self.checked.hosts.as_ref(),
            deleted_keys: &self.history.deleted_keys,
        };
        work.leftovers(|job| hosts.data_directory(job))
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
            && (self.progress.restarts.is_skipped(member.id)
                || self.plan.steps_of(&name).all(|step| step.op().is_upkeep()))
    }
}
