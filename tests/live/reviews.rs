//! What a pull request relies on: the id of a change, the record of the settings, and the rights of a reader.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};

use serde_json::Value;
use support::{PASSWORD, Program, Servers};

use crate::desk::Desk;
use crate::reverts::count_with;
use crate::runs::pids;

fn change_id(desk: &Desk, arguments: &str) -> String {
    desk.run(&format!("plan {arguments} -o plan.json"), 0);
    let plan = fs::read(desk.folder.path().join("plan.json")).unwrap();
    serde_json::from_slice::<Value>(&plan).unwrap()["changeID"].as_str().unwrap().to_owned()
}

#[test]
fn only_the_reviewed_change_is_applied() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    desk.replace("next.yaml", "infra3");
    let [before, next] = ["topology", "next"].map(|name| {
        let file = format!("-f sandbox/{name}.yaml");
        format!("apply {file} --yes --expect {}", change_id(&desk, &file))
    });
    assert!(!desk.run(&before, 0).contains("did not make the expected"));
    // Each run plans only the rest, and the id holds for all of them.
    desk.run(&format!("{next} --until 1"), 0);
    desk.run(&format!("{next} --restart infra0"), 4);
    desk.run(&format!("{next} --until 1"), 0);
    assert!(desk.run(&next, 0).contains("Apply complete!"));

    // This review has shown no changes, and its file would now remove a member.
    let refused = desk.run(&before, 4);
    assert!(refused.contains("[E0447]") && refused.contains("1 to destroy"), "{refused}");
    let again = desk.run(&next, 0);
    assert!(
        again.contains("No changes.") && again.contains("did not make the expected"),
        "{again}"
    );
    let advised = refused.rsplit_once("--expect").unwrap().1.split('`').next().unwrap();
    desk.run(&format!("apply -f sandbox/topology.yaml --yes --until 1 --expect {advised}"), 0);
}

