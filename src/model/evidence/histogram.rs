//! Histograms of durations, from Prometheus metrics or from etcdplan's own measurements.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::amount::in_seconds;

/// The minimum number of samples for a 99th percentile. With fewer, it would only be the longest sample.
const SAMPLES_FOR_P99: u64 = 100;

/// Durations, counted by range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", into = "HistogramSummary")]
pub(crate) struct Histogram {
    #[serde(rename = "sumSeconds", with = "in_seconds")]
    sum: Duration,
    /// The non-empty buckets, in ascending order.
    buckets: Vec<HistogramBucket>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct HistogramBucket {
    #[serde(rename = "fromSeconds", with = "in_seconds")]
    from: Duration,
    #[serde(rename = "toSeconds", with = "in_seconds")]
    to: Duration,
    count: u64,
}

/// The JSON form of a histogram, with its count, median and 99th percentile.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HistogramSummary {
    count: u64,
    median_seconds: Option<f64>,
    p99_seconds: Option<f64>,
    sum_seconds: f64,
    buckets: Vec<HistogramBucket>,
}

impl Histogram {
    /// Builds a histogram from Prometheus buckets, each with its upper bound and cumulative count. The last has no
    /// bound, and its durations count as equal to the previous bound.
    pub(crate) fn from_cumulative(mut bounds: Vec<(Option<Duration>, u64)>, sum: Duration) -> Self {
        bounds.sort_by_key(|(bound, _)| (bound.is_none(), *bound));

        let (mut buckets, mut from, mut below) = (Vec::new(), Duration::ZERO, 0);
        for (bound, up_to) in bounds {
            let to = bound.unwrap_or(from);
            if up_to > below {
                buckets.push(HistogramBucket { from, to, count: up_to - below });
            }
            (from, below) = (to, up_to.max(below));
        }

        Self { sum, buckets }
    }

    pub(crate) fn from_times(mut times: Vec<Duration>) -> Self {
        times.sort();
        let buckets = times.iter().map(|time| HistogramBucket { from: *time, to: *time, count: 1 });
        Self { sum: times.iter().sum(), buckets: buckets.collect() }
    }

    /// Returns the samples that were added since an earlier reading of the same histogram.
    pub(crate) fn since(&self, earlier: &Self) -> Self {
        let added = self.buckets.iter().map(|bucket| {
            let before = earlier.buckets.iter().find(|before| before.from == bucket.from);
            let before = before.map_or(0, |before| before.count);
            HistogramBucket { count: bucket.count.saturating_sub(before), ..*bucket }
        });
        let buckets = added.filter(|bucket| bucket.count > 0).collect();
        Self { sum: self.sum.saturating_sub(earlier.sum), buckets }
    }

    pub(crate) fn count(&self) -> u64 {
        self.count_from(Duration::ZERO)
    }

    /// Counts the durations that are certain to be at least `limit`.
    pub(crate) fn count_from(&self, limit: Duration) -> u64 {
        let above = self.buckets.iter().filter(|bucket| bucket.from >= limit);
        above.fold(0, |count, bucket| count.saturating_add(bucket.count))
    }

    /// Returns the mean. Unlike the percentiles, it is exact whatever the buckets are.
    pub(crate) fn mean(&self) -> Option<Duration> {
        share(self.sum, 1, self.count().into())
    }

    /// Returns a lower bound of the shortest duration.
    pub(crate) fn shortest(&self) -> Option<Duration> {
        self.buckets.first().map(|bucket| bucket.from)
    }

    /// Returns a lower bound of the longest duration.
    pub(crate) fn longest(&self) -> Option<Duration> {
        self.buckets.last().map(|bucket| bucket.from)
    }

    pub(crate) fn median(&self) -> Option<Duration> {
        self.percentile(50)
    }

    pub(crate) fn p99(&self) -> Option<Duration> {
        if self.count() < SAMPLES_FOR_P99 {
            return None;
        }
        self.percentile(99)
    }

    /// Returns the bounds of the bucket that holds the duration with this rank. The shortest has rank 0.
    pub(crate) fn nth(&self, mut rank: u64) -> Option<RangeInclusive<Duration>> {
        for bucket in &self.buckets {
            if rank < bucket.count {
                return Some(bucket.from..=bucket.to);
            }
            rank -= bucket.count;
        }
        None
    }

    /// Estimates a percentile. It interpolates within a bucket as Prometheus's `histogram_quantile` does, so that both
    /// agree.
    fn percentile(&self, percent: u128) -> Option<Duration> {
        // In hundredths, so that no rank is rounded.
        let mut rank = u128::from(self.count()) * percent;
        for HistogramBucket { from, to, count } in &self.buckets {
            let count = u128::from(*count) * 100;
            if rank <= count {
                return from.checked_add(share(to.saturating_sub(*from), rank, count)?);
            }
            rank -= count;
        }
        None
    }
}

/// Returns `span * part / whole`, or `None` on overflow or division by zero.
fn share(span: Duration, part: u128, whole: u128) -> Option<Duration> {
    let nanoseconds = span.as_nanos().checked_mul(part)?.checked_div(whole)?;
    nanoseconds.try_into().ok().map(Duration::from_nanos)
}

impl From<Histogram> for HistogramSummary {
    fn from(histogram: Histogram) -> Self {
        Self {
            count: histogram.count(),
            median_seconds: histogram.median().map(|time| time.as_secs_f64()),
            p99_seconds: histogram.percentile(99).map(|time| time.as_secs_f64()),
            sum_seconds: histogram.sum.as_secs_f64(),
            buckets: histogram.buckets,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    fn histogram([ten, twenty, all]: [u64; 3], sum: u64) -> Histogram {
        let bounds = vec![(None, all), (Some(ms(10)), ten), (Some(ms(20)), twenty)];
        Histogram::from_cumulative(bounds, ms(sum))
    }

    #[test]
    fn percentiles_are_those_of_prometheus() {
        let early = histogram([80, 100, 100], 700);
        assert_eq!(early.median(), Some(Duration::from_micros(6250)));
        assert_eq!(early.p99(), Some(Duration::from_micros(19500)));
        assert_eq!((early.mean(), early.count_from(ms(10))), (Some(ms(7)), 20));

        let added = histogram([80, 100, 102], 2700).since(&early);
        assert_eq!(
            (added.count(), added.median(), added.mean()),
            (2, Some(ms(20)), Some(ms(1000)))
        );
        assert_eq!(added.p99(), None);
        assert_eq!((early.since(&early).median(), early.since(&early).mean()), (None, None));
    }
}
