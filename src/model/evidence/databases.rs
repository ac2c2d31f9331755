//! How full the members' databases are, and how much compacting and defragmenting would free.
//!
//! ```text
//! quota  ├────────────────────────────────────────┤  NOSPACE when the file reaches it
//! size   ├──────────────────────────────────┤        the file; only a defragmentation shrinks it
//! in use ├─────────────────────┤                     keys and their history; a compaction drops the history
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintTask, StockHint};
use crate::base::json;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::etcd_config::SettingName;

/// The percentage of its quota at which a database counts as nearly full.
pub(crate) const NEARLY_FULL: u64 = 80;

/// etcd's default `--max-request-bytes`.
const LARGEST_WRITE: u64 = 1536 << 10;

/// The database status of each member that answered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Databases(pub BTreeMap<MemberId, Database>);

/// A member's database. Its size and its quota are in the member's entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Database {
    /// The newest revision.
    pub revision: u64,
    /// The revision of the last compaction.
    pub compacted: Option<u64>,
    /// How many keys exist.
    pub keys: Option<u64>,
    /// The size of the database file without its free pages.
    pub in_use: Size,
    /// Whether the member sends, receives or applies a snapshot.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub transfers_snapshot: bool,
    /// Whether a client is reading a backup from the member.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub streams_backup: bool,
    /// Whether the member runs with a negative quota, which turns the limit off.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub has_no_quota: bool,
}

/// The minimum free space in a database for which a defragmentation is worth its pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeastFree {
    /// A share of the file.
    Percent(u8),
    /// An absolute size.
    Bytes(Size),
}

impl LeastFree {
    pub(crate) fn is_reached(self, free: Size, Size(file): Size) -> bool {
        match self {
            Self::Percent(percent) => {
                free.0.saturating_mul(100) >= file.saturating_mul(percent.into())
            }
            Self::Bytes(least) => free >= least,
        }
    }
}

impl FromStr for LeastFree {
    type Err = &'static str;

    /// Parses a percentage or a size with a unit. A bare number is refused: `40` is more likely a percentage than 40
    /// bytes.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let least = match text.strip_suffix('%') {
            Some(percent) => {
                percent.trim().parse().ok().filter(|percent| *percent <= 100).map(Self::Percent)
            }
            None if text.ends_with(char::is_alphabetic) => text.parse().ok().map(Self::Bytes),
            None => None,
        };
        least.ok_or("use a percentage from 0% to 100%, such as 40%, or a size such as 500MiB")
    }
}

impl fmt::Display for LeastFree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Percent(percent) => write!(f, "{percent} %"),
            Self::Bytes(size) => size.fmt(f),
        }
    }
}

impl Databases {
    pub(crate) fn get(&self, member: &LiveMember) -> Option<Database> {
        self.0.get(&member.id).copied()
    }

    /// Returns the size of a member's file, and of its free pages.
    pub(crate) fn size_and_free(&self, member: &LiveMember) -> Option<(Size, Size)> {
        let (size, in_use) = (member.db_size?, self.get(member)?.in_use);
        Some((size, Size(size.0.saturating_sub(in_use.0))))
    }

    /// Whether a defragmentation would free next to nothing. Writes leave a few free pages at all times.
    pub(crate) fn has_nothing_to_free(&self, member: &LiveMember) -> bool {
        self.size_and_free(member)
            .is_some_and(|(Size(size), Size(free))| free <= (size / 20).max(256 << 10))
    }
}

impl Database {
    /// Whether there is no history left to drop.
    pub(crate) fn is_compacted(self) -> bool {
        self.compacted >= Some(self.revision)
    }
}

impl LiveMember {
    /// Returns the size of the member's database as a percentage of its quota.
    pub(crate) fn percent_of_quota(&self) -> Option<u64> {
        self.db_size?.0.saturating_mul(100).checked_div(self.quota?.0)
    }

    pub(crate) fn is_nearly_full(&self) -> bool {
        self.percent_of_quota() >= Some(NEARLY_FULL)
    }

    /// Describes the database size and quota: `m1 is at 1.9 GiB, with a quota of 2.0 GiB`.
    pub(crate) fn fullness(&self) -> Option<String> {
        let size = self.db_size?;
        Some(match self.quota {
            Some(quota) => format!("{self} is at {size}, with a quota of {quota}"),
            None => format!("{self} is at {size}, and does not report its quota"),
        })
    }
}

/// Whether a database of this size leaves room for writes. etcd raises the alarm for the write that would not fit, so
/// a full database may be a little smaller than its quota.
pub(crate) fn leaves_room(Size(size): Size, Size(quota): Size) -> bool {
    size < quota - LARGEST_WRITE.min(quota / 10)
}

/// Warns that the NOSPACE alarm may return, because little space was freed. Covers only members that report no quota:
/// the largest database size in `before` stands in for it.
pub(crate) fn may_be_full(before: &Observation, live: &Observation) -> Option<Finding> {
    if live.disturbances.contains_key(&Disturbance::NoSpace) {
        return None;
    }

    let was_full = before.db_size()?;
    let is_doubtful = |member: &&LiveMember| {
        member.quota.is_none() && member.db_size.is_some_and(|size| !leaves_room(size, was_full))
    };
    let doubtful = || live.members.iter().filter(is_doubtful);
    let size = doubtful().filter_map(|member| member.db_size).max()?;

    let finding = Code::AlarmMayReturn
        .warning("little space was freed, so the alarm may return")
        .details(doubtful().filter_map(LiveMember::fullness));
    Some(with_more_room(finding, size))
}

/// Warns of databases that will soon block all writes.
pub(crate) fn nearly_full(live: &Observation) -> Option<Finding> {
    let full = || live.members.iter().filter(|member| member.is_nearly_full());
    let percent = full().filter_map(LiveMember::percent_of_quota).max()?;
    let finding = Code::DatabaseNearlyFull
        .warning(format!("the database is at {percent} % of its quota"))
        .details(full().filter_map(LiveMember::fullness))
        .help(StockHint::FreeSpace);

    // If the NOSPACE alarm is active, it already reports the problem.
    (!live.disturbances.contains_key(&Disturbance::NoSpace)).then_some(finding)
}

/// Adds the remedies for a database whose keys and leases fill its quota.
pub(crate) fn with_more_room(finding: Finding, Size(size): Size) -> Finding {
    let quota = size.saturating_add(size / 2).checked_next_power_of_two().unwrap_or(u64::MAX);
    finding
        .help(
            HintTask::SetQuota(quota)
                .say(format!(
                    "write `ETCD_QUOTA_BACKEND_BYTES: \"{quota}\"` into `host.env`, apply that \
                     with `--restart all`, then run `--free-space` again"
                ))
                .asks(HintTask::Run(HintFlag::RESTART_ALL.into())),
        )
        .help(
            Hint::new(
                "or delete keys or revoke leases, which etcd still allows, then run `--free-space` \
                 again",
            )
            .changes_flags(),
        )
}

/// The setting that limits the size of the database.
pub(crate) const QUOTA: &str = "ETCD_QUOTA_BACKEND_BYTES";

pub(crate) const DEFAULT_QUOTA: Size = Size(2 << 30);

/// Returns the quota that this value of [`QUOTA`] gives. Returns `None` if etcd rejects the value, or if it is
/// negative, which means no limit.
pub(crate) fn quota_setting(value: Option<&String>) -> Option<Size> {
    match value
        .filter(|bytes| !bytes.is_empty())
        .map_or(Some(0), |bytes| SettingName::number(bytes))?
    {
        0 => Some(DEFAULT_QUOTA),
        bytes => Some(Size(bytes)),
    }
}
