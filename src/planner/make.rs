//! Turns a topology file and evidence into a plan: which plans are tried for one request, in which order, and why.
//!
//! Nothing from here on does I/O or reads a clock, so the same inputs give the same plan, byte for byte.

use std::collections::BTreeSet;

use crate::model::cluster::member::Name;
use crate::model::evidence::recording::Recording;
use crate::model::topology::TopologyFile;
use crate::plan::caveats::Caveat;
use crate::plan::{Plan, Step};
use crate::planner::drift::on_hosts::HostComparison;
use crate::planner::inputs::{PlanScope, Planner};
use crate::planner::request::PlanRequest;
use crate::planner::{continuation, repairs};

/// A plan that may answer a request: the whole one, or a narrower one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Candidate {
    /// Does only what the review of the open change has covered.
    RestOfChange,
    /// Does all that the file and the flags ask for.
    Whole,
    /// Restarts no member for drift alone.
    WithoutDrift,
    /// Repairs the unhealthy members, and restarts no other for its settings.
    Repairs,
}

/// The first of these plans that applies and is accepted wins.
const IN_ORDER: [Candidate; 4] = [
    // `--expect` must accept the rest of its change, whatever has become due since.
    Candidate::RestOfChange,
    Candidate::Whole,
    // Drift must not block an unrelated change.
    Candidate::WithoutDrift,
    // Settings that the other members cannot get now must not keep a member down.
    Candidate::Repairs,
];

/// Makes a plan from the evidence at hand. If no safe plan exists, its findings say why.
pub fn make(file: &TopologyFile, recording: &Recording, request: &PlanRequest) -> Plan {
    make_with(Planner::new(file, recording, request))
}

pub(super) fn make_with(planner: Planner<'_>) -> Plan {
    first_accepted(|_| planner).1
}

/// Returns the first candidate that is accepted, with its plan. If none is, returns the whole plan: its refusals are
/// about what the operator asked for.
///
/// `planner_for` supplies the evidence, because the hosts of the repairs are checked separately.
pub(crate) fn first_accepted<'a>(
    planner_for: impl Fn(Candidate) -> Planner<'a>,
) -> (Candidate, Plan) {
    let open = &continuation::open_change(planner_for(Candidate::Whole));
    let whole = whole_plan(planner_for(Candidate::Whole).after(open));

    for candidate in IN_ORDER {
        let planner = planner_for(candidate).after(open);
        let narrower = match candidate {
            Candidate::RestOfChange => rest_of_change(planner),
            Candidate::Whole if whole.applyable => return (candidate, whole),
            Candidate::Whole => None,
            Candidate::WithoutDrift => plan_with_drift_on(BTreeSet::new(), planner, false),
            Candidate::Repairs => plan_of_repairs(planner),
        };
        if let Some(plan) = narrower.filter(|plan| plan.applyable) {
            return (candidate, plan);
        }
    }

    (Candidate::Whole, whole)
}

fn whole_plan(planner: Planner<'_>) -> Plan {
    planner.plan(PlanScope::whole(&planner.compare_hosts()))
}

/// Returns `None` unless the plan continues a change, leaves something out, and has something left to do.
fn rest_of_change(planner: Planner<'_>) -> Option<Plan> {
    let members = continuation::reviewed_restarts(planner)?;
    let (only_starts, intent) =
        (planner.open?.only_starts, planner.recording.evidence.intent.as_ref()?);
    if only_starts || intent.only_repairs {
        let drift = &planner.compare_hosts();
        let plan = planner.plan(PlanScope { drift, only_repairs: true, keeps_to_review: true });
        let is_repair = |step: &Step| step.op().starts() && plan.is_repair(step);
        let is_the_rest = !only_starts || plan.steps.iter().all(is_repair);
        return (plan.needs_run() && is_the_rest).then_some(plan);
    }
    plan_with_drift_on(members, planner, true).or_else(|| {
        let has_optional_work = planner.file.tls.is_some()
            || !planner.recording.evidence.installs.0.is_empty()
            || !planner.open?.joined_with_old_version.is_empty();
        if !has_optional_work {
            return None;
        }
        let drift = &planner.compare_hosts();
        let plan = planner.plan(PlanScope { keeps_to_review: true, ..PlanScope::whole(drift) });
        plan.needs_run().then_some(plan)
    })
}

/// Makes a plan that corrects drift only on `members`, and on the members that it restarts anyway. Returns `None` if
/// that leaves no restart out, or nothing to do.
fn plan_with_drift_on(
    mut members: BTreeSet<Name>,
    planner: Planner<'_>,
    keeps_to_review: bool,
) -> Option<Plan> {
    let plan_with = |drift: &HostComparison| {
        planner.plan(PlanScope { keeps_to_review, ..PlanScope::whole(drift) })
    };
    let all = planner.compare_hosts();
    let selected = all.only(&members)?;
    let mut plan = plan_with(&selected);

    // A restart corrects drift whatever its reason, so the plan and its id must cover that.
    let restarts = plan.steps.iter().filter(|step| step.op().restarts());
    members.extend(restarts.map(|step| step.action.member.clone()));
    let widened = all.only(&members)?;
    if widened.restarts != selected.restarts {
        plan = plan_with(&widened);
    }

    plan.needs_run().then_some(plan)
}

fn plan_of_repairs(planner: Planner<'_>) -> Option<Plan> {
    let (asked, live) = (planner.situation.change()?, &planner.recording.live);
    let plan = || {
        planner.plan(PlanScope { only_repairs: true, ..PlanScope::whole(&planner.compare_hosts()) })
    };
    if repairs::names_only_down_members(asked, planner.file, live) {
        return Some(plan());
    }

    // Unless it leaves a restart out, this is the whole plan again.
    let plan = planner.is_repair().then(plan)?;
    plan.has(Caveat::OnlyRepairs).then_some(plan)
}
