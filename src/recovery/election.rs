//! Who would lead if these were started: raft's own rule, asked before anything runs.
//!
//! A member votes for whoever has no less than itself, and wins with a quorum of the list on its own
//! disk. That is safe as long as disks forget nothing. But one that was put back to an older image votes
//! again, and counts by an older list. So whoever could win must be complete.

use std::cmp::Reverse;

use crate::recovery::roster::{Old, Roster};
use crate::survey::{Disk, DiskState};

/// Those that can go on where they are, in the order in which they start. None: nobody would lead.
pub(super) fn quorum<'r>(roster: &'r Roster<'_>) -> Option<Vec<&'r Old<'r>>> {
    let is_complete = |disk: &Disk| roster.survey.is_complete(&disk.log);
    let disks = roster.members.iter().filter_map(|old| Some((old, old.startable()?)));
    let mut disks: Vec<_> = disks.collect();
    let leaders = disks.iter().filter(|(old, disk)| old.votes() && is_complete(disk));
    let farthest = leaders.map(|(_, disk)| disk.log.end()).max()?;
    disks.retain(|(old, disk)| disk.log.end() <= farthest && !old.is_lost);
    // Those that run do so already.
    let runs = |disk: &Disk| disk.state == DiskState::Runs;
    disks.sort_by_key(|(old, disk)| (!runs(disk), !old.votes(), Reverse(disk.log.end())));

    let (mut members, mut voting, mut is_led) = (Vec::new(), Vec::new(), false);
    for (old, disk) in disks {
        // Whoever has a leader votes for nobody else.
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
    // What only a member has that cannot be started is not given up so easily.
    let has_all = |old: &&Old<'_>| old.disk.is_some_and(|disk| disk.log.end() == farthest);
    (is_led && members.iter().any(has_all)).then_some(members)
}
