//! Messages name the cause that was seen.

use std::fs;
use std::process::Command;

use support::{PASSWORD, Program, Servers};
use tempfile::TempDir;

use crate::changes::{Stage, entries};

/// One server, and a file with these sections and members.
fn stage(sections: &str, members: &str) -> Stage {
    let servers = Servers::start(&Program::all().pop().unwrap(), 1, None, &[]);
    let members = entries(&servers, members);
    let stage = Stage { servers, folder: TempDir::new().unwrap() };
    let text = format!("apiVersion: etcdplan/v2\n{sections}\nmembers:\n{members}");
    fs::write(stage.folder.path().join("test.yaml"), text).unwrap();
    stage
}

#[test]
fn a_new_member_of_another_cluster_is_named() {
    let sections = "cluster: { name: test }\npolicy: { allowEvenVoters: true }\n\
                    driver: { kind: exec, exec: { start: [sh, start.sh] } }";
    let stage = stage(sections, "m1 m2");
    let (folder, etcd) = (stage.folder.path(), stage.servers.program.path("etcd"));
    let home = folder.join("hosts/m2/host");
    fs::create_dir_all(&home).unwrap();
    let start_as = |state: &str| {
        let script = format!(
            "cd hosts/m2/host; ETCD_INITIAL_CLUSTER_STATE={state} ETCD_DATA_DIR=data '{}' >etcd.log 2>&1 & echo $! >etcd.pid",
            etcd.display()
        );
        fs::write(folder.join("start.sh"), script).unwrap();
    };
    start_as("new");
    let told = stage.run("apply -f test.yaml --yes", 5);
    assert!(told.contains("the etcd that runs as m2 belongs to another cluster"), "{told}");
    assert!(!told.contains("--step-timeout"), "{told}");

    stage.kill(&["m2"]);
    fs::rename(home.join("data"), home.join("data.old")).unwrap();
    start_as("existing");
    stage.run("apply -f test.yaml --yes", 0);
}

#[test]
fn status_and_backup_notice_another_cluster() {
    let stage = stage("cluster: { name: test, id: \"1234\" }", "m1");
    for command in ["status -f test.yaml", "backup -f test.yaml backups"] {
        assert!(stage.run(command, 3).contains("this is not the cluster in the file"));
    }
    assert!(!stage.folder.path().join("backups").exists());
}

#[test]
fn a_user_without_a_password_is_named() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, None, &[]);
        servers.etcdctl(&["user", "add", "bare", "--no-password"]);
        servers.enable_users();
        let mut status = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
        status.args([
            "status",
            "--endpoints",
            &servers.client_url(1),
            "--user",
            &format!("bare:{PASSWORD}"),
        ]);
        let told = String::from_utf8(status.output().unwrap().stderr).unwrap();
        // etcd 3.4 answers as it does for a wrong password.
        let is_named =
            told.contains("has no password in etcd") || told.contains("does not accept user");
        assert!(is_named, "{}: {told}", program.version);
    }
}
