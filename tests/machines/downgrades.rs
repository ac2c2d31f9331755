//! One cluster goes from 3.5 to 3.7 and back under load. Only `install.from` works on its hosts.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use support::Program;

use crate::bed::{self, succeed, wait_for};
use crate::layouts::Layout;
use crate::operator::{self, Run, TOPOLOGY, apply, assert_no_changes, desk};
use crate::upgrades::{assert_all_run, pin};
use crate::writers::Writers;

/// The folder of the etcd that the bed boots with.
pub(crate) fn first_etcd() -> PathBuf {
    Program::release("3.5.").path("")
}

pub(crate) fn run(_: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    let all = ["3.5.", "3.6.", "3.7."].map(Program::release);
    all.iter().for_each(pack);
    operator::edit(|topology| topology["install"]["from"] = ".".into());
    let [v5, v6, v7] = &all;
    for etcd in [v6, v7] {
        pin(etcd);
        apply("", 0);
        assert_all_run(etcd);
    }
    a_flag_of_the_newer_etcd_is_refused(v6, v7);
    for etcd in [v6, v5] {
        pin(etcd);
        apply("", 3).mentions(&["--downgrade"]);
        downgrade_with_kills();
        assert_all_run(etcd);
    }
    assert_no_changes();
    writers.verify(&[1, 2, 3]);
}

/// Makes an archive as etcd releases it, and adds its digest to the list.
pub(crate) fn pack(etcd: &Program) {
    let script = r#"tar -ch -C "$1" --transform "s,^,$0/," etcd etcdctl etcdutl | gzip -1 >"$0.tar.gz" && sha256sum "$0.tar.gz" >>SHA256SUMS"#;
    let release = format!("etcd-v{}-linux-amd64", etcd.version);
    succeed(
        Command::new("sh").args(["-c", script, &release]).arg(etcd.path("")).current_dir(desk()),
    );
}

/// No table has this flag, so only the older etcd shows it. The newer one is put back, and the downgrade is called off.
fn a_flag_of_the_newer_etcd_is_refused(old: &Program, new: &Program) {
    let before = fs::read(desk().join(TOPOLOGY)).unwrap();
    pin(old);
    operator::set_variable("ETCD_ONLY_IN_THE_NEWER_ETCD", "true");
    apply("--downgrade", 5).mentions(&["only-in-the-newer-etcd", "is installed on the host"]);
    assert_all_run(new);
    fs::write(desk().join(TOPOLOGY), before).unwrap();
    apply("", 0).mentions(&["cancel the downgrade"]);
    assert_all_run(new);
}

/// Kills each run once it has sent an action that none has sent before.
fn downgrade_with_kills() {
    // An upgrade has sent the same restarts.
    fs::remove_dir_all(desk().join("state")).unwrap();
    for kills in 0.. {
        let (sent, mut run) = (
            actions(),
            Run::start(&format!("apply -f {TOPOLOGY} --yes --downgrade --lock-timeout 2m")),
        );
        if wait_for("a new action", || {
            if run.has_ended() { Some(true) } else { (actions() != sent).then_some(false) }
        }) {
            run.finish().expect(0);
            assert!(kills >= 4, "{kills} kills");
            return println!("{kills} kills");
        }
        drop(run);
        // The killed run's restart goes on. A plan made meanwhile may see the member up, and then find its port closed.
        (1..=3).for_each(|host| drop(bed::run(host, "flock /var/lib true")));
    }
}

/// The different actions in all journals.
fn actions() -> BTreeSet<String> {
    let found = succeed(
        Command::new("find")
            .args([".", "-path", "./state/*", "-type", "f", "-exec", "cat", "{}", "+"])
            .current_dir(desk()),
    );
    let entries =
        found.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let acts = entries.filter_map(|entry| Some(entry.get("act")?.to_string()));
    acts.collect()
}
