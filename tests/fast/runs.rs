//! Whole runs on simulated servers. Each case in `runs.txt` has a cluster, the steps, and an event just
//! before a given action. The output shows the actions, the outcome and the final cluster.

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use etcdplan::internal::{
    ClusterModel, Finding, Health, LiveMember, Look, MemberId, Next, Observation, Plan, Progress,
    Run, RunOptions, Step, Topology, UnhealthyReason, Urls, evidence, is_same_process, run_plan,
};

use crate::shared::notation::Notation as _;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;
use crate::simulated_servers::Fault;
use crate::world::SimulatedWorld;
use crate::{action, cluster, plan};

/// An action number, and what happens just before that action arrives.
pub type Event = (usize, fn(&mut SimulatedWorld));

pub const NOTHING: Event = (0, |_| ());

const TERMS: RunOptions =
    RunOptions { step_timeout: Duration::from_secs(600), timeout: None, until: None };

/// Applies a plan synchronously, since simulated servers answer at once.
pub fn carry_out(plan: &Plan, world: &mut SimulatedWorld) -> Result<(), Vec<Finding>> {
    carry_out_until(plan, TERMS, world)
}

fn carry_out_until(
    plan: &Plan,
    options: RunOptions,
    world: &mut SimulatedWorld,
) -> Result<(), Vec<Finding>> {
    let end = pin!(run_plan(plan, options, world)).poll(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(end) = end else { panic!("it waits for nobody") };
    end
}

#[test]
fn runs() {
    let stories = include_str!("runs.txt");
    let is_told = |line: &&str| !line.starts_with("  ");
    let told = stories.lines().filter(is_told).map(|line| match line.split_once(": ") {
        Some((before, story)) if line.starts_with("voters") => {
            format!("{line}\n{}", tell(before, story))
        }
        _ => format!("{line}\n"),
    });
    let told: String = told.collect();
    crate::compare("runs.txt", stories, &told);
}

/// Runs a story such as `addLearner m4, start m4 | at 2 kill m1 | until 1 | again`.
pub(crate) fn tell(before: &str, story: &str) -> String {
    let mut parts = story.split(" | ");
    let steps: Vec<&str> = parts.next().unwrap().split(", ").collect();
    let plan = plan(before, &steps).unwrap();
    let (mut options, mut event, mut runs, mut live) = (TERMS, (0, String::new()), 1, before);
    for part in parts {
        match part.split_once(' ') {
            Some(("at", when)) => {
                let (act, what) = when.split_once(' ').unwrap();
                event = (act.parse().unwrap(), what.to_owned());
            }
            Some(("on", cluster)) => live = cluster,
            Some(("until", step)) => options.until = Some(step.parse().unwrap()),
            _ if part == "again" => runs = 2,
            _ => panic!("{part}"),
        }
    }
    let (act, what) = event;
    let mut world = SimulatedWorld::new(cluster(live), (act, move |world| happen(world, &what)));
    for _ in 0..runs {
        let end = carry_out_until(&plan, options, &mut world);
        world.journal.push(if end.is_ok() { "done" } else { "stopped" }.to_owned());
        (world.interrupts, options) = (0, TERMS);
    }
    world.journal.push(world.servers.cluster.to_string());
    world.journal.iter().flat_map(|line| line.lines()).map(|line| format!("  {line}\n")).collect()
}

fn happen(world: &mut SimulatedWorld, what: &str) {
    match what.split_once(' ') {
        Some(("kill", member)) => world.servers.kill(member),
        Some((member, "leads")) => world.servers.cluster.leader = Some(member.into()),
        Some((member, "comes back")) => world.servers.revive(member),
        Some(("the", "answer is lost")) => world.fault = Some(Fault::AnswerLost),
        Some(("the", "request is lost")) => world.fault = Some(Fault::RequestLost),
        Some(("the", "request is late")) => world.fault = Some(Fault::Delayed),
        Some(("the", "script fails")) => world.fault = Some(Fault::Failed),
        Some(("Ctrl-C", times)) => world.interrupts = times.parse().unwrap(),
        Some(("somebody", what)) => drop(world.servers.perform(&action(what))),
        _ => panic!("{what}"),
    }
}

/// Polls an unchanging cluster until the run stops waiting. Returns its decision and the elapsed time.
fn watch(plan: &Plan, options: RunOptions, seen: &str, every: Duration) -> (Next, Duration) {
    let look = Look {
        since: Duration::ZERO,
        cluster: Ok(cluster(seen)),
        evidence: vec!["m3 is 2500 entries behind the leader".into()],
        interrupts: 0,
    };
    let (mut run, mut now) = (Run::new(plan, options), Duration::ZERO);
    loop {
        match run.next(&look.clone().into(), every) {
            Next::Wait(..) => now += every,
            next => return (next, now),
        }
    }
}

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[test]
fn two_looks_find_a_learner_in_sync() {
    let plan = plan("voters=(m1* m2)", &["addLearner m3", "start m3", "promote m3"]).unwrap();
    let (next, at) = watch(&plan, TERMS, "voters=(m1* m2) learners=(m3)", millis(10));
    assert_eq!((next, at), (Next::Act(action("promote m3")), millis(100)));
}

/// A healthy member may look dead while another leader is elected.
#[test]
fn what_is_refused_for_good_has_lasted_for_longer_than_an_election() {
    let plan = plan("voters=(m1* m2)", &["remove m2", "stop m2"]).unwrap();
    let (next, at) = watch(&plan, TERMS, "voters=(m1* m2 m9)", millis(500));
    let Next::End(Err(findings)) = next else { panic!("{next:?}") };
    assert_eq!((&*findings[0].code, at), ("E0422", millis(3000)));
}

#[test]
fn what_passes_is_waited_for_until_the_time_is_over() {
    let plan = plan("voters=(m1* m2)", &["addLearner m3", "start m3", "promote m3"]).unwrap();
    let behind = "voters=(m1* m2) learners=(m3~)";
    let minute = Some(Duration::from_secs(60));
    for (options, expected) in [(TERMS, 600), (RunOptions { timeout: minute, ..TERMS }, 60)] {
        let (next, at) = watch(&plan, options, behind, Duration::from_secs(5));
        let Next::End(Err(findings)) = next else { panic!("{next:?}") };
        assert!(findings[0].to_string().contains("2500 entries behind"), "{}", findings[0]);
        assert!(at.abs_diff(Duration::from_secs(expected)) <= Duration::from_secs(5), "{at:?}");
    }
}

/// Peers may still count their connections to the old process, and then fail to connect to the new one.
#[test]
fn nobody_else_restarts_before_peers_connect() {
    let old = |seen| {
        let mut cluster = cluster(seen);
        cluster.members.values_mut().for_each(|member| member.has_old_process = true);
        cluster
    };
    let restarts = [action("restart m2"), action("restart m3")];
    let mut plan = Plan::default();
    plan.stages = vec![old("voters=(m1* m2 m3)")];
    for restart in &restarts {
        plan.push_judged(Step::new(restart.clone(), ""), &<_>::default()).unwrap();
    }
    plan.steps[0].member_id = Some(MemberId(2));
    let restarted = old("voters=(m1* m2 m3)").after(&restarts[0]).unwrap();
    let mut isolated = restarted.clone();
    isolated.members.get_mut("m2").unwrap().health = Health::Isolated;
    for (later, expected) in [(&restarted, Some(&restarts[1])), (&isolated, None)] {
        let mut run = Run::new(&plan, TERMS);
        let mut see = |seen: &ClusterModel, elapsed| {
            let (cluster, evidence) = (Ok(seen.clone()), Vec::new());
            let look = Look { since: Duration::ZERO, cluster, evidence, interrupts: 0 };
            let Next::Act(act) = run.next(&look.clone().into(), millis(elapsed)) else {
                return None;
            };
            run.record_answer(act.clone(), Ok(()), millis(10));
            Some(act)
        };
        assert_eq!(see(&old("voters=(m1* m2 m3)"), 0).as_ref(), Some(&restarts[0]));
        assert_eq!(see(&restarted, 10), None);
        assert_eq!(see(later, 3000).as_ref(), expected);
    }
}

/// Between the look and the action, another apply takes the lock and restarts m3.
#[test]
fn whoever_was_held_up_looks_again() {
    let before = "voters=(m1*@3.6.0 m2@3.5.0 m3@3.5.0)";
    let plan = plan(before, &["restart m2 version=3.6.0"]).unwrap();
    let mut world = SimulatedWorld::new(cluster(before), NOTHING);
    world.held_up = Some(|servers| drop(servers.perform(&action("restart m3 version=3.6.0"))));
    carry_out(&plan, &mut world).unwrap();
    let story = ["restart m2", "  waits: restarting m2 would lose quorum", "restart m2"];
    assert_eq!(world.journal[..3], story);
}

/// While clients write, a learner is always a few entries behind.
#[test]
fn what_keeps_a_learner_from_catching_up_is_told() {
    let live: Observation = "voters=(m1*) learners=(m2~)".notation();
    let behind = LiveMember { lag: Some(7), ..live.members[1].clone() };
    let cut_off = LiveMember {
        reason: Some(UnhealthyReason::new("no peer connects to it")),
        ..behind.clone()
    };
    let told = [behind, cut_off].map(|learner| evidence(&learner).unwrap());
    assert_eq!(told[0].as_str(), "`m2`: 7 entries behind the leader");
    assert_eq!(told[1].as_str(), "`m2`: no peer connects to it");
}

#[test]
fn a_restart_is_seen_however_soon_it_comes() {
    let started_at = |date| {
        let live: Observation = "voters=(m1*)".notation();
        LiveMember { started_at: date, ..live.members[0].clone() }
    };
    let before = started_at(Some(1_700_000_000_120));
    for (now, is_same) in [
        (Some(1_700_000_000_120), true),
        (Some(1_700_000_000_910), false),
        // The host's clock was adjusted.
        (Some(1_700_000_001_120), true),
        (Some(1_700_000_060_120), false),
        (None, true),
    ] {
        assert_eq!(is_same_process(&before, &started_at(now)), is_same, "{now:?}");
    }
}

/// The member came back with its old settings. Its start time alone would suggest that the restart is done.
#[test]
fn a_member_that_has_crashed_is_restarted_all_the_same() {
    let mut live: Observation = "voters=(m1* m2 m3)".notation();
    live.members.iter_mut().for_each(|member| member.started_at = Some(1_700_000_000_000));
    let wanted: Topology = "m1 m2 m3@13/inPlace".notation();
    let plan = build(&wanted, &live, &PlanOptions::default());
    let next = |live: &Observation| {
        let step = plan.position(&plan.observed(live)).unwrap();
        plan.steps.get(step).map_or("nothing".to_owned(), |step| step.action.to_string())
    };
    let (entry, m3) = (wanted.member("m3").unwrap(), &mut live.members[2]);
    (m3.peer_urls, m3.started_at) = (entry.peer_urls.clone(), Some(1_700_000_090_000));
    assert_eq!(next(&live), "restart m3");
    live.members[2].client_urls = entry.client_urls.clone();
    assert_eq!(next(&live), "nothing");
}

/// A busy member may omit its start time from one look. A later look shows whether it restarted.
#[test]
fn nobody_is_asked_about_a_restart_that_will_show() {
    let bare: Observation = "voters=(m1* m2 m3)".notation();
    let mut dated = bare.clone();
    dated.members.iter_mut().for_each(|member| member.started_at = Some(1_700_000_000_000));
    let wanted: Topology = "m1 m2 m3@13/inPlace".notation();
    for (base, seen, shows) in [(&dated, &bare, true), (&bare, &dated, false)] {
        let plan = build(&wanted, base, &PlanOptions::default());
        let restart = &plan.steps.last().unwrap().action;
        let known = Progress::new(&plan, seen.clone());
        assert_eq!((restart.to_string(), known.shows(restart)), ("restart m3".to_owned(), shows));
    }
}

/// The advertised URLs may differ from those in the file, for example if the file uses host names.
#[test]
fn a_member_that_was_down_has_started_whatever_it_advertises() {
    let before: Observation = "voters=(m1* m2 m3-)".notation();
    let mut wanted: Topology = "m1 m2 m3".notation();
    wanted.members[2].client_urls = Urls::observed(&["http://m3.example:2379"]);
    let plan = build(&wanted, &before, &PlanOptions::default());
    assert_eq!(plan.steps[0].action.to_string(), "start m3");
    let now = "voters=(m1* m2 m3)".notation();
    assert_eq!(plan.position(&plan.observed(&now)), Some(1));
}

#[test]
fn a_dead_member_that_comes_back_under_its_old_name_is_not_renamed() {
    let plan = crate::plans::planned("voters=(m1* m2 m3!)", "m1 m2 r3");
    assert_eq!(plan.steps[0].action.to_string(), "start r3");
    let mut known = Progress::new(&plan, plan.base.clone());
    assert_eq!(known.observe(Ok("voters=(m1* m2 m3)".notation())).unwrap_err()[0].code, "E0422");
    let renamed = known.observe(Ok("voters=(m1* m2 r3)".notation())).unwrap();
    assert_eq!(plan.position(&renamed), Some(1));
}
