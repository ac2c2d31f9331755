//! The restart of a new learner that stalls after its snapshot, on each version of etcd.

use std::fs;

use etcdplan::internal::json;
use serde_yaml::Mapping;
use support::Program;
use support::writers::Writers;

use crate::desk::Desk;

const FILE: &str = "-f sandbox/topology.yaml";

/// A race inside etcd decides whether a join stalls, and most do. A busy machine would miss the moment for the restart.
#[tokio::test]
#[ignore = "quiet"]
async fn the_data_agrees_after_the_restart() {
    for program in Program::all() {
        // A restored cluster sends a snapshot to every new member.
        let desk = Desk::with_sandbox(&program);
        let backup = desk.command(&format!("backup {FILE} .")).output().unwrap().stdout;
        let backup = String::from_utf8(backup).unwrap();
        desk.run(&format!("recover {FILE} --backup {backup} --allow-outage -o restore.json"), 0);
        desk.run("apply restore.json --yes", 0);

        let writers = Writers::start(&[desk.client_url(0)]);
        let replace = || desk.run(&format!("apply {FILE} --replace infra2 --yes"), 0);
        let told = (0..20).map(|_| replace()).find(|told| told.contains("has stalled")).unwrap();
        assert_eq!(told.matches("restarting infra2").count(), 1, "{told}");
        writers.verify(&desk.client_url(2)).await;
        desk.run(&format!("status {FILE} --check-data"), 0);

        // The plans of earlier releases do not announce that restart, so they must not make it.
        desk.run(&format!("plan {FILE} --replace infra2 -o plan.json"), 0);
        let saved = desk.folder.path().join("plan.json");
        let mut older: Mapping = serde_json::from_slice(&fs::read(&saved).unwrap()).unwrap();
        older.shift_remove("restartsStalledLearners").unwrap();
        older["planID"] = "".into();
        older["planID"] = json::digest(&older).into();
        fs::write(saved, serde_json::to_string(&older).unwrap()).unwrap();
        let told = desk.run("apply plan.json --yes", 0);
        assert!(!told.contains("restart"), "{told}");
        println!("etcd {}: the hashes agree", program.version);
    }
}
