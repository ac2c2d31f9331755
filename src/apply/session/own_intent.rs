//! What a run records of its change, so that another can continue it.

use std::collections::BTreeSet;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::live::backend::{Backend, Clock as _};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::op::Op;
use crate::model::record::intent::{CleanedUp, Intent, Restarted, Until};
use crate::plan::change_id::effect;
use crate::plan::purpose::PlanPurpose;
use crate::planner::way_back::file_edit::undo_in_file;

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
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
            readdressed: self.record.readdressed.clone(),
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
            undo: is_change.then(|| undo_in_file(self.plan, is_file_unchanged)),
            ..planned
        };
        match &self.record.begun {
            Some(begun) => begun.continued_with(own),
            None => own,
        }
    }
}
