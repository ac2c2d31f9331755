//! Planning from a file while an apply has not finished: the same command continues the same change.
//!
//! Planning is a pure function, so the file and the cluster in the recorded [`Intent`] reproduce the interrupted plan.
//! A run then finds its position in that plan, as it does in a saved plan.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::json;
use crate::cluster::action::Action;
use crate::cluster::member::{Health, Name};
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::evidence::intent::{Intent, Restarted};
use crate::evidence::recording::Recording;
use crate::plan::Step;
use crate::plan::diff::pair::{as_member, fits};
use crate::plan::document::PlanDocument;
use crate::plan::draft::PlanDraft;
use crate::plan::progress::Progress;
use crate::plan::progress::interrupted_move::is_between_hosts;
use crate::plan::progress::repeated_replace::{has_failed, without_effect};
use crate::plan::progress::stale::health::matches_file;
use crate::plan::request::{PlanRequest, PlanTask};
use crate::topology::Topology;

/// The chosen draft: either the interrupted plan or a new one.
pub(crate) struct Resumption {
    pub draft: PlanDraft,
    /// Tells the operator that the draft continues an unfinished apply, or which of that apply's work it leaves undone.
    pub notice: Option<Finding>,
}

/// The interrupted plan if the operator asks for the same change, and otherwise a new one. `find_steps` plans the
/// operator's file for a cluster.
pub(crate) fn interrupted_or_new(
    now: &Recording,
    request: &PlanRequest,
    find_steps: impl Fn(&Recording, &PlanRequest) -> PlanDraft,
) -> Resumption {
    let fresh = find_steps(now, request);
    // A repeated `--replace` spares a new member, unless the plan is then refused: replacing it may be the remedy.
    request
        .without_replacing(&without_effect(&fresh.topology, now))
        .map(|request| choose(find_steps(now, &request), now, &request, &find_steps))
        .filter(|rest| !rest.draft.is_refused())
        .unwrap_or_else(|| choose(fresh, now, request, &find_steps))
}

/// Chooses between the interrupted plan and `fresh`, which is planned for the cluster as it is now.
fn choose(
    fresh: PlanDraft,
    now: &Recording,
    request: &PlanRequest,
    find_steps: impl Fn(&Recording, &PlanRequest) -> PlanDraft,
) -> Resumption {
    // Upkeep skips finished members by itself, and a bootstrap or a recovery has no cluster in which to record an
    // intent.
    let Some(replace) = request.change().map(|change| &change.members.replace) else {
        return Resumption { draft: fresh, notice: None };
    };

    let implied = before_removal(now, &fresh, replace).map(|then| {
        let mut then = Recording::from(then);
        then.evidence.settings = now.evidence.settings.clone();
        then.evidence.originals = now.evidence.originals.clone();
        find_steps(&then, request).intent(Restarted::default())
    });
    let Some(intent) = implied.as_ref().or(now.evidence.intent.as_ref()) else {
        return Resumption { draft: fresh, notice: None };
    };

    let instead = |draft: PlanDraft| Resumption { notice: work_left(&draft, intent, now), draft };
    // Reboots have a record of their own, by which a new plan leaves out those that are done.
    if request.reboots() || !intent.reboots.0.is_empty() {
        return instead(fresh);
    }

    let mut then = recording_then(intent, &now.live);
    if intent.topology_digest != json::digest(&fresh.topology) {
        adopt_newer_settings(&mut then, intent, now);
    }
    let earlier = find_steps(&then, &request_then(intent, &now.live, request, &fresh.topology));
    let Some(interrupted) = InterruptedPlan::find(earlier, intent, now, replace) else {
        return instead(fresh);
    };

    // A new plan shows the cluster as it is now, so it is preferred. But it would take `--replace` to mean the new
    // member, and would not know the old host of a member that is being moved.
    let is_moving = is_between_hosts(&interrupted.plan, interrupted.done);
    // Without a quorum, the interrupted plan would only wait for the lock. A new plan says how to regain the quorum.
    let needs_quorum = interrupted.rest().first().is_some_and(|step| step.op().changes_members());
    let waits = if is_moving { !interrupted.plan.limits.allow_outage } else { needs_quorum };
    if waits && now.live.leader.is_none() {
        return instead(fresh);
    }

    let is_too_late = |step: &Step| interrupted.comes_too_late(step);
    if !is_moving && (replace.is_empty() || interrupted.done == 0) {
        if !fresh.is_refused() && work(&fresh.steps).eq(work(interrupted.rest())) {
            return Resumption { draft: fresh, notice: None };
        }
        if interrupted.has_other_health() || interrupted.rest().iter().any(is_too_late) {
            return instead(find_steps(now, &interrupted.with_restarts_left(request)));
        }
        if interrupted.has_unrecorded_start(&fresh, request) {
            return instead(fresh);
        }
        // The interrupted plan would revert settings that the hosts have contradicted since.
        if fresh.settings_base().is_some_and(|base| !base.corrected.is_empty()) {
            return instead(fresh);
        }
        // The alarm would keep the interrupted plan from ever being recorded as finished.
        if !fresh.is_refused() && fresh.disarms_corruption() {
            return instead(fresh);
        }
    } else if !is_moving {
        let left = request.without_replacing(&interrupted.new_members());
        let rest = left.map_or(fresh, |left| find_steps(now, &left));
        let is_all_done = interrupted.rest().is_empty() && !rest.is_refused();
        if is_all_done || interrupted.has_unrecorded_start(&rest, request) {
            return instead(rest);
        }
    }

    Resumption { notice: Some(interrupted.notice(&now.live)), draft: interrupted.plan }
}

