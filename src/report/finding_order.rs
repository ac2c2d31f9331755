//! The order in which the findings of a plan are shown.

use std::cmp::Reverse;

use crate::base::finding::{Finding, Severity, code};

/// What a warning puts at stake, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stake {
    Security,
    Data,
    Outage,
    FaultTolerance,
    Other,
}

/// The stake of every warning code in `base/errors.md`. A test fails if a new code is missing.
const STAKES: [(Stake, &str); 5] = [
    (Stake::Security, "W0307 W0347"),
    // Writes are discarded, the wrong data may be used or wiped, or a second cluster may form.
    (
        Stake::Data,
        "W0338 W0340 W0346 W0348 W0480 W0481 W0482 W0486 W0488 W0489 W0490 W0491 W0498 W0513 W0544 W0735 W0790",
    ),
    // Writes stop, in this cluster or in another one.
    (Stake::Outage, "W0143 W0302 W0361 W0383 W0492 W0561 W0571 W0574 W0743 W0792"),
    // A voter is missing, or may not come back.
    (Stake::FaultTolerance, "W0301 W0303 W0305 W0306 W0329 W0362 W0425 W0520 W0563 W0744"),
    (
        Stake::Other,
        "W0001 W0141 W0142 W0144 W0201 W0202 W0203 W0204 W0205 W0206 W0207 W0304 W0308 W0311 W0312 W0339 W0344 W0345
         W0360 W0363 W0364 W0370 W0371 W0372 W0380 W0381 W0382 W0384 W0385 W0388 W0390 W0410 W0411
         W0412 W0420 W0421 W0422 W0423 W0424 W0426 W0427 W0428 W0430 W0441 W0470 W0477 W0478 W0479 W0483
         W0484 W0485 W0487 W0493 W0494 W0495 W0496 W0497 W0510 W0511 W0512 W0514 W0515 W0516 W0517
         W0518 W0519 W0521 W0526 W0527 W0528 W0529 W0542 W0550 W0551 W0552 W0553 W0554 W0555 W0556 W0560 W0562
         W0570 W0572 W0573 W0575 W0576 W0580 W0581 W0582 W0583 W0590 W0601 W0602 W0603 W0710 W0711
         W0712 W0713 W0714 W0715 W0716 W0717 W0718 W0719 W0720 W0721 W0722 W0723 W0724 W0725 W0726
         W0730 W0731 W0732 W0733 W0734 W0736 W0740 W0741 W0742 W0791",
    ),
];

/// Returns a finding's sort key: a lost quorum first, then by severity, and warnings by their stake.
///
/// No other hint works without a quorum. Refusals keep their order, in which a cause comes before its consequences.
pub(super) fn rank(finding: &Finding) -> (Reverse<bool>, Reverse<Severity>, Option<Stake>) {
    (
        Reverse(code::NO_QUORUM.contains(&&*finding.code)),
        Reverse(finding.severity),
        (finding.severity == Severity::Warning).then(|| stake(&finding.code)),
    )
}

pub(crate) fn concerns_data_or_tls(warning: &Finding) -> bool {
    stake(&warning.code) <= Stake::Data
}

fn stake(code: &str) -> Stake {
    let listed = STAKES.iter().find(|(_, codes)| codes.split_whitespace().any(|it| it == code));
    match listed {
        Some((stake, _)) => *stake,
        // A safety rule's refusal that does not block this plan: an alarm, or a lost quorum.
        None if !code::is_warning(code) => Stake::Outage,
        None => Stake::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_warning_has_one_stake() {
        let sections = include_str!("../base/errors.md").lines();
        let codes = sections.filter_map(|line| line.strip_prefix("## ")?.split(' ').next());
        let mut listed: Vec<_> =
            STAKES.iter().flat_map(|(_, all)| all.split_whitespace()).collect();
        listed.sort_unstable();
        assert_eq!(listed, codes.filter(|code| code.starts_with('W')).collect::<Vec<_>>());
    }
}
