//! The `exec` driver, which runs an operator-supplied program for each action.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use etcdplan::internal::{ClusterId, DataLocation, Job, MemberId, Op, Origin, check_hosts};

use crate::machines::{CLUSTER, Folder, MEMBER, at, block_on, job};
use crate::plans::{inputs, planned};

fn folder(program: &str) -> Folder {
    let driver = "{ kind: exec, exec: { start: [./start, a b, $HOME], restore: [./start], \
                  moveData: [./start] } }";
    let folder = Folder::new(driver);
    folder.program("start", program);
    folder
}

fn start(folder: &Folder) -> Job {
    job(&folder.topology, Op::Start { at: at("10.0.0.3") })
}

/// The variables that the driver adds to a program's environment.
fn variables(folder: &Folder, job: &Job) -> String {
    folder.program("start", "env | grep -E '^ETCD' | sort >told");
    assert_eq!(folder.perform(job), (Ok(()), vec![]));
    let told = fs::read_to_string(folder.path("told")).unwrap();
    // Ignore variables inherited from the test's own environment.
    let is_ours = |line: &&str| env::var_os(line.split('=').next().unwrap()).is_none();
    told.lines().filter(is_ours).collect::<Vec<_>>().join("\n")
}

#[test]
fn the_environment_is_complete() {
    let folder = folder("");
    let place = |host: &str, dir: &str| DataLocation { data_dir: Some(dir.to_owned()), ..at(host) };
    let (from, to) = (place("10.0.0.2", "/old/etcd"), place("10.0.0.3", "/var/lib/etcd"));
    let mut moves = job(&folder.topology, Op::MoveData { from, to });
    let host = &mut moves.entry.as_mut().unwrap().host;
    host.env = [("ETCD_CERT_FILE".to_owned(), "/pki/${name}-${address}.crt".to_owned())].into();
    host.vars = [("rack".to_owned(), "b7".to_owned())].into();
    insta::assert_snapshot!(variables(&folder, &moves));
}

#[test]
fn a_restore_learns_what_was_and_what_will_be() {
    let folder = folder("");
    let backup = Origin::Backup { path: "/backups/a.db".to_owned(), sha256: String::new() };
    let restore = Op::Restore {
        at: DataLocation { data_dir: Some("/var/lib/etcd".to_owned()), ..at("10.0.0.3") },
        cluster: CLUSTER,
        new_member: MEMBER,
        token: "once".to_owned(),
        peer_urls: folder.topology.members[0].peer_urls.clone(),
        from: backup,
        raise_revisions: 1000,
    };
    let restore =
        super::in_recovery(job(&folder.topology, restore), ClusterId::new(0xcdf8), CLUSTER);
    let told = variables(&folder, &restore);
    let added = ["_CLUSTER_ID", "ASIDE", "BACKUP", "REVISION", "TOKEN"];
    let added = told.lines().filter(|line| added.iter().any(|name| line.contains(name)));
    insta::assert_snapshot!(added.collect::<Vec<_>>().join("\n"), @r#"
    ETCDPLAN_ASIDE_DIR=/var/lib/etcd.000000000000cdf8
    ETCDPLAN_ASIDE_WAL_DIR=
    ETCDPLAN_BACKUP=/backups/a.db
    ETCDPLAN_CLUSTER_ID=000000000000cdf8
    ETCDPLAN_NEW_CLUSTER_ID=3e93251ffad63a97
    ETCDPLAN_REVISION_BUMP=1000
    ETCD_INITIAL_CLUSTER_TOKEN=once
    "#);
}

/// `ETCDPLAN_DATA` tells a program that starts etcd whether data must exist.
#[test]
fn a_start_learns_what_must_be_there() {
    let folder = folder("");
    let mut start = start(&folder);
    assert!(variables(&folder, &start).contains("ETCDPLAN_DATA=present"));
    start.live.as_mut().unwrap().name = None;
    assert!(variables(&folder, &start).contains("ETCDPLAN_DATA=empty"));
}

/// The program gets its arguments verbatim, runs in the topology file's folder, and has no standard input.
#[test]
fn no_shell_is_between() {
    let folder = folder("pwd >told; printf '%s\\n' \"$@\" >>told; cat >>told");
    assert_eq!(folder.perform(&start(&folder)).0, Ok(()));
    let dir = fs::canonicalize(folder.dir.path()).unwrap();
    let told = fs::read_to_string(folder.path("told")).unwrap();
    assert_eq!(told, format!("{}\na b\n$HOME\n", dir.display()));
}

/// A program may print arbitrary bytes, and leave a background process that keeps its output open.
#[test]
fn what_a_program_says_is_passed_on() {
    let words = "printf 'bad \\377\\033[2J\\n'; echo more >&2; sleep 20 & echo $! >pid";
    let folder = folder(words);
    let (done, mut said) = folder.perform(&start(&folder));
    said.sort();
    assert_eq!(done, Ok(()));
    assert_eq!(said, ["m3: bad \u{fffd}\\u{1b}[2J", "m3: more"]);
    let pid = fs::read_to_string(folder.path("pid")).unwrap();
    Command::new("sh").args(["-c", &format!("kill {pid}")]).output().unwrap();
}

#[test]
fn a_failure_is_told() {
    let folder = folder("exit 3");
    let told = |folder: &Folder| folder.perform(&start(folder)).0.unwrap_err().to_string();
    assert_eq!(told(&folder), "E0511: `./start` ended with exit status: 3");
    fs::remove_file(folder.path("start")).unwrap();
    assert!(told(&folder).starts_with("E0511: cannot run `./start`: No such file"));
}

/// The timeout kills the program and all its children.
#[test]
fn the_timeout_ends_the_whole_group() {
    let folder = Folder::new("{ kind: exec, exec: { start: [./start], timeout: 2s } }");
    folder.program("start", "sleep 600 & echo $! >pid; wait");
    let failed = folder.perform(&start(&folder)).0.unwrap_err();
    assert_eq!(failed.to_string(), "E0511: `./start` did not finish within 2s");
    let pid = fs::read_to_string(folder.path("pid")).unwrap();
    let status = fs::read_to_string(Path::new("/proc").join(pid.trim()).join("status"));
    assert!(
        status.is_ok_and(|status| status.contains("State:\tZ"))
            || !Path::new("/proc").join(pid.trim()).exists()
    );
}

#[test]
fn what_is_not_configured_is_left_to_hand() {
    let folder = folder("");
    let stop = job(&folder.topology, Op::Stop { at: at("10.0.0.3") });
    let script = folder.machines().script_for_operator(&stop).unwrap();
    assert_eq!((&*script.purpose, &*script.host), ("stop m3", "10.0.0.3"));
    assert_eq!(folder.machines().script_for_operator(&start(&folder)), None);
}

#[test]
fn the_program_check_looks_at_disks() {
    let disk = r#"{ "memberID": "1", "clusterID": "2", "state": "stopped",
        "log": { "terms": {"1": 1}, "last": 7, "committed": 5 }, "lists": [[], []] }"#;
    let mut folder = folder(&format!("echo looking >&2; echo '{disk}'"));
    folder.topology.driver.exec.as_mut().unwrap().check = Some(vec!["./start".to_owned()]);
    let look = || {
        let inspected = block_on(folder.machines().inspect_disks(&folder.topology));
        (inspected.disks(), inspected.failures.into_values().collect::<Vec<_>>())
    };
    let (disks, findings) = look();
    assert_eq!((disks["m3"].as_ref().unwrap().member, findings), (MemberId(1), vec![]));
    folder.program("start", "echo null");
    assert_eq!(look().0["m3"], None);
    folder.program("start", "exit 1");
    let (disks, findings) = look();
    assert_eq!((disks.len(), findings.len()), (0, 1));
}

