//! Which compactions and defragmentations are done. The model of a cluster has no sizes, so it cannot say.

use crate::base::finding::{Finding, Severity};
use crate::cluster::action::Action;
use crate::cluster::member::Health;
use crate::cluster::observation::LiveMember;
use crate::cluster::op::{Channel, Op};
use crate::evidence::databases::Databases;
use crate::plan::Step;
use crate::plan::progress::Known;
use crate::safety::assess_databases;

/// What a run knows about the upkeep in its plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Progress {
    /// What is done stays done, although writes leave free pages again.
    done: Vec<Action>,
    /// The first compaction or defragmentation that is not done, by its index.
    next: Option<usize>,
    /// What the databases have against a step.
    obstacles: Vec<(Action, Finding)>,
}

impl Progress {
    /// Takes in the last look. `is_continued`: an earlier run began this plan.
    pub fn update(&mut self, known: &Known<'_>, databases: &Databases, is_continued: bool) {
        let steps =
            || known.plan.steps.iter().filter(|step| step.op().channel() == Channel::Maintenance);
        for step in steps() {
            if !self.done.contains(&step.action) && is_done(step, known, databases, is_continued) {
                self.done.push(step.action.clone());
            }
        }
        let is_hidden = |it: &Action| matches!(it.op(), Op::Compact { .. } | Op::Defragment { .. });
        let is_left = |it: &Step| is_hidden(&it.action) && !self.done.contains(&it.action);
        self.next = known.plan.steps.iter().position(is_left);
        // A busy member does not report its quota in every look.
        let mut seen = known.seen.clone();
        for member in &mut seen.members {
            member.quota = member.quota.or_else(|| known.plan.base.member(member.id)?.quota);
        }
        let obstacle = |step: &Step| {
            Some((step.action.clone(), assess_databases(&seen, databases, &step.action)?))
        };
        self.obstacles = steps().filter_map(obstacle).collect();
    }

    /// The index of the first step that is not done, given the one that the model shows.
    pub(crate) fn position(&self, in_model: usize) -> usize {
        self.next.map_or(in_model, |next| next.min(in_model))
    }

    /// The error for an alarm that was disarmed, and is still seen.
    pub(crate) fn alarm_is_back(&self, disarm: &Action) -> Finding {
        let back =
            || Finding::error("E0383", "the alarm was disarmed, and a write has raised it again");
        Finding { severity: Severity::Error, ..self.obstacle(disarm).unwrap_or_else(back) }
    }

    pub(crate) fn obstacle(&self, action: &Action) -> Option<Finding> {
        self.obstacles.iter().find(|(it, _)| it == action).map(|(_, finding)| finding.clone())
    }
}

/// A compaction is cheap to repeat, and nothing shows whether each member has finished it.
fn is_done(step: &Step, known: &Known<'_>, databases: &Databases, is_continued: bool) -> bool {
    let was_sent = known.done.contains(&step.action);
    if !matches!(step.op(), Op::Defragment { .. }) {
        return was_sent;
    }
    let members =
        step.member_id.and_then(|id| known.plan.base.member(id).zip(known.seen.member(id)));
    let Some((then, now)): Option<(&LiveMember, &LiveMember)> = members else { return false };
    // Until a compaction is through, the history counts as in use. Only a defragmentation shrinks the file.
    let has_shrunk = now.db_size < then.db_size;
    let is_without_history =
        match known.plan.steps.iter().find(|step| matches!(step.op(), Op::Compact { .. })) {
            Some(compact) => {
                has_shrunk && known.done.contains(&compact.action) && !now.is_nearly_full()
            }
            None => has_shrunk || is_continued,
        };
    now.health == Health::Healthy
        && (was_sent || (is_without_history && databases.has_nothing_to_free(now)))
}
