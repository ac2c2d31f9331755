//! The order in which the findings of a plan are shown.

use std::cmp::Reverse;

use crate::base::finding::code::Stake;
use crate::base::finding::{Code, Finding, Severity};

/// Returns a finding's sort key: a lost quorum first, then by severity, and warnings by their stake.
///
/// No other hint works without a quorum. Refusals keep their order, in which a cause comes before its consequences.
pub(super) fn rank(finding: &Finding) -> (Reverse<bool>, Reverse<Severity>, Option<Stake>) {
    (
        Reverse(finding.is_any_of(Code::NO_QUORUM)),
        Reverse(finding.severity),
        (finding.severity == Severity::Warning).then(|| Stake::of(&finding.code)),
    )
}

pub(crate) fn concerns_data_or_tls(warning: &Finding) -> bool {
    Stake::of(&warning.code) <= Stake::Data
}
