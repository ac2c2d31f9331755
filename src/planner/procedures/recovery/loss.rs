//! How much data is lost by restoring a backup. A plan states the loss, and `apply` recomputes it before its prompt.

use crate::base::amount::date;
use crate::base::finding::{Code, Finding};
use crate::model::cluster::survey::Disk;
use crate::model::evidence::remains::{BackupFacts, RecoveryEvidence, Revisions};

/// The warning for a backup that replaces a serving cluster.
pub(crate) fn of_roll_back(remains: &RecoveryEvidence) -> Finding {
    let lost = amount_lost(remains).unwrap_or("all writes made after the backup".to_owned());
    Code::RollbackDiscardsWrites.warning(format!("this rolls the cluster back: you lose {lost}"))
        .details(comparison(remains))
        .detail("you also lose everything written from now until the members stop; their old data is renamed and kept")
        .detail("the cluster is unavailable from the first stop until the restored member starts")
}

/// The warning for a backup that replaces a cluster without a quorum.
pub(crate) fn of_restore(remains: &RecoveryEvidence) -> Finding {
    Code::RestoreDiscardsWrites
        .warning("whatever was written after the backup will be lost")
        .details(comparison(remains))
        .details(amount_lost(remains).map(|lost| format!("you lose {lost}")))
}

/// Describes the backup and the cluster in one line each, and says why the loss is unknown, if it is.
fn comparison(remains: &RecoveryEvidence) -> Vec<String> {
    let unknown = |why| format!("the number of lost revisions is unknown: {why}");
    let Some(BackupFacts { revision, keys, taken_at, .. }) = remains.backup else {
        return vec![unknown("nothing shows the backup's revision")];
    };

    let taken = taken_at.map_or_default(|time| format!(", taken at {}", date(time)));
    let mut lines = vec![format!("the backup: {}{taken}", contents(revision, keys))];
    let Some(revision) = remains.revision else {
        lines.push(unknown("nothing shows the cluster's revision"));
        return lines;
    };

    lines.push(format!("the cluster: {}", contents(revision, remains.keys)));
    if lost_revisions(remains).is_none() {
        lines.push(unknown("the two histories cannot be compared, as after an earlier restore"));
    }
    lines
}

fn contents(revision: u64, keys: Option<u64>) -> String {
    match keys {
        Some(1) => format!("revision {revision}, 1 key"),
        Some(keys) => format!("revision {revision}, {keys} keys"),
        None => format!("revision {revision}, keys not counted"),
    }
}

/// The lost revisions in words. Without a quorum this is a lower bound, because a database may lag behind its log.
fn amount_lost(remains: &RecoveryEvidence) -> Option<String> {
    let count = lost_revisions(remains)?;
    let is_exact = remains.survey.live.iter().any(|live| live.standing().has_quorum());
    let plural = if count == 1 { "" } else { "s" };
    let bound = if is_exact { "" } else { " or more" };
    Some(format!("{count} revision{plural}{bound}"))
}

/// Counts the revisions after the backup. Returns `None` if a restore may lie between the two: it moves the revision,
/// and usually makes new member ids.
fn lost_revisions(remains: &RecoveryEvidence) -> Option<u64> {
    let survey = remains.survey_before_restore();
    let (backup, revisions) = (survey.backup.as_ref()?, remains.revisions()?);
    let count = revisions.live.checked_sub(revisions.backup)?;

    let is_in_backup = |id| backup.members.iter().any(|member| member.id == id);
    let lists_one = |disk: &Disk| disk.current_list().iter().any(|it| is_in_backup(it.id));
    let shares_a_member = match &survey.live {
        Some(live) => live.members.iter().any(|member| is_in_backup(member.id)),
        None => survey.disks().all(lists_one),
    };
    (shares_a_member && count < Revisions::BUMP).then_some(count)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::amount::Size;
    use crate::model::cluster::observation::Observation;
    use crate::model::cluster::survey::Backup;
    use crate::shared::notation::Notation as _;

    #[test]
    fn revisions_are_not_counted_across_a_restore() {
        let lost = |revision, shared| {
            let live: Observation = "voters=(m1*)".notation();
            let members = live.members.iter().take(shared).map(Into::into).collect();
            let facts = BackupFacts {
                revision: 5,
                version: None,
                size: Size(0),
                is_downgrading: false,
                has_authentication: false,
                keys: None,
                taken_at: None,
            };
            let mut remains = RecoveryEvidence {
                revision: Some(revision),
                backup: Some(facts),
                ..RecoveryEvidence::default()
            };
            remains.survey.backup = Some(Backup { members, ..Backup::default() });
            remains.survey.live = Some(live);
            lost_revisions(&remains)
        };
        assert_eq!(lost(9, 1), Some(4));
        assert_eq!([lost(9, 0), lost(3, 1), lost(Revisions::BUMP + 9, 1)], [None; 3]);
    }
}
