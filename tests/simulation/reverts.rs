//! What deleting a line from the file does.

use crate::generator::REVERTS;
use crate::guards::last_output;
use crate::{seeds_from_environment, simulate};

#[test]
#[ignore = "exhaustive"]
fn a_different_operator_reverts_in_two_commands() {
    simulate(seeds_from_environment(500..3000).filter(|seed| seed.is_multiple_of(REVERTS)));
}

#[test]
fn a_stale_file_keeps_the_quota_that_the_database_needs() {
    let raised = "cluster m1 m2 m3 version=3.6 quota=1 driver=exec policy=refresh\n\
                  file m1 m2 m3 version=3.6 quota=2\napply";
    let outage =
        "crash 1\ncrash 2\ncrash 3\nfile m1 m2 m3 version=3.6 quota=none\napply --restart all";

    let fits = last_output(&format!("{raised}\n{outage}"));
    assert!(!fits.contains("W0308") && fits.ends_with("exit code 0"), "{fits}");

    let grown = format!("{raised}\ngrow 1\n{outage}");
    let kept = last_output(&grown);
    assert!(kept.contains("W0308") && kept.ends_with("exit code 5"), "{kept}");
    let updated = last_output(&format!("{grown}\nfile m1 m2 m3 version=3.6 quota=2\napply"));
    assert!(!updated.contains("restart m"), "{updated}");
}
