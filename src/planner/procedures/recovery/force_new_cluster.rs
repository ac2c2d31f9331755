//! `recover --in-place`: the survivor drops the other members, and the cluster keeps its id.

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::model::cluster::op::Op;
use crate::model::topology::MemberSpec;
use crate::plan::diff::ChangeKind;
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::order::outside_the_graph::one_by_one;
use crate::planner::procedures::new_cluster_joins::joins;
use crate::planner::procedures::recovery::FirstMemberRestore;
use crate::planner::procedures::recovery::restore::leave_out;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry};

/// Builds the step that makes `seed` the only member. Refuses if etcd could not continue with its data.
pub(super) fn beginning(
    roster: &Roster<'_>,
    seed: &RosterEntry<'_>,
    spec: &MemberSpec,
) -> Result<FirstMemberRestore, Finding> {
    let refusal = |reason: &str| {
        Code::CannotRecoverInPlace
            .refusal(format!("`{}` cannot be recovered in place: {reason}", seed.name))
            .detail("it has the most complete log")
            .help(
                Hint::new("restore a new cluster from it: leave out `--in-place`").changes_flags(),
            )
    };

    // This method rewrites the log, and keeps no copy.
    if let Some(version) = roster.unknown_version_of(seed) {
        return Err(refusal(&version.describe_as_unknown()));
    }
    let disk = seed.data().ok_or_else(|| refusal("its data belongs to a former member"))?;
    if disk.survivor().map_err(refusal)?.peer_urls != spec.peer_urls {
        return Err(refusal("the file gives it different peer URLs"));
    }
    let dropped = disk.current_list().iter().find(|other| other.id != disk.member);
    let dropped = dropped.ok_or_else(|| refusal("it is the only member already"))?;

    let restore = Op::ForceNewCluster {
        at: spec.place(),
        cluster: disk.cluster,
        survivor: disk.member,
        peer_urls: spec.peer_urls.clone(),
        dropped: dropped.id,
    }
    .on(&seed.name);
    Ok(FirstMemberRestore { restore, new_member: disk.member, warning: warning(seed) })
}

/// Adds the other entries to the `start` of a survivor that an interrupted run has already made the only member.
pub(super) fn with_joins(
    draft: &mut PlanDraft,
    roster: &Roster<'_>,
    survivor: &RosterEntry<'_>,
    mut start: ProposedSteps,
) -> Result<ProposedSteps, Vec<Finding>> {
    let Some((spec, disk)) = survivor.spec.zip(survivor.disk) else { return Ok(start) };
    let mut wanted = draft.topology.clone();
    let left_out = leave_out(&mut wanted, roster.hosts, |entry| entry.name == spec.name);
    start.warnings.extend(left_out.into_iter().map(|(_, it)| it).chain([warning(survivor)]));

    for change in draft.changes.iter_mut().filter(|change| change.member != spec.name) {
        if wanted.member(&change.member).is_some() {
            (change.kind, change.member_id) = (ChangeKind::Add, None);
            change.reason = "not in the cluster".into();
        }
    }
    let joins = joins(&wanted, spec, disk.member, start.steps.len())?;
    Ok(ProposedSteps { steps: one_by_one(start.steps.into_iter().chain(joins)), ..start })
}

fn warning(seed: &RosterEntry<'_>) -> Finding {
    Code::RecoveryKeepsClusterId
        .warning("the cluster keeps its id: the lost members must never start again")
        .detail("a majority of the lost members would form a second cluster with the same id")
        .detail(format!("the data of `{}` is changed in place, and no copy is kept", seed.name))
        .detail("revisions are not raised: restart clients that watch or cache keys")
}
