//! Quorum loss: reads the remaining data, plans a recovery, and restores the cluster.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::Duration;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client};
use etcdplan::internal::{Disk, DiskState, MemberSpec, Op, Source, Survey, Topology};
use support::{Program, Servers};
use tokio::time::sleep;

use crate::changes::Stage;
use crate::shared::data::inspect;
use crate::shared::data::salvage;
use crate::shared::planning::recover;

fn disk(servers: &Servers, i: usize) -> Option<Disk> {
    inspect(&servers.data_dir(i), None).unwrap()
}

/// A cluster with a NOSPACE alarm is restored from a single source: a voter, another voter's WAL, or a
/// learner. The source has the last write, but may not have recorded it as committed.
#[tokio::test]
async fn whatever_is_left_is_restored_with_all_that_it_has() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 3, None, &["--snapshot-count", "10"]);
        (0..15)
            .for_each(|key| drop(servers.etcdctl(&["put", &format!("key{key}"), "acknowledged"])));
        let url = servers.peer_url(4);
        // etcd refuses new members until its voters have been connected for 5 s.
        while servers
            .try_etcdctl(&["member", "add", "m4", "--learner", "--peer-urls", &url])
            .is_err()
        {
            sleep(Duration::from_millis(200)).await;
        }
        servers.join();
        let names =
            |disk: Disk| disk.lists[0].iter().filter(|member| member.name.is_some()).count();
        // etcd persists the commit index when it writes the next entry.
        while [1, 4].iter().any(|i| disk(&servers, *i).map(names) != Some(4)) {
            servers.etcdctl(&["put", "next", "entry"]);
        }
        assert_eq!(disk(&servers, 1).unwrap().state, DiskState::Runs);
        servers.etcdctl(&["put", "last", "acknowledged"]);
        let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
        let mut alarm = AlarmOptions::new();
        alarm.with_member(disk(&servers, 1).unwrap().member.0);
        client.alarm(AlarmAction::Activate, AlarmType::Nospace, Some(alarm)).await.unwrap();
        let last = |i| disk(&servers, i).unwrap().log.end();
        while last(2).min(last(4)) < last(1) {
            sleep(Duration::from_millis(100)).await;
        }
        for left in [1, 2, 4] {
            (1..=4).for_each(|i| servers.kill(i));
            if left == 2 {
                fs::remove_file(servers.data_dir(2).join("member/snap/db")).unwrap();
            }
            restore(&servers, left).await;
            servers.restart(left);
            let at = ["--endpoints", &servers.client_url(left)];
            let ask = |words: &[&str]| servers.try_etcdctl(&[&at, words].concat());
            while ask(&["put", "new", "write"]).is_err() {
                sleep(Duration::from_millis(100)).await;
            }
            assert_eq!(ask(&["get", "last", "--print-value-only"]).unwrap(), "acknowledged\n");
        }
    }
}

/// The learner does not serve the member list, and is connected to the members that have already started.
#[test]
fn a_learner_that_runs_on_keeps_nobody_from_recovering() {
    for program in Program::all() {
        let stage = Stage::new(&program, "m2 m3 m4/learner");
        // Recover first with both voters' disks, then with only one.
        stage.kill(&["m2", "m3"]);
        stage.run("recover -f test.yaml -o start.json", 0);
        stage.run("apply start.json --yes", 0);
        stage.kill(&["m2", "m3"]);
        fs::remove_dir_all(stage.folder.path().join("hosts/m3")).unwrap();
        stage.run("recover -f test.yaml -o restore.json --lost m3", 0);
        stage.run("apply restore.json --yes", 0);
    }
}

#[test]
fn a_member_whose_etcd_does_not_start_is_left_out() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3 m4");
    // The member with the newest log starts first, and of equal ones the first by name.
    let end = |i: usize| {
        let data = format!("hosts/m{i}/{}/data", stage.servers.address(i));
        inspect(&stage.folder.path().join(data), None).ok().flatten().map(|disk| disk.log.end())
    };
    while end(2).is_none() || end(2) != end(3) || end(2) != end(4) {
        std::thread::sleep(Duration::from_millis(50));
    }
    stage.kill(&["m2", "m3", "m4"]);
    // m2 simulates a member whose data makes etcd panic.
    let (file, etcd) = (stage.folder.path().join("test.yaml"), stage.folder.path().join("etcd"));
    let real = stage.servers.program.path("etcd").display().to_string();
    let script = format!("#!/bin/sh\n[ \"$ETCD_NAME\" != m2 ] && exec {real} \"$@\"\n");
    fs::write(&etcd, script).unwrap();
    fs::set_permissions(&etcd, Permissions::from_mode(0o755)).unwrap();
    let text = fs::read_to_string(&file).unwrap().replace(&real, &etcd.display().to_string());
    fs::write(&file, text).unwrap();
    stage.run("recover -f test.yaml -o start.json", 0);
    let told = stage.run("apply start.json --yes --step-timeout 10s", 5);
    let advice = told.split_once("without that member: etcdplan ");
    let advice = advice.and_then(|(_, advice)| advice.lines().next()).expect(&told);
    assert!(advice.contains("--lost m2"), "{told}");
    stage.run(&format!("{advice} --yes --confirm-lost m2"), 0);
}

