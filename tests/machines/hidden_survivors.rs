//! Members that only look lost: one whose disk is not mounted, and one that runs without answering clients.

use crate::bed::{cut, run, wait_for};
use crate::layouts::Layout;
use crate::operator::{self, TOPOLOGY, apply, edit, etcdplan, plan};

pub(crate) fn story(_: &Layout) {
    operator::adopt();
    an_older_version_in_the_file_is_not_to_be_installed();
    an_unmounted_disk_leads_to_its_mount();
    a_member_that_waits_for_a_quorum_is_not_lost();
}

fn an_older_version_in_the_file_is_not_to_be_installed() {
    let original = operator::topology();
    edit(|topology| topology["cluster"]["version"] = "3.4.30".into());
    let refused = plan("", 3);
    refused.mentions(&["set cluster.version back"]);
    assert!(!refused.all.contains("install etcd 3.4"));
    edit(|topology| *topology = original);
}

fn an_unmounted_disk_leads_to_its_mount() {
    run(
        3,
        "systemctl stop etcd && mv /var/lib/etcd /disk && install -d -o etcd -g etcd /var/lib/etcd &&
        echo /disk /var/lib/etcd none bind,nofail 0 0 >>/etc/fstab",
    );
    // This start fails, and leaves an empty database.
    run(3, "systemctl start etcd; systemctl stop etcd");
    let planned = plan("", 0);
    planned.mentions(&["check that its disk is mounted"]);
    assert!(!planned.all.contains("--restart h3"));
    let mount = ["the disk of h3 is not mounted", "sudo mount /var/lib/etcd"];
    apply("--restart h3", 3).mentions(&mount);

    run(3, "rm -r /var/lib/etcd/default");
    run(1, "systemctl stop etcd");
    cut(2);
    etcdplan(&format!("recover -f {TOPOLOGY} --lost h2"), 3).mentions(&mount);
    run(3, "mount /var/lib/etcd");
}

fn a_member_that_waits_for_a_quorum_is_not_lost() {
    operator::replace(2, 4);
    operator::replace(3, 5);
    let recover = format!("recover -f {TOPOLOGY} --lost h2 --lost h3");
    let disable = "sudo systemctl disable --now etcd.service";
    etcdplan(&recover, 3).mentions(&["h3 is not lost: its etcd is enabled", disable]);
    run(3, disable);
    etcdplan(&format!("{recover} -o plan.json"), 0);

    // Without a quorum etcd is never ready, so systemd would end it after 90 s.
    run(
        3,
        r"mkdir /run/systemd/system/etcd.service.d; cd /run/systemd/system/etcd.service.d
        printf '[Service]\nTimeoutStartSec=infinity\n' >wait.conf
        systemctl daemon-reload; systemctl reset-failed etcd; systemctl start --no-block etcd",
    );
    let log = "journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID etcd)";
    wait_for("h3 to serve its peers", || {
        run(3, log).contains("serving peer traffic").then_some(())
    });

    let saved = "apply plan.json --yes --confirm-lost h2 --confirm-lost h3 --until 4";
    let both_refuse = |why| {
        for line in [&recover, saved] {
            etcdplan(line, 3).mentions(&[why]);
        }
    };
    both_refuse("h3 is not lost: its etcd still runs");
    // Behind a firewall, its client port looks like that of a host without power.
    run(3, "ip rule add sport 2379 blackhole");
    both_refuse("h3 is not lost: its etcd still runs");
    // Without ssh, only its peer port shows a frozen etcd.
    run(3, "ip rule add sport 22 blackhole; systemctl kill -s STOP etcd");
    both_refuse("h3 may not be lost");
    run(3, disable);
    etcdplan(saved, 0).mentions(&["start h1: 1 voter"]);
}
