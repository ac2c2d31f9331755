//! How the scripts wait for a systemd unit to stop, with a fake `systemctl`.

use std::fs;
use std::process::{Command, Output};

/// What systemd shows of a unit: its `Job`, `SubState` and `SendSIGKILL`.
type UnitState = [&'static str; 3];

const STOPPED: UnitState = ["", "dead", "yes"];

/// Runs `stop_unit` on a unit that advances by one state with each query. A query past the last state fails.
fn stop_unit(states: &[UnitState], kills_early: &str) -> Output {
    let states: Vec<_> = states.iter().map(|state| state.join(",") + "\n").collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, states.concat()).unwrap();

    let script = concat!(
        include_str!("../../../src/live/drivers/shell/common/systemd.sh"),
        include_str!("../../../src/live/drivers/shell/stop/systemd_unit.sh"),
        r#"
systemctl() {
  [ "$1" = show ] || return 0
  IFS=, read -r job state may_kill || return
  printf 'Job=%s\nSubState=%s\nSendSIGKILL=%s\n' "$job" "$state" "$may_kill"
}
stop_etcd() { echo "signalled etcd"; }
fail() { echo "$1"; exit 1; }
UNIT=etcd.service
stop_unit
echo stopped"#
    );
    Command::new("sh")
        .args(["-euc", script])
        .env("KILLS_EARLY", kills_early)
        .stdin(file.reopen().unwrap())
        .output()
        .unwrap()
}

#[track_caller]
fn assert_prints(states: &[UnitState], expected: &str) {
    let output = stop_unit(states, "yes");
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
}

#[test]
fn etcd_is_signalled_only_after_exec_stop() {
    let (exec_stop, sigterm) = (["7", "stop", "yes"], ["7", "stop-sigterm", "yes"]);
    assert_prints(&[exec_stop, exec_stop, STOPPED], "stopped\n");
    assert_prints(&[exec_stop, sigterm, STOPPED], "signalled etcd\nstopped\n");
}

#[test]
fn a_unit_that_forbids_sigkill_is_left_to_systemd() {
    assert_prints(&[["7", "stop-sigterm", "no"], STOPPED], "stopped\n");
}

#[test]
fn a_member_that_serves_is_left_to_systemd() {
    let output = stop_unit(&[["7", "stop-sigterm", "yes"], STOPPED], "no");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "stopped\n", "{output:?}");
}

#[test]
fn a_start_that_replaces_the_stop_ends_the_wait() {
    assert_prints(
        &[["7", "stop", "yes"], ["8", "start", "yes"]],
        "something else started etcd.service while it was stopping\n",
    );
}
