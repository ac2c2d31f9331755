//! What the flags mean while a change is open, and whether they are those of that change.

use std::collections::BTreeSet;

use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::record::intent::Intent;
use crate::model::record::pending::{PendingWork, RestartCause, RestartState};
use crate::model::record::remaining::RecordedStep;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::diff::pair::{fits, kept};
use crate::planner::request::{ChangeRequest, UpkeepRequest};

/// The entries of the file that have a member, each with that member.
type Kept<'a> = [(&'a MemberSpec, &'a LiveMember)];

/// Returns the flags without the members that are done, and whether the command continues the change.
pub(super) fn resolve(
    intent: &Intent,
    pending: &PendingWork,
    asked: &ChangeRequest,
    file: &Topology,
    live: &Observation,
) -> (ChangeRequest, bool) {
    let kept = &kept(file, live);
    let mut rest = asked.clone();
    rest.members.replace.retain(|name| !is_replaced(name, intent, file, kept, live));

    let is_same_kind = !intent.is_upkeep()
        && !intent.steps.iter().any(|step| step.op().replaces_cluster())
        && asked.reboots != intent.reboots.0.is_empty();
    if !is_same_kind || !intent.is_for(file) || !has_same_replacements(&rest, intent, kept) {
        return (rest, false);
    }
    // Reboots have a record of their own, by which any command leaves out those that are done.
    if asked.reboots {
        return (rest, true);
    }

    let Some(done) = finished_restarts(&asked.members.restart, intent, pending, kept) else {
        return (rest, false);
    };
    rest.members.restart.retain(|name| !done.contains(name));
    (rest, true)
}

/// Whether `--replace` means a member that is gone or is being replaced already, so that the name is its successor's by
/// now.
///
/// That holds for any file. But a successor that has failed must be replaced in turn.
fn is_replaced(
    name: &Name,
    intent: &Intent,
    file: &Topology,
    kept: &Kept<'_>,
    live: &Observation,
) -> bool {
    let Some(entry) = file.member(name) else { return false };
    let first_meant = first_meant(entry, intent);
    let present = kept.iter().find(|(own, _)| own.name == *name).map(|(_, member)| *member);
    (first_meant.is_some() || intent.replace.contains(name))
        && present
            .is_none_or(|it| first_meant.is_none_or(|old| old.id != it.id) && !has_failed(it, live))
}

/// Returns the member that the apply replaces with a new one for this entry.
fn first_meant<'a>(entry: &MemberSpec, intent: &'a Intent) -> Option<&'a LiveMember> {
    let change = intent.member_list_change();
    change.joining.iter().find(|new| *new.name == entry.name)?;
    change.leaving.into_iter().find(|old| fits(entry, old))
}

fn has_failed(new: &LiveMember, live: &Observation) -> bool {
    // Only a replacement frees the space of a learner, and the alarm keeps the apply from ever finishing.
    // A copy of a full leader's data would be no smaller.
    let leader = live.leader.and_then(|id| live.member(id));
    let is_full = new.role == Role::Learner
        && leader.is_some_and(|leader| !leader.is_nearly_full())
        && new.is_nearly_full()
        && live.disturbances.contains_key(&Disturbance::NoSpace);
    is_full || matches!(new.health, Health::Dead | Health::Corrupt)
}

/// Whether `--replace` names no other member than the apply replaces, and each that only the flag would replace.
fn has_same_replacements(rest: &ChangeRequest, intent: &Intent, kept: &Kept<'_>) -> bool {
    kept.iter().all(|(entry, member)| {
        let is_meant = first_meant(entry, intent).is_some_and(|old| old.id == member.id);
        let needs_flag =
            intent.replace.contains(&entry.name) && entry.peer_urls == member.peer_urls;
        if rest.members.replace.contains(&entry.name) {
            is_meant
        } else {
            !(is_meant && needs_flag)
        }
    })
}

/// Returns the `named` members that the apply has started already, or `None` if `--restart` asks for another change.
///
/// The same change is asked for by the same names, or by those that are left.
fn finished_restarts(
    named: &BTreeSet<Name>,
    intent: &Intent,
    pending: &PendingWork,
    kept: &Kept<'_>,
) -> Option<BTreeSet<Name>> {
    let names_where = |holds: &dyn Fn(&LiveMember) -> bool| -> BTreeSet<Name> {
        kept.iter().filter(|(_, member)| holds(member)).map(|(it, _)| it.name.clone()).collect()
    };
    let owed = names_where(&|member| {
        let restart = pending.restarts.get(&member.id);
        restart
            .is_some_and(|it| it.cause == RestartCause::Flag && it.state != RestartState::Needless)
    });
    let done = named & &names_where(&|member| pending.started.contains(&member.id));

    let starts = intent.steps.iter().filter(|step| step.op().starts());
    let starting: BTreeSet<_> = starts.map(|step| step.member.clone()).collect();
    let is_repeated = *named == intent.named_restarts() || *named == starting;
    let names_the_rest = done.is_empty() && named.is_subset(&starting);
    // In an outage, the flag has meant only the members that were down.
    let is_recent = !(done.is_empty() && owed.is_empty());
    let has_ended_outage = intent.only_ends_outage() && is_repeated && is_recent;
    let done = if has_ended_outage { &done | &(named - &starting) } else { done };
    (owed.is_subset(named) && (is_repeated || names_the_rest)).then_some(done)
}

/// Whether the flags ask for the upkeep that is open: for all that is left of it, and for no other member.
pub(super) fn is_same_upkeep(
    intent: &Intent,
    remaining: &[RecordedStep<'_>],
    asked: &UpkeepRequest,
) -> bool {
    let is_defragmentation = |op: &Op| matches!(op, Op::Defragment { .. });
    let frees_space =
        intent.steps.iter().any(|it| matches!(it.op(), Op::Compact { .. } | Op::Disarm { .. }));
    let is_same = match asked {
        UpkeepRequest::FreeSpace => frees_space,
        UpkeepRequest::Defragment { members: None, .. } => !frees_space,
        UpkeepRequest::Defragment { members: Some(named), .. } => {
            let all = intent.steps.iter().filter(|step| is_defragmentation(step.op()));
            let mut left = remaining.iter().filter(|step| is_defragmentation(step.action.op()));
            !frees_space
                && named.iter().all(|name| all.clone().any(|step| step.member == *name))
                && left.all(|step| named.contains(&step.action.member))
        }
    };
    intent.is_upkeep() && is_same
}
