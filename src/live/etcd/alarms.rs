//! Finds the member that each alarm names. An observation has that information only as text.

use std::collections::BTreeSet;

use super::ask_member::get_status;
use super::{Cluster, timeouts};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{Disturbance, Observation};
use crate::model::evidence::alarms::MemberAlarm;

impl Cluster {
    /// The alarms that an observation has found.
    pub(crate) async fn alarms(&self, live: &Observation) -> Vec<MemberAlarm> {
        let mut alarms = Vec::new();
        for disturbance in live.disturbances.keys() {
            let kind = match disturbance {
                Disturbance::NoSpace => Disturbance::NoSpace,
                Disturbance::Corrupt | Disturbance::Inconsistent => Disturbance::Corrupt,
                _ => continue,
            };
            let mut named = self.named_by_alarm(kind).await;
            named.retain(|id| live.member(*id).is_some());
            alarms.extend(named.iter().map(|id| MemberAlarm { kind, member: Some(*id) }));
            alarms.extend(named.is_empty().then_some(MemberAlarm { kind, member: None }));
        }
        alarms
    }

    /// The removed members that still have a CORRUPT alarm.
    pub(crate) async fn removed_corrupt(&self, live: &Observation) -> BTreeSet<MemberId> {
        if !live.disturbances.contains_key(&Disturbance::Corrupt) {
            return BTreeSet::new();
        }
        let named = self.named_by_alarm(Disturbance::Corrupt).await;
        named.into_iter().filter(|id| live.member(*id).is_none()).collect()
    }

    async fn named_by_alarm(&self, kind: Disturbance) -> Vec<MemberId> {
        let Ok(status) = self.ask_any(timeouts::ANSWER, get_status).await else {
            return Vec::new();
        };
        let raised = status.errors.iter().filter(|error| error.contains(&kind.to_string()));
        raised.filter_map(|error| named_member(error)).collect()
    }
}

/// Parses the member id from an alarm such as `memberID:10276657743932975437 alarm:NOSPACE`.
pub(super) fn named_member(error: &str) -> Option<MemberId> {
    let mut words = error.split_whitespace();
    words.find_map(|word| word.strip_prefix("memberID:")?.parse().ok()).map(MemberId)
}
