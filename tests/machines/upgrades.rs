//! One cluster goes from 3.4 to 3.7 under load, as `docs/tasks/upgrades.md` describes it.

use std::path::PathBuf;

use support::Program;

use crate::bed::{self, wait_for};
use crate::cluster::{process, status};
use crate::layouts::Layout;
use crate::operator::{self, Run, TOPOLOGY, apply, assert_no_changes, set_variable};
use crate::writers::Writers;

const HOSTS: [usize; 3] = [1, 2, 3];

/// The folder of the etcd that the bed boots with.
pub(crate) fn first_etcd() -> PathBuf {
    Program::release("3.4.").path("")
}

pub(crate) fn run(_: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    let [v5, v6, v7] = ["3.5.", "3.6.", "3.7."].map(Program::release);

    pin(&v5);
    is_refused(&["E0463"]);
    operator::edit(|file| file["policy"]["backup"] = "none".into());
    is_refused(&["is needed", "dpkg"]);
    install(&v6);
    is_refused(&[&format!("{} is installed", v6.version)]);
    install(&v5);
    set_variable("ETCD_ENABLE_V2", "true");
    set_variable("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "true");
    apply("", 0).mentions(&["auth status"]);
    assert_all_run(&v5);

    pin(&v6);
    install(&v6);
    remove_setting("ETCD_ENABLE_V2");
    goes_back(&v6, &v5);
    pin(&v6);
    install(&v6);
    continues_after_a_kill(&v6);

    pin(&v7);
    install(&v7);
    remove_setting("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK");
    set_variable("ETCD_FEATURE_GATES", "InitialCorruptCheck=true");
    apply("", 0).mentions(&["raft snapshot"]);
    assert_all_run(&v7);
    assert_no_changes();

    pin(&v6);
    is_refused(&["E0209"]);
    writers.verify(&HOSTS);
}

/// The new etcd would not start with the file's setting as a flag, and would ignore it as a variable or a key.
fn remove_setting(name: &str) {
    is_refused(&["E0526", &format!("{name}: \"\"")]);
    set_variable(name, "");
}

fn goes_back(new: &Program, old: &Program) {
    apply("--until 2", 0);
    assert_eq!(count(new), 2);
    pin(old);
    is_refused(&[&format!("install etcd {}", old.version)]);
    install(old);
    apply("", 0);
    assert_all_run(old);
}

fn continues_after_a_kill(new: &Program) {
    let (before, mut run) = (processes(), Run::start(&format!("apply -f {TOPOLOGY} --yes")));
    let runs = |host: usize| crate::cluster::processes(host).contains(&before[host - 1]);
    wait_for("a restart", || (run.has_ended() || !HOSTS.into_iter().all(runs)).then_some(()));
    assert!(!run.has_ended());
    drop(run);
    HOSTS.into_iter().for_each(crate::cluster::await_health);
    assert!(count(new) < HOSTS.len());
    apply("--lock-timeout 2m", 0);
    assert_all_run(new);
}

fn is_refused(words: &[&str]) {
    let before = processes();
    apply("", 3).mentions(words);
    assert_eq!(processes(), before);
}

pub(crate) fn pin(etcd: &Program) {
    operator::edit(|topology| topology["cluster"]["version"] = etcd.version.clone().into());
}

/// Replaces the program, and restarts nothing.
pub(crate) fn install(etcd: &Program) {
    let script = r#"to=$(PATH=/usr/local/bin:$PATH command -v etcd) && cat >"$to.new" && chmod 755 "$to.new" && mv "$to.new" "$to""#;
    for host in HOSTS {
        bed::run_with_input(host, script, &etcd.path("etcd"));
    }
}

fn processes() -> [u32; 3] {
    HOSTS.map(process)
}

fn count(etcd: &Program) -> usize {
    HOSTS.into_iter().filter(|host| status(*host).version == etcd.version).count()
}

pub(crate) fn assert_all_run(etcd: &Program) {
    assert_eq!(count(etcd), HOSTS.len(), "members with {}", etcd.version);
}
