//! A backup is either complete or absent.

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, ConnectOptions};
use etcdplan::internal::{Cluster, Urls};
use serde_json::{Value, json};
use support::{Fault, PASSWORD, Program, Relay, Servers};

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
        let cluster =
            Cluster::new(etcdplan::internal::Settings { endpoints, ..settings(&servers) });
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

#[test]
fn a_backup_without_a_quorum_displaces_no_older_one() {
    let servers = Servers::start(&Program::all()[0], 2, None, &[]);
    let mut stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
    stage.write("m1 m2");
    stage.run("backup -f test.yaml b --keep 1", 0);
    stage.servers.kill(2);
    let told = stage.run("backup -f test.yaml b --keep 1", 0);
    assert!(told.contains("[W0470]") && told.contains("deleted nothing"), "{told}");
    assert_eq!(fs::read_dir(stage.folder.path().join("b")).unwrap().count(), 2);
}

#[test]
fn the_recorded_name_decides_which_backups_are_deleted() {
    let servers = Servers::start(&Program::all()[0], 1, None, &[]);
    let stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
    stage.write("m1");
    let files = || {
        let entries = fs::read_dir(stage.folder.path().join("b")).unwrap();
        entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect::<Vec<_>>()
    };
    let without_file = format!("backup --endpoints {} b --keep 1", stage.servers.client_url(1));
    stage.run(&without_file, 0);
    stage.run(&without_file, 0);
    let [nameless] = files().try_into().unwrap();

    stage.servers.etcdctl(&["put", "etcdplan/last-apply", r#"{"clusterName":"test"}"#]);
    stage.run("backup -f test.yaml b", 0);
    let told = stage.run(&without_file, 0);
    assert!(told.contains("[W0461]") && told.contains(&nameless), "{told}");
    assert_eq!(files().len(), 2);

    stage.servers.etcdctl(&["put", "etcdplan/last-apply", r#"{"clusterName":"clone"}"#]);
    assert!(stage.run("backup -f test.yaml b --keep 1", 1).contains("[E0462]"));
    assert_eq!(files().len(), 3);
}

/// The last revision is a deletion that was compacted, so no key has it.
#[tokio::test]
async fn a_packed_backup_is_restored_with_what_it_holds() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, None, &[]);
        for line in ["put key value", "put gone value", "del gone", "compact 4 --physical"] {
            servers.etcdctl(&line.split(' ').collect::<Vec<_>>());
        }
        servers.enable_users();
        let login = ConnectOptions::new().with_user("root", PASSWORD);
        let mut client = Client::connect([servers.client_url(1)], Some(login)).await.unwrap();
        for kind in [AlarmType::Nospace, AlarmType::Corrupt] {
            let mut alarm = AlarmOptions::new();
            alarm.with_member(7);
            client.alarm(AlarmAction::Activate, kind, Some(alarm)).await.unwrap();
        }
        let mut stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
        let saved = stage.folder.path().join("saved");
        stage.servers.etcdctl(&["snapshot", "save", saved.to_str().unwrap()]);
        let whole = fs::read(&saved).unwrap();
        fs::write(saved.with_file_name("no-digest"), &whole[..whole.len() - 32]).unwrap();
        support::assert_succeeds(Command::new("gzip").arg(&saved));
        stage.servers.kill(1);
        stage.write("m1");
        let run = |line: &str, password: &str, code| {
            let output = stage.command(line).env("ETCDPLAN_PASSWORD", password).output().unwrap();
            assert_eq!(output.status.code(), Some(code), "{output:?}");
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
        };
        let recover = |user: &str, password| {
            let line =
                "recover -f test.yaml --backup saved.gz --lost m1 -o plan.json --format json";
            run(&format!("{line} --user {user}"), password, 0)
        };
        assert!(
            recover("locker", PASSWORD).contains("`locker` lacks the `root` role in the backup")
        );
        assert!(recover("newer", PASSWORD).contains("the backup has no user `newer`"));
        assert!(
            recover("root", "newer").contains("user `root` has a different password in the backup")
        );
        let told = recover("root", PASSWORD);
        for words in ["a NOSPACE alarm", "a CORRUPT alarm", "W0493", "at revision 4\"", "saved.gz"]
        {
            assert!(told.contains(words), "{words}: {told}");
        }
        assert!(!told.contains("a different password") && !told.contains("W0496"), "{told}");
        let unverified = "recover -f test.yaml --backup no-digest --lost m1 --user root";
        assert!(run(unverified, PASSWORD, 0).contains("W0496"));

        run("apply plan.json --yes --confirm-lost m1 --user root", PASSWORD, 0);
        assert!(stage.servers.try_etcdctl(&["put", "new", "write"]).is_err());
        stage.servers.etcdctl(&["alarm", "disarm"]);
        stage.servers.etcdctl(&["put", "new", "write"]);
        assert_eq!(stage.servers.etcdctl(&["get", "key", "--print-value-only"]), "value\n");
        let mut files = fs::read_dir(stage.folder.path()).unwrap().flatten();
        assert!(!files.any(|file| file.file_name().to_string_lossy().starts_with(".etcdplan-")));
    }
}

#[test]
fn a_streamed_backup_is_whole_or_fails() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        // More than a pipe holds.
        for i in 0..20 {
            servers.etcdctl(&["put", &format!("key/{i}"), &"x".repeat(100_000)]);
        }
        let stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
        stage.write("m1");
        let output = stage.command("backup -f test.yaml -").output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(fs::read_dir(stage.folder.path()).unwrap().count(), 1, "a file was written");
        fs::write(stage.folder.path().join("streamed"), output.stdout).unwrap();
        stage.run("backup verify streamed", 0);

        let mut unread = stage.command("backup -f test.yaml -");
        let mut unread = unread.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        drop(unread.stdout.take());
        assert_eq!(unread.wait().unwrap().code(), Some(1));
        assert!(stage.run("backup -f test.yaml - --keep 2", 1).contains("E0494"));
    }
}

