//! What the `prepare` hook must provide on each host, what a plan cannot know until its hosts are prepared, and the
//! defaults that a new cluster gets there.

use crate::base::text::Text;
use crate::model::evidence::hosts::HostFacts;
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::start_settings::new_cluster_defaults::{ALLOWED_HOSTNAME, RETENTION};
use crate::plan::start_settings::{SettingsSource, StartSettings};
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

/// Returns a note for each default that a new cluster gets. The settings of a bare host have no diff yet.
pub(super) fn defaults(plan: &Plan) -> Vec<Text> {
    if plan.requires().new_cluster_defaults.is_none() {
        return Vec::new();
    }
    let Some(first) = Job::all(plan).into_iter().find(Job::starts) else { return Vec::new() };
    let facts = plan.sites().and_then(|hosts| first.facts(hosts));
    let model = first.entry.as_ref().zip(plan.sites()).and_then(|(entry, hosts)| {
        SettingsSource::choose(entry, &plan.topology, &plan.base, hosts)
    });
    let settings =
        StartSettings::new(&first, facts.unwrap_or(&HostFacts::default()), model.as_ref());
    let defaults = settings.of_new_cluster.unwrap_or_default();

    let subject = if facts.is_some() { "The cluster" } else { "On bare hosts, the cluster" };
    let effects = [
        (RETENTION, "compacts its history after an hour"),
        (ALLOWED_HOSTNAME, "accepts only members on its peer port"),
    ];
    let notes = effects.into_iter().filter_map(|(name, effect)| {
        Some(format!("{subject} {effect}: `{name}={}`.", defaults.get(name)?).into())
    });
    notes.collect()
}
