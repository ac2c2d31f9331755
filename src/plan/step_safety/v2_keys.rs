//! etcd 3.6 does not start on data that has keys of the v2 API.

use crate::base::finding::{Code, Finding};
use crate::model::evidence::features::crosses;
use crate::model::evidence::v2::{V2Keys, WITHOUT_V2};
use crate::plan::step_safety::{NamedEvidence, RuleContext, when};

/// Refuses an upgrade to 3.6 while the cluster has v2 keys. A member lists such keys only while it serves the v2 API,
/// but they stay in its data after the API is switched off.
pub(super) fn none_block_the_upgrade(case: &RuleContext<'_>) -> Option<Finding> {
    let NamedEvidence { live, features, disk_with_v2_keys, wanted_version, .. } = case.evidence;
    let evidence = match disk_with_v2_keys {
        Some(name) => format!("the v2 keys are in the data of {name}"),
        None if features.v2_keys == V2Keys::Present => {
            "a member lists the v2 keys at `/v2/keys/`".to_owned()
        }
        None => return None,
    };

    let from = live.members.iter().filter_map(|member| member.version).min()?;
    when(crosses(from, case.op.started_version(*wanted_version)?, WITHOUT_V2))?;

    Code::V2KeysBlockUpgrade.refusal("the cluster has v2 API keys, which prevent etcd 3.6 from starting",
    )
    .detail(evidence)
    .help("move the v2 clients to v3, then delete the v2 keys: `ETCDCTL_API=2 etcdctl rm --recursive KEY`")
    .help("deleting the keys needs `ETCD_ENABLE_V2`")
    .into()
}
