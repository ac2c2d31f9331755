//! Replaces what `doctor` has inferred about the members' settings with what their hosts show.

use super::outage::HostEvidence;
use crate::model::evidence::examination::{
    AbsentSettings, Examination, ExaminedSettings, ExaminedSettingsSource,
};
use crate::model::evidence::hosts::HostFacts;
use crate::model::topology::Topology;
use crate::planner::host_readiness::start_obstacles::current_problems;

/// Adds the settings of each member whose host was read to the examination, with the problems in them.
pub(crate) fn add_settings_on_hosts(
    examination: &mut Examination,
    hosts: &HostEvidence,
    topology: Option<&Topology>,
) {
    let sites = hosts.sites();
    for member in &mut examination.members {
        let Some(site) = sites.of_member(member.id) else { continue };
        let Ok(facts) = site.facts() else { continue };
        if let Some(settings) = of_process(facts) {
            member.settings = settings;
        }

        let entry = site.entry.as_ref().and_then(|name| topology?.member(name));
        let version = hosts.live.as_ref().and_then(|live| live.member(member.id)?.version);
        if let Some(problems) = current_problems(facts, entry, version) {
            examination.setting_problems.insert(member.id, problems);
        }
    }
}

/// Returns `None` if the host shows nothing about the settings of a process.
fn of_process(facts: &HostFacts) -> Option<ExaminedSettings> {
    if let Some(values) = facts.running() {
        let settings = ExaminedSettings::new(values, AbsentSettings::Default);
        return Some(ExaminedSettings { source: ExaminedSettingsSource::Process, ..settings });
    }
    (facts.process.is_some() && facts.stored.is_some()).then(|| ExaminedSettings {
        source: ExaminedSettingsSource::ChangedConfigFile,
        ..ExaminedSettings::default()
    })
}