#[test]
fn members_that_only_a_backup_lists_are_asked() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        let stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
        stage.write("m2");
        let saved = stage.run("backup -q -f test.yaml .", 0);
        // Now nothing in the file leads to m1.
        let file = stage.folder.path().join("test.yaml");
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("connect:", "#")).unwrap();
        let recover = format!("recover -f test.yaml -o plan.json --backup {saved}");
        for lost in ["", "--lost m1"] {
            let told = stage.run(&format!("{recover} {lost}"), 3);
            assert!(told.contains("`m1` serves") && told.contains("--foreign-backup"), "{told}");
            assert!(!told.contains("unreachable"), "{told}");
        }
        let told = stage.run(&format!("{recover} --foreign-backup --etcdutl /bin/false"), 3);
        assert!(told.contains("E0477"), "{told}");
        stage.run(&format!("{recover} --foreign-backup"), 0);
        stage.run("apply plan.json --yes", 0);
        stage.run("status -f test.yaml", 0);
    }
}

/// Only the backup knows the old member, so nothing else would lead `apply` to it.
#[test]
fn a_lost_member_that_comes_back_stops_a_saved_restore() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        let mut stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
        stage.write("m2");
        let saved = stage.run("backup -q -f test.yaml .", 0);
        let file = stage.folder.path().join("test.yaml");
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("connect:", "#")).unwrap();
        stage.servers.kill(1);
        let recover = format!("recover -f test.yaml -o plan.json --backup {saved}");
        let told = stage.run(&recover, 3);
        assert!(told.contains("E0495") && told.contains("`--lost m1`"), "{told}");
        stage.run(&format!("{recover} --lost m1"), 0);
        stage.servers.restart_until_ready(1);
        let told = stage.run("apply plan.json --yes --confirm-lost m1", 4);
        assert!(told.contains("it has `m1`") && told.contains("Nothing was changed"), "{told}");
        stage.servers.kill(1);
        stage.run("apply plan.json --yes --confirm-lost m1", 0);
    }
}

/// The data of a removed member lists the members of its cluster, whatever the backup says.
#[test]
fn old_data_that_leads_to_a_live_cluster_is_named() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3");
    let saved = stage.run("backup -q -f test.yaml .", 0);
    let file = stage.folder.path().join("test.yaml");
    let edit = |from: &str, to: &str| {
        fs::write(&file, fs::read_to_string(&file).unwrap().replace(from, to))
    };
    stage.write("m3");
    edit("wipeRemoved: true", "wipeRemoved: false").unwrap();
    stage.run("apply -f test.yaml --yes", 0);
    stage.write("m2");
    edit("connect:", "#").unwrap();
    let recover = format!("recover -f test.yaml -o plan.json --foreign-backup --backup {saved}");
    assert!(stage.run(&recover, 3).contains("move the old data of m2 away"));
    fs::rename(stage.folder.path().join("hosts/m2"), stage.folder.path().join("old")).unwrap();
    stage.run(&recover, 0);
}

