//! A backup is either complete or absent.

use std::fs;
use std::path::Path;
use std::process::Command;

use etcdplan::etcd::Cluster;
use etcdplan::url::Urls;
use serde_json::{Value, json};
use support::{Fault, Program, Relay, Servers};

use crate::changes::Stage;
use crate::{connect, settings, until};

/// A backup's hash, revision, key count and size, as etcd's `snapshot status` reports them.
fn status(program: &Program, file: &Path) -> Vec<String> {
    let tool = ["etcdutl", "etcdctl"].map(|name| program.path(name));
    let tool = tool.iter().find(|tool| tool.exists()).unwrap();
    let ran =
        Command::new(tool).env("ETCDCTL_API", "3").args(["snapshot", "status"]).arg(file).output();
    let ran = ran.unwrap();
    assert!(ran.status.success(), "{ran:?}");
    String::from_utf8(ran.stdout).unwrap().split(", ").map(|word| word.trim().to_owned()).collect()
}

#[tokio::test]
async fn a_backup_is_whole_or_not_there() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        let cluster = connect(&servers);
        let live = until(&cluster, "voters=(m1)").await;
        let value = "x".repeat(100_000);
        for i in 0..20 {
            servers.etcdctl(&["put", &format!("key/{i}"), &value]);
        }
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("backup.db");
        let size = cluster.backup(&live, &file).await.unwrap();
        assert_eq!(fs::metadata(&file).unwrap().len(), size);
        // 20 writes after the first revision.
        assert_eq!(status(&program, &file)[1], "21");
        let refused = cluster.backup(&live, &file).await.unwrap_err();
        assert_eq!(refused.code, "E0473");
        assert_eq!(fs::metadata(&file).unwrap().len(), size, "it was overwritten");

        let door = format!("{}:2379", servers.address(9));
        let relay = Relay::open(&door, &format!("{}:2379", servers.address(1)));
        let endpoints = Urls::observed(&[format!("http://{door}")]);
        let cluster = Cluster::new(etcdplan::etcd::Settings { endpoints, ..settings(&servers) });
        let cluster = cluster.unwrap();
        let mut live = until(&cluster, "voters=(m1)").await;
        live.members[0].endpoint =
            Some(Urls::observed(&[format!("http://{door}")]).first().unwrap().clone());
        relay.fail_after(1_000_000, Fault::Cut);
        let refused = cluster.backup(&live, &folder.path().join("cut.db")).await.unwrap_err();
        assert!(relay.has_failed() && refused.code == "E0473", "{refused}");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "something is left");
    }
}

#[test]
fn backups_are_rotated_and_verified() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        servers.etcdctl(&["put", "key", "value"]);
        let stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
        stage.write("m1");
        let path = |name: &str| stage.folder.path().join(name);
        let run = |line: &str, code| {
            let mut command = stage.command(&format!("backup {line} --format json"));
            let output = command.env("PATH", program.path("")).output().unwrap();
            assert_eq!(output.status.code(), Some(code), "{output:?}");
            serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()
        };
        assert!(!stage.run("backup -f test.yaml .", 0).contains("Warning"));
        let (first, second) = (run("-f test.yaml -o b", 0), run("-f test.yaml -o b", 0));
        run("-f test.yaml b", 0);
        for other in [
            "test-2-2020-01-01T000000Z.db",
            "test-0000000000000007-rev1-20200101T000000Z.db",
            "test-0123456789abcdef.db",
            "test-2020-01-01T000000Z.db.gz",
        ] {
            fs::write(path("b").join(other), "").unwrap();
        }
        // A failed backup neither stays nor displaces one.
        run("-f test.yaml -o b --keep 1 --etcdutl /bin/false", 1);
        assert_eq!(run("-f test.yaml -o b --keep 2", 0)["deleted"], json!([first["path"]]));
        assert_eq!(fs::read_dir(path("b")).unwrap().count(), 7);
        assert_eq!([&second["revision"], &second["askedAtRevision"]], [2, 2]);

        let good = second["path"].as_str().unwrap();
        let mut bytes = fs::read(path(good)).unwrap();
        fs::write(path("cut"), &bytes[..bytes.len() - 32]).unwrap();
        bytes[9000] ^= 1;
        fs::write(path("changed"), bytes).unwrap();
        fs::write(path("empty"), "").unwrap();
        assert_eq!(run(&format!("verify {good}"), 0)["backups"][0]["sha256"], second["sha256"]);
        let told = run(&format!("verify changed cut {good} empty test.yaml missing"), 1);
        let codes: Vec<_> = told["bad"].as_array().unwrap().iter().map(|it| &it["code"]).collect();
        assert_eq!(codes, ["E0474", "E0475", "E0476", "E0479", "E0130"]);
    }
}
