//! Carries out a rollout: plans all clusters, and then applies them one at a time, as their verdicts allow.

use crate::model::evidence::fleet_recording::RecordedState;
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::Intent;
use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Text;
use crate::cli::Exit;
use crate::cli::apply::recorder::ResultRecorder;
use crate::cli::apply::{ApplyResult, apply_one};
use crate::cli::args::{ApplyArgs, ChangeIds, ChangeRequestFlags, HostFlags};
use crate::cli::connection::ConnectionFlags;
use crate::cli::console::Console;
use crate::cli::fleet::{self, Fleet, FleetFile};
use crate::cli::plan::{find_duplicates, with_duplicates};
use crate::cli::planning::{plan_file, request};
use crate::live::backend::records::last_apply;
use crate::model::record::last_change::LastChange;
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::plan::Plan;
use crate::plan::reviews::footprint::members_digest;
use crate::plan::reviews::next_change::{
    LiveClusterState, PlanStatus, ReviewedPlan, RolloutCluster, RolloutDecision, StopReason, decide,
};
use crate::plan::step_safety::unfinished_apply;
use crate::planner::plan_or_fetch::EvidenceFlags;
use crate::report;
use crate::report::rollout::{ClusterApplyResult, RolloutResultRow};

/// One cluster of a rollout.
pub(crate) struct RolloutStage<'f> {
    pub file: &'f FleetFile,
    /// The cluster's initial plan, made before any cluster was changed.
    pub plan: Result<Plan, Vec<Finding>>,
    pub target: RolloutCluster,
    /// A token that identifies the cluster's last change ([`LastChange::stamp`]), or `None` if it was not read.
    stamp: Option<String>,
    /// The result of this cluster's apply, once it has run.
    pub turn: Option<ClusterApplyResult>,
    /// Whether the hosts were checked for `plan`. If so, any additional warning during the apply is new.
    is_checked: bool,
}

/// A cluster's plan, with the cluster's record of earlier applies.
pub(crate) struct SurveyedCluster {
    plan: Plan,
    last_change: Option<LastChange>,
    stamp: Option<String>,
    /// The ids of the interrupted changes that this plan continues.
    continued: Vec<String>,
    has_different_data: bool,
    is_checked: bool,
}

/// The clusters of a rollout in order, and its progress through them.
pub(crate) struct Rollout<'f> {
    pub stages: Vec<RolloutStage<'f>>,
    /// The clusters of later CI jobs. It is empty unless one of this job's clusters may hold them back.
    pub later: Vec<RolloutCluster>,
    /// The index of the cluster at which the rollout stopped, and the reason.
    pub stop: Option<(usize, StopReason)>,
    /// How many clusters the rollout has already handled or skipped.
    passed: usize,
}

