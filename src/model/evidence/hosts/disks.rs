//! The file systems that steps write to, now and after the next boot.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::base::help::{Hint, HintTask};
use crate::base::json::is_default;

/// The file system that a path is on, or would be made on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FileSystem {
    pub mount_point: String,
    /// The device number. Paths on the same device share their free space.
    pub device: u64,
    /// The free space for any user, or 0 if no inode is left. Absent if the file system has no size.
    #[serde(rename = "freeKiB")]
    pub free_kib: Option<u64>,
    /// The total size of the file system. Absent in earlier recordings.
    #[serde(rename = "sizeKiB", default, skip_serializing_if = "Option::is_none")]
    pub size_kib: Option<u64>,
    /// The additional free space that is reserved for root.
    #[serde(rename = "reservedKiB")]
    pub reserved_kib: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub lacks_inodes: bool,
    /// Whether the file system is read-only, even for root.
    pub is_read_only: bool,
}

/// A line of `/etc/fstab` or a mount unit, for the data, the WAL or a folder above them.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedMount {
    pub point: String,
    pub file: String,
    /// The disk to mount, as `file` names it.
    pub source: String,
    /// Whether anything is currently mounted at the mount point.
    pub is_mounted: bool,
    pub at_boot: MountAtBoot,
}

impl ListedMount {
    /// Whether the disk is on the host, and only has to be mounted.
    pub(crate) fn awaits_mount(&self) -> bool {
        !self.is_mounted && self.at_boot != MountAtBoot::Missing
    }

    pub(crate) fn hint_to_mount(&self) -> Hint {
        HintTask::Mount
            .say("mount it")
            .run_on_host(format!("sudo mount {}", shell_words::quote(&self.point)))
    }

    /// Adds this mount to a finding about missing data, as its likely cause and its remedy.
    pub(crate) fn explain(&self, finding: Finding, host: &str) -> Finding {
        let Self { point, file, source, .. } = self;
        finding
            .detail(format!("`{file}` has `{source}` for `{point}`, which is not mounted"))
            .help(self.hint_to_mount().at(format!("`{host}`")))
            .help(HintTask::Repeat.say("run this again").next())
    }
}

/// What the next boot does with a listed mount.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, strum::EnumString,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
#[schemars(rename = "AtBoot")]
pub enum MountAtBoot {
    /// The next boot mounts the disk, as far as the host shows.
    Mounts,
    /// The next boot mounts another disk than the one that is there now.
    Other,
    /// The disk to mount does not exist on the host.
    Missing,
    /// The next boot skips the mount: its line in `/etc/fstab` has `noauto`, or its mount unit is not enabled.
    Manual,
    /// The mount expects a different file system type than the one that is mounted now.
    WrongType,
    /// The mount has the `ro` option.
    ReadOnly,
}
