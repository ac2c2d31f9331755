//! Host 5 joins, gets another supervisor, and is removed with its data.

use std::fs;

use etcdplan::internal::{DriverKind, Job, Machines, Observation};

use crate::bed::{folder, run, static_pods, write};
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;
use crate::stories::{apply, edit, etcdplan, members, topology};

const DATA: &str = "/var/lib/etcd/default";

/// The printed scripts run while the unit waits for its restart, so no process leads to it.
pub(crate) fn a_unit_of_another_name_is_disabled() {
    join();
    let unit = "/etc/systemd/system/store.service";
    let edits = r"s/%p/etcd/; s/on-abnormal/always\nRestartSec=1h/";
    run(5, &format!("sed '{edits}' /lib/systemd/system/etcd.service >{unit}"));
    run(5, "systemctl enable --now store");
    run(5, "systemctl kill store");
    until("! pgrep -x etcd");
    assert_eq!(by_hand(), "");
    let state = format!("systemctl is-active store; systemctl is-enabled store; ls {DATA}");
    assert_eq!(run(5, &state), "inactive\ndisabled\n");
    run(5, &format!("rm {unit}; systemctl daemon-reload"));
    apply(0);
}

/// The unit is disabled by the time its stop fails, and the journal does not show that it wrote the data.
pub(crate) fn a_failed_stop_remembers_that_the_unit_was_in_use() {
    join();
    run(5, &format!("systemctl enable etcd; touch -d '1 hour' {DATA}/member/snap/db"));
    let stand_in = "/usr/sbin/systemctl";
    write(5, stand_in, "#!/bin/sh\n[ $1 != stop ] && exec /usr/bin/systemctl \"$@\"\n");
    run(5, &format!("chmod +x {stand_in}"));
    by_hand();
    let state = format!("rm {stand_in}; systemctl is-enabled etcd; ls {DATA}");
    assert_eq!(run(5, &state), "disabled\nmember\n");
    assert_eq!(by_hand(), "");
    assert_eq!(run(5, &format!("ls {DATA}")), "");
    apply(0);
}

/// Only the process shows which unit and directory are the member's, and it exits at the removal.
pub(crate) fn a_unit_in_a_crash_loop_is_disabled() {
    join();
    run(5, &format!("echo 'exec etcd --name h5 --data-dir {DATA}' >/opt/kv"));
    let settings = "-p User=etcd -p EnvironmentFile=/etc/default/etcd -p Type=notify";
    run(
        5,
        &format!(
            "systemd-run -u kv {settings} -p Restart=always -p StartLimitIntervalSec=0 sh /opt/kv"
        ),
    );
    apply(0);
    assert_eq!(
        run(5, &format!("ls {DATA}; systemctl list-units -q --state active,activating kv.service")),
        ""
    );
}

/// As with containers, no process is in its unit. The one with the shorter name is another cluster's.
pub(crate) fn another_wrapper_is_left_alone() {
    join();
    let other = "--data-dir /srv/other --listen-peer-urls http://127.0.0.1:2 \
                 --listen-client-urls http://127.0.0.1:1 --advertise-client-urls http://127.0.0.1:1";
    let own = format!("--name h5 --data-dir {DATA}");
    run(5, "mkdir /sys/fs/cgroup/away");
    for (unit, flags, more) in
        [("etcd-a", other, ""), ("etcd-events", &own, "EnvironmentFile=/etc/default/etcd")]
    {
        let wrapper =
            format!("/usr/bin/etcd {flags} &\necho $! >/sys/fs/cgroup/away/cgroup.procs\nwait");
        let service = format!("[Service]\nExecStart=/bin/sh /opt/{unit}\n{more}");
        run(
            5,
            &format!(
                "echo '{wrapper}' >/opt/{unit}; echo '{service}' >/etc/systemd/system/{unit}.service"
            ),
        );
        run(5, &format!("systemctl start {unit}"));
    }
    until("test -s /srv/other/member/snap/db && ss -ltn | grep -q :2379");
    let file = topology().display().to_string();
    let (status, _) = etcdplan(&["status", "-f", &file, "--hosts"], 0);
    assert!(status.contains("etcd-events.service") && !status.contains("etcd-a"), "{status}");
    run(5, &format!("touch {DATA}/member/supervisor-disabled"));
    apply(0);
    assert_eq!(
        run(5, "systemctl is-active etcd-a etcd-events; pgrep -xc etcd"),
        "active\ninactive\n1\n"
    );
    run(
        5,
        "systemctl stop etcd-a; pkill -x etcd; rm -r /etc/systemd/system/etcd-*.service /srv/other; systemctl daemon-reload",
    );
}

