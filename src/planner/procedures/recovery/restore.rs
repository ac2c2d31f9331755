//! A recovery that makes a new cluster: one member restores the remaining data, and the others join it.

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintPremise, HintSubcommand};
use crate::model::cluster::member::{ClusterId, Name, Role, first_member};
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::{Op, Origin};
use crate::model::cluster::survey::DiskState;
use crate::model::evidence::disks::HostStates;
use crate::model::evidence::remains::{RecoveryEvidence, Revisions};
use crate::model::topology::{MemberSpec, MinCanLose, Topology};
use crate::plan::caveats::Caveat;
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step, assumed_health};
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::order::outside_the_graph::one_by_one;
use crate::planner::procedures::new_cluster_joins::joins;
use crate::planner::procedures::recovery::blockers::{RESTORE, a_disk_is_unseen, check};
use crate::planner::procedures::recovery::choose_survivor::{self, Survivor};
use crate::planner::procedures::recovery::half_done::ContinuedRestore;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry};
use crate::planner::procedures::recovery::warnings::{data_was_put_aside, what_may_be_lost};
use crate::planner::procedures::recovery::{
    FirstMemberRestore, changes, force_new_cluster, loss, roll_back, step, stop, v2_keys,
};

/// Plans a new cluster: one member restores the remaining data, and the others join as new members. `serving` is the
/// cluster that a roll-back replaces.
pub(super) fn propose(
    draft: &mut PlanDraft,
    roster: &Roster<'_>,
    serving: Option<&Observation>,
    continued: Option<ContinuedRestore<'_>>,
    in_place: bool,
) -> Result<ProposedSteps, Vec<Finding>> {
    let remains = roster.remains;
    check(if serving.is_some() { &[a_disk_is_unseen] } else { RESTORE }, roster)?;
    let Survivor { member: seed, spec, from } =
        choose_survivor::choose(roster, continued.map(|it| it.member), in_place)?;

    let plan = draft;
    plan.base = roster.observation(true);
    let may_return = |entry: &RosterEntry<'_>| {
        entry.listed.is_some()
            && !entry.health().may_run()
            && roster.hosts.supervised.contains(&entry.name)
    };
    // A `putAside` step names the lost cluster. After a total loss, no disk records its id.
    if plan.base.cluster_id.known().is_none() && roster.members.iter().any(may_return) {
        plan.base.cluster_id = roster.topology.cluster.id.unwrap_or(ClusterId::Unrecorded);
    }
    let returning = roster.members.iter().filter(|entry| may_return(entry));
    let ids = returning.filter_map(|entry| Some(entry.listed.as_ref()?.id));
    assumed_health::dead_if_supervised(&mut plan.base, &ids.collect());
    plan.base = roll_back::as_it_serves(plan.base.clone(), serving);

    let mut wanted = plan.topology.clone();
    let left_out = leave_out(&mut wanted, roster.hosts, |entry| entry.name == seed.name);
    plan.changes = changes(roster, |entry| match (wanted.member(&entry.name), &entry.listed) {
        _ if entry.name == seed.name => {
            (ChangeKind::Restart, "it is the first member of the new cluster")
        }
        (None, _) if entry.spec.is_some() => (ChangeKind::Remove, "it cannot join now"),
        (None, _) => (ChangeKind::Remove, "not in the file"),
        (Some(_), None) => (ChangeKind::Add, "not in the cluster"),
        _ => (ChangeKind::Replace, "it joins the new cluster as a new member"),
    });

    let stops =
        roster.members.iter().filter(|entry| entry.runs() || may_return(entry)).filter_map(stop);
    let leaving = roster.members.iter().filter(|entry| !in_place || entry.name != seed.name);
    let asides = leaving.filter_map(|entry| {
        let disk = entry.disk.filter(|disk| disk.state != DiskState::PutAside);
        let cluster =
            disk.map(|disk| disk.cluster).or(may_return(entry).then_some(plan.base.cluster_id))?;
        Some(step(
            entry,
            Op::PutAside { at: entry.spec?.place(), cluster },
            "the old data is kept, not deleted",
        ))
    });

    let FirstMemberRestore { restore, new_member, warning } = if in_place {
        force_new_cluster::beginning(roster, seed, spec)?
    } else {
        new_cluster(plan, spec, &from, remains, continued)
    };
    let start = Op::Start { at: spec.place() };
    let begin = [restore, start.on(&seed.name)]
        .map(|action| Step::new(action, "it is the first member of the new cluster"));
    let begin: Vec<_> =
        stops.chain(asides).chain(begin).chain(end_of_downgrade(remains, &seed.name)).collect();
    let joins = joins(&wanted, spec, new_member, begin.len())?;
    let all = one_by_one(begin.into_iter().chain(joins));

    let mut warnings = what_may_be_lost(roster);
    if serving.is_some()
        && let Some(lacks) = warnings.first_mut()
    {
        *lacks = loss::of_roll_back(remains);
    }
    warnings.extend(data_was_put_aside(roster, seed));
    for (name, warning) in left_out {
        // A lost member is reported once, together with the writes that go with it.
        let is_lost = roster.may_hide_writes().iter().any(|it| it.name == name && it.is_lost)
            && roster.hosts.unreachable.contains(&name);
        match warnings.iter_mut().find(|loss| is_lost && loss.is(Code::MayLoseWrites)) {
            Some(loss) => loss.help = warning.help,
            None => warnings.push(warning),
        }
    }

    if !in_place {
        warnings.extend(v2_keys::check_restore(roster)?);
    }
    if spec.role == Role::Learner {
        let message = format!("`{}` will vote in the new cluster", seed.name);
        let help = HintPremise::Later
            .when("to make it a learner again, when the cluster is back")
            .run(HintSubcommand::Plan);
        warnings.push(Code::LearnerBecomesVoter.warning(message).help(help));
    }
    warnings.push(warning);

    let purpose = if serving.is_some() { PlanPurpose::RollBack } else { PlanPurpose::Recovery };
    // A copy on other hosts takes no writes from its original.
    let discards_writes =
        serving.is_some() || (roster.survey.backup.is_some() && !roster.makes_a_copy());
    let caveats = Vec::from_iter(discards_writes.then_some(Caveat::DiscardsWrites));
    Ok(ProposedSteps { purpose, steps: all, warnings, caveats })
}

