//! What the read-only commands say about an unfinished apply. Each test follows the printed commands.

use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use support::Program;

use crate::desk::Desk;
use crate::runs::pids;

const FILE: &str = "-f sandbox/topology.yaml";

/// The output on one line.
fn told(desk: &Desk, line: &str, code: i32) -> String {
    let output = desk.run(line, code);
    println!("$ {line}\n{output}");
    output.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// What a colleague without any journal is told. The first operator must get the same hints and exit code.
fn told_to_both(desk: &Desk, line: &str, code: i32) -> String {
    let own = told(desk, line, code);
    let [state, kept] = [".local", "kept"].map(|name| desk.folder.path().join(name));
    fs::rename(&state, &kept).unwrap();
    let shared = told(desk, line, code);
    let _ = fs::remove_dir_all(&state);
    fs::rename(&kept, &state).unwrap();

    let hints = |told: &str| -> Vec<String> {
        told.split("help: ").skip(1).map(|hint| hint.split('`').take(2).collect()).collect()
    };
    assert_eq!(hints(&own), hints(&shared));
    shared
}

/// The text between these words and the next backtick.
fn after<'t>(told: &'t str, words: &str) -> &'t str {
    told.split_once(words).unwrap().1.split_once('`').unwrap().0
}

/// Runs the first hint that begins with these words, and the steps that follow it.
fn follow(desk: &Desk, told: &str, words: &str) {
    let mut hints = told.split("help: ").skip_while(|hint| !hint.starts_with(words));
    let first = hints.next().unwrap_or_else(|| panic!("no `{words}` in {told}"));
    for hint in [first].into_iter().chain(hints.take_while(|hint| hint.starts_with("then "))) {
        let commands = hint.split_once(": `").unwrap().1.split('`').next().unwrap();
        for command in commands.split(" && ") {
            match command.split_once(' ').unwrap() {
                ("sudo", line) => {
                    support::assert_succeeds(Command::new("sh").args(["-c", line]));
                }
                (_, line) if line.starts_with("apply") => _ = desk.run(&format!("{line} --yes"), 0),
                (_, line) if line.starts_with("recover") || line.starts_with("plan") => {
                    desk.run(&format!("{line} -o back.json"), 0);
                    desk.run("apply back.json --yes", 0);
                }
                (_, line) => _ = desk.run(line, 0),
            }
        }
    }
}

fn signal(signal: &str, pids: &[String]) {
    support::assert_succeeds(Command::new("kill").arg(signal).args(pids));
}

fn restore_until(desk: &Desk, step: usize) {
    let backup = desk.command(&format!("backup {FILE} {step}")).output().unwrap().stdout;
    let backup = String::from_utf8(backup).unwrap();
    desk.run(&format!("recover {FILE} --backup {backup} --allow-outage -o restore.json"), 0);
    desk.run(&format!("apply restore.json --yes --until {step}"), 0);
}

fn assert_is_settled(desk: &Desk, file: &str) {
    assert!(!told(desk, &format!("status {file} --hosts"), 0).contains("W0420"));
}

#[test]
#[ignore = "long"]
fn a_restore_is_backed_out_of_until_its_cluster_starts() {
    for program in Program::all() {
        let desk = &Desk::with_sandbox(&program);
        for (step, code) in [(1, 3), (3, 1)] {
            restore_until(desk, step);
            let status = told_to_both(desk, &format!("status {FILE} --hosts"), code);
            assert!(
                !status.contains("W0420") && (step == 1 || status.contains("running elsewhere"))
            );
            follow(desk, &status, "start ");
            assert!(told(desk, "apply restore.json --yes", 4).contains("E0422"));
            assert_is_settled(desk, FILE);
        }
        for step in [4, 7] {
            restore_until(desk, step);
            let doctor = told(desk, &format!("doctor {FILE} --hosts --window 1s"), 1);
            assert!(doctor.contains("a restore has not finished") && doctor.contains("W0305"));
            follow(
                desk,
                &told_to_both(desk, &format!("status {FILE} --hosts"), 1),
                "or, to back out",
            );
            assert_is_settled(desk, FILE);
        }
    }
}

