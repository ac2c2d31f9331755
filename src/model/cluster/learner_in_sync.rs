//! When a learner is close enough to the leader to be promoted. Both etcd and the topology file must agree.

use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::LiveMember;

/// Whether etcd would promote a learner that is `lag` entries behind a leader with `entries` entries. See
/// `readyPercentThreshold` in etcd's `server.go`.
pub(crate) const fn etcd_would_promote(lag: u64, entries: u64) -> bool {
    lag <= entries / 10
}

/// Returns the member's health, counting a healthy learner as `Behind` if its lag exceeds `policy.maxLearnerLag`.
pub(super) fn health_within(max_lag: u64, member: &LiveMember) -> Health {
    let is_behind = member.role == Role::Learner && member.lag.is_some_and(|lag| lag > max_lag);
    if is_behind && member.health == Health::Healthy { Health::Behind } else { member.health }
}
