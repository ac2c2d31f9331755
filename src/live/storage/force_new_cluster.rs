//! Makes a stopped member the only member of its cluster, on its own data directory.
//!
//! This is `salvage` without the copy. It needs no extra disk space, and keeps the ids and the v2 store. Every
//! stage only appends to the log, so the whole procedure can be repeated after an interruption.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::Path;

use rustix::fs::{FlockOperation, flock};

use super::member_list::ConfChange;
use super::salvage::{WalReplay, stopped};
use super::wal::Wal;
use super::{SnapAndWalDirs, entries, unreadable};
use crate::base::finding::{Code, Finding};
use crate::model::cluster::member::Role;
use crate::model::cluster::survey::{Disk, ListedMember};
use crate::model::evidence::v2::Inspection;

impl WalReplay<'_> {
    /// Removes all other members from the data directory, and returns its inspection from before that change.
    pub(crate) async fn in_place(&self) -> Result<Inspection, Finding> {
        let (directories, before) = stopped(self.data_dir, self.wal_dir)?;
        let place = self.data_dir.display();
        let refusal = |reason: &str| {
            Code::CannotRecoverInPlace
                .refusal(format!("`{place}` cannot be recovered in place: {reason}"))
        };
        if let Some(version) = before.database.unknown_version() {
            return Err(refusal(&version.describe_as_unknown()));
        }
        let own = before.disk.survivor().map_err(refusal)?;

        let unwritten =
            |error| Code::CannotWriteFile.error(format!("cannot write `{place}`: {error}"));
        let owner = fs::metadata(&directories.wal).map_err(unreadable(&directories.wal))?;

        directories.commit_log(&before.disk).map_err(unwritten)?;
        let applied = self.apply_log(own).await;
        directories.give_to(&owner).map_err(unwritten)?;
        applied?;

        let (_, after) = stopped(self.data_dir, self.wal_dir)?;
        if let Some(other) = after.disk.list_after_log().iter().find(|member| member.id != own.id) {
            let message = format!("etcd did not remove member {} from `{place}`", other.id);
            return Err(Code::WalReplayFailed.error(message));
        }
        Ok(before)
    }
}

impl SnapAndWalDirs {
    /// Marks the whole log as committed, promotes this member if it is a learner, and removes all other learners.
    ///
    /// `--force-new-cluster` cannot do that: it never promotes its own member, and in some versions overlooks the
    /// learners of a snapshot.
    fn commit_log(&self, disk: &Disk) -> io::Result<()> {
        // If a supervisor starts etcd meanwhile, that etcd waits for this lock before it writes to the log.
        let database = self.snapshots.join("db");
        let database = File::options().create(true).append(true).open(database)?;
        flock(&database, FlockOperation::NonBlockingLockExclusive)?;

        let learners = disk.list_after_log().iter().filter(|member| member.role == Role::Learner);
        let changes = learners.map(|ListedMember { id, .. }| {
            if *id == disk.member { ConfChange::promotion(*id) } else { ConfChange::removal(*id) }
        });
        Wal::commit_in_place(&self.wal, changes)
    }

    /// Gives all files to `owner`, because etcd's user must be able to open those that were created as root.
    fn give_to(&self, owner: &Metadata) -> io::Result<()> {
        let give = |file: &Path| {
            let is_theirs = file.symlink_metadata()?.uid() == owner.uid();
            if is_theirs { Ok(()) } else { lchown(file, Some(owner.uid()), Some(owner.gid())) }
        };
        entries(&self.snapshots)?.iter().chain(&entries(&self.wal)?).try_for_each(|file| give(file))
    }
}