/// Adds the other entries to the `start` of a survivor that an interrupted run has already made the only member.
pub(super) fn with_joins(
    draft: &mut PlanDraft,
    roster: &Roster<'_>,
    survivor: &RosterEntry<'_>,
    mut start: ProposedSteps,
    in_place: bool,
) -> Result<ProposedSteps, Vec<Finding>> {
    let Some((spec, disk)) = survivor.spec.zip(survivor.disk) else { return Ok(start) };
    let mut wanted = draft.topology.clone();
    let left_out = leave_out(&mut wanted, roster.hosts, |entry| entry.name == spec.name);
    start.warnings.extend(left_out.into_iter().map(|(_, it)| it));
    let mut others = roster.members.iter().filter(|it| it.name != survivor.name);
    let has_dropped = in_place && others.any(|it| it.is_lost || it.disk.is_some());
    start.warnings.extend(has_dropped.then(|| force_new_cluster::warning(survivor)));

    for change in draft.changes.iter_mut().filter(|change| change.member != spec.name) {
        if wanted.member(&change.member).is_some() {
            (change.kind, change.member_id) = (ChangeKind::Add, None);
            change.reason = "not in the cluster".into();
        }
    }
    let joins = joins(&wanted, spec, disk.member, start.steps.len())?;
    Ok(ProposedSteps { steps: one_by_one(start.steps.into_iter().chain(joins)), ..start })
}

/// Returns a step that cancels the downgrade, if the recovered data still has one enabled.
fn end_of_downgrade(remains: &RecoveryEvidence, first: &Name) -> Option<Step> {
    remains.is_downgrading().then(|| {
        Step::new(Op::CancelDowngrade.on(first), "no member can join while a downgrade is enabled")
    })
}

/// Builds the `restore` step, and the warning about the new cluster id. A continued restore reuses its token.
fn new_cluster(
    plan: &Plan,
    spec: &MemberSpec,
    from: &Origin,
    remains: &RecoveryEvidence,
    continued: Option<ContinuedRestore<'_>>,
) -> FirstMemberRestore {
    let (token, raise_revisions) = if let Some(ContinuedRestore { marker, .. }) = continued {
        (marker.token.clone(), marker.raise_revisions)
    } else {
        // etcd makes the ids from a token that is used once.
        let lost = &plan.base;
        let time = lost.observed_at.replace(['-', ':'], "");
        let given_up = remains.revisions().map_or(0, Revisions::given_up);
        (format!("{}-{time}", lost.cluster_id), Revisions::BUMP.saturating_add(given_up))
    };
    let (new_member, cluster) = first_member(&spec.peer_urls, &token);

    let (at, peer_urls, token) = (&spec.place(), &spec.peer_urls, &token);
    let restore = Op::Restore {
        at: at.clone(),
        cluster,
        new_member,
        token: token.clone(),
        peer_urls: peer_urls.clone(),
        from: from.clone(),
        raise_revisions,
    }
    .on(&spec.name);

    let message = format!("the new cluster will have a different id: {cluster}");
    let help = HintPremise::Later
        .say(format!("after the recovery, set `cluster.id` in the file to `{cluster}`"));
    let mut warning =
        Code::ClusterIdWillChange
            .warning(message)
            .details(remains.backup.is_none_or(|backup| backup.has_authentication).then_some(
            "restart the clients that log in with a password: etcd may not answer their old tokens",
        ));
    if plan.topology.cluster.id != Some(cluster) {
        warning = warning.help(help);
    }
    FirstMemberRestore { restore, new_member, warning }
}

