//! Plans and runs in a cluster where two followers cannot reach each other.

use std::time::Duration;

use etcdplan::internal::{
    BrokenLink, ChangeRequest, Look, MemberId, Next, Observation, PlanRequest, PlanTask, Recording,
    Run, RunObservation, RunOptions, make,
};

use crate::shared::notation::Notation as _;

/// A cluster in which m2 and m3 cannot reach each other.
fn with_broken_link(live: &str) -> Recording {
    let mut seen = Recording::from(live.notation::<Observation>());
    seen.evidence.broken_links = vec![BrokenLink([MemberId(2), MemberId(3)])];
    seen
}

fn restart(names: &str) -> PlanRequest {
    let mut asked = ChangeRequest::default();
    asked.members.restart = names.split(' ').map(Into::into).collect();
    PlanRequest { task: PlanTask::Change(asked), ..PlanRequest::default() }
}

#[test]
fn leadership_moves_past_both_ends_of_a_broken_link() {
    let seen = with_broken_link("voters=(m1* m2 m3| m4 m5)");
    let plan = make(&"m1 m2 m3 m4 m5".notation(), &seen, &restart("m1"));
    assert_eq!(plan.steps[0].action, crate::action("moveLeader m1 to=m4"));
    assert!(plan.applyable);
}

#[test]
fn either_end_of_a_broken_link_may_go_down() {
    let (file, seen) = ("m1 m2 m3".notation(), with_broken_link("voters=(m1* m2 m3|)"));
    for end in ["m2", "m3"] {
        let mut asked = ChangeRequest::default();
        asked.members.replace = [end.into()].into();
        let replace = PlanRequest { task: PlanTask::Change(asked), ..PlanRequest::default() };
        for request in [restart(end), replace] {
            let plan = make(&file, &seen, &request);
            assert!(plan.applyable, "{end}: {:?}", plan.findings);
            assert_eq!((plan.base.standing().can_lose(), plan.summary.min_can_lose), (0, 0));
        }
    }
}

#[test]
fn a_member_with_another_broken_link_stands_in_for_nobody() {
    let mut seen = with_broken_link("voters=(m1* m2 m3| m4 m5!)");
    let file = "m1 m2 m3 m4 m5".notation();
    assert!(make(&file, &seen, &restart("m2")).applyable);
    seen.evidence.broken_links.push(BrokenLink([MemberId(3), MemberId(4)]));
    let refused = make(&file, &seen, &restart("m2"));
    assert!(!refused.applyable && refused.findings.iter().any(|found| found.code == "E0310"));
}

#[test]
fn no_restart_cuts_a_member_off() {
    let (file, seen) = ("m1 m2 m3".notation(), with_broken_link("voters=(m1* m2 m3|)"));
    let all = restart("m1 m2 m3");
    let refused = make(&file, &seen, &all);
    assert!(refused.findings.iter().any(|finding| finding.code == "E0329"));
    assert!(!refused.applyable && !make(&file, &seen, &restart("m1")).applyable);

    let repaired = "voters=(m1* m2 m3)".notation::<Observation>().into();
    assert!(make(&file, &repaired, &all).applyable);
    assert!(make(&file, &seen, &restart("m3")).applyable);
    let allowed = make(&file, &seen, &PlanRequest { allow_outage: true, ..all });
    assert!(allowed.applyable && allowed.findings.iter().any(|found| found.code == "W0329"));
}

#[test]
fn one_end_of_a_broken_link_restarts_while_the_other_serves() {
    let plan =
        make(&"m1 m2 m3".notation(), &with_broken_link("voters=(m1* m2 m3|)"), &restart("m2"));
    let acts = |live: &str| {
        let seen = with_broken_link(live);
        let cluster = Ok(plan.observed(&seen.live));
        let look = Look { since: Duration::ZERO, cluster, evidence: Vec::new(), interrupts: 0 };
        let observed = RunObservation { recording: seen, ..look.into() };
        let mut run = Run::new(&plan, RunOptions::from(&plan));
        run.next(&observed, Duration::ZERO) == Next::Act(plan.steps[0].action.clone())
    };
    assert!(acts("voters=(m1* m2 m3|)") && acts("voters=(m1* m2| m3)"));
    assert!(!acts("voters=(m1* m2 m3!)") && !acts("voters=(m1* m2 m3^)"));
}
