//! Skips the restart of a member whose process already has the file's settings. `plan/start_settings/skippable.rs` says
//! which restarts qualify.
//!
//! All of them are decided under the lock, before the first action. A skipped step then counts as done, so no hook runs
//! and leadership does not move for it. Its settings are recorded as if the member had restarted.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::Finding;
use crate::live::backend::{Backend, HostOperations as _};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId, Name};
use crate::model::cluster::observation::LiveMember;
use crate::plan::job::Job;
use crate::planner::draft::as_checked;

/// What a run knows about the restarts that its plan allows it to skip.
#[derive(Debug, Default)]
pub(super) struct SkipState {
    /// Whether the processes were compared with the file.
    pub is_decided: bool,
    /// The members that an unfinished apply must restart for a reason that this plan may not show, such as new peer
    /// URLs.
    pub required: BTreeSet<Name>,
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Asks the hosts which restarts are needless, and counts those as done. A host that cannot tell proves nothing.
    pub(super) async fn skip_needless_restarts(&mut self) -> Result<(), Finding> {
        self.auxiliary.skips.is_decided = true;
        let candidates = self.restarts_to_check();
        let hosts = self.backend.hosts();
        let proofs = join_all(candidates.iter().map(|(_, job)| hosts.adopt_process(job))).await;

        for ((id, job), _) in candidates.iter().zip(proofs).filter(|(_, is_proven)| *is_proven) {
            self.progress.restarts.skip(*id);
            self.keep_originals(job);
            // The record changes, even if no member does.
            self.history.has_acted = true;
            self.show_and_journal(format!(
                "{} already runs with the file's settings, so its restart is skipped",
                job.member
            ))?;
        }
        self.choose_canaries();
        Ok(())
    }

    /// Takes back the skip of a restart that is performed after all, because its member has failed since.
    pub(super) fn cancel_skip(&mut self, action: &Action) {
        if action.op().restarts()
            && let Some(id) = self.progress.member(action).map(|member| member.id)
            && self.progress.restarts.is_skipped(id)
        {
            self.progress.restarts.cancel_skip(id);
            self.choose_canaries();
        }
    }

    /// Returns the members whose restart this run, or the one that it continues, has skipped.
    pub(super) fn skipped_members(&self) -> BTreeSet<Name> {
        let is_skipped = |id| self.progress.restarts.is_skipped(id);
        let steps = self.plan.skippable_steps().filter(|it| it.member_id.is_some_and(is_skipped));
        steps.map(|step| step.action.member.clone()).collect()
    }

    /// Picks the canaries among the members that really start.
    pub(super) fn choose_canaries(&mut self) {
        let shown = as_checked(self.plan, Vec::new(), self.checked.hosts.clone());
        let canaries = shown.canaries_without(&self.skipped_members());
        self.auxiliary.changed.canaries = canaries.into_iter().cloned().collect();
    }

    /// Returns the jobs of the restarts that only the member's settings decide.
    ///
    /// A restart that an earlier run has begun is repeated, because it could take effect late, while the next member is
    /// down.
    fn restarts_to_check(&self) -> Vec<(MemberId, Job)> {
        let live = &self.progress.last_observation;
        let (not_begun, suspects) = (self.restarts_not_begun(), self.suspects());
        let is_untouched = |member: &&LiveMember| {
            member.health == Health::Healthy
                && not_begun.contains(&member.id)
                && !suspects.contains(&member.id)
                && !self.progress.restarts.is_skipped(member.id)
        };

        let candidates = self.plan.skippable_steps().filter_map(|step| {
            let member = live.member(step.member_id?).filter(is_untouched)?;
            let is_open = !self.auxiliary.skips.required.contains(&step.action.member)
                && !self.progress.done.contains(&step.action);
            Some((member.id, Job::for_step(self.plan, step, live).filter(|_| is_open)?))
        });
        candidates.collect()
    }
}
