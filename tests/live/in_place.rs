//! `recover --in-place`, and the keys of the v2 API, which only it keeps.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use etcdplan::internal::{Disk, DiskState};
use support::{Program, Servers};

use crate::PATIENCE;
use crate::changes::Stage;
use crate::shared::data::inspect;

fn has_v2(program: &Program) -> bool {
    ["3.4.", "3.5."].iter().any(|minor| program.version.starts_with(minor))
}

/// A request to a member's HTTP API.
fn http(stage: &Stage, member: usize, request: &str, body: &str) -> String {
    let mut stream = TcpStream::connect((stage.servers.address(member), 2379)).unwrap();
    let head = format!("{request} HTTP/1.0\r\nContent-Length: {}\r\n\r\n", body.len());
    stream.write_all((head + body).as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

fn data_dir(stage: &Stage, member: usize) -> PathBuf {
    stage.folder.path().join(format!("hosts/m{member}/{}/data", stage.servers.address(member)))
}

fn disk(stage: &Stage, member: usize) -> Disk {
    inspect(&data_dir(stage, member), None).unwrap().unwrap()
}

fn crash(stage: &Stage, members: &[usize]) {
    let began = Instant::now();
    for member in members {
        stage.kill(&[&format!("m{member}")]);
        while disk(stage, *member).state == DiskState::Runs {
            assert!(began.elapsed() < PATIENCE);
            sleep(Duration::from_millis(10));
        }
    }
}

fn edit(stage: &Stage, old: &str, new: &str) {
    let file = stage.folder.path().join("test.yaml");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(old, new)).unwrap();
}

/// Two voters and a learner. m3 is then lost, and m2 has the key `last` in each API that there is.
fn lost_quorum(program: &Program) -> Stage {
    let servers = Servers::start(program, 1, None, &[]);
    let stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
    stage.write("m2 m3 m4/learner");
    if program.meets("the v2 API", has_v2) {
        edit(&stage, "env: {", r#"env: { ETCD_ENABLE_V2: "true", ETCD_SNAPSHOT_COUNT: "3","#);
    }
    stage.replace_seed();
    assert!(http(&stage, 2, "POST /v3/kv/put", LAST).contains("revision"));
    let answer = http(&stage, 2, "PUT /v2/keys/last?value=kept", "");
    assert_eq!(answer.contains("kept"), has_v2(program), "{answer}");
    crash(&stage, &[3]);
    fs::remove_dir_all(stage.folder.path().join("hosts/m3")).unwrap();
    stage
}

/// The key `last`, in base64.
const LAST: &str = r#"{"key":"bGFzdA=="}"#;

const RECOVER: &str = "recover -f test.yaml --lost m3 --in-place -o plan.json";

fn assert_is_back(stage: &Stage, survivor: usize, before: &Disk) {
    stage.run("status -f test.yaml", 0);
    let after = disk(stage, survivor);
    assert_eq!((after.member, after.cluster), (before.member, before.cluster));
    assert_eq!(after.lists[1].len(), 3);
    assert!(http(stage, 3, "POST /v3/kv/range", LAST).contains("bGFzdA=="));
    let answer = http(stage, 3, "GET /v2/keys/last?quorum=true", "");
    assert_eq!(answer.contains("kept"), has_v2(&stage.servers.program), "{answer}");
}

#[test]
#[ignore = "long"]
fn a_survivor_goes_on_in_place_with_all_keys() {
    let stage = lost_quorum(&Program::all()[0]);
    let before = disk(&stage, 2);
    let plan = stage.run(&format!("{RECOVER} --format json"), 0);
    assert!(plan.contains(r#""formatVersion": "3""#) && !plan.contains("W0489"), "{plan}");
    stage.run(&RECOVER.replace("plan.json", "twin.json").replace("test.yaml", "./test.yaml"), 0);
    // Two stops, the learner's data, m2 alone, its start, and the first step of a join.
    for step in 1..=6 {
        stage.run(&format!("apply plan.json --yes --until {step}"), 0);
    }
    stage.run("apply plan.json --yes", 0);
    assert_is_back(&stage, 2, &before);
    assert!(stage.run("apply plan.json --yes", 0).contains("No changes."));

    // With no member to ask, only the disks show that this loss was recovered from.
    crash(&stage, &[2, 3, 4]);
    assert!(stage.run("apply twin.json --yes", 4).contains("has already restored the cluster"));
    assert_eq!(disk(&stage, 4).state, DiskState::Stopped);
    stage.run("recover -f test.yaml -o start.json", 0);
    stage.run("apply start.json --yes", 0);
    assert_is_back(&stage, 2, &before);
}

#[test]
#[ignore = "long"]
fn a_learner_goes_on_in_place_after_failed_attempts() {
    for program in Program::all() {
        let stage = lost_quorum(&program);
        let (began, acknowledged) = (Instant::now(), disk(&stage, 2).log.end());
        while disk(&stage, 4).log.end() < acknowledged {
            assert!(began.elapsed() < PATIENCE);
        }
        let salvage = format!("salvage {} --in-place --etcd", data_dir(&stage, 4).display());
        assert!(stage.run(&format!("{salvage} false"), 3).contains("E0341"));
        crash(&stage, &[2, 4]);
        fs::remove_dir_all(stage.folder.path().join("hosts/m2")).unwrap();
        let before = disk(&stage, 4);

        let recover = format!("{RECOVER} --lost m2");
        edit(&stage, ".4:2380", ".4:2390");
        assert!(stage.run(&recover, 3).contains("E0490"));
        stage.run(&recover.replace("--in-place", ""), 0);
        edit(&stage, ".4:2390", ".4:2380");

        stage.run(&recover, 0);
        // The step ends before its etcd has run, and then before it is marked as done.
        stage.run(&format!("{salvage} false"), 1);
        stage.run(&format!("{salvage} {}", program.path("etcd").display()), 0);
        stage.run("apply plan.json --yes", 0);
        assert_is_back(&stage, 4, &before);
    }
}

#[test]
#[ignore = "long"]
fn v2_keys_are_dropped_only_by_way_of_a_backup() {
    for program in Program::all_with("the v2 API", has_v2) {
        let stage = lost_quorum(&program);
        let restore = RECOVER.replace("--in-place", "");
        let refused = stage.run(&restore, 3);
        assert!(refused.contains("E0596") && refused.contains("--in-place"), "{refused}");

        crash(&stage, &[2]);
        let (data, etcd) = (data_dir(&stage, 2), program.path("etcd"));
        stage.run(
            &format!("salvage {} -o salvaged.db --etcd {}", data.display(), etcd.display()),
            0,
        );
        assert!(stage.run(&format!("{restore} --backup salvaged.db"), 0).contains("W0489"));
        stage.run("apply plan.json --yes", 0);
        assert!(http(&stage, 3, "POST /v3/kv/range", LAST).contains("bGFzdA=="));
    }
}

#[test]
#[ignore = "long"]
fn the_loss_of_v2_keys_is_announced() {
    let warns = |stage: &Stage, line: &str| stage.run(line, 0).contains("W0489");
    for program in Program::all_with("the v2 API", has_v2) {
        let servers = Servers::start(&program, 1, None, &["--enable-v2", "--snapshot-count=20"]);
        let mut stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
        stage.write("m1");
        let data = stage.servers.data_dir(1).display().to_string();
        let inspect = |stage: &Stage| stage.run(&format!("inspect {data}"), 0);
        for (request, is_left) in [
            ("GET /v2/keys/", false),
            ("PUT /v2/keys/a/b?value=1", true),
            ("DELETE /v2/keys/a", true),
            ("DELETE /v2/keys/a?recursive=true", false),
            ("PUT /v2/keys/c?value=1", true),
        ] {
            http(&stage, 1, request, "");
            assert_eq!(warns(&stage, "backup -f test.yaml ."), is_left, "{request}");
            assert_eq!(inspect(&stage).contains("present"), is_left, "{request}");
        }
        edit(&stage, "policy: {", "policy: { backupDir: plans,");
        assert!(warns(&stage, "apply -f test.yaml --yes --restart m1 --allow-outage --until 1"));

        // Now the key is in a snapshot, and no member answers. The new address calls for a restore.
        (0..50).for_each(|_| drop(http(&stage, 1, "POST /v3/kv/put", LAST)));
        stage.servers.kill(1);
        stage.write("m1@2");
        let recover = |disk: String| {
            fs::write(stage.folder.path().join("m1.json"), disk).unwrap();
            stage.run("recover -f test.yaml --disk m1=m1.json", 0)
        };
        assert!(recover(inspect(&stage)).contains("v2 keys were found on the disk of `m1`"));
        assert!(recover(inspect(&stage).replace("v2Keys", "other")).contains("could not check"));
        assert!(!recover(inspect(&stage).replace("present", "absent")).contains("W0489"));
        let etcd = program.path("etcd").display().to_string();
        assert!(warns(&stage, &format!("salvage {data} -o salvaged.db --etcd {etcd}")));
    }
}
