//! Defragmenting, a full database and damaged data, while clients write.
//!
//! The stories with kills wait for the lock of each killed run, so they run in the tier `kills`, or by name:
//! `cargo test --test live upkeep -- --include-ignored --nocapture`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions};
use serde_json::Value;
use support::{PASSWORD, Program, Servers};
use tempfile::TempDir;

use crate::changes::Stage;
use crate::writers::{Writers, connect};

const MIB: u64 = 1 << 20;

fn newest() -> Program {
    Program::all().pop().unwrap()
}

/// A cluster whose members have a quota of 8 MiB.
fn with_small_quota(program: &Program, members: &str) -> Stage {
    let stage =
        Stage { servers: Servers::start(program, 1, None, &[]), folder: TempDir::new().unwrap() };
    stage.write(members);
    set_quota(&stage, 8 * MIB);
    stage.replace_seed();
    stage
}

fn set_quota(stage: &Stage, bytes: u64) {
    let file = stage.folder.path().join("test.yaml");
    let quota = format!("env: {{ ETCD_QUOTA_BACKEND_BYTES: \"{bytes}\",");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("env: {", &quota)).unwrap();
}

async fn client(stage: &Stage) -> Client {
    connect(&stage.servers.client_url(3)).await.unwrap()
}

/// Writes until etcd refuses, and its alarm shows.
async fn fill(stage: &Stage, key: impl Fn(u32) -> String) {
    let mut client = client(stage).await;
    for n in 0.. {
        let written = client.put(key(n), vec![7; 100 << 10], None).await;
        if written.is_err_and(|error| error.to_string().contains("space exceeded"))
            && !client.status().await.unwrap().errors().is_empty()
        {
            break;
        }
    }
}

/// Leaves about 6 MiB of free pages in each database.
async fn fragment(stage: &Stage) {
    let mut client = client(stage).await;
    for _ in 0..60 {
        client.put("large", vec![7; 100 << 10], None).await.unwrap();
    }
    let revision = client.put("large", "kept", None).await.unwrap().header().unwrap().revision();
    client.compact(revision, Some(CompactionOptions::new().with_physical())).await.unwrap();
}

fn sizes(stage: &Stage) -> Vec<u64> {
    let status = stage.command("status -f test.yaml --format json").output().unwrap();
    let status: Value = serde_json::from_slice(&status.stdout).unwrap();
    status["members"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|it| it["dbSizeBytes"].as_u64())
        .collect()
}

/// Runs a command until it ends by itself, killing it whenever it begins an action for the first time. Returns
/// those actions, and what the last run printed.
fn kill_in_each_step(stage: &Stage, line: &str) -> (BTreeSet<String>, String) {
    let _ = fs::remove_dir_all(stage.folder.path().join("etcdplan"));
    let acts = || -> BTreeSet<_> {
        let lines =
            stage.journals().into_iter().filter_map(|it| serde_json::from_str::<Value>(&it).ok());
        let name =
            |act: &Value| Some(format!("{} {}", act["kind"].as_str()?, act["member"].as_str()?));
        lines.filter_map(|line| name(&line["act"])).collect()
    };
    let path = stage.folder.path().join("apply.log");
    loop {
        let (before, log) = (acts(), File::create(&path).unwrap());
        let output = Stdio::from(log.try_clone().unwrap());
        let mut apply = stage.command(line).stdout(output).stderr(log).spawn().unwrap();
        while acts() == before {
            if let Some(status) = apply.try_wait().unwrap() {
                let told = fs::read_to_string(&path).unwrap();
                assert_eq!(status.code(), Some(0), "{told}");
                return (before, told);
            }
            sleep(Duration::from_millis(1));
        }
        stage.kill_apply(&mut apply);
    }
}

