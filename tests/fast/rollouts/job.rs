//! A job of a run: the program's verdicts, their effects, and what it records in the comments.

use std::collections::HashMap;
use std::ops::Range;

use etcdplan::internal::{
    JobEnd, RolloutAttempt, RolloutDecision, RolloutStop, StopReason, decide,
};

use super::invariants::{check_apply, check_end, is_by_a_person, lacking};
use super::knowledge::{Known, is_in_push, is_resumed};
use super::world::{CLUSTERS, COMMITS, Sum, World, byte};

/// What can be taken out, by hiding from the decision what it rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    OnlyWhatWasShown,
    ALargerPlanNeedsAnApproval,
    AStopHoldsTheRest,
    OlderReviewsCount,
    EarlierJobsCount,
    NewerCommitsCount,
    AReviewIsUsedUp,
    ThePushMustArrive,
    TheQueueChecks,
    OnlyEvidenceReleases,
    LaterJobsCount,
    OnlyAPersonResumes,
    ARevertHoldsTheRest,
    ARetryReleasesNothing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    StepFails(usize),
    MemberDies(usize),
    CancelledAfter(usize),
    /// It never writes again.
    KilledAfter(usize),
    ResultIsLost,
}

/// One attempt of a job.
#[derive(Clone, Copy, Debug)]
pub struct Start {
    pub run: usize,
    pub job: usize,
    /// Whether a person has started the workflow, at the commit of that run.
    pub is_resume: bool,
}

impl Start {
    pub fn run_id(self) -> u8 {
        byte(if self.is_resume { COMMITS + self.run } else { self.run })
    }
}

pub struct Ran {
    pub world: World,
    pub applied: Vec<usize>,
    pub stop: Option<(usize, StopReason)>,
}

pub struct Judge {
    pub jobs: &'static [Range<usize>],
    without: Option<Rule>,
    decisions: HashMap<[Vec<Known>; 2], Vec<Decision>, Sum>,
}

/// What the program says of one cluster. The sets have a bit for each request.
#[derive(Clone, Copy)]
struct Decision {
    verdict: RolloutDecision,
    awaited: u8,
    used_up: u8,
    held: u8,
}

impl Judge {
    pub fn new(jobs: &'static [Range<usize>], without: Option<Rule>) -> Self {
        Self { jobs, without, decisions: HashMap::default() }
    }

    pub fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    pub fn run(
        &mut self,
        before: &World,
        start: Start,
        mishap: Option<Mishap>,
    ) -> Result<Ran, &'static str> {
        let (Start { run, job, .. }, mut world, without) = (start, *before, self.without);
        let (commit, know) =
            (before.history[run], |world: &World, index| Known::new(world, start, index, without));
        let clusters: Vec<_> = self.jobs[job].clone().filter(|it| commit.has_file(*it)).collect();
        let later = (self.jobs[job].end..CLUSTERS.end).filter(|_| self.has(Rule::LaterJobsCount));
        let mut known: [Vec<_>; 2] = [
            clusters.iter().map(|index| know(&world, *index)).collect(),
            later.map(|index| know(&world, index).unseen()).collect(),
        ];
        let (mut applied, mut begun, mut is_cut_short) = (Vec::new(), 0, false);
        let decisions = loop {
            look(&mut world, run, &clusters);
            let decisions = self.decide(&known);
            let next = decisions.iter().position(|it| it.verdict == RolloutDecision::Apply);
            let Some(at) = next.filter(|_| !is_cut_short) else { break decisions };
            let index = clusters[at];
            check_apply(&world, start, index)?;
            begun |= decisions[at].awaited;
            let fails = mishap == Some(Mishap::StepFails(index));
            world = world.applied(index, commit.files[index], !fails);
            world.clusters[index].is_sick |= mishap == Some(Mishap::MemberDies(index));
            is_cut_short = matches!(mishap, Some(Mishap::CancelledAfter(it) | Mishap::KilledAfter(it)) if it == index);
            known[0][at] = know(&world, index);
            known[0][at].has_failed = fails;
            applied.push(index);
        };
        let decisions: Vec<_> = clusters.iter().copied().zip(decisions).collect();
        let stop = decisions.iter().find_map(|(index, it)| match it.verdict {
            RolloutDecision::Stop(cause) => Some((*index, cause)),
            _ => None,
        });
        let end = match stop {
            None if !is_cut_short => JobEnd::Succeeded,
            Some((_, StopReason::Outdated)) if !is_cut_short => JobEnd::HandedOver,
            _ => JobEnd::Failed,
        };
        if !is_cut_short {
            check_end(&world, run, &clusters, stop)?;
        }
        let writes_end = !matches!(mishap, Some(Mishap::ResultIsLost | Mishap::KilledAfter(_)));
        for request in (0..=run).filter(|it| before.history[*it].is_request) {
            let attempt = RolloutAttempt {
                has_begun: begun >> request & 1 == 1,
                is_resumed: is_resumed(before, start, request),
                end,
            };
            write_beginning(&mut world, start, request, attempt);
            if writes_end {
                write_result(&mut world, before, start, request, attempt, &decisions);
            }
        }
        note_end(&mut world, before, start, &applied, end);
        if job == 0 && self.jobs.len() > 1 {
            world.history[run].is_first_job_green = end == JobEnd::Succeeded;
        }
        Ok(Ran { world, applied, stop })
    }

    fn decide(&mut self, known: &[Vec<Known>; 2]) -> Vec<Decision> {
        if let Some(decisions) = self.decisions.get(known) {
            return decisions.clone();
        }
        let [targets, later] = known
            .each_ref()
            .map(|all| all.iter().map(|it| it.target(self.without)).collect::<Vec<_>>());
        let mut judged = targets.clone();
        if !self.has(Rule::OnlyEvidenceReleases) {
            judged.iter_mut().flat_map(|it| &mut it.reviews).for_each(|it| it.request = None);
        }
        let verdicts = if self.has(Rule::AStopHoldsTheRest) {
            decide(&judged, &later)
        } else {
            judged.chunks(1).flat_map(|alone| decide(alone, &[])).collect()
        };
        let decisions = targets.iter().zip(verdicts).map(|(target, verdict)| {
            let used_up = target.reviews.iter().filter(|review| target.has_used_up(review));
            let used_up = used_up.filter_map(|review| Some(1 << review.request?)).sum();
            Decision {
                verdict,
                awaited: target.awaited_requests().map(|it| 1 << it).sum(),
                used_up,
                held: target.held_reviews().filter_map(|review| Some(1 << review.request?)).sum(),
            }
        });
        self.decisions.entry(known.clone()).or_insert(decisions.collect()).clone()
    }
}

