//! A recovery without loss: enough members start again on their own data.
//!
//! Before anything starts, raft's voting rule predicts which member would be elected.
//!
//! A member votes for any candidate whose log is not behind its own, and wins with a quorum of the member
//! list on its own disk. That is safe if disks forget nothing. But a member on a rolled-back disk can vote
//! twice, and uses an outdated list. So every possible winner must have a complete log.

use std::cmp::Reverse;

use crate::base::finding::Finding;
use crate::cluster::member::Health;
use crate::cluster::model::kept_apart;
use crate::cluster::op::Op;
use crate::cluster::survey::{Disk, DiskState};
use crate::plan::diff::ChangeKind;
use crate::plan::draft::{Draft, Proposal};
use crate::plan::joins::one_by_one;
use crate::plan::recovery::roster::{Roster, RosterEntry};
use crate::plan::recovery::warnings::who_is_left_out;
use crate::plan::recovery::{changes, step, stop};

/// Plans to start these members on their existing data.
pub(super) fn propose(
    draft: &mut Draft,
    roster: &Roster<'_>,
    members: &[&RosterEntry<'_>],
) -> Result<Proposal, Vec<Finding>> {
    let has_part = |old: &RosterEntry<'_>| members.iter().any(|member| member.name == old.name);
    let stopped =
        |old: &&&RosterEntry<'_>| old.disk.is_some_and(|disk| disk.state == DiskState::Stopped);
    let starts = members.iter().filter(stopped).filter_map(|old| {
        let start = Op::Start { at: &old.spec?.place() };
        Some(step(old, start, "the newest log first, so that it leads"))
    });
    // Members that take no part could still vote or be elected.
    let others = roster.members.iter().filter(|old| old.runs() && !has_part(old));
    let steps: Vec<_> = others.filter_map(stop).chain(starts).collect();
    if steps.is_empty() {
        return Err(kept_apart().into());
    }
    draft.plan.changes = changes(roster, |old| match old.health() {
        Health::Stopped if has_part(old) => (ChangeKind::Restart, "its data is there"),
        _ => (ChangeKind::Keep, "as it is"),
    });
    Ok(Proposal { steps: one_by_one(steps), warnings: who_is_left_out(roster, members) })
}

/// The members that can run on their existing data, in start order; `None` if they would elect no leader.
pub(super) fn quorum<'r>(roster: &'r Roster<'_>) -> Option<Vec<&'r RosterEntry<'r>>> {
    let is_complete = |disk: &Disk| roster.survey.is_complete(&disk.log);
    let disks = roster.members.iter().filter_map(|old| Some((old, old.startable()?)));
    let mut disks: Vec<_> = disks.collect();
    let leaders = disks.iter().filter(|(old, disk)| old.votes() && is_complete(disk));
    let farthest = leaders.map(|(_, disk)| disk.log.end()).max()?;
    disks.retain(|(old, disk)| disk.log.end() <= farthest && !old.is_lost);
    // Members that are already running come first.
    let runs = |disk: &Disk| disk.state == DiskState::Runs;
    disks.sort_by_key(|(old, disk)| (!runs(disk), !old.votes(), Reverse(disk.log.end())));

    let (mut members, mut voting, mut is_led) = (Vec::new(), Vec::new(), false);
    for (old, disk) in disks {
        // Members that have a leader do not vote for another candidate.
        let mut now = if is_led { Vec::new() } else { voting.clone() };
        now.push(disk);
        let may_win = |it: &&&Disk| it.lists.iter().any(|list| it.is_elected(list, &now));
        let will_win = |it: &&Disk| it.lists.iter().all(|list| it.is_elected(list, &now));
        if now.iter().filter(may_win).any(|winner| is_led || !is_complete(winner)) {
            continue;
        }
        is_led |= now.iter().any(will_win);
        voting = now;
        members.push(old);
    }
    // Do not give up entries that exist only on a member that cannot be started.
    let has_all = |old: &&RosterEntry<'_>| old.disk.is_some_and(|disk| disk.log.end() == farthest);
    (is_led && members.iter().any(has_all)).then_some(members)
}
