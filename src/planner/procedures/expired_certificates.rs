//! The plan that only renews expired certificates. They keep every client out, so it needs no answer from the cluster.

use crate::base::finding::{Code, Finding};
use crate::evidence::hosts::{HostSection, MemberSites};
use crate::evidence::recording::Recording;
use crate::host_checks::tls_files::{self, TlsReview};
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::planner::draft::PlanDraft;
use crate::topology::TopologyFile;

/// Returns `None` unless the `hosts` have an expired certificate that the file's `tls` section covers.
pub(crate) fn plan(file: &TopologyFile, recording: &Recording, hosts: MemberSites) -> Option<Plan> {
    let mut draft = PlanDraft::new(file, &recording.live);
    draft.begin(PlanPurpose::Renewal);
    let TlsReview { writes, findings, .. } = tls_files::review(&draft, &hosts);
    writes.iter().find(|write| write.replaces_expired())?;

    draft.add(check_cluster(file, &hosts));
    draft.add(findings);
    draft.hosts = Some(HostSection { sites: hosts, tls: writes, ..HostSection::default() });
    Some(draft.seal())
}

/// Refuses hosts whose data is not of the cluster that the file pins.
fn check_cluster(file: &TopologyFile, hosts: &MemberSites) -> Option<Finding> {
    let pinned = file.cluster.id?;
    let mut clusters =
        hosts.0.iter().filter_map(|site| Some((&site.host, site.data()?.owner?.cluster)));
    let (host, found) = clusters.find(|(_, found)| *found != pinned)?;
    Code::ClusterIdMismatch
        .refusal("this is not the cluster in the file")
        .detail(format!("in the file: {pinned}"))
        .detail(format!("on `{host}`: {found}"))
        .help("correct `cluster.id`, or the members' addresses")
        .into()
}
