//! What `--replace` means when an interrupted command is repeated: by then, a new member may have that name.

use std::collections::BTreeSet;

use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::Intent;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::diff::pair::fits;
use crate::planner::request::ChangeRequest;

/// Whether a new member has failed, and must itself be replaced.
pub(super) fn has_failed(new: &LiveMember, now: &Observation) -> bool {
    // Only a replacement frees the space of a learner, and the alarm keeps the old apply from ever finishing.
    let is_full = new.role == Role::Learner
        && new.is_nearly_full()
        && now.disturbances.contains_key(&Disturbance::NoSpace);
    is_full || matches!(new.health, Health::Dead | Health::Corrupt)
}

/// Returns the `--replace` names for which the unfinished apply had no old member to replace.
pub(super) fn without_effect(topology: &Topology, now: &Recording) -> BTreeSet<Name> {
    names_where(topology, now, |intent, entry| old_member(intent, entry).is_none())
}

/// Returns the `--replace` names whose old member the unfinished apply has removed.
pub(super) fn done(topology: &Topology, now: &Recording) -> BTreeSet<Name> {
    names_where(topology, now, |intent, entry| {
        old_member(intent, entry).is_some_and(|old| now.live.member(old.id).is_none())
    })
}

/// Filters the `--replace` names of the unfinished apply, even if the file has been edited since. A name whose new member
/// has failed is always left out.
fn names_where(
    topology: &Topology,
    now: &Recording,
    condition: impl Fn(&Intent, &MemberSpec) -> bool,
) -> BTreeSet<Name> {
    let Some(intent) = &now.evidence.intent else { return BTreeSet::new() };
    let is_broken = |entry: &MemberSpec| {
        now.live.members.iter().any(|new| fits(entry, new) && has_failed(new, &now.live))
    };
    let named = intent.replace.iter().filter_map(|name| topology.member(name));
    let matching = named.filter(|entry| condition(intent, entry) && !is_broken(entry));
    matching.map(|entry| entry.name.clone()).collect()
}

/// Returns the member that the intent replaces with a new one for this entry.
fn old_member<'a>(intent: &'a Intent, entry: &MemberSpec) -> Option<&'a LiveMember> {
    let mut own = intent.steps.iter().filter(|step| step.member == entry.name);
    let joins = own.any(|step| matches!(step.op(), Op::AddLearner { .. }));
    intent.base.members.iter().find(|old| joins && fits(entry, old))
}

impl ChangeRequest {
    /// Returns the flags with these names removed from `--replace`, or `None` if it has none of them.
    pub(super) fn without_replacing(&self, names: &BTreeSet<Name>) -> Option<Self> {
        let mut less = self.clone();
        less.members.replace.retain(|name| !names.contains(name));
        (less.members.replace != self.members.replace).then_some(less)
    }
}
