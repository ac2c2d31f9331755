//! The plan of an unfinished apply, rebuilt from its intent, and how far it has come.

use std::collections::BTreeSet;

use super::repeated_replace::has_failed;
use super::{DraftFor, is_work};
use crate::base::finding::{Code, Finding};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::{Intent, Restarted};
use crate::model::topology::Topology;
use crate::plan::diff::pair::fits;
use crate::plan::{Plan, Step};
use crate::planner::draft::PlanDraft;
use crate::planner::inputs::BegunRestarts;
use crate::planner::progress::Progress;
use crate::planner::progress::interrupted_move::is_between_hosts;
use crate::planner::progress::stale::health::matches_file;
use crate::planner::request::ChangeRequest;

/// The plan of an unfinished apply, and how far it has come.
pub(super) struct InterruptedPlan {
    pub plan: PlanDraft,
    cluster: ClusterModel,
    done: usize,
}

impl InterruptedPlan {
    /// Plans the operator's `topology` for the cluster that the interrupted apply found. Returns `None` unless that
    /// gives the same steps, and the cluster is at one of them.
    pub(super) fn rebuild(
        intent: &Intent,
        now: &Recording,
        topology: &Topology,
        asked: &ChangeRequest,
        draft_for: &DraftFor<'_>,
    ) -> Option<Self> {
        let mut then = recording_then(intent, &now.live);
        then.evidence.suspects.clone_from(&now.evidence.suspects);
        let is_same_file = intent.is_for(topology);
        if !is_same_file {
            adopt_newer_settings(&mut then, intent, now);
        }

        let begun = is_same_file.then(|| begun_restarts(intent));
        let find = |flags: &ChangeRequest| {
            Self::find(draft_for(&then, flags, begun.as_ref()), intent, now, &asked.members.replace)
        };
        let mut flags = flags_then(intent, &now.live, asked);
        find(&flags).or_else(|| {
            // Only its host showed why a dead member was to be restarted.
            let dead = intent.base.members.iter().filter(|member| member.health == Health::Dead);
            let mut dead = &dead.filter_map(|it| it.name.clone()).collect::<BTreeSet<_>>()
                & &begun.as_ref()?.members;
            dead.first()?;
            flags.members.restart.append(&mut dead);
            find(&flags)
        })
    }

    /// Matches `plan` against the intent, and finds how many of its steps are done. Returns `None` if the operator asks
    /// for a different change, or the cluster no longer matches the interrupted plan.
    fn find(
        plan: PlanDraft,
        intent: &Intent,
        now: &Recording,
        replace: &BTreeSet<Name>,
    ) -> Option<Self> {
        let again = plan.intent(Restarted::default());
        // `--replace` means the new member if there was no old one, or the new one has failed.
        let is_broken = |new: &&LiveMember| {
            plan.base.member(new.id).is_none_or(|then| then.name.is_none())
                && has_failed(new, &now.live)
        };
        let replaces_all = replace.iter().all(|name| {
            let entry = plan.topology.member(name);
            entry.is_some_and(|entry| {
                !is_bootstrap(&plan)
                    && plan.base.members.iter().any(|old| fits(entry, old))
                    && !now.live.members.iter().filter(is_broken).any(|new| fits(entry, new))
            })
        });

        if !again.has_same_steps(intent)
            || !replaces_all
            || plan.unplanned_divergence(&now.evidence.data).is_some()
        {
            return None;
        }

        // No observation shows a backup. Unless it counts as done, the position never gets past it.
        let backups = intent.steps.iter().filter(|step| matches!(step.op(), Op::Backup { .. }));
        let mut progress = Progress::new(&plan, plan.base.clone());
        progress.done.extend(backups.cloned());
        if again.is_same_change(intent) {
            progress.inherit(intent, &now.live);
        }
        let cluster = progress.observe(Ok(now.live.clone())).ok()?;
        let done = plan.position(&cluster)?;

        // The plan would show the old values from before that apply, and `--expect` would accept them.
        let mut restarted =
            plan.steps.iter().filter(|step| step.op().restarts()).filter_map(|step| step.member_id);
        let has_other_old_values = plan.settings_base().is_some()
            && restarted.any(|id| now.evidence.settings.0.get(&id) != intent.settings.0.get(&id));
        let is_outdated = !again.has_same_file(intent)
            && (has_other_old_values || has_started_otherwise(&plan, done, now));
        (!is_outdated).then_some(Self { plan, cluster, done })
    }

    fn rest(&self) -> &[Step] {
        self.plan.steps.get(self.done..).unwrap_or_default()
    }

    pub(super) const fn has_begun(&self) -> bool {
        self.done > 0
    }

    pub(super) fn is_done(&self) -> bool {
        self.rest().is_empty()
    }

