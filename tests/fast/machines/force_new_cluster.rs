//! No member starts with a leftover `force-new-cluster`. `tests/machines` has it in units.

use std::fs;
use std::process::Command;

use etcdplan::action::HostTask;

use crate::machines::{Folder, MEMBER, at, fill, job, log};

#[test]
fn every_spelling_is_found_and_false_is_harmless() {
    let script = include_str!("../../../src/machines/scripts/start/check_force_new_cluster.sh");
    let script = format!("{script}\nprintf %s \"$0\" | is_forced");
    let status = |text| Command::new("sh").args(["-c", &script, text]).status().unwrap().code();
    for text in [
        "ETCD_FORCE_NEW_CLUSTER=true",
        "export ETCD_FORCE_NEW_CLUSTER='1' # false",
        "ETCD_FORCE_NEW_CLUSTER = $FORCE",
        "etcd \\\n  --force-new-cluster \\\n  --name m1",
        "etcd --force-new-cluster=false -force-new-cluster",
        "force-new-cluster: yes",
        "force-new-cluster:\n  true",
        "{\"force-new-cluster\":true}",
        " - name: ETCD_FORCE_NEW_CLUSTER\n   value: \"true\"",
    ] {
        assert_eq!(status(text), Some(0), "{text}");
    }
    for text in [
        "ETCD_FORCE_NEW_CLUSTER=\"False\"\r\n",
        "ETCD_FORCE_NEW_CLUSTER=\nETCD_NAME=m1",
        "  #ETCD_FORCE_NEW_CLUSTER=true\n; --force-new-cluster",
        "etcd --force-new-cluster=0 # --force-new-cluster",
        "etcd --force-new-cluster-bump-amount=1",
        "UnsetEnvironment=ETCD_FORCE_NEW_CLUSTER",
        "force-new-cluster: false",
        " - name: ETCD_FORCE_NEW_CLUSTER\n   value: 'false'",
    ] {
        assert_eq!(status(text), Some(1), "{text}");
    }
}

#[test]
fn the_file_that_a_wrapper_reads_is_named() {
    let folder = Folder::new("{ kind: process, process: { etcd: ./etcd, root: members } }");
    fill(&folder.path("members/m3/10.0.0.3/data"), &log(MEMBER, true));
    let file = folder.path("etcd.yaml").display().to_string();
    fs::write(&file, "force-new-cluster: true\n").unwrap();
    folder.program("etcd", &format!("exec false --config-file={file}"));
    let start = job(&folder.topology, HostTask::Start { at: at("10.0.0.3") });
    let refusal = folder.perform(&start).0.unwrap_err().to_string();
    assert!(refusal.contains(&format!("force-new-cluster is set in {file}\n")), "{refusal}");
}

#[test]
fn the_environment_of_etcdplan_is_checked_before_the_first_step() {
    let example = |name| fs::read_to_string(name).unwrap().replace("10.0.4.", "127.251.4.");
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
