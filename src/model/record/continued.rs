//! How the record of a change goes on when a later plan continues it.

use crate::model::cluster::action::Action;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::op::{Op, StepKind};
use crate::model::record::intent::{Intent, Restarted};

impl Intent {
    /// Whether one of the steps does the same to the same member, perhaps in another way.
    pub(crate) fn has_step_like(&self, other: &Action) -> bool {
        self.steps.iter().any(|own| self.are_alike(own, other))
    }

    /// Returns the steps that come before the `rest` of the change, which a later plan has.
    pub(crate) fn finished_before(&self, rest: &[Action]) -> Vec<&Action> {
        let is_left = |step: &Action| rest.iter().any(|other| self.are_alike(step, other));
        let moves_leader = |step: &Action| matches!(step.op(), Op::MoveLeader { .. });

        // Leadership moves whenever a step needs it, so a move counts by its place.
        let next = self.steps.iter().position(|step| !moves_leader(step) && is_left(step));
        let moves_again = rest.first().is_some_and(moves_leader);
        let moved = next.map_or(self.steps.len(), |next| next.saturating_sub(moves_again.into()));
        let is_finished = |(place, step): &(usize, &Action)| {
            if moves_leader(step) { *place < moved } else { !is_left(step) }
        };
        self.steps.iter().enumerate().filter(is_finished).map(|(_, step)| step).collect()
    }

    fn are_alike(&self, one: &Action, other: &Action) -> bool {
        let kind = |step: &Action| match step.op() {
            Op::PutAside { .. } => StepKind::Wipe,
            // Only a new member's first start is more than a restart.
            op if op.starts() && self.old_member(&step.member).is_some() => StepKind::Restart,
            op => op.kind(),
        };
        let is_for_cluster = one.op().is_upkeep() && kind(one) != StepKind::Defragment;
        kind(one) == kind(other) && (is_for_cluster || one.member == other.member)
    }

    /// Returns the record of the whole change, after a run with the intent `rest` has taken it over. That keeps the
    /// cluster and the settings from before the change, which the way back needs.
    pub(crate) fn continued_with(&self, mut rest: Self) -> Self {
        let finished = self.finished_before(&rest.steps).into_iter().cloned();
        let starts = rest.steps.iter().filter(|step| step.op().starts());
        let starting: Vec<_> =
            starts.filter_map(|step| Some(rest.old_member(&step.member)?.id)).collect();
        rest.restarted.inherit(&self.restarted, &starting);
        rest.not_started.extend(self.not_started.iter().filter(|id| !starting.contains(id)));

        rest.removed
            .retain(|old| self.base.member(old.id).is_none() && !self.removed.contains(old));
        rest.removed.extend(self.removed.iter().cloned());
        rest.with_new_settings.extend(&self.with_new_settings);
        rest.new_names.retain(|_, id| self.base.member(*id).is_some());
        rest.new_names.extend(self.new_names.clone());
        rest.listeners.0.extend(self.listeners.0.clone());
        rest.replace.extend(self.replace.iter().cloned());
        Self {
            base: self.base.clone(),
            divergence: self.divergence.clone(),
            settings: self.settings.clone(),
            originals: self.originals.clone(),
            steps: finished.chain(rest.steps).collect(),
            writes_unrecorded_settings: self.writes_unrecorded_settings
                || rest.writes_unrecorded_settings,
            undo: self.undo.or(rest.undo),
            ..rest
        }
    }
}

impl Restarted {
    /// Takes over what `earlier` runs have seen, unless this run knows better, or is `starting` that member again.
    fn inherit(&mut self, earlier: &Self, starting: &[MemberId]) {
        let is_untouched = |id: &MemberId| !starting.contains(id) && !self.failed.contains(id);
        let done: Vec<_> = earlier.done.iter().filter(|(id, _)| is_untouched(id)).collect();
        let skipped: Vec<_> = earlier.skipped.iter().filter(|id| is_untouched(id)).collect();
        let is_unknown = |id: &MemberId| {
            !(self.done.contains_key(id)
                || self.asked.contains_key(id)
                || self.skipped.contains(id))
        };
        let asked: Vec<_> = earlier.asked.iter().filter(|(id, _)| is_untouched(id)).collect();
        let failed: Vec<_> = earlier.failed.iter().filter(|id| is_unknown(id)).collect();

        self.done.extend(done);
        self.skipped.extend(skipped);
        self.asked.extend(asked);
        self.failed.extend(failed);
    }
}
