//! Rolling reboots under load. Each host counts its own boots.

use std::collections::BTreeSet;
use std::fs;

use crate::bed::{self, address, folder, wait_for, write};
use crate::cluster::{await_health, leader};
use crate::layouts::{Layout, Syntax};
use crate::operator::{self, Run, TOPOLOGY, apply, assert_no_changes, desk, plan};
use crate::writers::Writers;

const HOSTS: [usize; 3] = [1, 2, 3];

/// It also makes the boot last long enough for a run to begin during it.
const COUNTER: &str = "[Unit]\nDefaultDependencies=no\nBefore=sysinit.target\n\
    [Service]\nType=oneshot\nExecStart=sh -c 'echo >>/boots; sleep 2'\n[Install]\nWantedBy=sysinit.target\n";

/// Each run is killed once it has begun something that none has begun before.
pub(crate) fn with_kills(_: &Layout) {
    let writers = set_up();
    set_hook("sleep 1");
    // A killed run would hold the cluster's lock for 15 s.
    let line = format!("apply -f {TOPOLOGY} --yes --reboot all --lock none");
    let mut begun = BTreeSet::new();
    loop {
        // The next run could as well be on another machine.
        let _ = fs::remove_dir_all(desk().join("state"));
        let mut run = Run::start(&line);
        let has_ended = wait_for("something new", || {
            if run.has_ended() {
                return Some(true);
            }
            let known = begun.len();
            begun.extend(milestones());
            (begun.len() > known).then_some(false)
        });
        if has_ended {
            run.finish().expect(0);
            break;
        }
        // After a kill that has come too late, the same command would begin anew. A host may still be booting.
        drop(run);
        if boots() == [1, 1, 1] && !plan("--no-refresh", 0).all.contains("W0420") {
            break;
        }
    }
    println!("killed after: {begun:?}");
    assert_eq!(boots(), [1, 1, 1]);
    assert_no_changes();
    writers.verify(&HOSTS);
}

pub(crate) fn with_obstacles(layout: &Layout) {
    let writers = set_up();
    let unit = if layout.syntax == Syntax::Manifest { "kubelet" } else { "etcd" };
    what_the_hook_breaks_stops_the_reboot(layout, unit);
    its_own_host_is_refused();
    a_jump_host_is_named();
    assert_eq!(boots(), [0, 0, 0]);
    an_inhibitor_only_delays();
    a_person_runs_the_script(unit);
    assert_eq!(boots(), [0, 1, 1]);
    a_member_that_stays_down_holds_up_the_others(unit);
    assert_eq!(boots(), [1, 2, 2]);
    writers.verify(&HOSTS);
}

fn set_up() -> Writers {
    for host in HOSTS {
        write(host, "/etc/systemd/system/count-boots.service", COUNTER);
        bed::run(host, "touch /boots; systemctl enable --quiet count-boots");
    }
    operator::adopt();
    Writers::start()
}

fn what_the_hook_breaks_stops_the_reboot(layout: &Layout, unit: &str) {
    set_hook(&format!("systemctl disable {unit}"));
    apply("--reboot h2", 5).mentions(&["E0563", &format!("systemctl enable {unit}")]);
    bed::run(2, &format!("systemctl enable --quiet {unit}"));
    // A running etcd would notice a missing key, and the kubelet an edited manifest.
    if layout.syntax != Syntax::Manifest {
        let file = layout.file;
        set_hook(&format!("sed -i.old s/:2379/:2479/g {file}"));
        apply("--reboot h2", 5).mentions(&["E0563", "2479", "was not rebooted"]);
        bed::run(2, &format!("mv {file}.old {file}"));
    }
    set_hook("true");
}

/// The host gets the operator's files at the same paths.
fn its_own_host_is_refused() {
    let files = ["etcdplan", "ca.crt", "client.crt", "client.key", "operator/bed.yaml"];
    for file in files.into_iter().chain(["ssh/config", "ssh/key", "ssh/known_hosts"]) {
        let path = folder().join(file);
        bed::run_with_input(1, &format!("install -D -m 700 /dev/fd/0 {}", path.display()), &path);
    }
    let on_h1 = |names: &str| {
        let command = format!("../etcdplan plan -f {TOPOLOGY} --refresh --reboot {names}");
        bed::run(1, &format!("cd {}; {command} 2>&1; echo exit $?", desk().display()))
    };
    let (all, others) = (on_h1("all"), on_h1("h2,h3"));
    assert!(all.contains("E0562") && others.ends_with("exit 0\n"), "{all}{others}");
}