#[test]
#[ignore = "long"]
fn a_change_of_settings_is_a_change() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    let set = |value: &str| {
        let text = fs::read_to_string(desk.folder.path().join("sandbox/topology.yaml")).unwrap();
        let mut file: Value = serde_yaml::from_str(&text).unwrap();
        file["host"]["env"]["S3_PASSWORD"] = "hunter2".into();
        file["host"]["env"]["GOGC"] = value.into();
        fs::write(desk.folder.path().join("sandbox/t.yaml"), file.to_string()).unwrap();
    };
    let etcdctl = |arguments: &[&str]| {
        let mut etcdctl = Command::new(desk.etcd.with_file_name("etcdctl"));
        let ran =
            etcdctl.args(["--endpoints", &desk.client_url(0)]).args(arguments).output().unwrap();
        assert!(ran.status.success(), "{ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    };
    let plan = |code| desk.run("plan -f sandbox/t.yaml --detailed-exitcode", code);

    set("50");
    assert!(plan(2).contains("3 to change"));
    let apply =
        format!("apply -f sandbox/t.yaml --yes --expect {}", change_id(&desk, "-f sandbox/t.yaml"));
    desk.run(&format!("{apply} --until 1"), 0);
    assert!(plan(2).contains("2 to change"));
    desk.run(&apply, 0);
    plan(0);

    // A change that is called off is undone on the one member that has it.
    set("80");
    desk.run("apply -f sandbox/t.yaml --yes --until 1", 0);
    desk.run("plan -f sandbox/topology.yaml --detailed-exitcode", 2);
    set("50");
    let back = desk.run("apply -f sandbox/t.yaml --yes", 0);
    assert!(back.contains("GOGC=80") && back.contains("0 added, 1 changed"), "{back}");
    assert!(!back.contains("W0423"), "{back}");
    plan(0);

    // An unfinished apply stays so until its work is done.
    desk.run("apply -f sandbox/t.yaml --yes --restart all --until 1", 0);
    desk.run(&apply, 0);
    plan(2);
    desk.run("apply -f sandbox/t.yaml --yes", 0);
    plan(2);
    desk.run("apply -f sandbox/t.yaml --yes --restart all", 0);
    plan(0);

    let record = etcdctl(&["get", "etcdplan/last-apply", "--print-value-only"]);
    assert!(record.contains("S3_PASSWORD") && !record.contains("hunter2"), "{record}");
    // A restore by hand leaves the record of another cluster, or of a longer log.
    for (field, value, code) in [
        ("/settings/clusterID", Value::from("00000000000000ab"), 2),
        ("/raftIndex", 1_000_000.into(), 2),
        ("/settings/members", "damaged".into(), 3),
    ] {
        let mut other: Value = serde_json::from_str(&record).unwrap();
        *other.pointer_mut(field).unwrap() = value;
        etcdctl(&["put", "etcdplan/last-apply", &other.to_string()]);
        plan(code);
    }
}

#[test]
fn a_new_users_edit_of_a_setting_is_a_change() {
    let desk = Desk::new(&Program::all().pop().unwrap());
    desk.start_sandbox(1);
    let plan = |file: &str, code| {
        desk.run(&format!("plan -f {file} --allow-outage --detailed-exitcode"), code)
    };
    let set = |file: &str, env: &str| {
        let text = fs::read_to_string(desk.folder.path().join(file)).unwrap();
        let edited = desk.folder.path().join(file).with_file_name("edited.yaml");
        fs::write(edited, format!("{text}host: {{ env: {{ {env} }} }}\n")).unwrap();
    };
    let adopt = || {
        desk.run(&format!("adopt --endpoints {} -o adopted.yaml --force", desk.client_url(0)), 0)
    };
    adopt();
    for (file, edited) in
        [("adopted.yaml", "edited.yaml"), ("sandbox/topology.yaml", "sandbox/edited.yaml")]
    {
        plan(file, 0);
        set(file, "ETCD_SNAPSHOT_COUNT: 5000");
        assert!(plan(edited, 2).contains("+ ETCD_SNAPSHOT_COUNT=5000"));
    }

    // A file that is adopted later repeats the record. If it cannot, it does not compare.
    for (env, is_repeated) in
        [("ETCD_SNAPSHOT_COUNT: 5000, GOGC: 50", true), ("S3_PASSWORD: hunter2", false)]
    {
        set("sandbox/topology.yaml", env);
        desk.run("apply -f sandbox/edited.yaml --allow-outage --yes", 0);
        assert_eq!(adopt().contains("W0603"), !is_repeated);
        plan("adopted.yaml", if is_repeated { 0 } else { 3 });
        let file = fs::read_to_string(desk.folder.path().join("adopted.yaml")).unwrap();
        assert_eq!(
            ["5000", "allowReverts"].map(|it| file.contains(it)),
            [is_repeated, !is_repeated],
            "{file}"
        );
    }
}

#[test]
fn a_repair_with_an_adopted_file_records_no_name() {
    let desk = Desk::new(&Program::all().pop().unwrap());
    desk.start_sandbox(1);
    desk.edit("topology.yaml", "adopted.yaml", |it| it["cluster"]["name"] = "my-cluster".into());
    let recorded_name = || {
        let observed = desk.run("observe -f sandbox/topology.yaml", 0);
        serde_json::from_str::<Value>(&observed).unwrap()["clusterName"].take()
    };

    for repair in ["--restart all", "--defragment all"] {
        desk.run(&format!("apply -f sandbox/adopted.yaml {repair} --allow-outage --yes"), 0);
        assert_eq!(recorded_name(), Value::Null, "{repair}");
    }
    desk.run("apply -f sandbox/adopted.yaml --yes", 0);
    assert_eq!(recorded_name(), "my-cluster");
}

#[test]
fn the_recorded_name_keeps_a_copied_file_out() {
    let desk = Desk::new(&Program::all().pop().unwrap());
    desk.start_sandbox(1);
    let observed: Value =
        serde_json::from_str(&desk.run("observe -f sandbox/topology.yaml", 0)).unwrap();
    desk.edit("topology.yaml", "copy.yaml", |file| {
        file["cluster"]["name"] = "copy".into();
        file["cluster"]["id"] = observed["clusterID"].as_str().unwrap().into();
        file["connect"]["endpoints"] = vec![desk.client_url(0)].into();
        file["members"][0]["peerURLs"] = vec![format!("http://{}:2380", desk.address(1))].into();
        file["members"][0]["clientURLs"] = vec![desk.client_url(1)].into();
    });
    assert!(desk.run("apply -f sandbox/copy.yaml --yes", 3).contains("[E0585]"));

    // A saved plan is judged by the cluster, whatever name its recording had.
    let mut recording = observed.clone();
    recording["clusterName"] = "copy".into();
    fs::write(desk.folder.path().join("live.json"), recording.to_string()).unwrap();
    desk.run("plan -f sandbox/copy.yaml --live live.json -o copy.json", 0);
    assert!(desk.run("apply copy.json --yes", 3).contains("[E0585]"));
    desk.edit("topology.yaml", "renamed.yaml", |file| file["cluster"]["name"] = "copy".into());
    let upkeep = "-f sandbox/renamed.yaml --defragment all --allow-outage";
    desk.run(&format!("plan {upkeep} -o upkeep.json"), 0);

    // An apply without steps records the first name.
    desk.run("apply -f sandbox/topology.yaml --yes", 0);
    assert!(desk.run("apply copy.json --yes", 3).contains("[E0549]"));
    assert!(desk.run("apply upkeep.json --yes", 3).contains("[E0549]"));
    assert!(desk.run(&format!("apply {upkeep} --yes"), 3).contains("[E0549]"));
    assert!(desk.run("apply -f sandbox/copy.yaml --yes", 3).contains("[E0549]"));

    let reviewed = change_id(&desk, "-f sandbox/topology.yaml");
    let unreviewed = format!("apply -f sandbox/renamed.yaml --yes --expect {reviewed}");
    assert!(desk.run(&unreviewed, 0).contains("The cluster keeps its name"));

    let renamed = desk.run("apply -f sandbox/renamed.yaml --yes", 0);
    assert!(renamed.contains("[W0545]") && renamed.contains("Recorded the cluster's name"));
    assert!(!desk.run("plan -f sandbox/copy.yaml", 0).contains("[W0545]"));

    // Of two renames at once, each either says that it has recorded its name, or fails.
    let racing = ["one", "two"].map(|name| {
        desk.edit("topology.yaml", &format!("{name}.yaml"), |it| {
            it["cluster"]["name"] = name.into();
        });
        let mut apply = desk.command(&format!("apply -f sandbox/{name}.yaml --yes"));
        apply.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    });
    for rename in racing {
        let output = rename.wait_with_output().unwrap();
        let told = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.success(), told.contains("Recorded the cluster's name"), "{told}");
    }
}

