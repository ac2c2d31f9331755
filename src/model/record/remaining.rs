//! The remaining steps of an unfinished apply. A step counts as done if the cluster shows it, whoever performed it.

use std::collections::BTreeSet;
use std::fmt;

use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId, Name, Role};
use crate::model::cluster::model::is_same_process;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::record::earlier_restarts::{PlainRestart, ProcessComparison};
use crate::model::record::intent::{CleanedUp, Intent};

/// A step of an unfinished apply, with the state of its member at planning time and now.
#[derive(Clone, Copy)]
pub(crate) struct RecordedStep<'a> {
    pub action: &'a Action,
    /// The member when the plan was made. Absent if the plan adds it, or renames it and the intent does not record new
    /// names.
    pub before: Option<&'a LiveMember>,
    /// The member now. Absent if it was removed, or not added yet.
    pub now: Option<&'a LiveMember>,
    /// Whether the step, which is stored as a restart, reboots the host.
    pub is_reboot: bool,
}

/// Whether a step is done, as far as the cluster shows.
#[derive(PartialEq)]
enum ObservedStepState {
    Done,
    NotDone,
    /// The cluster does not show this step. It counts as done only if a later step is.
    Hidden,
}

impl Intent {
    /// The steps that are left, in their order. Leadership moves whenever a step needs it, so it is left out.
    pub(crate) fn remaining<'a>(
        &'a self,
        live: &'a Observation,
        seen: &ProcessComparison,
    ) -> Vec<RecordedStep<'a>> {
        // A restore is recorded only after its first start.
        let restore = self.steps.iter().position(|step| step.op().replaces_cluster());
        let steps = self.steps.iter().skip(restore.map_or(0, |index| index + 2));

        let restarted = self.finished_restarts(live, seen, PlainRestart::NeedsNewProcess);
        let (mut remaining, mut is_later_done) = (Vec::new(), false);
        for action in steps.rev().filter(|it| !matches!(it.op(), Op::MoveLeader { .. })) {
            let step = self.with_member(action, live);
            match self.state_of(step, live, &restarted) {
                // A member may have restarted out of turn.
                ObservedStepState::Done => is_later_done |= !action.op().interrupts(),
                ObservedStepState::Hidden if is_later_done => {}
                ObservedStepState::Hidden | ObservedStepState::NotDone => remaining.push(step),
            }
        }
        remaining.reverse();
        remaining
    }

    /// The member whose step was next when the apply stopped. A restart that is only repeated does not count.
    pub(crate) fn next_member<'a>(&'a self, live: &'a Observation) -> Option<&'a LiveMember> {
        let is_repeated = |step: &RecordedStep<'_>| {
            step.action.op().restarts()
                && step.now.is_some_and(|now| {
                    self.restarted.done.contains_key(&now.id) || self.was_restarted_otherwise(now)
                })
        };
        let remaining = self.remaining(live, &ProcessComparison::default()).into_iter();
        remaining.filter(|it| !it.action.op().is_upkeep() && !is_repeated(it)).find_map(|it| it.now)
    }

    /// Whether a step copies this member's data to another host.
    pub(crate) fn moves(&self, member: &Name) -> bool {
        self.steps.iter().any(|it| it.member == *member && it.op().moves_data())
    }

    pub(crate) fn with_member<'a>(
        &'a self,
        action: &'a Action,
        live: &'a Observation,
    ) -> RecordedStep<'a> {
        for step in self.steps.iter().filter(|step| step.member == action.member) {
            if let Op::AddLearner { peer_urls } = step.op() {
                let mut new = live.members.iter().filter(|it| self.base.member(it.id).is_none());
                let now = new.find(|member| member.peer_urls == *peer_urls);
                return RecordedStep { action, before: None, now, is_reboot: false };
            }
        }

        let before = self.old_member(&action.member);
        let now = match before {
            Some(old) => live.member(old.id),
            // Releases before 0.6 do not record new names.
            None => live.members.iter().find(|it| it.name.as_ref() == Some(&action.member)),
        };
        let is_reboot = before.is_some_and(|old| self.reboots.0.contains_key(&old.id));
        RecordedStep { action, before, now, is_reboot }
    }

    fn state_of(
        &self,
        step: RecordedStep<'_>,
        live: &Observation,
        restarted: &BTreeSet<MemberId>,
    ) -> ObservedStepState {
        let RecordedStep { action, before, now, is_reboot } = step;
        let done_or_hidden =
            |is_done| if is_done { ObservedStepState::Done } else { ObservedStepState::Hidden };
        // An old member that someone has removed needs no more work.
        let of_member =
            |is_done: &dyn Fn(&LiveMember) -> bool| now.map_or(before.is_some(), is_done);

        let is_done = match action.op() {
            Op::Disarm { alarm } => !live.disturbances.contains_key(&(*alarm).into()),
            Op::CancelDowngrade => !live.disturbances.contains_key(&Disturbance::Downgrade),
            Op::EnableDowngrade { to } => live.version.is_some_and(|it| !to.is_minor_before(it)),
            Op::AddLearner { .. } => now.is_some(),
            Op::Remove => now.is_none(),
            Op::Promote => of_member(&|now| now.role == Role::Voter),
            Op::UpdatePeerUrls { peer_urls } => of_member(&|now| now.peer_urls == *peer_urls),
            Op::Start { .. } => of_member(&|now| {
                matches!(now.health, Health::Healthy | Health::Behind | Health::Leaderless)
                    && before.is_none_or(|old| !is_same_process(old, now))
                    && !self.is_on_old_host(step)
            }),
            Op::Restart { .. } | Op::Reboot { .. } if is_reboot => {
                of_member(&|now| self.reboots.is_done(now.id))
            }
            // A member that has gone down since is restarted again.
            Op::Restart { .. } | Op::Reboot { .. } => of_member(&|now| {
                restarted.contains(&now.id) && (now.health.may_run() || self.stops(&action.member))
            }),
            Op::Backup { .. } => return done_or_hidden(self.has_any_restart(live)),
            Op::Stop { .. } | Op::Wipe { .. } | Op::PutAside { .. }
                if let Some(removed) = before.filter(|_| now.is_none()) =>
            {
                return self.state_of_clean_up(action.op(), removed, live);
            }
            Op::Stop { .. } => return done_or_hidden(now.is_some_and(|it| !it.health.may_run())),
            Op::Defragment { .. } => {
                return done_or_hidden(before.zip(now).is_some_and(|(old, now)| {
                    self.defragmented.contains_key(&now.id) || has_shrunk(old, now)
                }));
            }
            Op::MoveLeader { .. }
            | Op::MoveData { .. }
            | Op::Wipe { .. }
            | Op::PutAside { .. }
            | Op::Restore { .. }
            | Op::ForceNewCluster { .. }
            | Op::Compact { .. } => return ObservedStepState::Hidden,
        };

        if is_done { ObservedStepState::Done } else { ObservedStepState::NotDone }
    }

    fn state_of_clean_up(
        &self,
        op: &Op,
        removed: &LiveMember,
        live: &Observation,
    ) -> ObservedStepState {
        // A new member is added there only once the host is clean.
        let has_successor = live.members.iter().any(|new| new.peer_urls == removed.peer_urls);
        let is_recorded = |done: &CleanedUp| {
            done.cleared.contains(&removed.id)
                || (matches!(op, Op::Stop { .. }) && done.stopped.contains(&removed.id))
        };
        match &self.cleaned_up {
            _ if has_successor => ObservedStepState::Done,
            Some(done) if is_recorded(done) => ObservedStepState::Done,
            Some(_) => ObservedStepState::NotDone,
            None => ObservedStepState::Hidden,
        }
    }

    fn stops(&self, member: &Name) -> bool {
        self.steps.iter().any(|it| it.member == *member && matches!(it.op(), Op::Stop { .. }))
    }

    /// Whether a run has got as far as a restart, or a member has changed its version. After either, it is too late
    /// for the backup.
    fn has_any_restart(&self, live: &Observation) -> bool {
        let has_other_version = |old: &LiveMember| {
            let runs = live.member(old.id).and_then(|now| now.version);
            old.version.zip(runs).is_some_and(|(ran, runs)| ran != runs)
        };
        !self.restarted.done.is_empty() || self.base.members.iter().any(has_other_version)
    }

    /// Whether a member that is to move still has the client URLs of its old host.
    fn is_on_old_host(&self, step: RecordedStep<'_>) -> bool {
        self.moves(&step.action.member)
            && step
                .before
                .zip(step.now)
                .is_some_and(|(old, now)| old.client_urls == now.client_urls)
    }
}

