//! What the `prepare` hook must provide on each host, and what the plan cannot know until it has run.

use crate::base::text::Text;
use crate::plan::Plan;
use crate::report::{Row, Section, Sign};

/// Lists what each host that was read still lacks.
pub(super) fn section(plan: &Plan) -> Option<Section> {
    let lines = plan.unprepared_hosts().iter().flat_map(|host| &host.lacks);
    Section::diff("Hosts to prepare", lines.map(|line| Row::new(Sign::Same, [line.clone()])))
}

/// Returns a note about what is known only after the hook, unless the hosts were read and are ready.
pub(super) fn note(plan: &Plan) -> Option<Text> {
    plan.starts_to_prepare().next()?;
    let is_read = plan.sites().is_some();
    if !plan.topology.driver.capabilities().probes_hosts
        || (is_read && plan.unprepared_hosts().is_empty())
    {
        return None;
    }
    Some("Known only after `prepare`: the settings of new members, and whether etcd can start with them.".into())
}
