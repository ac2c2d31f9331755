//! The `policy` section: safety limits and options for plans.
//!
//! `refresh`, `allowOutage` and the other keys that `Policy` has no field for are in `extra_policy.rs`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::amount::{Size, TimeSpan};
use crate::topology::extra_policy;

/// Safety limits and options for plans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = extra_policy::policy_schema)]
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
        }
    }
}
