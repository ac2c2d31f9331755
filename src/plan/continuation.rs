//! What a plan takes over from the unfinished apply that it follows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::record::intent::Until;
use crate::model::record::pending::{BegunMove, CleanUp};
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::plan::change_id::effect;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};

/// The change whose rest a plan is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Continuation {
    /// How many of its steps are done. The numbers of the plan's steps go on from there.
    pub finished_steps: usize,
    /// What was approved with it, and with each plan that has continued it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<ReviewedScope>,
    /// Whether it has saved its backup.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub has_backup: bool,
    /// The member whose step has suspended the quorum. The plan begins without one, and is no recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_of: Option<MemberId>,
    /// Whether the plan leaves out the TLS files that can wait, and that `scopes` do not cover.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub keeps_to_review: bool,
    /// Whether the plan only starts the members that a recovery has left down.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub only_starts: bool,
}

/// Where an earlier `--until` has meant to stop. The steps may have other numbers by now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Pause {
    /// The value of that flag.
    pub until: usize,
    /// How many of this plan's steps it allows.
    pub after_steps: usize,
}

impl Plan {
    /// Whether the plan is the rest of a change that an earlier apply has begun.
    pub const fn continues(&self) -> bool {
        self.requires.continues.is_some()
    }

    /// Whether an earlier run of this very plan has not finished.
    pub(crate) fn was_begun(&self, now: &Observation) -> bool {
        now.last_apply.iter().any(|last| !last.finished && last.plan_id.as_str() == self.plan_id)
    }

    /// Whether the cluster's unfinished apply is of the same change as this plan.
    pub(crate) fn is_open_change(&self, now: &Observation) -> bool {
        self.continues() || self.was_begun(now)
    }

    /// How many steps of the change were done before this plan was made.
    pub fn finished_steps(&self) -> usize {
        self.requires.continues.as_ref().map_or(0, |it| it.finished_steps)
    }

    /// Returns how many of the plan's steps `--until` allows, or `None` if the change has no such step.
    pub fn steps_until(&self, until: usize) -> Option<usize> {
        match self.requires.pause {
            Some(pause) if pause.until == until => Some(pause.after_steps),
            _ => Some(until.saturating_sub(self.finished_steps()))
                .filter(|it| *it <= self.steps.len()),
        }
    }

    /// Returns how many of the plan's steps an earlier `--until` has allowed.
    pub(crate) fn steps_within(&self, until: &Until) -> usize {
        let is_allowed = |step: &&Step| effect(step).is_some_and(|it| until.effects.contains(&it));
        // Leadership moves only for the step after it. The rest of a recovery may begin with a backup.
        let prepares =
            |step: &&Step| matches!(step.op(), Op::MoveLeader { .. } | Op::Backup { .. });
        let reached = self.steps.iter().take_while(|step| is_allowed(step) || prepares(step));
        reached.filter(is_allowed).last().map_or(0, |step| step.position)
    }

    /// Returns a member as it was when the plan was made, or before its removal if the plan cleans up after it.
    pub fn member(&self, id: MemberId) -> Option<&LiveMember> {
        self.base.member(id).or_else(|| Some(&self.clean_up_of(id)?.removed))
    }

    pub(crate) fn clean_up_of(&self, id: MemberId) -> Option<&CleanUp> {
        self.requires.clean_ups.iter().find(|it| it.removed.id == id)
    }

    pub(crate) fn begun_move_of(&self, id: MemberId) -> Option<&BegunMove> {
        self.requires.moving.as_ref().filter(|it| it.member == id)
    }

    /// The member whose step, in an earlier run, has suspended the quorum.
    pub(crate) fn outage_of(&self) -> Option<MemberId> {
        self.requires.continues.as_ref()?.outage_of
    }

    /// Returns what a plan with this purpose is for in its cluster. A change stays one in the outage that it has
    /// caused.
    pub(crate) fn purpose_for(&self, purpose: PlanPurpose) -> PlanPurpose {
        if self.outage_of().is_some() { purpose } else { purpose.for_cluster(&self.base) }
    }

    /// Returns the members whose hosts the plan works on: also the removed ones, and one that is moving at its old
    /// address.
    pub(crate) fn members_on_hosts(&self) -> Observation {
        let mut all = self.base.clone();
        for member in &mut all.members {
            if let Some(begun) = self.begun_move_of(member.id) {
                member.peer_urls.clone_from(&begun.old_peer_urls);
            }
        }
        let removed = self.requires.clean_ups.iter().map(|it| &it.removed);
        let removed = removed.filter(|old| self.base.member(old.id).is_none());
        all.members
            .extend(removed.map(|old| LiveMember { health: Health::Stopped, ..old.clone() }));
        all
    }
}
