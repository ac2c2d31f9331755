//! Refuses a plan that introduces a misspelled setting. etcd would ignore it, and the run would report success.

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{SettingName, intended_setting};
use crate::model::evidence::hosts::{HostFacts, variables};
use crate::model::evidence::recording::Evidence;
use crate::plan::Plan;

/// Returns a refusal for each near miss of one of etcd's settings that a start gives to a member for the first time.
pub(crate) fn refusals(plan: &Plan, evidence: &Evidence) -> Vec<Finding> {
    // A later etcd may have the name.
    let running = plan.base.members.iter().filter_map(|member| member.version).max();
    if plan.topology.cluster.version.or(running).is_some_and(Version::is_unknown) {
        return Vec::new();
    }

    let (mut intended, mut misspelled) = (BTreeMap::new(), BTreeMap::new());
    for step in plan.steps.iter().filter(|step| step.op().applies_settings()) {
        let Some(entry) = plan.topology.member(&step.action.member) else { continue };
        for (key, value) in variables(entry) {
            if !value.is_empty()
                && let Some(meant) =
                    intended.entry(key.clone()).or_insert_with(|| intended_setting(&key))
                && is_new(&key, step.member_id, plan, evidence)
            {
                misspelled.insert(key, meant.clone());
            }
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

/// Whether a variable is new to the `started` member. One that only some members have is not spread to the others.
fn is_new(key: &SettingName, started: Option<MemberId>, plan: &Plan, evidence: &Evidence) -> bool {
    if started.is_some_and(|id| has_variable(id, key, evidence) == Some(true)) {
        return false;
    }

    let lacks_it = |member: &LiveMember| {
        let entry = plan.topology.member(&plan.name(member));
        entry.is_some_and(|entry| entry.host.env.contains_key(key.as_str()))
            && has_variable(member.id, key, evidence) == Some(false)
    };
    plan.base.members.iter().any(lacks_it)
        || (can_tell_what_is_new(plan, evidence) && !is_applied(key, evidence))
}

/// Whether a member has this variable. Returns `None` if neither the record nor its host tells.
fn has_variable(id: MemberId, key: &SettingName, evidence: &Evidence) -> Option<bool> {
    let record = &evidence.settings;
    let recorded = record.0.contains_key(&id).then(|| record.may_be_set(id, key));
    let local = evidence.local_settings.get(&id).map(|host| &host.current);
    let local = local.filter(|values| !values.is_empty()).map(|values| values.contains_key(key));

    // An outage has only the hosts whose disks were read.
    let remains = &evidence.remains;
    let mut disks = remains.survey.disks.iter();
    let own_disk = disks.find(|(_, disk)| disk.as_ref().is_some_and(|disk| disk.member == id));
    let stored = own_disk.and_then(|(name, _)| remains.hosts.settings.get(name));
    let stored = stored.map(|host| host.current.contains_key(key));

    // A reinstalled host says nothing about the member.
    let facts = evidence.hosts.as_ref().and_then(|hosts| hosts.facts_of_member(id));
    let facts = facts.filter(|facts| facts.data.owner.is_some_and(|owner| owner.member == id));
    let probed = facts.and_then(HostFacts::settings_in_use).map(|values| values.contains_key(key));
    [recorded, local, stored, probed].into_iter().flatten().max()
}

/// Whether the plan may be refused for a name that no evidence shows. A repair may not if there is no evidence at all.
fn can_tell_what_is_new(plan: &Plan, evidence: &Evidence) -> bool {
    let has_evidence = !evidence.settings.0.is_empty() || evidence.hosts.is_some();
    !plan.is_recovery() && (has_evidence || !plan.repairs_a_member())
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::evidence::recording::Recording;
    use crate::model::topology::{Topology, TopologyFile};
    use crate::planner::make::make;
    use crate::planner::request::{PlanRequest, PlanTask};
    use crate::shared::notation::Notation as _;

    const TYPO: SettingName = SettingName::named("ETCD_SNAPSHOT_CONT");

    fn is_refused(recording: &Recording, task: PlanTask) -> bool {
        let mut topology: Topology = "m1 m2 m3".notation();
        for entry in &mut topology.members {
            entry.host.env.insert(TYPO.to_string(), "5".to_owned());
        }
        let request = PlanRequest { task, ..PlanRequest::default() };
        let plan = make(&TopologyFile::from(topology), recording, &request);
        plan.findings.iter().any(|finding| finding.is(Code::MisspelledSetting))
    }

    #[test]
    fn a_name_that_some_members_have_is_not_spread() {
        let mut recording = Recording { live: "voters=(m1* m2 m3)".notation(), ..<_>::default() };
        for (id, key) in [(1, SettingName::named("GOGC")), (2, TYPO), (3, TYPO)] {
            recording.evidence.settings.insert(MemberId(id), &key, Some("4"));
        }
        assert!(is_refused(&recording, PlanTask::default()));

        recording.evidence.settings.insert(MemberId(1), &TYPO, Some("4"));
        assert!(!is_refused(&recording, PlanTask::default()));
    }

    #[test]
    fn an_outage_is_prolonged_only_for_a_name_that_a_host_lacks() {
        for (on_hosts, expected) in
            [(None, false), (Some(TYPO), false), (Some(SettingName::named("GOGC")), true)]
        {
            let mut recording = Recording::default();
            let remains = &mut recording.evidence.remains;
            remains.survey = "voters=(m1-@10 m2-@10 m3-@10)".notation();
            for name in ["m1", "m2", "m3"] {
                if let Some(key) = on_hosts.clone() {
                    let host = remains.hosts.settings.entry(name.into()).or_default();
                    host.current.insert(key, "5".to_owned());
                }
            }
            assert_eq!(is_refused(&recording, PlanTask::Recover { in_place: false }), expected);
        }
    }
}
