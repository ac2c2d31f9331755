//! Gathers what it takes to compare the file with the cluster after a run.

use crate::base::finding::{Code, Finding};
use crate::gather::{TopologyWithHosts, host_facts, local_settings};
use crate::live::backend::records::{installs, last_apply};
use crate::live::backend::{Etcd, HostOperations};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{MemberSites, ProbeScope};
use crate::model::evidence::installs::InstallRecords;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::plan::Plan;
use crate::planner::left_undone::find;
use crate::planner::request::PlanRequest;

/// Returns the error that names what `plan` has left undone, if anything. `live` is the cluster after its last step.
///
/// The hosts are read again only if the record, or what the plan saw of them, leaves a doubt.
pub(crate) async fn left_undone(
    file: TopologyWithHosts<'_, impl HostOperations>,
    request: &PlanRequest,
    plan: &Plan,
    live: Observation,
    cluster: &impl Etcd,
) -> Option<Finding> {
    let record = last_apply::read(cluster, &live).await;
    let reads_hosts =
        request.reads_hosts(file.topology) && file.topology.driver.capabilities().probes_hosts;
    let installs = if plan.installs_releases() && plan.topology.cluster.version.is_some() {
        installs::read(cluster, &live).await.unwrap_or_default().unproven(&live)
    } else {
        InstallRecords::default()
    };
    let evidence = Evidence {
        installs,
        settings: record.settings.given,
        originals: record.settings.originals,
        unread_keys: record.unread,
        local_settings: local_settings(&file, &live),
        hosts: reads_hosts.then(|| unchanged_hosts(plan)),
        ..Evidence::default()
    };

    let mut now = Recording { live, evidence };
    let left = find(file.topology, &now, request);
    if !reads_hosts || (left.is_none() && has_seen_all_hosts(plan)) {
        return left;
    }

    // Only a handshake shows that a renewal is due on a host that cannot be read.
    if file.topology.tls.is_some() {
        now.evidence.certificates = cluster.fresh_certificates(&now.live, file.topology).await;
    }
    now.evidence.hosts = host_facts(file.hosts, &now, &ProbeScope::Changes([].into())).await;
    find(file.topology, &now, request)
}

/// Whether the plan's facts still hold for the hosts that the run has left alone. A start in an outage has compared no
/// host, and the `prepare` hook may edit any host. A
/// start may keep a setting or a TLS file that the plan has warned of.
fn has_seen_all_hosts(plan: &Plan) -> bool {
    let doubts = [Code::SettingsDifferFromFile, Code::RenewalLeftOut];
    !plan.is_recovery()
        && !plan.findings.iter().any(|finding| finding.is_any_of(&doubts))
        && (plan.requires().prepare.is_empty() || plan.provisions_new_hosts())
}

/// Returns what the plan saw on the hosts whose members it does not start. The run has verified each start.
fn unchanged_hosts(plan: &Plan) -> MemberSites {
    let mut sites = plan.sites().cloned().unwrap_or_default();
    sites.0.retain(|site| {
        site.entry.iter().all(|name| plan.steps_of(name).all(|it| !it.op().applies_settings()))
    });
    sites
}
