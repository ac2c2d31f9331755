//! Voters that have a leader, and are too slow to serve a read.
//!
//! Their health is `Leaderless`, because they serve no reads either. Their reason tells them apart.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintSubcommand};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::unhealthy_reason::UnhealthyReason;

impl LiveMember {
    pub(crate) fn is_too_slow(&self) -> bool {
        self.health == Health::Leaderless
            && self.reason.as_ref().is_some_and(UnhealthyReason::is_too_slow)
    }
}

impl Observation {
    /// Returns a finding if a quorum of voters is running, but too few are healthy because some are too slow.
    pub(crate) fn overload(&self) -> Option<Finding> {
        let standing = self.standing();
        let slow: Vec<_> = self.voters().filter(|voter| voter.is_too_slow()).collect();
        let others = self.voters().filter(|it| it.health == Health::Unknown && it.is_heard_of());
        let running =
            Standing { healthy: standing.healthy + slow.len() + others.count(), ..standing };
        if slow.is_empty() || standing.has_quorum() || !running.has_quorum() {
            return None;
        }

        let message = "too few voters serve reads in time, although the cluster has a leader";
        let finding = Code::ClusterOverloaded.not_yet(message).detail(standing);
        Some(match slow.iter().filter_map(|voter| voter.lag).max().filter(|lag| *lag > 0) {
            Some(lag) => finding
                .detail(format!("the longest backlog has {lag} entries that are not applied yet"))
                .help("reduce the load of the clients, and wait until the members have caught up"),
            None => finding.help(
                Hint::new("look for a slow disk or a lack of CPU").run(HintSubcommand::Doctor),
            ),
        })
    }
}
