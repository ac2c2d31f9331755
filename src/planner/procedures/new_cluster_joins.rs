//! How the other members of the file join the first one of a new cluster.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::model::cluster::member::{Health, MemberId, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::installs::InstallRecords;
use crate::model::record::pending::PendingWork;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::Step;
use crate::plan::diff::pair::as_member;
use crate::plan::purpose::PlanPurpose;
use crate::planner::draft::PlanDraft;
use crate::planner::procedures::change;
use crate::planner::procedures::change::ImplicitRestarts;
use crate::planner::request::ChangeRequest;

/// The steps of an ordinary change that grows a cluster whose only member is `first` until it matches the file.
/// `behind` is the number of steps that precede them in the whole plan.
pub(super) fn joins(
    topology: &Topology,
    first: &MemberSpec,
    id: MemberId,
    behind: usize,
) -> Result<Vec<Step>, Vec<Finding>> {
    let mut topology = topology.clone();
    // No backup is needed: the only data worth saving is the old data, which was renamed and kept.
    topology.policy.backup_dir = None;
    let is_first = |spec: &&mut MemberSpec| spec.name == first.name;
    topology.members.iter_mut().filter(is_first).for_each(|spec| spec.role = Role::Voter);

    let alone = LiveMember { health: Health::Healthy, ..as_member(first, id) };
    let cluster = Observation { leader: Some(id), members: vec![alone], ..Observation::default() };

    let mut draft = PlanDraft::new(&topology.into(), &cluster);
    let none = ImplicitRestarts {
        drifted: &BTreeSet::new(),
        untried: &InstallRecords::default(),
        others: &BTreeMap::new(),
        pending: &PendingWork::default(),
        keep_version: &BTreeSet::new(),
        first: &[],
    };
    let mut steps =
        change::propose(&mut draft, &cluster.into(), &ChangeRequest::default(), none)?.steps;
    draft.set_steps(PlanPurpose::Change, steps.clone())?;

    let dependencies = steps.iter_mut().flat_map(|step| &mut step.depends_on);
    dependencies.for_each(|dependency| dependency.step += behind);
    Ok(steps)
}
