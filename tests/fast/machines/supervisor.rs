//! Data stays while something may start etcd again. `tests/machines` has real supervisors.

use std::fs;
use std::process::{Command, Output};

use etcdplan::internal::{DataLocation, Job, Op};

use crate::machines::{CLUSTER, Folder, MEMBER, at, fill, job, log};

const DATA: &str = "it's $data";

fn place(folder: &Folder, name: &str) -> DataLocation {
    DataLocation { data_dir: Some(folder.path(name).display().to_string()), ..at("10.0.0.3") }
}

fn jobs_that_take_data(folder: &Folder) -> [Job; 4] {
    let at = || place(folder, DATA);
    let aside = job(&folder.topology, Op::PutAside { at: at(), cluster: CLUSTER });
    [
        job(&folder.topology, Op::Wipe { at: at() }),
        job(&folder.topology, Op::MoveData { from: at(), to: place(folder, "new") }),
        super::outside_recovery(aside.clone()),
        aside,
    ]
}

fn sh(script: &str) -> Output {
    Command::new("sh").args(["-c", script]).output().unwrap()
}

#[test]
fn an_unknown_supervisor_needs_a_confirmation() {
    let folder = Folder::new("{ kind: manual }");
    let run = |job: &Job| sh(&folder.machines().script_for_operator(job).unwrap().to_string());
    let stop = job(&folder.topology, Op::Stop { at: place(&folder, DATA) });
    for job in jobs_that_take_data(&folder) {
        fill(&folder.path(DATA), &log(MEMBER, true));
        assert!(run(&stop).stdout.starts_with(b"m3 may be started again: "));
        let refused = run(&job);
        assert!(!refused.status.success() && folder.path(DATA).join("member/wal").exists());
        let refusal = String::from_utf8(refused.stderr).unwrap();
        sh(refusal.split('`').find_map(|quoted| quoted.strip_prefix("sudo ")).expect(&refusal));
        assert!(run(&job).status.success() && !folder.path(DATA).join("member").exists());
    }
}

#[test]
fn a_program_takes_data_only_after_stop_has_succeeded() {
    let programs =
        "start: [./do], stop: [./stop], wipe: [./do], putAside: [./do], moveData: [./do]";
    let folder = Folder::new(&format!("{{ kind: exec, exec: {{ {programs} }} }}"));
    folder.program("do", "touch taken");
    for job in jobs_that_take_data(&folder) {
        for (stop, succeeds) in [("false", false), ("true", true)] {
            folder.program("stop", stop);
            assert_eq!(folder.perform(&job).0.is_ok(), succeeds);
            assert_eq!(fs::remove_file(folder.path("taken")).is_ok(), succeeds);
        }
    }
}
