//! What a run takes over from the records of earlier ones.

use futures_util::future::OptionFuture;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::apply::session::changed_members::StartedWith;
use crate::apply::session::last_apply_record::ApplyRecordStatus;
use crate::base::finding::Finding;
use crate::live::backend::Backend;
use crate::live::backend::records::{installs, last_apply, out_of_service};
use crate::model::cluster::member::Name;
use crate::model::cluster::model::is_same_process;
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::model::record::Record;
use crate::model::record::intent::Intent;
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::model::topology::Hook;
use crate::plan::caveats::Caveat;
use crate::plan::purpose::PlanPurpose;
use crate::planner::progress::done::compare_processes;
use crate::planner::progress::still_pending::still_pending;

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Reads the records of earlier runs from the cluster, and inherits the progress of an interrupted run of this
    /// change.
    pub(super) async fn read_intent(&mut self, observation: &Observation) -> Result<(), Finding> {
        let etcd = &*self.etcd;
        let has_hook = self.plan.hooks().program(Hook::AfterStart).is_some();
        let (out_of_service, installs, record) = tokio::join!(
            OptionFuture::from(has_hook.then(|| out_of_service::read(etcd, observation))),
            installs::read(etcd, observation),
            last_apply::read_with_intent(etcd, observation),
        );
        self.auxiliary.hooks.out_of_service.extend(out_of_service.into_iter().flatten());
        self.auxiliary.installs.records = installs.unwrap_or_default();

        let record = Box::new(record?);
        let earlier = record.unfinished(observation);
        if self.plan.reboots_hosts() {
            if let Some(refusal) = record.unread.as_ref().and_then(UnreadKeys::refusal) {
                return Err(refusal);
            }
            self.inherit_reboots(earlier.map_or_default(|it| it.reboots.clone()));
        }
        self.record.recovery = record.intent.as_ref().and_then(Intent::recovery);
        self.record.read.clone_from(&observation.last_apply);
        self.record.earlier_change.clone_from(&record.change);
        self.inherit_settings(
            record.unread.is_none().then(|| record.settings.clone()),
            observation,
        );

        if let Some(earlier) = earlier {
            Box::pin(self.inherit_progress(earlier, observation)).await;
        }
        let scope = self.plan.scope();
        // The intent of a restore counts too, although it was planned for the lost cluster.
        if let Some(begun) = &record.intent {
            self.record.continued = self.plan.continued_scopes(begun);
            self.record.continued.retain(|it| *it != scope);
        }
        self.continue_review_without_hosts(&scope);
        self.inherit_changed_members(earlier, observation);
        self.classify_record(&record, observation);
        // To replace a record that cannot be parsed would lift the refusal that it causes.
        if record.unread.as_ref().is_some_and(UnreadKeys::is_damaged) {
            self.record.status = ApplyRecordStatus::Kept;
        }
        Ok(())
    }

    /// Takes over what an unfinished apply has done, as far as that counts for this plan.
    async fn inherit_progress(&mut self, earlier: &Intent, observation: &Observation) {
        let plan = self.plan;
        if plan.was_begun(observation) && !plan.reboots_hosts() {
            self.progress.inherit(earlier, observation);
            self.choose_canaries();
        }
        if plan.is_open_change(observation) {
            self.auxiliary.prepared.hashed.extend(&earlier.hashed);
            self.record.cleaned_up = earlier.cleaned_up.clone().unwrap_or_default();
            self.record.defragmented.extend(earlier.defragmented.clone());
            self.inherit_joins(earlier, observation);
        }
        if earlier.is_for(&plan.topology) {
            self.record.begun = plan.continues().then(|| earlier.clone());
            self.inherit_snapshots(earlier, observation).await;
            // Another file or kind of plan may be the repair of an API server, and must not wait for it.
            if earlier.is_upkeep() == (plan.purpose() == PlanPurpose::Upkeep) {
                let were_ready = earlier.ready_api_servers.iter().cloned();
                self.auxiliary.api_servers.were_ready.extend(were_ready);
            }
        }

        // A removed member can give no other hash.
        let removed = earlier.hashed.iter().filter(|id| plan.clean_up_of(**id).is_some());
        self.auxiliary.prepared.hashed.extend(removed);
        let seen = compare_processes::as_reported(earlier, &plan.topology, observation);
        self.record.readdressed = still_pending(earlier, None, observation, &seen).readdressed();
        self.auxiliary.conversions.0.extend(&earlier.converted);
        self.auxiliary.skips.required = earlier.required_restarts(&plan.topology);
        self.record.earlier_until.clone_from(&earlier.until);
    }

    /// Lets this run confirm the settings of a join, if the earlier one was killed before it could.
    fn inherit_joins(&mut self, earlier: &Intent, observation: &Observation) {
        let (plan, given) = (self.plan, &self.record.settings.stored.given);
        let is_begun = |id| given.0.contains_key(&id) && !earlier.restarted.failed.contains(&id);
        let begun = observation.members.iter().filter(|it| is_begun(it.id)).map(|it| plan.name(it));
        let joins = |name: &Name| plan.steps_of(name).any(|it| plan.is_first_start_of_learner(it));
        self.record.inherited_joins = begun.filter(joins).collect();
    }

    /// Lets a retry use the id of a review that was made without the hosts. Once this run has recorded the settings
    /// that it found there, only the intent still shows what that id covers.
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
    fn classify_record(&mut self, record: &Record, observation: &Observation) {
        let (plan, earlier) = (self.plan, record.unfinished(observation));
        let changes_no_member = plan.purpose() == PlanPurpose::Upkeep
            || (plan.steps.is_empty() && plan.has(Caveat::LeavesEarlierWork));
        if changes_no_member && earlier.is_some_and(|intent| !intent.is_upkeep()) {
            self.record.status = ApplyRecordStatus::Kept;
            return;
        }

        let needs_intent = |op: &Op| op.changes_members() || op.moves_data();
        let is_their_rest = |starts: &Intent| {
            !plan.continues() && plan.steps.iter().all(|step| starts.has_step_like(&step.action))
        };
        let only_starts = (plan.is_recovery() || record.starts_in_outage.iter().any(is_their_rest))
            && !self.plan.has_step(|op| op.replaces_cluster() || needs_intent(op));
        let has_work_left = earlier.is_some_and(|intent| {
            intent.steps.iter().any(|step| needs_intent(step.op()))
                || self.leaves_restarts_of(intent, observation)
        });
        self.record.is_change_suspended = only_starts && has_work_left;

        // The start of an only voter is all that was left of its restart.
        let is_restart = |it: &Intent| it.steps.last().is_some_and(|it| it.op().restarts());
        let ends_restart =
            only_starts && observation.members.len() == 1 && earlier.is_some_and(is_restart);
        // A hook is all that was left of the apply, or an API server of the recovery.
        let is_own = |it: &Intent| it.is_for(&plan.topology) && !it.is_upkeep();
        let ends_with_hook = plan.steps.is_empty()
            && (earlier.is_some_and(is_own) || self.record.recovery.is_some());
        let ends_reboots =
            plan.reboots_hosts() && earlier.is_some_and(|it| !it.reboots.0.is_empty());

        let is_begun =
            plan.is_open_change(observation) || ends_restart || ends_with_hook || ends_reboots;
        self.record.status =
            if is_begun { ApplyRecordStatus::Inherited } else { ApplyRecordStatus::Other };
    }

    /// Whether an earlier apply has yet to restart a member that this plan leaves alone, and no other record shows
    /// that.
    fn leaves_restarts_of(&self, earlier: &Intent, observation: &Observation) -> bool {
        let seen = compare_processes::as_reported(earlier, &self.plan.topology, observation);
        earlier.with_new_settings.is_empty()
            && earlier.remaining(observation, &seen).iter().any(|step| {
                step.action.op().restarts()
                    && step.before.zip(step.now).is_none_or(|(old, now)| is_same_process(old, now))
                    && self.plan.steps_of(&step.action.member).next().is_none()
            })
    }

    /// Notes which members have an unfinished change, whichever run gave it to them.
    fn inherit_changed_members(&mut self, earlier: Option<&Intent>, observation: &Observation) {
        let change = self.record.earlier_change.as_ref();
        for member in &observation.members {
            let is_same_file = match (change.and_then(|it| it.unfinished_start(member)), earlier) {
                (Some(start), _) => start.topology == self.plan.scope().file,
                // Releases before 0.6 record only their restarts.
                (None, Some(intent)) if intent.has_restarted(member.id) => {
                    intent.is_for(&self.plan.topology)
                }
                (None, _) => continue,
            };
            let file = if is_same_file { StartedWith::SameFile } else { StartedWith::OtherFile };
            self.auxiliary.changed.inherited.insert(member.id, file);
        }
    }
}
