//! The `policy` section: safety limits and options for plans.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::amount::{Size, TimeSpan};

/// Safety limits and options for plans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Policy {
    /// How many voter failures the cluster must tolerate at every moment.
    pub min_can_lose: MinCanLose,
    /// Above this database size, a plan suggests `data: copy` when it replaces a running member that has `data: auto`.
    pub copy_data_above: Size,
    /// How many raft entries a learner may lag when it is promoted.
    pub max_learner_lag: u64,
    /// The directory in which a backup is saved before the first step; default: no backup.
    pub backup_dir: Option<String>,
    /// Clear the data directory of a removed member.
    pub wipe_removed: bool,
    /// Allow an even number of voters as the desired end state.
    pub allow_even_voters: bool,
    /// Whether voters must be spread over zones.
    pub zone_spread: ZoneSpread,
    /// How long one step may wait for the cluster, a hook or a reboot.
    pub step_timeout: TimeSpan,
    /// Whether a plan begins with a backup; default: if `backupDir` is set.
    pub backup: Option<BackupPolicy>,
    /// What happens to a learner that does not join in time.
    pub on_failed_join: OnFailedJoin,
    /// Allow restarts that stop all writes, if both the cluster and the file have fewer than three voters.
    pub allow_outage: bool,
    /// Allow a member to start with weaker TLS than it or its peers have.
    #[serde(rename = "allowWeakerTLS")]
    pub allow_weaker_tls: bool,
    /// Allow a plan to revert a setting that an earlier apply wrote and this file lacks. `adopt` writes `false` if it
    /// cannot copy every such setting.
    pub allow_reverts: bool,
    /// How long the first member to get a change must stay healthy before the next one gets it; default: `10s`.
    pub min_healthy_time: Option<TimeSpan>,
    /// Read the hosts for every plan, and restart each member whose settings differ from the file. Needs the `ssh`
    /// driver, and is its default.
    pub refresh: Option<bool>,
    /// Not needed: plans always compare the settings.
    pub sync_settings: Option<bool>,
}

/// Whether a plan begins with a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BackupPolicy {
    /// No plan takes a backup, and only `etcdplan backup` uses `backupDir`.
    None,
    /// Each plan saves a backup in `backupDir` before its first step.
    BeforeApply,
}

/// What happens to a learner that does not join in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum OnFailedJoin {
    /// It stays in the cluster, and the next apply continues with it.
    #[default]
    Keep,
    /// It is stopped and removed.
    Remove,
}

/// How many voter failures the cluster must tolerate at every moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", expecting = "expected `auto` or a number")]
pub enum MinCanLose {
    /// Tolerate as many voter failures as the safest order of steps allows.
    Auto,
    /// Tolerate at least this many voter failures.
    #[serde(untagged)]
    Floor(u32),
}

/// Whether voters must be spread over zones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ZoneSpread {
    /// Zones are not checked.
    Off,
    /// Warn if the voters are in two or more zones, and losing one zone would lose quorum.
    #[default]
    Warn,
    /// Fail if losing one zone would lose quorum, or if a voter has no zone.
    Require,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            min_can_lose: MinCanLose::Auto,
            copy_data_above: Size(50 << 20),
            max_learner_lag: 1000,
            backup_dir: None,
            wipe_removed: false,
            allow_even_voters: false,
            zone_spread: ZoneSpread::Warn,
            step_timeout: TimeSpan::minutes::<10>(),
            backup: None,
            on_failed_join: OnFailedJoin::Keep,
            allow_outage: false,
            allow_weaker_tls: false,
            allow_reverts: true,
            min_healthy_time: None,
            refresh: None,
            sync_settings: None,
        }
    }
}

impl Policy {
    /// Returns the directory of the backup that plans begin with, if they do.
    pub fn backup_before_apply(&self) -> Option<&str> {
        self.backup_dir.as_deref().filter(|_| self.backup != Some(BackupPolicy::None))
    }
}
