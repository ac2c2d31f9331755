//! etcd 3.6 does not start on data that has keys of the v2 API.

use crate::base::finding::Finding;
use crate::evidence::features::crosses;
use crate::evidence::v2::{V2Keys, WITHOUT_V2};
use crate::safety::{Case, NamedEvidence, when};

/// A member lists such keys only while it serves that API. They stay in its data after the API is switched off.
pub(super) fn none_block_the_upgrade(case: &Case<'_>) -> Option<Finding> {
    let NamedEvidence { live, features, disk_with_v2_keys, wanted_version, .. } = case.evidence;
    let evidence = match disk_with_v2_keys {
        Some(name) => format!("they are in the data of {name}"),
        None if features.v2_keys == V2Keys::Present => {
            "a member lists them at `/v2/keys/`".to_owned()
        }
        None => return None,
    };
    let from = live.members.iter().filter_map(|member| member.version).min()?;
    when(crosses(from, case.op.started_version(*wanted_version)?, WITHOUT_V2))?;
    Finding::refusal(
        "E0370",
        "the cluster has keys of the v2 API, with which etcd 3.6 does not start",
    )
    .detail(evidence)
    .help("move their clients to v3, and delete them: `ETCDCTL_API=2 etcdctl rm --recursive KEY`")
    .help("that needs `ETCD_ENABLE_V2`: leave it on until the upgrade restarts the members")
    .into()
}