impl<'f> Rollout<'f> {
    /// Plans all `files` concurrently with `see`, and returns a rollout that has not started.
    pub(crate) fn survey(
        fleet: &Fleet,
        files: &[&'f FleetFile],
        see: impl AsyncFn(&'f FleetFile) -> Result<SurveyedCluster, Vec<Finding>>,
    ) -> Result<Self, Vec<Finding>> {
        let surveys = fleet::concurrently(files.iter().map(|file| see(file)))?;

        let plans =
            surveys.iter().map(|it| it.as_ref().map(|it| it.plan.clone()).map_err(Clone::clone));
        let plans: Vec<_> = plans.collect();
        let duplicates = find_duplicates(&plans, files, fleet).for_rollout();
        let plans = with_duplicates(plans, files, &duplicates);

        let mut stages = Vec::new();
        for ((file, plan), surveyed) in files.iter().zip(plans).zip(surveys) {
            let surveyed = surveyed.ok();
            let stamp = surveyed.as_ref().and_then(|it| it.stamp.clone());
            let is_checked = surveyed.as_ref().is_some_and(|it| it.is_checked);
            let live = surveyed.zip(plan.as_ref().ok()).map(|(it, plan)| it.into_state(plan));
            let target = RolloutCluster { live, ..RolloutCluster::default() };
            stages.push(RolloutStage { file, plan, target, stamp, turn: None, is_checked });
        }

        Ok(Self { stages, later: Vec::new(), stop: None, passed: 0 })
    }

    pub(crate) fn verdicts(&self) -> Vec<RolloutDecision> {
        decide(&self.targets(), &self.later)
    }

    pub(crate) fn targets(&self) -> Vec<RolloutCluster> {
        self.stages.iter().map(|stage| stage.target.clone()).collect()
    }

    /// Advances to the next cluster that its verdict does not skip, and returns its index. Returns `None` if the
    /// rollout has finished, has stopped or was cancelled.
    pub(crate) fn next_turn(&mut self, recorder: &ResultRecorder) -> Option<usize> {
        let verdicts = self.verdicts().into_iter().skip(self.passed);
        self.passed += verdicts.take_while(|verdict| *verdict == RolloutDecision::Pass).count();

        if self.stop.is_some() || recorder.is_cancelled() || self.passed >= self.stages.len() {
            return None;
        }
        Some(self.passed)
    }

    /// Handles the next cluster: if its verdict allows, plans it again and applies only the change that was shown. A
    /// cluster that matched its file is planned again too, because it may have changed.
    pub(crate) fn take_turn(
        &mut self,
        args: &ApplyArgs,
        recorder: &'static ResultRecorder,
        console: Console,
    ) {
        let index = self.passed;
        let verdict = self.verdicts().get(index).copied();
        let is_current = self.stages.iter().take(index + 1).all(|it| !it.target.is_outdated);
        let Some(stage) = self.stages.get_mut(index) else { return };

        if verdict == Some(RolloutDecision::Apply)
            || (verdict == Some(RolloutDecision::Done) && is_current)
        {
            recorder.begin_turn(index);
            stage.apply(args, recorder, console);
            recorder.end_turn();
        }

        if let Some(RolloutDecision::Stop(cause)) = self.verdicts().get(index) {
            self.stop = Some((index, *cause));
        }
        self.passed += 1;
    }

    /// Returns one report row for each cluster.
    pub(crate) fn rows(&self) -> Vec<RolloutResultRow> {
        let stages = self.stages.iter().zip(self.verdicts()).enumerate();
        let rows = stages.map(|(index, (stage, verdict))| RolloutResultRow {
            file: stage.file.path.to_string_lossy().into_owned(),
            verdict: match self.stop {
                Some((at, cause)) if at == index => RolloutDecision::Stop(cause),
                _ if verdict.is_settled() => verdict,
                _ => RolloutDecision::Wait,
            },
            differs: stage.differs(),
            trouble: stage.trouble(),
            turn: stage.turn.clone(),
            reverted: None,
        });
        rows.collect()
    }

    /// Returns the cluster at which the rollout stopped, and the reason.
    pub(crate) fn stopped_stage(&self) -> Option<(&RolloutStage<'f>, StopReason)> {
        self.stop.and_then(|(index, cause)| Some((self.stages.get(index)?, cause)))
    }

    pub(crate) fn exit(&self) -> Exit {
        let Some((stage, cause)) = self.stopped_stage() else {
            let is_cut_short = !self.verdicts().into_iter().all(RolloutDecision::is_settled);
            return if is_cut_short { Exit::Partial } else { Exit::Done };
        };

        let of_turn = stage.turn.as_ref().map(|turn| turn.exit).filter(|exit| *exit != Exit::Done);
        match cause {
            StopReason::Unseen => {
                stage.plan.as_ref().err().map_or(Exit::Refused, |why| Exit::after(why))
            }
            StopReason::Refused | StopReason::Unwell => Exit::Refused,
            StopReason::Unreviewed
            | StopReason::Changed
            | StopReason::Undone
            | StopReason::Outdated => Exit::Stale,
            StopReason::Failed
            | StopReason::FailedBefore
            | StopReason::Stopped
            | StopReason::Reverted => of_turn.unwrap_or(Exit::Partial),
        }
    }
}

impl RolloutStage<'_> {
    /// Returns the record of what this plan shows to a reviewer, or `None` if there is no plan that can be applied.
    pub(crate) fn shown(&self) -> Option<ReviewedPlan> {
        let plan = self.plan.as_ref().ok()?;
        let state = self.target.live.as_ref()?;
        Some(ReviewedPlan {
            id: plan.change_id()?.to_owned(),
            is_change: self.differs(),
            footprint: Some(state.footprint.clone()),
            stamp: self.stamp.clone(),
            members: Some(state.members.clone()),
        })
    }

    /// Whether the cluster's plan has changes or is refused.
    pub(crate) fn differs(&self) -> bool {
        self.target.live.as_ref().is_some_and(|state| state.need != PlanStatus::Nothing)
    }

    /// Whether the cluster may have an outage: its state is unknown, it accepts no writes, or its data has diverged.
    /// Always false if its file is invalid.
    pub(crate) fn may_be_down(&self) -> bool {
        self.file.contents.is_ok() && self.target.live.as_ref().is_none_or(|state| !state.is_sound)
    }

    pub(crate) fn findings(&self) -> &[Finding] {
        self.plan.as_ref().map_or_else(|why| why, |plan| &plan.findings)
    }

    /// Applies this cluster's file as `apply -f FILE --expect ID --yes` would, and records the result.
    fn apply(&mut self, args: &ApplyArgs, recorder: &'static ResultRecorder, console: Console) {
        let (Ok(surveyed), Some(state)) = (&self.plan, &self.target.live) else { return };

        // The comment may have shown more steps than remain. In that case, expect the id of the remaining change.
        let shown = self.target.reviews.first().and_then(|review| review.shown.as_ref());
        let is_accepted = |id: &String| match &state.need {
            PlanStatus::Change(ids) => ids.contains(id),
            PlanStatus::Nothing | PlanStatus::Refused => true,
        };
        let id = match shown {
            Some(shown) if is_accepted(&shown.id) => shown.id.clone(),
            _ => surveyed.scope().id(),
        };

        console.note("");
        console.note(format!("== {}", report::code(self.file.path.display())));
        console
            .invocation
            .set_turn(Some((self.file.path.to_string_lossy().into_owned(), id.clone())));
        recorder.record(|result| *result = ApplyResult::new(Some(id.clone())));

        let args = &ApplyArgs {
            file: vec![self.file.path.clone()],
            expect: vec![ChangeIds(vec![id])],
            yes: true,
            ..args.clone()
        };
        let console = Console { final_result: Some(recorder), ..console };
        let confirmed = self.is_checked.then_some(surveyed.findings.as_slice());
        let exit =
            apply_one(args, confirmed, recorder, console).unwrap_or_else(|why| console.fail(&why));
        console.invocation.set_turn(None);

        recorder.record(|result| {
            result.set_exit(exit);
            self.learn(result, exit);
        });
    }

    /// Updates `turn` and `target` with the result of this cluster's apply.
    fn learn(&mut self, result: &ApplyResult, exit: Exit) {
        let known = self.plan.iter().flat_map(|plan| &plan.findings);
        let is_news = |finding: &&Finding| {
            let names_work =
                finding.is_any_of(&[Code::PlanOmitsUnfinishedWork, Code::SettingsDifferFromFile]);
            finding.severity == Severity::Warning
                && !finding.is_any_of(&[Code::SettingsWillChange, Code::ApiServerPauses])
                && (names_work || !finding.is_among(known.clone()))
        };
        let warnings = result.findings().iter().filter(is_news).map(|it| it.message.clone());
        self.turn = Some(result.as_turn(exit, warnings.collect()));
        self.target.has_failed = !result.is_complete();

        if result.is_destroyed() {
            self.target = RolloutCluster::default();
            return;
        }

        // The state from before the apply no longer holds. It stays unknown unless the apply is complete.
        let Some(before) = self.target.live.take() else { return };
        if !result.is_complete() {
            return;
        }

        // A failed attempt may have taken a member down, and so may the change that was already made.
        let mut last_change =
            before.last_change.filter(|last| !last.finished || !result.has_applied());
        if result.has_applied()
            && let Some(plan) = &result.plan
            && let Some(own) = plan.last_change(last_change.as_ref(), &[].into(), true)
        {
            last_change = Some(own);
        }

        self.target.live = result.live.as_ref().map(|live| LiveClusterState {
            need: PlanStatus::Nothing,
            is_sound: live.takes_writes(),
            down: live.down().collect(),
            last_change,
            ..before
        });
    }

    /// Describes the cluster's problem in one line, if it has one. A finding's details are omitted: they may hold
    /// secrets, which GitHub and GitLab do not mask in comments.
    fn trouble(&self) -> Option<Text> {
        if let Some(reason) = self.turn.as_ref().and_then(|turn| turn.reason.clone()) {
            return Some(reason);
        }
        if let Some(cause) = self.findings().iter().find(|it| it.severity != Severity::Warning) {
            return Some(cause.message.clone());
        }

        let Some(state) = &self.target.live else {
            if self.turn.as_ref().is_some_and(|turn| !turn.has_destroyed) {
                return Some("it was not seen afterwards".into());
            }
            return None;
        };
        if !state.is_sound {
            return Some(
                "it has no quorum, has an alarm, or its members hold different data".into(),
            );
        }

        let plan = self.plan.as_ref().ok()?;
        let name = |id| plan.base.member(id).map_or_else(|| format!("{id}"), ToString::to_string);
        let lost: BTreeSet<_> = self.target.lost_members().into_iter().map(name).collect();
        let lost = Vec::from_iter(lost).join(", ");
        if lost.is_empty() {
            return None;
        }
        Some(format!("down, and not down before its last change: {lost}").into())
    }
}

impl SurveyedCluster {
    /// Plans a file against its live cluster, and reads the record of the last apply. With `is_for_apply`, also checks
    /// the hosts that the steps touch.
    pub(crate) async fn live(
        file: &FleetFile,
        is_for_apply: bool,
        (requests, hosts, connection): (&ChangeRequestFlags, HostFlags, &ConnectionFlags),
        console: Console,
    ) -> Result<Self, Vec<Finding>> {
        let wanted = file.wanted()?;
        let cluster = &connection.cluster_to_change(Some(wanted), console).await?;
        let machines = &mut wanted.machines(console);

        let flags = EvidenceFlags { is_for_apply, skips_hashes: false };
        let request = &request(wanted, requests, hosts);
        let patience = wanted.topology.policy.step_timeout.0;
        let (plan, _) =
            plan_file(wanted, request, flags, patience, (cluster, machines), console).await?;

        let record = last_apply::read_with_intent(cluster, &plan.base).await?;
        let continued = continued_changes(&plan, record.unfinished(&plan.base));
        let last_change = record.change;
        let stamp = record.unread.is_none().then(|| LastChange::stamp(last_change.as_ref()));

        // An unfinished apply may have left the members with different data, which only their hashes would show.
        let is_doubtful = !plan.needs_run() && last_change.iter().any(|last| !last.finished);
        let has_different_data = plan.requires().divergence.is_some()
            || (is_doubtful && !cluster.verify(&plan.base).await.comparison.groups.is_empty());

        Ok(Self {
            plan,
            last_change,
            stamp,
            continued,
            has_different_data,
            is_checked: is_for_apply,
        })
    }

