//! Hosts on which etcd would not start are refused, with the cause, before anything changes.
//!
//! Each fault is put on a member that is to restart, and on a spare host that is to join.

use crate::bed::{self, write};
use crate::cluster::{processes, voters};
use crate::layouts::{Layout, RAISED_QUOTA, Syntax};
use crate::lifecycle::assert_is_like_its_peers;
use crate::operator::{self, apply, assert_no_changes, plan};
use crate::writers::Writers;

const MEMBER: usize = 3;
const SPARE: usize = 4;

pub(crate) fn run(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    for host in [MEMBER, SPARE] {
        a_certificate_is_missing(layout, host);
        if layout.user != "root" {
            a_certificate_is_unreadable(layout, host);
        }
        if layout.syntax == Syntax::Manifest {
            the_kubelet_is_down(layout, host);
        } else {
            a_wrapper_starts_etcd(layout, host);
            the_unit_is_masked(layout, host);
            discovery_is_left_over(layout, host);
        }
        settings_are_only_checked(layout, host);
    }
    a_login_script_does_no_harm(layout);
    writers.verify(&[1, 2, SPARE]);
}

/// etcd reads its certificate and key for every connection, so only the CA can be lost without an effect until
/// the next start.
fn a_certificate_is_missing(layout: &Layout, host: usize) {
    let certificate = if host == SPARE { layout.certificate(host) } else { layout.authority() };
    bed::run(host, &format!("mv {certificate} /root/certificate"));
    is_refused(layout, host, &[&certificate]);
    bed::run(host, &format!("mv /root/certificate {certificate}"));
}

fn a_certificate_is_unreadable(layout: &Layout, host: usize) {
    let file = if host == SPARE { layout.key(host) } else { layout.authority() };
    bed::run(host, &format!("chown root {file}; chmod 600 {file}"));
    is_refused(layout, host, &[&file, "read"]);
    bed::run(host, &format!("chown {} {file}", layout.user));
}

fn the_kubelet_is_down(layout: &Layout, host: usize) {
    bed::run(host, "systemctl stop kubelet");
    is_refused(layout, host, &["kubelet"]);
    bed::run(host, "systemctl start kubelet");
}

fn a_wrapper_starts_etcd(layout: &Layout, host: usize) {
    let drop_in = "/etc/systemd/system/etcd.service.d/wrapper.conf";
    write(host, "/opt/start-store", "#!/bin/sh\nexec etcd $(cat /opt/flags)\n");
    write(host, drop_in, "[Service]\nExecStart=\nExecStart=/opt/start-store\n");
    bed::run(host, "chmod +x /opt/start-store; systemctl daemon-reload");
    is_refused(layout, host, &["/opt/start-store", "settings: check", "exec"]);
    bed::run(host, &format!("rm {drop_in}; systemctl daemon-reload"));
}

fn the_unit_is_masked(layout: &Layout, host: usize) {
    let unit = "/etc/systemd/system/etcd.service";
    bed::run(host, &format!("mv {unit} /root/unit; systemctl mask etcd"));
    is_refused(layout, host, &["etcd.service", "masked"]);
    bed::run(host, &format!("mv /root/unit {unit}; systemctl daemon-reload"));
}

/// etcd exits if it has both `discovery-srv` and `initial-cluster`.
fn discovery_is_left_over(layout: &Layout, host: usize) {
    let file = layout.file;
    bed::run(host, &format!("cp -p {file} /root/settings || true"));
    layout.edit(host, |text| layout.syntax.add(text, "discovery-srv", "bed.invalid"));
    is_refused(layout, host, &[file, "discovery"]);
    bed::run(host, &format!("mv /root/settings {file} || rm {file}; systemctl daemon-reload"));
}

/// The refusal has the lines to add, as the file spells them.
fn settings_are_only_checked(layout: &Layout, host: usize) {
    let (before, quota) = (operator::topology(), RAISED_QUOTA.to_string());
    operator::edit(|topology| topology["host"]["settings"] = "check".into());
    let spell = |flag| layout.syntax.spell(flag);
    if host == SPARE {
        is_refused(layout, host, &[layout.file, &spell("initial-cluster-state"), "existing"]);
    } else {
        operator::set_variable("ETCD_QUOTA_BACKEND_BYTES", &quota);
        let words = [layout.file, &spell("quota-backend-bytes"), &quota];
        is_refused(layout, host, &words);
    }
    operator::edit(|topology| *topology = before);
}

/// Text without a final newline would become part of the first line of an answer.
fn a_login_script_does_no_harm(layout: &Layout) {
    for host in 1..=SPARE {
        write(host, "/home/ops/.bashrc", "echo 'Authorized use only' >&2; printf 'Welcome\\n42'\n");
    }
    operator::replace(MEMBER, SPARE);
    apply("", 0);
    assert_is_like_its_peers(layout, SPARE);
    apply(&format!("--restart h{SPARE}"), 0);
    assert_no_changes();
}

/// Both `plan` and `apply` refuse to restart the member, or to replace it by the spare host.
fn is_refused(layout: &Layout, host: usize, words: &[&str]) {
    let state = || (voters(1), [MEMBER, SPARE].map(|it| (processes(it), layout.settings(it))));
    let (before, topology) = (state(), operator::topology());
    let flags = if host == SPARE {
        operator::replace(MEMBER, SPARE);
        String::new()
    } else {
        format!("--restart h{MEMBER}")
    };
    plan(&flags, 3).mentions(words);
    apply(&flags, 3).mentions(words);
    assert_eq!(state(), before);
    operator::edit(|edited| *edited = topology);
}
