//! Members that hold different data: each is restored from a backup of its own.

use std::fs;
use std::process::Command;

use etcd_client::GetOptions;
use etcdplan::internal::{Cluster, Job, Settings, load};
use support::{PASSWORD, Program, Servers};
use tempfile::TempDir;

use crate::changes::Stage;
use crate::writers::{Writers, connect};

/// A cluster of m2, m3 and m4, in which m2 leads. Each has the keys in one of these words, a letter each.
async fn restored(program: &Program, keys: [&str; 3]) -> Stage {
    let stage =
        Stage { servers: Servers::start(program, 0, None, &[]), folder: TempDir::new().unwrap() };
    let (servers, folder) = (&stage.servers, stage.folder.path());
    stage.write("m2 m3 m4");
    let topology =
        load("test.yaml", &fs::read(folder.join("test.yaml")).unwrap()).unwrap().topology;
    let peers = [2, 3, 4].map(|n| format!("m{n}={}", servers.peer_url(n))).join(",");
    let tool =
        [program.path("etcdutl"), program.path("etcdctl")].into_iter().find(|it| it.exists());
    for (n, keys) in (2..).zip(keys) {
        let source = Servers::start(program, 1, None, &[]);
        let mut client = connect(&source.client_url(1)).await.unwrap();
        for key in keys.chars() {
            client.put(format!("key/{key}"), "", None).await.unwrap();
        }
        let backup = source.file("backup.db");
        source.etcdctl(&["snapshot", "save", backup.to_str().unwrap()]);
        let mut restore = Command::new(tool.as_ref().unwrap());
        restore.args(["snapshot", "restore"]).arg(backup).args(["--name", &format!("m{n}")]);
        restore.args([
            "--initial-cluster",
            &peers,
            "--initial-advertise-peer-urls",
            &servers.peer_url(n),
        ]);
        restore
            .arg("--data-dir")
            .arg(folder.join(format!("hosts/m{n}/{}/data", servers.address(n))));
        assert!(restore.output().unwrap().status.success());
    }
    for entry in &topology.members {
        let home = folder.join(format!("hosts/{}/{}", entry.name, entry.address()));
        let mut start = Command::new("sh");
        start.args([
            "-c",
            r#""$0" --bcrypt-cost 4 --data-dir "$PWD/data" >etcd.log 2>&1 & echo $! >etcd.pid"#,
        ]);
        start.arg(program.path("etcd")).current_dir(home).envs(Job::at_home(entry).settings());
        support::assert_succeeds(&mut start);
    }
    let endpoints = topology.connect.endpoints;
    let cluster = Cluster::new(Settings { endpoints, ..Settings::default() }).unwrap();
    let seen = crate::until(&cluster, "voters=(m2 m3 m4)").await;
    let m2 = seen.members.iter().find(|member| crate::number(member) == 2).unwrap();
    let leader = servers.client_url(crate::number(crate::find(&seen, true)));
    connect(&leader).await.unwrap().move_leader(m2.id.0).await.unwrap();
    stage
}

/// The keys of each member.
async fn keys(stage: &Stage) -> Vec<String> {
    let mut all = Vec::new();
    for n in 2..=4 {
        let mut client = connect(&stage.servers.client_url(n)).await.unwrap();
        let found = client.get("key/", Some(GetOptions::new().with_prefix())).await.unwrap();
        all.push(found.kvs().iter().map(|it| &it.key_str().unwrap()[4..]).collect());
    }
    all
}

const M2_DIFFERS: &str = "the data of m2 differs from that of m3, m4";

