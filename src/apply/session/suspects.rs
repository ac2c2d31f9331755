//! Keeps the cluster's record of the members that failed a change. They are the last choice for leadership in every
//! later plan, until an apply has restarted or checked them, and has finished.

use std::collections::BTreeSet;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::Code;
use crate::live::backend::Backend;
use crate::live::backend::records::last_apply;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::LiveMember;
use crate::model::record::Record;
use crate::model::record::last_change::{LastChange, RecordedFailure};

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// The members that were suspect before this run. They stay so until its end, so that it picks the leaders that the
    /// plan shows.
    pub(super) fn suspects(&self) -> BTreeSet<MemberId> {
        let (earlier, live) = (&self.record.earlier_change, &self.progress.last_observation);
        earlier.iter().flat_map(|last| last.suspects(live).into_keys()).collect()
    }

    /// Removes the failures of the members that this run has started or checked. Call it only if the run has succeeded.
    pub(super) fn clear_failures(&self, change: &mut LastChange) {
        let tracked = &self.auxiliary.changed.tracked;
        change
            .failed
            .retain(|id, _| !self.record.started.contains(id) && !tracked.contains_key(id));
    }

    /// Returns the member that has failed its change in this run, if any.
    pub(super) fn member_failure(&self) -> Option<(MemberId, RecordedFailure)> {
        let changed = &self.auxiliary.changed;
        let has_failed = |member: &&LiveMember| {
            self.needs_another_start(&self.plan.name(member))
                || changed.failed_hook == Some(member.id)
        };
        let member = self.progress.last_observation.members.iter().find(has_failed)?;

        let rejects_writes = changed.failed.as_ref().is_some_and(|failed| {
            failed.name == self.plan.name(member) && failed.why.is(Code::MemberRejectsWrites)
        });
        Some((member.id, RecordedFailure { process: member.started_at, rejects_writes }))
    }

    /// Records that failure in the cluster, if the cluster has a leader and this run still has the lock.
    pub(super) async fn record_member_failure(&mut self) {
        let Some((member, failure)) = self.member_failure() else { return };
        if self.progress.last_observation.leader.is_none()
            || !self.lock.lets_write()
            || Box::pin(self.confirm_lock()).await.is_err()
        {
            return;
        }

        let add = |record: &mut Record| {
            record.change.iter_mut().for_each(|change| _ = change.failed.insert(member, failure));
        };
        let live = &self.progress.last_observation;
        if let Err(why) = last_apply::update(&*self.etcd, live, add).await {
            self.say_unrecorded("which member has failed", &why);
        }
    }
}
