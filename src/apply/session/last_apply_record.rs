//! When a run reads and writes the cluster's record of the last apply.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::OptionFuture;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::apply::session::changed_members::StartedWith;
use crate::apply::session::settings::SettingsState;
use crate::base::finding::{Code, Finding};
use crate::live::backend::records::last_apply::{
    self, ApplyAuthor, ApplyStateToRecord, RecordDestination,
};
use crate::live::backend::records::{deferred, installs, out_of_service};
use crate::live::backend::{Backend, Clock as _, Etcd as _};
use crate::live::etcd::lock::key_unavailable;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::{LastApply, Observation};
use crate::model::cluster::op::Op;
use crate::model::record::intent::{BegunRecovery, CleanedUp, Intent, Restarted, Until};
use crate::model::record::last_change::LastChange;
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::model::topology::Hook;
use crate::plan::caveats::Caveat;
use crate::plan::change_id::effect;
use crate::plan::outline::outline_without;
use crate::plan::purpose::PlanPurpose;
use crate::planner::progress::done::earlier_restarts::ProcessComparison;

/// What a run knows about the cluster's record of the last apply.
#[derive(Default)]
pub(super) struct RecordState {
    pub status: ApplyRecordStatus,
    /// The last apply that the cluster showed when this run last read the record. Used to detect a newer record.
    read: Option<LastApply>,
    /// The interrupted changes that this plan continues.
    continued: Vec<ReviewedScope>,
    /// The interrupted recovery that this plan continues.
    recovery: Option<BegunRecovery>,
    pub settings: SettingsState,
    /// The unfinished change that an outage interrupted, if this run only brings the quorum back.
    suspended: Option<Intent>,
    /// The last change before this run.
    pub earlier_change: Option<LastChange>,
    /// The members that this run has begun to start, or that one of its hooks may have restarted. `stored_started`
    /// holds those already written to the record.
    pub started: BTreeSet<MemberId>,
    stored_started: BTreeSet<MemberId>,
    /// The new members whose first start an interrupted run of this change has begun, and that have not failed since.
    pub inherited_joins: BTreeSet<Name>,
    /// Whether the operator was told that the record is queued on this machine.
    was_deferred: bool,
    /// The record of the change as earlier runs have left it, if this run continues that change.
    begun: Option<Intent>,
    /// The value of `--until`.
    until: Option<usize>,
    /// What an earlier `--until` has meant.
    earlier_until: Option<Until>,
    /// The clean-ups that earlier runs have done.
    cleaned_up: CleanedUp,
    /// When this run or an earlier one has seen each member's defragmentation done.
    defragmented: BTreeMap<MemberId, String>,
}

/// How the cluster's record of the last apply relates to this run's change.
#[derive(Default, PartialEq)]
pub(super) enum ApplyRecordStatus {
    #[default]
    Unread,
    /// There is no record, or it is about another change or a finished one.
    Other,
    /// An earlier run began this change.
    Inherited,
    /// The record belongs to an unfinished change, and is left in place so that the original command can finish that
    /// change. This run only does upkeep, or has no steps.
    Kept,
    /// This run wrote the record with this intent, to the cluster or, during an alarm, on this machine.
    Written(Box<Intent>),
    /// This run could not write the record: it has no lock, or an alarm is active.
    Unwritable,
    /// This run has no lock, and could not write the record because of one of etcd's limits. The run may be about to
    /// raise that limit.
    Rejected,
}

impl RecordState {
    pub(super) fn new(until: Option<usize>) -> Self {
        Self { until, ..Self::default() }
    }

