//! How the other members of the file join the first one of a new cluster.

use crate::base::finding::Finding;
use crate::cluster::member::{Health, MemberId, Name, Role};
use crate::cluster::observation::{LiveMember, Observation};
use crate::plan::recovery::roster::Roster;
use crate::plan::{Dependency, PlanOptions, Step, build};
use crate::topology::{MemberSpec, MinCanLose, Topology};

/// The ordinary plan that grows a cluster of `first` alone to match the file. It follows `behind` other steps.
pub(crate) fn joins(
    topology: &Topology,
    first: &MemberSpec,
    id: MemberId,
    behind: usize,
) -> Result<Vec<Step>, Vec<Finding>> {
    let mut topology = topology.clone();
    // There is nothing to save but the data that was put aside.
    topology.policy.backup_dir = None;
    let is_first = |spec: &&mut MemberSpec| spec.name == first.name;
    topology.members.iter_mut().filter(is_first).for_each(|spec| spec.role = Role::Voter);
    let alone = LiveMember {
        id,
        name: Some(first.name.clone()),
        peer_urls: first.peer_urls.clone(),
        client_urls: first.client_urls.clone(),
        health: Health::Healthy,
        ..LiveMember::default()
    };
    let cluster = Observation { leader: Some(id), members: vec![alone], ..Observation::default() };
    let mut plan = build(&topology, &cluster, &PlanOptions::default());
    if !plan.applyable {
        return Err(plan.findings);
    }
    let before = plan.steps.iter_mut().flat_map(|step| &mut step.depends_on);
    before.for_each(|before| before.step += behind);
    Ok(plan.steps)
}

/// Makes each step wait for the one before, unless it waits for another.
pub(crate) fn one_by_one(steps: impl IntoIterator<Item = Step>) -> impl Iterator<Item = Step> {
    steps.into_iter().enumerate().map(|(before, mut step)| {
        if before > 0 && step.depends_on.is_empty() {
            step.depends_on.push(Dependency { step: before, reason: "one step at a time".into() });
        }
        step
    })
}

/// Takes those entries out of the file that cannot join now, since the cluster must not wait for them. Returns a
/// warning for each.
pub(super) fn leave_out(
    topology: &mut Topology,
    roster: &Roster<'_>,
    first: &Name,
) -> Vec<Finding> {
    let (mut warnings, mut has_learner) = (Vec::new(), false);
    topology.members.retain(|MemberSpec { name, role, .. }| {
        let because = |why| Finding::warning("W0487", format!("`{name}` does not join: {why}"));
        if name == first {
            return true;
        } else if roster.hosts.unreachable.contains(name) {
            let help =
                "when it is back, or the file has another in its place: `etcdplan plan -f FILE`";
            warnings.push(because("its host cannot be reached").help(help));
        } else if *role == Role::Learner && has_learner {
            let help =
                "if `--max-learners` allows it, add it by hand: `etcdctl member add --learner`";
            warnings.push(because("etcdplan adds no learner beside another one").help(help));
        } else {
            has_learner |= *role == Role::Learner;
            return true;
        }
        false
    });
    if !warnings.is_empty() {
        topology.policy.min_can_lose = MinCanLose::Auto;
    }
    warnings
}