#[test]
fn a_reader_is_told_what_it_may_not_read() {
    for program in Program::all() {
        let (mut servers, desk) = (Servers::start(&program, 1, None, &[]), Desk::new(&program));
        let adopt = format!("adopt --endpoints {}", servers.client_url(1));
        desk.run(&format!("{adopt} -o synced.yaml"), 0);
        servers.enable_users();
        let run = |line: &str, code| desk.run(&format!("{line} --user plain:{PASSWORD}"), code);
        run(&format!("{adopt} -o plain.yaml"), 0);
        let grant = "role grant-permission ROLE read etcdplan/ --prefix";
        for (line, code) in
            [("plan -f plain.yaml", 3), ("status -f plain.yaml", 0), ("plan -f synced.yaml", 3)]
        {
            let told = run(line, code);
            assert!(told.contains(grant), "{told}");
        }
        for line in ["role add ROLE", "user grant-role plain ROLE", grant] {
            servers.etcdctl(&line.split(' ').collect::<Vec<_>>());
        }
        assert!(!run("plan -f synced.yaml", 0).contains("W0430"));
        let [reader, root] = ["plain", "root"].map(|user| {
            change_id(
                &desk,
                &format!("-f synced.yaml --restart all --allow-outage --user {user}:{PASSWORD}"),
            )
        });
        assert_eq!(reader, root);
    }
}

#[test]
fn a_member_that_already_has_an_unrecorded_setting_is_not_restarted() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    let processes = || BTreeSet::from_iter(pids(&desk.folder.path().join("sandbox/members")));
    let set = |value: &str| {
        desk.edit("topology.yaml", "next.yaml", |file| {
            file["host"]["env"]["ETCD_MAX_WALS"] = value.into();
        });
    };
    let (file, apply) = ("-f sandbox/next.yaml", "apply -f sandbox/next.yaml --yes");
    // These two inherit a setting that no file has named.
    let mut restart =
        desk.command("apply -f sandbox/topology.yaml --yes --restart infra0 --restart infra1");
    assert!(restart.env("ETCD_MAX_WALS", "9").output().unwrap().status.success());
    let before = processes();

    set("9");
    let planned = desk.run(&format!("plan {file} --detailed-exitcode"), 2);
    assert!(planned.contains("restart infra0 if needed"), "{planned}");
    let told = desk.run(&format!("{apply} --expect {}", change_id(&desk, file)), 0);
    assert!(told.contains("Not restarted: infra0 and infra1"), "{told}");
    assert!(told.contains("Apply complete! 0 added, 1 changed"), "{told}");
    assert_eq!(processes().intersection(&before).count(), 2);
    assert_eq!(count_with(&desk, "ETCD_MAX_WALS=9"), 3);
    desk.run(&format!("plan {file} --detailed-exitcode"), 0);

    // After an edit, deleting the line brings back what each member had.
    set("7");
    assert!(desk.run(apply, 0).contains("Apply complete! 0 added, 3 changed"));
    desk.run("apply -f sandbox/topology.yaml --yes", 0);
    assert_eq!(count_with(&desk, "ETCD_MAX_WALS=9"), 2);
}
