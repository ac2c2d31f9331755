//! Plans, keys and topology files of earlier releases, on a real cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::net::TcpListener;
use std::os::unix::fs::{OpenOptionsExt as _, symlink};
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use support::{Network, Program};

use crate::desk::Desk;

/// The file is v1, and has no policy that the first releases lacked.
fn sandbox(network: Network) -> Desk {
    sandbox_with(network, &Program::all().pop().unwrap())
}

fn sandbox_with(network: Network, etcd: &Program) -> Desk {
    let desk = Desk::on(network, etcd);
    desk.start_sandbox(3);
    let file = desk.folder.path().join("sandbox/topology.yaml");
    let text = fs::read_to_string(&file).unwrap().replace("etcdplan/v2", "etcdplan/v1");
    fs::write(&file, text.replace(", minHealthyTime: 1s", "")).unwrap();
    desk
}

fn etcdctl(desk: &Desk, arguments: &[&str]) {
    let mut command = Command::new(desk.etcd.with_file_name("etcdctl"));
    succeed(command.args(["--endpoints", &desk.client_url(0)]).args(arguments));
}

#[test]
#[ignore = "long"]
fn frozen_plans_are_applied() {
    for (release, replace) in [
        ("f22ab59", "replace"),
        ("eb94a4a", "failed-join"),
        ("08b7438", "backup"),
        ("6e237da", "extends"),
        ("e5c277f0", "replace"),
        ("2985948c", "replace"),
    ] {
        // These plans were made for a cluster of 3.5, and start no later etcd.
        let desk = sandbox_with(Network::of_the_samples(), &Program::release("3.5."));
        let folder = desk.folder.path();
        symlink("sandbox", folder.join("topologies")).unwrap();
        for (plan, copy) in [(replace, "replace.json"), ("shrink", "shrink.json")] {
            fs::copy(format!("tests/released/{release}/plans/{plan}.json"), folder.join(copy))
                .unwrap();
        }
        // These plans find etcd on PATH.
        let path = format!("{}:/usr/bin:/bin", desk.etcd.parent().unwrap().display());
        let apply = |line| succeed(desk.command(line).env("PATH", &path));
        apply("apply replace.json --yes --until 2");
        assert!(apply("apply replace.json --yes").contains("Apply complete! 1 added"));
        desk.replace("next.yaml", "infra3");
        // That plan has given the new member settings which this v1 file lacks.
        let exit = if replace == "extends" { 3 } else { 0 };
        desk.run("plan -f sandbox/next.yaml --detailed-exitcode", exit);
        assert!(desk.run("apply shrink.json --yes", 4).contains("[E0422]"));
    }
}

#[test]
#[ignore = "long"]
fn frozen_keys_are_read() {
    let desk = sandbox(Network::of_the_samples());
    let etcdctl = |arguments: &[&str]| etcdctl(&desk, arguments);
    let put = |name: &str| {
        let file = fs::read(format!("tests/released/eb94a4a/keys/{name}.json")).unwrap();
        let keys: BTreeMap<String, String> = serde_json::from_slice(&file).unwrap();
        for (key, value) in &keys {
            etcdctl(&["put", key, value]);
        }
        keys
    };
    let plan = || desk.run("plan -f sandbox/topology.yaml", 0);

    let holder = &put("locked")["etcdplan/lock"];
    let refused =
        desk.run("apply -f sandbox/topology.yaml --restart all --yes --lock-timeout 1s", 1);
    assert!(refused.contains(&format!("another apply is running: {holder}")), "{refused}");
    etcdctl(&["del", "etcdplan/lock"]);

    // An intent that cannot be read is passed over in silence, so look for each of its parts.
    for name in ["restart", "defragment", "replace", "move"] {
        let record = &put(&format!("unfinished-{name}"))["etcdplan/last-apply"];
        let record: Value = serde_json::from_str(record).unwrap();
        let seen = desk.run("observe -f sandbox/topology.yaml -q", 0);
        let seen: Value = serde_json::from_str(&seen).unwrap();
        for part in ["/base/members", "/topologyDigest", "/steps", "/restarted"] {
            let stored = record["intent"].pointer(part).unwrap();
            assert_eq!(seen["intent"].pointer(part), Some(stored), "{name}: {part}");
        }
    }

    // One of the three restarts is done. The sample gets the start times of these members, or all would count as restarted.
    // It also gets their version, or its steps would be an upgrade that the file has withdrawn.
    let mut record: Value =
        serde_json::from_str(&put("unfinished-restart")["etcdplan/last-apply"]).unwrap();
    let seen: Value =
        serde_json::from_str(&desk.run("observe -f sandbox/topology.yaml -q", 0)).unwrap();
    record["intent"]["base"]["members"] = seen["members"].clone();
    let steps = record["intent"]["steps"].as_array_mut().unwrap();
    for version in steps.iter_mut().filter_map(|step| step.get_mut("version")) {
        *version = seen["members"][0]["version"].clone();
    }
    etcdctl(&["put", "etcdplan/last-apply", &record.to_string()]);
    let told = plan();
    assert!(told.contains("[W0420]"), "{told}");
    assert_eq!(told.matches("was to be restarted").count(), 2, "{told}");
    put("finished");
    assert!(!plan().contains("[W042"));

    // The sample names a member of another cluster, so its key gets the id of one of these.
    let file = fs::read("tests/released/08b7438/keys/out-of-service.json").unwrap();
    let keys: BTreeMap<String, String> = serde_json::from_slice(&file).unwrap();
    let (key, holder) = keys.iter().find(|(key, _)| key.contains("out-of-service")).unwrap();
    let (prefix, id) =
        (key.rsplit_once('/').unwrap().0, seen["members"][0]["id"].as_str().unwrap());
    etcdctl(&["put", &format!("{prefix}/{id}"), holder]);
    let file = desk.folder.path().join("sandbox/topology.yaml");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "hooks: { afterStart: ['true'] }\n")
        .unwrap();
    assert!(plan().contains("[W0424]"));
}

