//! What does not fit on the layout `hardened`: each fault is refused by name, or does no harm.

use crate::bed::{self, write};
use crate::cluster::{process, processes, status};
use crate::layouts::Layout;
use crate::moves;
use crate::operator::{self, apply, plan};

const DROP_IN: &str = "/etc/systemd/system/etcd.service.d/hardening.conf";

pub(crate) fn run(_: &Layout) {
    operator::adopt();
    an_absurd_clock_is_no_verdict();
    a_unit_that_requires_etcd_is_named();
    a_silent_systemd_is_no_verdict();
    // The move makes `/data`, under a umask that would close it to etcd.
    write(4, "/home/ops/.bashrc", "umask 027\n");
    moves::send(3, 4);
    operator::edit_member(3, |member| member["host"]["dataDir"] = "/data/etcd".into());
    lacking_tools_are_named();
    a_folder_that_the_unit_cannot_write_is_refused();
    a_short_copy_stops_nothing();
    a_failed_command_ends_a_start();
    a_dynamic_user_may_exist();
}

/// Puts a script in the place of a program, while `then` runs.
fn with_stand_in(host: usize, program: &str, script: &str, then: impl FnOnce()) {
    let path = format!("/usr/local/sbin/{program}");
    write(host, &path, &format!("#!/bin/sh\n{script}\nexec /usr/bin/{program} \"$@\"\n"));
    bed::run(host, &format!("chmod +x {path}"));
    then();
    bed::run(host, &format!("rm {path}"));
}

fn an_absurd_clock_is_no_verdict() {
    for answer in ["time 1797500000123456789", "time soon"] {
        with_stand_in(3, "date", &format!("echo {answer}; exit"), || {
            plan("--restart h3 --refresh", 0).mentions(&["the dates of the certificates"]);
        });
    }
}

fn a_silent_systemd_is_no_verdict() {
    with_stand_in(3, "systemctl", "exit 1", || {
        plan("--restart h3 --refresh", 1).mentions(&["systemctl does not answer"]);
    });
}

fn a_unit_that_requires_etcd_is_named() {
    for (unit, needs) in [("patroni", "etcd"), ("exporter", "patroni")] {
        let text =
            format!("[Unit]\nRequires={needs}.service\n[Service]\nExecStart=sleep infinity\n");
        write(2, &format!("/etc/systemd/system/{unit}.service"), &text);
    }
    bed::run(2, "systemctl start exporter");
    plan("--restart h2 --refresh", 0)
        .mentions(&["patroni.service, exporter.service will stop or restart with etcd.service"]);
}

fn lacking_tools_are_named() {
    let before = process(3);
    for (host, program, script, named) in [
        // As BusyBox.
        (4, "find", "case $* in *-printf*) exit 1 ;; esac", "find -printf"),
        // It takes more from a pipe than it needs.
        (3, "dd", r#"cat | /usr/bin/dd "$@"; exit"#, "dd iflag=count_bytes"),
    ] {
        with_stand_in(host, program, script, || {
            apply("", 3).mentions(&["E0550", &format!("10.77.0.1{host} lacks {named}")]);
        });
    }
    bed::run(4, "cp /usr/bin/mv /opt/busybox; ln -s /opt/busybox /usr/local/sbin/mv");
    apply("", 3).mentions(&["10.77.0.14 lacks mv --backup"]);
    bed::run(4, "rm /usr/local/sbin/mv");
    assert_eq!(process(3), before);
}

fn a_folder_that_the_unit_cannot_write_is_refused() {
    write(4, DROP_IN, "[Service]\nProtectSystem=strict\nReadWritePaths=/var/lib/etcd\n");
    apply("", 3).mentions(&["ProtectSystem=strict", "ReadWritePaths=/data/etcd"]);
    write(4, DROP_IN, "[Service]\nProtectSystem=strict\nReadWritePaths=/data/etcd\n");
}

fn a_short_copy_stops_nothing() {
    let before = process(3);
    with_stand_in(3, "dd", "[ $1 != if=/dev/fd/5 ] || exit 0", || {
        let output = operator::Run::start("apply -f bed.yaml --yes").finish();
        output.mentions(&["E0530", "sent less data than was requested"]);
    });
    assert_eq!(process(3), before);
}

fn a_failed_command_ends_a_start() {
    let id = status(3).id;
    with_stand_in(4, "systemctl", "[ $1 != daemon-reload ] || exit 1", || {
        apply("", 5).mentions(&["a command failed while starting h3"]);
    });
    assert_eq!(processes(4), [0; 0]);
    apply("", 0);
    assert_eq!(status(4).id, id);
}

/// systemd then takes that user, and gives it nothing outside of a state directory.
fn a_dynamic_user_may_exist() {
    let id = status(4).id;
    write(5, DROP_IN, "[Service]\nDynamicUser=yes\nReadWritePaths=/data/etcd\n");
    moves::send(3, 5);
    apply("", 0);
    assert_eq!(status(5).id, id);
}