fn write_beginning(world: &mut World, start: Start, request: usize, attempt: RolloutAttempt) {
    let result = &mut world.history[request].results[start.job];
    if attempt.has_begun {
        result.stop = result.stop_for_later_runs().filter(|_| !attempt.is_resumed);
        result.started = Some(start.run_id());
        result.stopped_runs |= u8::from(!start.is_resume) << start.run;
    }
}

fn write_result(
    world: &mut World,
    before: &World,
    start: Start,
    request: usize,
    attempt: RolloutAttempt,
    decisions: &[(usize, Decision)],
) {
    let (Start { run, job, is_resume }, commit) = (start, &mut world.history[request]);
    // A cluster that is as it should be is only asked about for its own push.
    let is_asked = |index| {
        commit.reviews.get(index).is_some_and(|it: &Option<_>| it.is_some())
            && (is_in_push(before, run, index) || !is_settled(before, run, index))
    };
    if request != run && !decisions.iter().any(|(index, _)| is_asked(*index)) {
        return;
    }
    let mut may_resume = request == run;
    for (index, decision) in decisions {
        if let Some(review) = commit.reviews[*index].as_mut().filter(|it| !it.is_done) {
            review.is_done = decision.verdict == RolloutDecision::Done;
            review.is_used_up = !review.is_done && decision.used_up >> request & 1 == 1;
            may_resume |= matches!(decision.verdict, RolloutDecision::Stop(_));
        }
    }
    let (result, earlier) = (&mut commit.results[job], before.history[request].results[job]);
    result.stop =
        attempt.stop(earlier.stop_for_later_runs(), || RolloutStop::At(byte(before.commits - 1)));
    result.started = None;
    let is_held = decisions.iter().any(|(_, decision)| {
        decision.verdict == RolloutDecision::Stop(StopReason::Reverted)
            && decision.held >> request & 1 == 1
    });
    result.held_runs |= u8::from(is_held) << run;
    // A run that is outdated stays so, and remembering it would only multiply the states.
    result.stopped_runs |=
        u8::from(may_resume && !is_resume && attempt.end == JobEnd::Failed) << run;
}

/// For the invariants: which clusters the job sees healthy, and as its commit has them.
fn look(world: &mut World, run: usize, clusters: &[usize]) {
    for index in clusters.iter().copied() {
        if is_settled(world, run, index) {
            let requests = world.history[..=run].iter_mut().filter(|commit| commit.is_request);
            requests.flat_map(|it| &mut it.reviews[index]).for_each(|it| it.was_seen = true);
        }
    }
}

/// For the invariants: which rollouts the job has stopped or resumed.
fn note_end(world: &mut World, before: &World, start: Start, applied: &[usize], end: JobEnd) {
    let has_resumed =
        is_by_a_person(before, start) && (end == JobEnd::Succeeded || !applied.is_empty());
    for commit in world.history[..=start.run].iter_mut().filter(|_| has_resumed) {
        commit.stopped_at = None;
    }
    let begun = applied.iter().flat_map(|index| lacking(before, start.run, *index));
    for request in begun.filter(|_| end == JobEnd::Failed) {
        world.history[request].stopped_at = Some(byte(world.commits));
    }
}

const fn is_settled(world: &World, run: usize, index: usize) -> bool {
    let cluster = world.clusters[index];
    cluster.members == world.history[run].files[index] && !cluster.is_sick && !cluster.is_cut_off
}
