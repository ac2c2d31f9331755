//! Decides whether a `wipe` step deletes a member's data, or renames it because its hash has matched no other member's.
//!
//! The data of a member that does not answer cannot be compared, and a typo in the settings is enough to silence a member.
//! So `apply` renames such data where it can, and warns before the confirmation where it cannot.

use crate::base::finding::{Code, Finding};
use crate::cluster::member::MemberId;
use crate::cluster::observation::LiveMember;
use crate::cluster::op::Op;
use crate::evidence::hosts::HostFacts;
use crate::plan::document::PlanDocument;
use crate::plan::preparation::CompletedPreparations;
use crate::plan::{Plan, Step};

/// Why data is deleted although it was not compared.
#[derive(Clone, Copy, Debug, strum::Display)]
pub(crate) enum UnverifiedWipeReason {
    #[strum(to_string = "`policy.wipeRemoved` asks for that")]
    Policy,
    #[strum(to_string = "`driver.exec` has no `putAside` program to rename it")]
    NoProgram,
    #[strum(to_string = "its host has no room for both the old data and the new")]
    NoRoom,
}

impl UnverifiedWipeReason {
    pub(crate) fn warning(self, member: &LiveMember) -> Finding {
        let message =
            format!("{member} does not answer, so its data is deleted without a comparison");
        Code::DeletesUncomparedData.warning(message).detail(self)
    }
}

impl CompletedPreparations {
    /// Whether a member's data is renamed although the plan wipes it: the data was to be compared first, and its hash
    /// has not matched another member's.
    pub(crate) fn keeps_data_of(&self, plan: &Plan, member: MemberId) -> bool {
        let was_alive = plan.base.member(member).is_some_and(|member| member.health.may_run());
        was_alive && !self.skips_hashes && !self.hashed.contains(&member)
    }
}

impl Plan {
    /// Whether the plan wipes this member while it is down, so that its data is renamed instead if its host has room.
    pub(crate) fn renames_unseen_data_of(&self, member: MemberId) -> bool {
        self.cannot_keep_data().is_none() && self.unseen_wipes().any(|wiped| wiped.id == member)
    }

    pub(super) fn warnings_of_wipes(&self) -> impl Iterator<Item = Finding> {
        self.unseen_wipes().filter_map(|member| Some(self.cannot_keep_data()?.warning(member)))
    }

    /// Returns the members that the plan wipes while they are down, so that their data cannot be compared.
    fn unseen_wipes(&self) -> impl Iterator<Item = &LiveMember> {
        let wipes = self.steps.iter().filter(|step| matches!(step.op(), Op::Wipe { .. }));
        let members = wipes.filter_map(|step| self.base.member(step.member_id?));
        // A member without a name has never served.
        members.filter(|member| member.name.is_some() && !member.health.may_run())
    }

    fn cannot_keep_data(&self) -> Option<UnverifiedWipeReason> {
        if self.topology.policy.wipe_removed {
            return Some(UnverifiedWipeReason::Policy);
        }
        let exec = self.topology.driver.exec.as_ref()?;
        exec.put_aside.is_none().then_some(UnverifiedWipeReason::NoProgram)
    }
}

impl PlanDocument {
    /// The facts of the host on which a `wipe` only renames the data, because the member moves to another directory.
    pub(crate) fn relocated_by(&self, step: &Step) -> Option<&HostFacts> {
        if !matches!(step.op(), Op::Wipe { .. }) {
            return None;
        }

        let site = self.sites()?.of_member(step.member_id?)?;
        site.facts().ok().filter(|facts| facts.keeps_old_data())
    }
}
