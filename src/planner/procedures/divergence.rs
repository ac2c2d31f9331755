//! How a plan changes when members hold different data.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag};
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::cluster::op::Op;
use crate::model::evidence::comparison::{Comparison, names};
use crate::plan::diff::{Change, Requests};
use crate::plan::step_safety::DataTrust;
use crate::plan::{Plan, Step};
use crate::planner::draft::PlanDraft;
use crate::planner::order::what_comes_first::Graph;

/// Records in the plan which members have different data, which are trusted, and what could not be compared.
/// `trusted` is the argument of `--trust`.
pub(crate) fn choose_trusted_data(
    draft: &mut PlanDraft,
    data: &Comparison,
    trusted: Option<&str>,
) -> Result<(), Finding> {
    draft.add(data.warning());
    draft.requires.divergence = data.divergence(&draft.base, trusted)?;
    Ok(())
}

/// Refuses to remove a member whose data differs, unless `--trust` is given or `--replace` names it. The minority may
/// have the right data, so an edit of the file alone does not remove it.
pub(super) fn check_consent(plan: &Plan, asked: &Requests) -> Result<(), Finding> {
    let Some(divergence) = &plan.requires.divergence else { return Ok(()) };
    let differing = divergence.differing(&plan.base);
    let is_unasked = |change: &Change| {
        change.kind.removes()
            && plan.live(change).is_some_and(|live| differing.contains(&live))
            && !change.entry.iter().any(|entry| asked.replace.contains(entry))
    };
    if divergence.trust.is_some() || !plan.changes.iter().any(is_unasked) {
        return Ok(());
    }

    let help = Hint::when("to remove the differing members as the file says")
        .say("name a member that has the correct data")
        .run(HintFlag::Trust);
    Err(divergence.finding(&plan.base).help(help))
}

/// Warns which members' data the plan discards, or that the data will still differ afterwards.
pub(crate) fn warning(plan: &Plan) -> Option<Finding> {
    let (divergence, live) = (plan.requires.divergence.as_ref()?, &plan.base);
    let differing = divergence.differing(live);
    if differing.iter().any(|member| plan.goal().members.contains_key(&plan.name(member))) {
        return Some(divergence.finding(live).into_warning());
    }

    let (kept, lost) = (names(divergence.trusted(live), ", "), names(differing, ", "));
    let why = if divergence.trust.is_some() { "as `--trust` says" } else { "the majority" };
    Code::DivergedDataExcluded
        .warning(format!("the cluster keeps the data of {kept} ({why})"))
        .details(divergence.evidence(live))
        .detail(format!("the data of {lost} stays on disk, and is no longer served"))
        .into()
}

/// Adapts the graph's removals to data that differs or cannot be compared.
///
/// A member whose data differs is removed without waiting for its replacement. Data that may be the only copy of some
/// keys is renamed instead of wiped. This applies to a member that may be alive but gives no hash, to one that is only
/// silent and, once a difference or an alarm is known, to a dead member.
pub(super) fn adapt(graph: &mut Graph<'_>, plan: &Plan, trust: &DataTrust) {
    graph.retain_edges(|graph, edge| {
        let waiting = graph.edge_endpoints(edge).map(|(_, waiting)| &graph[waiting]);
        !waiting.is_some_and(|sequence| {
            sequence.wanted.is_none() && trust.differing.contains(&sequence.change.member)
        })
    });

    for sequence in graph.node_weights_mut() {
        let gives_no_hash = |live: &LiveMember| match live.health {
            Health::Healthy => live.role == Role::Learner,
            Health::Dead => {
                live.is_silent() || plan.base.disturbances.contains_key(&Disturbance::Corrupt)
            }
            health => health.may_run(),
        };
        let has_no_hash = sequence.live.is_some_and(gives_no_hash);
        let is_unproven =
            trust.refusal.is_some() && !trust.trusted.contains(&sequence.change.member);

        let clean_up = sequence.live.and_then(|old| plan.clean_up_of(old.id));
        let keeps_data = clean_up.map_or(has_no_hash || is_unproven, |it| it.keeps_data);

        for step in &mut sequence.steps {
            if let Op::Wipe { at } = step.op()
                && keeps_data
            {
                step.action = Op::PutAside { at: at.clone(), cluster: plan.base.cluster_id }
                    .on(&step.action.member);
                step.reason = "it may have keys that the others lack, so its data is kept".into();
            }
        }
    }
}

/// Makes the backup step read from a member whose data is trusted.
pub(super) fn back_up_trusted(steps: &mut [Step], trust: &DataTrust) {
    let backup = steps.iter_mut().find(|step| matches!(step.op(), Op::Backup { .. }));
    if let (Some(backup), Some(trusted)) = (backup, trust.trusted.first()) {
        backup.action.member = trusted.clone();
    }
}
