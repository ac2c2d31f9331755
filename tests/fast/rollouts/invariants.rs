//! The invariants of `docs/reference/pipeline.md`. They are judged by the world, and never by the comments' memory.

use etcdplan::internal::StopReason;

use super::job::Start;
use super::knowledge::{is_in_push, is_released};
use super::world::{Cluster, Commit, World};

/// The requests whose change this run would give to a cluster.
pub fn lacking(world: &World, run: usize, index: usize) -> impl Iterator<Item = usize> {
    (0..=run).filter(move |it| world.history[*it].reviews[index].is_some_and(|it| it.is_lacking))
}

/// A job that has left a result has run before, and only a person starts it again.
pub fn is_by_a_person(world: &World, start: Start) -> bool {
    start.is_resume
        || world.history.iter().any(|it| it.results[start.job].stopped_runs >> start.run & 1 == 1)
}

pub fn check_apply(world: &World, start: Start, index: usize) -> Result<(), &'static str> {
    let (cluster, file) = (world.clusters[index], world.history[start.run].files[index]);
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
    let earlier = (0..index).filter(|earlier| world.has_file(*earlier));
    if earlier.clone().any(|it| world.clusters[it].waits || world.clusters[it].is_sick) {
        return Err("In order: a cluster is changed before an earlier one is done");
    }
    for request in lacking(world, start.run, index) {
        let Commit { reviews, stopped_at, .. } = world.history[request];
        if earlier.clone().any(|it| reviews[it].is_some_and(|review| !review.was_seen)) {
            return Err("In order: a cluster gets a change that an earlier one has not survived");
        }
        let has_shown_it = |later: &Commit| {
            later.is_request
                && (later.reviews[index].is_some() || later.resumes >> request & 1 == 1)
        };
        let is_stopped =
            stopped_at.is_some_and(|at| !world.history[at.into()..].iter().any(has_shown_it));
        if is_stopped && !is_by_a_person(world, start) {
            return Err("Stopped: a rollout continues by itself");
        }
        let is_reverted = |at: usize| {
            let before = world.files_before(request)[at];
            world.history[request].files[at] > before && world.files()[at] <= before
        };
        if earlier.clone().any(is_reverted) && !is_released(world, start, request) {
            return Err("Reverted: a cluster gets a change that was taken out of an earlier one");
        }
    }
    Ok(())
}

pub fn check_end(
    world: &World,
    run: usize,
    clusters: &[usize],
    stop: Option<(usize, StopReason)>,
) -> Result<(), &'static str> {
    let is_current =
        |index: usize| world.history[run + 1..].iter().all(|it| it.reviews[index].is_none());
    if let Some((index, _)) = stop {
        let Cluster { is_used_up, is_sick, is_cut_off, .. } = world.clusters[index];
        let is_only_drift = is_used_up && !is_sick && !is_cut_off && !is_in_push(world, run, index);
        // If its result was lost, no later run can know that the cluster was ever healthy.
        let last = world.history[..=run].iter().rev().find_map(|commit| commit.reviews[index]);
        let later =
            world.history.iter().flat_map(|commit| commit.reviews[index + 1..].iter().flatten());
        let is_canary =
            last.is_some_and(|it| !it.is_done) && later.into_iter().any(|it| !it.is_done);
        let holds_back = is_only_drift && !is_canary && (0..=index).all(is_current);
        return if holds_back { Err("Once: later drift holds the rollout back") } else { Ok(()) };
    }
    let is_left = |index: usize| {
        let cluster = world.clusters[index];
        let is_unreviewed =
            world.history[run].reviews[index].is_some_and(|it| it.plan.is_none() && !it.is_done);
        is_current(index) && (cluster.waits || (is_unreviewed && world.differs(index)))
    };
    if clusters.iter().copied().any(is_left) {
        Err("Honest: a green job has left a change of its commit undone")
    } else {
        Ok(())
    }
}