/// Drops the entries that cannot join now from the topology, since the cluster must not wait for them. Returns a
/// warning for each. An entry that `is_member` stays.
pub(super) fn leave_out(
    topology: &mut Topology,
    hosts: &HostStates,
    is_member: impl Fn(&MemberSpec) -> bool,
) -> Vec<(Name, Finding)> {
    let (mut warnings, mut has_learner) = (Vec::new(), false);
    topology.members.retain(|entry @ MemberSpec { name, role, .. }| {
        let because =
            |why| Code::MemberJoinsLater.warning(format!("`{name}` does not join: {why}"));
        if is_member(entry) {
            return true;
        } else if hosts.unreachable.contains(name) {
            let help = HintPremise::Later
                .say(
                    "after the recovery, repair each lost host or replace its \
                    entry in the file, then",
                )
                .run(HintSubcommand::Plan);
            warnings.push((name.clone(), because("its host cannot be reached").help(help)));
        } else if hosts.unreadable.contains(name) {
            let warning = because("its host is up, but could not be inspected")
                .detail(
                    "etcdplan does not stop the etcd on that host, which has the old cluster's \
                     data",
                )
                .help("before the recovery, stop and disable that etcd yourself");
            let help = HintPremise::Later
                .say("after the recovery, repair that host, then")
                .run(HintSubcommand::Plan);
            warnings.push((name.clone(), warning.help(help)));
        } else if hosts.awaiting_kubeadm.contains(name) {
            let help = HintPremise::Later
                .say("after the recovery, this prints the commands for that")
                .run(HintSubcommand::Apply);
            warnings.push((name.clone(), because("its host needs `kubeadm join`").help(help)));
        } else if *role == Role::Learner && has_learner {
            let help = "if `--max-learners` allows it, add the learner manually: `etcdctl member \
                add --learner`";
            warnings
                .push((name.clone(), because("etcdplan does not add a second learner").help(help)));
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

#[cfg(test)]
mod tests {
    use crate::base::json;
    use crate::model::cluster::member::ClusterId;
    use crate::model::cluster::observation::Observation;
    use crate::model::cluster::survey::{Backup, ListedMember, Survey};
    use crate::model::evidence::disks::HostStates;
    use crate::model::evidence::recording::Recording;
    use crate::model::evidence::remains::RecoveryEvidence;
    use crate::model::topology::Topology;
    use crate::plan::Plan;
    use crate::planner::make::make;
    use crate::planner::request::PlanRequest;
    use crate::planner::request::PlanTask;
    use crate::shared::notation::Notation as _;

    #[test]
    fn a_backup_is_restored_where_units_are_enabled_and_no_data_is_left() {
        let lost: Observation = "voters=(m1 m2 m3)".notation();
        let members = lost.members.iter().map(ListedMember::from).collect();
        let names = ["m1", "m2", "m3"].map(Into::into);
        let survey = Survey {
            disks: names.clone().map(|name| (name, None)).into(),
            backup: Some(Backup { members, ..Backup::default() }),
            lost: names.clone().into(),
            ..Survey::default()
        };
        let hosts = HostStates { supervised: names.into(), ..HostStates::default() };
        let mut seen = Recording::default();
        seen.evidence.remains = RecoveryEvidence { survey, hosts, ..RecoveryEvidence::default() };
        let request =
            PlanRequest { task: PlanTask::Recover { in_place: false }, ..PlanRequest::default() };
        for id in [None, Some(ClusterId::new(7))] {
            let mut topology: Topology = "m1 m2 m3".notation();
            topology.cluster.id = id;
            let plan = make(&topology.into(), &seen, &request);
            assert_eq!(plan.steps[3].action.to_string(), "putAside m1");
            assert_eq!(Plan::from_json(&json::write(&plan)), Ok(plan));
        }
    }
}
