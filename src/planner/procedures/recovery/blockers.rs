//! Checks that block a recovery, and how to get the missing evidence.
//!
//! Each blocker is one function, like a safety rule. Its hints must make progress: a test follows them until the
//! cluster is back, or nothing is left to recover.

use crate::base::finding::{Code, Finding, permit};
use crate::base::help::{Hint, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::model::cluster::member::{ClusterId, Health, Name};
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::survey::{Disk, DiskState, Flaw};
use crate::model::evidence::remains::HalfDoneRestore;
use crate::plan::retirement::Retirement;
use crate::planner::procedures::recovery::restart;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry, is_in_file};

type RecoveryBlocker = fn(&Roster<'_>) -> Vec<Finding>;

/// The blockers that apply to every recovery.
pub(super) const ALWAYS: &[RecoveryBlocker] = &[
    a_lost_name_is_unknown,
    a_lost_member_is_there,
    a_member_is_not_in_the_file,
    a_member_is_only_in_the_file,
    a_former_member_runs,
];

/// The additional blockers for restoring a new cluster.
pub(super) const RESTORE: &[RecoveryBlocker] = &[a_disk_is_unseen, a_running_member_is_silent];

pub(super) fn check(blockers: &[RecoveryBlocker], roster: &Roster<'_>) -> Result<(), Vec<Finding>> {
    permit(blockers.iter().flat_map(|blocker| blocker(roster)).collect()).map(drop)
}

/// Builds a finding for each roster entry that `is_affected` selects.
fn each(
    roster: &Roster<'_>,
    is_affected: impl Fn(&&RosterEntry<'_>) -> bool,
    finding: impl Fn(&RosterEntry<'_>) -> Finding,
) -> Vec<Finding> {
    roster.members.iter().filter(is_affected).map(finding).collect()
}

/// Blocks a recovery while the cluster has, or may have, a quorum. One linearizable read proves a quorum, even if other
/// members are unreachable or declared lost.
pub(super) fn a_quorum_lives(roster: &Roster<'_>) -> Vec<Finding> {
    let Some(live) = &roster.survey.live else { return Vec::new() };
    if let Some(second) = live.disturbance(Disturbance::SecondCluster) {
        return second.into();
    }

    if let Some(member) = live.voters().find(|voter| voter.health == Health::Healthy) {
        let message = format!("the cluster has a quorum: `{member}` serves linearizable reads");
        let help = Hint::new("use an ordinary plan to replace the members that are down")
            .run(HintSubcommand::Plan);
        let finding = Code::MayHaveQuorum.refusal(message).help(help);
        if roster.survey.backup.is_none() {
            return vec![finding];
        }
        if is_in_file(roster.topology, member) {
            let help =
                Hint::when("to stop the cluster, and discard everything written after the backup")
                    .run(HintFlag::AllowOutage);
            return Finding { help: Vec::new(), ..finding }.help(help).into();
        }
        let finding =
            finding.detail(format!("its peer URL is not in the file: `{}`", member.peer_urls));
        return how_to_restore_beside(roster, member, finding).into();
    }

    if let Some(overload) = live.overload() {
        return overload.help("to recover anyway: stop the members, and run this again").into();
    }

    let Some(evidence) = live.disturbances.get(&Disturbance::Election) else { return Vec::new() };
    Code::MayHaveQuorum
        .not_yet("an election is in progress, so there may be a quorum")
        .detail(evidence.as_str())
        .help(HintTask::Repeat.say("run this again in a few seconds"))
        .into()
}

/// Adds the hint for restoring a backup as a separate cluster while the original still serves. That is possible once
/// nothing but the backup refers to the original's `member`.
fn how_to_restore_beside(roster: &Roster<'_>, member: &LiveMember, finding: Finding) -> Finding {
    let lists_it = |entry: &&RosterEntry<'_>| {
        entry
            .disk
            .iter()
            .flat_map(|disk| disk.lists.iter().flatten())
            .any(|listed| listed.id == member.id)
    };
    let names: Vec<&str> =
        roster.members.iter().filter(lists_it).map(|entry| &*entry.name).collect();

    if !names.is_empty() {
        let names = names.join(", ");
        return finding.help(
            Hint::new(format!(
                "to restore a separate cluster: move the old data of {names} away, and pass \
                 `--foreign-backup`"
            ))
            .changes_flags(),
        );
    }
    if roster.accepts_foreign_backup {
        return finding.help(Hint::correct_endpoints());
    }
    finding.help(
        HintPremise::Goal
            .when("to restore its backup as a separate cluster")
            .run(HintFlag::ForeignBackup),
    )
}

/// Refuses a misspelled `--lost`. The only voter of a begun recovery no longer lists the lost members, and the same
/// command must still start it.
fn a_lost_name_is_unknown(roster: &Roster<'_>) -> Vec<Finding> {
    if roster.members.iter().filter(|entry| entry.votes()).count() == 1 {
        return Vec::new();
    }

    let names: Vec<&str> = roster.members.iter().map(|entry| &*entry.name).collect();
    let unknown = roster.survey.lost.iter().filter(|name| !names.contains(&&***name));
    let finding = |name: &Name| {
        Code::UnknownLostMember
            .refusal(format!("`--lost {name}`: there is no such member"))
            .help(format!("name one of these: {}", names.join(", ")))
    };
    unknown.map(finding).collect()
}

fn a_lost_member_is_there(roster: &Roster<'_>) -> Vec<Finding> {
    // A member whose etcd does not start may be declared lost if the others have a quorum without it.
    let is_needed = restart::quorum(roster, |_| true).is_none();
    // A database without a log is only attributed to its place, and a member that has never started cannot own one.
    let has_data = |entry: &RosterEntry<'_>| {
        let has_run = entry.listed.as_ref().is_some_and(|listed| listed.name.is_some());
        is_needed && entry.data().is_some_and(|disk| has_run || disk.flaw != Some(Flaw::LostLog))
    };
    let is_there =
        |entry: &&RosterEntry<'_>| entry.is_lost && (entry.health().may_run() || has_data(entry));

    let mut findings = each(roster, is_there, |entry| {
        let name = &entry.name;
        let leave_out = |repair| {
            HintTask::LeaveOutLost(name.to_string())
                .say(format!("{repair}leave out `--lost {name}`"))
                .changes_flags()
        };
        let finding = |what| Code::MemberNotLost.refusal(format!("`{name}` is not lost: {what}"));
        match entry.health() {
            Health::Unknown => finding("running members are connected to it").help(leave_out("")).help(
                "if its host is gone permanently: stop the members that are still running, and run this again",
            ),
            health if health.may_run() => finding("it runs").help(leave_out("")),
            _ => finding("its data still exists")
                .help(leave_out("repair its host if necessary, and "))
                .help("if etcd does not start on that data: move it to another place"),
        }
    });

    let refused = || roster.members.iter().filter(is_there);
    let has_survivor = roster.survey.backup.is_some()
        || roster.members.iter().any(|entry| !entry.is_lost && entry.data().is_some());
    if has_survivor
        && refused().all(|entry| !entry.health().may_run())
        && let Some(last) = findings.last_mut()
    {
        let members = refused().map(|entry| entry.name.clone()).collect();
        let retirement = Retirement { members, file: roster.topology };
        let steps = retirement.steps_before_recovery(retirement.condition());
        last.help.extend(steps.into_iter().chain([HintTask::Repeat.say("run this again").next()]));
    }
    findings
}

/// Refuses each member that is neither in the file nor declared lost. Its host is not inspected, and it may be part of
/// a quorum.
fn a_member_is_not_in_the_file(roster: &Roster<'_>) -> Vec<Finding> {
    let is_missing =
        |entry: &&RosterEntry<'_>| entry.listed.is_some() && entry.spec.is_none() && !entry.is_lost;
    each(roster, is_missing, |entry| {
        let name = &entry.name;
        let message = format!("`{name}` is a member, but is not in the file: it may be alive");
        Code::FileDiffersFromDisks
            .refusal(message)
            .help(
                HintTask::RestoreEntry
                    .say(format!("write `{name}` into the file until the cluster is back"))
                    .about([name]),
            )
            .help(
                HintPremise::Gone(Vec::new())
                    .when("if it is gone permanently")
                    .run(HintFlag::lost(name)),
            )
    })
}

/// Refuses each entry that is missing from the member list, unless its host was inspected or it is declared lost. It
/// may be a member, because the disks may be older than the last membership change.
fn a_member_is_only_in_the_file(roster: &Roster<'_>) -> Vec<Finding> {
    let is_new = |entry: &&RosterEntry<'_>| entry.spec.is_some() && entry.listed.is_none();
    let is_unheard_of =
        |entry: &&RosterEntry<'_>| is_new(entry) && !entry.is_seen() && !entry.is_lost;
    each(roster, is_unheard_of, |entry| {
        let name = &entry.name;
        let message = format!(
            "`{name}` is in the file, but not in the member list of any disk: it may be alive"
        );
        look_there(Code::FileDiffersFromDisks.refusal(message), name).help(
            HintPremise::Gone(Vec::new())
                .when("if it never ran, or is gone permanently")
                .run(HintFlag::lost(name)),
        )
    })
}

/// Refuses each former member that still runs. It does not know that it was removed, and could win the votes of members
/// with older disks.
fn a_former_member_runs(roster: &Roster<'_>) -> Vec<Finding> {
    let runs = |entry: &&RosterEntry<'_>| match entry.disk {
        Some(disk) => disk.state == DiskState::Runs && entry.data().is_none(),
        None => entry.listed.is_none() && entry.answers(),
    };
    each(roster, runs, |entry| {
        Code::FileDiffersFromDisks
            .refusal(format!("`{}` is running, but is no longer a member", entry.name))
            .help(
                HintTask::StopForeignEtcd
                    .say("stop its process permanently: `systemctl disable --now etcd`"),
            )
            .help("if it is a static pod, move its manifest out of the kubelet's directory")
    })
}

