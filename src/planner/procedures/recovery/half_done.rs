//! Planning after an unfinished restore: the same request continues it, and other plans may start its data only
//! if that gives up no newer data, or the file names the restored cluster.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintPremise};
use crate::model::cluster::member::{Name, first_member};
use crate::model::cluster::op::Origin;
use crate::model::cluster::survey::DiskState;
use crate::model::evidence::remains::{HalfDoneRestore, RecoveryEvidence};
use crate::model::evidence::restored_data::RestoreMarker;
use crate::model::topology::Topology;
use crate::plan::Step;

/// A restore that is planned again. It gets the same ids, so its `restore` step finds the data in place.
#[derive(Clone, Copy)]
pub(super) struct ContinuedRestore<'a> {
    pub member: &'a Name,
    pub marker: &'a RestoreMarker,
}

/// Returns the unfinished restore, if this `recover` repeats its request and the disks are as it left them.
pub(super) fn continued<'a>(
    topology: &Topology,
    remains: &'a RecoveryEvidence,
) -> Option<ContinuedRestore<'a>> {
    let HalfDoneRestore { member, data, .. } = remains.half_done_restore.as_ref()?;
    let (survey, marker) = (&remains.survey, data.marker.as_ref()?);
    let restored = survey.disks.get(member)?.as_ref()?;

    let ids = first_member(&topology.member(member)?.peer_urls, &marker.token);
    let in_place = survey.disks().filter(|disk| disk.state != DiskState::PutAside);
    let is_as_left = ids == (restored.member, restored.cluster)
        && in_place.count() == 1
        && survey.live.is_none();
    if !is_as_left || topology.cluster.id == Some(restored.cluster) {
        return None;
    }

    let is_same_request = match (&marker.from, &survey.backup) {
        (Origin::Backup { sha256, .. }, Some(backup)) => *sha256 == backup.sha256,
        // If nothing names the old cluster or its members, `recover` simply starts the restored one.
        (Origin::Log, None) => topology.cluster.id.is_some() || !survey.lost.is_empty(),
        (Origin::Backup { .. }, None) | (Origin::Log, Some(_)) => false,
    };
    is_same_request.then_some(ContinuedRestore { member, marker })
}

/// Checks whether the steps would start a member on the data of an unfinished restore, instead of bringing back the old
/// cluster. Refuses that if it may lose writes that nobody has agreed to give up, and otherwise returns a warning.
pub(super) fn check_start(
    topology: &Topology,
    remains: &RecoveryEvidence,
    steps: &[Step],
) -> Result<Option<Finding>, Finding> {
    let Some(restore) = &remains.half_done_restore else { return Ok(None) };
    let HalfDoneRestore { member, data, .. } = restore;
    let first_start = steps.iter().find(|step| step.op().starts());
    if first_start.is_none_or(|step| step.action.member != *member)
        || remains.survey.backup.is_some()
    {
        return Ok(None);
    }

    let revisions = source_revision(restore).zip(remains.revision).map(|(source, old)| {
        format!("it was restored from revision {source}, and the old data is at revision {old}")
    });
    let explained = |finding: Finding| {
        finding
            .detail(format!("the data of {member} comes from {}", data.source()))
            .details(revisions)
            .detail(format!("you lose {}", data.lost_writes()))
    };
    let message = "this plan starts the data of an unfinished restore, and not the old cluster";

    if let Some(Some(restored)) = remains.survey.disks.get(member)
        && topology.cluster.id != Some(restored.cluster)
        && may_lack_old_writes(restore, remains)
    {
        let anyway =
            Hint::alternative("to start the restored data anyway").provided(HintPremise::OtherGoal);
        return Err(explained(Code::WouldStartRestoredData.refusal(message))
            .help(Hint::ask_about_unfinished_restore())
            .help(restored.cluster.written_by(anyway)));
    }

    let warning = explained(Code::StartsRestoredData.warning(message));
    Ok(Some(warning.help(Hint::ask_doctor("to see how to back out instead"))))
}

/// Whether the old data on the hosts may have writes that the restored data lacks.
///
/// A backup with a higher revision proves nothing: it comes from a different history.
fn may_lack_old_writes(restore: &HalfDoneRestore, remains: &RecoveryEvidence) -> bool {
    match restore.data.origin() {
        // That restore used the most complete log.
        Some(Origin::Log) => false,
        Some(Origin::Backup { .. }) | None => {
            let has_old_data = remains.survey_before_restore().disks().next().is_some();
            let is_level =
                remains.revision.is_some_and(|old| source_revision(restore) == Some(old));
            has_old_data && !is_level
        }
    }
}

/// The revision of the restored data before it was raised. Old versions of etcdutl cannot raise it.
fn source_revision(restore: &HalfDoneRestore) -> Option<u64> {
    let (revision, marker) = (restore.revision?, restore.data.marker.as_ref()?);
    Some(revision.checked_sub(marker.raise_revisions).unwrap_or(revision))
}