    /// Whether a member that is being moved has left its old host, and does not run on the new one yet.
    pub(super) fn is_between_hosts(&self) -> bool {
        is_between_hosts(&self.plan, self.done)
    }

    /// Whether the next step has to wait for a leader.
    pub(super) fn needs_leader(&self) -> bool {
        if self.is_between_hosts() {
            return !self.plan.limits.allow_outage;
        }
        self.rest().first().is_some_and(|step| {
            step.op().changes_members() || self.plan.is_first_start_of_learner(step)
        })
    }

    /// Whether a `new` plan does the work that is left, in the same order.
    pub(super) fn has_same_rest_as(&self, new: &Plan) -> bool {
        work(&new.steps).eq(work(self.rest()))
    }

    /// Whether the steps that are left may no longer work in their order, because members have failed or come back.
    pub(super) fn needs_other_order(&self) -> bool {
        self.has_other_health() || self.rest().iter().any(|step| self.comes_too_late(step))
    }

    /// The members that have been added or started so far.
    pub(super) fn new_members(&self) -> BTreeSet<Name> {
        let done = self.plan.steps.iter().take(self.done);
        let joins =
            done.filter(|step| matches!(step.op(), Op::AddLearner { .. } | Op::Start { .. }));
        joins.map(|step| step.action.member.clone()).collect()
    }

    /// Returns the flags with the remaining restarts added to `--restart`. Once a member has its new peer URLs, nothing
    /// else shows that it must restart.
    pub(super) fn with_restarts_left(&self, asked: &ChangeRequest) -> ChangeRequest {
        let is_required = |step: &Step| step.op().restarts() && !self.plan.may_skip(step);
        let restarts =
            self.rest().iter().filter(|step| is_required(step) || self.comes_too_late(step));
        let mut flags = asked.clone();
        flags.members.restart.extend(restarts.map(|step| step.action.member.clone()));
        flags
    }

    /// Whether a step starts a member that has already come back with its old peer URLs. A start would not correct
    /// them.
    fn comes_too_late(&self, step: &Step) -> bool {
        let health = self.cluster.members.get(&step.action.member).map(|member| member.health);
        matches!(step.op(), Op::Start { .. }) && health == Some(Health::Isolated)
    }

    /// Whether a member that the interrupted run started still needs a restart, or a record of the settings that its
    /// host shows. Only the `fresh` plan has either.
    ///
    /// This happens if the run ended before it recorded the member's settings, or if kubeadm started a new member with
    /// its own settings and version.
    pub(super) fn has_unrecorded_start(&self, fresh: &Plan, asked: &ChangeRequest) -> bool {
        // In an upgrade, a new member may start with its host's old etcd. The reviewed steps continue, and the run
        // reports that member at the end.
        let mut versions = self.plan.base.members.iter().filter_map(|member| member.version);
        let keeps_version = self
            .plan
            .topology
            .cluster
            .version
            .is_none_or(|wanted| versions.all(|ran| ran == wanted));

        let done = self.plan.steps.iter().take(self.done);
        // A promotion makes the learner's restart count as done, even if the member then failed its checks.
        let is_promoted = |name: &Name| {
            done.clone().any(|step| step.op() == &Op::Promote && step.action.member == *name)
        };
        let is_start = |step: &&Step| {
            matches!(step.op(), Op::Start { .. })
                || (step.op().restarts() && is_promoted(&step.action.member))
        };

        let found = fresh.settings_base().filter(|_| !fresh.is_refused()).map(|base| &base.found);
        let found = found.into_iter().flatten().filter_map(|id| fresh.base.member(*id));
        let found: BTreeSet<_> = found.map(|member| fresh.name(member)).collect();

        done.clone().filter(is_start).any(|start| {
            let name = &start.action.member;
            if found.contains(name) {
                return true;
            }
            let is_asked = asked.members.restart.contains(name);
            fresh.steps_of(name).any(|step| {
                !fresh.changed_settings(step).is_empty()
                    || (start.member_id.is_none()
                        && step.op().restarts()
                        && keeps_version
                        && !is_asked)
            })
        })
    }

    /// Whether a member has died, been cut off or come back meanwhile, so that another order may be needed.
    fn has_other_health(&self) -> bool {
        // A step that is under way may have changed the health of its member. A removal has not.
        let current = self.rest().first().filter(|step| step.op() != &Op::Remove);
        let current = current.map(|step| &step.action.member);
        let planned = self.plan.stages.get(self.done).into_iter().flat_map(|stage| &stage.members);
        let state = |health: Health| (health.may_run(), health == Health::Isolated);
        planned.filter(|(name, _)| Some(*name) != current).any(|(name, planned)| {
            self.cluster
                .members
                .get(name)
                .is_some_and(|member| state(member.health) != state(planned.health))
        })
    }

