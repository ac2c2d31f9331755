//! Finds the member that each alarm names. An observation has that information only as text.

use std::collections::BTreeSet;

use etcd_client::Client;

use super::Cluster;
use super::timeouts;
use crate::cluster::member::MemberId;
use crate::cluster::observation::{Disturbance, Observation};

/// An active alarm.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Alarm {
    /// `NoSpace` or `Corrupt`.
    pub kind: Disturbance,
    /// `None` if the alarm names no listed member, or if etcd did not say which.
    pub member: Option<MemberId>,
}

impl Cluster {
    /// The alarms that an observation has found.
    pub(crate) async fn alarms(&self, live: &Observation) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        for disturbance in live.disturbances.keys() {
            let kind = match disturbance {
                Disturbance::NoSpace => Disturbance::NoSpace,
                Disturbance::Corrupt | Disturbance::Inconsistent => Disturbance::Corrupt,
                _ => continue,
            };
            let status = self
                .ask_any(timeouts::ANSWER, async |mut client: Client| client.status().await)
                .await;
            let errors = status.iter().flat_map(|status| &status.0.errors);
            let raised = errors.filter(|error| error.contains(&kind.to_string()));
            let named: Vec<_> =
                raised.filter_map(|error| live.member(named_member(error)?)).collect();
            alarms.extend(named.iter().map(|member| Alarm { kind, member: Some(member.id) }));
            alarms.extend(named.is_empty().then_some(Alarm { kind, member: None }));
        }
        alarms
    }

    /// The removed members that still have a CORRUPT alarm.
    pub(crate) async fn removed_corrupt(&self, live: &Observation) -> BTreeSet<MemberId> {
        if !live.disturbances.contains_key(&Disturbance::Corrupt) {
            return BTreeSet::new();
        }
        let status =
            self.ask_any(timeouts::ANSWER, async |mut client: Client| client.status().await).await;
        let errors = status.iter().flat_map(|status| &status.0.errors);
        let named = errors
            .filter(|error| error.contains("CORRUPT"))
            .filter_map(|error| named_member(error));
        named.filter(|id| live.member(*id).is_none()).collect()
    }
}

/// Reads `memberID:10276657743932975437 alarm:NOSPACE`.
pub(super) fn named_member(error: &str) -> Option<MemberId> {
    let mut words = error.split_whitespace();
    words.find_map(|word| word.strip_prefix("memberID:")?.parse().ok()).map(MemberId)
}
