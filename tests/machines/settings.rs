//! Saved plans that change settings: what makes them stale, what they keep secret, and what they record.

use std::fs;
use std::process::Command;

use crate::bed::{self, wait_for};
use crate::cluster::{await_health, etcdctl, process, quota};
use crate::layouts::{Layout, QUOTA, RAISED_QUOTA, Syntax};
use crate::operator::{self, TOPOLOGY, assert_no_changes, desk, etcdplan, plan};
use crate::writers::Writers;

const SECRET: &str = "correct-horse-battery-staple";

pub(crate) fn run(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    a_secret_needs_an_environment_file(layout);
    a_secret_reaches_only_the_hosts();
    the_log_lacks_a_key_that_is_read_from_a_host();
    a_dropped_setting_is_removed();
    an_edit_on_a_host_makes_a_plan_stale(layout);
    writers.verify(&[1, 2, 3]);
}

/// A unit without an environment file would show the secret to every user.
fn a_secret_needs_an_environment_file(layout: &Layout) {
    operator::set_variable("BACKUP_PASSWORD", SECRET);
    if !matches!(layout.syntax, Syntax::ExecStart | Syntax::Yaml) {
        return;
    }

    plan("", 3).mentions(&["E0148", "EnvironmentFile="]);
    let follow_hint = "touch /etc/etcd.env && cd /etc/systemd/system && mkdir -p etcd.service.d && \
        printf '[Service]\\nEnvironmentFile=/etc/etcd.env\\n' >etcd.service.d/env.conf && systemctl daemon-reload";
    for host in 1..=3 {
        bed::run(host, follow_hint);
    }
}

fn a_secret_reaches_only_the_hosts() {
    let mut outputs = vec![plan("-v -o secret.json", 0), plan("", 0)];
    outputs[0].mentions(&["BACKUP_PASSWORD", "holds a secret"]);
    for format in ["json", "markdown", "html", "dot", "github", "gitlab"] {
        outputs.push(etcdplan(&format!("show secret.json --format {format}"), 0));
    }
    operator::export("ETCDPLAN_LOG", "debug");
    outputs.push(etcdplan("apply secret.json --yes -v", 0));
    // Now the secret is also in what the hosts answer.
    outputs.push(etcdplan(&format!("observe -f {TOPOLOGY} --hosts"), 0));
    outputs.push(etcdplan(&format!("status -f {TOPOLOGY} --hosts"), 0));
    outputs.push(plan("--refresh --restart all -v -o restart.json", 0));
    operator::export("ETCDPLAN_LOG", "");
    outputs
        .last()
        .unwrap()
        .mentions(&["ssh: probe on `10.77.0.11`: after", "asked 10.77.0.11 `databases`"]);
    assert_no_changes();
    assert!(outputs.iter().all(|output| !output.all.contains(SECRET)));

    let mut grep = Command::new("grep");
    grep.args(["-rlF", SECRET, "."]).current_dir(desk());
    assert_eq!(bed::succeed(&mut grep), format!("./{TOPOLOGY}\n"));
    assert!(desk().join("state/etcdplan").is_dir(), "the journals are somewhere else");
    for host in 1..=3 {
        let variables = bed::run(host, &format!("cat /proc/{}/environ", process(host)));
        assert!(variables.split('\0').any(|it| it == format!("BACKUP_PASSWORD={SECRET}")));
        let readable =
            format!("find /etc -type f -perm /044 -exec grep -lF {SECRET} {{}} + || true");
        assert_eq!(bed::run(host, &readable), "");
        // sudo logs its command line.
        assert!(!bed::run(host, "journalctl -q -t sudo; ps -eww -o args").contains(SECRET));
    }
}

fn the_log_lacks_a_key_that_is_read_from_a_host() {
    let config = bed::folder().join("ssh/config");
    let line = format!("status --from-host {} --ssh-config {}", bed::address(1), config.display());
    operator::export("ETCDPLAN_LOG", "debug");
    let output = etcdplan(&line, 0);
    operator::export("ETCDPLAN_LOG", "");
    output.mentions(&["for tunnels: after", "Maintenance/Status: after"]);
    let path = output.all.split("`private_key ").nth(1).unwrap().split('`').next().unwrap();
    // The host sends the whole file in Base64.
    let key = bed::run(1, &format!("cat {path}; base64 {path}"));
    assert!(key.contains("PRIVATE KEY"));
    assert!(!key.lines().any(|line| line.len() > 20 && output.all.contains(line)));
}

/// With `policy.refresh: false`, the plan needs no ssh once `--refresh` has found the settings on the hosts.
fn a_dropped_setting_is_removed() {
    let read = |name: &str| -> serde_json::Value {
        serde_yaml::from_slice(&fs::read(desk().join(name)).unwrap()).unwrap()
    };
    let mut file = read(TOPOLOGY);
    file["policy"]["refresh"] = false.into();
    fs::write(desk().join("synced.yaml"), file.to_string()).unwrap();
    // As in a cluster whose settings another tool has written, there is no record.
    etcdctl(1, &["del", "etcdplan/last-apply"]).unwrap();
    etcdplan("plan -f synced.yaml --detailed-exitcode", 2);
    let before = [1, 2, 3].map(process);
    etcdplan("apply -f synced.yaml --no-refresh --yes", 0)
        .mentions(&["Not restarted", "0 changed"]);
    assert_eq!([1, 2, 3].map(process), before);
    etcdplan("plan -f synced.yaml --detailed-exitcode", 0);

    etcdctl(1, &["del", "etcdplan/last-apply"]).unwrap();
    etcdplan("apply -f synced.yaml --refresh --yes", 0).mentions(&["No changes."]);
    etcdplan("plan -f synced.yaml --detailed-exitcode", 0);

    file["host"]["env"].as_object_mut().unwrap().remove("BACKUP_PASSWORD").unwrap();
    fs::write(desk().join("synced.yaml"), file.to_string()).unwrap();
    etcdplan("plan -f synced.yaml --refresh -o synced.json", 0)
        .mentions(&["BACKUP_PASSWORD", "(secret)"]);
    let apply = format!(
        "apply -f synced.yaml --yes --expect {}",
        read("synced.json")["changeID"].as_str().unwrap()
    );
    etcdplan(&format!("{apply} --until 1"), 0);
    etcdplan(&apply, 0).mentions(&["2 changed"]);
    etcdplan("plan -f synced.yaml --detailed-exitcode", 0);
    for host in 1..=3 {
        assert!(!bed::run(host, &format!("cat /proc/{}/environ", process(host))).contains(SECRET));
    }
}

/// The edit is on the host that the plan comes to last, and still no host changes.
fn an_edit_on_a_host_makes_a_plan_stale(layout: &Layout) {
    let other = QUOTA + 1;
    operator::set_variable("ETCD_QUOTA_BACKEND_BYTES", &RAISED_QUOTA.to_string());
    plan("--refresh -o quota.json", 0);
    let last = *operator::restarts("quota.json").last().unwrap();
    layout.edit(last, |text| text.replace(&QUOTA.to_string(), &other.to_string()));
    if layout.syntax == Syntax::Manifest {
        wait_for("the kubelet to restart etcd", || (quota(last) == other).then_some(()));
        await_health(last);
    }
    let state = || [1, 2, 3].map(|host| (process(host), layout.settings(host)));
    let before = state();
    etcdplan("apply quota.json --yes", 4).mentions(&[&format!("h{last}"), "quota"]);
    assert_eq!(state(), before);
}
