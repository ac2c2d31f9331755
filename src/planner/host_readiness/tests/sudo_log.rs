//! Data and secrets that would pass through sudo's I/O log.

use super::fixture::{Bed, codes};
use crate::planner::host_readiness::tests::moves;

/// The codes of the findings about the log, if the host with this number has one.
fn with_log_on(number: usize, mut bed: Bed) -> String {
    bed.host(number).has_io_log = true;
    let mut findings = bed.review().findings;
    findings.retain(|finding| finding.code.ends_with("0553"));
    codes(&findings)
}

fn with_secret(mut bed: Bed) -> Bed {
    bed.ask_for("OTEL_TOKEN", "hunter2");
    bed
}

fn with_dead_m3(mut bed: Bed) -> Bed {
    bed.kill(3);
    bed
}

#[test]
fn a_move_is_refused_if_either_host_logs() {
    let of_host = |number| with_log_on(number, moves::bed());
    assert_eq!([2, 3, 4].map(of_host), ["", "E0553", "E0553"]);
}

#[test]
fn a_move_goes_on_once_its_member_is_stopped() {
    let mut bed = moves::bed();
    bed.host(3).process = None;
    assert_eq!(with_log_on(4, bed), "W0553");
}

#[test]
fn a_new_secret_is_refused() {
    assert_eq!(with_log_on(3, with_secret(Bed::restart())), "E0553");
    assert_eq!(with_log_on(4, with_secret(Bed::replacement())), "E0553");

    let mut bed = Bed::restart();
    bed.ask_for("ETCD_LOG_LEVEL", "warn");
    assert_eq!(with_log_on(3, bed), "");
}

#[test]
fn a_secret_does_not_block_a_repair() {
    assert_eq!(with_log_on(3, with_dead_m3(with_secret(Bed::restart()))), "W0553");
    assert_eq!(with_log_on(4, with_dead_m3(with_secret(Bed::replacement()))), "W0553");
}