fn has_shrunk(before: &LiveMember, now: &LiveMember) -> bool {
    now.db_size.is_some() && now.db_size < before.db_size
}

/// Describes the step with its addresses, because the reader may not have the file that it came from.
impl fmt::Display for RecordedStep<'_> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "this only chooses words")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let member = self.before.and_then(|old| old.name.as_ref()).unwrap_or(&self.action.member);
        match self.action.op() {
            Op::AddLearner { peer_urls } => write!(f, "adding {member} at `{peer_urls}`"),
            Op::UpdatePeerUrls { peer_urls } => write!(f, "moving {member} to `{peer_urls}`"),
            Op::MoveData { to, .. } => write!(f, "copying the data of {member} to `{}`", to.host),
            Op::Start { at } => write!(f, "starting {member} on `{}`", at.host),
            Op::Stop { .. } if self.now.is_none() => {
                write!(f, "making sure that the removed {member} is stopped")
            }
            Op::Restart { .. } if self.is_reboot => write!(f, "rebooting the host of {member}"),
            Op::Restart { version: Some(to), .. }
                if self.before.is_some_and(|it| it.version != Some(*to))
                    && self.now.is_none_or(|it| it.version != Some(*to)) =>
            {
                write!(f, "restarting {member} with etcd {to}")
            }
            Op::Restart { .. } if *member != self.action.member => {
                write!(f, "restarting {member} as {}", self.action.member)
            }
            Op::Restart { .. }
                if self
                    .before
                    .zip(self.now)
                    .is_some_and(|(old, now)| !is_same_process(old, now)) =>
            {
                write!(f, "restarting {member} with the file's settings")
            }
            op => f.write_str(&op.clone().on(member).doing()),
        }
    }
}
