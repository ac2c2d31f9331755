//! Applies the rules of `model/etcd_config/rules.rs` to the settings that the members run with.

use super::SETTING_SOURCES;
use crate::base::finding::Finding;
use crate::model::etcd_config::{
    MemberSettings, SettingEffect, SettingName, SettingProblem, SettingValues,
};
use crate::model::evidence::examination::{Examination, ExaminedMember};
use crate::planner::likely_mistakes::invalid_settings::{ProblemsByMember, warning};

pub(super) fn findings(examination: &Examination) -> Vec<Finding> {
    let (mut on_hosts, mut inferred) = (ProblemsByMember::default(), ProblemsByMember::default());
    for member in &examination.members {
        // `outage/` reports the starts that fail, and `retention.rs` the history that is never compacted.
        let reported = problems(examination, member).into_iter().filter(|problem| {
            !matches!(problem.effect, SettingEffect::Exits | SettingEffect::EndlessRetention)
        });
        let group = if examination.setting_problems.contains_key(&member.id) {
            &mut on_hosts
        } else {
            &mut inferred
        };
        group.add(&member.to_string(), reported);
    }

    let inferred =
        inferred.findings(headline).into_iter().map(|finding| finding.detail(SETTING_SOURCES));
    on_hosts.findings(headline).into_iter().chain(inferred).collect()
}

/// Returns the problems in a member's settings: those found on its host, or else those in the few settings that are
/// visible without the host.
pub(super) fn problems(examination: &Examination, member: &ExaminedMember) -> Vec<SettingProblem> {
    if let Some(problems) = examination.setting_problems.get(&member.id) {
        return problems.clone();
    }

    let tuning = &member.settings;
    let shared = tuning.shared.iter().map(|(name, value)| (name.as_str(), Some(value)));
    let compaction = [
        ("ETCD_AUTO_COMPACTION_MODE", tuning.auto_compaction_mode.as_ref()),
        ("ETCD_AUTO_COMPACTION_RETENTION", tuning.auto_compaction_retention.as_ref()),
    ];
    let values: SettingValues = shared
        .chain(compaction)
        .filter_map(|(name, value)| {
            Some((SettingName::from_variable(name), value?.as_str().to_owned()))
        })
        .collect();
    MemberSettings { values, ..MemberSettings::default() }.problems()
}

/// Builds the finding for a problem: an error if the setting blocks requests, and a warning otherwise.
fn headline(problem: &SettingProblem, members: &str) -> Finding {
    let finding = warning(problem, members);
    if problem.effect == SettingEffect::BlocksRequests { finding.into_error() } else { finding }
}
