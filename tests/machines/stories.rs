//! Operator tasks on the machines, run in order.

mod evidence;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::bed::{address, cut, folder, reboot, run};
use crate::supervisors;

/// Every story, with its name.
pub(crate) const ALL: &[(&str, fn())] = &[
    ("a cluster is adopted", a_cluster_is_adopted),
    ("a host that is not ready is refused before anything changes", a_host_is_not_ready),
    ("settings that somebody else writes are only checked", settings_are_checked),
    ("a member is added", a_member_is_added),
    ("a member is restarted", a_member_is_restarted),
    ("a replacement continues after every step", crate::interruptions::a_replacement_continues),
    ("a leftover force-new-cluster is refused", force_new_cluster_is_refused),
    ("a dead member is replaced", a_dead_member_is_replaced),
    ("a reboot changes nothing", a_reboot_changes_nothing),
    ("a removed member stays stopped, and its data is cleared", a_member_is_removed),
    ("the timer of the manual saves a backup", a_timer_saves_a_backup),
    ("a recording gives the plan of the hosts", evidence::a_recording_gives_the_plan_of_the_hosts),
    ("disks are found for a recovery", evidence::disks_are_found_for_a_recovery),
    (
        "a restart without its settings is no success",
        evidence::a_restart_without_its_settings_is_no_success,
    ),
    ("a setting that stops etcd is corrected", evidence::a_setting_that_stops_etcd_is_corrected),
    (
        "a member with only its log left is replaced",
        evidence::a_member_with_only_its_log_is_replaced,
    ),
    ("a unit of another name is disabled", supervisors::a_unit_of_another_name_is_disabled),
    (
        "a failed stop remembers that the unit was in use",
        supervisors::a_failed_stop_remembers_that_the_unit_was_in_use,
    ),
    ("a unit in a crash loop is disabled", supervisors::a_unit_in_a_crash_loop_is_disabled),
    ("the wrapper of another cluster is left alone", supervisors::another_wrapper_is_left_alone),
    ("a wrapper needs a confirmation", supervisors::a_wrapper_needs_a_confirmation),
    (WITH_KUBELET, supervisors::a_static_pod_keeps_its_data),
];

/// The last story, which is skipped where Kubernetes cannot be installed.
pub(crate) const WITH_KUBELET: &str = "a static pod keeps its data";

fn a_cluster_is_adopted() {
    let endpoint = format!("https://{}:2379", address(1));
    let (file, _) = etcdplan(&["adopt", "--name", "bed", "--endpoints", &endpoint], 0);
    let driver = "driver: { kind: ssh, ssh: { configFile: ssh/config } }";
    fs::write(
        topology(),
        format!("{file}{driver}\npolicy:\n  refresh: false\n  allowEvenVoters: true\n"),
    )
    .unwrap();
    assert!(apply(0).contains("No changes."));
}

/// Installing the package may have started a standalone etcd.
fn a_host_is_not_ready() {
    let begun = "until [ -s /var/lib/etcd/default/member/snap/db ]; do sleep 0.1; done";
    let alone = "setsid runuser -u etcd -- etcd --data-dir /var/lib/etcd/default >/dev/null 2>&1 &";
    run(4, &format!("{alone} {begun}"));
    edit("h3", "h4", true);
    let file = topology().display().to_string();
    let (comment, _) = etcdplan(&["plan", "-f", &file, "--refresh", "--format", "markdown"], 3);
    assert!(comment.contains("has the data of an unconfigured etcd"), "{comment}");
    let refused = apply(3);
    assert!(refused.contains("has the data of an unconfigured etcd"), "{refused}");
    assert!(!members().contains("10.77.0.14"));
    run(4, "pkill -x etcd; sleep 1; cd /var/lib/etcd/default; mv member member.old");
}

