//! Compares the reverts of a plan with the originals that the hosts have saved.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand, HintTask};
use crate::model::cluster::member::MemberId;
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::originals::{HostSettings, WhyLeftAlone};
use crate::plan::Plan;
use crate::plan::start_settings::keeps_originals;

/// Refuses a plan whose reverts contradict what the hosts have. This can happen to a saved plan, or to one made only
/// from the record.
pub(crate) fn check_hosts(plan: &Plan, sites: &MemberSites) -> Option<Finding> {
    if !keeps_originals(&plan.topology) {
        return None;
    }

    let base = plan.settings_base()?;
    let mut differences = Vec::new();
    for step in plan.steps.iter().filter(|step| step.op().applies_settings()) {
        let name = &step.action.member;
        let Some((id, entry)) = plan.settings_owner(step).zip(plan.topology.member(name)) else {
            continue;
        };
        let Some(host) = probed_settings(sites, id) else { continue };

        for key in &base.dropped(id, entry) {
            let planned = base.originals.get(id, key);
            match host.value_to_restore(key, planned, base.given.get(id, key)) {
                _ if key.is_listener() && planned.is_none() => {}
                Ok(original) if key.is_same(Some(original), planned) => {}
                Ok(_) => differences
                    .push(format!("{name}: the host has a different original of `{key}`")),
                Err(WhyLeftAlone::Lost) => {
                    differences.push(format!("{name}: the host has lost the original of `{key}`"));
                }
                Err(_) => differences.push(format!("{name}: `{key}` was changed on the host")),
            }
        }
    }
    if differences.is_empty() {
        return None;
    }

    let message = "this plan reverts settings that differ between the hosts and the record";
    let refusal = Code::StalePlan.refusal(message).details(differences);
    Some(if plan.is_recovery() {
        refusal.help(HintTask::Repeat.say("plan again"))
    } else {
        refusal.help(refresh_hint())
    })
}

pub(crate) fn probed_settings(sites: &MemberSites, id: MemberId) -> Option<HostSettings> {
    sites.facts_of_member(id)?.host_settings()
}

/// Builds the hint to run `apply --refresh`, for when the hosts contradict the recorded originals.
pub(crate) fn refresh_hint() -> Hint {
    Hint::when("to plan from the hosts, and correct the record")
        .run(HintSubcommand::Apply.with([HintFlag::Refresh]))
        .planned()
}
