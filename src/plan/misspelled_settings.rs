//! Refuses a plan that introduces a misspelled setting. etcd would ignore it, and the run would report success.

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding};
use crate::config::{SettingName, intended_setting};
use crate::evidence::hosts::variables;
use crate::evidence::recording::Evidence;
use crate::plan::document::PlanDocument;

/// Returns a refusal for each new name that a start writes, and that is a near miss of one of etcd's settings.
pub(super) fn refusals(plan: &PlanDocument, evidence: &Evidence) -> Vec<Finding> {
    if !can_tell_what_is_new(plan, evidence) {
        return Vec::new();
    }

    let starts = plan.steps.iter().filter(|step| step.op().applies_settings());
    let entries = starts.filter_map(|step| plan.topology.member(&step.action.member));
    let mut misspelled = BTreeMap::new();
    for (key, value) in entries.flat_map(variables) {
        if !value.is_empty()
            && let Some(meant) = intended_setting(&key)
            && !is_applied(&key, evidence)
        {
            misspelled.insert(key, meant);
        }
    }

    let refusals = misspelled.into_iter().map(|(key, meant)| {
        Code::MisspelledSetting
            .refusal(format!("etcd would ignore the new setting `{key}`"))
            .help(format!("did you mean `{meant}`?"))
            .help("or delete it from `host.env`; if a wrapper reads it, set it on the hosts")
    });
    refusals.collect()
}

/// Whether the plan may be refused for a name that no evidence shows. A repair may not if there is no evidence at all,
/// and a later etcd may have the name.
fn can_tell_what_is_new(plan: &PlanDocument, evidence: &Evidence) -> bool {
    let running = plan.base.members.iter().filter_map(|member| member.version).max();
    let is_later_etcd = plan.topology.cluster.version.or(running).is_some_and(|it| it.is_unknown());
    let has_evidence = !evidence.settings.0.is_empty() || evidence.hosts.is_some();
    !is_later_etcd && !plan.is_recovery() && (has_evidence || !plan.repairs_a_member())
}

/// Whether any member has this variable, according to the cluster's record or to its host.
fn is_applied(key: &SettingName, evidence: &Evidence) -> bool {
    let record = &evidence.settings;
    let sites = evidence.hosts.iter().flat_map(|hosts| &hosts.0);
    let mut probed = sites.filter_map(|site| site.facts().ok()?.settings_in_use());

    record.0.keys().any(|id| record.may_be_set(*id, key))
        || evidence.local_settings.values().any(|local| local.current.contains_key(key))
        || probed.any(|values| values.contains_key(key))
}
