//! Explores the rollout: every state that three clusters and three commits can reach, with one mishap on the way.
//!
//! Any run may start at any moment, and again, or never: that covers dropped, rejected and repeated runs, and one that
//! has waited behind a run that is cancelled.

mod invariants;
mod job;
mod knowledge;
mod world;

use std::collections::{HashSet, VecDeque};
use std::fmt::Arguments;
use std::ops::Range;

use etcdplan::internal::StopReason;

use job::{Judge, Mishap, Rule, Start};
use world::{CLUSTERS, Edit, Sum, World};

const ONE_JOB: &[Range<usize>] = &[CLUSTERS];
const TWO_JOBS: &[Range<usize>] = &[0..2, 2..3];

/// Bit 0 is dev, and bit 2 is production.
const EDITS: [Edit; 5] = [
    Edit::Change(0b111),
    Edit::Change(0b100),
    Edit::Remark(0b010),
    Edit::Remark(0b100),
    Edit::Revert(0b010),
];

type Successors = Vec<(String, Result<World, &'static str>)>;

/// Returns the number of states, or the invariant that is broken and the shortest story that breaks it.
fn explore(
    jobs: &'static [Range<usize>],
    mishaps: u8,
    without: Option<Rule>,
) -> Result<usize, String> {
    let (mut judge, start) = (Judge::new(jobs, without), World { mishaps, ..World::default() });
    let mut reached: HashSet<World, Sum> = [start].into_iter().collect();
    // For each state but the first: the event that has led to it, and the index of the event before that.
    let mut events = Vec::<(String, Option<usize>)>::new();
    let mut queue = VecDeque::from([(start, None)]);
    while let Some((world, last)) = queue.pop_front() {
        let mut next = successors(&world, &mut judge);
        next.extend(
            way_on(world, &mut judge)
                .err()
                .map(|why| ("the printed way is followed".into(), Err(why))),
        );
        for (event, after) in next {
            let after = after.map_err(|why| {
                let earlier = std::iter::successors(last, |it: &usize| events[*it].1);
                let mut story: Vec<_> = earlier.map(|it| events[it].0.as_str()).collect();
                story.reverse();
                format!("{why}\n{}\n{event}", story.join("\n"))
            })?;
            let after = if judge.has(Rule::AReviewIsUsedUp) { after.simplified() } else { after };
            if reached.insert(after) {
                queue.push_back((after, Some(events.len())));
                events.push((event, last));
            }
        }
    }
    Ok(reached.len())
}

fn successors(world: &World, judge: &mut Judge) -> Successors {
    let mut all = Successors::new();
    let mut add = |event: Arguments<'_>, after: Option<Result<World, &'static str>>| {
        all.extend(
            after.filter(|after| *after != Ok(*world)).map(|after| (event.to_string(), after)),
        );
    };
    let unlucky = world.mishaps.checked_sub(1).map(|mishaps| World { mishaps, ..*world });
    // The first commit is the change that the others meet.
    for edit in &EDITS[..if world.commits == 0 { 1 } else { EDITS.len() }] {
        add(
            format_args!("a request is planned and approved: {edit:?}"),
            world.opened(*edit).map(Ok),
        );
        add(
            format_args!("a direct push: {edit:?}"),
            unlucky.and_then(|it| it.pushed(*edit)).map(Ok),
        );
        add(
            format_args!("another request is merged first: {edit:?}"),
            unlucky.and_then(|it| it.overtaken(*edit)).map(Ok),
        );
    }
    if world.request.is_some() {
        add(format_args!("the request is planned again"), Some(Ok(world.planned_again(judge))));
        add(format_args!("the request is approved again"), Some(Ok(world.approved())));
        add(format_args!("the queue merges the request"), world.queued(judge));
        add(format_args!("the request is merged without the queue"), world.merged().map(Ok));
    }
    add(format_args!("the check is bypassed"), unlucky.and_then(World::bypassed).map(Ok));
    let is_stuck = world.history.iter().any(|commit| commit.stopped_at.is_some());
    add(
        format_args!("staging's file is deleted"),
        world.without_staging().filter(|_| is_stuck).map(Ok),
    );
    let is_held =
        world.history.iter().flat_map(|commit| commit.results).any(|result| result.held_runs != 0);
    let resume = (is_stuck || is_held).then(|| (world.commits - 1, true));
    for (run, is_resume) in (0..world.commits).map(|run| (run, false)).chain(resume) {
        for job in
            (0..judge.jobs.len()).filter(|job| *job == 0 || world.history[run].is_first_job_green)
        {
            let start = Start { run, job, is_resume };
            let ran = judge.run(world, start, None);
            let applied = ran.iter().flat_map(|ran| ran.applied.clone());
            let kinds = [
                Mishap::StepFails,
                Mishap::MemberDies,
                Mishap::CancelledAfter,
                Mishap::KilledAfter,
            ];
            let mishaps = applied.flat_map(|at| kinds.map(|kind| kind(at)));
            for mishap in mishaps.chain([Mishap::ResultIsLost]) {
                let Some(unlucky) = unlucky else { break };
                let after = judge.run(&unlucky, start, Some(mishap)).map(|ran| ran.world);
                let matters = after.map(|it| World { mishaps: world.mishaps, ..it })
                    != ran.as_ref().map(|it| it.world).map_err(|why| *why);
                add(format_args!("{start:?}: {mishap:?}"), matters.then_some(after));
            }
            add(format_args!("{start:?}"), Some(ran.map(|ran| ran.world)));
        }
    }
    for index in CLUSTERS {
        add(format_args!("cluster {index} is repaired"), Some(Ok(world.repaired(index))));
        add(format_args!("the change of cluster {index} is undone"), world.undone(index).map(Ok));
        add(format_args!("cluster {index} drifts"), unlucky.map(|it| Ok(it.drifted(index))));
        add(
            format_args!("cluster {index} cannot be reached"),
            unlucky.map(|it| Ok(it.cut_off(index))),
        );
        let by_hand = unlucky.filter(|it| it.differs(index) && !it.clusters[index].is_cut_off);
        add(
            format_args!("cluster {index} gets a manual run"),
            by_hand.map(|it| Ok(it.applied_by_hand(index))),
        );
    }
    all
}

/// Does what each red result says, until the newest run is green. A re-run must do, as in an older workflow.
fn way_on(mut world: World, judge: &mut Judge) -> Result<(), &'static str> {
    // An open request changes nothing for a run, so the same state without it stands for this one.
    let Some(run) = world.commits.checked_sub(1).filter(|_| world.request.is_none()) else {
        return Ok(());
    };
    for job in 0..judge.jobs.len() {
        let mut stops = Vec::new();
        loop {
            let ran = judge.run(&world, Start { run, job, is_resume: false }, None)?;
            let Some((index, cause)) = ran.stop else {
                world = ran.world;
                break;
            };
            if stops.contains(&(index, cause)) {
                return Err("Honest: the way on leads back to the same stop");
            }
            stops.push((index, cause));
            world = match cause {
                StopReason::Unreviewed | StopReason::Changed | StopReason::Undone => {
                    ran.world.applied_by_hand(index)
                }
                _ => ran.world.repaired(index),
            };
        }
    }
    Ok(())
}