/// A member is not started again if its data is missing, belongs to another member, is unreadable, or was put
/// aside by a recovery.
#[test]
fn the_program_check_looks_before_each_start() {
    let mut folder = folder("touch started");
    folder.topology.driver.exec.as_mut().unwrap().check = Some(vec!["./check".to_owned()]);
    let disk = |member: MemberId, flaw: &str| {
        format!(
            r#"{{ "memberID": "{member}", "clusterID": "{CLUSTER}", "state": "stopped", {flaw}
            "log": {{ "terms": {{"1": 1}}, "last": 7, "committed": 5 }}, "lists": [[], []] }}"#
        )
    };
    for (found, is_refused) in [
        ("null".to_owned(), true),
        (disk(MemberId(7), ""), true),
        (disk(MEMBER, r#""flaw": "brokenLog","#), true),
        (disk(MEMBER, "").replace("stopped", "putAside"), true),
        (disk(MEMBER, ""), false),
    ] {
        folder.program("check", &format!("echo '{found}'"));
        let (done, _) = folder.perform(&start(&folder));
        assert_eq!(
            done.as_ref().is_err_and(|it| it.to_string().contains("--replace m3")),
            is_refused
        );
        assert_eq!(folder.path("started").exists(), !is_refused);
    }
    // The restore program used its own token, so the ids do not match the plan.
    folder.program("check", &format!("echo '{}'", disk(MEMBER, "")));
    let mut restored = super::in_recovery(start(&folder), CLUSTER, ClusterId::new(7));
    restored.cluster = Some(ClusterId::new(7));
    let refusal = folder.perform(&restored).0.unwrap_err().to_string();
    assert!(refusal.contains(&format!("of cluster {CLUSTER}")), "{refusal}");
    assert!(refusal.contains("ETCD_INITIAL_CLUSTER_TOKEN"), "{refusal}");
    // A new member starts without data.
    folder.program("check", "echo null");
    let mut first = start(&folder);
    first.live.as_mut().unwrap().name = None;
    assert_eq!(folder.perform(&first).0, Ok(()));
}

/// A dead member's disk may be gone with its machine. Preflight detects this before anything changes.
#[test]
fn the_disk_of_a_dead_member_is_looked_at_first() {
    let mut folder = folder("touch started");
    folder.program("check", "echo null");
    folder.topology.driver.exec.as_mut().unwrap().check = Some(vec!["./check".to_owned()]);
    for (live, request, is_refused) in [
        ("voters=(m1* m2 m3!)", "--restart m3", true),
        ("voters=(m1* m2 m3!)", "--replace m3", false),
        ("voters=(m1* m2 m3)", "--restart m3", false),
    ] {
        let mut plan = planned(live, &format!("m1 m2 m3 {request}"));
        plan.topology.driver = folder.topology.driver.clone();
        let checked = block_on(check_hosts(&plan, &mut folder.machines())).verdict();
        assert_eq!(checked.is_err_and(|it| it[0].code == "E0342"), is_refused);
    }
}

/// m1 and m2 lost their disks and started empty, with the same ids. Only m3 has the old data.
#[test]
fn the_last_disk_of_a_cluster_is_not_wiped() {
    let mut folder = folder("");
    folder.topology.driver.exec.as_mut().unwrap().check = Some(vec!["./check".to_owned()]);
    let mut plan = planned("voters=(m1* m2 m3!)", "m1 m2 m3 --replace m3");
    plan.topology.driver = folder.topology.driver.clone();
    for (beginning_of_m3, is_refused) in [("8", true), ("7", false)] {
        let disk = r#"{ "memberID": "1", "clusterID": "1d", "state": "stopped", "lists": [[], []],
            "log": { "terms": {"1": 1}, "last": 9, "committed": 9, "beginning": [5, WRITE] } }"#;
        let disk = disk.replace("WRITE", "'$write'");
        let write = format!("write=7; [ $ETCD_NAME != m3 ] || write={beginning_of_m3}");
        folder.program("check", &format!("{write}; echo '{disk}'"));
        let checked = block_on(check_hosts(&plan, &mut folder.machines())).verdict();
        assert_eq!(checked.is_err_and(|it| it[0].code == "E0487"), is_refused);
    }
}

