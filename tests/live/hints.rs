//! A hint fits the command that printed it, and what that command has seen.

use std::fs;

use support::Program;

use crate::changes::Stage;
use crate::new_clusters::empty;

fn running(members: &str) -> Stage {
    let stage = empty(&Program::all().pop().unwrap(), members);
    stage.run("apply -f test.yaml --bootstrap --yes", 0);
    stage
}

#[test]
fn new_client_ports_are_no_outage() {
    let stage = running("m2");
    let path = stage.folder.path().join("test.yaml");
    fs::write(&path, fs::read_to_string(&path).unwrap().replace(":2379", ":2479")).unwrap();
    for command in ["plan", "status"] {
        let told = stage.run(&format!("{command} -f test.yaml"), 1);
        assert!(told.contains("new `clientURLs`") && !told.contains("`etcdplan "), "{told}");
    }
    let plan =
        format!("plan -f test.yaml --allow-outage --endpoints {}", stage.servers.client_url(2));
    assert!(stage.run(&plan, 0).contains("restart m2"));
}

#[test]
fn an_outage_is_reported_once_with_commands_that_parse() {
    let stage = running("m2 m3 m4");
    stage.kill(&["m2", "m3"]);
    let told = stage.run("status -f test.yaml", 3);
    assert!(told.contains("m2 and m3 are") && told.matches("--restart").count() == 1, "{told}");
    assert!(told.contains("(unchecked:") && !told.contains("etcdplan apply"), "{told}");

    stage.write("m2 m3");
    assert!(!stage.run("recover -f test.yaml", 3).contains("--lost"));
    stage.kill(&["m4"]);
    let told = stage.run("apply -f test.yaml --restart all --yes", 3);
    assert!(told.contains("`etcdplan apply -f test.yaml --lost m4`"), "{told}");
    stage.run("recover -f test.yaml --lost m4", 0);
}