fn assert_holds(jobs: &'static [Range<usize>], mishaps: u8) {
    let states = explore(jobs, mishaps, None).unwrap_or_else(|story| panic!("{story}"));
    println!("{states} states");
    assert!(states > 10_000, "{states}");
}

#[test]
#[ignore = "exhaustive"]
fn one_job_keeps_the_invariants() {
    assert_holds(ONE_JOB, 1);
}

#[test]
#[ignore = "exhaustive"]
fn a_job_for_each_environment_keeps_the_invariants() {
    assert_holds(TWO_JOBS, 1);
}

#[test]
#[ignore = "many: it needs an optimized build"]
fn two_mishaps_keep_the_invariants() {
    assert_holds(ONE_JOB, 2);
    assert_holds(TWO_JOBS, 2);
}

#[test]
#[ignore = "exhaustive"]
fn each_invariant_fails_without_its_rule() {
    let rules = [
        (Rule::OnlyWhatWasShown, ONE_JOB, 1, "Reviewed"),
        (Rule::ALargerPlanNeedsAnApproval, ONE_JOB, 1, "Reviewed"),
        (Rule::AStopHoldsTheRest, ONE_JOB, 1, "In order"),
        (Rule::OlderReviewsCount, ONE_JOB, 1, "In order"),
        (Rule::EarlierJobsCount, TWO_JOBS, 1, "In order"),
        (Rule::OnlyEvidenceReleases, ONE_JOB, 1, "In order"),
        (Rule::OnlyEvidenceReleases, TWO_JOBS, 1, "In order"),
        (Rule::LaterJobsCount, TWO_JOBS, 1, "In order"),
        (Rule::OnlyAPersonResumes, ONE_JOB, 1, "Stopped"),
        (Rule::OnlyAPersonResumes, TWO_JOBS, 1, "Stopped"),
        (Rule::ARevertHoldsTheRest, ONE_JOB, 0, "Reverted"),
        (Rule::ARevertHoldsTheRest, TWO_JOBS, 0, "Reverted"),
        (Rule::ARetryReleasesNothing, ONE_JOB, 1, "Reverted"),
        (Rule::NewerCommitsCount, ONE_JOB, 0, "Current"),
        (Rule::AReviewIsUsedUp, ONE_JOB, 1, "Once"),
        (Rule::ThePushMustArrive, ONE_JOB, 1, "Honest"),
        (Rule::TheQueueChecks, ONE_JOB, 1, "Honest"),
    ];
    for (rule, jobs, mishaps, invariant) in rules {
        let story = explore(jobs, mishaps, Some(rule)).expect_err(&format!("{rule:?}"));
        assert!(story.starts_with(invariant), "{rule:?}: {story}");
    }
}
