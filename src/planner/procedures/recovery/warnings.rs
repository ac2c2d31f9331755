//! Warnings to read before approving a recovery: what may be lost, and which members are left out.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::base::text::listed;
use crate::base::version::Version;
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::survey::{Backup, DiskState, Flaw};
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::topology::Topology;
use crate::planner::procedures::recovery::loss;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry};

/// Warns of the writes that a recovery may lose. Every acknowledged write is in the logs of a quorum, so with fewer
/// logs some may be missing.
pub(super) fn what_may_be_lost(roster: &Roster<'_>) -> Vec<Finding> {
    if roster.makes_a_copy() {
        return Code::ClonesAnotherCluster
            .warning(
                "this is a copy of another cluster: clients of the original must not reach the \
                 copy",
            )
            .detail(
                "their credentials also work on the copy, and etcd's clients do not check the \
                 cluster id",
            )
            .into();
    }

    if let Some(backup) = &roster.survey.backup {
        return what_a_backup_lacks(roster, backup);
    }

    // A member that has never started has acknowledged nothing. It may have started since the newest disk was written,
    // but then its writes are also on an unread peer, unless such members are a quorum by themselves.
    let mut unread = roster.may_hide_writes();
    let voters = roster.members.iter().filter(|entry| entry.votes()).count();
    let unstarted = unread.iter().filter(|entry| roster.has_never_started(entry)).count();
    if !(Standing { voters, healthy: unstarted }).has_quorum() {
        unread.retain(|entry| !roster.has_never_started(entry));
    }
    if unread.is_empty() {
        return Vec::new();
    }

    let damaged = roster.members.iter().filter_map(where_damaged_data_ends);
    let mut names: Vec<&str> = unread.iter().map(|entry| &*entry.name).collect();
    names.sort_unstable();
    let message = format!("recent writes that had reached only {} may be lost", names.join(", "));
    let mut finding = Code::MayLoseWrites.warning(message).details(damaged);
    if roster.survey.disks().all(|disk| matches!(disk.flaw, Some(Flaw::LostLog | Flaw::LostData))) {
        finding = finding.detail("a backup may have later writes than any of these disks");
    }
    vec![finding]
}

fn where_damaged_data_ends(entry: &RosterEntry<'_>) -> Option<String> {
    let (name, disk) = (&entry.name, entry.data()?);
    let last = disk.log.last;
    Some(match disk.flaw? {
        Flaw::BrokenLog => format!("the remaining log of `{name}` ends at index {last}"),
        Flaw::LostDatabase => {
            format!("the log of `{name}` can be replayed to its end, at index {last}")
        }
        Flaw::LostLog => format!(
            "the data of `{name}` ends with its database, at index {last}: no log continues from there"
        ),
        Flaw::LostData => format!(
            "the log of `{name}` ends at index {last}, but cannot be replayed without a database"
        ),
    })
}

fn what_a_backup_lacks(roster: &Roster<'_>, backup: &Backup) -> Vec<Finding> {
    let mut lacks = loss::of_restore(roster.remains);
    let intact = roster.members.iter().filter(|it| it.data().is_some_and(|it| it.flaw.is_none()));
    let intact: Vec<_> = intact.map(|entry| &entry.name).collect();
    let may_be_newer = roster.remains.revisions().is_none_or(|it| it.live > it.backup);
    if may_be_newer && !intact.is_empty() {
        let keep = format!("to keep the writes on the disk of {}, omit `--backup`", listed(intact));
        lacks = lacks.help(HintPremise::OtherGoal.say(keep));
    }

    let mut listed = roster.members.iter().filter_map(|entry| Some(entry.listed.as_ref()?.id));
    let is_foreign = !roster.accepts_foreign_backup
        && !listed.any(|id| backup.members.iter().any(|member| member.id == id));
    let names: Vec<_> = backup.members.iter().filter_map(|member| member.name.as_deref()).collect();
    let foreign = is_foreign.then(|| {
        Code::BackupMayBeForeign
            .warning("the backup may belong to another cluster: no member matches")
            .details((!names.is_empty()).then(|| format!("its members: {}", names.join(", "))))
    });
    [lacks].into_iter().chain(foreign).collect()
}

