//! The mishaps of `../live/laws.rs` over ssh, for a bootstrap, a roll-back and a recovery.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use crate::bed::{address, run, wait_for};
use crate::cluster::{await_health, endpoint, processes};
use crate::layouts::Layout;
use crate::operator::{self, Output, TOPOLOGY, desk, edit, etcdplan};
use crate::recovery::{assert_has, name_the_cluster, put};

/// The first host of the other cluster, which the bootstrap creates.
const OTHER: usize = 5;

pub(crate) fn story(layout: &Layout) {
    operator::adopt();
    put("first");
    a_bootstrap(layout);
    a_roll_back(layout);
    a_recovery(layout);
}

fn a_bootstrap(layout: &Layout) {
    println!("== a bootstrap");
    let own = fs::read(desk().join(TOPOLOGY)).unwrap();
    operator::replace(1, OTHER);
    operator::replace(2, 4);
    edit(|topology| {
        topology["members"].as_sequence_mut().unwrap().retain(|member| member["name"] != "h3");
        topology["policy"]["allowEvenVoters"] = true.into();
        topology["cluster"].as_mapping_mut().unwrap().remove("id");
        topology["host"]["dataDir"] = layout.data_dir.into();
    });
    changes_nothing(layout, &format!("apply -f {TOPOLOGY} --bootstrap --yes"), 3)
        .mentions(&["E0545"]);
    edit(|topology| topology["connect"]["endpoints"] = vec![endpoint(OTHER)].into());
    let certificates = layout.settings(1).text.replace(&address(1), &address(OTHER));
    let certificates =
        certificates.lines().filter(|line| line.contains("_FILE=") || line.contains("_AUTH="));
    for (name, value) in certificates.filter_map(|line| line.split_once('=')) {
        operator::set_variable(name, value.trim_matches('"'));
    }
    plan_twice(&format!("plan -f {TOPOLOGY} --bootstrap"));
    changes_nothing(layout, &format!("apply plan.json --yes --endpoints {}", endpoint(1)), 4);
    finish_despite_a_failed_start(layout, OTHER);
    back_up("other.db");
    // Without its data, the first member would create a second cluster with the same id.
    stop(&[4, OTHER]);
    run(OTHER, &format!("mv {}/member /run/member", layout.data_dir));
    never_again(layout, &[3, 4]);
    run(OTHER, &format!("mv /run/member {}/member", layout.data_dir));
    for host in [4, OTHER] {
        run(host, "systemctl start --no-block etcd");
    }
    await_health(OTHER);
    fs::write(desk().join(TOPOLOGY), own).unwrap();
}

fn a_roll_back(layout: &Layout) {
    println!("== a rollback");
    back_up("own.db");
    put("mistake");
    let recover = format!("recover -f {TOPOLOGY} --allow-outage --backup");
    etcdplan(&format!("{recover} other.db"), 3).mentions(&["--foreign-backup"]);
    fs::copy(desk().join("own.db"), desk().join("night.db")).unwrap();
    plan_twice(&format!("{recover} night.db"));
    changes_nothing(layout, &format!("apply plan.json --yes --endpoints {}", endpoint(OTHER)), 4);
    fs::copy(desk().join("other.db"), desk().join("night.db")).unwrap();
    changes_nothing(layout, "apply plan.json --yes", 3)
        .mentions(&["is not the backup of this plan"]);
    fs::copy(desk().join("own.db"), desk().join("night.db")).unwrap();

    // The backup is not hashed while the members are down, and `--timeout` ends the wait for a restore that hangs.
    stand_in(1, "sha256sum", "pgrep -x etcd >/dev/null || touch /run/hashed-while-down");
    stand_in(1, "chown", "touch /run/restoring; while [ -e /run/restoring ]; do sleep 0.1; done");
    let apply = operator::Run::start("apply plan.json --yes");
    wait_for("the restore", || {
        (!run(1, "ls /run/restoring 2>/dev/null || true").is_empty()).then_some(())
    });
    drop(apply);
    run(1, "test ! -e /run/hashed-while-down");
    let output = operator::Run::start("apply plan.json --yes --timeout 10s").finish();
    output.mentions(&["has reached --timeout"]);
    run(1, "rm /usr/local/sbin/chown /usr/local/sbin/sha256sum; rm -f /run/restoring");
    name_the_cluster(&finish_despite_a_failed_start(layout, 1).all);
    assert_has(&["first"]);
    stop(&[1, 2, 3]);
    never_again(layout, &[4]);
}

