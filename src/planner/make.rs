//! Turns a topology file and evidence into a plan: which plans are tried for one request, in which order, and why.
//!
//! Nothing from here on does I/O or reads a clock, so the same inputs give the same plan, byte for byte.

use std::collections::BTreeSet;

use crate::model::cluster::member::Name;
use crate::model::evidence::recording::Recording;
use crate::model::topology::TopologyFile;
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::planner::drift::on_hosts::{HostComparison, begun_restarts};
use crate::planner::inputs::{PlanScope, Planner};
use crate::planner::repairs;
use crate::planner::request::PlanRequest;

/// A plan that may answer a request: the whole one, or a narrower one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Candidate {
    /// Corrects drift only on the members that an unfinished apply of this file restarts.
    BegunDrift,
    /// Does all that the file and the flags ask for.
    Whole,
    /// Restarts no member for drift alone.
    WithoutDrift,
    /// Repairs the unhealthy members, and restarts no other for its settings.
    Repairs,
}

/// The first of these plans that applies and is accepted wins.
const IN_ORDER: [Candidate; 4] = [
    // Continuing an apply must not restart more members than were reviewed.
    Candidate::BegunDrift,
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
    let whole = whole_plan(planner_for(Candidate::Whole));

    for candidate in IN_ORDER {
        let planner = planner_for(candidate);
        let narrower = match candidate {
            Candidate::BegunDrift => begun_restarts(planner.file, planner.recording)
                .and_then(|members| plan_with_drift_on(members, planner)),
            Candidate::Whole if whole.applyable => return (candidate, whole),
            Candidate::Whole => None,
            Candidate::WithoutDrift => plan_with_drift_on(BTreeSet::new(), planner),
            Candidate::Repairs => plan_of_repairs(planner),
        };
        if let Some(plan) = narrower.filter(|plan| plan.applyable) {
            return (candidate, plan);
        }
    }

    (Candidate::Whole, whole)
}

fn whole_plan(planner: Planner<'_>) -> Plan {
    planner.plan(PlanScope { drift: &planner.compare_hosts(), only_repairs: false })
}

/// Makes a plan that corrects drift only on `members`, and on the members that it restarts anyway. Returns `None` if
/// that leaves no restart out, or nothing to do.
fn plan_with_drift_on(mut members: BTreeSet<Name>, planner: Planner<'_>) -> Option<Plan> {
    let plan_with = |drift: &HostComparison| planner.plan(PlanScope { drift, only_repairs: false });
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
    let plan = || planner.plan(PlanScope { drift: &planner.compare_hosts(), only_repairs: true });
    if repairs::names_only_down_members(asked, planner.file, live) {
        return Some(plan());
    }

    // Unless it leaves a restart out, this is the whole plan again.
    let plan = planner.is_repair().then(plan)?;
    plan.has(Caveat::OnlyRepairs).then_some(plan)
}
