//! Measures and reports the progress of a data copy.

use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::base::amount::{Size, TimeSpan};
use crate::live::drivers::ssh::transfer::OnProgress;

/// How often progress is reported.
const INTERVAL: Duration = Duration::from_millis(100);

/// The progress of a copy of a member's data. Displays as `sending 512.0 MiB of 1.0 GiB, 128.0 MiB/s, 4s left`.
#[derive(Clone, Copy, Debug, Default)]
pub struct CopyProgress {
    stage: CopyStage,
    done: u64,
    total: u64,
    elapsed: Duration,
}

#[derive(Clone, Copy, Debug, Default, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(super) enum CopyStage {
    #[default]
    Comparing,
    Sending,
    Verifying,
}

/// Tracks and reports the progress of a data copy. Work on both hosts can update it concurrently.
pub(super) struct CopyMeter<'a>(Mutex<CopyMeterState<'a>>);

struct CopyMeterState<'a> {
    progress: CopyProgress,
    began: Instant,
    report: &'a mut OnProgress<'a>,
}

impl CopyProgress {
    /// Returns how many segments are filled in a progress bar of `parts` segments.
    pub fn parts_done(&self, parts: u8) -> u8 {
        let full = (self.done * u64::from(parts)).checked_div(self.total);
        full.and_then(|full| full.try_into().ok()).unwrap_or(parts)
    }
}

impl fmt::Display for CopyProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { stage, done, total, elapsed } = *self;
        write!(f, "{stage} {} of {}", Size(done), Size(total))?;

        let rate = (u128::from(done) * 1000).checked_div(elapsed.as_millis());
        let Some(rate @ 1..) = rate.and_then(|rate| u64::try_from(rate).ok()) else {
            return Ok(());
        };
        let left = TimeSpan(Duration::from_secs((total - done).div_ceil(rate)));
        write!(f, ", {}/s, {left} left", Size(rate))
    }
}

impl<'a> CopyMeter<'a> {
    pub(super) fn new(report: &'a mut OnProgress<'_>) -> Self {
        Self(Mutex::new(CopyMeterState {
            progress: CopyProgress::default(),
            began: Instant::now(),
            report,
        }))
    }

    pub(super) fn begin(&self, stage: CopyStage, total: u64) {
        let mut count = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        count.progress = CopyProgress { stage, total, ..CopyProgress::default() };
        count.began = Instant::now();
    }

    pub(super) fn add(&self, bytes: u64) {
        let mut count = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let CopyMeterState { progress, began, report } = &mut *count;
        progress.done = progress.total.min(progress.done + bytes);
        if progress.done > 0 && began.elapsed() >= progress.elapsed + INTERVAL {
            progress.elapsed = began.elapsed();
            report(progress);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_has_bytes_rate_and_time_left() {
        let (stage, elapsed) = (CopyStage::Sending, Duration::from_secs(2));
        let progress = CopyProgress { stage, done: 256 << 20, total: 1 << 30, elapsed };
        assert_eq!(progress.to_string(), "sending 256.0 MiB of 1.0 GiB, 128.0 MiB/s, 6s left");
        assert_eq!(progress.parts_done(20), 5);
        assert_eq!(CopyProgress::default().to_string(), "comparing 0 B of 0 B");
    }
}