/// The settings are managed by Ansible or Puppet.
fn settings_are_checked() {
    let file = fs::read_to_string(topology()).unwrap();
    fs::write(topology(), format!("{file}host: {{ settings: check }}\n")).unwrap();
    let refused = apply(3);
    assert!(refused.contains("`/etc/default/etcd` lacks settings of h4"), "{refused}");
    fs::write(topology(), file).unwrap();
}

fn a_member_is_added() {
    let told = apply(0);
    assert!(told.contains("+ ETCD_QUOTA_BACKEND_BYTES=4294967296"), "{told}");
    assert_eq!(run(4, "systemctl is-active etcd; systemctl is-enabled etcd"), "active\nenabled\n");
    let settings = run(4, "cat /etc/default/etcd");
    assert!(settings.starts_with("# managed by provisioning\n"), "{settings}");
    assert!(settings.contains("https://127.0.0.1:2379"), "{settings}");
}

fn a_member_is_restarted() {
    let process = || run(3, "systemctl show etcd --property MainPID");
    let (file, before) = (topology().display().to_string(), process());
    let (_, told) = etcdplan(&["apply", "-f", &file, "--restart", "h3", "--yes"], 0);
    assert_ne!(process(), before);
    assert!(!told.contains("settings of etcd"), "{told}");
}

/// systemd has not loaded the drop-ins yet, and a restart would load them.
fn force_new_cluster_is_refused() {
    let file = topology().display().to_string();
    let drop_in = "/etc/systemd/system/etcd.service.d/rescue.conf";
    run(3, "mkdir -p /etc/systemd/system/etcd.service.d; cp /etc/default/etcd /root/settings");
    run(3, "echo 'force-new-cluster: true' >/etc/etcd/rescue.yaml");
    let variables = "/etc/default/etcd";
    for (text, to, named) in [
        ("ETCD_FORCE_NEW_CLUSTER=true", variables, variables),
        ("[Service]\nEnvironment=DAEMON_ARGS=--force-new-cluster", drop_in, drop_in),
        ("ETCD_CONFIG_FILE=/etc/etcd/rescue.yaml", variables, "/etc/etcd/rescue.yaml"),
    ] {
        run(3, &format!("echo '{text}' >>{to}"));
        let (plan, _) = etcdplan(&["apply", "-f", &file, "--restart", "h3", "--yes"], 3);
        assert!(plan.contains("E0515") && plan.contains(named), "{plan}");
        let (said, told) = etcdplan(&["plan", "-f", &file, "--restart", "h1", "--refresh"], 0);
        assert!((said + &told).contains("W0513"));
        run(3, &format!("rm -f {drop_in}; cp /root/settings {variables}"));
    }
    run(3, &format!("echo ETCD_FORCE_NEW_CLUSTER=false >>{variables}"));
    a_member_is_restarted();
}

fn a_dead_member_is_replaced() {
    cut(2);
    edit("h2", "h5", false);
    apply(0);
    assert_eq!(run(5, "systemctl is-active etcd; systemctl is-enabled etcd"), "active\nenabled\n");
    assert!(!members().contains("10.77.0.12"));
}

fn a_reboot_changes_nothing() {
    reboot(5);
    // The unit becomes active when etcd reports that it is ready.
    run(5, "timeout 60 sh -c 'until systemctl is-active etcd; do sleep 0.1; done'");
    assert!(apply(0).contains("No changes."));
}

fn a_member_is_removed() {
    let file = fs::read_to_string(topology()).unwrap();
    let entry = file.find("  - name: h5").unwrap();
    let end = file[entry..].find("\n  - ").or_else(|| file[entry..].find("\ndriver")).unwrap();
    let file = format!("{}{}", &file[..entry], &file[entry + end + 1..]);
    fs::write(topology(), file.replace("policy:\n", "policy:\n  wipeRemoved: true\n")).unwrap();
    apply(0);
    let state = "systemctl is-active etcd; systemctl is-enabled etcd; ls /var/lib/etcd/default";
    assert_eq!(run(5, &format!("{state}; true")), "inactive\ndisabled\n");
}

