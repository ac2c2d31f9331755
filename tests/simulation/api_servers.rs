//! Runs beside Kubernetes' API servers. The laws judge them too; these tests are about what spans two commands.

use crate::guards::last_output;

const CLUSTER: &str = "cluster m1 m2 m3 version=3.6 clients=kubernetes";

#[test]
fn a_continued_restart_waits_for_the_api_server_of_the_last_one() {
    let printed =
        last_output(&format!("{CLUSTER}\napply --restart all --until 1\napply --restart all"));
    assert!(printed.contains("waiting for the API server on `10.0.0.2`"), "{printed}");
    assert!(printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn an_api_server_that_was_not_ready_holds_nothing_up() {
    let printed = last_output(&format!("{CLUSTER}\nreboot 3\napply --restart m2"));
    assert!(printed.contains("not waiting for the API server on `10.0.0.3`"), "{printed}");
}

#[test]
fn a_recovery_starts_the_api_servers_wherever_it_was_killed() {
    for flags in ["", "--in-place"] {
        for job in 1..=4 {
            let printed = last_output(&format!(
                "{CLUSTER}\nvanish 2\nvanish 3\nfile m1 version=3.6\nrecover {flags} ! kill after job {job}\napply-saved 0"
            ));
            assert!(printed.contains("started the API server on `10.0.0.1`"), "{printed}");
            assert!(printed.contains("W0576") && printed.ends_with("exit code 0"), "{printed}");
        }
    }
}

#[test]
fn a_recovery_that_only_starts_members_stops_nothing() {
    let printed = last_output(&format!("{CLUSTER}\ncrash 2\ncrash 3\nrecover"));
    assert!(!printed.contains("API server") && printed.ends_with("exit code 0"), "{printed}");
}