/// Warns if the recovery uses data that an earlier recovery renamed. Nothing on a disk shows whether that recovery was
/// interrupted, or its cluster has served since.
pub(super) fn data_was_put_aside(roster: &Roster<'_>, seed: &RosterEntry<'_>) -> Option<Finding> {
    let disk = seed
        .disk
        .filter(|disk| disk.state == DiskState::PutAside && roster.survey.backup.is_none())?;
    let message =
        format!("the data of `{}` was renamed by an earlier recovery or rollback", seed.name);
    Code::RestoresSupersededData
        .warning(message)
        .detail(format!("the data belongs to cluster {}", disk.cluster))
        .detail("if a restored cluster has accepted writes since then, those writes will be lost")
        .into()
}

/// Warns about members that have data but are not started, and says what to do about each.
pub(super) fn who_is_left_out(
    roster: &Roster<'_>,
    started: &[&RosterEntry<'_>],
    lacks_only_its_name: impl Fn(&RosterEntry<'_>) -> bool,
) -> Vec<Finding> {
    let farthest = started.iter().filter_map(|entry| Some(entry.disk?.log.end())).max();
    let finding = |entry: &RosterEntry<'_>| {
        let disk = entry.data().filter(|disk| disk.state != DiskState::PutAside)?;
        let name = &entry.name;
        let because = |why| {
            Code::RecoveryLeavesMemberStopped.warning(format!("`{name}` is not started: {why}"))
        };
        let then = |flag: Option<HintFlag>| {
            HintPremise::Later.when("when the cluster is back").run(HintSubcommand::Plan.with(flag))
        };
        let replace = then(Some(HintFlag::replace(name)));
        let is_later = Some(disk.log.end()) > farthest;

        if let Some(unfit) = roster.unfit_binary(entry) {
            let warning = because("its etcd cannot open its data").with_causes([unfit]);
            return Some(warning.help(then(Some(HintFlag::restart(name)))));
        }
        Some(match disk.flaw {
            Some(_) => because("its data is damaged").help(replace),
            None if entry.is_lost => because("you named it with `--lost`").help(replace),
            None if entry.startable().is_none() => {
                because("the other members look for it at its old address").help(then(None))
            }
            None if lacks_only_its_name(entry) => {
                because("`--restart` does not name it")
                    .details(is_later.then_some(
                        "it has the longest log, whose last entries the others would drop",
                    ))
                    .help(
                        HintPremise::Goal
                            .say(format!("to start it too, add `--restart {name}`"))
                            .asks(HintTask::Run(HintFlag::restart(name).into())),
                    )
            }
            None if is_later && roster.survey.is_complete(&disk.log) => because(
                "its last entries would be dropped, and they may have been committed",
            )
            .help(format!(
                "to save those entries: run `etcdplan salvage DIR -o FILE` on the host of `{name}`"
            ))
            .help(
                Hint::when("to recover the cluster with those entries")
                    .run(HintSubcommand::Recover.with([HintFlag::Backup("FILE".into())])),
            ),
            None if is_later => {
                because("it could become the leader with entries that were never committed")
                    .help(then(Some(HintFlag::restart(name))))
            }
            None => because("its outdated member list could make it leader").help(replace),
        })
    };

    let others = roster
        .members
        .iter()
        .filter(|entry| started.iter().all(|member| member.name != entry.name));
    others.filter_map(finding).collect()
}

/// Warns of each disk whose member has split off into a cluster of its own.
///
/// After `force-new-cluster` on two members, their logs have the same terms, so the shorter log looks like a prefix of
/// the longer.
pub(super) fn who_went_on_alone(roster: &Roster<'_>) -> Vec<Finding> {
    let is_member =
        |id| roster.members.iter().any(|it| it.listed.as_ref().is_some_and(|it| it.id == id));
    let finding = |entry: &RosterEntry<'_>| {
        let disk = entry.disk.filter(|disk| disk.state != DiskState::PutAside)?;
        let list = disk.current_list();
        let is_apart =
            list.iter().any(|it| it.id == disk.member) && !list.iter().any(|it| is_member(it.id));
        let message = format!(
            "the data of `{}` may have acknowledged writes that this plan leaves out",
            entry.name
        );
        is_apart.then(|| {
            Code::MayDiscardUniqueWrites.warning(message)
                .detail("it lists none of the members that the plan keeps, as after `force-new-cluster`")
                .help(Hint::ask_doctor("to compare both sides first"))
        })
    };
    roster.members.iter().filter_map(finding).collect()
}

