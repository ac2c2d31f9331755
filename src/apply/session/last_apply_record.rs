//! When a run writes the cluster's record of the last apply.

use std::collections::{BTreeMap, BTreeSet};

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::apply::session::settings::SettingsState;
use crate::base::finding::{Code, Finding};
use crate::live::backend::Backend;
use crate::live::backend::records::deferred;
use crate::live::backend::records::last_apply::{self, RecordDestination};
use crate::live::etcd::lock::key_unavailable;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::{LastApply, Observation};
use crate::model::cluster::op::Op;
use crate::model::record::Record;
use crate::model::record::intent::{BegunRecovery, CleanedUp, Intent, Until};
use crate::model::record::last_change::LastChange;
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::plan::outline::outline_without;
use crate::plan::purpose::PlanPurpose;
use crate::planner::likely_mistakes::cluster_name::{other_name, put_name_into};

/// What a run knows about the cluster's record of the last apply.
#[derive(Default)]
pub(super) struct RecordState {
    pub status: ApplyRecordStatus,
    /// The last apply that the cluster showed when this run last read the record. Used to detect a newer record.
    pub read: Option<LastApply>,
    /// The interrupted changes that this plan continues.
    pub continued: Vec<ReviewedScope>,
    /// The interrupted recovery that this plan continues.
    pub recovery: Option<BegunRecovery>,
    pub settings: SettingsState,
    /// Whether an outage has interrupted a change, and this run only brings the quorum back.
    pub is_change_suspended: bool,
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
    pub begun: Option<Intent>,
    /// The value of `--until`.
    pub until: Option<usize>,
    /// What an earlier `--until` has meant.
    pub earlier_until: Option<Until>,
    /// The members that earlier runs have given new peer URLs, and have not restarted.
    pub readdressed: BTreeSet<MemberId>,
    /// The clean-ups that earlier runs have done.
    pub cleaned_up: CleanedUp,
    /// When this run or an earlier one has seen each member's defragmentation done.
    pub defragmented: BTreeMap<MemberId, String>,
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
    /// change. This run only does upkeep, or has no steps. A damaged record is left in place too.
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

        match self.write_record(Some(&intent)).await {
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
        let has_other_name = other_name(self.plan, recorded_name).is_some();
        // The run has acted only while there was no leader, so it has recorded nothing yet.
        let has_news = self.plan.purpose() == PlanPurpose::Bootstrap
            || ((!is_finished || has_other_name) && self.plan.has_step(Op::replaces_cluster))
            || !self.record.settings.is_stored();
        let has_started = self.plan.is_recovery()
            && last_apply::has_noted_starts(&*self.etcd, &self.progress.last_observation);
        let is_overdue = self.progress.last_observation.leader.is_some()
            && ((self.history.has_acted && has_news) || has_started);

        let written = match self.record.status {
            ApplyRecordStatus::Other if is_overdue && is_finished => self.write_record(None).await,
            ApplyRecordStatus::Other if is_overdue && has_lock => self.record_intent().await,
            ApplyRecordStatus::Inherited
            | ApplyRecordStatus::Written(_)
            | ApplyRecordStatus::Rejected
                if is_finished =>
            {
                self.write_record(None).await
            }
            ApplyRecordStatus::Written(_) | ApplyRecordStatus::Rejected if has_lock => {
                self.record_intent().await
            }
            // Only this machine has had the record so far.
            ApplyRecordStatus::Inherited
                if has_lock
                    && self.record.begun.is_some()
                    && self.record.read.iter().all(|it| it.finished) =>
            {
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
            Ok(()) if is_finished => {
                last_apply::forget_begun(&*self.etcd, &self.progress.last_observation);
            }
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

    /// Records the `unfinished` apply, or that it has finished.
    async fn write_record(&mut self, unfinished: Option<&Intent>) -> Result<(), Finding> {
        // During an alarm, etcd cannot check the lock.
        Box::pin(self.confirm_lock()).await?;

        let (plan, etcd, live) = (self.plan, &*self.etcd, &self.progress.last_observation);
        // The name is no part of `current`, because it is never by itself a reason to replace the record.
        let mut settings = self.record.settings.current.clone();
        put_name_into(plan, &mut settings);

        let written = if self.record.is_change_suspended {
            // Only the settings change, so that the command of that apply still continues it.
            last_apply::update(etcd, live, |record| record.settings = settings).await?
        } else {
            let is_finished = unfinished.is_none();
            let earlier = self.record.earlier_change.as_ref();
            let mut change = plan.last_change(earlier, &self.record.started, is_finished);
            if is_finished && let Some(change) = &mut change {
                self.clear_failures(change);
            }
            let outline = is_finished.then(|| outline_without(plan, &self.skipped_members()));
            let apply =
                last_apply::of_apply(etcd, &plan.plan_id, live, self.flags.ci.clone(), outline);
            let record = Record { intent: unfinished.cloned(), change, settings, ..apply };
            Box::pin(last_apply::write(etcd, live, record)).await?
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