/// The cluster before a corrupt member was removed for `--replace`. The CORRUPT alarm prevented that apply from
/// recording an intent, but the alarm itself identifies the member.
fn before_removal(
    now: &Recording,
    fresh: &PlanDocument,
    replace: &BTreeSet<Name>,
) -> Option<Observation> {
    let [id] = Vec::from_iter(&now.evidence.removed_corrupt)[..] else { return None };
    let [name] = Vec::from_iter(replace)[..] else { return None };
    let entry = fresh
        .topology
        .member(name)
        .filter(|entry| !now.live.members.iter().any(|member| fits(entry, member)))?;

    let mut then = now.live.clone();
    let corrupt = LiveMember { role: entry.role, health: Health::Corrupt, ..as_member(entry, *id) };
    then.members.push(corrupt);
    then.members.sort_by_key(|member| member.id);
    Some(then)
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

/// Reconstructs the request of the interrupted apply. It adds `--replace` for old members that are already removed, so
/// the operator may omit that flag.
fn request_then(
    intent: &Intent,
    now: &Observation,
    request: &PlanRequest,
    topology: &Topology,
) -> PlanRequest {
    let is_add = |step: &&Action| matches!(step.op(), Op::AddLearner { .. });
    let joining = intent.steps.iter().filter(is_add).map(|step| &step.member);
    let replaced =
        joining.filter(|name| removed(intent, now).any(|old| old.name.as_ref() == Some(name)));

    let mut request = request.clone();
    if let PlanTask::Change(change) = &mut request.task {
        change.members.replace.extend(replaced.cloned());
        let is_same_file = intent.topology_digest == json::digest(topology);
        change.begun_restarts = is_same_file.then(|| intent.restarts());
        if is_same_file {
            let work = intent.steps.iter().filter(|step| !step.op().is_upkeep());
            change.begun_order = work.map(|step| step.member.clone()).collect();
        }
    }

    request
}

fn removed<'a>(intent: &'a Intent, now: &Observation) -> impl Iterator<Item = &'a LiveMember> {
    intent.base.members.iter().filter(|old| now.member(old.id).is_none())
}

/// The steps that change a member or the cluster version. Leadership moves whenever a step needs it.
fn work(steps: &[Step]) -> impl Iterator<Item = &Action> {
    let actions = steps.iter().map(|step| &step.action);
    actions.filter(|action| !action.op().is_upkeep() || action.op().controls_downgrade())
}

