//! Keeps the record of the members' settings up to date during a run. `last_apply_record.rs` writes it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::Finding;
use crate::live::backend::records::last_apply;
use crate::live::backend::{Backend, HostOperations as _};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::originals::StartOriginals;
use crate::model::evidence::settings_record::{SettingsRecord, is_named};
use crate::model::topology::MemberSpec;
use crate::plan::caveats::Caveat;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::planner::drift::reverts::cleanup_jobs;

/// The record of the members' settings, both as stored in the cluster and with this run's updates.
#[derive(Default)]
pub(super) struct SettingsState {
    pub stored: SettingsRecord,
    pub current: SettingsRecord,
    /// The original values of the settings of each member whose start this run has begun or skipped.
    originals: BTreeMap<Name, SettingValues>,
    /// The actions that this run performed without the lock, and that another apply may have overridden since.
    overtaken: Vec<Action>,
}

impl SettingsState {
    pub(super) fn is_stored(&self) -> bool {
        self.stored == self.current
    }

    /// Records the original values of a member's settings, and marks those that its start changes as unknown.
    fn begin_start(&mut self, id: MemberId, entry: &MemberSpec) {
        if let Some(originals) = self.originals.get(&entry.name) {
            self.current.add_originals(id, originals);
        }
        self.current.given.begin_start(id, entry);
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Takes over the settings record of the cluster. If it was unreadable, the run continues with the plan's copy or
    /// with none, which costs extra restarts at worst.
    pub(super) fn inherit_settings(
        &mut self,
        stored: Option<SettingsRecord>,
        observation: &Observation,
    ) {
        let planned = || {
            let base = self.plan.settings_base().cloned().unwrap_or_default();
            SettingsRecord {
                given: base.given,
                originals: base.originals,
                ..SettingsRecord::default()
            }
        };
        let stored = stored.unwrap_or_else(planned);

        // The survivor of a recovery in place keeps its ids, but may have missed the last writes of the record.
        let mut current = stored.clone();
        if self.plan.steps.iter().any(|step| step.op().replaces_cluster()) {
            current.given.forget_values();
        }
        self.plan.update_record(&mut current);
        if let Some(sites) = self.checked.sites() {
            current.note_installer(sites);
        }

        let is_overtaken = self.was_overtaken(observation, &stored);
        let overtaken = if is_overtaken { self.progress.done.clone() } else { Vec::new() };

        let originals = mem::take(&mut self.record.settings.originals);
        self.record.settings = SettingsState { stored, current, originals, overtaken };
    }

    /// Whether another apply has run after this run acted, and before it had the lock.
    fn was_overtaken(&self, observation: &Observation, stored: &SettingsRecord) -> bool {
        let Some(last) = &observation.last_apply else { return false };
        // A restored record has an index of the old log.
        let restored =
            self.plan.has(Caveat::StartsRestoredData).then_some(self.plan.base.cluster_id);
        let is_later = match self.plan.new_cluster().or(restored) {
            Some(new) => new == observation.cluster_id && !stored.given.0.is_empty(),
            None => Some(last.raft_index) > self.flags.disks.last_index,
        };
        self.history.has_acted && is_later && last.plan_id.as_str() != self.plan.plan_id
    }

    /// Marks the settings that an action is about to change as unknown. Without a leader, only this machine can note
    /// that.
    pub(super) fn begin_start(&mut self, action: &Action) -> Result<(), Finding> {
        let plan = self.plan;
        let observation = &self.progress.last_observation;
        let Some(entry) = plan.topology.member(&action.member) else { return Ok(()) };
        if !action.op().applies_settings() {
            return Ok(());
        }

        if observation.leader.is_none() && plan.purpose() != PlanPurpose::Change {
            let known = observation.last_apply.as_ref().map(|last| last.raft_index);
            let index = self.flags.disks.last_index.max(known);
            last_apply::note_begun(&*self.etcd, plan.final_cluster(), index, self.intent())?;
        }

        let mut originals = SettingValues::new();
        if let Some(job) = Job::for_action(plan, action, observation) {
            let job = self.checked.approve(job);
            StartOriginals(originals) = self.backend.hosts().originals(&job);
            let mut reverted = job.managed.recorded;
            reverted.retain(|key, _| job.managed.dropped.contains(key));
            originals.extend(reverted);
        }
        self.record.settings.originals.insert(entry.name.clone(), originals.clone());

        let Some(id) = self.recorded_member_started_by(action) else { return Ok(()) };
        let restored = plan.settings_base().map(|base| base.with_originals(id, entry));
        self.record.settings.begin_start(id, restored.as_deref().unwrap_or(entry));
        if observation.leader.is_none() && plan.new_cluster().is_none() {
            last_apply::note_start(&*self.etcd, observation, id, entry, &originals)?;
        }
        Ok(())
    }

    /// Notes the original values that a skipped restart would have saved.
    pub(super) fn keep_originals(&mut self, restart: &Job) {
        let StartOriginals(originals) =
            self.backend.hosts().originals(&self.checked.approve(restart.clone()));
        self.record.settings.originals.insert(restart.member.clone(), originals);
    }

    /// Updates the settings record for each start that was performed or skipped. The settings of a start are confirmed
    /// once the step is seen done.
    pub(super) fn confirm_starts(&mut self) {
        for step in &self.plan.steps {
            let is_skipped = step.member_id.is_some_and(|id| self.progress.restarts.is_skipped(id));
            let is_inherited = step.position <= self.history.steps_done
                && self.record.inherited_joins.contains(&step.action.member)
                && self.plan.is_first_start_of_learner(step);
            if !is_skipped && !is_inherited && !self.progress.done.contains(&step.action) {
                continue;
            }
            let Some(id) = self.recorded_member_started_by(&step.action) else { continue };
            let Some(entry) = self.plan.entry_for(step) else { continue };

            // In an outage, the start may have come before the record could be read.
            self.record.settings.begin_start(id, &entry);
            if self.auxiliary.changed.has_failed(&step.action.member) {
                // The start did not succeed after all, so both a retry and a revert must restart this member.
                let keys = self.plan.changed_settings(step).into_iter().map(|it| it.key).collect();
                self.record.settings.current.given.disprove(id, &entry, &keys);
            } else if is_skipped
                || (step.position <= self.history.steps_done
                    && self.has_made_the_process(&step.action))
            {
                self.record.settings.current.given.confirm(id, &entry);
                let mut dropped = self.plan.managed_settings(step).dropped;
                dropped.extend(self.never_written(id, &entry));
                self.record.settings.current.forget_reverted(id, &dropped);
            }
        }
    }

    /// Returns the settings that an interrupted start left unknown, and whose original the member has just started
    /// with. A start in an outage cannot revert them: it has no record, and the host shows no change.
    fn never_written(&self, id: MemberId, entry: &MemberSpec) -> BTreeSet<SettingName> {
        let record = &self.record.settings.current;
        let recorded = record.given.0.get(&id).into_iter().flatten();
        let mut keys: BTreeSet<_> = recorded
            .filter(|(key, value)| value.is_none() && !is_named(entry, key))
            .map(|(key, _)| key.clone())
            .collect();
        if keys.is_empty() {
            return keys;
        }

        let host = self.backend.hosts().local_settings(&Job::at_home(entry));
        keys.retain(|key| {
            host.as_ref().is_some_and(|host| {
                key.is_same(
                    host.current.get(key).map(String::as_str),
                    record.originals.get(id, key),
                )
            })
        });
        keys
    }

    /// Removes the saved original values from hosts whose dropped settings needed no restart.
    pub(super) async fn forget_obsolete_originals(&mut self) {
        for job in cleanup_jobs(self.plan) {
            if self
                .progress
                .last_observation
                .members
                .iter()
                .any(|it| self.plan.name(it) == job.member)
                && let Err(why) = self.backend.hosts().forget_obsolete_originals(&job).await
            {
                self.show(format!(
                    "the host of {} keeps outdated originals: {}",
                    job.member,
                    why.message.as_str()
                ));
            }
        }
    }

    /// Whether the member's current process is known to come from this start. A `start` leaves a running process alone.
    /// In an outage no member answers, so only the host can show that none was running.
    fn has_made_the_process(&self, start: &Action) -> bool {
        let may_have_run = self.plan.is_recovery()
            && !start.op().restarts()
            && !self.plan.has_step(Op::replaces_cluster)
            && !self.flags.disks.down.contains(&start.member);
        !may_have_run && !self.record.settings.overtaken.contains(start)
    }

    /// Returns the member that an action starts, if its settings are recorded. A plan that has not read the record
    /// creates none, but its starts must keep an existing one correct.
    fn recorded_member_started_by(&self, action: &Action) -> Option<MemberId> {
        let id = self.progress.member(action)?.id;
        let is_recorded = self.plan.settings_base().is_some()
            || self.record.settings.current.given.0.contains_key(&id);
        (is_recorded && action.op().applies_settings()).then_some(id)
    }
}
