//! The verdicts of `doctor`: what the measurements mean. Nothing here does I/O.
//!
//! A finding with the severity of an error needs action. A warning is worth knowing: a healthy cluster may have one.
//! Each gives the measured number, the limit with its source, and the next command.

mod disk;
mod elections;
mod links;
mod load;
mod space;

use std::cmp::Reverse;
use std::time::Duration;

use crate::base::amount::latency;
use crate::base::finding::{Finding, Severity};
use crate::evidence::examination::Examination;
use crate::evidence::histogram::Histogram;

pub(crate) use disk::DiskOperation;
pub(crate) use links::heartbeat;
pub(crate) use load::READ_LIMIT;

/// The findings, the worst first. A cause comes before its symptoms.
pub fn diagnose(seen: &Examination) -> Vec<Finding> {
    let mut findings = disk::findings(seen);
    findings.extend(links::slow_links(seen));
    findings.extend(elections::frequent_elections(seen));
    findings.extend(load::findings(seen, findings.iter().any(needs_action)));
    findings.extend(space::findings(seen));
    findings.sort_by_key(|finding| Reverse(finding.severity));
    findings
}

pub(crate) fn needs_action(finding: &Finding) -> bool {
    finding.severity > Severity::Warning
}

/// A finding that needs action if it `is_urgent`, and is only worth knowing otherwise.
fn finding(is_urgent: bool, code: &'static str, message: String) -> Finding {
    if is_urgent { Finding::error(code, message) } else { Finding::warning(code, message) }
}

/// `median 192 ms, p99 255 ms, mean 221 ms, from 23 samples`
fn figures(times: &Histogram) -> String {
    let shown = |time: Option<Duration>| latency(time.unwrap_or_default());
    let (median, p99, mean) = (shown(times.median()), shown(times.p99()), shown(times.mean()));
    match times.count() {
        0 => "no sample".to_owned(),
        1 => format!("{mean}, in one sample"),
        count => format!("median {median}, p99 {p99}, mean {mean}, from {count} samples"),
    }
}

/// `m1`, `m1 and m2`, `m1, m2 and m3`
fn listed(names: impl IntoIterator<Item = impl ToString>) -> String {
    let names: Vec<_> = names.into_iter().map(|name| name.to_string()).collect();
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}