#[tokio::test]
#[ignore = "long"]
async fn a_full_cluster_takes_writes_again() {
    for program in Program::all() {
        let stage = with_small_quota(&program, "m2 m3 m4");
        let writers = Writers::start(&stage.endpoints());
        fill(&stage, |_| "large".to_owned()).await;
        assert!(stage.run("status -f test.yaml", 3).contains("--free-space"));
        let (killed, _) = kill_in_each_step(&stage, "apply -f test.yaml --free-space --yes");
        assert_eq!(
            killed.iter().filter(|it| it.starts_with("defragment")).count(),
            3,
            "{killed:?}"
        );
        client(&stage).await.put("after", "", None).await.unwrap();
        assert_eq!(client(&stage).await.get("large", None).await.unwrap().count(), 1);
        assert!(sizes(&stage).iter().all(|size| *size < 4 * MIB));
        let (count, _) = writers.verify(&stage.servers.client_url(3)).await;
        println!("{}: killed in {killed:?}; {count} writes", program.version);
    }
}

#[tokio::test]
#[ignore = "long"]
async fn a_full_learner_is_replaced() {
    let stage = with_small_quota(&newest(), "m2 m3 m4");
    stage.write("m2 m3 m4 m5");
    set_quota(&stage, 8 * MIB);
    // The members' files differ in size, by when each has committed. With a smaller quota, the learner is always the full one.
    stage.edit(|file| {
        file["members"][3]["role"] = "learner".into();
        file["members"][3]["host"]["env"]["ETCD_QUOTA_BACKEND_BYTES"] =
            (6 * MIB).to_string().into();
    });
    stage.run("apply -f test.yaml --yes", 0);
    fill(&stage, |_| "large".to_owned()).await;
    let told = stage.run("apply -f test.yaml --free-space --yes", 5);
    assert!(told.contains("--replace m5 --allow-outage"), "{told}");
    let told = stage.run("apply -f test.yaml --replace m5 --allow-outage --yes", 0);
    assert!(told.contains("makes the voters write a raft snapshot"), "{told}");
    stage.run("apply -f test.yaml --free-space --yes", 0);
    assert!(sizes(&stage).iter().all(|size| *size < 4 * MIB));
    client(&stage).await.put("after", "", None).await.unwrap();
}

/// During an alarm, some versions of etcd let every user compact.
#[test]
fn a_user_without_root_keeps_the_history() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &["--quota-backend-bytes=1000000"]);
        let mut stage = Stage { servers, folder: TempDir::new().unwrap() };
        stage.write("m1");
        stage.servers.enable_users();
        let value = "x".repeat(100_000);
        while stage.servers.try_etcdctl(&["put", "key", &value]).is_ok() {}
        let apply = "apply -f test.yaml --free-space --allow-outage --yes";
        let told = stage.run(&format!("{apply} --user locker:{PASSWORD}"), 3);
        assert!(told.contains("etcd would refuse"), "{told}");
        stage.servers.etcdctl(&["get", "key", "--rev", "2", "--keys-only"]);
    }
}

/// Adds keys until `--free-space` no longer makes room.
async fn stay_full(stage: &Stage) {
    // Free pages make room for a few more keys.
    let mut round = 0;
    let told = loop {
        let apply = stage.command("apply -f test.yaml --free-space --yes").output().unwrap();
        if !apply.status.success() {
            break String::from_utf8([apply.stdout, apply.stderr].concat()).unwrap();
        }
        round += 1;
        assert!(round < 20, "the database never stays full");
        fill(stage, |n| format!("more/{round}/{n}")).await;
    };
    assert!(told.contains("E0383"), "{told}");
}

#[tokio::test]
#[ignore = "long"]
async fn deleted_keys_make_room() {
    let stage = with_small_quota(&newest(), "m2 m3 m4");
    fill(&stage, |n| format!("large/{n}")).await;
    stay_full(&stage).await;
    client(&stage)
        .await
        .delete("large/", Some(etcd_client::DeleteOptions::new().with_prefix()))
        .await
        .unwrap();
    stage.run("apply -f test.yaml --free-space --yes", 0);
    client(&stage).await.put("after", "", None).await.unwrap();
}

