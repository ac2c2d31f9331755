//! `backup verify --restore`.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;
use support::{Program, Servers};
use tokio::time::Instant;

use crate::PATIENCE;

/// A stopped cluster's backup, `saved.db`, with two keys, their history, and users.
fn with_backup(program: &Program) -> Servers {
    let mut servers = Servers::start(program, 1, None, &[]);
    for key in ["a", "a", "a", "b", "gone"] {
        servers.etcdctl(&["put", key, "value"]);
    }
    servers.etcdctl(&["del", "gone"]);
    servers.enable_users();
    // A new cluster records its version after some seconds.
    let version = format!("clusterVersion{}", program.version.rsplit_once('.').unwrap().0);
    until("the version is recorded", &|| {
        servers.etcdctl(&["snapshot", "save", servers.file("saved.db").to_str().unwrap()]);
        String::from_utf8_lossy(&fs::read(servers.file("saved.db")).unwrap()).contains(&version)
    });
    servers.kill(1);
    fs::create_dir(scratch(&servers)).unwrap();
    servers
}

/// Too long for the path of a socket.
fn scratch(servers: &Servers) -> PathBuf {
    servers.file(&"long".repeat(30))
}

fn verify(servers: &Servers, flags: &str) -> Command {
    let mut verify = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    verify
        .args(["backup", "verify", "--restore"])
        .args(flags.split(' '))
        .current_dir(servers.file(""));
    verify.env("TMPDIR", scratch(servers)).env("PATH", servers.file("no-programs"));
    verify
}

fn failure(mut verify: Command) -> String {
    let output = verify.output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

pub(crate) fn until(what: &str, is_done: &dyn Fn() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < PATIENCE, "{what}");
        sleep(Duration::from_millis(50));
    }
}

fn is_empty(folder: &Path) -> bool {
    fs::read_dir(folder).unwrap().count() == 0
}

/// Puts a script in the place of etcd, beside its real tools. It prints a version as etcd does.
fn fake_etcd(servers: &Servers, version: &str, script: &str) {
    let tool = ["etcdutl", "etcdctl"]
        .into_iter()
        .find(|tool| servers.program.path(tool).exists())
        .unwrap();
    let _ = symlink(servers.program.path(tool), servers.file(tool));
    let text = format!(
        "#!/bin/sh\n[ \"$1\" != --version ] || {{ echo 'etcd Version: {version}'; exit; }}\n{script}\n"
    );
    fs::write(servers.file("etcd"), text).unwrap();
    fs::set_permissions(servers.file("etcd"), fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn a_backup_is_restored_and_read() {
    for program in Program::all() {
        let servers = with_backup(&program);
        let told = failure(verify(&servers, "saved.db"));
        assert!(told.contains("`etcd` was not found") && told.contains("etcdutl"), "{told}");

        let flags = format!("saved.db --format json --etcd {}", program.path("etcd").display());
        let output = verify(&servers, &flags).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let backup = serde_json::from_slice::<Value>(&output.stdout).unwrap()["backups"][0].take();
        for found in [&backup, &backup["restored"]] {
            assert_eq!((&found["revision"], &found["keys"]), (&7.into(), &2.into()), "{backup}");
        }
        assert!(program.version.starts_with(backup["needsEtcd"].as_str().unwrap()), "{backup}");
        assert!(is_empty(&scratch(&servers)));
    }
}

/// A restore raises the revision by an entry without a key.
#[test]
fn a_backup_of_a_restored_cluster_passes() {
    let bumps = |program: &Program| !program.version.starts_with("3.4");
    let Some(program) = Program::all_with("`--bump-revision`", bumps).pop() else { return };
    let mut servers = Servers::start(&program, 1, None, &[]);
    let save = |servers: &Servers, name| {
        servers.etcdctl(&["put", "key", name]);
        servers.etcdctl(&["snapshot", "save", servers.file(name).to_str().unwrap()]);
    };
    save(&servers, "first.db");
    servers.kill(1);
    fs::remove_dir_all(servers.data_dir(1)).unwrap();
    let tool = ["etcdutl", "etcdctl"].map(|tool| program.path(tool));
    let mut restore = Command::new(tool.iter().find(|tool| tool.exists()).unwrap());
    restore.args(["snapshot", "restore", "--bump-revision=1000", "--mark-compacted", "--name=m1"]);
    restore.arg(format!("--initial-cluster=m1={}", servers.peer_url(1)));
    restore.arg(format!("--initial-advertise-peer-urls={}", servers.peer_url(1)));
    restore.arg(servers.file("first.db")).arg("--data-dir").arg(servers.data_dir(1));
    assert!(restore.output().unwrap().status.success());
    servers.restart_until_ready(1);
    save(&servers, "second.db");
    fs::create_dir(scratch(&servers)).unwrap();
    let flags = format!("second.db --format json --etcd {}", program.path("etcd").display());
    let output = verify(&servers, &flags).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["backups"][0]["keys"], 1);
}

#[test]
#[ignore = "long: it needs etcd 3.4"]
fn no_etcd_starts_that_would_contact_the_real_members() {
    let servers = with_backup(&Program::release("3.4"));
    let started = servers.file("started");
    fake_etcd(&servers, "3.6.0", &format!(": >{}", started.display()));
    let told = failure(verify(&servers, "saved.db --etcd ./etcd"));
    assert!(told.contains("too old") && !started.exists(), "{told}");

    let newer = Program::release("3.6");
    let [etcd, etcdutl] = ["etcd", "etcdutl"].map(|name| newer.path(name).display().to_string());
    let mut verify = verify(&servers, &format!("saved.db --etcd {etcd} --etcdutl {etcdutl}"));
    let output = verify.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_failure_is_explained() {
    let servers = with_backup(&Program::all()[0]);
    fake_etcd(&servers, "3.3.1", "");
    let told = failure(verify(&servers, "saved.db --etcd ./etcd"));
    assert!(told.contains("or later"), "{told}");
    fake_etcd(&servers, &servers.program.version, "echo 'panic: no luck'; echo more; exit 2");
    let told = failure(verify(&servers, "saved.db --etcd ./etcd"));
    assert!(told.contains("was not restored") && told.contains("panic: no luck"), "{told}");
    assert!(is_empty(&scratch(&servers)));
}

#[test]
fn nothing_is_left_after_a_signal() {
    let servers = with_backup(&Program::all()[0]);
    let pid_file = servers.file("etcd.pid");
    fake_etcd(
        &servers,
        &servers.program.version,
        &format!("echo $$ >{}; exec sleep 600", pid_file.display()),
    );
    for signal in ["-INT", "-KILL"] {
        fs::write(&pid_file, "").unwrap();
        let mut drill = verify(&servers, "saved.db --etcd ./etcd");
        drill.env("PATH", "/usr/bin:/bin").stdout(Stdio::null()).stderr(Stdio::null());
        let mut drill = drill.spawn().unwrap();
        let pid = || fs::read_to_string(&pid_file).unwrap();
        until("etcd starts", &|| pid().ends_with('\n'));
        Command::new("kill").args([signal, &drill.id().to_string()]).output().unwrap();
        let code = drill.wait().unwrap().code();
        assert!(signal == "-KILL" || (code == Some(130) && is_empty(&scratch(&servers))));
        until("the directory is deleted", &|| is_empty(&scratch(&servers)));
        until("etcd ends", &|| !Path::new(&format!("/proc/{}/exe", pid().trim())).exists());
    }
}
