//! Helpers that maintain step dependencies when steps are inserted or chained without the dependency graph.

use crate::plan::{Dependency, Step};

/// Why a step comes after its predecessor, and before its successor.
#[derive(Clone, Copy)]
pub(crate) struct OrderingReasons {
    pub after_previous: &'static str,
    pub before_next: &'static str,
}

/// Inserts a step after the first `done` steps, and renumbers the dependencies of the later ones.
pub(crate) fn splice(steps: &mut Vec<Step>, done: usize, mut step: Step, why: OrderingReasons) {
    for dependency in steps.iter_mut().flat_map(|later| &mut later.depends_on) {
        if dependency.step > done {
            dependency.step += 1;
        }
    }

    if done > 0 {
        step.depends_on.push(Dependency { step: done, reason: why.after_previous.into() });
    }
    if let Some(next) = steps.get_mut(done) {
        next.depends_on.push(Dependency { step: done + 1, reason: why.before_next.into() });
    }

    steps.insert(done, step);
}

/// Makes each step depend on the previous one, unless it already has a dependency.
pub(crate) fn one_by_one(steps: impl IntoIterator<Item = Step>) -> Vec<Step> {
    let chained = steps.into_iter().enumerate().map(|(before, mut step)| {
        if before > 0 && step.depends_on.is_empty() {
            step.depends_on.push(Dependency { step: before, reason: "one step at a time".into() });
        }
        step
    });
    chained.collect()
}
