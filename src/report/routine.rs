//! Selects the findings of a plan that people see. A warning should call for a decision, so routine ones are left out.
//! JSON has all of them.

use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::plan::Plan;
use crate::planner::host_readiness::preflight::installers::is_about_departing_api_server;
use crate::report::Depth;

/// Returns the findings that the summary, the steps and the diff do not already cover, without duplicates.
pub(super) fn findings(plan: &Plan) -> Vec<Finding> {
    let mut shown = Vec::<Finding>::new();
    // The note below the summary names the deferred checks.
    let is_covered = |finding: &&Finding| is_routine(finding, plan) || finding.deferred.is_some();
    for finding in plan.findings.iter().filter(|finding| !is_covered(finding)) {
        let mut finding = finding.clone();
        let causes = plan.findings.iter().filter(|warning| is_refused_by(warning, &finding));
        finding.at.extend(causes.flat_map(|warning| warning.at.clone()).collect::<Vec<_>>());

        let has_same_fix = |other: &&Finding| {
            other.is(Code::KnownEtcdBug) && other.code == finding.code && other.help == finding.help
        };
        if let bugs @ [_, _, ..] =
            &plan.findings.iter().filter(has_same_fix).collect::<Vec<_>>()[..]
        {
            let merged = Code::KnownEtcdBug.warning("this plan can trigger known bugs in etcd");
            finding = merged.with_causes(bugs.iter().copied().cloned());
        }

        shown.extend((!shown.contains(&finding)).then_some(finding));
    }
    shown
}

/// Returns the notes that replace the routine warnings of an applyable plan. With `-v`, each warning gets a note with
/// its message and details.
pub(super) fn notes(plan: &Plan, depth: Depth) -> impl Iterator<Item = Text> {
    let routine = plan.findings.iter().filter(|it| plan.applyable && is_routine(it, plan));
    routine.filter_map(move |Finding { code, message, details, .. }| {
        let all: Vec<_> = [message].into_iter().chain(details).map(Text::as_str).collect();
        let note = match depth {
            Depth::Verbose => format!("Note: {}  [{code}]", all.join("; ")),
            Depth::Normal if code == Code::ApiServerPauses.as_str() => {
                format!("In Kubernetes, {}.", message.as_str())
            }
            Depth::Normal => return None,
        };
        Some(note.into())
    })
}

pub(super) fn is_degraded(plan: &Plan) -> bool {
    let standing = plan.base.standing();
    standing.healthy < standing.voters
}

fn is_routine(finding: &Finding, plan: &Plan) -> bool {
    if finding.is(Code::NoSpareVoter) {
        return !is_degraded(plan);
    }
    if finding.is(Code::KubeadmMayUndoChange) {
        return is_about_departing_api_server(finding, plan);
    }
    finding.is_any_of(&[Code::ForcesRaftSnapshots, Code::ApiServerPauses])
        || plan.findings.iter().any(|refusal| is_refused_by(finding, refusal))
}

/// Whether `refusal` repeats this warning about an invalid value. The warning only adds the location in the file.
fn is_refused_by(warning: &Finding, refusal: &Finding) -> bool {
    warning.is(Code::InvalidSettingValue)
        && refusal.is(Code::SettingsPreventStart)
        && refusal.details.contains(&warning.message)
}
