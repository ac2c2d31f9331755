//! The proof that the survivors of a lost cluster receive nothing from any peer.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::cluster::member::MemberId;

/// The peer traffic counters of each survivor, after they had not changed for 5 s.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Silence(pub BTreeMap<MemberId, Received>);

/// How much an etcd process has received from all its peers. While both values stay the same, nothing has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Received {
    /// When the process started, in milliseconds since 1970 by its own clock.
    pub started_at: u64,
    /// The total bytes received from all peers.
    pub bytes: u64,
}
