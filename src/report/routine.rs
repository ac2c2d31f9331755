//! Selects the findings of a plan that people see. A warning should call for a decision, so routine ones are left out.
//! JSON has all of them.

use crate::base::finding::{Finding, code};
use crate::base::text::Text;
use crate::plan::document::PlanDocument;
use crate::plan::preflight::installers::is_about_departing_api_server;
use crate::report::Depth;

/// Returns the findings that the summary, the steps and the diff do not already cover, without duplicates.
pub(super) fn findings(plan: &PlanDocument) -> Vec<Finding> {
    let mut shown = Vec::<Finding>::new();
    for finding in plan.findings.iter().filter(|finding| !is_routine(finding, plan)) {
        let mut finding = finding.clone();
        let causes = plan.findings.iter().filter(|warning| is_refused_by(warning, &finding));
        finding.at.extend(causes.flat_map(|warning| warning.at.clone()).collect::<Vec<_>>());

        let has_same_fix = |other: &&Finding| {
            other.code == code::KNOWN_BUG
                && other.code == finding.code
                && other.help == finding.help
        };
        if let bugs @ [_, _, ..] =
            &plan.findings.iter().filter(has_same_fix).collect::<Vec<_>>()[..]
        {
            let merged =
                Finding::warning(code::KNOWN_BUG, "this plan can trigger known bugs in etcd");
            finding = merged.with_causes(bugs.iter().copied().cloned());
        }

        shown.extend((!shown.contains(&finding)).then_some(finding));
    }
    shown
}

/// Returns the notes that replace routine warnings. With `-v`, every routine finding is shown in full.
pub(super) fn notes(plan: &PlanDocument, depth: Depth) -> impl Iterator<Item = Text> {
    let routine = plan.findings.iter().filter(|it| plan.applyable && is_routine(it, plan));
    routine.filter_map(move |Finding { code, message, details, .. }| {
        let all: Vec<_> = [message].into_iter().chain(details).map(Text::as_str).collect();
        let note = match depth {
            Depth::Verbose => format!("Note: {}  [{code}]", all.join("; ")),
            Depth::Normal if code == code::API_SERVER_PAUSES => {
                format!("In Kubernetes, {}.", message.as_str())
            }
            Depth::Normal => return None,
        };
        Some(note.into())
    })
}

pub(super) fn is_degraded(plan: &PlanDocument) -> bool {
    let standing = plan.base.standing();
    standing.healthy < standing.voters
}

fn is_routine(finding: &Finding, plan: &PlanDocument) -> bool {
    match &*finding.code {
        code::NO_SPARE_VOTER => !is_degraded(plan),
        code::FORCED_SNAPSHOTS | code::API_SERVER_PAUSES => true,
        code::UNDONE_BY_KUBEADM => is_about_departing_api_server(finding, plan),
        _ => plan.findings.iter().any(|refusal| is_refused_by(finding, refusal)),
    }
}

/// Whether `refusal` repeats this warning about an invalid value. The warning only adds the location in the file.
fn is_refused_by(warning: &Finding, refusal: &Finding) -> bool {
    (&*warning.code, &*refusal.code) == (code::INVALID_VALUE, code::INVALID_SETTINGS)
        && refusal.details.contains(&warning.message)
}
