//! `extends`: how files are merged, and what their errors show. The errors are in `extends.txt`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use etcdplan::internal::load;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::sessions::{desk, play, run};

const HEAD: &str = "apiVersion: etcdplan/v1\n";

pub(crate) fn write(desk: &TempDir, name: &str, text: impl AsRef<[u8]>) {
    let path = desk.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// `prod/eu.yaml`, which extends `common/shared.yaml`. Each gets these further lines.
fn files(shared: &str, own: &str) -> TempDir {
    let desk = desk();
    let same = fs::read_to_string(desk.path().join("same.yaml")).unwrap();
    write(&desk, "common/shared.yaml", format!("{HEAD}{shared}\n"));
    write(&desk, "prod/eu.yaml", format!("{same}extends: ../common/shared.yaml\n{own}\n"));
    desk
}

fn printed_plan(folder: &Path, command: &str) -> Value {
    let printed = run(folder, &format!("{command} --restart all --format json"));
    serde_json::from_str(printed.strip_suffix("exit code 0\n\n").expect(&printed)).unwrap()
}

fn plan(desk: &TempDir) -> Value {
    printed_plan(desk.path(), "etcdplan plan -f prod/eu.yaml --live live.json")
}

#[test]
fn errors() {
    play("extends.txt", include_str!("extends.txt"), &files("", ""));
}

#[test]
fn the_result_is_that_of_one_file() {
    // The shared file, the cluster's file, and the same in one file.
    for [shared, own, merged] in [
        [
            "host: { unit: a, env: { A: a, B: a, C/D: a } }",
            "host: { env: { B: b, C/D: null, E: b } }",
            "host: { unit: a, env: { A: a, B: b, E: b } }",
        ],
        ["policy: { wipeRemoved: true }", "policy: ~", ""],
        [
            "driver: { kind: exec, exec: { start: [a, b], stop: [a] } }",
            "driver: { exec: { start: [c] } }",
            "driver: { kind: exec, exec: { start: [c], stop: [a] } }",
        ],
        ["driver: { kind: ssh, ssh: { user: a } }", "driver: { kind: manual }", ""],
        [
            "driver: { ssh: { configFile: ./config } }",
            "driver: { kind: ssh }",
            "driver: { kind: ssh, ssh: { configFile: ../common/config } }",
        ],
        [
            "connect: { caFile: ../ca, certFile: /cert, keyFile: key, passwordFile: login }",
            "connect: { keyFile: own }",
            "connect: { caFile: ../ca, certFile: /cert, keyFile: own, passwordFile: ../common/login }",
        ],
        [
            "driver: { kind: process, process: { etcd: bin/etcd, root: . } }",
            "",
            "driver: { kind: process, process: { etcd: ../common/bin/etcd, root: ../common } }",
        ],
        [
            "driver: { kind: exec, exec: { stop: [bin/stop, a/b, ./c/, ./d e] } }",
            "",
            "driver: { kind: exec, exec: { stop: [../common/bin/stop, a/b, ../common/c/, ./d e] } }",
        ],
        [
            "hooks: { beforeStop: [sh, ./drain] }",
            "",
            "hooks: { beforeStop: [sh, ../common/drain] }",
        ],
        ["policy: { backupDir: backups }", "", "policy: { backupDir: ../common/backups }"],
        ["host: { dataDir: data }", "", "host: { dataDir: data }"],
    ] {
        let desk = files(shared, own);
        let (two, one) = (plan(&desk), plan(&files("", merged)));
        assert_eq!([&two["topology"], &two["requires"]], [&one["topology"], &one["requires"]]);
        assert!(run(desk.path(), "etcdplan validate common").contains(": valid as a shared file"));
    }
}

#[test]
fn a_chain_gives_the_same_topology_from_every_folder() {
    let desk = files("extends: ../all.yaml\nconnect: { user: b }", "");
    write(&desk, "all.yaml", format!("{HEAD}connect: {{ user: a, caFile: pki/ca }}"));
    let topology = plan(&desk)["topology"].take();
    assert_eq!([&topology["connect"]["user"], &topology["connect"]["caFile"]], ["b", "../pki/ca"]);
    for file in ["eu.yaml", "$PWD/eu.yaml", "../prod/./eu.yaml", "- < eu.yaml"] {
        let command = format!("etcdplan plan --live ../live.json -f {file}");
        assert_eq!(printed_plan(&desk.path().join("prod"), &command)["topology"], topology);
    }
}

#[test]
fn a_path_leaves_a_linked_folder_as_it_does_in_the_shell() {
    let desk = files("connect: { caFile: ../ca }", "");
    write(&desk, "far/ca", "");
    fs::rename(desk.path().join("common"), desk.path().join("far/common")).unwrap();
    symlink("far/common", desk.path().join("common")).unwrap();
    let path = plan(&desk)["topology"]["connect"]["caFile"].take();
    assert!(desk.path().join("prod").join(path.as_str().unwrap()).exists(), "{path}");
}

#[test]
fn a_plan_reveals_nothing_of_a_shared_secret() {
    for (own, shown) in [("", json!("(withheld)")), ("host: null", Value::Null)] {
        let with = |secret| plan(&files(&format!("host: {{ env: {{ A_TOKEN: {secret} }} }}"), own));
        // Only the slow digests, and the ids that cover them, depend on the value.
        let [one, other] = ["one", "other"].map(with);
        assert_eq!((&one["source"], &one["topology"]), (&other["source"], &other["topology"]));
        assert_eq!(one == other, shown.is_null());
        assert_eq!(with("one")["topology"]["host"]["env"]["A_TOKEN"], shown);
    }
}

#[test]
fn no_other_file_is_quoted() {
    let desk = desk();
    write(&desk, "plain.yaml", "planted: [");
    write(&desk, "mention.yaml", "# apiVersion: etcdplan/v1\nplanted: /etc/etcdplan/vault");
    write(&desk, "secret.yaml", format!("apiVersion: v1\nplanted: |\n  {HEAD}"));
    write(&desk, "script.sh", format!("login planted\n{HEAD}"));
    run(desk.path(), "mkfifo pipe.yaml; ln -s /proc/self/environ link.yaml");
    let files =
        ["plain.yaml", "mention.yaml", "secret.yaml", "script.sh", "pipe.yaml", "link.yaml"];
    let special = ["-", ".", "/dev/stdin", "/dev/fd/0", "/dev/zero", "/proc/self/environ", "\\0"];
    for name in files.into_iter().chain(special) {
        write(&desk, "own.yaml", format!("{HEAD}extends: \"{name}\""));
        let command = format!("echo '{HEAD}planted: 1' | A=planted etcdplan validate own.yaml");
        let printed = run(desk.path(), &command);
        assert!(printed.contains("own.yaml:2:10") && !printed.contains("planted"), "{printed}");
    }
    assert!(!run(desk.path(), "etcdplan validate mention.yaml").contains("planted"));
}

#[test]
fn a_file_that_is_loaded_alone_opens_no_other() {
    let findings = load("a.yaml", format!("{HEAD}extends: examples/grow.yaml").as_bytes());
    assert_eq!(findings.unwrap_err()[0].message.as_str(), "this file cannot have `extends`");
}
