//! The hosts' clocks. They judge the certificates, so they also date them.

use crate::base::amount::seconds;
use crate::model::cluster::observation::Observation;

/// The range of the hosts' clocks, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clocks {
    /// The clock that is furthest behind. A certificate must have begun by then.
    pub earliest: i64,
    /// The median, which one wrong clock does not move. A lifetime counts from here.
    pub median: i64,
    /// The clock that is furthest ahead.
    pub latest: i64,
}

impl Clocks {
    /// Returns `None` without any time.
    pub(super) fn of(mut times: Vec<i64>) -> Option<Self> {
        times.sort_unstable();
        let median = *times.get(times.len() / 2)?;
        Some(Self { earliest: *times.first()?, median, latest: *times.last()? })
    }

    /// The operator's clock, for want of any other.
    pub(crate) fn of_observation(live: &Observation) -> Option<Self> {
        seconds(&live.observed_at).map(Self::at)
    }

    /// Clocks that all show this time.
    pub(crate) const fn at(time: i64) -> Self {
        Self { earliest: time, median: time, latest: time }
    }
}