#[test]
#[ignore = "long"]
fn a_colleague_finishes_a_restore() {
    for program in Program::all() {
        let desk = &Desk::with_sandbox(&program);
        let status: serde_json::Value =
            serde_json::from_str(&desk.run(&format!("status {FILE} --format json"), 0)).unwrap();
        desk.edit("topology.yaml", "topology.yaml", |file| {
            file["cluster"]["id"] = status["clusterID"].as_str().unwrap().into();
        });
        restore_until(desk, 7);
        fs::remove_file(desk.folder.path().join("restore.json")).unwrap();
        let status = told_to_both(desk, &format!("status {FILE} --hosts"), 1);
        let recover = after(&status, "that backup or a copy: `etcdplan ");
        told(desk, &format!("{recover} -o again.json"), 0);
        told(desk, "apply again.json --yes --until 3", 0);

        assert!(
            told(desk, &format!("doctor {FILE} --window 1s"), 3).contains("takes a new restore")
        );
        let status = told_to_both(desk, &format!("status {FILE} --hosts"), 3);
        desk.edit("topology.yaml", "topology.yaml", |file| {
            file["cluster"]["id"] = after(&status, "in the file to `").into();
        });
        follow(desk, &status, "then apply");
        assert_is_settled(desk, FILE);
    }
}

#[test]
#[ignore = "long"]
fn a_running_apply_is_told_from_a_killed_one() {
    for program in Program::all() {
        let desk = &Desk::with_sandbox(&program);
        desk.replace("next.yaml", "infra3");
        desk.edit("next.yaml", "next.yaml", |file| {
            file["host"]["env"]["ETCD_MAX_WALS"] = "7".into();
        });
        let next = "-f sandbox/next.yaml";
        desk.run(&format!("apply {next} --yes --until 1"), 0);
        let stopped = told(desk, &format!("status {next} --hosts"), 3);
        assert!(stopped.contains("on purpose") && stopped.contains("W0305"));
        assert!(stopped.contains("to continue: `etcdplan apply"));
        desk.edit("topology.yaml", "next.yaml", |_| {});
        follow(desk, &stopped, "or, to back out");
        assert_is_settled(desk, next);

        let mut apply = desk.command(&format!("apply {FILE} --restart all --yes"));
        let mut apply = apply.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(apply.stderr.take().unwrap()).lines();
        lines.find(|line| line.as_ref().unwrap().starts_with("[1/")).unwrap().unwrap();
        signal("-STOP", &[apply.id().to_string()]);
        // The next member may or may not be down by now, so the exit code varies.
        let status = || {
            let output = desk.command(&format!("status {FILE}")).output().unwrap().stdout;
            String::from_utf8(output).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
        };
        let running = status();
        apply.kill().unwrap();
        apply.wait().unwrap();
        assert!(
            running.contains("is still running") && !running.contains("to continue"),
            "{running}"
        );
        let killed = status();
        assert!(killed.contains("was killed"), "{killed}");
        let deadline = Instant::now() + Duration::from_secs(60);
        while status().contains("wait until the lock is free") {
            assert!(Instant::now() < deadline, "the lock does not expire");
            thread::sleep(Duration::from_secs(1));
        }
        follow(desk, &status(), "to continue");
        assert_is_settled(desk, FILE);
    }
}

