//! Checks that a backup belongs to this cluster, and that the restored cluster can serve it. A rollback must know both
//! while the old cluster still serves.

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintCommand, HintFlag, HintPremise};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::survey::ListedMember;
use crate::model::evidence::default_ids::{has_default_identity, is_described_by};
use crate::model::evidence::remains::RecoveryEvidence;
use crate::planner::procedures::recovery::roster::Roster;

/// Refuses a backup that shares neither a member id nor a peer URL with the file, the live members or any disk.
pub(super) fn check_is_own(roster: &Roster<'_>, is_roll_back: bool) -> Result<(), Finding> {
    let Roster { survey, topology, .. } = roster;
    let Some(backup) = &survey.backup else { return Ok(()) };
    if roster.accepts_foreign_backup {
        return Ok(());
    }

    // The roster itself proves nothing: after a total loss, its members come from the backup.
    let in_file = topology.members.iter().map(|entry| (entry.id, &entry.peer_urls));
    let live = survey.live.iter().flat_map(|live| &live.members);
    let on_disks = survey.disks().flat_map(|disk| disk.lists.iter().flatten());
    let own: Vec<_> = in_file
        .chain(live.map(|member| (Some(member.id), &member.peer_urls)))
        .chain(on_disks.map(|member| (Some(member.id), &member.peer_urls)))
        .collect();
    let is_own = |member: &ListedMember| {
        // Every unconfigured etcd has this id and peer URL. The backups of some releases have nothing else.
        let member = &LiveMember::from(member);
        let is_lookalike = has_default_identity(member)
            && member.name.is_some()
            && !topology.members.iter().any(|entry| is_described_by(member, entry));
        !is_lookalike
            && own
                .iter()
                .any(|(id, urls)| *id == Some(member.id) || urls.shares_any(&member.peer_urls))
    };

    // A backup that lists nobody shows nothing, which is no reason to prolong an outage. The plan warns of it.
    if backup.members.iter().any(is_own) || (backup.members.is_empty() && !is_roll_back) {
        return Ok(());
    }

    // After a total loss, the operator can vouch for the backup by naming its members. A name that is also in the file
    // proves nothing, because staging and production often use the same names.
    let from_backup = roster.members.iter().filter(|entry| entry.listed.is_some());
    let is_total_loss = survey.live.is_none() && survey.disks().next().is_none();
    let has_other_names = is_total_loss && from_backup.clone().all(|entry| entry.spec.is_none());
    if has_other_names && from_backup.clone().all(|entry| entry.is_lost) {
        return Ok(());
    }

    let listed = backup.members.iter();
    let mut finding = Code::ForeignBackupNotAllowed
        .refusal("the backup has no member in common with this cluster")
        .details(listed.map(|member| format!("it lists a member at `{}`", member.peer_urls)));
    if has_other_names {
        let flags = from_backup.map(|entry| HintFlag::lost(&entry.name)).collect();
        let hint = HintPremise::Gone(Vec::new())
            .when("if these were this cluster's members, and are gone");
        // These names may have to replace those after `--lost`, and the checker can only add flags.
        finding = finding.help(hint.run(HintCommand { verb: None, flags }).unchecked_with_flags());
    }

    Err(finding.help(
        HintPremise::Goal
            .when("to replace this cluster's data with the backup anyway")
            .run(HintFlag::ForeignBackup),
    ))
}

/// Checks that the file's etcd version can serve the backup. Returns a warning if the lost cluster's revision is
/// unknown. The drivers check the installed etcd.
pub(super) fn check(
    roster: &Roster<'_>,
    remains: &RecoveryEvidence,
) -> Result<Option<Finding>, Finding> {
    let Some(backup) = remains.backup else { return Ok(None) };
    backup.check_etcd(roster.topology.cluster.version)?;
    let unknown_revision = (remains.revision.is_none() && !roster.makes_a_copy()).then(|| {
        Code::RevisionMayGoBackwards
            .warning("no member and no disk shows the revision of the lost cluster")
            .detail(
                "if the cluster was restored after this backup was taken, revision numbers will go \
                 backwards: restart all watchers",
            )
    });
    Ok(unknown_revision)
}