/// The package's unit is disabled and names the same directory, which proves nothing.
pub(crate) fn a_wrapper_needs_a_confirmation() {
    join();
    let wrapper = format!("while :; do etcd --name h5 --data-dir {DATA}; sleep 3600; done");
    let settings = "-p User=etcd -p EnvironmentFile=/etc/default/etcd";
    run(5, &format!("echo '{wrapper}' >/opt/loop; systemd-run -u loop {settings} sh /opt/loop"));
    until("ss -ltn | grep -q :2379");
    is_refused("is running outside of etcd.service");
    run(5, "systemctl stop loop");
    // As if it had died long after the unit last ran, and no script had seen its process.
    run(5, &format!("cd {DATA}/member; rm supervisor-unknown; touch -d '1 hour' snap/db"));
    confirm(&is_refused("something else may have run etcd"));
    apply(0);
    assert_eq!(run(5, &format!("ls {DATA}")), "");
}

/// The manifest has an unusual name and folder, and the container sees the data at another path. The printed
/// scripts refuse; over ssh, the manifest is parked first.
pub(crate) fn a_static_pod_keeps_its_data() {
    join();
    static_pods(&["install", "5"]);
    run(
        5,
        &format!(
            "mv {DATA} /srv/pod; sed -i 's, path: /var/lib/etcd, path: /srv/pod,' /root/etcd.yaml"
        ),
    );
    run(5, "cp /root/etcd.yaml /etc/pods/store.old");
    until("ss -ltn | grep -q :2379");
    let kubelet = "the kubelet would start h5 again, from /etc/pods/store.old";
    assert!(by_hand().contains(kubelet));
    // An etcd that exits at once leaves the kubelet in back-off, without a process.
    run(5, "sed 's/--name=/--unknown=/' /root/etcd.yaml >/etc/pods/store.old");
    until("! pgrep -x etcd");
    assert!(by_hand().contains(kubelet));
    run(5, "mv /etc/pods/store.old /root");
    // Now nothing on the host says where the data is.
    let file = fs::read_to_string(topology()).unwrap();
    fs::write(topology(), format!("{file}host: {{ dataDir: /srv/pod }}\n")).unwrap();
    is_refused("no systemd unit is known to run etcd on /srv/pod");
    fs::write(topology(), file).unwrap();
    // The printed `stop` has noted its doubt.
    run(5, "rm /srv/pod/member/supervisor-unknown");
    run(5, "cp /root/store.old /etc/pods; cp /root/store.old /etc/pods/store.older");
    apply(0);
    assert_eq!(run(5, "ls -A /etc/pods"), ".store.old.stopped\n.store.older.stopped\n");
    assert_eq!(run(5, "ls /srv/pod"), "");
}

/// Adds h5 to the cluster but not to the file, and disables its unit.
fn join() {
    let without = fs::read_to_string(topology()).unwrap();
    edit("h4", "h5", true);
    apply(0);
    fs::write(topology(), without).unwrap();
    run(5, "systemctl disable --now etcd");
}

/// Both `apply` and the printed scripts refuse, and the member stays.
fn is_refused(why: &str) -> String {
    let refusal = apply(3);
    let unwrapped = refusal.replace("\n  │", "").replace('\n', " ");
    assert!(unwrapped.contains("E0514") && unwrapped.contains(why), "{refusal}");
    assert!(members().contains("10.77.0.15"));
    let said = by_hand();
    assert!(said.contains(why), "{said}");
    assert_ne!(run(5, "find /srv /var/lib/etcd -name '*.wal'"), "");
    refusal
}

fn confirm(refusal: &str) {
    run(5, refusal.split('`').find_map(|quoted| quoted.strip_prefix("sudo ")).unwrap());
}

/// Runs the printed scripts of the removal, and returns their output.
fn by_hand() -> String {
    let file = topology().display().to_string();
    let (live, _) = etcdplan(&["observe", "-f", &file], 0);
    let live = Observation::from_json(&live).unwrap();
    let mut wanted = etcdplan::internal::load(&file, &fs::read(&file).unwrap()).unwrap().topology;
    wanted.driver.kind = DriverKind::Manual;
    let plan = build(&wanted, &live, &PlanOptions::default());
    let machines = Machines::new(&wanted, &folder());
    let jobs = plan.steps.iter().filter_map(|step| Job::for_step(&plan, step, &live));
    let scripts: Vec<_> =
        jobs.map(|job| machines.script_for_operator(&job).unwrap().to_string()).collect();
    assert_eq!(scripts.len(), 2, "stop and wipe: {:?}", plan.findings);
    run(5, &format!("exec 2>&1\n{}true", scripts.concat()))
}

fn until(condition: &str) {
    run(5, &format!("timeout 300 sh -c 'until {condition}; do sleep 0.2; done'"));
}