/// All members are down.
fn a_recovery(layout: &Layout) {
    println!("== a recovery");
    let lose =
        |host| run(host, &format!("systemctl disable etcd; rm -r {}/member*", layout.data_dir));
    lose(2);
    run(3, &format!("mv {}/member/wal /run/wal", layout.data_dir));
    etcdplan(&format!("recover -f {TOPOLOGY} --lost h2"), 3).mentions(&["h3 may be alive"]);
    lose(3);
    plan_twice(&format!("recover -f {TOPOLOGY} --lost h2 --lost h3"));
    changes_nothing(layout, &format!("apply plan.json --yes --endpoints {}", endpoint(OTHER)), 4);
    name_the_cluster(&finish_despite_a_failed_start(layout, 1).all);
    assert_has(&["first"]);
    stop(&[1, 2, 3]);
    // The first member still has the old data that the plan has put aside.
    run(1, &format!("rm -r {}/member", layout.data_dir));
    never_again(layout, &[4]);
}

fn back_up(name: &str) {
    let saved = etcdplan(&format!("backup -f {TOPOLOGY} backups"), 0).stdout;
    fs::rename(desk().join(saved.trim()), desk().join(name)).unwrap();
}

/// Saves `older.json`, and then `plan.json`. The ids of a new cluster follow from the second in which it is planned.
fn plan_twice(line: &str) {
    etcdplan(&format!("{line} -o older.json"), 0);
    sleep(Duration::from_secs(1));
    etcdplan(&format!("{line} -o plan.json"), 0);
}

/// The first member does not start, and the same command finishes once it does. After that, neither plan acts.
fn finish_despite_a_failed_start(layout: &Layout, host: usize) -> Output {
    let drop_in = "/run/systemd/system/etcd.service.d";
    let fails = "[Service]\nExecStartPost=/bin/sh -c \"pkill -KILL -x etcd; false\"\nRestart=no";
    run(
        host,
        &format!(
            "mkdir -p {drop_in}; echo '{fails}' >{drop_in}/dies.conf; systemctl daemon-reload"
        ),
    );
    etcdplan("apply plan.json --yes --step-timeout 10s", 5).mentions(&[&format!("start h{host}")]);
    run(host, &format!("rm {drop_in}/dies.conf; systemctl daemon-reload"));
    let finished = etcdplan("apply plan.json --yes", 0);
    changes_nothing(layout, "apply plan.json --yes", 0).mentions(&["Every step was already done"]);
    does_nothing(layout, "apply older.json --yes", &[3, 4]);
    finished
}

/// The finished plan does not act in a later outage, with its journal or without.
fn never_again(layout: &Layout, codes: &[i32]) {
    does_nothing(layout, "apply plan.json --yes --step-timeout 5s", codes);
    fs::remove_dir_all(desk().join("state")).unwrap();
    does_nothing(layout, "apply plan.json --yes --step-timeout 5s", codes);
}

fn changes_nothing(layout: &Layout, line: &str, code: i32) -> Output {
    does_nothing(layout, line, &[code])
}

/// Runs a command after which all hosts have the same processes and the same folders.
fn does_nothing(layout: &Layout, line: &str, codes: &[i32]) -> Output {
    let list = format!("ls -i {} 2>/dev/null || true", layout.data_dir);
    let hosts = || [1, 2, 3, 4, OTHER].map(|host| (processes(host), run(host, &list)));
    let before = hosts();
    let output = operator::Run::start(line).finish();
    assert!(output.code.is_some_and(|code| codes.contains(&code)), "`{line}`: {:?}", output.code);
    assert_eq!(hosts(), before, "{line}");
    output
}

fn stop(hosts: &[usize]) {
    for &host in hosts {
        run(host, "systemctl stop etcd");
        wait_for("etcd to end", || processes(host).is_empty().then_some(()));
    }
}

/// Makes a host run a line of shell before a program.
fn stand_in(host: usize, program: &str, line: &str) {
    let script = format!("#!/bin/sh\n{line}\nexec /usr/bin/{program} \"$@\"");
    run(host, &format!("cd /usr/local/sbin; echo '{script}' >{program}; chmod +x {program}"));
}