#[test]
#[ignore = "long"]
fn an_unrelated_outage_comes_before_a_move() {
    for program in Program::all() {
        let desk = &Desk::with_sandbox(&program);
        let next = "-f sandbox/next.yaml";
        desk.edit("topology.yaml", "next.yaml", |file| {
            let entry = &mut file["members"][2];
            entry["peerURLs"][0] = format!("http://{}:2380", desk.address(5)).into();
            entry["clientURLs"][0] = desk.client_url(5).into();
            entry["data"] = "copy".into();
        });
        let stop_for_move = || {
            let plan = told(desk, &format!("plan {next}"), 0);
            let stop = plan.split_once(" stop infra2").unwrap().0.rsplit(' ').next().unwrap();
            desk.run(&format!("apply {next} --yes --until {stop}"), 0);
        };
        stop_for_move();
        let with_old_file = told_to_both(desk, &format!("status {FILE}"), 3);
        assert!(with_old_file.contains(&format!("infra2 to `{}`", desk.address(5))));
        follow(desk, &with_old_file, "or, to back out");
        assert_is_settled(desk, FILE);

        stop_for_move();
        signal("-KILL", &pids(desk.folder.path()));
        let outage = told(desk, &format!("status {next} --hosts"), 1);
        assert!(outage.contains("W0305"));
        assert!(!outage.contains("to continue") && !outage.contains("--replace"));
        desk.run(&format!("apply {next} --yes --restart all"), 5);
        follow(desk, &told(desk, &format!("status {next} --hosts"), 3), "to continue");
        assert_is_settled(desk, next);
    }
}

#[test]
#[ignore = "long"]
fn a_failed_restart_of_the_only_voter_is_diagnosed() {
    for program in Program::all() {
        let desk = &Desk::new(&program);
        desk.start_sandbox(1);
        desk.edit("topology.yaml", "next.yaml", |file| {
            file["host"]["env"]["ETCD_LOG_OUTPUTS"] = "/nonexistent/etcd.log".into();
        });
        told(desk, "apply -f sandbox/next.yaml --restart all --allow-outage --yes", 5);
        let status = told_to_both(desk, "status -f sandbox/next.yaml --hosts", 1);
        assert!(status.contains("/nonexistent/etcd.log"));
        desk.edit("topology.yaml", "next.yaml", |_| {});
        follow(desk, &told(desk, "apply -f sandbox/next.yaml --yes", 1), "start the stopped");
        assert_is_settled(desk, FILE);
    }
}

