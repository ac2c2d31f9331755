//! etcd 3.6 does not start on data that has keys of the v2 API.

use crate::base::finding::Finding;
use crate::evidence::features::crosses;
use crate::evidence::v2::{V2Keys, WITHOUT_V2};
use crate::safety::{Case, NamedEvidence, when};

pub(super) fn none_block_the_upgrade(case: &Case<'_>) -> Option<Finding> {
    let NamedEvidence { live, features, wanted_version, .. } = case.evidence;
    when(features.v2_keys == V2Keys::Present)?;
    let from = live.members.iter().filter_map(|member| member.version).min()?;
    when(crosses(from, case.op.started_version(*wanted_version)?, WITHOUT_V2))?;
    Some(has_v2_keys("a member lists them at `/v2/keys/`"))
}

/// The refusal, also for keys that only a disk shows because the v2 API is switched off.
pub(crate) fn has_v2_keys(evidence: &str) -> Finding {
    Finding::refusal(
        "E0370",
        "the cluster has keys of the v2 API, with which etcd 3.6 does not start",
    )
    .detail(evidence)
    .help("move their clients to v3, and delete them: `ETCDCTL_API=2 etcdctl rm --recursive KEY`")
    .help("that needs `ETCD_ENABLE_V2`: leave it on until the upgrade restarts the members")
}
