//! A start tells the new process from the old one, and leaves the new one running.

use crate::bed::{self, wait_for, write};
use crate::cluster::{make_leader, process, quota, voters};
use crate::layouts::{Layout, RAISED_QUOTA};
use crate::operator::{self, MIN_HEALTHY_TIME, Run, TOPOLOGY, apply};

/// The script of a killed run still waits for the host's lock when the next run sends its own.
pub(crate) fn two_scripts_start_a_member_once(_: &Layout) {
    operator::adopt();
    let await_locks = |count: usize| {
        let locks = || bed::run(4, "pgrep -x flock || true").lines().count();
        wait_for("the host's lock", || (locks() == count).then_some(()));
    };
    bed::run(4, "mkdir -p /var/lib/etcd; systemd-run --unit holder flock /var/lib/etcd sleep 3600");
    await_locks(1);
    operator::replace(3, 4);
    let line = format!("apply -f {TOPOLOGY} --yes --lock none");
    let mut first = Run::start(&line);
    await_locks(2);
    first.kill();
    let second = Run::start(&line);
    await_locks(3);
    bed::run(4, "systemctl stop holder");
    second.finish().expect(0);
    assert_eq!(voters(4), [1, 2, 4]);
    assert_eq!(bed::run(4, "journalctl -q -u etcd").matches("Starting etcd").count(), 1);
}

/// Meanwhile the host shows the old process, with the old settings.
pub(crate) fn a_slow_stop_is_waited_for(_: &Layout) {
    operator::adopt();
    write(2, "/etc/systemd/system/etcd.service.d/slow.conf", "[Service]\nExecStop=/bin/sleep 60\n");
    operator::edit_member(2, |member| {
        member["host"]["env"]["ETCD_QUOTA_BACKEND_BYTES"] = RAISED_QUOTA.to_string().into();
    });
    apply("", 0);
    assert_eq!(quota(2), RAISED_QUOTA);
}

/// In each case, the restarted member looks healthy at first.
pub(crate) fn a_rolling_restart_stops_in_time(_: &Layout) {
    operator::adopt();
    make_leader(3, &[1, 2, 3]);
    let others = [2, 3].map(process);
    let add_to_unit = |line: &str| {
        write(1, "/etc/systemd/system/etcd.service.d/trial.conf", &format!("[Service]\n{line}\n"));
    };

    operator::edit(|file| file["policy"]["minHealthyTime"] = "1m".into());
    add_to_unit("Restart=no\nRuntimeMaxSec=2");
    apply("--restart all --step-timeout 10s", 5).mentions(&["h1"]);
    assert_eq!([2, 3].map(process), others);
    operator::edit(|file| file["policy"]["minHealthyTime"] = MIN_HEALTHY_TIME.into());
    add_to_unit("");
    bed::run(1, "systemctl daemon-reload; systemctl restart etcd");

    // The next host loses a file after it was read ahead.
    add_to_unit(
        "ExecStartPost=+/bin/sh -c 'touch /run/held; while [ -e /run/held ]; do sleep 0.05; done'",
    );
    operator::set_variable("ETCD_SNAPSHOT_COUNT", "12344");
    let run = Run::start(&format!("apply -f {TOPOLOGY} --yes --step-timeout 30s"));
    wait_for("the start of h1", || bed::run(1, "ls /run").contains("held").then_some(()));
    bed::run(2, "mv /etc/etcd/ca.crt /etc/etcd/gone");
    bed::run(1, "rm /run/held");
    run.finish().expect(5).mentions(&["E0512", "ca.crt"]);
    assert_eq!([2, 3].map(process), others);
    bed::run(2, "mv /etc/etcd/gone /etc/etcd/ca.crt");

    // It still serves, over the connections that it opens itself.
    add_to_unit("ExecStartPre=+/bin/sh -c 'ip rule add sport 2380 blackhole'");
    operator::set_variable("ETCD_SNAPSHOT_COUNT", "12345");
    apply("--step-timeout 10s", 5).mentions(&["h1", "cannot connect"]);
    assert_eq!([2, 3].map(process), others);
}
