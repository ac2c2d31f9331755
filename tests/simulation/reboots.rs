//! Rolling reboots: every accident at every effect, and then the same command until it succeeds.

use std::time::Duration;

use etcdplan::internal::Exit;
use strum::IntoEnumIterator as _;

use crate::operator::Life;
use crate::story::{Accident, Story};
use crate::world::SECOND;

const THREE: &str = "cluster m1 m2 m3 version=3.6 driver=exec hooks=package,drain";
const FIVE: &str = "cluster m1 m2 m3 m4 m5 version=3.6 driver=exec";
const ALL: &str = "apply --reboot all";

impl Life {
    fn begin(cluster: &str) -> Self {
        let mut life = Self::new(&cluster.parse::<Story>().unwrap());
        life.transcript = Some(Vec::new());
        life
    }

    /// Returns whether the last command has succeeded.
    #[track_caller]
    fn give(&mut self, line: &str) -> bool {
        self.live(&line.parse().unwrap());
        assert_eq!(self.judge.breach, None, "{}", self.told());
        self.last.as_ref().is_some_and(|(_, output)| output.exit == Some(Exit::Done))
    }

    #[track_caller]
    fn fails_with(&mut self, line: &str, code: &str) {
        assert!(!self.give(line), "{}", self.told());
        assert_eq!(self.last.as_ref().unwrap().1.findings[0].code, code, "{}", self.told());
    }

    #[track_caller]
    fn assert_boots(&self, expected: &[u32]) {
        let boots: Vec<_> = self.world.hosts.values().map(|host| host.boots).collect();
        assert_eq!(boots, expected, "{}", self.told());
    }

    fn is_finished(&self) -> bool {
        self.world.last_apply().is_some_and(|last| last["finished"] == true)
    }

    fn told(&self) -> String {
        self.transcript.as_ref().unwrap().join("\n")
    }
}

/// The delay outlasts the lock of a killed run, and the step timeout.
#[test]
#[ignore = "exhaustive"]
fn each_host_boots_once_wherever_the_run_is_killed() {
    for moment in moments("after") {
        survives(ALL, &format!("kill {moment}"), Duration::ZERO);
    }
    for mishap in ["kill after job 1", "kill after job 2"] {
        survives("apply-saved 0", mishap, 25 * SECOND);
    }
}

#[test]
#[ignore = "many: it needs an optimized build"]
fn each_host_boots_once_in_many_accidents() {
    for moment in moments("before").chain(moments("after")) {
        // The change of a second operator takes the place of the reboots.
        let accidents = Accident::iter().filter(|accident| *accident != Accident::Suspend);
        for mishap in accidents.map(|accident| format!("{accident} {moment}")) {
            survives(ALL, &mishap, Duration::ZERO);
            survives(ALL, &mishap, 25 * SECOND);
            survives("apply-saved 0", &mishap, Duration::ZERO);
        }
    }
}

/// One moment at each effect of a run.
fn moments(when: &str) -> impl Iterator<Item = String> {
    let effects = [
        ("beforeStop", 3),
        ("install", 3),
        ("job", 3),
        ("afterStart", 3),
        ("call", 1),
        ("write", 14),
    ];
    effects.into_iter().flat_map(move |(effect, count)| {
        (1..=count).map(move |nth| format!("{when} {effect} {nth}"))
    })
}

fn survives(command: &str, mishap: &str, delay: Duration) {
    let mut life = Life::begin(THREE);
    life.world.shutdown_delay = delay;
    let earlier = life.world.last_apply();
    life.give("plan --reboot all");
    life.give(&format!("{command} ! {mishap}"));
    let has_ended = |life: &Life| life.is_finished() && life.world.last_apply() != earlier;
    assert!((0..10).any(|_| has_ended(&life) || life.give(command)), "{}", life.told());
    life.world.pass(60 * SECOND);
    life.assert_boots(&[1, 1, 1]);
    assert!(life.world.drained.is_empty(), "{}", life.told());
}

/// Five members could spare a second one.
#[test]
fn a_host_that_stays_down_holds_up_all_others() {
    let mut life = Life::begin(FIVE);
    life.fails_with(&format!("{ALL} ! off 3 after job 2"), "E0565");
    life.fails_with(ALL, "E0565");
    life.fails_with("apply --reboot m4", "E0565");
    life.assert_boots(&[0, 1, 0, 0, 0]);
    life.give("on 3");
    let mut replaced = life.clone();
    assert!(life.give(ALL));
    life.assert_boots(&[1; 5]);

    replaced.give("crash 3");
    assert!(replaced.give("apply --replace m3"), "{}", replaced.told());
}

#[test]
fn a_new_process_is_no_reboot_where_the_host_shows_its_boot() {
    let mut life = Life::begin(THREE);
    life.give("apply --reboot m3 ! kill before job 1");
    life.world.launch(3).unwrap();
    life.fails_with("apply --reboot m2", "E0565");
    assert!(life.give("apply --reboot m2,m3"));
    life.assert_boots(&[0, 1, 1]);
}

#[test]
fn no_reboot_goes_unrecorded() {
    let mut life = Life::begin(THREE);
    life.fails_with(&format!("{ALL} ! fill 1 after install 2"), "E0564");
    life.fails_with(ALL, "E0564");
    life.assert_boots(&[0, 1, 0]);
    assert!(life.give("apply --free-space") && life.give(ALL), "{}", life.told());
    life.assert_boots(&[1, 1, 1]);
}

#[test]
fn the_only_member_reboots_in_an_outage() {
    let mut life = Life::begin("cluster m1 version=3.6 driver=exec");
    life.fails_with(ALL, "E0311");
    assert!(life.give(&format!("{ALL} --allow-outage")), "{}", life.told());
    life.assert_boots(&[1]);
}
