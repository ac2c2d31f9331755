//! The plan that only replaces rejected certificates or an expired CA, or adds those of `tls.admin`. Until then,
//! etcdplan may be kept out, so it needs no answer from the cluster.

use crate::base::finding::{Code, Finding};
use crate::model::evidence::hosts::{MemberSites, TlsWrite};
use crate::model::evidence::recording::Recording;
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::model::topology::TopologyFile;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::planner::cluster_identity;
use crate::planner::draft::PlanDraft;
use crate::planner::host_readiness::{preflight, tls_files};

/// Returns `None` unless the `hosts` have a fault that the file's `tls` section can repair.
pub(crate) fn plan(
    file: &TopologyFile,
    recording: &Recording,
    hosts: MemberSites,
    allow_outage: bool,
) -> Option<Plan> {
    file.tls.as_ref()?;
    let mut draft = PlanDraft::new(file, &recording.live);
    draft.begin(PlanPurpose::Renewal);
    let has_expired_ca = tls_files::has_expired_ca(file, &hosts);
    let is_allowed = allow_outage || (file.policy.allow_outage && file.voters().count() < 3);
    draft.limits.allow_outage = has_expired_ca && is_allowed;

    let review = tls_files::review(&draft, &hosts);
    let lacks_rights = matches!(recording.evidence.unread_keys, Some(UnreadKeys::Denied(_)));
    let helps = |write: &TlsWrite| write.repairs() || (lacks_rights && write.adds_admin());
    // A member that the file has dropped may be the only one with the expired CA.
    let is_stuck = review.findings.iter().any(|it| it.is(Code::ExpiredCaNeedsOutage))
        || (review.findings.iter().any(|it| it.is(Code::CannotIssue))
            && tls_files::has_expired_chain(file, &hosts));
    if !has_expired_ca && !is_stuck && !review.writes.iter().any(helps) {
        return None;
    }
    let other_cluster = cluster_identity::check_for_renewal(&mut draft, recording).err();
    draft.add(other_cluster.or_else(|| check_cluster(file, &hosts)));
    draft.add(review.findings);
    let section = preflight::review(&draft, &hosts, None).section(&draft, hosts, Vec::new());
    draft.hosts = Some(section);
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