#[tokio::test]
#[ignore = "long"]
async fn keys_that_fill_the_quota_need_a_larger_one() {
    let stage = with_small_quota(&newest(), "m2 m3 m4");
    stage.run("plan -f test.yaml --restart all -o small.json", 0);
    fill(&stage, |n| format!("large/{n}")).await;
    let told = stage.run("apply -f test.yaml --defragment m2 --yes", 0);
    assert!(told.contains("destroyed.\nBut the NOSPACE alarm still blocks writes."), "{told}");
    stay_full(&stage).await;
    stage.write("m2 m3 m4");
    set_quota(&stage, 32 * MIB);
    stage.run("apply -f test.yaml --restart all --yes", 0);
    stage.run("apply -f test.yaml --free-space --yes", 0);
    // The applies during the alarm count: the older plan would bring back the small quota.
    assert!(stage.run("apply small.json --yes", 4).contains("changed since this plan was made"));
    client(&stage).await.put("after", "", None).await.unwrap();
}

#[tokio::test]
#[ignore = "long"]
async fn a_rolling_restart_goes_on_when_the_database_becomes_full() {
    let stage = Stage::new(&newest(), "m2 m3 m4");
    let acts = || stage.journals().iter().filter(|line| line.contains("\"act\":")).count();
    let (before, mut client) = (acts(), client(&stage).await);
    let mut apply = stage.command("apply -f test.yaml --restart all --yes --step-timeout 60s");
    let mut apply = apply.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    while acts() == before
        || client.alarm(AlarmAction::Activate, AlarmType::Nospace, None).await.is_err()
    {
        assert_eq!(apply.try_wait().unwrap(), None, "the run has ended before the alarm");
        sleep(Duration::from_millis(50));
    }
    let apply = apply.wait_with_output().unwrap();
    let told = String::from_utf8(apply.stderr).unwrap();
    assert_eq!(apply.status.code(), Some(3), "{told}");
    assert!(
        told.contains("only this machine has the record") && told.contains("[4/4] restart"),
        "{told}"
    );
}

#[tokio::test]
#[ignore = "long"]
async fn a_dead_member_does_not_keep_the_cluster_full() {
    let stage = with_small_quota(&newest(), "m2 m3 m4");
    fill(&stage, |_| "large".to_owned()).await;
    stage.kill(&["m4"]);
    assert!(stage.run("plan -f test.yaml --free-space", 3).contains("--allow-outage"));
    stage.run("plan -f test.yaml --free-space --allow-outage -o plan.json", 0);
    let told = stage.run("apply plan.json --yes", 0);
    assert!(told.contains("verified: 2 of 3 members agree"), "{told}");
    client(&stage).await.put("after", "", None).await.unwrap();
}

#[tokio::test]
#[ignore = "long"]
async fn a_run_that_continues_skips_what_is_defragmented() {
    let stage = Stage::new(&newest(), "m2 m3 m4");
    fragment(&stage).await;
    stage.run("plan -f test.yaml --defragment all -o plan.json", 0);
    stage.run("apply plan.json --yes --until 1", 0);
    let again = stage.run("plan -f test.yaml --defragment all", 0);
    assert_eq!(again.matches("  defragment m").count(), 2, "{again}");
    let told = stage.run("apply plan.json --yes", 0);
    assert!(
        told.lines().any(|it| it.starts_with("[1/4]") && it.ends_with("nothing to do")),
        "{told}"
    );
    assert!(sizes(&stage).iter().all(|size| *size < MIB));

    // A repeated `--until` goes no further.
    fragment(&stage).await;
    for (until, left) in [(1, 3), (1, 2), (2, 2)] {
        let told =
            stage.run(&format!("apply -f test.yaml --defragment all --yes --until {until}"), 0);
        assert!(told.contains(&format!("0 to add, {left} to change")), "{told}");
    }
    assert!(
        stage.run("apply -f test.yaml --defragment all --yes", 0).contains("0 added, 1 changed")
    );

    stage.run("apply -f test.yaml --restart all --yes --until 1", 0);
    stage.run("apply -f test.yaml --defragment m2 --yes", 0);
    let rest = stage.run("plan -f test.yaml --restart all", 0);
    assert!(rest.contains("[W0421]") && rest.matches("  restart m").count() == 2, "{rest}");
}

