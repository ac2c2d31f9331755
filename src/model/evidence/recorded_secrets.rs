//! How the cluster's record stands in for secrets, and compares them with the topology file.
//!
//! A secret is recorded as `(withheld:DIGEST)`. Releases before 0.8 recorded only `(withheld)`, and the value itself
//! if they did not take it for a secret. Such a value is redacted when the record is read.

use serde::{Deserialize, Deserializer};

use crate::model::etcd_config::SettingName;
use crate::model::evidence::secret_values::WITHHELD;
use crate::model::topology::MemberSpec;

const DIGEST_PREFIX: &str = "(withheld:";

/// What the record shows about a secret of the topology file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordedSecret {
    Same,
    Different,
    /// The record has no digest.
    Unknown,
}

/// Recorded settings in which an earlier release may have left secrets.
pub(crate) trait Redact {
    /// Returns the settings with a placeholder for each secret value.
    #[must_use]
    fn redacted(self) -> Self;
}

/// Deserializes recorded settings, and redacts them.
pub(crate) fn read_redacted<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Redact,
{
    T::deserialize(deserializer).map(T::redacted)
}

/// Returns what to record for a secret of an entry.
pub(crate) fn to_record(entry: &MemberSpec, key: &SettingName) -> String {
    match entry.host.secret_digests.get(key.as_str()) {
        Some(digest) => format!("{DIGEST_PREFIX}{digest})"),
        None => WITHHELD.to_owned(),
    }
}

/// Returns a recorded value as plans show it: a secret's digest becomes [`WITHHELD`].
pub(crate) fn without_digest(recorded: &str) -> &str {
    if recorded.starts_with(DIGEST_PREFIX) { WITHHELD } else { recorded }
}

/// Compares a secret of an entry with the placeholder that is `recorded` for it.
pub(crate) fn compare(entry: &MemberSpec, key: &SettingName, recorded: &str) -> RecordedSecret {
    // A host's original has no digest, and neither has a secret in a plan of an earlier release.
    let Some(wanted) = entry.host.secret_digests.get(key.as_str()) else {
        return RecordedSecret::Same;
    };

    let digest = recorded.strip_circumfix(DIGEST_PREFIX, ')');
    match digest {
        Some(digest) if digest == wanted.to_string() => RecordedSecret::Same,
        Some(_) => RecordedSecret::Different,
        None => RecordedSecret::Unknown,
    }
}
