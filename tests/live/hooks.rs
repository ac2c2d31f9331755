//! The hooks: their order, what follows when one fails or its run is killed, and the example for a load balancer.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::Duration;

use support::Program;
use tokio::runtime::Builder;

use crate::changes::Stage;
use crate::writers::connect;

/// Logs its call and whether its member runs. The file `fail-HOOK` makes it fail, and `kill-HOOK` kills its run.
const HOOK: &str = r#"#!/bin/sh
[ -e "/proc/$(cat "hosts/$ETCDPLAN_MEMBER/$ETCDPLAN_HOST/etcd.pid")/exe" ] || echo "it does not run" >>calls
echo "$ETCDPLAN_ACTION $ETCDPLAN_MEMBER" >>calls
[ ! -e "kill-$ETCDPLAN_ACTION" ] || { rm "kill-$ETCDPLAN_ACTION"; kill -KILL $PPID; }
[ ! -e "slow-$ETCDPLAN_ACTION" ] || sleep 600
[ ! -e "fail-$ETCDPLAN_ACTION" ]
"#;

const APPLY: &str = "apply -f test.yaml --yes --lock none";

fn set_hooks(stage: &Stage, program: &[&str]) {
    stage.edit(|file| {
        for hook in ["install", "beforeStop", "afterStart"] {
            file["hooks"][hook] = program.into();
        }
    });
}

#[test]
#[ignore = "long"]
fn hooks_surround_each_member() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3 m4");
    let path = |name: &str| stage.folder.path().join(name);
    let calls = || {
        let calls = fs::read_to_string(path("calls")).unwrap_or_default();
        fs::write(path("calls"), "").unwrap();
        calls.lines().collect::<Vec<_>>().join(", ")
    };
    let with = |file: &str, line: &str, code| {
        fs::write(path(file), "").unwrap();
        let told = stage.run(&format!("{APPLY} {line}"), code);
        fs::remove_file(path(file)).unwrap();
        told
    };
    set_hooks(&stage, &["./hook"]);
    assert!(stage.run(&format!("{APPLY} --restart m2"), 3).contains("E0438"));
    fs::write(path("hook"), HOOK).unwrap();
    fs::set_permissions(path("hook"), Permissions::from_mode(0o755)).unwrap();

    let told = stage.run("plan -f test.yaml --restart m2 -o plan.json", 0);
    assert!(
        told.contains("runs the `beforeStop` hook: `./hook`") && !told.contains("install"),
        "{told}"
    );
    assert_eq!(calls(), "");
    stage.run("apply plan.json --yes", 0);
    assert_eq!(calls(), "beforeStop m2, afterStart m2");

    // The member still serves, so it is put back.
    assert!(with("fail-beforeStop", "--restart m2", 5).contains("E0438"));
    assert_eq!(calls(), "beforeStop m2, afterStart m2");
    assert!(
        with("slow-beforeStop", "--restart m2 --step-timeout 3s", 5).contains("did not finish")
    );
    assert_eq!(calls(), "beforeStop m2, afterStart m2");

    with("fail-afterStart", "--restart m2,m3", 5);
    let first = calls();
    let (one, other) = if first.ends_with("m2") { ("m2", "m3") } else { ("m3", "m2") };
    assert_eq!(first, format!("beforeStop {one}, afterStart {one}"));
    stage.run(&format!("{APPLY} --restart m2,m3"), 0);
    assert_eq!(calls(), format!("afterStart {one}, beforeStop {other}, afterStart {other}"));

    fs::write(path("kill-beforeStop"), "").unwrap();
    assert_eq!(
        stage.command(&format!("{APPLY} --restart m3")).output().unwrap().status.code(),
        None
    );
    assert!(stage.run("plan -f test.yaml", 0).contains("W0424"));
    stage.run(APPLY, 0);
    assert_eq!(calls(), "beforeStop m3, afterStart m3");
    assert!(!stage.run(APPLY, 0).contains("W0424"));

    stage.write("m2 m3 m5");
    set_hooks(&stage, &["./hook"]);
    stage.run(APPLY, 0);
    assert_eq!(calls(), "afterStart m5, beforeStop m4");

    stage.write("m2 m3 m5@6");
    set_hooks(&stage, &["./hook"]);
    stage.run(APPLY, 0);
    assert_eq!(calls(), "afterStart m5, beforeStop m5, afterStart m5");

    stage.kill(&["m5"]);
    stage.run(&format!("{APPLY} --restart m5"), 0);
    assert_eq!(calls(), "afterStart m5");
}