fn a_timer_saves_a_backup() {
    // Copy the binary's shared libraries too: the hosts may have an older C library.
    let copy = r#"scp -OF "$1" "$2" $(ldd "$2" | grep -o '/[^ ]*') examples/backup/etcd-backup.* "$3:/tmp""#;
    let mut shell = Command::new("sh");
    shell.current_dir(env!("CARGO_MANIFEST_DIR")).args(["-c", copy, "sh"]);
    shell.arg(folder().join("ssh/config")).arg(env!("CARGO_BIN_EXE_etcdplan")).arg(address(1));
    assert!(shell.status().unwrap().success());
    let script = r#"set -e
        mv /tmp/etcdplan /tmp/*.so* /opt && cp /tmp/etcd-backup.* /etc/systemd/system
        printf '#!/bin/sh\nexec /opt/ld-* --library-path /opt /opt/etcdplan "$@"' >/tmp/etcdplan
        install /tmp/etcdplan /usr/local/bin
        mkdir /etc/etcdplan && cd /etc/etcd
        /usr/local/bin/etcdplan adopt -o /etc/etcdplan/prod-eu.yaml \
          --endpoints 127.0.0.1:2379 --cacert ca.crt --cert server.crt --key server.key
        systemctl enable --now etcd-backup.timer
        systemctl start etcd-backup.service || journalctl -u etcd-backup
        ls /var/lib/etcd-backup"#;
    let saved = run(1, script);
    assert!(saved.starts_with("bed-"), "{saved}");
}

/// The topology file, which is the only file that a user writes.
pub(crate) fn topology() -> PathBuf {
    folder().join("bed.yaml")
}

/// Copies the entry of host `old` for host `new`. The old entry is removed unless `keeps` is true.
pub(crate) fn edit(old: &str, new: &str, keeps: bool) {
    let file = fs::read_to_string(topology()).unwrap();
    let (begin, members) = file.split_once("members:\n").unwrap();
    let entry =
        members.split_inclusive("  - ").find(|entry| entry.contains(&format!("name: {old}")));
    let entry = entry.unwrap().trim_end_matches("  - ");
    let end = entry.find("\ndriver").map_or(entry.len(), |end| end + 1);
    let entry = &entry[..end];
    let ip = |host: &str| address(host[1..].parse().unwrap());
    let other = entry.replace(old, new).replace(&ip(old), &ip(new));
    let entries = if keeps { format!("{entry}  - {other}") } else { other };
    fs::write(topology(), format!("{begin}members:\n{}", members.replace(entry, &entries)))
        .unwrap();
}

/// Applies the file and returns all output.
pub(crate) fn apply(status: i32) -> String {
    let file = topology().display().to_string();
    let (said, told) = etcdplan(&["apply", "-f", &file, "--yes", "--step-timeout", "60s"], status);
    said + &told
}

pub(crate) fn members() -> String {
    let etcdctl = "ETCDCTL_API=3 etcdctl --cacert /etc/etcd/ca.crt --cert /etc/etcd/server.crt \
                   --key /etc/etcd/server.key --endpoints https://127.0.0.1:2379 member list";
    run(1, etcdctl)
}

/// Runs etcdplan, asserts its exit code, and returns its standard output and standard error.
pub(crate) fn etcdplan(arguments: &[&str], status: i32) -> (String, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    for (flag, file) in [("CACERT", "ca.crt"), ("CERT", "client.crt"), ("KEY", "client.key")] {
        program.env(format!("ETCDPLAN_{flag}"), folder().join(file));
    }
    program.env("XDG_STATE_HOME", folder().join("state")).args(arguments);
    let ran = program.output().unwrap();
    let [said, told] =
        [&ran.stdout, &ran.stderr].map(|it| String::from_utf8_lossy(it).into_owned());
    println!("{}\n{said}{told}", arguments.join(" "));
    assert_eq!(ran.status.code(), Some(status), "{arguments:?}: {said}{told}");
    (said, told)
}
