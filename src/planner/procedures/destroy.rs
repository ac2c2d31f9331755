//! The plan of `--destroy`: every member is stopped and disabled, and all data is kept.

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding, permit};
use crate::base::help::{Hint, HintFlag, HintTask};
use crate::base::url::Urls;
use crate::model::cluster::member::{ClusterId, Health, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::{Disk, DiskState};
use crate::model::topology::{MemberSpec, MinCanLose, Topology};
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::Limits;
use crate::plan::{Plan, Step};
use crate::planner::cluster_identity::{is_lookalike, is_this_cluster, unrelated_cluster};
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::order::outside_the_graph::one_by_one;

/// Proposes a stop for every member of the cluster. If no member has answered, the member list is taken from `disks`.
pub(crate) fn propose(
    draft: &mut PlanDraft,
    disks: &BTreeMap<Name, Option<Disk>>,
) -> Result<ProposedSteps, Vec<Finding>> {
    let topology = &draft.topology.clone();
    let id = check_request(draft)?;
    if draft.base.members.is_empty() {
        (draft.base.cluster_id, draft.base.members) = (id, on_disks(topology, id, disks)?);
    }

    is_this_cluster(topology, &draft.base)?;
    check_members_match(topology, &draft.base)?;
    if is_lookalike(topology, &draft.base) {
        return Err(unrelated_cluster(draft).into());
    }

    draft.topology.policy.min_can_lose = MinCanLose::Auto;
    draft.limits = Limits { allow_outage: true, min_can_lose: None, ..draft.limits };

    let base = draft.base.clone();
    let listed =
        |entry: &MemberSpec| base.members.iter().find(|member| member.peer_urls == entry.peer_urls);
    let mut running: Vec<_> =
        topology.members.iter().filter_map(|entry| Some((entry, listed(entry)?))).collect();
    let changes = running.iter().map(|(entry, member)| Change {
        kind: ChangeKind::Remove,
        member: entry.name.clone(),
        member_id: Some(member.id),
        entry: None,
        reason: "asked for by --destroy".into(),
    });
    draft.changes = changes.collect();

    // The leader goes last, so that the others hold no election.
    running.sort_by_key(|(_, member)| base.leads(member));
    let stop = |(entry, _): (&MemberSpec, _)| {
        Step::new(Op::Stop { at: entry.place() }.on(&entry.name), "the cluster is destroyed")
    };
    Ok(ProposedSteps::new(PlanPurpose::Destroy, one_by_one(running.into_iter().map(stop))))
}

/// Checks that the file has `cluster.id`, no member is protected, and the outage is allowed. Returns the cluster id.
fn check_request(draft: &PlanDraft) -> Result<ClusterId, Vec<Finding>> {
    let Topology { cluster, members, .. } = &draft.topology;
    let (name, answering) = (&cluster.name, draft.base.cluster_id.known());
    let id = cluster.id.ok_or_else(|| {
        Code::DestroyTargetUnverified
            .refusal("`--destroy` needs `cluster.id` in the file")
            .details(answering.map(|id| format!("the cluster that answers has the id {id}")))
            .help("make sure that it is the right cluster, and write its id into the file")
    });
    let protected =
        members.iter().filter(|entry| entry.protect).map(|MemberSpec { name, .. }| {
            Code::ProtectedMember
                .refusal(format!("{name} is protected, and would be stopped permanently"))
                .help(format!("keep {name} as it is, or delete `protect: true` from it"))
        });
    let outage = (!draft.limits.allow_outage).then(|| {
        Code::OutageNotAllowed
            .refusal(format!("destroying `{name}` stops all reads and writes"))
            .help(Hint::new("accept the outage").run(HintFlag::AllowOutage))
    });

    permit(id.clone().err().into_iter().chain(protected).chain(outage).collect())?;
    Ok(id?)
}

/// Checks that the file and the cluster have the same members. A file that differs from the cluster would leave a
/// member running, or name a host that is not the cluster's.
fn check_members_match(topology: &Topology, live: &Observation) -> Result<(), Finding> {
    let is_in_file = |urls: &Urls| topology.members.iter().any(|entry| entry.peer_urls == *urls);
    let is_listed = |urls: &Urls| live.members.iter().any(|member| member.peer_urls == *urls);
    let unwritten = live.members.iter().filter(|member| !is_in_file(&member.peer_urls));
    let unlisted = topology.members.iter().filter(|entry| !is_listed(&entry.peer_urls));
    let finding = Code::DestroyTargetUnverified
        .refusal("the members of the cluster do not match the members in the file")
        .details(
            unwritten
                .map(|member| format!("{member} at `{}` is not in the file", member.peer_urls)),
        )
        .details(
            unlisted
                .map(|entry| format!("{} at `{}` is not a member", entry.name, entry.peer_urls)),
        )
        .help(
            HintTask::ListMembers
                .say("write exactly the members that the cluster has into the file"),
        );
    if finding.details.is_empty() { Ok(()) } else { Err(finding) }
}

/// Returns the member list of the most up-to-date disk. Fails if no data was found, or some belongs to a different
/// cluster.
fn on_disks(
    topology: &Topology,
    id: ClusterId,
    disks: &BTreeMap<Name, Option<Disk>>,
) -> Result<Vec<LiveMember>, Finding> {
    let found = || disks.iter().filter_map(|(name, disk)| Some((name, disk.as_ref()?)));
    if let Some((name, disk)) = found().find(|(_, disk)| disk.cluster != id) {
        return Err(Code::DestroyTargetUnverified
            .refusal(format!("the data of {name} does not belong to cluster {id}"))
            .details(
                disk.cluster.known().map(|other| format!("the data belongs to cluster {other}")),
            ));
    }

    let (_, newest) = found().max_by_key(|(_, disk)| disk.log.end()).ok_or_else(|| {
        Code::DestroyTargetUnverified
            .refusal(format!("no member answers, and no data of cluster {id} was seen"))
    })?;

    let members = newest.list_after_log().iter().map(|listed| {
        let entry = topology.members.iter().find(|entry| entry.peer_urls == listed.peer_urls);
        let runs =
            found().any(|(_, disk)| disk.member == listed.id && disk.state == DiskState::Runs);
        LiveMember {
            name: listed.name.clone().or_else(|| Some(entry?.name.clone())),
            // A member that is down may still be enabled, so it does not count as stopped.
            health: if runs { Health::Unknown } else { Health::Dead },
            ..listed.into()
        }
    });
    let mut members: Vec<_> = members.collect();
    members.sort_by_key(|member| member.id);
    Ok(members)
}

/// Returns an error that names the members whose stop has `failed`, if there are any and this plan destroys its
/// cluster.
pub(crate) fn not_destroyed<'p>(
    plan: &Plan,
    failed: impl Iterator<Item = &'p Name>,
) -> Option<Finding> {
    let entries = failed.filter_map(|name| plan.topology.member(name));
    let finding = Code::DestroyIncomplete
        .error(format!("`{}` is not destroyed yet", plan.topology.cluster.name))
        .details(entries.map(|entry| {
            format!(
                "{} on `{}` may still be running, or may start again",
                entry.name,
                entry.address()
            )
        }));
    (plan.purpose() == PlanPurpose::Destroy && !finding.details.is_empty()).then_some(finding)
}
