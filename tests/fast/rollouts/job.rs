//! A job of a run: what it can know, the program's verdicts, and the invariants at each of its effects.

use std::collections::HashMap;
use std::ops::Range;

use etcdplan::internal::{Cause, Review, Target, Verdict, decide};

use super::world::{Cluster, Plan, Sum, World};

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
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    StepFails(usize),
    MemberDies(usize),
    ResultIsLost,
}

pub struct Ran {
    pub world: World,
    pub applied: Vec<usize>,
    pub stop: Option<(usize, Cause)>,
}

pub struct Judge {
    pub jobs: &'static [Range<usize>],
    without: Option<Rule>,
    verdicts: HashMap<Vec<Known>, Vec<Verdict>, Sum>,
}

/// What a job knows of a cluster.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Known {
    cluster: Cluster,
    file: u8,
    /// The open reviews, the newest first, each with whether this run has stopped there.
    reviews: [Option<(Option<Plan>, bool)>; 3],
    is_in_push: bool,
    is_outdated: bool,
    has_failed: bool,
}

impl Judge {
    pub fn new(jobs: &'static [Range<usize>], without: Option<Rule>) -> Self {
        Self { jobs, without, verdicts: HashMap::default() }
    }

    pub fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    pub fn run(
        &mut self,
        mut world: World,
        run: usize,
        job: usize,
        mishap: Option<Mishap>,
    ) -> Result<Ran, &'static str> {
        let (clusters, before) = (self.jobs[job].clone(), world);
        let mut known: Vec<_> =
            clusters.clone().map(|index| self.known(&world, run, job, index)).collect();
        let (mut applied, mut verdicts) = (Vec::new(), self.decide(&known));
        while let Some(at) = verdicts.iter().position(|verdict| *verdict == Verdict::Apply) {
            let (index, file) = (clusters.start + at, known[at].file);
            check_apply(&world, index, file)?;
            let fails = mishap == Some(Mishap::StepFails(index));
            world = world.applied(index, file, !fails);
            world.clusters[index].is_sick |= mishap == Some(Mishap::MemberDies(index));
            known[at] = Known { has_failed: fails, ..self.known(&world, run, job, index) };
            applied.push(index);
            verdicts = self.decide(&known);
        }
        let stop = clusters.clone().zip(&verdicts).find_map(|(index, verdict)| match verdict {
            Verdict::Stop(cause) => Some((index, *cause)),
            _ => None,
        });
        check_end(&world, run, clusters.clone(), stop)?;
        for (index, verdict) in
            clusters.zip(verdicts).filter(|_| mishap != Some(Mishap::ResultIsLost))
        {
            // A cluster that is as it should be is only asked about for its own push.
            let is_asked = is_in_push(&before, run, index) || !is_settled(&before, run, index);
            for commit in world.history[..=run].iter_mut().filter(|_| is_asked) {
                let Some(review) =
                    commit.reviews[index].as_mut().filter(|it| it.plan.is_some() && !it.is_done)
                else {
                    continue;
                };
                match verdict {
                    Verdict::Done => review.is_done = true,
                    Verdict::Pass => {}
                    _ => commit.stopped[job] |= 1 << run,
                }
            }
        }
        if job == 0 && self.jobs.len() > 1 {
            world.history[run].is_first_job_green = stop.is_none();
        }
        Ok(Ran { world, applied, stop })
    }

    fn known(&self, world: &World, run: usize, job: usize, index: usize) -> Known {
        let is_touched =
            |index: usize| world.history[run + 1..].iter().any(|it| it.reviews[index].is_some());
        let first = if self.has(Rule::EarlierJobsCount) { 0 } else { index };
        let mut known = Known {
            cluster: Cluster { waits: false, is_used_up: false, ..world.clusters[index] },
            file: world.history[run].files[index],
            is_in_push: is_in_push(world, run, index) && self.has(Rule::ThePushMustArrive),
            is_outdated: (first..=index).any(is_touched) && self.has(Rule::NewerCommitsCount),
            ..Known::default()
        };
        let touches = world.history[..=run]
            .iter()
            .rev()
            .filter_map(|it| Some((it.reviews[index]?, it.stopped[job])));
        let open =
            touches.take_while(|(review, _)| !review.is_done || !self.has(Rule::AReviewIsUsedUp));
        let open = open.take(if self.has(Rule::OlderReviewsCount) { 3 } else { 1 });
        for (place, (review, stopped)) in known.reviews.iter_mut().zip(open) {
            *place = Some((review.plan, stopped >> run & 1 == 1));
        }
        known
    }

    fn decide(&mut self, known: &[Known]) -> Vec<Verdict> {
        if let Some(verdicts) = self.verdicts.get(known) {
            return verdicts.clone();
        }
        let targets: Vec<_> = known.iter().map(|known| self.target(known)).collect();
        let verdicts = if self.has(Rule::AStopHoldsTheRest) {
            decide(&targets)
        } else {
            targets.chunks(1).flat_map(decide).collect()
        };
        self.verdicts.insert(known.to_vec(), verdicts.clone());
        verdicts
    }

    fn target(&self, known: &Known) -> Target {
        let Known { cluster, file, reviews, is_in_push, is_outdated, has_failed } = *known;
        let reviews = reviews.into_iter().flatten().map(|(plan, has_stopped_this_run)| {
            let plan = plan.map(|plan| Plan {
                from: if self.has(Rule::OnlyWhatWasShown) { plan.from } else { !plan.to },
                ..plan
            });
            Review {
                shown: plan.map(|plan| plan.shown(cluster)),
                has_stopped_this_run,
                ..Review::default()
            }
        });
        let mut seen = (!cluster.is_cut_off).then(|| cluster.seen(file));
        // Only the record's end is hidden. Its stamp also says which members a change has cost, which is another rule.
        if let Some(last) = seen.as_mut().and_then(|seen| seen.last_change.as_mut()) {
            last.finished &= self.has(Rule::AReviewIsUsedUp);
        }
        Target { seen, reviews: reviews.collect(), is_in_push, is_outdated, has_failed }
    }
}

