//! How a run keeps the record of the members' settings true. `last_apply_record.rs` writes it.

use crate::apply::operator::Operator;
use crate::apply::session::Session;
use crate::backend::Backend;
use crate::backend::keys::last_apply;
use crate::base::finding::Finding;
use crate::cluster::action::Action;
use crate::cluster::member::MemberId;
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::evidence::given_settings::GivenSettings;

/// The record, as the cluster has it and as it should be.
#[derive(Default)]
pub(super) struct SettingsState {
    pub stored: GivenSettings,
    pub current: GivenSettings,
    /// The actions that another apply has followed, while this run had no lock yet.
    overtaken: Vec<Action>,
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
        let is_overtaken = seen.last_apply.as_ref().is_some_and(|last| {
            let is_later = match self.plan.new_cluster() {
                Some(new) => new == seen.cluster_id && !stored.0.is_empty(),
                None => Some(last.raft_index) > self.flags.disks.last_index,
            };
            self.history.has_acted && is_later && last.plan_id.as_str() != self.plan.plan_id
        });
        let overtaken = if is_overtaken { self.progress.done.clone() } else { Vec::new() };
        self.record.settings = SettingsState { stored, current, overtaken };
    }

    /// Marks the settings that an action is about to change as unknown. Without a leader, only this machine can note that.
    pub(super) fn begin_start(&mut self, action: &Action) -> Result<(), Finding> {
        let entry = self.plan.topology.member(&action.member);
        let Some((id, entry)) = self.recorded_member_started_by(action).zip(entry) else {
            return Ok(());
        };
        self.record.settings.current.begin_start(id, entry);
        if self.progress.seen.leader.is_none() && self.plan.new_cluster().is_none() {
            last_apply::note_start(&*self.etcd, &self.progress.seen, id, entry)?;
        }
        Ok(())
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
                if self.chores.changed.has_failed(&step.action.member) {
                    // The start did not succeed after all, so both a retry and a revert must restart this member.
                    let keys =
                        self.plan.changed_settings(step).into_iter().map(|it| it.key).collect();
                    self.record.settings.current.disprove(id, &entry, &keys);
                } else if step.id <= self.history.steps_done
                    && self.has_made_the_process(&step.action)
                {
                    self.record.settings.current.confirm(id, &entry);
                }
            }
        }
    }

    /// A `start` leaves a process as it is. In an outage no member answers, so only its host can show that there was none.
    fn has_made_the_process(&self, start: &Action) -> bool {
        let may_have_run = self.plan.is_recovery()
            && !start.op().restarts()
            && !self.plan.has_step(Op::replaces_cluster)
            && !self.flags.disks.down.contains(&start.member);
        !may_have_run && !self.record.settings.overtaken.contains(start)
    }

    /// A file without the policy begins no record, but its starts must not leave a wrong one.
    fn recorded_member_started_by(&self, action: &Action) -> Option<MemberId> {
        let id = self.progress.member(action)?.id;
        let is_recorded =
            self.plan.settings_base().is_some() || self.record.settings.current.0.contains_key(&id);
        (is_recorded && action.op().applies_settings()).then_some(id)
    }
}
