//! What is left of a lost cluster: all the evidence that a recovery is planned from.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::version::Version;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::Disturbance;
use crate::model::cluster::survey::{Disk, Survey};
use crate::model::evidence::disks::HostStates;
use crate::model::evidence::lost_members::LostMemberTraces;
use crate::model::evidence::restored_data::UnstartedRestore;
use crate::model::evidence::silence::Silence;
use crate::model::evidence::v2::{StoredState, V2KeysReport};

/// The evidence that a recovery is planned from: the [`Survey`] of members and disks, and further facts about the
/// hosts, databases and backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryEvidence {
    /// The members that answer, the disks, the backup, and the members that the operator calls lost.
    pub survey: Survey,
    /// Whether `--foreign-backup` was given.
    pub accepts_foreign_backup: bool,
    pub(crate) hosts: HostStates,
    pub(crate) silence: Silence,
    /// Whether each inspected disk and answering member has keys of the v2 API.
    pub v2_keys: Vec<V2KeysReport>,
    /// The highest revision that a member or a disk shows, ignoring restored data that was never started. Members are
    /// asked only if there is a backup.
    pub(crate) revision: Option<u64>,
    /// The cluster state in each member's database.
    pub(crate) databases: BTreeMap<Name, StoredState>,
    /// The facts of the backup to restore, if there is one.
    pub backup: Option<BackupFacts>,
    /// How many keys the cluster has. Members are asked only if there is a backup.
    pub(crate) keys: Option<u64>,
    pub(crate) half_done_restore: Option<HalfDoneRestore>,
    /// What was found at the old addresses of the members that a restore would give up.
    pub(crate) lost_members: BTreeMap<MemberId, LostMemberTraces>,
    /// The IP addresses of the host names in the file, unless the driver reads the hosts.
    pub addresses: BTreeMap<String, BTreeSet<String>>,
}

/// A restore that was interrupted before its first start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HalfDoneRestore {
    /// The member whose host has the restored data.
    pub member: Name,
    pub data: UnstartedRestore,
    /// The revision of the restored data, which the restore may have raised.
    pub revision: Option<u64>,
    /// The old data that the restore renamed to make way for the restored data.
    pub replaced: Option<Disk>,
}

/// A summary of a backup, with the facts that decide whether etcd can serve it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupFacts {
    /// The revision that etcd has when it starts on this database.
    pub revision: u64,
    /// The version of the cluster that wrote the backup.
    pub version: Option<Version>,
    /// The size of the backup's database file.
    pub size: Size,
    /// Whether the backup was saved while a downgrade was enabled.
    pub is_downgrading: bool,
    /// Whether authentication is enabled.
    pub has_authentication: bool,
    /// The number of keys in the backup, if they were counted.
    pub keys: Option<u64>,
    /// When the backup was taken, in seconds since 1970, if its file name has a form that `etcdplan backup` writes.
    pub taken_at: Option<i64>,
}

impl RecoveryEvidence {
    /// Whether a recovery may inherit an enabled downgrade: from the backup if there is one, or else from any disk or
    /// surviving member.
    pub(crate) fn is_downgrading(&self) -> bool {
        if let Some(backup) = self.backup {
            return backup.is_downgrading;
        }
        self.databases.values().any(|database| database.is_downgrading)
            || self
                .survey
                .live
                .iter()
                .any(|live| live.disturbances.contains_key(&Disturbance::Downgrade))
    }

    /// Returns the survey as it was before a half-done restore created its data.
    pub(crate) fn survey_before_restore(&self) -> Survey {
        let mut survey = self.survey.clone();
        if let Some(restore) = &self.half_done_restore {
            survey.disks.insert(restore.member.clone(), restore.replaced.clone());
        }
        survey
    }

    pub(crate) fn revisions(&self) -> Option<Revisions> {
        Some(Revisions { live: self.revision?, backup: self.backup?.revision })
    }
}

impl BackupFacts {
    /// Refuses an etcd version that is too old for this backup.
    ///
    /// From 3.6 on, a restore keeps the cluster version, and an older etcd panics with `invalid downgrade`. The restore
    /// of 3.4 and 3.5 resets that version.
    pub(crate) fn check_etcd(self, etcd: Option<Version>) -> Result<(), Finding> {
        let Some((etcd, wrote)) = etcd.zip(self.version) else { return Ok(()) };
        if etcd < Version::new(3, 6, 0) || !etcd.is_minor_before(wrote) {
            return Ok(());
        }

        let Version { major, minor, .. } = wrote;
        let wrote = format!("{major}.{minor}");
        Err(Code::BackupVersionTooNew
            .refusal(format!("etcd {etcd} does not start on a backup of etcd {wrote}"))
            .help(HintTask::SetVersion(minor).say(format!(
                "restore it with etcd {wrote}, or take a backup from before the upgrade"
            ))))
    }
}

/// The revisions of the cluster and of the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Revisions {
    pub live: u64,
    pub backup: u64,
}

impl Revisions {
    /// The amount by which a restore raises the revision, in addition to the lost revisions, so that no watcher goes
    /// back in time.
    pub(crate) const BUMP: u64 = 1_000_000_000;

    /// Returns the number of revisions that restoring the backup loses.
    pub(crate) const fn given_up(self) -> u64 {
        self.live.saturating_sub(self.backup)
    }
}
