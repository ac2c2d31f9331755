//! Checks a join on a host that still has the data of a removed member. That data is renamed first.

use crate::base::finding::{Code, Finding};
use crate::model::evidence::hosts::{DataState, HostFacts, WalOwner};
use crate::plan::job::Job;
use crate::planner::host_readiness::preflight::{PreflightChecker, moves};
use crate::planner::host_readiness::start_obstacles;

impl PreflightChecker<'_> {
    /// Returns a host's facts as they will be once a removed member's data is renamed, with the warning or refusal for
    /// that rename. If there is no such data, the facts are unchanged.
    pub(super) fn without_removed_data(
        &self,
        start: &Job,
        facts: HostFacts,
    ) -> (HostFacts, Vec<Finding>) {
        // An earlier step may remove the owner. A member that moves here does not join.
        let is_listed = |owner: &WalOwner| {
            let name = self.plan.base.member(owner.member).map(|member| self.plan.name(member));
            start.members.iter().any(|(listed, _)| Some(listed) == name.as_ref())
        };
        let is_join = moves::moved(self.plan, &start.member).is_none();
        let owner = facts.data.owner.filter(|owner| is_join && !is_listed(owner));
        let Some((owner, job)) =
            owner.and_then(|owner| Some((owner, start.put_aside_before_join(owner)?)))
        else {
            return (facts, Vec::new());
        };

        let (host, path, removed) = (&start.place().host, &facts.data.path, job.subject());
        let name = format!("member.{}", owner.removed_suffix());
        let refusal = |problem: String| Code::HostNotReady.refusal(format!("`{host}`: {problem}"));
        let finding = if let Some(process) = &facts.process {
            refusal(format!("{removed} is still running on `{path}`, as process {}", process.pid))
                .help("if nobody needs that etcd, stop and disable it")
        } else if facts.data.state != DataState::Empty && facts.data.aside.contains(&name) {
            refusal(format!("the data of {removed} cannot be renamed: `{path}/{name}` exists"))
                .help("move either that directory or `member` out of the data directory")
        } else {
            start_obstacles::stays_down(&job, &facts, self.plan.purpose()).unwrap_or_else(|| {
                let message = format!("`{host}` still has the data of {removed}");
                Code::RenamesRemovedMemberData.warning(message).details(
                    start.step.map(|step| format!("step {step} renames it to `{path}/{name}`")),
                )
            })
        };

        let stopped = facts.after(job.stop_at(job.place()).op(), &facts);
        (stopped.after(job.op(), &facts), vec![finding])
    }
}
