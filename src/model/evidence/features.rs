//! What a cluster uses of etcd's features, as far as an upgrade depends on it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::base::version::Version;
use crate::model::evidence::v2::{V2Keys, WITHOUT_V2};

/// The first version that panics on a v2 request in its log. 3.5 writes one at each start.
const WITHOUT_V2_REQUESTS: Version = Version::new(3, 7, 0);

/// The first version with the call `AuthStatus`, and with hashed passwords in its log.
pub(crate) const NEW_AUTHENTICATION: Version = Version::new(3, 5, 0);

/// The first releases that, with authentication, give the member list and renew a lease only after a login.
pub(crate) const WITH_GUARDED_CALLS: &[Version] =
    &[Version::new(3, 4, 42), Version::new(3, 5, 28), Version::new(3, 6, 9)];

/// The features in use that affect an upgrade. They are checked only before an upgrade. An absent value is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Features {
    /// Whether authentication is enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authentication: Option<bool>,
    /// Whether the members older than 3.6 report keys of the v2 API.
    #[serde(skip_serializing_if = "json::is_default")]
    pub v2_keys: V2Keys,
}

/// Whether a member's log may hold requests that the new version cannot replay. A start replays the log since the last
/// raft snapshot, and 3.6 also reads that snapshot for keys that were deleted after it. A v2 API that is off today may
/// have been on since that snapshot, so only the versions decide.
pub(crate) fn need_raft_snapshots(from: Version, to: Version) -> bool {
    crosses(from, to, WITHOUT_V2) || crosses(from, to, WITHOUT_V2_REQUESTS)
}

/// Whether an upgrade from `from` to `to` brings in a change that was introduced in the release `first`.
pub(crate) fn crosses(from: Version, to: Version, first: Version) -> bool {
    from < first && first <= to
}

/// Whether an upgrade from `from` to `to` brings in a change that was made in several minor versions. `since` lists the
/// first release of each that has the change, oldest first.
pub(crate) fn arrives(from: Version, to: Version, since: &[Version]) -> bool {
    let has_it = |version: Version| {
        let first = since.iter().rfind(|first| first.without_patch() <= version);
        first.is_some_and(|first| *first <= version)
    };
    !has_it(from) && has_it(to)
}
