//! Evidence that tells one etcd process from the next.

use std::collections::BTreeSet;
use std::time::Duration;

/// The ids of the processes that have a member's data open.
pub type ProcessIds = BTreeSet<u32>;

/// Metrics that start at zero in each process, and that no clock step affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessCounters {
    /// The CPU time that the process has used.
    pub cpu_time: Option<Duration>,
    /// How many times the process had served its metrics before this reading.
    pub scrapes: Option<u64>,
}

impl ProcessCounters {
    /// Whether the counters have started again since an earlier, separate reading.
    ///
    /// A new process can overtake the old counters, so `false` proves nothing.
    pub(crate) fn were_reset_since(self, earlier: Self) -> bool {
        // The earlier reading was itself a scrape, so the same process would have counted at least one more.
        self.scrapes.zip(earlier.scrapes).is_some_and(|(now, then)| now <= then)
            || self.cpu_time.zip(earlier.cpu_time).is_some_and(|(now, then)| now < then)
    }
}