/// Refuses if the disks, the live members and the file disagree on the cluster id. Until that is fixed, the member list
/// and the hints of other blockers may be for the wrong cluster.
pub(super) fn data_is_of_another_cluster(roster: &Roster<'_>) -> Vec<Finding> {
    let place = |entry: &RosterEntry<'_>| {
        Some((entry.disk?.cluster, format!("the data of `{}`", entry.name)))
    };
    let live = roster.survey.live.as_ref().map(|live| (live.cluster_id, "live members".to_owned()));
    let file = roster.topology.cluster.id.map(|id| (id, "`cluster.id` in the file".to_owned()));
    let found: Vec<_> =
        roster.members.iter().filter_map(place).chain(live).chain(file.clone()).collect();
    // A restore leaves the renamed data of the old cluster behind.
    let in_use = || roster.survey.disks().filter(|disk| disk.state != DiskState::PutAside);
    let only = in_use().map(|disk| disk.cluster).next().filter(|id| {
        in_use().all(|disk| disk.cluster == *id) && file.iter().any(|(named, _)| named != id)
    });

    if found.iter().all(|(id, _)| found.first().is_some_and(|(first, _)| first == id)) {
        return Vec::new();
    }

    let restored = roster.remains.half_done_restore.as_ref().map(
        |HalfDoneRestore { member, data, .. }| {
            format!(
                "an unfinished restore has given `{member}` the data of {}; starting it loses {}",
                data.source(),
                data.lost_writes()
            )
        },
    );
    let new_id = only.map(ClusterId::hint_after_recovery);
    Finding {
        help: new_id.into_iter().collect(),
        ..Code::ConflictingDiskData.refusal("the data comes from more than one cluster")
    }
    .details(found.iter().map(|(id, what)| format!("cluster {id}: {what}")))
    .details(restored)
    .help(
        HintTask::MoveForeignData
            .say("move data that does not belong here to another place, or correct the file"),
    )
    .into()
}

