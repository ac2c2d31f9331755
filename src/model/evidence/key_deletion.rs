//! The private keys that a change deletes on a host that a member has left.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::text::listed;
use crate::model::cluster::member::{MemberId, Name};

/// The keys that etcdplan has generated for one member. Each is deleted with its previous copy.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyDeletion {
    pub(crate) member: Name,
    #[serde(rename = "memberID")]
    pub(crate) member_id: MemberId,
    /// The host that the member leaves.
    pub(crate) host: String,
    /// Its unit, manifest or container there, whose settings still name the keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) supervisor: Option<String>,
    /// The paths of the keys on that host.
    pub(crate) paths: BTreeSet<String>,
}

impl KeyDeletion {
    /// Warns that the keys stay on the host after all.
    pub(crate) fn not_done(&self, why: &str) -> Finding {
        let Self { member, host, paths, .. } = self;
        let paths = listed(paths.iter().map(|path| format!("`{path}`")));
        Code::KeysNotDeleted
            .warning(format!(
                "the private keys of {member} stay on `{host}`, and still open the cluster"
            ))
            .detail(why)
            .help(format!("delete {paths} there, and any `.NAME.previous` beside them"))
    }
}
