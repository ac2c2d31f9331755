//! Hints for a `plan` or `apply` that finds an outage: they name the command that ends it.

use crate::base::finding::{Code, Finding};
use crate::base::help::{
    Hint, HintFlag, HintMembers, HintPremise, HintSubcommand, HintTask, StockHint,
};
use crate::gather::look::is_no_answer;
use crate::model::evidence::recording::Recording;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::planner::advice::with_hint_for_quorum;
use crate::planner::request::{ChangeRequest, PlanRequest, PlanTask};
use crate::planner::situation::Situation;

/// A plan, or why there is none.
pub(super) type PlanResult = Result<Plan, Vec<Finding>>;

/// Returns the request for `--restart all`, if a plain apply found too many members down and would not start them.
pub(super) fn request_to_start(
    made: &PlanResult,
    topology: &Topology,
    request: &PlanRequest,
) -> Option<PlanRequest> {
    let change = request.change()?;
    let names_members = !change.members.restart.is_empty() || !change.members.replace.is_empty();
    if names_members || change.bootstrap || !topology.driver.reads_disks() {
        return None;
    }

    let mut all = ChangeRequest::default();
    all.members.restart = topology.members.iter().map(|entry| entry.name.clone()).collect();
    let start = request.for_other_task(PlanTask::Change(all));

    let stays_down = match made {
        Ok(plan) if plan.applyable && !plan.steps.is_empty() => false,
        Ok(plan) => {
            matches!(Situation::of(&start, &plan.base.clone().into()), Situation::StartInOutage(_))
        }
        Err(why) => is_no_answer(why),
    };
    stays_down.then_some(start)
}

/// Returns the hint that follows from the plan of `--restart all`, unless that plan does not end the outage.
pub(super) fn hint_for_start(plan: &Plan) -> Option<Hint> {
    if plan.has(Caveat::StartsRestoredData)
        || plan.findings.iter().any(|finding| finding.is(Code::WouldStartRestoredData))
    {
        return Some(Hint::ask_about_unfinished_restore());
    }

    let help = Hint::new("start the stopped members with the file's settings");
    (plan.applyable && plan.is_recovery())
        .then(|| help.run(HintSubcommand::Apply.with([HintFlag::RESTART_ALL])).planned())
}

pub(super) fn hint_to_renew(renewal: &Plan) -> Hint {
    let needs_outage = renewal.findings.iter().any(|it| it.is(Code::ExpiredCaNeedsOutage));
    let hint = if needs_outage || !renewal.joint_restarts().is_empty() {
        HintPremise::Confirmed
            .say("first replace the expired CA, which restarts all members at once")
            .run(HintSubcommand::Apply.with([HintFlag::AllowOutage]))
    } else {
        Hint::new("first renew the members' certificates").run(HintSubcommand::Apply)
    };
    if renewal.applyable { hint.planned() } else { hint.unchecked() }
}

/// Adds the hint to start all members, in case they are only stopped.
pub(super) fn suggest_start(silence: Vec<Finding>) -> Vec<Finding> {
    let help = HintPremise::OnlyStopped
        .when("if its members are only stopped")
        .say("start them first")
        .run(HintSubcommand::Apply.with([HintFlag::RESTART_ALL]));
    before_recovery(silence, &help)
}

/// Says why there is no plan for `--restart` if no member answers and no data was found. The silence itself is then the
/// likelier problem. `unread` is the hint for disks that could not be read.
pub(super) fn without_data(
    silence: Vec<Finding>,
    recording: &Recording,
    unread: Option<Hint>,
) -> Vec<Finding> {
    let checks = recording.evidence.checks.clone();
    if let Some(hint) = unread {
        return findings_with_first_hint([silence, checks].concat(), hint);
    }

    let help = HintPremise::DiskIsLeft
        .say(
            "if the members are on other hosts, write them into the file until the cluster is back",
        )
        .asks(HintTask::ListMembers);
    [before_recovery(silence, &help), checks].concat()
}

/// Returns a hint to use `apply` if `plan --restart` could not read a disk over ssh. Reading a disk needs etcdplan on
/// the host, and only `apply` uploads it.
pub(super) fn hint_for_unread_disks(
    recording: &Recording,
    topology: &Topology,
    request: &PlanRequest,
) -> Option<Hint> {
    let Situation::StartInOutage(asked) = Situation::of(request, recording) else { return None };
    let named = &asked.members.restart;
    let remains = &recording.evidence.remains;
    let is_unread = |entry: &MemberSpec| {
        remains.hosts.supervised.contains(&entry.name)
            && !remains.survey.disks.contains_key(&entry.name)
    };
    if !topology.members.iter().any(is_unread) {
        return None;
    }

    let is_all = topology.members.iter().all(|entry| named.contains(&entry.name));
    let members = if is_all { HintMembers::All } else { HintMembers::named(named) };
    let help = Hint::new(
        "only `apply` uploads the helper that reads the disks, and it shows the plan before it asks",
    );
    // An unchecked hint would be turned into the `plan` that has just failed.
    Some(help.run(HintSubcommand::Apply.with([HintFlag::Restart(members)])).planned())
}

/// Puts a hint before all others.
pub(super) fn with_first_hint(made: PlanResult, hint: Hint) -> PlanResult {
    match made {
        Ok(plan) => Ok(with_hint_for_quorum(plan, hint)),
        Err(why) => Err(findings_with_first_hint(why, hint)),
    }
}

/// Puts a hint before all others in the findings that say why there is no plan.
fn findings_with_first_hint(mut why: Vec<Finding>, hint: Hint) -> Vec<Finding> {
    if let Some(first) = why.first_mut() {
        // The new hint replaces the guess that a start may help.
        first.help.retain(|help| !help.runs(HintSubcommand::Plan));
        first.help.insert(0, hint);
    }
    why
}

/// Inserts `hint` before the advice to recover, so that the least destructive remedy comes first. A finding without
/// that advice, as when members are known to run, is unchanged.
fn before_recovery(mut silence: Vec<Finding>, hint: &Hint) -> Vec<Finding> {
    for finding in &mut silence {
        if finding.withdraw(StockHint::Recover) {
            finding.help.extend([hint.clone().unchecked(), StockHint::Recover.into()]);
        }
    }
    silence
}
