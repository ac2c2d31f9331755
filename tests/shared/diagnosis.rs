//! What `doctor --hosts` finds, without a cluster to connect to.

use etcdplan::internal::{
    Evidence, Finding, HostEvidence, HostVerdict, RemedyPlanInput, SettingsBase, TopologyFile,
    needs_action,
};

/// Returns the incidents and certain risks that `doctor --hosts` finds on the hosts.
pub(crate) fn host_problems(hosts: &HostEvidence, file: &TopologyFile) -> Vec<Finding> {
    host_findings(hosts, file, None).into_iter().filter(needs_action).collect()
}

/// Returns all that `doctor --hosts` finds on the hosts, including the notes.
pub(crate) fn host_findings(
    hosts: &HostEvidence,
    file: &TopologyFile,
    recorded: Option<&SettingsBase>,
) -> Vec<Finding> {
    let evidence = &Evidence::default();
    let file = RemedyPlanInput { topology: file, exists: true, evidence, recorded };
    let HostVerdict { incidents, risks, .. } = hosts.verdict(file);
    let mut all: Vec<_> =
        incidents.into_iter().map(|incident| incident.finding).chain(risks).collect();
    hosts.sites().adapt_help(&mut all);
    all
}
