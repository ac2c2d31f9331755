//! What the read-only commands say about an unfinished apply. Each test follows the printed commands.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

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

/// Runs the first hint that begins with these words, and the steps that follow it.
fn follow(desk: &Desk, told: &str, words: &str) {
    let mut hints = told.split("help: ").skip_while(|hint| !hint.starts_with(words));
    let first = hints.next().unwrap_or_else(|| panic!("no `{words}` in {told}"));
    for hint in [first].into_iter().chain(hints.take_while(|hint| hint.starts_with("then "))) {
        let commands = hint.split_once(": `").unwrap().1.split('`').next().unwrap();
        for command in commands.split(" && ") {
            match command.split_once(' ').unwrap() {
                ("sudo", line) => {
                    assert!(Command::new("sh").args(["-c", line]).status().unwrap().success());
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
    assert!(Command::new("kill").arg(signal).args(pids).status().unwrap().success());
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
        for (step, code) in [(1, 3), (2, 3), (4, 1), (7, 1)] {
            restore_until(desk, step);
            let doctor = told(desk, &format!("doctor {FILE} --hosts --window 1s"), code);
            assert!(
                doctor.contains("loses all writes after the backup") && !doctor.contains("W0305")
            );
            if step == 7 {
                for (verb, code) in [("status", 1), ("plan", 1), ("recover", 0)] {
                    let told = told(desk, &format!("{verb} {FILE}"), code);
                    assert!(
                        told.contains("`etcdplan apply restore.json`")
                            && !told.contains("lost for good")
                            && !told.contains("lost permanently")
                    );
                }
                fs::remove_dir_all(desk.folder.path().join(".local")).unwrap();
            }
            follow(desk, &told(desk, &format!("status {FILE} --hosts"), code), "or, to back out");
            assert_is_settled(desk, FILE);
        }
        let status: serde_json::Value =
            serde_json::from_str(&desk.run(&format!("status {FILE} --format json"), 0)).unwrap();
        desk.edit("topology.yaml", "topology.yaml", |file| {
            file["cluster"]["id"] = status["clusterID"].as_str().unwrap().into();
        });
        restore_until(desk, 9);
        fs::remove_file(desk.folder.path().join("restore.json")).unwrap();
        for verb in ["doctor --hosts --window 1s", "plan", "recover"] {
            assert!(told(desk, &format!("{verb} {FILE}"), 3).contains("takes a new restore"));
        }
        follow(desk, &told(desk, &format!("status {FILE} --hosts"), 3), "to continue");
        assert!(!told(desk, &format!("status {FILE}"), 3).contains("W0420"));
    }
}

#[test]
#[ignore = "long"]
fn a_running_apply_is_told_from_a_killed_one() {
    for program in Program::all() {
        let desk = &Desk::with_sandbox(&program);
        desk.replace("next.yaml", "infra3");
        let next = "-f sandbox/next.yaml";
        desk.run(&format!("apply {next} --yes --until 1"), 0);
        let stopped = told(desk, &format!("status {next} --hosts"), 3);
        assert!(stopped.contains("on purpose") && !stopped.contains("W0305"));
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
        follow(desk, &killed, "to continue");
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
        let plan = told(desk, &format!("plan {next}"), 0);
        let stop = plan.split_once(" stop infra2").unwrap().0.rsplit(' ').next().unwrap();
        desk.run(&format!("apply {next} --yes --until {stop}"), 0);
        signal("-KILL", &pids(desk.folder.path()));
        let outage = told(desk, &format!("status {next} --hosts"), 1);
        assert!(outage.find("W0305").unwrap() < outage.find("W0420").unwrap());
        assert!(!outage.contains("to continue") && !outage.contains("--replace"));
        desk.run(&format!("apply {next} --yes --restart all"), 0);
        follow(desk, &told(desk, &format!("status {next} --hosts"), 3), "to continue");
        assert_is_settled(desk, next);
    }
}

#[test]
#[ignore = "long"]
fn a_failed_restart_of_the_only_voter_is_named() {
    for program in Program::all() {
        let desk = &Desk::new(&program);
        desk.start_sandbox(1);
        desk.edit("topology.yaml", "next.yaml", |file| {
            file["host"]["env"]["ETCD_LOG_OUTPUTS"] = "/nonexistent/etcd.log".into();
        });
        told(desk, "apply -f sandbox/next.yaml --restart all --allow-outage --yes", 5);
        let again = told(desk, "apply -f sandbox/next.yaml --allow-outage --yes", 1);
        assert!(again.find("W0420").unwrap() < again.find("E0402").unwrap());
        let status = told(desk, "status -f sandbox/next.yaml --hosts", 1);
        desk.edit("topology.yaml", "next.yaml", |_| {});
        follow(desk, &status, "or, to back out");
        assert_is_settled(desk, FILE);
    }
}

#[test]
#[ignore = "long"]
fn a_restore_that_was_backed_out_of_elsewhere_does_not_come_back() {
    let desk = &Desk::with_sandbox(&Program::all().pop().unwrap());
    restore_until(desk, 7);
    assert!(
        told(desk, &format!("plan {FILE} --restart all"), 0)
            .contains("starts the data of an unfinished restore")
    );
    let status = told(desk, &format!("status {FILE} --hosts"), 1);
    let [state, kept] = [".local", "kept"].map(|name| desk.folder.path().join(name));
    fs::rename(&state, &kept).unwrap();
    follow(desk, &status, "or, to back out");
    fs::remove_dir_all(&state).unwrap();
    fs::rename(&kept, &state).unwrap();
    signal("-KILL", &pids(desk.folder.path()));
    let outage = told(desk, &format!("status {FILE} --hosts"), 1);
    assert!(outage.contains("--restart") && !outage.contains("W0420"), "{outage}");
}
