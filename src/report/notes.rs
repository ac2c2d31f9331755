//! Notes about a plan as a whole. Notes about a single step are in `effects.rs`.

use crate::base::finding::{Code, Finding};
use crate::base::text::{Text, listed};
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::plan::Plan;
use crate::plan::Summary;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::tls_defaults::ADMIN_FILES;
use crate::report::{
    Depth, ReportAudience, code, counted, new_hosts, recorded_settings, routine, settings,
};

/// The fault tolerance of an ordinary rolling change, which calls for no alarm.
pub(super) const ONE_AT_A_TIME: &str = "One member is interrupted at a time, so the quorum holds.";

/// Returns the summary below the headline: the steps and their fault tolerance, or the cluster's state if there are no
/// steps.
pub(super) fn summary(plan: &Plan, worst_problem: Option<&Finding>) -> Option<String> {
    if !plan.applyable || (plan.steps.is_empty() && plan.leaves_file_out()) {
        return None;
    }
    if !plan.joint_restarts().is_empty() {
        let words = "The plan only replaces the expired CA. The members restart at once, which interrupts all clients.";
        return Some(words.to_owned());
    }
    if plan.purpose() == PlanPurpose::Renewal {
        return Some(
            "The plan only renews the certificates that are rejected. No member restarts."
                .to_owned(),
        );
    }
    if plan.steps.is_empty() && plan.changes_tls_files() {
        return Some(
            "The certificates are renewed one member at a time. No member restarts.".to_owned(),
        );
    }
    if plan.steps.is_empty() && !plan.key_deletions().is_empty() {
        let is_of_member = |it: &KeyDeletion| plan.base.member(it.member_id).is_some();
        let mut paths =
            plan.key_deletions().iter().filter(|it| is_of_member(it)).flat_map(|it| &it.paths);
        let outlook = if paths.any(|path| path.starts_with(ADMIN_FILES)) {
            "The plan only deletes the keys of `tls.admin`."
        } else {
            "The plan only deletes the keys that an unfinished apply has left."
        };
        return Some(outlook.to_owned());
    }
    if plan.steps.is_empty() {
        return Some(what_matches(plan, worst_problem));
    }

    let steps = counted(plan.steps.len(), "step");
    // That warning says the same as the outlook, and names the steps.
    let is_warned = routine::is_degraded(plan)
        && plan.findings.iter().any(|finding| finding.is(Code::NoSpareVoter));
    Some(match plan.purpose() {
        PlanPurpose::Bootstrap => format!("{steps}. The plan creates a new, empty cluster."),
        PlanPurpose::Destroy => {
            format!("{steps}. The plan stops the cluster permanently, and deletes no data.")
        }
        _ if plan.summary.min_can_lose == 0 && is_warned => step_count(plan.summary),
        _ if plan.summary.min_can_lose == 0 && plan.ends_without_spare_voter() => {
            format!(
                "{} Even afterwards, one more failure stops the cluster.",
                step_count(plan.summary)
            )
        }
        _ if plan.only_borrows_spare_voter() => {
            format!("{} {ONE_AT_A_TIME}", step_count(plan.summary))
        }
        _ => outlook(plan.summary),
    })
}

/// Returns the note that names what only `apply` checks.
pub(super) fn unchecked(plan: &Plan) -> Option<String> {
    let checks = plan.deferred_checks();
    (!checks.is_empty()).then(|| format!("Not checked until `apply`: {}.", listed(checks)))
}

/// Returns the notes to show below the table of steps.
pub(super) fn below_steps(plan: &Plan, reader: ReportAudience, depth: Depth) -> Vec<Text> {
    if plan.purpose() == PlanPurpose::Bootstrap {
        return new_hosts::defaults(plan);
    }

    let mut lines = recorded_settings::notes(plan);
    lines.extend(new_hosts::defaults(plan));
    lines.extend(new_hosts::note(plan));
    if !plan.confirm_lost.is_empty() {
        let names = plan.confirm_lost.iter().map(code).collect::<Vec<_>>().join(", ");
        lines.push(format!("`apply` asks you to confirm that these are lost: {names}.").into());
    }
    if depth == Depth::Verbose
        && reader == ReportAudience::Operator
        && settings::could_show_diff(plan)
    {
        lines.push("`--refresh` shows the lines that change on each host.".into());
    }
    lines
}

/// Summarizes a plan without steps. It says that the cluster matches the file only if all hosts were read and show no
/// drift. Other notes and warnings say what was not compared.
fn what_matches(plan: &Plan, worst_problem: Option<&Finding>) -> String {
    let is_compared =
        plan.sites().is_some_and(|sites| {
            sites.0.iter().all(|site| site.facts().is_ok_and(|facts| facts.running().is_some()))
        }) && plan.findings.iter().all(|finding| !finding.is_any_of(Code::HOST_DRIFT));
    let (file, spare) = (code(&plan.source.file), counted(plan.summary.min_can_lose, "voter"));
    let matches = if is_compared { "matches" } else { "has the members of" };
    match worst_problem.map(|problem| problem.message.as_str()) {
        None => format!("The cluster {matches} {file}, and can lose {spare}."),
        Some(why) => format!("The cluster {matches} {file}, but it is not healthy: {why}."),
    }
}

/// Returns two sentences that give the number of steps, and how many voters may fail while the steps run.
pub(crate) fn outlook(summary: Summary) -> String {
    let tolerance = match summary.min_can_lose {
        ..0 => "For part of the plan, the cluster has no quorum.".to_owned(),
        0 => "For part of the plan, one more failure stops the cluster.".to_owned(),
        voters => format!("At every step, the cluster can lose {}.", counted(voters, "voter")),
    };
    format!("{} {tolerance}", step_count(summary))
}

fn step_count(summary: Summary) -> String {
    let Summary { steps, manual_steps, .. } = summary;
    let by_hand = if manual_steps > 0 { format!(", {manual_steps} manual") } else { String::new() };
    format!("{}{by_hand}.", counted(steps, "step"))
}
