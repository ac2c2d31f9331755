//! Whether the next action is safe in the cluster as it is now.

use super::Run;
use crate::base::finding::{Finding, code, permit};
use crate::cluster::action::Action;
use crate::cluster::member::{Health, Name};
use crate::cluster::model::{ClusterModel, Member};
use crate::plan::Step;
use crate::safety::assess;

impl Run<'_> {
    /// Checks the rule book, and that the step is as safe as in the approved plan.
    pub(super) fn check_safety(
        &self,
        action: &Action,
        cluster: &ClusterModel,
        step: &Step,
    ) -> Result<(), Vec<Finding>> {
        self.check_lost(cluster)?;
        permit(Vec::from_iter(self.trust.assess(cluster, action)))?;
        permit(assess(cluster, action, &self.plan.limits))?;
        permit(Vec::from_iter(self.upkeep.obstacle(action)))?;
        let lowest = cluster.lowest(action, &cluster.after(action)?);
        // If the operator approved an outage, there is no quorum to protect.
        let is_less = step.lowest.has_quorum() && lowest.can_lose() < step.lowest.can_lose();
        if action.op().takes_down() && is_less {
            return Err(Finding::not_yet("E0424", format!("{action} is less safe than planned"))
                .detail(format!("now: {lowest}"))
                .detail(format!("planned: {}", step.lowest))
                .help("bring every member back, or plan again")
                .into());
        }
        Ok(())
    }

    /// A new cluster may start only while the members given up are still gone, or two clusters would serve.
    fn check_lost(&self, cluster: &ClusterModel) -> Result<(), Finding> {
        let planned = self.plan.stages.get(self.done()).filter(|it| it.id != self.plan.goal().id);
        let was = |name: &Name| Some(planned?.members.get(name)?.health);
        let is_better = |(name, voter): &(&Name, &Member)| {
            was(name).is_some_and(|was| {
                voter.health.may_run() && (voter.health == Health::Healthy || !was.may_run())
            })
        };
        let Some((name, voter)) = cluster.voters().find(is_better) else { return Ok(()) };
        let message = format!("there may be a quorum: `{name}` is {}", voter.health);
        let lost = self.plan.base.cluster_id;
        Err(Finding::refusal(code::MAY_HAVE_QUORUM, message).help("look again: `etcdplan recover`").help(format!(
            "where data was put aside: move `member` away, and rename `member.{lost}` to `member`"
        )))
    }
}
