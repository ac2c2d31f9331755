//! Hints for a `plan` or `apply` that finds an outage: they name the command that ends it.

use crate::base::finding::Finding;
use crate::base::help::{Hint, HintFlag, HintMembers, HintSubcommand};
use crate::evidence::recording::Recording;
use crate::gather::look::is_no_answer;
use crate::plan::document::PlanDocument;
use crate::plan::recovery::stopped_members;
use crate::plan::request::{ChangeRequest, PlanRequest, PlanTask};
use crate::topology::{MemberSpec, Topology};

/// A plan, or why there is none.
type PlanResult = Result<PlanDocument, Vec<Finding>>;

/// Returns the request for `--restart all`, if a plain apply found too many members down and would not start them.
pub(super) fn request_to_start(
    made: &PlanResult,
    topology: &Topology,
    request: &PlanRequest,
) -> Option<PlanRequest> {
    let change = request.change()?;
    let names_members = !change.members.restart.is_empty() || !change.members.replace.is_empty();
    if names_members || change.continues_bootstrap || !topology.driver.reads_disks() {
        return None;
    }

    let mut all = ChangeRequest::default();
    all.members.restart = topology.members.iter().map(|entry| entry.name.clone()).collect();
    let start = request.for_other_task(PlanTask::Change(all));

    let stays_down = match made {
        Ok(plan) if plan.applyable && !plan.steps.is_empty() => false,
        Ok(plan) => stopped_members::asked_for(&start, &plan.base).is_some(),
        Err(why) => is_no_answer(why),
    };
    stays_down.then_some(start)
}

/// Adds `apply --restart all` as the first hint. The caller has checked that its plan is accepted.
pub(super) fn advise_start(made: PlanResult) -> PlanResult {
    let help = Hint::new("start the stopped members with the file's settings");
    with_first_hint(made, help.run(HintSubcommand::Apply.with([HintFlag::RESTART_ALL])).planned())
}

/// Returns a hint to use `apply` if `plan --restart` could not read a disk over ssh. Reading a disk needs etcdplan on
/// the host, and only `apply` uploads it.
pub(super) fn hint_for_unread_disks(
    recording: &Recording,
    topology: &Topology,
    request: &PlanRequest,
) -> Option<Hint> {
    let asked = stopped_members::asked_for(request, &recording.live)?;
    let remains = &recording.evidence.remains;
    let is_unread = |entry: &MemberSpec| {
        remains.hosts.supervised.contains(&entry.name)
            && !remains.survey.disks.contains_key(&entry.name)
    };
    if !topology.members.iter().any(is_unread) {
        return None;
    }

    let is_all = topology.members.iter().all(|entry| asked.restart.contains(&entry.name));
    let members = if is_all { HintMembers::All } else { HintMembers::named(&asked.restart) };
    let help = Hint::new(
        "only `apply` uploads the helper that reads the disks, and it shows the plan before it asks",
    );
    // An unchecked hint would be turned into the `plan` that has just failed.
    Some(help.run(HintSubcommand::Apply.with([HintFlag::Restart(members)])).planned())
}

/// Puts a hint before all others.
pub(super) fn with_first_hint(made: PlanResult, hint: Hint) -> PlanResult {
    match made {
        Ok(plan) => Ok(plan.with_way_to_quorum(hint)),
        Err(why) => Err(findings_with_first_hint(why, hint)),
    }
}

/// Puts a hint before all others in the findings that say why there is no plan.
pub(super) fn findings_with_first_hint(mut why: Vec<Finding>, hint: Hint) -> Vec<Finding> {
    if let Some(first) = why.first_mut() {
        // The new hint replaces the guess that a start may help.
        first.help.retain(|help| !help.hint().runs(HintSubcommand::Plan));
        first.help.insert(0, hint.into());
    }
    why
}
