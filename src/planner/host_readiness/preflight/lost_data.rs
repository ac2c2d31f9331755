//! Corrects the advice for members that are down, once their hosts show that the data is gone.

use crate::base::help::{Hint, HintCommand, HintFlag};
use crate::model::evidence::hosts::{DataState, MemberSites};
use crate::plan::Plan;
use crate::planner::host_readiness::start_obstacles::ways_to_find_data;

/// Replaces each hint to start a member that has no data with the hints to look for that data.
pub(crate) fn withdraw_starts(plan: &mut Plan, sites: &MemberSites) {
    for site in &sites.0 {
        let (Some(name), Ok(facts)) = (&site.entry, site.facts()) else { continue };
        let member = site.member_id.and_then(|id| plan.base.member(id));
        let is_down = member.is_some_and(|it| it.name.is_some() && !it.health.may_run());
        // A start without the data leaves a few files in its place.
        let lacks_log = matches!(facts.data.state, DataState::WithoutLog | DataState::EmptyLog);
        if !is_down || !(lacks_log || facts.has_no_data(plan.topology.driver.kind)) {
            continue;
        }

        let start = HintCommand::from(HintFlag::restart(name));
        let is_start = |help: &Hint| help.command() == Some(&start);
        for finding in &mut plan.findings {
            if let Some(index) = finding.help.iter().position(is_start) {
                finding.help.splice(index..=index, ways_to_find_data(&site.host, facts));
            }
        }
    }
}
