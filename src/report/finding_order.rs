//! The order in which the findings of a plan are shown.

use std::cmp::Reverse;

use crate::base::finding::{Finding, Severity, code};

/// What a warning puts at stake, the worst first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stake {
    Security,
    Data,
    Outage,
    FaultTolerance,
    Other,
}

/// A lost quorum comes first, because no other help works without one. Refusals keep their order, in which a cause comes
/// before its consequences.
pub(super) fn rank(finding: &Finding) -> (Reverse<bool>, Reverse<Severity>, Option<Stake>) {
    (
        Reverse(code::NO_QUORUM.contains(&&*finding.code)),
        Reverse(finding.severity),
        (finding.severity == Severity::Warning).then(|| stake(&finding.code)),
    )
}

fn stake(code: &str) -> Stake {
    match code {
        code::LESS_TLS => Stake::Security,
        // Writes are discarded, the wrong data may be used or wiped, or a second cluster may form.
        "W0338" | "W0346" | "W0348" | "W0480" | "W0481" | "W0482" | "W0486" | "W0488" | "W0489"
        | "W0490" | "W0491" | "W0513" | "W0544" => Stake::Data,
        // Writes stop, in this cluster or in another one.
        "W0302" | "W0361" | "W0383" | "W0492" | "W0561" | "W0571" | "W0574" => Stake::Outage,
        // An alarm or a lost quorum that does not block this plan.
        _ if code.starts_with("E03") => Stake::Outage,
        // A voter is missing, or may not come back.
        "W0301" | "W0303" | "W0305" | "W0329" | "W0362" | "W0425" | "W0520" | "W0563" => {
            Stake::FaultTolerance
        }
        _ => Stake::Other,
    }
}