    /// Wraps a plan that was made from the recording in `state`.
    pub(crate) fn recorded(plan: Plan, state: &RecordedState) -> Self {
        let RecordedState { recording: Recording { evidence, .. }, last_change } = state;
        Self {
            last_change: last_change.clone(),
            stamp: evidence.unread_keys.is_none().then(|| LastChange::stamp(last_change.as_ref())),
            continued: continued_changes(&plan, evidence.intent.as_ref()),
            has_different_data: plan.requires().divergence.is_some(),
            ..Self::without_history(plan)
        }
    }

    /// Wraps a plan for which the cluster's last change is not known.
    pub(crate) const fn without_history(plan: Plan) -> Self {
        Self {
            plan,
            last_change: None,
            stamp: None,
            continued: Vec::new(),
            has_different_data: false,
            is_checked: false,
        }
    }

    /// Converts to the cluster state that the rollout decides on. `plan` is the same plan, with an added finding if a
    /// second file describes this cluster.
    fn into_state(self, plan: &Plan) -> LiveClusterState {
        let scope = plan.scope();
        let is_unfinished = unfinished_apply(&plan.base).is_some() || !self.continued.is_empty();
        let need = match plan.change_id() {
            None => PlanStatus::Refused,
            Some(_) if !plan.needs_run() => PlanStatus::Nothing,
            Some(id) => PlanStatus::Change([vec![id.to_owned()], self.continued].concat()),
        };

        LiveClusterState {
            need,
            footprint: (&scope).into(),
            members: members_digest(&plan.base),
            is_sound: plan.base.takes_writes() && !self.has_different_data,
            down: plan.base.down().collect(),
            is_unfinished,
            last_change: self.last_change,
        }
    }
}

/// Returns the ids of the interrupted changes that a plan continues.
fn continued_changes(plan: &Plan, intent: Option<&Intent>) -> Vec<String> {
    let intent = intent.filter(|_| plan.needs_run());
    intent.map_or_default(|it| plan.continued_scopes(it)).iter().map(ReviewedScope::id).collect()
}