/// Restores a member's data as the plan says.
async fn restore(servers: &Servers, left: usize) {
    let disk = disk(servers, left).unwrap();
    let members = disk.lists[0].iter().map(|member| MemberSpec {
        name: member.name.clone().unwrap(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        role: member.role,
        ..MemberSpec::default()
    });
    let topology = Topology { members: members.collect(), ..Topology::default() };
    let name = format!("m{left}");
    let mut survey = Survey { observed_at: "2026-11-28T09:59:04Z".into(), ..Survey::default() };
    survey.disks = topology.members.iter().map(|member| (member.name.clone(), None)).collect();
    survey.disks.insert(name.as_str().into(), Some(disk));
    survey.lost = survey.disks.keys().filter(|it| ***it != *name).cloned().collect();
    let plan = recover(&topology, &survey, &Source::default());
    let step = plan.steps.iter().find(|step| step.action.to_string() == format!("restore {name}"));
    let Op::Restore { cluster, new_member, token, peer_urls, .. } =
        &step.unwrap_or_else(|| panic!("{:?}", plan.findings)).action.op
    else {
        unreachable!("it restores")
    };

    let (file, data) = (servers.file(&format!("{name}.db")), servers.file("restored"));
    let etcd = servers.program.path("etcd");
    salvage(&servers.data_dir(left), None, &etcd, &file).await.unwrap();
    let tools = ["etcdutl", "etcdctl"].map(|tool| servers.program.path(tool));
    let mut tool = Command::new(tools.iter().find(|tool| tool.exists()).unwrap());
    tool.env("ETCDCTL_API", "3").args(["snapshot", "restore", "--skip-hash-check"]).arg(&file);
    tool.args(["--name", &name, "--initial-cluster", &format!("{name}={peer_urls}")]);
    tool.args(["--initial-cluster-token", token, "--initial-advertise-peer-urls"]);
    let output = tool.arg(peer_urls.to_string()).arg("--data-dir").arg(&data).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let restored = inspect(&data, None).unwrap().unwrap();
    assert_eq!((restored.member, restored.cluster), (*new_member, *cluster));
    assert_eq!((restored.flaw, restored.lists[0].len()), (None, 1));
    fs::remove_dir_all(servers.data_dir(left)).unwrap();
    fs::rename(data, servers.data_dir(left)).unwrap();
}

/// A restore reads the survivor's own database only if a replay would add nothing to it.
#[tokio::test]
async fn a_database_that_lacks_nothing_is_not_copied() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, None, &["--backend-batch-interval", "1h"]);
        let is_linked = |servers: &mut Servers, file: &str| {
            servers.kill(1);
            let mut salvage = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
            salvage.args(["salvage", "m1", "-o", file, "--etcd"]).arg(program.path("etcd"));
            salvage.current_dir(servers.file("")).arg("--may-link");
            assert!(salvage.output().unwrap().status.success());
            let saved = fs::read(servers.file(file)).unwrap();
            assert!(saved.windows(12).any(|bytes| bytes == b"acknowledged"));
            let is_linked = servers.file(file).is_symlink();
            servers.restart(1);
            while servers.try_etcdctl(&["get", "last"]).is_err() {}
            is_linked
        };
        // A snapshot makes etcd commit to its database.
        let commit = |servers: &Servers| {
            servers.etcdctl(&["snapshot", "save", servers.file("snapshot").to_str().unwrap()]);
        };
        servers.etcdctl(&["put", "last", "acknowledged"]);
        assert!(!is_linked(&mut servers, "behind.db"));

        servers.etcdctl(&["put", "next", "entry"]);
        commit(&servers);
        assert_eq!(is_linked(&mut servers, "whole.db"), !program.version.starts_with("3.4."));

        let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
        let mut alarm = AlarmOptions::new();
        alarm.with_member(disk(&servers, 1).unwrap().member.0);
        client.alarm(AlarmAction::Activate, AlarmType::Nospace, Some(alarm)).await.unwrap();
        commit(&servers);
        assert!(!is_linked(&mut servers, "alarm.db"));
    }
}

/// etcd refuses to run on some architectures without this variable.
#[test]
fn salvage_passes_on_what_etcd_needs() {
    let mut servers = Servers::start(&Program::all()[0], 1, None, &[]);
    servers.kill(1);
    let (etcd, real) = (servers.file("etcd"), servers.program.path("etcd"));
    let script =
        format!("#!/bin/sh\n[ \"$ETCD_UNSUPPORTED_ARCH\" ] && exec {} \"$@\"\n", real.display());
    fs::write(&etcd, script).unwrap();
    fs::set_permissions(&etcd, Permissions::from_mode(0o755)).unwrap();
    fs::rename(servers.file("m1/member"), servers.file("m1/member.00000000000000c1")).unwrap();
    let log = servers.file("m1/member.00000000000000c1/wal");
    fs::rename(log, servers.file("log.00000000000000c1")).unwrap();
    let mut salvage = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    salvage.args("salvage m1 --wal-dir log/ --etcd ./etcd -o saved.db".split(' '));
    salvage.current_dir(servers.file("")).env("ETCD_UNSUPPORTED_ARCH", std::env::consts::ARCH);
    let output = salvage.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// etcd dies if it is stopped before it handles signals, and its last writes are then not in the database.
#[test]
fn a_replay_that_was_killed_is_repeated() {
    let mut servers = Servers::start(&Program::all()[0], 1, None, &[]);
    servers.etcdctl(&["put", "last", "acknowledged"]);
    servers.kill(1);
    fs::remove_file(servers.data_dir(1).join("member/snap/db")).unwrap();
    let (etcd, file) = (servers.file("etcd"), servers.file("saved.db"));
    let script = format!(
        "#!/bin/sh\n[ -e \"$0.ran\" ] && exec {real} \"$@\"\n: >\"$0.ran\"\n\
         trap 'kill -KILL $!; wait' TERM\n{real} --backend-batch-interval 1h \"$@\" &\nwait\n",
        real = servers.program.path("etcd").display()
    );
    fs::write(&etcd, script).unwrap();
    fs::set_permissions(&etcd, Permissions::from_mode(0o755)).unwrap();
    let mut salvage = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    salvage.args("salvage m1 --etcd ./etcd -o saved.db".split(' ')).current_dir(servers.file(""));
    support::assert_succeeds(&mut salvage);
    assert!(fs::read(file).unwrap().windows(12).any(|bytes| bytes == b"acknowledged"));
}
