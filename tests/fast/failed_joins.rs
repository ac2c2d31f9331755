//! `policy.onFailedJoin: remove`, on simulated servers.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use etcdplan::internal::{OnFailedJoin, RunOptions, run_plan};

use crate::action;
use crate::plans::inputs;
use crate::runs::Event;
use crate::simulated_servers::Fault;
use crate::world::SimulatedWorld;

const START_FAILS: Event = (2, |world| world.fault = Some(Fault::Failed));

/// Replaces m3 by m4, and returns the last finding and the cluster afterwards.
fn outcome(removes: bool, event: Event) -> String {
    let mut inputs = inputs("voters=(m1* m2 m3)", "m1 m2 m4");
    inputs.topology.policy.on_failed_join =
        if removes { OnFailedJoin::Remove } else { OnFailedJoin::Keep };
    let plan = inputs.document();
    let mut world = SimulatedWorld::new(plan.stages[0].clone(), event);
    let context = &mut Context::from_waker(Waker::noop());
    let end = pin!(run_plan(&plan, RunOptions::from(&plan), &mut world)).poll(context);
    let Poll::Ready(Err(findings)) = end else { panic!("{end:?}") };
    assert!(world.servers.cluster.leftover.is_empty(), "a removed member still runs");
    format!("{} {}", findings.last().unwrap().code, world.servers.cluster)
}

#[test]
fn a_learner_that_does_not_start_is_removed_if_the_plan_says_so() {
    assert_eq!(outcome(true, START_FAILS), "E0434 voters=(m1* m2 m3)");
    assert_eq!(outcome(false, START_FAILS), "E0426 voters=(m1* m2 m3) learners=(m4?)");
}

#[test]
fn a_learner_stays_if_something_else_ends_the_run() {
    let events: [Event; 3] = [
        (2, |world| (world.fault, world.interrupts) = (Some(Fault::Failed), 2)),
        (2, |world| ["m2", "m3"].into_iter().for_each(|name| world.servers.kill(name))),
        (2, |world| {
            world.fault = Some(Fault::Failed);
            world.servers.perform(&action("updatePeerURLs m2")).unwrap();
        }),
    ];
    for event in events {
        let outcome = outcome(true, event);
        assert!(outcome.contains("learners=(m4") && !outcome.contains("E0434"), "{outcome}");
    }
}