#[tokio::test]
#[ignore = "long"]
async fn a_timer_defragments_only_what_has_space_to_free_and_waits_for_a_backup() {
    const TIMER: &str = "apply -f test.yaml --defragment all --if-free 40% --yes";
    let stage = Stage::new(&newest(), "m2 m3 m4");
    let mut m3 = client(&stage).await;
    for n in 0..20 {
        m3.put(format!("kept/{n}"), vec![7; 100 << 10], None).await.unwrap();
    }
    fragment(&stage).await;
    // etcd counts the free pages when it commits, and frees them one commit later.
    for _ in 0..3 {
        m3.put("tick", "", None).await.unwrap();
        m3.hash().await.unwrap();
    }
    let told = stage.run("apply -f test.yaml --defragment m2 --yes", 0);
    assert!(told.contains("the database of m2 is now 2."), "{told}");

    // Nobody reads this stream, so it stays open.
    let backup = m3.snapshot().await.unwrap();
    let told = stage.run("apply -f test.yaml --defragment m3 --yes --step-timeout 2s", 3);
    assert!(told.contains("a client is reading a backup"), "{told}");
    drop(backup);
    m3.put("tick", "", None).await.unwrap();

    let told = stage.run(TIMER, 0);
    assert!(told.contains("m2 has ") && told.contains("0 added, 2 changed"), "{told}");
    assert!(stage.run(TIMER, 0).contains("No changes."));
}

#[tokio::test]
#[ignore = "kills"]
async fn three_members_are_defragmented() {
    defragment("m2 m3 m4").await;
}

#[tokio::test]
#[ignore = "kills"]
async fn five_members_are_defragmented() {
    defragment("m2 m3 m4 m5 m6").await;
}

async fn defragment(members: &str) {
    for program in Program::all() {
        let stage = Stage::new(&program, members);
        fragment(&stage).await;
        let writers = Writers::start(&stage.endpoints());
        let (killed, _) = kill_in_each_step(&stage, "apply -f test.yaml --defragment all --yes");
        let (count, gap) = writers.verify(&stage.servers.client_url(3)).await;
        let all = members.split(' ').map(|member| format!("defragment {member}")).collect();
        assert!(killed.is_superset(&all), "{killed:?}");
        let status = stage.command("status -f test.yaml --format json").output().unwrap();
        let status: Value = serde_json::from_slice(&status.stdout).unwrap();
        for member in status["members"].as_array().unwrap() {
            let bytes = |field: &str| member[field].as_u64().unwrap();
            assert!(bytes("dbSizeBytes") - bytes("dbSizeInUseBytes") < 2 * MIB, "{member}");
        }
        println!(
            "{}: killed in {killed:?}; {count} writes, at most {gap:?} between two",
            program.version
        );
    }
}

/// A cluster whose database is too large to be hashed unasked. One byte of a value differs on m2.
async fn with_altered_byte(program: &Program) -> Stage {
    let stage = Stage::new(program, "m2 m3 m4");
    let mut client = client(&stage).await;
    client.put("key", "a needle in the database", None).await.unwrap();
    for n in 0..20 {
        client.put(format!("large/{n}"), vec![7; 1 << 20], None).await.unwrap();
    }
    // A hash makes sure that m2 has applied it all, and a defragmentation that its file has it.
    stage.run("apply -f test.yaml --defragment m2 --yes", 0);
    stage.kill(&["m2"]);
    let path = format!("hosts/m2/{}/data/member/snap/db", stage.servers.address(2));
    let path = stage.folder.path().join(path);
    let mut bytes = fs::read(&path).unwrap();
    let places: Vec<_> =
        (0..bytes.len()).filter(|at| bytes[*at..].starts_with(b"a needle")).collect();
    for at in places {
        bytes[at] = b'A';
    }
    fs::write(path, bytes).unwrap();
    let told = stage.run("apply -f test.yaml --restart m2 --yes", 3);
    assert!(told.contains("But the members hold different data."), "{told}");
    stage
}

