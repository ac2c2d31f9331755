//! The warning for a v1 file whose settings no plan compares, so that an edit of them gives "No changes."

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::topology::Topology;
use crate::topology::findings::TopologyFindings;

/// Why a file's settings are not compared.
#[derive(Clone, Copy)]
pub(super) enum WhyUncompared {
    /// That is the default of `etcdplan/v1`.
    ByDefault,
    /// The file has `syncSettings: false`, which `etcdplan/v2` does not accept.
    TurnedOff,
}

/// Returns a warning that points at the one line to change, or `None` if the file has no settings.
pub(super) fn warning(
    topology: &Topology,
    why: WhyUncompared,
    findings: &TopologyFindings,
) -> Option<Finding> {
    let (mut variables, mut listeners) = (BTreeSet::new(), BTreeSet::new());
    for member in &topology.members {
        variables.extend(member.host.env.keys().map(String::as_str));
        listeners.extend(member.own_listeners().map(|(variable, _)| variable));
    }

    let mut details = Vec::new();
    for (what, names) in [("`host.env`", variables), ("listen URLs", listeners)] {
        let names: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
        if !names.is_empty() {
            details.push(format!("{what}: {}", names.join(", ")));
        }
    }
    if details.is_empty() {
        return None;
    }

    let (at, line) = match why {
        WhyUncompared::ByDefault => ("/apiVersion", "apiVersion: etcdplan/v2"),
        WhyUncompared::TurnedOff => ("/policy/syncSettings", "syncSettings: true"),
    };
    let mut warning = Code::SettingsNeverCompared
        .warning("plans do not compare these settings, so they miss any edit of them")
        .details(details)
        .help(format!("to compare them, change this line to `{line}`"));
    warning.at.extend(findings.location(at));
    Some(warning)
}
