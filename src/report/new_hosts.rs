//! What the `prepare` hook must provide on each host, and what a plan cannot know until its hosts are prepared.

use crate::base::text::Text;
use crate::plan::Plan;
use crate::report::{Row, Section, Sign};

/// Lists what each host that was read still needs from the hook.
pub(super) fn section(plan: &Plan) -> Option<Section> {
    let lines = plan
        .unprepared_hosts()
        .iter()
        .filter(|_| !plan.provisions_new_hosts())
        .flat_map(|host| &host.lacks);
    Section::diff("Hosts to prepare", lines.map(|line| Row::new(Sign::Same, [line.clone()])))
}

/// Returns a note about what is known only after the hook, unless the hosts were read and are ready.
pub(super) fn note(plan: &Plan) -> Option<Text> {
    plan.starts_to_prepare().next()?;
    let is_read = !plan.starts_to_prepare().any(|start| plan.starts_on_unread_host(start));
    if !plan.topology.driver.capabilities().probes_hosts
        || (is_read && plan.unprepared_hosts().is_empty())
    {
        return None;
    }
    let when =
        if plan.provisions_new_hosts() { "once etcd is installed" } else { "after `prepare`" };
    Some(
        format!(
            "Known only {when}: the settings of new members, and whether etcd can start with them."
        )
        .into(),
    )
}
