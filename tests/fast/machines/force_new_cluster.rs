//! No member starts with a leftover `force-new-cluster`. `tests/machines` has it in units.

use std::fs;
use std::process::Command;

use crate::machines::{Folder, MEMBER, at, fill, job, log};
use etcdplan::internal::Op;

#[test]
fn the_file_that_a_wrapper_reads_is_named() {
    let folder = Folder::new("{ kind: process, process: { etcd: ./etcd, root: members } }");
    fill(&folder.path("members/m3/10.0.0.3/data"), &log(MEMBER, true));
    let file = folder.path("etcd.yaml").display().to_string();
    fs::write(&file, "force-new-cluster: true\n").unwrap();
    folder.program("etcd", &format!("exec false --config-file={file}"));
    let start = job(&folder.topology, Op::Start { at: at("10.0.0.3") });
    let refusal = folder.perform(&start).0.unwrap_err().to_string();
    assert!(refusal.contains(&format!("force-new-cluster is set in {file}\n")), "{refusal}");
}

#[test]
fn the_environment_of_etcdplan_is_checked_before_the_first_step() {
    let example = |name| fs::read_to_string(name).unwrap().replace("192.0.2.", "127.251.4.");
    for driver in ["{ kind: process }", "{ kind: exec, exec: { start: [./start] } }"] {
        let folder = Folder::new(driver);
        let file = example("examples/hosts/replace-dead.yaml").replace("{ kind: ssh }", driver);
        fs::write(folder.path("test.yaml"), file).unwrap();
        fs::write(folder.path("live.json"), example("examples/live/infra2-dead.json")).unwrap();
        let commands = r#""$0" plan -f test.yaml --live live.json -o plan.json &&
            XDG_STATE_HOME=$PWD ETCD_FORCE_NEW_CLUSTER=true "$0" apply plan.json --yes --timeout 1s"#;
        let mut shell = Command::new("sh");
        shell.args(["-c", commands, env!("CARGO_BIN_EXE_etcdplan")]).current_dir(folder.path(""));
        let told = String::from_utf8(shell.output().unwrap().stderr).unwrap();
        assert!(told.contains("set in the environment") && told.contains("E0515"), "{told}");
    }
}