const fn is_in_push(world: &World, run: usize, index: usize) -> bool {
    world.history[run].reviews[index].is_some()
}

const fn is_settled(world: &World, run: usize, index: usize) -> bool {
    let cluster = world.clusters[index];
    cluster.members == world.history[run].files[index] && !cluster.is_sick && !cluster.is_cut_off
}

fn check_apply(world: &World, index: usize, file: u8) -> Result<(), &'static str> {
    let cluster = world.clusters[index];
    let mut approved = world.history.iter().filter_map(|commit| commit.reviews[index]?.approved);
    if !approved.any(|plan| plan.has_shown(cluster.members, file)) {
        return Err("Reviewed: a cluster gets what no approved comment has shown");
    }
    if file != world.files()[index] {
        return Err("Current: a cluster begins a change that main has altered");
    }
    if cluster.is_used_up {
        return Err("Once: a review is used a second time");
    }
    if world.clusters[..index].iter().any(|earlier| earlier.waits || earlier.is_sick) {
        return Err("In order: a cluster is changed before an earlier one is done");
    }
    Ok(())
}

fn check_end(
    world: &World,
    run: usize,
    mut clusters: Range<usize>,
    stop: Option<(usize, Cause)>,
) -> Result<(), &'static str> {
    let is_current =
        |index: usize| world.history[run + 1..].iter().all(|it| it.reviews[index].is_none());
    if let Some((index, _)) = stop {
        let Cluster { is_used_up, is_sick, is_cut_off, .. } = world.clusters[index];
        let is_only_drift = is_used_up && !is_sick && !is_cut_off && !is_in_push(world, run, index);
        let holds_back = is_only_drift && (0..=index).all(is_current);
        return if holds_back { Err("Once: later drift holds the rollout back") } else { Ok(()) };
    }
    let is_left = |index: usize| {
        let cluster = world.clusters[index];
        let is_unreviewed = world.history[run].reviews[index].is_some_and(|it| it.plan.is_none());
        is_current(index) && (cluster.waits || (is_unreviewed && world.differs(index)))
    };
    if clusters.any(is_left) {
        Err("Honest: a green job has left a change of its commit undone")
    } else {
        Ok(())
    }
}
