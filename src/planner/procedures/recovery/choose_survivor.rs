//! Which member a restored cluster begins with.
//!
//! With a backup, it is a voter of the file, preferably one whose host was inspected. Without a backup, it is the
//! member with the most up-to-date log that contains every entry that any disk proves committed.

use std::cmp::Reverse;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise, HintTask};
use crate::model::cluster::member::{Name, Role};
use crate::model::cluster::op::Origin;
use crate::model::cluster::survey::{Disk, Flaw};
use crate::model::topology::MemberSpec;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry};

/// The first member of the new cluster, and where its data comes from.
pub(super) struct Survivor<'r> {
    pub member: &'r RosterEntry<'r>,
    pub spec: &'r MemberSpec,
    pub from: Origin,
}

/// Chooses the first member of the recovered cluster. If an unfinished restore is continued, `restored` names the
/// member that already has the restored data.
pub(super) fn choose<'r>(
    roster: &'r Roster<'_>,
    restored: Option<&Name>,
    in_place: bool,
) -> Result<Survivor<'r>, Finding> {
    let in_file = roster.members.iter().filter_map(|entry| Some((entry, entry.spec?)));
    let in_file = in_file.filter(|(entry, _)| restored.is_none_or(|name| *name == entry.name));
    let nothing = || {
        let logs = roster.members.iter().filter(|entry| entry.disk.is_some());
        Code::NothingToRestore
            .refusal("there is nothing to restore the cluster from")
            .details(
                logs.map(|entry| format!("`{}` has a log, but no intact database", entry.name)),
            )
            .help(
                HintPremise::DiskIsLeft
                    .say("if the disk of any member is left, bring it to a host in the file")
                    .asks(HintTask::ListMembers),
            )
            .help(Hint::new("give a backup").run(HintFlag::Backup("FILE".into())))
    };

    if let Some(backup) = &roster.survey.backup {
        let voters = in_file.filter(|(_, spec)| spec.role == Role::Voter);
        let (entry, spec) = voters
            .min_by_key(|(entry, _)| {
                (
                    roster.hosts.awaiting_kubeadm.contains(&entry.name),
                    !entry.is_seen(),
                    !entry.is_looked_at,
                )
            })
            .ok_or_else(nothing)?;
        let (path, sha256) = (backup.path.clone(), backup.sha256.clone());
        return Ok(Survivor { member: entry, spec, from: Origin::Backup { path, sha256 } });
    }

    let whole = |disk: &&Disk| disk.flaw != Some(Flaw::LostData);
    let disks = in_file.filter_map(|(entry, spec)| Some((entry, spec, entry.disk.filter(whole)?)));
    let mut disks: Vec<_> = disks.collect();
    if disks.is_empty() {
        return Err(nothing());
    }

    disks.sort_by_key(|(entry, _, disk)| {
        let can_go_on = in_place && entry.startable().is_some();
        Reverse((disk.log.end(), can_go_on, disk.flaw.is_none(), entry.votes()))
    });
    let complete = disks.iter().find(|(.., disk)| roster.survey.is_complete(&disk.log));
    let (entry, spec, _) = complete.ok_or_else(|| nobody_has_everything(roster))?;
    Ok(Survivor { member: entry, spec, from: Origin::Log })
}

/// Builds the refusal for logs that have diverged, or for a case where the only complete disk cannot be restored.
fn nobody_has_everything(roster: &Roster<'_>) -> Finding {
    let message = "no disk that can be restored has everything that was committed";
    let details = roster.members.iter().filter_map(|entry| {
        let log = &entry.disk?.log;
        Some(format!("`{}`: has {}, committed up to {}", entry.name, log.end(), log.proves()))
    });
    Code::ConflictingDiskData
        .refusal(message)
        .details(details)
        .help("repair the disk that has the most complete log")
        .help(
            Hint::new(
                "to discard the writes that only one disk has: move its data away, and name that \
                 member with `--lost`",
            )
            .changes_flags(),
        )
}
