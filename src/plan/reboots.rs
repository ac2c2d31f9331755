//! Which hosts a plan reboots, and how.

use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::op::Op;
use crate::model::record::reboots::{HostRebootState, Reboots};
use crate::model::topology::DriverKind;
use crate::plan::{Plan, Step};
use std::collections::BTreeSet;

impl Plan {
    /// Whether the plan was made for `--reboot`.
    pub const fn reboots_hosts(&self) -> bool {
        self.requires.reboot.is_some()
    }

    /// The step that reboots a member's host.
    pub(crate) fn reboot_of(&self, member: MemberId) -> Option<&Step> {
        self.steps
            .iter()
            .find(|step| matches!(step.op(), Op::Reboot { .. }) && step.member_id == Some(member))
    }

    pub(crate) fn reboot_program(&self) -> Option<&[String]> {
        self.requires.reboot.as_ref()?.program.as_deref()
    }

    pub(crate) fn reboots_by_hand(&self) -> bool {
        self.topology.driver.kind != DriverKind::Ssh && self.reboot_program().is_none()
    }

    /// Returns the initial record of reboots, in which every reboot of the plan is still due.
    pub(crate) fn due_reboots(&self) -> Reboots {
        let steps = self.steps.iter().filter(|step| matches!(step.op(), Op::Reboot { .. }));
        Reboots(steps.filter_map(|step| Some((step.member_id?, HostRebootState::Due))).collect())
    }

    /// Returns the plan without the reboots that an earlier apply has begun.
    ///
    /// A host whose reboot was requested may go down at any moment. So it is not checked, and its peers need not reach
    /// it until their own turn.
    pub(crate) fn without_begun_reboots(&self, earlier: &Reboots) -> Self {
        let mut part = self.with_reboots_of(|member| !earlier.has_begun(member));
        for member in &mut part.base.members {
            if self.reboots_hosts() && earlier.is_requested(member.id) {
                member.health = Health::Unknown;
            }
        }
        part
    }

    /// Returns a copy of the plan without the reboots that `is_kept` rejects, so that their hosts are not checked.
    pub(crate) fn with_reboots_of(&self, is_kept: impl Fn(MemberId) -> bool) -> Self {
        let mut part = self.clone();
        part.steps.retain(|step| {
            !matches!(step.op(), Op::Reboot { .. }) || step.member_id.is_some_and(&is_kept)
        });
        part
    }

    /// Returns `host` itself, and the addresses that it resolved to in the plan's observation.
    pub(crate) fn addresses_of<'a>(&'a self, host: &'a str) -> BTreeSet<&'a str> {
        let resolved = self.base.addresses.get(host).into_iter().flatten();
        resolved.map(String::as_str).chain([host]).collect()
    }
}