#[tokio::test]
#[ignore = "long"]
async fn a_leader_that_lacks_keys_is_found_under_load_and_replaced() {
    for program in Program::all() {
        let stage = restored(&program, ["a", "abc", "abc"]).await;
        assert!(stage.run("status -f test.yaml", 3).contains(M2_DIFFERS));
        let writers = Writers::start(&stage.endpoints());
        stage.write("m2 m5 m6");
        assert!(stage.run("apply -f test.yaml --yes", 3).contains(M2_DIFFERS));

        // A plan from before the difference was known is stopped before its first step.
        let mut live: serde_json::Value =
            serde_json::from_str(&stage.run("observe -f test.yaml", 0)).unwrap();
        live.as_object_mut().unwrap().remove("data").unwrap();
        fs::write(stage.folder.path().join("live.json"), live.to_string()).unwrap();
        stage.run("plan -f test.yaml --live live.json -o plan.json", 0);
        assert!(stage.run("apply plan.json --yes", 3).contains(M2_DIFFERS));

        stage.write("m2 m3 m4");
        stage.run("apply -f test.yaml --replace m2 --yes", 0);
        writers.verify(&stage.servers.client_url(2)).await;
        assert_eq!(keys(&stage).await, ["abc"; 3]);
        let data = stage.folder.path().join(format!("hosts/m2/{}/data", stage.servers.address(2)));
        let databases = fs::read_dir(data).unwrap().map(|it| it.unwrap().path().join("snap/db"));
        assert_eq!(databases.filter(|it| it.exists()).count(), 2);
    }
}

/// The revisions are equal here, so only the hashes differ.
#[tokio::test]
#[ignore = "long"]
async fn a_minority_can_be_trusted() {
    let stage = restored(&Program::all().pop().unwrap(), ["ab", "ab", "xy"]).await;
    assert!(!stage.run("backup -f test.yaml backups", 0).contains("has the data of m4"));
    assert!(stage.run("backup -f test.yaml backups --trust m4", 0).contains("has the data of m4"));
    stage.run("plan -f test.yaml --replace m2,m3", 3);
    stage.run("plan -f test.yaml --replace m2,m3 --trust m4 -o plan.json", 0);
    stage.run("apply plan.json --yes", 0);
    assert_eq!(keys(&stage).await, ["xy"; 3]);
}

#[tokio::test]
#[ignore = "long"]
async fn revisions_show_it_in_a_large_database_and_to_a_user_without_a_role() {
    // Under write load, a difference of one revision can hide among the writes that are not applied yet.
    const MANY: &str = "abcdefghijklmnopqrstuvwxyz";
    for program in Program::all() {
        let stage = restored(&program, ["a", MANY, MANY]).await;
        let mut client = connect(&stage.servers.client_url(3)).await.unwrap();
        for _ in 0..20 {
            client.put("large", vec![0; 1 << 20], None).await.unwrap();
        }
        let writers = Writers::start(&stage.endpoints());
        assert!(stage.run("status -f test.yaml", 3).contains(M2_DIFFERS));
        writers.verify(&stage.servers.client_url(3)).await;
        for user in ["root", "plain"] {
            client.user_add(user, PASSWORD, None).await.unwrap();
        }
        client.user_grant_role("root", "root").await.unwrap();
        client.auth_enable().await.unwrap();
        let told = stage.run(&format!("status -f test.yaml --user plain:{PASSWORD}"), 3);
        assert!(told.contains(M2_DIFFERS), "{told}");
    }
}

#[tokio::test]
#[ignore = "long"]
async fn writes_and_compactions_are_no_difference() {
    for program in Program::all() {
        let stage = restored(&program, ["ab"; 3]).await;
        let mut client = connect(&stage.servers.client_url(3)).await.unwrap();
        let writers = Writers::start(&stage.endpoints());
        for _ in 0..10 {
            client.put("gone", "", None).await.unwrap();
            let deleted = client.delete("gone", None).await.unwrap();
            client.compact(deleted.header().unwrap().revision(), None).await.unwrap();
            let told = stage.run("observe -f test.yaml", 0);
            assert!(!told.contains("\"groups\""), "{told}");
        }
        writers.verify(&stage.servers.client_url(3)).await;
    }
}
