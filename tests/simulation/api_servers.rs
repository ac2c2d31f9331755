//! Runs beside Kubernetes' API servers. The laws judge them too; these tests are about what spans two commands.

use etcdplan::internal::Exit;

use crate::guards::last_output;
use crate::operator::Life;
use crate::world::SECOND;
use crate::world::api_servers::Pod;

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

/// A pipeline that retries must not break one API server after the other.
#[test]
fn an_api_server_that_stays_unready_stops_the_change_until_a_help_is_followed() {
    let mut life = Life::new(&CLUSTER.parse().unwrap());
    let run = |life: &mut Life, lines: &str| {
        lines.lines().for_each(|line| life.live(&line.parse().unwrap()));
        life.last.clone().unwrap().1
    };
    run(&mut life, "file m1 m2 m3 version=3.6 heartbeat=120\napply --restart all --until 1");
    life.world.host(2).api_server = Some(Pod::RunsSince(100_000 * SECOND));
    for _ in 0..2 {
        let output = run(&mut life, "apply --restart all");
        assert!(output.mentions("`10.0.0.2` is not ready after") && !output.has_acted);
    }
    let undone = run(&mut life.clone(), "file m1 m2 m3 version=3.6\napply --restart m2");
    assert_eq!(undone.exit, Some(Exit::Done));
    life.world.host(2).api_server = None;
    assert_eq!(run(&mut life, "apply --restart all").exit, Some(Exit::Done));
}

#[test]
fn backing_out_of_a_restore_starts_the_api_servers() {
    let printed = last_output(&format!(
        "{CLUSTER}\nbackup\nrecover --backup --allow-outage --until 2\nrecover"
    ));
    for host in 1..=3 {
        assert!(
            printed.contains(&format!("started the API server on `10.0.0.{host}`")),
            "{printed}"
        );
    }
    assert!(!printed.contains("W0576") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn an_api_server_stays_stopped_while_its_member_is_down() {
    let printed = last_output(&format!(
        "{CLUSTER}\nbackup\nrecover --backup --allow-outage --until 2\ndelete-data 1\nrecover"
    ));
    assert!(printed.contains("started the API server on `10.0.0.2`"), "{printed}");
    assert!(printed.contains("`10.0.0.1` is still stopped"), "{printed}");
}
