//! A run claims only what the hosts show: that a member can start, has its settings, or stays down.

use crate::bed::{self, write};
use crate::cluster::{await_health, process};
use crate::layouts::Layout;
use crate::operator::{self, apply, assert_no_changes, plan};

const DROP_IN: &str = "/etc/systemd/system/etcd.service.d/wrapper.conf";
const DESTROY: &str = "--destroy --allow-outage --confirm-destroy bed";

pub(crate) fn run(layout: &Layout) {
    operator::adopt();
    a_certificate_needs_its_key(layout);
    a_slow_wrapper_must_pass_the_settings_on();
    a_destroyed_cluster_stays_down();
}

fn a_certificate_needs_its_key(layout: &Layout) {
    write(3, "/etc/etcd/other.key", &bed::run(4, &format!("cat {}", layout.key(4))));
    bed::run(3, "chown etcd /etc/etcd/other.key; cp /etc/default/etcd /root/settings");
    bed::run(3, "echo ETCD_KEY_FILE=/etc/etcd/other.key >>/etc/default/etcd");
    let before = process(3);
    apply("--restart h3", 3).mentions(&["E0512", "other.key", "not the key"]);
    assert_eq!(process(3), before);
    bed::run(3, "cp /root/settings /etc/default/etcd");
}

fn a_slow_wrapper_must_pass_the_settings_on() {
    let wrap =
        |host, line: &str| write(host, "/opt/store", &format!("{line}\nexec /usr/bin/etcd\n"));
    for host in 1..=3 {
        write(host, DROP_IN, "[Service]\nType=simple\nExecStart=\nExecStart=/bin/sh /opt/store\n");
        bed::run(host, "systemctl daemon-reload");
        wrap(host, "sleep 4");
    }
    operator::edit(|topology| topology["host"]["settings"] = "check".into());
    operator::set_variable("ETCD_SNAPSHOT_COUNT", "5000");
    apply("--restart all", 5).mentions(&["E0518", "ETCD_SNAPSHOT_COUNT"]);
    (1..=3).for_each(await_health);
    (1..=3).for_each(|host| wrap(host, "echo 'the vault is sealed'; sleep 3600"));
    apply("--restart all --step-timeout 5s", 5).mentions(&["E0527", "sealed"]);
    for host in 1..=3 {
        wrap(host, "sleep 2; export ETCD_SNAPSHOT_COUNT=5000");
        bed::run(host, "pgrep -x etcd || systemctl restart etcd");
    }
    (1..=3).for_each(await_health);
    apply("--restart all", 0);
    assert_no_changes();
    (1..=3)
        .for_each(|host| drop(bed::run(host, &format!("rm {DROP_IN}; systemctl daemon-reload"))));
}

fn a_destroyed_cluster_stays_down() {
    let service = |line: &str| {
        format!(
            "[Unit]\n{line}\n[Service]\nExecStart=/bin/sleep 3600\n[Install]\nWantedBy=multi-user.target\n"
        )
    };
    let trigger = |section: &str| format!("{section}\n[Install]\nWantedBy=multi-user.target\n");
    for (unit, text) in [
        ("app.service", service("Wants=etcd.service")),
        ("app.service", service("Upholds=etcd.service")),
        ("app.target", trigger("[Unit]\nWants=etcd.service")),
        ("app.timer", trigger("[Timer]\nOnBootSec=1\nUnit=etcd.service")),
        ("app.path", trigger("[Path]\nPathExists=/etc\nUnit=etcd.service")),
        ("app.socket", trigger("[Socket]\nListenStream=/run/app\nService=etcd.service")),
    ] {
        let file = format!("/etc/systemd/system/{unit}");
        write(2, &file, &text);
        bed::run(2, &format!("systemctl enable {unit}"));
        plan("--destroy --allow-outage --refresh", 3).mentions(&["E0514", unit]);
        bed::run(2, &format!("systemctl disable {unit}; rm {file}; systemctl daemon-reload"));
    }
    let link = "/lib/systemd/system/multi-user.target.wants/etcd.service";
    bed::run(2, &format!("ln -s ../etcd.service {link}"));
    apply(DESTROY, 3).mentions(&["E0514", "multi-user.target"]);
    bed::run(2, &format!("rm {link}"));
    apply(DESTROY, 0).mentions(&["stopped and disabled"]);
    bed::reboot(2);
    assert_eq!(bed::run(2, "systemctl is-active etcd || true"), "inactive\n");

    // What the last stop has noted on the host does not outlast a start by hand.
    bed::run(2, "touch -d '1 minute ago' /var/lib/etcd/default/member/supervisor-disabled");
    write(2, "/etc/systemd/system/app.service", &service("Wants=etcd.service"));
    bed::run(2, "systemctl enable app");
    (1..=3).for_each(|host| drop(bed::run(host, "systemctl start --no-block etcd")));
    (1..=3).for_each(await_health);
    apply(DESTROY, 3).mentions(&["E0514", "app.service"]);
}