fn a_jump_host_is_named() {
    let path = folder().join("ssh/config");
    let usual = fs::read_to_string(&path).unwrap();
    fs::write(&path, format!("Host {}\nProxyJump {}\n{usual}", address(3), address(2))).unwrap();
    plan("--reboot all --refresh", 0).mentions(&["10.77.0.12 is the jump host for 10.77.0.13"]);
    fs::write(&path, usual).unwrap();
}

fn an_inhibitor_only_delays() {
    write(2, "/run/systemd/logind.conf.d/delay.conf", "[Login]\nInhibitDelayMaxSec=1h\n");
    let inhibit = "systemd-inhibit --what=shutdown --mode=delay --who=trial sleep 1h";
    bed::run(2, &format!("systemctl restart systemd-logind; systemd-run --unit delay {inhibit}"));
    wait_for("the inhibitor", || {
        bed::run(2, "systemd-inhibit --list").contains("trial").then_some(())
    });
    drop(run_until("--reboot h2 --lock none", "waiting: the host of h2 has not gone down"));
    let continued = run_until("--reboot h2", "waiting: h2 has not come back");
    assert_eq!(boots(), [0, 0, 0]);
    bed::run(2, "systemctl stop --no-block delay");
    continued.finish().expect(0);
}

fn a_person_runs_the_script(unit: &str) {
    let with_ssh = operator::topology();
    operator::remove_ssh_driver();
    let run = run_until("--reboot h3", "counts as the reboot");
    let told = progress();
    let script = &told[told.find("(\n").unwrap()..told.rfind(") </dev/null").unwrap()];
    write(3, "/reboot.sh", &format!("{script})"));
    let refused = bed::run(3, &format!("systemctl disable --quiet {unit}; ! sh /reboot.sh 2>&1"));
    assert!(refused.contains("does not start at boot"), "{refused}");
    bed::run(3, &format!("systemctl enable --quiet {unit}; systemd-run sh /reboot.sh"));
    run.finish().expect(0);
    operator::edit(|topology| *topology = with_ssh);
}

/// No check reads the conditions of a unit.
fn a_member_that_stays_down_holds_up_the_others(unit: &str) {
    let first = if leader(&HOSTS) == 1 { 2 } else { 1 };
    let condition = "[Unit]\nConditionPathExists=/repaired\n";
    write(first, &format!("/etc/systemd/system/{unit}.service.d/broken.conf"), condition);
    let mut expected = boots();
    expected[first - 1] += 1;
    let run = run_until("--reboot all --lock none", "rebooting");
    wait_for("the boot", || (boots() == expected).then_some(()));
    drop(run);
    wait_for("a login", || {
        let told = apply("--reboot all --step-timeout 2s", 3);
        told.mentions(&["E0565"]);
        told.all.contains("has rebooted").then_some(())
    });
    assert_eq!(boots(), expected);
    bed::run(first, &format!("touch /repaired; systemctl start {unit}"));
    await_health(first);
    apply("--reboot all", 0);
}

/// Has the hook `beforeReboot` run a command on its host.
fn set_hook(command: &str) {
    let config = folder().join("ssh/config").display().to_string();
    let hook = vec!["sh", "-c", r#"ssh -F "$0" "$ETCDPLAN_HOST" sudo "$1""#, &config, command];
    operator::edit(|topology| topology["hooks"]["beforeReboot"] = hook.into());
}

fn run_until(flags: &str, words: &str) -> Run {
    let mut run = Run::start(&format!("apply -f {TOPOLOGY} --yes {flags}"));
    wait_for(words, || {
        assert!(!run.has_ended(), "the run has ended before it said `{words}`");
        progress().contains(words).then_some(())
    });
    run
}

/// The hooks, requests, waits and moves of leadership that the current run has announced.
fn milestones() -> Vec<String> {
    let told = progress().replace('`', "");
    let of_host = |host| {
        [
            format!("beforeReboot for h{host}"),
            format!("rebooting {}", address(host)),
            format!("reboot the host of h{host}: waiting"),
            format!("move leadership from h{host}"),
        ]
    };
    HOSTS.into_iter().flat_map(of_host).filter(|words| told.contains(words)).collect()
}

fn progress() -> String {
    fs::read_to_string(desk().join("stderr")).unwrap()
}

/// This reads the disks, so it also works while a host is down.
fn boots() -> [usize; 3] {
    HOSTS.map(|host| fs::read(folder().join(format!("h{host}/disk/boots"))).unwrap().len())
}