#[test]
#[ignore = "long"]
fn frozen_records_of_settings_reboots_and_change_ids_are_read() {
    let desk = sandbox(Network::of_the_samples());
    for release in support::releases_since("6e237da") {
        let release = PathBuf::from("tests/released").join(release);
        let file = release.join("topologies/settings-changed.yaml");
        fs::copy(file, desk.folder.path().join("next.yaml")).unwrap();
        for (name, part) in [
            ("settings", "/settings"),
            ("killed-settings", "/settings"),
            ("unfinished-settings", "/intent/scopes"),
            ("unfinished-reboot", "/intent/reboots"),
        ] {
            let sample = |folder: &str| -> Value {
                let file = release.join(format!("{folder}/{name}.json"));
                serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
            };
            let key = "etcdplan/last-apply";
            let mut record: Value =
                serde_json::from_str(sample("keys")[key].as_str().unwrap()).unwrap();
            // A record from beyond the end of this cluster's log would be void.
            record["raftIndex"] = 1.into();
            etcdctl(&desk, &["put", key, &record.to_string()]);
            let seen: Value =
                serde_json::from_str(&desk.run("observe -f next.yaml -q", 0)).unwrap();
            assert_eq!(
                seen.pointer(part),
                Some(sample("recordings").pointer(part).unwrap()),
                "{name}"
            );
        }
    }
}

#[test]
#[ignore = "long"]
fn frozen_deferred_records_are_read_and_written_into_the_cluster() {
    let desk = sandbox(Network::of_the_samples());
    let sample = fs::read("tests/released/e5c277f0/deferred.json").unwrap();
    let waiting: BTreeMap<String, Value> = serde_json::from_slice(&sample).unwrap();
    let observe = || -> Value {
        serde_json::from_str(&desk.run("observe -f sandbox/topology.yaml -q", 0)).unwrap()
    };
    // A record from beyond the end of this cluster's log would be void.
    for _ in 0..waiting.values().filter_map(|write| write["raftIndex"].as_u64()).max().unwrap() {
        etcdctl(&desk, &["put", "key", "value"]);
    }
    let journals = desk.folder.path().join(".local/state/etcdplan");
    let journals = journals.join(observe()["clusterID"].as_str().unwrap());
    fs::create_dir_all(&journals).unwrap();
    let mut options = fs::OpenOptions::new();
    let deferred =
        options.write(true).create_new(true).mode(0o600).open(journals.join("deferred.json"));
    deferred.unwrap().write_all(&sample).unwrap();

    let record = waiting["etcdplan/last-apply"]["value"].as_str().unwrap();
    let (record, seen): (Value, _) = (serde_json::from_str(record).unwrap(), observe());
    for part in ["/base/members", "/topologyDigest", "/steps"] {
        let stored = record["intent"].pointer(part).unwrap();
        assert_eq!(seen["intent"].pointer(part), Some(stored), "{part}");
    }
    let file = desk.folder.path().join("sandbox/topology.yaml");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "hooks: { afterStart: ['true'] }\n")
        .unwrap();
    assert!(desk.run("plan -f sandbox/topology.yaml", 0).contains("[W0424]"));
    desk.run("apply -f sandbox/topology.yaml --yes", 0);
    assert!(!journals.join("deferred.json").exists());
    assert!(!desk.run("plan -f sandbox/topology.yaml", 0).contains("[W0424]"));
}

