//! `apply -f` with the flags of a recovery. `tests/simulation/recoveries.rs` repeats it after every step.

use support::Program;

use crate::changes::Stage;

const RECOVER: &str = "apply -f test.yaml --lost m3 --lost m4 --yes";

/// Three members run, and the file has these `members` and the cluster's id.
fn with_file(members: &str) -> Stage {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3 m4");
    stage.write(members);
    stage.write_cluster_id();
    stage
}

/// The flags that confirm m3 and m4 as lost, with the ids that they have now.
fn confirmation(stage: &Stage) -> String {
    let seen = stage.command("observe -f test.yaml").output().unwrap().stdout;
    let seen: serde_json::Value = serde_json::from_slice(&seen).unwrap();
    let flags = ["m3", "m4"].map(|name| {
        let member = seen["members"].as_array().unwrap().iter().find(|it| it["name"] == name);
        format!("--confirm-lost {}", member.unwrap()["id"].as_str().unwrap())
    });
    flags.join(" ")
}

#[test]
fn the_same_command_finishes_a_recovery_with_the_id_of_the_lost_cluster() {
    let stage = with_file("m2 m5 m6");
    let confirmed = confirmation(&stage);
    assert!(stage.run(&format!("{RECOVER} {confirmed}"), 3).contains("[E0480]"));

    stage.kill(&["m2", "m3", "m4"]);
    // The names, or the ids of earlier members, may come from the command of an earlier recovery.
    for flags in ["", "--confirm-lost m3 --confirm-lost m4", "--confirm-lost 3a --confirm-lost 4a"]
    {
        let told = stage.run(&format!("{RECOVER} {flags}"), 64);
        assert!(told.contains(&confirmed), "{told}");
    }
    let stopped = stage.run(&format!("{RECOVER} {confirmed} --until 3"), 0);
    assert!(stopped.contains("cluster.id: ") && stopped.contains("To continue: "), "{stopped}");
    assert!(stopped.contains("Never start etcd on m3, m4"), "{stopped}");

    stage.run(&format!("{RECOVER} --until 1"), 0);
    let rest = stage.run(RECOVER, 0);
    assert!(rest.contains("[W0594]") && rest.contains("promote m6"), "{rest}");
    assert!(rest.contains("cluster.id: "), "{rest}");
    assert!(stage.run(RECOVER, 3).contains("[E0201]"));
}

#[test]
fn a_lost_name_that_is_used_again_is_not_told_to_stay_down() {
    let stage = with_file("m2 m3 m5");
    let confirmed = confirmation(&stage);
    stage.edit(|file| {
        let address = stage.servers.address(6);
        file["members"][1]["peerURLs"][0] = format!("http://{address}:2380").into();
        file["members"][1]["clientURLs"][0] = format!("http://{address}:2379").into();
    });
    stage.kill(&["m2", "m3", "m4"]);
    std::fs::remove_dir_all(stage.folder.path().join("hosts/m3")).unwrap();
    let told = stage.run(&format!("{RECOVER} {confirmed}"), 0);
    assert!(told.contains("Never start etcd on the old host of m3, m4"), "{told}");
}

#[test]
fn the_flags_do_not_lift_the_policy_of_a_cluster_that_has_a_quorum() {
    let stage = with_file("m2 m3 m4 m5");
    stage.edit(|file| file["policy"]["allowEvenVoters"] = false.into());
    assert!(stage.run(RECOVER, 1).contains("[E0119]"));
}

#[test]
fn a_rollback_is_repeated_only_by_a_saved_plan() {
    let stage = with_file("m2 m3 m4");
    stage.run("backup -f test.yaml backups", 0);
    let backup = stage.folder.path().join("backups").read_dir().unwrap().next().unwrap().unwrap();
    let flags = format!("-f test.yaml --backup {} --allow-outage", backup.path().display());
    assert!(stage.run(&format!("recover {flags}"), 0).contains("To recover: "));
    let plan = stage.command(&format!("recover {flags} --format json")).output().unwrap().stdout;
    let plan: serde_json::Value = serde_json::from_slice(&plan).unwrap();
    let apply = format!("apply {flags} --yes --expect {}", plan["changeID"].as_str().unwrap());
    stage.run(&format!("{apply} --until 8"), 0);
    stage.run(&format!("{apply} --until 1"), 0);
    assert!(stage.run(&apply, 0).contains("[W0594]"));

    stage.write("m2 m3 m4");
    assert!(stage.run(&format!("apply {flags} --yes"), 3).contains("[E0595]"));
    assert!(stage.run(&format!("recover {flags}"), 0).contains("-o recovery.json"));
}
