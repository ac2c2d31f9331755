//! What a probe finds on the hosts, and what follows from it. The members are h1, h3 and h4.

use std::fs;

use etcdplan::internal::Machines;
use serde_json::Value;

use crate::bed::{folder, run};
use crate::stories::{etcdplan, topology};

pub(super) fn a_recording_gives_the_plan_of_the_hosts() {
    let file = variant("host: { env: { GOGC: '50', S3_PASSWORD: hunter2 } }");
    let [recording, saved] =
        ["live.json", "plan.json"].map(|it| folder().join(it).display().to_string());
    let (live, _) = etcdplan(&["observe", "-f", &file, "--hosts"], 0);
    assert!(!live.contains("hunter2"));
    fs::write(&recording, live).unwrap();
    let plan = ["plan", "-f", &file, "--refresh", "--format", "json", "-o", &saved];
    let (online, _) = etcdplan(&plan, 0);
    let (offline, _) = etcdplan(&[&plan[..], &["--live", &recording]].concat(), 0);
    assert_eq!(etcdplan(&["show", &saved, "--format", "json"], 0).0, offline);
    let [online, offline] = [online, offline].map(|it| serde_json::from_str::<Value>(&it).unwrap());
    assert_eq!(online["hosts"]["settings"].as_array().unwrap().len(), 3);
    assert_eq!(online["hosts"]["settings"], offline["hosts"]["settings"]);
    assert_eq!(online["steps"], offline["steps"]);
    let mut findings = offline["findings"].as_array().unwrap().clone();
    let deferred = "not checked until `apply`: the hosts' current state";
    assert_eq!(findings.extract_if(.., |it| it["message"] == deferred).count(), 1);
    assert_eq!(online["findings"], Value::Array(findings));
    for format in ["text", "markdown", "html", "github", "dot", "mermaid"] {
        let (shown, _) = etcdplan(&["show", &saved, "--format", format], 0);
        assert!(shown.contains("GOGC") && shown.contains("/etc/default/etcd"), "{shown}");
    }
}

/// The library brings no program to the hosts. Only h1 has etcdplan, and its data directory has a blank after it.
pub(super) fn disks_are_found_for_a_recovery() {
    run(1, "echo 'ETCD_DATA_DIR=/var/lib/etcd/default ' >>/etc/default/etcd");
    let disks = |more: &str| {
        let file = variant(more);
        let wanted = etcdplan::internal::load(&file, &fs::read(&file).unwrap()).unwrap().topology;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let found = runtime.block_on(Machines::new(&wanted, &folder()).inspect_disks(&wanted));
        (found.disks().get("h1").is_some_and(Option::is_some), format!("{:?}", found.failures))
    };
    let (is_found, told) = disks("");
    assert!(is_found && told.contains("etcdplan is not installed there"), "{told}");
    let (is_found, told) = disks("host: { unit: none.service }");
    assert!(!is_found && told.contains("cannot find the member's data directory"), "{told}");
    assert!(disks("host: { unit: none.service, dataDir: /var/lib/etcd/default }").0);
}

/// The owner of a wrapper has not made the setting yet.
pub(super) fn a_restart_without_its_settings_is_no_success() {
    let file = variant("host: { settings: check }");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("name: h3\n", "name: h3\n    host: { env: { GOGC: '50' } }\n"))
        .unwrap();
    let drop_in = "/etc/systemd/system/etcd.service.d/wrapper.conf";
    run(3, &format!("printf '[Service]\\nExecStart=\\nExecStart=/bin/sh /opt/run\\n' >{drop_in}"));
    let restart = ["apply", "-f", &file, "--refresh", "--restart", "h3", "--yes"];
    run(3, "echo 'exec etcd --force-new-cluster' >/opt/run");
    assert!(etcdplan(&restart, 3).0.contains("force-new-cluster is set in `/opt/run`"));
    run(3, "echo 'exec etcd' >/opt/run");
    assert!(etcdplan(&restart, 5).1.contains("E0518"));
    run(3, "echo 'GOGC=50 exec etcd' >/opt/run");
    etcdplan(&restart, 0);
    assert!(etcdplan(&["apply", "-f", &file, "--refresh", "--yes"], 0).0.contains("No changes."));
    // A process that kept `GOGC` would be drift in the next story.
    run(3, &format!("rm {drop_in}; systemctl daemon-reload; systemctl restart etcd"));
}

/// etcd takes any text for `--auth-token`, and only then finds that it has no such type.
pub(super) fn a_setting_that_stops_etcd_is_corrected() {
    let sync = |setting: &str, status| {
        let file = variant(&format!("host: {{ env: {{ {setting} }} }}"));
        let (said, told) = etcdplan(&["apply", "-f", &file, "--refresh", "--yes"], status);
        said + &told
    };
    assert!(sync("ETCD_SNAPSHOT_COUNT: many", 3).contains("E0528"));
    // No rule knows this mistake, so the host's etcd must find it.
    assert!(
        sync("ETCD_LISTEN_METRICS_URLS: 'http://[fe80::1%25lo]:2381'", 3)
            .contains("expected IP in URL")
    );
    assert!(sync("ETCD_AUTH_TOKEN: 'jwt,pub-key=/etc/passwd'", 5).contains("invalid auth options"));
    assert!(sync("ETCD_AUTH_TOKEN: ''", 0).contains("0 added, 1 changed"));
}

/// The log has a disk of its own, which is not there at first. Then the other disk is lost.
pub(super) fn a_member_with_only_its_log_is_replaced() {
    let file = variant("");
    let text = fs::read_to_string(&file).unwrap();
    let replace = ["apply", "-f", &file, "--replace", "h4", "--yes"];
    fs::write(&file, text.replace("name: h4\n", "name: h4\n    host: { walDir: /fast/wal }\n"))
        .unwrap();
    assert!(etcdplan(&replace, 0).0.contains("`/fast` does not exist"));
    run(4, "systemctl stop etcd; rm -r /var/lib/etcd/default/member; ls /fast/wal/*.wal");
    let (plan, told) = etcdplan(&replace, 0);
    assert!(!(plan + &told).contains("W0514"));
}

/// The path of a copy of the topology file with one more line.
fn variant(line: &str) -> String {
    let file = folder().join("variant.yaml");
    fs::write(&file, format!("{}{line}\n", fs::read_to_string(topology()).unwrap())).unwrap();
    file.display().to_string()
}