    /// Whether the record must be read, for the first time or again. Without a quorum, the run may have read an
    /// outdated record, and had no lock to keep it from changing.
    pub(super) fn must_be_read(&self, observation: &Observation) -> bool {
        let is_newer = observation.last_apply.is_some() && observation.last_apply != self.read;
        self.status == ApplyRecordStatus::Unread
            || (self.status == ApplyRecordStatus::Other && is_newer)
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Reads the records of earlier runs from the cluster, and inherits the progress of an interrupted run of this
    /// change.
    pub(super) async fn read_intent(&mut self, observation: &Observation) -> Result<(), Finding> {
        let etcd = &*self.etcd;
        let has_hook = self.plan.hooks().program(Hook::AfterStart).is_some();
        let (out_of_service, installs, earlier, restore, settings, change) = tokio::join!(
            OptionFuture::from(has_hook.then(|| out_of_service::read(etcd, observation))),
            installs::read(etcd, observation),
            Box::pin(last_apply::intent(etcd, observation)),
            Box::pin(last_apply::intent_or_restore(etcd, observation)),
            Box::pin(last_apply::settings(etcd, observation)),
            Box::pin(last_apply::change(etcd, observation)),
        );
        self.auxiliary.hooks.out_of_service.extend(out_of_service.into_iter().flatten());
        self.auxiliary.installs.records = installs.unwrap_or_default();

        let earlier = earlier?;
        let own = self.plan.intent(Restarted::default());
        // The same plan runs again: it was saved, or nothing has changed since it was last made.
        let last_plan = observation.last_apply.as_ref().map(|last| last.plan_id.as_str());
        let is_repeated = |earlier: &&Intent| {
            earlier.is_same_change(&own)
                || (self.plan.continues() && last_plan == Some(&self.plan.plan_id))
        };
        let repeated = earlier.as_ref().filter(is_repeated);
        self.record.begun =
            earlier.clone().filter(|it| self.plan.continues() && it.has_same_file(&own));

        let mut continues_reboots = false;
        if self.plan.reboots_hosts() {
            let reboots = last_apply::reboots(&*self.etcd, observation).await?;
            continues_reboots = !reboots.0.is_empty();
            self.inherit_reboots(reboots);
        } else if let Some(earlier) = repeated {
            self.progress.inherit(earlier, observation);
            self.choose_canaries();
            self.auxiliary.prepared.hashed.clone_from(&earlier.hashed);
        }

        if let Some(earlier) = earlier.as_ref().filter(|earlier| earlier.has_same_file(&own)) {
            Box::pin(self.inherit_snapshots(earlier, observation)).await;
        }
        if let Some(earlier) = &earlier {
            // A removed member can give no other hash.
            let removed = earlier.hashed.iter().filter(|id| self.plan.clean_up_of(**id).is_some());
            self.auxiliary.prepared.hashed.extend(removed);
            self.record.earlier_until.clone_from(&earlier.until);
            if repeated.is_some() || self.plan.continues() {
                self.record.cleaned_up = earlier.cleaned_up.clone().unwrap_or_default();
                self.record.defragmented.extend(earlier.defragmented.clone());
            }
            self.auxiliary.conversions.0.extend(&earlier.converted);
            self.auxiliary.skips.required = earlier.required_restarts(&own);
            // Another file or kind of plan may be the repair of an API server, and must not wait for it.
            if earlier.has_same_file(&own) && earlier.is_upkeep() == own.is_upkeep() {
                let were_ready = earlier.ready_api_servers.iter().cloned();
                self.auxiliary.api_servers.were_ready.extend(were_ready);
            }
        }

        let scope = self.plan.scope();
        let begun = earlier.iter().flat_map(|intent| intent.continued_by(&scope));
        self.record.continued = begun.filter(|begun| **begun != scope).cloned().collect();
        self.record.recovery = restore.and_then(|intent| intent.recovery());

        self.inherit_settings(settings.ok(), observation);
        if let Some(earlier) =
            earlier.as_ref().filter(|it| is_repeated(it) || self.plan.continues())
        {
            self.inherit_joins(earlier, observation);
        }
        self.continue_review_without_hosts(&scope);
        self.record.read.clone_from(&observation.last_apply);
        self.record.earlier_change = change.unwrap_or_default();
        self.inherit_changed_members(earlier.as_ref(), &own, observation);

        self.classify_record(earlier.as_ref(), &own, continues_reboots, observation);
        Ok(())
    }

    /// Lets this run confirm the settings of a join, if the earlier one was killed before it could.
    fn inherit_joins(&mut self, earlier: &Intent, observation: &Observation) {
        let (plan, given) = (self.plan, &self.record.settings.stored.given);
        let is_begun = |id| given.0.contains_key(&id) && !earlier.restarted.failed.contains(&id);
        let begun = observation.members.iter().filter(|it| is_begun(it.id)).map(|it| plan.name(it));
        let joins = |name: &Name| plan.steps_of(name).any(|it| plan.is_first_start_of_learner(it));
        self.record.inherited_joins = begun.filter(joins).collect();
    }

    /// Lets a retry use the id of a review that was made without the hosts. Once this run has recorded the settings that
    /// it found there, only the intent still shows what that id covers.
    fn continue_review_without_hosts(&mut self, own: &ReviewedScope) {
        let Some(expected) = &self.flags.expected_id else { return };
        let reviewed = self.plan.scope_without_hosts(&self.record.settings.stored.given);
        if reviewed.id() == *expected
            && reviewed != *own
            && !self.record.continued.contains(&reviewed)
        {
            self.record.continued.push(reviewed);
        }
    }

    /// Sets how the cluster's record relates to this run's change, and notes a change that an outage has suspended.
    fn classify_record(
        &mut self,
        earlier: Option<&Intent>,
        own: &Intent,
        continues_reboots: bool,
        observation: &Observation,
    ) {
        let changes_no_member =
            own.is_upkeep() || (own.steps.is_empty() && self.plan.has(Caveat::LeavesEarlierWork));
        if changes_no_member && earlier.is_some_and(|intent| !intent.is_upkeep()) {
            self.record.status = ApplyRecordStatus::Kept;
            return;
        }

        let needs_intent = |op: &Op| op.changes_members() || op.moves_data();
        let only_starts = self.plan.is_recovery()
            && !self.plan.has_step(|op| op.replaces_cluster() || needs_intent(op));
        let has_work_left = earlier.is_some_and(|intent| {
            intent.steps.iter().any(|step| needs_intent(step.op()))
                || self.leaves_restarts_of(intent, observation)
        });
        self.record.suspended = if only_starts && has_work_left { earlier.cloned() } else { None };

        // The start of an only voter is all that was left of its restart.
        let is_restart = |it: &Intent| it.steps.last().is_some_and(|it| it.op().restarts());
        let ends_restart =
            only_starts && observation.members.len() == 1 && earlier.is_some_and(is_restart);
        let has_same_steps = earlier.is_some_and(|intent| intent.has_same_steps(own));
        let last_apply = observation.last_apply.as_ref();
        let continues_plan = last_apply
            .is_some_and(|last| !last.finished && last.plan_id.as_str() == self.plan.plan_id);

        // A hook is all that was left of the apply.
        let ends_with_hook = own.steps.is_empty()
            && earlier.is_some_and(|it| it.has_same_file(own) && !it.is_upkeep());

        let is_begun = self.plan.continues()
            || continues_reboots
            || ends_restart
            || ends_with_hook
            || has_same_steps
            || continues_plan;
        self.record.status =
            if is_begun { ApplyRecordStatus::Inherited } else { ApplyRecordStatus::Other };
    }

    /// Whether an earlier apply has yet to restart a member that this plan leaves alone, and no other record shows that.
    fn leaves_restarts_of(&self, earlier: &Intent, observation: &Observation) -> bool {
        let seen = ProcessComparison::reported(earlier, &self.plan.topology, observation);
        earlier.with_new_settings.is_empty()
            && earlier.remaining(observation, &seen).iter().any(|step| {
                step.action.op().restarts()
                    && self.plan.steps_of(&step.action.member).next().is_none()
            })
    }

    /// Notes which members have an unfinished change, whichever run gave it to them.
    fn inherit_changed_members(
        &mut self,
        earlier: Option<&Intent>,
        own: &Intent,
        observation: &Observation,
    ) {
        let change = self.record.earlier_change.as_ref();
        for member in &observation.members {
            let is_same_file = match (change.and_then(|it| it.unfinished_start(member)), earlier) {
                (Some(start), _) => start.topology == self.plan.scope().file,
                // Releases before 0.6 record only their restarts.
                (None, Some(intent)) if intent.has_restarted(member.id) => {
                    intent.has_same_file(own)
                }
                (None, _) => continue,
            };
            let file = if is_same_file { StartedWith::SameFile } else { StartedWith::OtherFile };
            self.auxiliary.changed.inherited.insert(member.id, file);
        }
    }

    /// Returns the restarts that a retry may skip. A failed member is restarted again, to pick up a fix on its host.
    fn successful_restarts(&self) -> Restarted {
        let mut restarts = self.progress.restarts.done();
        for member in &self.progress.last_observation.members {
            if self.needs_another_start(&self.plan.name(member)) {
                restarts.done.remove(&member.id);
                restarts.skipped.remove(&member.id);
                restarts.failed.insert(member.id);
            }
        }
        restarts
    }

    /// Returns the members with a restart that neither this run nor an earlier one has begun.
    pub(super) fn restarts_not_begun(&self) -> BTreeSet<MemberId> {
        let earlier = self.record.earlier_change.as_ref().filter(|last| !last.finished);
        let is_begun = |id: &MemberId| {
            self.record.started.contains(id)
                || earlier.is_some_and(|it| it.started.contains_key(id))
        };
        let restarts = self.plan.steps.iter().filter(|step| step.op().restarts());
        restarts.filter_map(|step| step.member_id).filter(|id| !is_begun(id)).collect()
    }

    /// Notes the time of each defragmentation that the last observation has shown to be done.
    pub(super) fn note_defragmentations(&mut self) {
        for step in self.plan.steps.iter().filter(|it| matches!(it.op(), Op::Defragment { .. })) {
            if let Some(id) =
                step.member_id.filter(|_| self.progress.finished_upkeep.contains(&step.action))
            {
                self.record.defragmented.entry(id).or_insert_with(|| self.etcd.date());
            }
        }
    }

    fn cleaned_up(&self) -> CleanedUp {
        let mut all = self.record.cleaned_up.clone();
        for step in self.plan.steps.iter().filter(|step| self.progress.done.contains(&step.action))
        {
            let is_removed = |id: &MemberId| self.progress.last_observation.member(*id).is_none();
            let Some(id) = step.member_id.filter(is_removed) else { continue };
            all.stopped.extend(matches!(step.op(), Op::Stop { .. }).then_some(id));
            all.cleared.extend(step.op().clears_data().then_some(id));
        }
        all
    }

    /// Returns what `--until` means. A repeated one keeps its first meaning, and so does one that is left out.
    fn until(&self) -> Option<Until> {
        let earlier =
            self.record.earlier_until.clone().filter(|_| self.plan.requires().pause.is_some());
        let Some(step) = self.record.until.filter(|step| earlier.iter().all(|it| it.step != *step))
        else {
            return earlier;
        };
        let allowed = self.plan.steps.iter().take(self.plan.steps_until(step)?);
        Some(Until { step, effects: allowed.filter_map(effect).collect() })
    }

    /// Returns the record of the change, with this run's progress so far.
    pub(super) fn intent(&self) -> Intent {
        let scope = self.plan.scope();
        let earlier = self.record.earlier_change.as_ref();
        let is_file_unchanged = earlier.is_some_and(|it| it.finished && it.topology == scope.file);
        let is_change = self.plan.purpose() == PlanPurpose::Change;
        let planned = self.plan.intent(self.successful_restarts());
        let members = self.flags.members.as_ref();
        let own = Intent {
            not_started: self.restarts_not_begun(),
            skippable_restarts: &planned.skippable_restarts - &self.auxiliary.skips.required,
            hashed: self.auxiliary.prepared.hashed.clone(),
            snapshotted: self.auxiliary.prepared.snapshots(),
            converted: self.auxiliary.conversions.0.clone(),
            scopes: self.record.continued.iter().cloned().chain([scope]).collect(),
            reboots: self.auxiliary.reboots.record.clone(),
            ready_api_servers: self.auxiliary.api_servers.were_ready.clone(),
            replace: members.map_or_default(|named| named.replace.clone()),
            restart: members.map(|named| named.restart.clone()),
            cleaned_up: Some(self.cleaned_up()),
            defragmented: self.record.defragmented.clone(),
            until: self.until(),
            continued_recovery: self.record.recovery.clone(),
            undo: is_change.then(|| self.plan.file_undo(is_file_unchanged)),
            ..planned
        };
        match &self.record.begun {
            Some(begun) => begun.continued_with(own),
            None => own,
        }
    }

    /// Records this change in the cluster before it is acted on. Skips the write without a leader, because it would
    /// fail.
    pub(super) async fn record_intent(&mut self) -> Result<(), Finding> {
        self.confirm_starts();
        let intent = self.intent();

        let written = ApplyRecordStatus::Written(intent.clone().into());
        let is_stored = self.record.status == written
            && self.record.settings.is_stored()
            && self.record.started == self.record.stored_started;
        if is_stored
            || self.record.status == ApplyRecordStatus::Kept
            || self.progress.last_observation.leader.is_none()
            || self.sees_ending_cluster()
        {
            return Ok(());
        }

        match self.write_record(ApplyStateToRecord::Begun(Some(&intent))).await {
            Ok(()) => {
                self.record.status = written;
                self.auxiliary.reboots.stored = intent.reboots;
            }
            // A run that could write the lock must be able to write this record too, unless an alarm has been raised
            // since. The plan may be the remedy for that alarm.
            Err(finding) if self.lock.is_held() && !finding.is(Code::AlarmBlocksWrite) => {
                return Err(finding);
            }
            Err(finding) => self.note_unwritten_intent(&finding),
        }
        Ok(())
    }

    /// Marks the intent as unwritten and, the first time, tells the operator the consequences.
    fn note_unwritten_intent(&mut self, finding: &Finding) {
        if matches!(self.record.status, ApplyRecordStatus::Unwritable | ApplyRecordStatus::Rejected)
        {
            return;
        }

        if finding.is(Code::LockOrRecordUnwritable) {
            self.record.status = ApplyRecordStatus::Rejected;
            self.show("the cluster rejects writes, so this apply is recorded only once it accepts them again");
            return;
        }

        self.record.status = ApplyRecordStatus::Unwritable;
        if self.plan.steps.iter().any(|step| matches!(step.op(), Op::Restart { .. })) {
            self.say_unrecorded("this apply, so a second run would repeat its restarts", finding);
        }
        if self.plan.steps.iter().any(|step| !self.plan.changed_settings(step).is_empty()) {
            let what = "the new settings, so apply this file again before you undo them";
            self.say_unrecorded(what, finding);
        }
    }

    /// Records that the change is finished or, for the next run, how far it got. Fails only if the record may now
    /// belong to another apply, so that this run's observations may be outdated.
    pub(super) async fn record_end(&mut self, is_finished: bool) -> Result<(), Finding> {
        self.check_is_not_overtaken().await?;
        let has_lock = self.lock.lets_write();
        self.confirm_starts();

        // A restored backup has the name of the cluster that it was taken from.
        let recorded_name = self.record.settings.stored.cluster_name.as_deref();
        let has_other_name = self.plan.other_name(recorded_name).is_some();
        // The run has acted only while there was no leader, so it has recorded nothing yet.
        let has_news = self.plan.purpose() == PlanPurpose::Bootstrap
            || ((!is_finished || has_other_name) && self.plan.has_step(Op::replaces_cluster))
            || !self.record.settings.is_stored();
        let has_started = self.plan.is_recovery()
            && last_apply::has_noted_starts(&*self.etcd, &self.progress.last_observation);
        let is_overdue = self.progress.last_observation.leader.is_some()
            && ((self.history.has_acted && has_news) || has_started);

        let written = match self.record.status {
            ApplyRecordStatus::Other if is_overdue && is_finished => self.write_finished().await,
            ApplyRecordStatus::Other if is_overdue && has_lock => self.record_intent().await,
            ApplyRecordStatus::Inherited
            | ApplyRecordStatus::Written(_)
            | ApplyRecordStatus::Rejected
                if is_finished =>
            {
                self.write_finished().await
            }
            ApplyRecordStatus::Written(_) | ApplyRecordStatus::Rejected if has_lock => {
                self.record_intent().await
            }
            ApplyRecordStatus::Unread
            | ApplyRecordStatus::Other
            | ApplyRecordStatus::Kept
            | ApplyRecordStatus::Inherited
            | ApplyRecordStatus::Written(_)
            | ApplyRecordStatus::Unwritable
            | ApplyRecordStatus::Rejected => Ok(()),
        };

        match written {
            Err(lost) if lost.is(Code::LockLost) => return Err(lost),
            Err(finding) => self.say_unrecorded("the progress of this apply", &finding),
            Ok(()) => {}
        }
        self.confirm_lock().await
    }

    /// Writes the records that are queued on this machine to the cluster.
    pub(super) async fn flush_deferred(&mut self) {
        if !self.lock.lets_write() || self.progress.last_observation.leader.is_none() {
            return;
        }

        let flushed = deferred::flush(&*self.etcd, &self.progress.last_observation).await;
        if let Err(why) = flushed.map_err(key_unavailable)
            && !why.is(Code::AlarmBlocksWrite)
        {
            self.say_unrecorded("the updates queued on this machine", &why);
        }
    }

    async fn write_finished(&mut self) -> Result<(), Finding> {
        let outline = outline_without(self.plan, &self.skipped_members());
        self.write_record(ApplyStateToRecord::Finished(Some(outline))).await
    }

    async fn write_record(&mut self, state: ApplyStateToRecord<'_>) -> Result<(), Finding> {
        // During an alarm, etcd cannot check the lock.
        Box::pin(self.confirm_lock()).await?;

        let is_finished = matches!(state, ApplyStateToRecord::Finished(_));
        let etcd = &*self.etcd;
        let observation = &self.progress.last_observation;
        let record = &self.record;
        // The name is no part of `current`, because it is never by itself a reason to replace the record.
        let mut settings = record.settings.current.clone();
        self.plan.record_name(&mut settings);
        let settings = &settings;
        let change = record.earlier_change.clone();

        let written = if let (Some(intent), Some(last)) = (&record.suspended, &record.read) {
            // Only the settings change, so that the command of that apply still continues it.
            let then = &Observation {
                raft_index: Some(last.raft_index),
                last_apply: Some(last.clone()),
                ..observation.clone()
            };
            let ci = last_apply::outcome(etcd, then).await.and_then(|outcome| outcome.ci);
            let by = ApplyAuthor { by: last.by.as_str().to_owned(), ci };
            let id = last.plan_id.as_str();
            let state = ApplyStateToRecord::Begun(Some(intent));
            last_apply::write(etcd, by, id, then, state, settings, change).await?
        } else {
            let by = ApplyAuthor { by: etcd.holder(), ci: self.flags.ci.clone() };
            let mut change = self.plan.last_change(change.as_ref(), &record.started, is_finished);
            if is_finished && let Some(change) = &mut change {
                self.clear_failures(change);
            }
            last_apply::write(etcd, by, &self.plan.plan_id, observation, state, settings, change)
                .await?
        };

        if written == RecordDestination::Deferred && !self.record.was_deferred {
            self.record.was_deferred = true;
            self.show("until the alarm is gone, only this machine has the record of this apply");
        }
        self.record.stored_started.clone_from(&self.record.started);
        self.record.settings.stored = self.record.settings.current.clone();
        Ok(())
    }

    pub(super) fn say_unrecorded(&mut self, what: &str, why: &Finding) {
        let why = why.details.first().unwrap_or(&why.message).as_str();
        self.show(format!("the cluster did not record {what}: {why}"));
    }
}