#[test]
fn another_member_is_neither_stopped_nor_wiped() {
    let mut folder =
        Folder::new("{ kind: exec, exec: { stop: [./act], wipe: [./act], check: [./check] } }");
    folder.program("act", "touch acted");
    let owned_by = |member: MemberId| {
        format!(
            r#"echo '{{ "memberID": "{member}", "clusterID": "{CLUSTER}", "state": "runs",
            "log": {{ "terms": {{"1": 1}}, "last": 7, "committed": 5 }}, "lists": [[], []] }}'"#
        )
    };
    for task in [Op::Stop { at: at("10.0.0.3") }, Op::Wipe { at: at("10.0.0.3") }] {
        let job = job(&folder.topology, task);
        folder.program("check", &owned_by(MemberId(7)));
        assert_eq!(folder.perform(&job).0.unwrap_err().code, "E0344");
        assert!(!folder.path("acted").exists());
        folder.program("check", &owned_by(MEMBER));
        assert_eq!(folder.perform(&job).0, Ok(()));
        fs::remove_file(folder.path("acted")).unwrap();
    }

    let wipe = job(&folder.topology, Op::Wipe { at: at("10.0.0.3") });
    folder.program("check", "exit 1");
    assert!(
        folder.perform(&wipe).0.unwrap_err().to_string().contains("the data was left in place")
    );
    folder.program("check", "echo null");
    assert_eq!(folder.perform(&wipe).0, Ok(()));

    let mut removal = inputs("voters=(m1* m2 m3)", "m1 m2");
    let mut warns = |driver| {
        removal.topology.driver = driver;
        removal.document().findings.iter().any(|finding| finding.code == "W0346")
    };
    assert!(!warns(folder.topology.driver.clone()));
    folder.topology.driver.exec.as_mut().unwrap().check = None;
    assert!(warns(folder.topology.driver.clone()));
}

#[test]
fn a_program_may_fail_to_remove_data_that_is_gone() {
    let folder =
        Folder::new("{ kind: exec, exec: { putAside: [./act], wipe: [./act], check: [./check] } }");
    folder.program("act", "exit 1");
    let stopped = format!(
        r#"{{ "memberID": "{MEMBER}", "clusterID": "{CLUSTER}", "state": "stopped",
        "log": {{ "terms": {{"1": 1}}, "last": 7, "committed": 5 }}, "lists": [[], []] }}"#
    );
    let renamed = stopped.replace("stopped", "putAside");
    let at = at("10.0.0.3");
    for task in [Op::Wipe { at: at.clone() }, Op::PutAside { at, cluster: CLUSTER }] {
        let job = job(&folder.topology, task);
        for (found, is_done) in [("null", true), (&renamed, true), (&stopped, false), ("?", false)]
        {
            folder.program("check", &format!("echo '{found}'"));
            let (done, said) = folder.perform(&job);
            assert_eq!(done.is_ok(), is_done, "{found}");
            assert_eq!(said.concat().contains("shows no data of m3"), is_done, "{said:?}");
        }
    }
}