#[test]
#[ignore = "long"]
fn a_learner_that_does_not_join_is_removed() {
    let desk = sandbox(Network::free());
    let file = desk.folder.path().join("sandbox/next.yaml");
    desk.replace("next.yaml", "infra3");
    let good = fs::read_to_string(&file).unwrap();
    let good = good.replace("policy: {", "policy: { onFailedJoin: remove,");
    let data = &format!("sandbox/members/infra3/{}/data", desk.address(3));
    let is_removed = |line: &str, left: &str| {
        let told = desk.run(line, 5);
        assert!(told.contains("infra3 did not join, and was removed again"), "{told}");
        assert!(told.contains("its process was stopped"), "{told}");
        assert!(told.contains(left), "{told}");
        desk.run("plan -f sandbox/topology.yaml --detailed-exitcode", 0);
    };

    // Its port is taken, so it does not start.
    fs::write(&file, &good).unwrap();
    assert!(desk.run("plan -f sandbox/next.yaml -o plan.json", 0).contains("[W0411]"));
    let taken = TcpListener::bind((desk.address(3), 2380)).unwrap();
    is_removed("apply plan.json --yes", "Stopped after 0 of");
    drop(taken);

    // The journal holds the plan with its requirement.
    let only = |folder: PathBuf| fs::read_dir(folder).unwrap().next().unwrap().unwrap().path();
    let journal = only(only(desk.folder.path().join(".local/state/etcdplan")));
    let held = desk.run(&format!("show {} --format json", journal.display()), 0);
    assert_eq!(held, fs::read_to_string(desk.folder.path().join("plan.json")).unwrap());

    // It runs, but not where the others look for it.
    let elsewhere =
        &format!("name: infra3, host: {{ listenPeerURLs: [http://{}:2390] }},", desk.address(3));
    fs::write(&file, good.replace("name: infra3,", elsewhere)).unwrap();
    desk.run("apply -f sandbox/next.yaml --yes --until 1", 0);
    is_removed("apply -f sandbox/next.yaml --yes --step-timeout 5s", "adds infra3 again");
    assert!(desk.run(&format!("inspect {data}"), 0).contains("\"stopped\""));

    fs::remove_dir_all(desk.folder.path().join(data)).unwrap();
    fs::write(&file, &good).unwrap();
    assert!(desk.run("apply -f sandbox/next.yaml --yes", 0).contains("Apply complete! 1 added"));
}

/// A command of the program in `ETCDPLAN_TEST_RELEASE`.
fn released(desk: &Desk, line: &str) -> Command {
    let program = fs::canonicalize(std::env::var("ETCDPLAN_TEST_RELEASE").unwrap()).unwrap();
    let mut command = Command::new(program);
    command.args(line.split(' ')).current_dir(&desk.folder).env_clear();
    command.env("PATH", "/usr/bin:/bin").env("HOME", desk.folder.path());
    command
}