#[test]
#[ignore = "quiet: needs haproxy and socat"]
fn behind_haproxy_no_request_fails() {
    let program = Program::all().pop().unwrap();
    let [with, without] =
        [true, false].map(|has_hooks| failures_behind_haproxy(&program, has_hooks));
    for (how, Failures { requests, during_transfers, others }) in
        [("with", &with), ("without", &without)]
    {
        println!(
            "{how} hooks: {requests} requests; leadership moved: {during_transfers:?}; other failures: {others:?}"
        );
    }
    assert!(with.others.is_empty() && !without.others.is_empty());
}

struct Failures {
    requests: usize,
    /// The writes that etcd dropped, and the reads that it gave up, because leadership moved.
    during_transfers: Vec<String>,
    others: Vec<String>,
}

/// Replaces the leader and restarts all members, while four clients read and write without retries.
fn failures_behind_haproxy(program: &Program, has_hooks: bool) -> Failures {
    let stage = Stage::new(program, "m2 m3 m4");
    let (folder, address) = (stage.folder.path(), |host| stage.servers.address(host));
    let socket = folder.join("admin.sock").display().to_string();
    let mut config = include_str!("../../examples/hooks/haproxy.cfg")
        .replace("/run/haproxy/admin.sock", &socket);
    config = config.replace("192.0.2.10", &address(9));
    for n in 0..3 {
        config = config.replace(
            &format!("infra{n} 192.0.2.1{}", n + 1),
            &format!("m{} {}", n + 2, address(n + 2)),
        );
    }
    fs::write(folder.join("haproxy.cfg"), config).unwrap();
    let mut haproxy = Command::new("haproxy")
        .arg("-f")
        .arg(folder.join("haproxy.cfg"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    while !fs::exists(&socket).unwrap() {
        sleep(Duration::from_millis(10));
    }
    let status = stage.run("status -f test.yaml", 0);
    let leads = |name: &&str| {
        status.lines().any(|line| line.contains(&format!(" {name} ")) && line.contains("leader"))
    };
    let members: Vec<_> =
        ["m2", "m3", "m4", "m5"].into_iter().filter(|name| !leads(name)).collect();
    assert_eq!(members.len(), 3, "{status}");
    stage.write(&members.join(" "));
    if has_hooks {
        set_hooks(
            &stage,
            &[
                concat!(env!("CARGO_MANIFEST_DIR"), "/examples/hooks/haproxy"),
                &socket,
                "etcd",
                "proto",
                "h2",
                "check",
            ],
        );
    }
    let (is_over, url) = (AtomicBool::new(false), format!("http://{}:2379", address(9)));
    let (ran, all) = thread::scope(|scope| {
        let clients = [(); 4].map(|()| scope.spawn(|| request_until(&is_over, &url)));
        let ran = ["", "--restart all"]
            .map(|more| stage.command(&format!("{APPLY} {more}")).output().unwrap());
        is_over.store(true, Ordering::Relaxed);
        (ran, clients.map(|client| client.join().unwrap()))
    });
    haproxy.kill().unwrap();
    haproxy.wait().unwrap();
    assert!(ran.iter().all(|apply| apply.status.success()), "{ran:?}");
    let requests = all.iter().map(Vec::len).sum();
    let is_of_transfer = |error: &String| {
        ["proposal dropped", "leader changed", "request timed out"]
            .iter()
            .any(|why| error.contains(why))
    };
    let (during_transfers, others) =
        all.into_iter().flatten().filter_map(Result::err).partition(is_of_transfer);
    Failures { requests, during_transfers, others }
}

fn request_until(is_over: &AtomicBool, url: &str) -> Vec<Result<(), String>> {
    let brief = |what, error| match error {
        etcd_client::Error::GRpcStatus(status) => format!("{what}: {}", status.message()),
        other => format!("{what}: {other}"),
    };
    Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let (mut client, mut results) = (connect(url).await.unwrap(), Vec::new());
        while !is_over.load(Ordering::Relaxed) {
            results.push(
                client.put("key", "", None).await.map(drop).map_err(|error| brief("write", error)),
            );
            results.push(
                client.get("key", None).await.map(drop).map_err(|error| brief("read", error)),
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        results
    })
}
