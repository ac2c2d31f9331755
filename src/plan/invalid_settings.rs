//! No member is started with a value of the file on which etcd exits, whatever the driver.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Finding, code};
use crate::config::{Conflict, Key, Mistake};
use crate::evidence::hosts::variables;
use crate::evidence::secret_values;
use crate::plan::document::Document;
use crate::topology::Topology;

/// A conflict that a setting on the host may resolve is only a warning if the driver cannot see that setting, and no
/// member that serves is stopped for a new value.
pub(super) fn refusals(plan: &Document) -> Vec<Finding> {
    let running = plan.base.members.iter().filter_map(|member| member.version).max();
    let version = plan.topology.cluster.version.or(running);
    let driver = plan.topology.driver.capabilities();
    let mut members = BTreeMap::<_, Vec<&str>>::new();
    for entry in &plan.topology.members {
        let starts = plan.steps_of(&entry.name).any(|step| step.op().applies_settings());
        let mut values = variables(entry);
        values.retain(|_, value| starts && value != secret_values::WITHHELD);
        for mistake in
            values.iter().filter_map(|(key, value)| Mistake::in_value(key, value, version))
        {
            members.entry((mistake, None)).or_default().push(&entry.name);
        }
        let is_at_stake = !plan.is_recovery()
            && plan.steps_of(&entry.name).any(|step| {
                let live = step.member_id.and_then(|id| plan.base.member(id));
                step.op().applies_settings()
                    && live.is_some_and(|live| live.health.may_run())
                    && (plan.settings_base().is_none() || !plan.changed_settings(step).is_empty())
            });
        values.insert(Key::ADVERTISE_CLIENT_URLS, entry.client_urls.to_string());
        for Conflict { mut mistake, assumed } in Conflict::all(&values, version) {
            // A local process has no other settings than the file's, and the checks of a probed host see all of them.
            let mut unseen = assumed.filter(|_| !driver.runs_locally);
            if is_at_stake
                && !driver.probes_hosts
                && let Some(name) = unseen.take()
            {
                mistake.problem = format!(
                    "{}; if the host sets `{name}`, repeat it in `host.env`",
                    mistake.problem
                );
            }
            if unseen.is_none() || !driver.probes_hosts {
                members.entry((mistake, unseen)).or_default().push(&entry.name);
            }
        }
    }
    let finding = |((Mistake { problem, remedy }, unseen), names): ((_, Option<&str>), Vec<_>)| {
        let names = names.join(", ");
        let finding = match unseen {
            None => Finding::refusal(
                code::INVALID_SETTINGS,
                format!("{names} would not start with the settings of the file"),
            ),
            Some(unseen) => Finding::warning(
                "W0590",
                format!("{names} will not start unless the host itself sets `{unseen}`"),
            ),
        };
        finding.detail(problem).help(remedy)
    };
    members.into_iter().map(finding).collect()
}

/// Warns of the settings in a file that contradict each other, whatever the hosts add to them.
pub(crate) fn conflicts_in(topology: &Topology) -> Vec<Finding> {
    let runs_locally = topology.driver.capabilities().runs_locally;
    let conflicts = topology.members.iter().flat_map(|entry| {
        let mut values = variables(entry);
        values.retain(|_, value| value != secret_values::WITHHELD);
        values.insert(Key::ADVERTISE_CLIENT_URLS, entry.client_urls.to_string());
        Conflict::all(&values, topology.cluster.version)
    });
    let certain = conflicts.filter(|it| it.assumed.is_none() || runs_locally).map(|it| it.mistake);
    let warning = |it: Mistake| Finding::warning(code::INVALID_VALUE, it.problem).help(it.remedy);
    certain.collect::<BTreeSet<_>>().into_iter().map(warning).collect()
}