/// Refuses each member whose data was not found, unless the operator has declared it lost.
pub(super) fn a_disk_is_unseen(roster: &Roster<'_>) -> Vec<Finding> {
    let is_unseen = |entry: &&RosterEntry<'_>| {
        entry.listed.is_some() && entry.data().is_none() && !entry.is_lost
    };
    each(roster, is_unseen, |entry| {
        let name = &entry.name;
        let finding = if let Some(address) = entry.elsewhere() {
            let message = format!("`{name}` may be alive at {address}, not where the file says");
            Code::FileDiffersFromDisks
                .refusal(message)
                .help(HintTask::CorrectAddress.say("correct its address in the file"))
        } else if entry.is_seen() && entry.answers() {
            return Code::MemberMayBeAlive
                .refusal(format!("`{name}` is running, but its data is elsewhere"))
                .help(Hint::name_data_dir(
                    entry.spec.and_then(|spec| spec.host.data_dir.as_deref()),
                ))
                .help(
                    Hint::new(
                        "if the data was deleted: run `etcdctl snapshot save FILE`, stop the \
                         member, and use `--backup FILE`",
                    )
                    .changes_flags(),
                );
        } else if let Some((mount, spec)) = roster.hosts.unmounted.get(name).zip(entry.spec) {
            let message = format!("the disk of `{name}` is not mounted");
            mount.explain(Code::MemberMayBeAlive.refusal(message), spec.address())
        } else if entry.is_seen() {
            let finding = Code::MemberMayBeAlive
                .refusal(format!("`{name}` has no data"))
                .help(
                    HintTask::CheckMount.say("check that its disk is mounted where the file says"),
                )
                .help(
                    HintPremise::DataIsElsewhere
                        .say(
                            "if a move has left its data on another host: correct its address in \
                             the file",
                        )
                        .asks(HintTask::CorrectAddress),
                );
            let other = |disk: &Disk| format!("the data there belongs to member {}", disk.member);
            finding.details(entry.disk.map(other))
        } else {
            let message = format!("`{name}` may be alive: its disk was not inspected");
            look_there(Code::MemberMayBeAlive.refusal(message), name)
        };
        finding.help(
            HintPremise::Gone(Vec::new())
                .when("if it is gone permanently")
                .run(HintFlag::lost(name)),
        )
    })
}