/// Waits for a backup whose output nobody reads. Returns its error and the rest of its output.
fn given_up(mut backup: Child) -> (String, Vec<u8>) {
    assert_eq!(backup.wait().unwrap().code(), Some(1));
    let output = backup.wait_with_output().unwrap();
    (String::from_utf8(output.stderr).unwrap(), output.stdout)
}

#[tokio::test]
async fn a_slow_backup_gives_up_while_its_member_still_has_room() {
    let flags = ["--quota-backend-bytes", "150000000"];
    let servers = Servers::start(&Program::all()[0], 1, None, &flags);
    let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
    let mut fill = async |bytes| {
        while client.status().await.unwrap().raft_used_db_size() < bytes {
            client.put("key", "x".repeat(200_000), None).await.unwrap();
        }
    };
    // More than the connection and the pipe can hold.
    fill(15_000_000).await;
    let mut backup = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    backup.args(["backup", "-", "--endpoints", &servers.client_url(1)]);
    let mut backup = backup.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Nobody reads further, so the snapshot stalls.
    let mut first = [0];
    backup.stdout.as_mut().unwrap().read_exact(&mut first).unwrap();
    fill(100_000_000).await;
    let (told, rest) = given_up(backup);
    assert!(told.contains("[E0390]") && told.contains("a local directory"), "{told}");
    fs::write(servers.file("partial.db"), [&first, &*rest].concat()).unwrap();
    let mut verify = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    verify.args(["backup", "verify"]).arg(servers.file("partial.db"));
    assert_eq!(verify.output().unwrap().status.code(), Some(1));

    // The same database is backed up if nothing is written while it is read.
    let mut backup = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    let output =
        backup.args(["backup", "-", "--endpoints", &servers.client_url(1)]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
async fn a_full_database_is_backed_up() {
    let servers =
        Servers::start(&Program::all()[0], 1, None, &["--quota-backend-bytes", "3000000"]);
    let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
    while client.put("key", "x".repeat(200_000), None).await.is_ok() {}
    assert!(servers.etcdctl(&["alarm", "list"]).contains("NOSPACE"));
    let stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
    stage.write("m1");
    stage.run("backup -f test.yaml b --keep 1", 0);
}

/// Large values do not fit into the gaps that small ones have left.
#[tokio::test]
async fn a_slow_backup_gives_up_if_a_file_with_free_pages_grows() {
    let servers =
        Servers::start(&Program::all()[0], 1, None, &["--quota-backend-bytes", "34000000"]);
    let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
    for batch in 0..32 {
        let put = |key: usize| {
            etcd_client::TxnOp::put(
                format!("{}/{batch}/{key}", key / 8 % 2),
                "x".repeat(7000),
                None,
            )
        };
        let puts: Vec<_> = (0..96).map(put).collect();
        client.txn(etcd_client::Txn::new().and_then(puts)).await.unwrap();
    }
    let half = etcd_client::DeleteOptions::new().with_prefix();
    let revision = client.delete("0/", Some(half)).await.unwrap().header().unwrap().revision();
    let physical = etcd_client::CompactionOptions::new().with_physical();
    client.compact(revision, Some(physical)).await.unwrap();
    // Freed pages count as free only after later commits, and a hash forces one.
    for _ in 0..3 {
        client.put("small", "x", None).await.unwrap();
        client.hash().await.unwrap();
    }
    let half_of_room = client.status().await.unwrap().db_size().midpoint(34_000_000) + 500_000;
    let mut backup = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    backup.args(["backup", "-", "--endpoints", &servers.client_url(1)]);
    let mut backup = backup.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Nobody reads further, so the snapshot stalls.
    backup.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    // Each commit copies pages, and a slow machine commits more often. So go by the size, and not by the number of writes.
    let mut key = 0;
    while client.status().await.unwrap().db_size() <= half_of_room {
        key += 1;
        client.put(format!("large/{key}"), "x".repeat(100_000), None).await.unwrap();
        client.hash().await.unwrap();
    }
    let (told, _) = given_up(backup);
    assert!(told.contains("its file has grown"), "{told}");
}

/// These alarms take several pages.
#[tokio::test]
async fn all_pages_of_a_bucket_are_read() {
    let servers = Servers::start(&Program::all()[0], 1, None, &[]);
    let mut client = Client::connect([servers.client_url(1)], None).await.unwrap();
    // The keys are sorted by member, so the only CORRUPT alarm is on the last page.
    let kinds = (1..=400).map(|id| (id << 7, AlarmType::Nospace));
    for (member, kind) in kinds.chain([(u64::MAX, AlarmType::Corrupt)]) {
        let mut alarm = AlarmOptions::new();
        alarm.with_member(member);
        client.alarm(AlarmAction::Activate, kind, Some(alarm)).await.unwrap();
    }
    let file = servers.file("saved.db");
    servers.etcdctl(&["snapshot", "save", file.to_str().unwrap()]);
    let mut doctor = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    let told = doctor.args(["doctor", "--backup"]).arg(&file).output().unwrap();
    let told = String::from_utf8([told.stdout, told.stderr].concat()).unwrap();
    assert!(told.contains("NOSPACE alarm") && told.contains("CORRUPT alarm"), "{told}");
}

#[test]
fn a_file_that_violates_its_policy_blocks_only_changes() {
    let desk = crate::desk::Desk::with_sandbox(&Program::all()[0]);
    desk.edit("topology.yaml", "even.yaml", |file| {
        file["members"].as_sequence_mut().unwrap().pop();
        file["policy"]["zoneSpread"] = "require".into();
    });
    let output = |command: &str| {
        let output = desk.command(&format!("{command} -f sandbox/even.yaml")).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for command in ["plan", "apply --yes", "validate"] {
        let output = output(command);
        assert!(output.contains("E0119") && output.contains("E0120"), "{command}: {output}");
    }
    for (command, result) in [
        ("status", "infra0"),
        ("status --recursive --format json", "infra0"),
        ("observe", "infra0"),
        ("doctor --window 1s", "Measured"),
        ("backup .", "saved"),
        ("recover", "quorum"),
    ] {
        let output = output(command);
        assert!(output.contains(result) && !output.contains("E0119"), "{command}: {output}");
    }
}

#[test]
fn a_signal_leaves_no_part_of_a_backup() {
    let servers = Servers::start(&Program::all()[0], 1, None, &[]);
    for key in 0..30 {
        servers.etcdctl(&["put", &key.to_string(), &"x".repeat(100_000)]);
    }
    for (signal, host) in [("-HUP", 7), ("-TERM", 8), ("-KILL", 9)] {
        let door = format!("{}:2379", servers.address(host));
        let relay = Relay::open(&door, &format!("{}:2379", servers.address(1)));
        relay.fail_after(2_000_000, Fault::Hold);
        let folder = tempfile::tempdir().unwrap();
        let is_empty = || fs::read_dir(&folder).unwrap().next().is_none();
        let mut backup = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
        backup.args(["backup", "--endpoints", &format!("http://{door}")]).arg(folder.path());
        let mut backup = backup.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        crate::drills::until("the database arrives", &|| relay.has_failed() && !is_empty());
        Command::new("kill").args([signal, &backup.id().to_string()]).output().unwrap();
        assert!(!backup.wait().unwrap().success());
        crate::drills::until("the copy is deleted", &is_empty);
    }
}