/// Warns about work that the unfinished apply has left undone, if neither the members nor this plan show it.
fn work_left(plan: &PlanDocument, intent: &Intent, recording: &Recording) -> Option<Finding> {
    let (now, hosts) = (&recording.live, recording.evidence.hosts.as_ref());
    let mut left = Vec::new();
    for step in intent.steps.iter().filter(|step| step.op().interrupts()) {
        let is_its = |old: &&LiveMember| {
            old.name.as_ref() == Some(&step.member) || old.id.to_string() == *step.member
        };
        let Some(old) = intent.base.members.iter().find(is_its) else { continue };
        let takes_it_down = |own: &Step| own.member_id == Some(old.id) && own.op().takes_down();
        let is_planned = plan.reboot_of(old.id).is_none() && plan.steps.iter().any(takes_it_down);
        // The file now asks for a lower version, which withdraws that upgrade.
        let is_withdrawn = matches!(step.op(), Op::Restart { version: Some(to), .. }
            if Some(to) != old.version && plan.topology.cluster.version == old.version);
        // The record of the settings shows whether that restart is still needed.
        let is_compared =
            plan.settings_base().is_some() && intent.with_new_settings.contains(&old.id);

        if now.member(old.id).is_none() {
            let has_its_place =
                |new: &LiveMember| new.name.is_some() && new.peer_urls == old.peer_urls;
            let is_seen_stopped = hosts
                .and_then(|hosts| hosts.facts_of_member(old.id))
                .is_some_and(|it| it.process.is_none());
            if !now.members.iter().any(has_its_place) && !is_seen_stopped {
                left.push(format!(
                    "{old} was removed, and may still be running at `{}`",
                    old.peer_urls
                ));
            }
        } else if intent.reboots.0.contains_key(&old.id) {
            if !intent.reboots.is_done(old.id)
                && plan.reboot_of(old.id).is_none()
                && !plan.is_refused()
            {
                left.push(format!("the host of {old} was to be rebooted"));
            }
        } else if step.op().restarts()
            && !is_planned
            && !is_withdrawn
            && !is_compared
            && now.member(old.id).is_some_and(|member| !intent.is_restart_done(old, member))
        {
            left.push(format!("{old} was to be restarted, and may have its old settings"));
        }
    }

    let finding = Code::PlanOmitsUnfinishedWork
        .warning("the unfinished apply left work that this plan does not do")
        .help("finish that apply first, with its own file and flags");
    (!left.is_empty()).then(|| finding.details(left))
}

/// Whether a completed step may have started a member with settings that differ from the edited file.
///
/// The rest of the plan would not correct that. Any completed restart counts, because it applies settings that etcd
/// does not report.
fn has_started_otherwise(plan: &PlanDocument, done: usize, now: &Recording) -> bool {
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

/// The plan of an unfinished apply, and how far it has come.
struct InterruptedPlan {
    plan: PlanDraft,
    cluster: ClusterModel,
    done: usize,
}

impl InterruptedPlan {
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
                plan.base.members.iter().any(|old| fits(entry, old))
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
        let is_outdated = again.topology_digest != intent.topology_digest
            && (has_other_old_values || has_started_otherwise(&plan, done, now));
        (!is_outdated).then_some(Self { plan, cluster, done })
    }

    fn rest(&self) -> &[Step] {
        self.plan.steps.get(self.done..).unwrap_or_default()
    }

    /// The members that have been added or started so far.
    fn new_members(&self) -> BTreeSet<Name> {
        let done = self.plan.steps.iter().take(self.done);
        let joins =
            done.filter(|step| matches!(step.op(), Op::AddLearner { .. } | Op::Start { .. }));
        joins.map(|step| step.action.member.clone()).collect()
    }

    /// Returns the request with the remaining restarts added to `--restart`. Once a member has its new peer URLs,
    /// nothing else shows that it must restart.
    fn with_restarts_left(&self, request: &PlanRequest) -> PlanRequest {
        let mut request = request.clone();
        if let PlanTask::Change(change) = &mut request.task {
            let restarts =
                self.rest().iter().filter(|step| step.op().restarts() || self.comes_too_late(step));
            change.members.restart.extend(restarts.map(|step| step.action.member.clone()));
        }
        request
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
    fn has_unrecorded_start(&self, fresh: &PlanDocument, request: &PlanRequest) -> bool {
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
            done.clone().any(|step| step.op() == Op::Promote && step.action.member == *name)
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
            let is_asked = request.change().is_some_and(|it| it.members.restart.contains(name));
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
        let current = self.rest().first().filter(|step| step.op() != Op::Remove);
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

    fn notice(&self, now: &Observation) -> Finding {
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
