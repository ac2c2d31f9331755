//! A recovery without loss: enough members start again on their own data.
//!
//! Before anything starts, raft's voting rule predicts which member would be elected.
//!
//! A member votes for any candidate whose log is not behind its own, and wins with a quorum of the member
//! list on its own disk. That is safe if disks forget nothing. But a member on a rolled-back disk can vote
//! twice, and uses an outdated list. So every possible winner must have a complete log.

use std::cmp::Reverse;

use crate::base::finding::Finding;
use crate::model::cluster::member::Health;
use crate::model::cluster::model::kept_apart;
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::{Disk, DiskState};
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::order::outside_the_graph::one_by_one;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry};
use crate::planner::procedures::recovery::warnings::{what_may_be_lost, who_is_left_out};
use crate::planner::procedures::recovery::{changes, step, stop};

/// Plans to start `members` on their existing data, and to stop any other running member. `may_take_part` is the filter
/// with which `members` were chosen.
pub(super) fn propose(
    draft: &mut PlanDraft,
    roster: &Roster<'_>,
    members: &[&RosterEntry<'_>],
    may_take_part: impl Fn(&&RosterEntry<'_>) -> bool,
) -> Result<ProposedSteps, Vec<Finding>> {
    let has_part = |entry: &RosterEntry<'_>| members.iter().any(|member| member.name == entry.name);
    let stopped =
        |entry: &&&RosterEntry<'_>| entry.disk.is_some_and(|disk| disk.state == DiskState::Stopped);
    let starts = members.iter().filter(stopped).filter_map(|entry| {
        let start = Op::Start { at: entry.spec?.place() };
        Some(step(
            entry,
            start,
            "the member with the newest log starts first, so that it becomes the leader",
        ))
    });
    // Running members that are not part of the restart could still vote or be elected.
    let others = roster.members.iter().filter(|entry| entry.runs() && !has_part(entry));
    let steps: Vec<_> = others.filter_map(stop).chain(starts).collect();
    if steps.is_empty() {
        return Err(kept_apart().into());
    }

    draft.changes = changes(roster, |entry| match entry.health() {
        Health::Stopped if has_part(entry) => (ChangeKind::Restart, "its data still exists"),
        _ => (ChangeKind::Keep, "unchanged"),
    });

    let lacks_only_its_name = |entry: &RosterEntry<'_>| {
        let with_it = quorum(roster, |other| may_take_part(other) || other.name == entry.name);
        with_it.is_some_and(|members| members.iter().any(|member| member.name == entry.name))
    };
    let mut warnings = who_is_left_out(roster, members, lacks_only_its_name);
    if members.iter().any(|member| roster.has_forgotten(member)) {
        warnings.extend(what_may_be_lost(roster));
    }

    Ok(ProposedSteps { warnings, ..ProposedSteps::new(PlanPurpose::Recovery, one_by_one(steps)) })
}

/// Returns `members` without those whose installed etcd cannot open their data. Refuses if the rest cannot safely elect
/// a leader.
pub(super) fn without_unfit_binaries<'r>(
    roster: &'r Roster<'_>,
    members: Vec<&'r RosterEntry<'r>>,
) -> Result<Vec<&'r RosterEntry<'r>>, Vec<Finding>> {
    let refusals: Vec<_> = members.iter().filter_map(|entry| roster.unfit_binary(entry)).collect();
    if refusals.is_empty() {
        return Ok(members);
    }

    let can_start = |entry: &&RosterEntry<'_>| {
        members.iter().any(|member| member.name == entry.name)
            && roster.unfit_binary(entry).is_none()
    };
    quorum(roster, can_start).ok_or(refusals)
}

/// Returns the members that can run on their existing data, in start order. Returns `None` if they would elect no
/// leader, or if starting them could discard writes that another member has.
pub(super) fn quorum<'r>(
    roster: &'r Roster<'_>,
    may_take_part: impl Fn(&&RosterEntry<'_>) -> bool,
) -> Option<Vec<&'r RosterEntry<'r>>> {
    let is_complete = |disk: &Disk| roster.survey.is_complete(&disk.log);
    let disks = roster
        .members
        .iter()
        .filter(may_take_part)
        .filter_map(|entry| Some((entry, entry.startable()?)));
    let mut disks: Vec<_> = disks.collect();
    let leaders = disks.iter().filter(|(entry, disk)| entry.votes() && is_complete(disk));
    let farthest = leaders.map(|(_, disk)| disk.log.end()).max()?;
    disks.retain(|(entry, disk)| disk.log.end() <= farthest && !entry.is_lost);
    // Members that are already running come first.
    let runs = |disk: &Disk| disk.state == DiskState::Runs;
    disks.sort_by_key(|(entry, disk)| (!runs(disk), !entry.votes(), Reverse(disk.log.end())));

    let (mut members, mut voting, mut is_led) = (Vec::new(), Vec::new(), false);
    for (entry, disk) in disks {
        // Members that have a leader do not vote for another candidate.
        let mut now = if is_led { Vec::new() } else { voting.clone() };
        now.push(disk);
        let may_win = |candidate: &&&Disk| {
            candidate.lists.iter().any(|list| candidate.is_elected(list, &now))
        };
        let will_win =
            |candidate: &&Disk| candidate.lists.iter().all(|list| candidate.is_elected(list, &now));

        if now.iter().filter(may_win).any(|winner| is_led || !is_complete(winner)) {
            continue;
        }
        is_led |= now.iter().any(will_win);
        voting = now;
        members.push(entry);
    }

    // Do not discard entries that exist only on a member that cannot be started.
    let has_all =
        |entry: &&RosterEntry<'_>| entry.disk.is_some_and(|disk| disk.log.end() == farthest);
    // If an emptied member votes, writes that exist only on an uninspected host could be discarded.
    let is_rash = members.iter().any(|member| roster.has_forgotten(member))
        && roster.may_hide_writes().iter().any(|voter| !voter.is_seen() && !voter.is_lost);
    (is_led && !is_rash && members.iter().any(has_all)).then_some(members)
}