/// Warns about former members that an old disk still lists.
pub(super) fn who_was_a_member(roster: &Roster<'_>) -> Vec<Finding> {
    let finding =
        |entry: &RosterEntry<'_>| {
            let (id, former) = (&entry.name, entry.former.as_ref()?);
            let message = format!("an old disk lists `{former}`, which is no longer a member");
            Code::DiskListsFormerMember
                .warning(message)
                .detail(format!("its id: {id}, its address: {}", former.peer_urls))
                .help(HintTask::Repeat.say(
                    "make sure that this former member is not running, and cannot start again",
                ))
                .into()
        };
    roster.members.iter().filter_map(finding).collect()
}

/// Warns if a recovery rests on data that this release cannot judge.
pub(super) fn unjudged_data(roster: &Roster<'_>) -> Option<Finding> {
    let is_unjudged = |entry: &&RosterEntry<'_>| roster.unknown_version_of(entry).is_some();
    let names: Vec<_> =
        roster.members.iter().filter(is_unjudged).map(|entry| &entry.name).collect();
    (!names.is_empty() && roster.survey.backup.is_none()).then(|| {
        Code::CheckSkipped
            .warning(format!("the data of {} may be intact or damaged", listed(names)))
            .detail("this release of etcdplan cannot check the files of that etcd version")
    })
}

/// Refuses a `cluster.version` whose minor version is older than the data's, or more than one ahead. The host checks
/// would otherwise ask for an etcd that cannot start on that data.
pub(super) fn unfit_version(topology: &Topology, remains: &RecoveryEvidence) -> Option<Finding> {
    if remains.backup.is_some() {
        return None;
    }

    let on_disks = remains.databases.values().filter_map(|database| database.cluster_version);
    let written = on_disks.clone().min()?;
    let wanted = topology.cluster.version?;

    // A new cluster has the version 3.0 for a few seconds.
    let skipped = on_disks.max().filter(|newest| {
        newest.minor > 0 && newest.is_minor_before(wanted) && !newest.is_beside(wanted)
    });
    let (code, Version { major, minor, .. }) = match skipped {
        Some(newest) => (Code::SkipsMinorVersion, newest),
        None if wanted.is_minor_before(written) => (Code::DowngradeNotAllowed, written),
        None => return None,
    };

    let message =
        format!("etcd {wanted} cannot start on the data, which is that of etcd {major}.{minor}");
    let help = HintTask::SetVersion(minor).say(format!(
        "until the cluster is back, set `cluster.version` to a release of {major}.{minor}"
    ));
    Some(code.refusal(message).help(help))
}

/// Warns if `cluster.version` is a later minor version than the data's. The recovery could then upgrade the cluster
/// unchecked: a start runs the installed etcd, and the upgrade checks need a quorum.
pub(super) fn other_version(topology: &Topology, remains: &RecoveryEvidence) -> Option<Finding> {
    let on_disks = remains.databases.values().filter_map(|database| database.cluster_version).max();
    // A new cluster has the version 3.0 for a few seconds.
    let written = on_disks.filter(|written| written.minor > 0 && remains.backup.is_none())?;
    let wanted = topology
        .cluster
        .version
        .filter(|wanted| written.is_minor_before(*wanted) && !remains.is_downgrading())?;

    let Version { major, minor, .. } = written;
    Code::RecoveryMayUpgrade
        .warning(format!("the data is that of etcd {major}.{minor}, but the file says {wanted}"))
        .detail(format!(
            "if all members start with {wanted}, the cluster is upgraded without the checks of an \
             upgrade"
        ))
        .help(HintPremise::OtherGoal.say(format!(
            "to upgrade later: before the first step, install etcd {major}.{minor} and write its \
             version into the file"
        )))
        .into()
}