/// Writes `sandbox/next.yaml`, whose plan has format 3.
fn replace_with_a_requirement(desk: &Desk) {
    desk.replace("next.yaml", "infra3");
    let file = desk.folder.path().join("sandbox/next.yaml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, text.replace("policy: {", "policy: { onFailedJoin: remove,")).unwrap();
}

#[test]
#[ignore = "handover"]
fn a_plan_that_a_release_stopped_is_finished() {
    let desk = sandbox(Network::free());
    let old = |line: &str| released(&desk, line);
    desk.replace("next.yaml", "infra3");
    for request in ["", " --restart all"] {
        succeed(&mut old(&format!("plan -f sandbox/next.yaml -o plan.json{request}")));
        succeed(&mut old("apply plan.json --yes --until 2"));
        assert!(desk.run("plan -f sandbox/next.yaml", 0).contains("has not finished"));
        let rest = desk.run("apply plan.json --yes", 0);
        let first = rest.lines().find(|line| line.starts_with("[1/")).unwrap();
        assert!(first.ends_with("nothing to do"), "{rest}");
        assert!(rest.contains("Apply complete!"), "{rest}");
        assert!(!desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0).contains("[W042"));
    }
}

#[test]
#[ignore = "handover"]
fn what_a_release_began_is_finished() {
    let desk = sandbox(Network::free());
    // The release stops after the first step of this kind. Returns its plan.
    let begin = |request: &str, kind: &str| {
        succeed(&mut released(&desk, &format!("plan -f sandbox/next.yaml -o plan.json{request}")));
        let plan = fs::read(desk.folder.path().join("plan.json")).unwrap();
        let plan: Value = serde_json::from_slice(&plan).unwrap();
        let step = plan["steps"].as_array().unwrap().iter().find(|it| it["kind"] == kind).unwrap();
        succeed(&mut released(&desk, &format!("apply plan.json --yes --until {}", step["id"])));
        assert!(desk.run("plan -f sandbox/next.yaml", 0).contains("has not finished"));
        plan
    };
    let finish = |line: &str| {
        let rest = desk.run(line, 0);
        assert!(rest.contains("Apply complete!"), "{rest}");
        assert!(!desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0).contains("[W042"));
        rest
    };
    replace_with_a_requirement(&desk);
    // This history gives every member space to free.
    for _ in 0..40 {
        etcdctl(&desk, &["put", "key", &"x".repeat(100_000)]);
    }
    for (request, kind) in [("", "start"), (" --free-space", "defragment")] {
        assert_eq!(begin(request, kind)["formatVersion"], "3");
        finish("apply plan.json --yes");
    }

    // Without the saved plan, only the intent in the cluster says what is done.
    for (request, kind) in [(" --restart all", "restart"), (" --replace infra1", "start")] {
        begin(request, kind);
        let rest = finish(&format!("apply -f sandbox/next.yaml --yes{request}"));
        assert!(rest.contains("[W0421]") && !rest.contains("finished: 0 of"), "{rest}");
    }
}

#[test]
#[ignore = "handover"]
fn what_a_release_began_continues_under_its_change_id() {
    let desk = sandbox(Network::free());
    let path = |name: &str| desk.folder.path().join("sandbox").join(name);
    let write_quota = |gibibytes: u64| {
        let mut file: Value =
            serde_yaml::from_slice(&fs::read(path("topology.yaml")).unwrap()).unwrap();
        let program = json!([fs::canonicalize("tests/released/new-process").unwrap(), desk.etcd]);
        file["driver"] =
            json!({ "kind": "exec", "exec": { "restart": program, "reboot": program } });
        file["policy"]["syncSettings"] = true.into();
        file["host"]["env"]["ETCD_QUOTA_BACKEND_BYTES"] = (gibibytes << 30).to_string().into();
        fs::write(path("next.yaml"), serde_yaml::to_string(&file).unwrap()).unwrap();
    };
    // The release plans, and performs the first step. Returns the command that continues.
    let begin = |request: &str| {
        let request = format!("-f sandbox/next.yaml{request}");
        let plan = succeed(&mut released(&desk, &format!("plan {request} --format json")));
        let plan: Value = serde_json::from_str(&plan).unwrap();
        let apply =
            format!("apply {request} --yes --expect {}", plan["changeID"].as_str().unwrap());
        succeed(&mut released(&desk, &format!("{apply} --until 1")));
        apply
    };
    let processes = || {
        let files = (0..3).map(|n| path(&format!("members/infra{n}/{}/etcd.pid", desk.address(n))));
        files.map(|file| fs::read_to_string(file).unwrap()).collect::<BTreeSet<_>>()
    };
    // Returns how many members were restarted.
    let finish = |apply: &str| {
        let before = processes();
        desk.run(&format!("{apply} --lock-timeout 2m"), 0);
        assert!(!desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0).contains("[W042"));
        processes().difference(&before).count()
    };

    // The first record, a change of a recorded value, and reboots.
    for (quota, request) in [(2, ""), (4, ""), (4, " --reboot all")] {
        write_quota(quota);
        assert_eq!(finish(&begin(request)), 2, "{quota} GiB{request}");
    }

    // The release is killed during its second restart.
    write_quota(8);
    let apply = begin("");
    fs::write(path("kill-apply"), "").unwrap();
    assert_eq!(released(&desk, &apply).output().unwrap().status.code(), None);
    assert!(finish(&apply) < 3);
}

/// Runs a command that must succeed, and returns its standard output.
fn succeed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}
