//! How long etcd may take for each kind of request.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::url::Url;

/// How long a host may take to accept a connection. That needs one round trip and no work of etcd, so a host that
/// is switched off costs no more than this.
pub(crate) const CONNECT: Duration = Duration::from_secs(1);

/// How long a member may take to answer. A first request needs three round trips with TLS, and a busy member may
/// stand still for a second.
pub(super) const ANSWER: Duration = Duration::from_secs(3);

/// How long a member that is known to be slow may take, besides the round trips. This is etcd's default election
/// timeout, after which the member's peers give up on it too.
const ANSWER_AGAIN: Duration = Duration::from_secs(1);

/// How long one member may take for a small request, such as reading or writing a key, or renewing a lease.
pub(super) const KEY: Duration = Duration::from_secs(3);

/// The login timeout. A login takes 60 ms, longer during an election, and never succeeds without a quorum.
pub(super) const LOGIN: Duration = Duration::from_secs(3);

/// The login timeout for a member that has a leader, but may be short of CPU.
pub(super) const SLOW_LOGIN: Duration = Duration::from_secs(15);

/// The timeout of a membership, alarm or downgrade call.
///
/// etcd sets none for a membership call, which would wait forever without a quorum. A successful call takes
/// milliseconds, and five seconds is longer than an election.
pub(super) const CHANGE: Duration = Duration::from_secs(5);

/// The number of consecutive late observations after which a member gets the full [`ANSWER`] timeout once more, because
/// it may only be far away.
const NEW_CHANCE: u32 = 8;

/// How long an observation waits for each endpoint. A hung member gets the full [`ANSWER`] timeout only now and then,
/// or it would hold up every observation of a run.
#[derive(Debug, Default)]
pub(super) struct AdaptiveTimeouts {
    /// The shortest response time of each endpoint, which is at least one round trip.
    quickest: BTreeMap<Url, Duration>,
    /// For how many observations in a row each endpoint has let a request time out.
    late: BTreeMap<Url, u32>,
}

impl AdaptiveTimeouts {
    pub(super) fn limit(&self, endpoint: &Url) -> Duration {
        let is_late =
            self.late.get(endpoint).is_some_and(|count| !count.is_multiple_of(NEW_CHANCE));
        if is_late { self.short_limit() } else { ANSWER }
    }

    /// Returns the shorter timeout for a process that is likely to hang.
    pub(super) fn short_limit(&self) -> Duration {
        ANSWER.min(ANSWER_AGAIN + self.new_connection())
    }

    /// Estimates the time to open a connection: three round trips to the farthest member.
    pub(super) fn new_connection(&self) -> Duration {
        3 * self.quickest.values().max().copied().unwrap_or_default()
    }

    /// Records the endpoints that were late in an observation.
    pub(super) fn record_late<'a>(&mut self, endpoints: impl Iterator<Item = &'a Url>) {
        let count = |url: &Url| self.late.get(url).map_or(1, |count| count.wrapping_add(1));
        self.late = endpoints.map(|url| (url.clone(), count(url))).collect();
    }

    pub(super) fn record_answer(&mut self, endpoint: &Url, took: Duration) {
        let quickest = self.quickest.entry(endpoint.clone()).or_insert(took);
        *quickest = took.min(*quickest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_member_gets_a_second_and_its_round_trips() {
        let [late, other] = ["http://a:2379", "http://b:2379"].map(Url::observed);
        let mut patience = AdaptiveTimeouts::default();
        patience.record_late([&late].into_iter());
        assert_eq!((patience.limit(&late), patience.limit(&other)), (ANSWER_AGAIN, ANSWER));
        patience.record_answer(&other, Duration::from_millis(1200));
        assert_eq!(patience.limit(&late), ANSWER);
        patience.record_answer(&other, Duration::from_millis(400));
        assert_eq!(patience.limit(&late), Duration::from_millis(2200));
        (1..NEW_CHANCE).for_each(|_| patience.record_late([&late].into_iter()));
        assert_eq!(patience.limit(&late), ANSWER);
    }
}