/// Refuses each voter that runs but does not answer, if it may form a quorum with members that are unreachable from
/// here. Otherwise the recovery simply stops it.
fn a_running_member_is_silent(roster: &Roster<'_>) -> Vec<Finding> {
    let voters = || roster.members.iter().filter(|entry| entry.votes());
    let may_vote = || voters().filter(|entry| entry.health().may_run());
    let standing = Standing { voters: voters().count(), healthy: may_vote().count() };
    let are_apart =
        standing.voters > 1 && may_vote().all(|entry| roster.hosts.cut_off.contains(&entry.name));
    if !standing.has_quorum() || are_apart {
        return Vec::new();
    }

    let is_silent = |entry: &&RosterEntry<'_>| entry.votes() && entry.runs() && !entry.answers();
    each(roster, is_silent, |entry| {
        let message = format!("`{}` is running, but did not answer the quorum check", entry.name);
        Code::MemberMayBeAlive
            .refusal(message)
            .detail("enough voters may be running for a quorum")
            .help(
                HintTask::PassEndpoints
                    .say(
                        "run this command on a machine that can reach the member, or name an \
                         address: `--endpoints`",
                    )
                    .changes_flags(),
            )
            .help("if it hangs: stop it, and run this again")
    })
}

fn look_there(finding: Finding, name: &Name) -> Finding {
    finding.help(HintTask::PowerOn.say(format!(
        "inspect its disk: run `etcdplan inspect DIR > {name}.json` on its host, and add `--disk {name}={name}.json`"
    )).about([name]).changes_flags())
}