    pub(super) fn notice(&self, now: &Observation) -> Finding {
        let (done, all) = (self.done, self.plan.steps.len());
        let unwell = now.members.iter().filter(|member| {
            let then = self.plan.base.member(member.id).map(|then| then.health);
            member.health != Health::Healthy && then.is_some_and(|then| then != member.health)
        });

        Code::ResumingApply
            .warning(format!(
                "this continues an apply that has not finished: {done} of {all} steps are done"
            ))
            .details(
                now.last_apply
                    .iter()
                    .map(|last| format!("that apply was started by {}", last.by.as_str())),
            )
            .detail(format!(
                "the plan shows the cluster as it was at {}",
                self.plan.base.observed_at
            ))
            .detail(format!("now: {}", now.standing()))
            .details(
                unwell.map(|member| format!("{} is {} now", self.plan.name(member), member.health)),
            )
    }
}

/// Whether a rebuilt plan is that of a new cluster: none of its members has ever started.
pub(super) fn is_bootstrap(plan: &Plan) -> bool {
    plan.base.members.iter().all(|member| member.name.is_none())
}

/// The cluster that the interrupted apply was planned for. It gets the current raft index, so that the interrupted
/// apply does not make the plan stale, but any later apply does.
fn recording_then(intent: &Intent, now: &Observation) -> Recording {
    let live = Observation { raft_index: now.raft_index, last_apply: None, ..intent.base.clone() };
    let mut recording = Recording::from(live);
    recording.evidence.settings = intent.settings.clone();
    recording.evidence.originals = intent.originals.clone();
    if let Some(divergence) = &intent.divergence {
        recording.evidence.data.groups.extend(divergence.groups.clone());
    }
    recording
}

/// Updates `then` with the current recorded settings of the members that have no step in the interrupted plan.
///
/// A recovery leaves the intent in place, and may have given those members the settings of an edited file. A plan made
/// from the record must agree with their hosts.
fn adopt_newer_settings(then: &mut Recording, intent: &Intent, now: &Recording) {
    for member in &mut then.live.members {
        let has_step = intent.steps.iter().any(|step| member.name.as_ref() == Some(&step.member));
        if !has_step
            && !now.evidence.settings.has_unfinished_start(member.id)
            && let Some(old) = then.evidence.settings.0.get_mut(&member.id)
            && let Some(new) = now.evidence.settings.0.get(&member.id).filter(|new| *new != old)
        {
            old.clone_from(new);
            let originals = now.evidence.originals.0.get(&member.id).cloned();
            then.evidence.originals.0.remove(&member.id);
            then.evidence.originals.0.extend(originals.map(|originals| (member.id, originals)));
            member.quota = now.live.member(member.id).and_then(|live| live.quota);
        }
    }
}

/// Reconstructs the flags of the interrupted apply. It adds `--replace` for old members that are already removed, so
/// the operator may omit that flag.
fn flags_then(intent: &Intent, now: &Observation, asked: &ChangeRequest) -> ChangeRequest {
    let removed = || intent.base.members.iter().filter(|old| now.member(old.id).is_none());
    let is_add = |step: &&Action| matches!(step.op(), Op::AddLearner { .. });
    let joining = intent.steps.iter().filter(is_add).map(|step| &step.member);
    let replaced = joining.filter(|name| removed().any(|old| old.name.as_ref() == Some(name)));

    let mut flags = asked.clone();
    flags.members.replace.extend(replaced.cloned());
    flags
}

fn begun_restarts(intent: &Intent) -> BegunRestarts {
    let work = intent.steps.iter().filter(|step| !step.op().is_upkeep());
    BegunRestarts { members: intent.restarts(), order: work.map(|it| it.member.clone()).collect() }
}

fn work(steps: &[Step]) -> impl Iterator<Item = &Action> {
    steps.iter().map(|step| &step.action).filter(|action| is_work(action))
}

/// Whether a completed step may have started a member with settings that differ from the edited file.
///
/// The rest of the plan would not correct that. Any completed restart counts, because it applies settings that etcd
/// does not report.
fn has_started_otherwise(plan: &Plan, done: usize, now: &Recording) -> bool {
    let started = plan.steps.iter().take(done).filter(|step| step.op().starts());
    if started.clone().any(|step| step.op().restarts()) {
        return true;
    }

    started.filter_map(|step| plan.topology.member(&step.action.member)).any(|entry| {
        let has_other_settings = |member: &LiveMember| {
            plan.settings_base().is_some()
                && !now.evidence.settings.changes(Some(member.id), entry).is_empty()
        };
        let mut members = now
            .live
            .members
            .iter()
            .filter(|member| member.name.is_some() && plan.name(member) == entry.name);
        members.any(|member| {
            !matches_file(member, entry, &plan.topology) || has_other_settings(member)
        })
    })
}