const M2_DIFFERS: &str = "the data of m2 differs from that of m3, m4";

#[tokio::test]
#[ignore = "long"]
async fn no_member_joins_or_leaves_beside_an_altered_byte() {
    let stage = with_altered_byte(&newest()).await;
    stage.run("status -f test.yaml", 0);
    for members in ["m2 m3 m4 m5", "m2 m3"] {
        stage.write(members);
        let told = stage.run("apply -f test.yaml --yes", 3);
        assert!(told.contains(M2_DIFFERS) && told.contains("Nothing was changed."), "{told}");
    }
    assert!(!stage.run("apply -f test.yaml --yes --no-verify", 0).contains("verified:"));
}

#[tokio::test]
#[ignore = "kills"]
async fn an_altered_byte_is_found_and_its_member_replaced() {
    for program in Program::all() {
        let stage = with_altered_byte(&program).await;
        let writers = Writers::start(&stage.endpoints());
        assert!(stage.run("status -f test.yaml --check-data", 3).contains(M2_DIFFERS));
        let (killed, _) = kill_in_each_step(&stage, "apply -f test.yaml --replace m2 --yes");
        assert!(killed.contains("promote m2"), "{killed:?}");
        let told = stage.run("status -f test.yaml --check-data", 0);
        assert!(told.contains("verified: 3 of 3 members agree at revision "), "{told}");
        let (count, _) = writers.verify(&stage.servers.client_url(2)).await;
        println!("{}: killed in {killed:?}; {count} writes", program.version);
    }
}

#[tokio::test]
#[ignore = "long"]
async fn the_alarm_of_a_corrupt_member_is_disarmed_by_a_step() {
    let stage = Stage::new(&newest(), "m2 m3 m4");
    let mut m2 = connect(&stage.servers.client_url(2)).await.unwrap();
    let mut its = AlarmOptions::new();
    its.with_member(m2.status().await.unwrap().header().unwrap().member_id());
    m2.alarm(AlarmAction::Activate, AlarmType::Corrupt, Some(its)).await.unwrap();
    let plan = stage.run("plan -f test.yaml --replace m2", 0);
    let disarm = plan.lines().find(|line| line.contains("disarm the CORRUPT alarm")).unwrap();
    let before = disarm.split_whitespace().next().unwrap().parse::<usize>().unwrap() - 1;
    stage.run(&format!("apply -f test.yaml --replace m2 --yes --until {before}"), 0);
    assert!(client(&stage).await.put("key", "", None).await.is_err());
    let told = stage.run("apply -f test.yaml --replace m2 --yes", 0);
    assert!(told.contains("verified: 3 of 3") && !told.contains("But the"), "{told}");
    client(&stage).await.put("key", "", None).await.unwrap();
}

#[tokio::test]
#[ignore = "long"]
async fn hashes_agree_amid_writes_and_compactions_and_need_root() {
    let mut servers = Servers::start(&newest(), 3, None, &[]);
    let endpoints: Vec<_> = (1..=3).map(|n| servers.client_url(n)).collect();
    let run = |more: &str| {
        let mut status = std::process::Command::new(env!("CARGO_BIN_EXE_etcdplan"));
        status.args(["status", "--check-data", "--endpoints", &endpoints[0]]);
        let output = status.args(more.split_whitespace()).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    let writers = Writers::start(&endpoints);
    let mut client = connect(&endpoints[0]).await.unwrap();
    for _ in 0..5 {
        let revision = client.put("key", "", None).await.unwrap().header().unwrap().revision();
        client.compact(revision, None).await.unwrap();
        let (code, told) = run("");
        assert!(code == Some(0) && told.contains("verified: 3 of 3"), "{told}");
    }
    writers.verify(&endpoints[0]).await;
    servers.enable_users();
    let (code, told) = run(&format!("--user plain:{PASSWORD}"));
    assert!(code == Some(1) && told.contains("not verified: etcd gives hashes only to"), "{told}");
}
