//! No member is started with a value of the file on which etcd exits, whatever the driver.

use std::collections::BTreeMap;

use crate::base::finding::Finding;
use crate::config::Mistake;
use crate::evidence::hosts::variables;
use crate::evidence::secret_values;
use crate::plan::Plan;

pub(super) fn refusals(plan: &Plan) -> Vec<Finding> {
    let running = plan.base.members.iter().filter_map(|member| member.version).max();
    let version = plan.topology.cluster.version.or(running);
    let mut members = BTreeMap::<_, Vec<&str>>::new();
    for entry in &plan.topology.members {
        let starts = plan.steps_of(&entry.name).any(|step| step.op().applies_settings());
        let values = variables(entry)
            .into_iter()
            .filter(|(_, value)| starts && value != secret_values::WITHHELD);
        for mistake in values.filter_map(|(key, value)| Mistake::in_value(&key, &value, version)) {
            members.entry(mistake).or_default().push(&entry.name);
        }
    }
    let refusal = |(Mistake { problem, remedy }, names): (_, Vec<_>)| {
        Finding::refusal(
            "E0528",
            format!("{} would not start with the settings of the file", names.join(", ")),
        )
        .detail(problem)
        .help(remedy)
    };
    members.into_iter().map(refusal).collect()
}
