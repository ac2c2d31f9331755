//! How a run keeps the record of the members' settings true. `last_apply_record.rs` writes it.

use std::mem;

use crate::apply::operator::Operator;
use crate::apply::session::Session;
use crate::backend::Backend;
use crate::backend::keys::last_apply;
use crate::cluster::action::Action;
use crate::cluster::member::MemberId;
use crate::cluster::observation::Observation;
use crate::evidence::given_settings::GivenSettings;

/// The record, as the cluster has it and as it should be.
#[derive(Default)]
pub(super) struct SettingsState {
    pub stored: GivenSettings,
    pub current: GivenSettings,
    /// The actions after which another apply may have worked, because this run had no lock yet.
    pub unwatched: Vec<Action>,
}

impl SettingsState {
    pub(super) fn is_stored(&self) -> bool {
        self.stored == self.current
    }
}

impl<B: Backend, O: Operator + Send> Session<'_, B, O> {
    /// If the record cannot be read, the run goes on with the plan's copy or with none. That costs restarts at worst.
    pub(super) async fn read_settings(&mut self, seen: &Observation) {
        let planned =
            || self.plan.settings_base().map(|base| base.given.clone()).unwrap_or_default();
        let stored = last_apply::settings(&*self.etcd, seen).await.unwrap_or_else(|_| planned());
        // The survivor of a recovery in place keeps its ids, but may have missed the last writes of the record.
        let mut current = stored.clone();
        if self.plan.steps.iter().any(|step| step.op().replaces_cluster()) {
            current.forget_values();
        }
        self.plan.add_found_settings(&mut current);
        let mut unwatched = mem::take(&mut self.record.settings.unwatched);
        // Another apply would have left a record.
        unwatched.retain(|_| !stored.0.is_empty());
        self.record.settings = SettingsState { stored, current, unwatched };
    }

    /// Marks the settings that an action is about to change as unknown.
    pub(super) fn begin_start(&mut self, action: &Action) {
        if let Some(id) = self.recorded_member_started_by(action)
            && let Some(entry) = self.plan.topology.member(&action.member)
        {
            self.record.settings.current.begin_start(id, entry);
        }
    }

    /// Takes in the settings of each start that was performed, and then seen.
    pub(super) fn confirm_starts(&mut self) {
        for step in &self.plan.steps {
            if self.progress.done.contains(&step.action)
                && let Some(id) = self.recorded_member_started_by(&step.action)
                && let Some(entry) = self.plan.entry_for(step)
            {
                // In an outage, the start may have come before the record could be read.
                self.record.settings.current.begin_start(id, &entry);
                if step.id <= self.history.steps_done
                    && !self.record.settings.unwatched.contains(&step.action)
                {
                    self.record.settings.current.confirm(id, &entry);
                }
            }
        }
    }

    /// A file without the policy begins no record, but its starts must not leave a wrong one.
    fn recorded_member_started_by(&self, action: &Action) -> Option<MemberId> {
        let id = self.progress.member(action)?.id;
        let is_recorded =
            self.plan.settings_base().is_some() || self.record.settings.current.0.contains_key(&id);
        (is_recorded && action.op().applies_settings()).then_some(id)
    }
}
