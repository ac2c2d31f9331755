//! Which compactions and defragmentations are done. The model of a cluster cannot tell, as it has no database sizes.

use crate::model::cluster::member::Health;
use crate::model::cluster::op::Op;
use crate::model::evidence::databases::Databases;
use crate::plan::Step;
use crate::planner::progress::Progress;

impl Progress<'_> {
    /// Returns the index of the first compaction or defragmentation that is not done, as of the last observation.
    /// `is_continued` is true if an earlier run began this plan.
    pub fn unfinished_upkeep(
        &mut self,
        databases: &Databases,
        is_continued: bool,
    ) -> Option<usize> {
        let plan = self.plan;
        let frees_space =
            |step: &Step| matches!(step.op(), Op::Compact { .. } | Op::Defragment { .. });
        for step in plan.steps.iter().filter(|step| frees_space(step)) {
            if !self.finished_upkeep.contains(&step.action)
                && self.has_freed(step, databases, is_continued)
            {
                self.finished_upkeep.push(step.action.clone());
            }
        }

        plan.steps
            .iter()
            .position(|step| frees_space(step) && !self.finished_upkeep.contains(&step.action))
    }

    /// Whether a compaction or defragmentation step is done.
    fn has_freed(&self, step: &Step, databases: &Databases, is_continued: bool) -> bool {
        let is_compaction = |step: &&Step| matches!(step.op(), Op::Compact { .. });
        let was_sent = self.done.contains(&step.action);
        // A compaction is cheap to repeat, and nothing shows whether each member has finished it.
        if is_compaction(&step) {
            return was_sent;
        }

        let members = step
            .member_id
            .and_then(|id| self.plan.base.member(id).zip(self.last_observation.member(id)));
        let Some((then, now)) = members else { return false };
        // Until a compaction has finished, the history counts as in use. Only a defragmentation shrinks the file.
        let has_shrunk = now.db_size < then.db_size;
        let is_without_history = match self.plan.steps.iter().find(is_compaction) {
            Some(compact) => {
                has_shrunk && self.done.contains(&compact.action) && !now.is_nearly_full()
            }
            None => has_shrunk || is_continued,
        };

        now.health == Health::Healthy
            && (was_sent || (is_without_history && databases.has_nothing_to_free(now)))
    }
}