#[test]
#[ignore = "long"]
fn restored_data_replaces_newer_data_only_if_the_file_names_its_cluster() {
    let desk = &Desk::with_sandbox(&Program::all().pop().unwrap());
    let etcdctl = |arguments: &[&str]| {
        let mut command = Command::new(desk.etcd.with_file_name("etcdctl"));
        let output = command.args(["--endpoints", &desk.client_url(0)]).args(arguments).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    etcdctl(&["put", "key", "older"]);
    let saved = desk.command(&format!("backup {FILE} -")).output().unwrap();
    fs::write(desk.folder.path().join("old.db"), saved.stdout).unwrap();
    etcdctl(&["put", "key", "newer"]);
    let restore = format!("recover {FILE} --backup old.db --allow-outage");
    desk.run(&format!("{restore} -o restore.json"), 0);
    desk.run("apply restore.json --yes --until 7", 0);

    desk.edit("topology.yaml", "topology.yaml", |file| {
        file["cluster"].as_mapping_mut().unwrap().remove("id");
    });
    let start = format!("apply {FILE} --restart all --yes");
    assert!(told(desk, &format!("recover {FILE}"), 3).contains("E0597"));
    let refused = told(desk, &start, 3);
    assert!(refused.contains("E0597") && refused.contains("old.db"), "{refused}");
    assert!(told(desk, &format!("apply {FILE} --yes"), 1).contains("the unfinished restore"));
    desk.run(&restore, 0);

    let id = after(&refused, "in the file to `");
    desk.edit("topology.yaml", "topology.yaml", |file| file["cluster"]["id"] = id.into());
    assert!(told(desk, &format!("plan {FILE} --restart all"), 0).contains("W0498"));
    desk.run(&format!("recover {FILE} -o start.json"), 0);
    assert!(told(desk, "apply start.json --yes", 0).contains("3 voters"));
    assert!(etcdctl(&["get", "key"]).contains("older"));
}

#[test]
#[ignore = "long"]
fn a_restore_that_was_backed_out_of_elsewhere_does_not_come_back() {
    let desk = &Desk::with_sandbox(&Program::all().pop().unwrap());
    restore_until(desk, 7);
    let status = told(desk, &format!("status {FILE} --hosts"), 1);
    let [state, kept] = [".local", "kept"].map(|name| desk.folder.path().join(name));
    fs::rename(&state, &kept).unwrap();
    follow(desk, &status, "or, to back out");
    fs::remove_dir_all(&state).unwrap();
    fs::rename(&kept, &state).unwrap();
    signal("-KILL", &pids(desk.folder.path()));
    let outage = told(desk, &format!("status {FILE} --hosts"), 1);
    assert!(outage.contains("--restart") && !outage.contains("W0420"), "{outage}");

    let refused = told(desk, "apply restore.json --yes", 4);
    assert!(refused.contains("has run again") && refused.contains("revisions or more"));
}

#[test]
#[ignore = "long"]
fn a_backup_of_a_deleted_database_ends() {
    for program in Program::all() {
        let desk = &Desk::new(&program);
        desk.start_sandbox(1);
        let pid = &pids(desk.folder.path())[0];
        fs::remove_file(format!("/proc/{pid}/cwd/data/member/snap/db")).unwrap();

        // Newer versions of bbolt fall back on the file that they have open.
        let output = desk.command(&format!("backup {FILE} backups")).output().unwrap();
        assert!(
            output.status.success() || String::from_utf8_lossy(&output.stderr).contains("E0473"),
            "{output:?}"
        );
    }
}

#[test]
#[ignore = "long"]
fn backing_out_of_a_second_restore_brings_the_later_cluster_back() {
    let desk = &Desk::with_sandbox(&Program::all().pop().unwrap());
    let cluster_id = || {
        let status: serde_json::Value =
            serde_json::from_str(&desk.run(&format!("status {FILE} --format json"), 0)).unwrap();
        status["clusterID"].as_str().unwrap().to_owned()
    };
    desk.edit("topology.yaml", "stale.yaml", |file| file["cluster"]["id"] = cluster_id().into());
    restore_until(desk, 14);
    let later = format!("member.{}", cluster_id());

    restore_until(desk, 6);
    for file in [FILE, "-f sandbox/stale.yaml"] {
        assert_eq!(told(desk, &format!("status {file} --hosts"), 1).matches(&later).count(), 3);
    }
}

#[test]
fn a_journal_past_its_limit_is_not_read() {
    let desk = &Desk::with_sandbox(&Program::all().pop().unwrap());
    desk.run(&format!("plan {FILE} --restart infra1 -o plan.json"), 0);
    let plan = fs::read(desk.folder.path().join("plan.json")).unwrap();
    let plan: serde_json::Value = serde_json::from_slice(&plan).unwrap();
    let text = |pointer| plan.pointer(pointer).unwrap().as_str().unwrap();
    let folder = desk.folder.path().join(".local/state/etcdplan").join(text("/base/clusterID"));
    let journal = folder.join(text("/planID")).with_extension("jsonl");
    fs::create_dir_all(folder).unwrap();
    // A sparse file, which is too large for any machine's memory.
    let file = fs::File::options().create_new(true).write(true).mode(0o600).open(&journal);
    file.unwrap().set_len(1 << 40).unwrap();

    assert_is_settled(desk, FILE);
    let refused = told(desk, "apply plan.json --yes", 1);
    assert!(refused.contains("[E0433]") && refused.contains("move that file away"), "{refused}");
    fs::remove_file(journal).unwrap();
    desk.run("apply plan.json --yes", 0);
}
