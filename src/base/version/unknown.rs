//! The newest etcd that this release knows, and the warning about any later one.

use crate::base::finding::{Code, Finding};
use crate::base::text::listed;
use crate::base::version::Version;

/// The newest minor version of etcd that this release was tested with. Raising it fails the test below, which names
/// what to review.
pub(crate) const NEWEST_KNOWN: Version = Version::new(3, 7, 0);

/// An etcd version, and where it was seen.
#[derive(Clone, Debug)]
pub(crate) struct SeenVersion {
    pub version: Version,
    /// A noun phrase, such as `m1` or `the data of m1`.
    pub place: String,
}

impl Version {
    /// Whether this is a later minor version than any that this release knows.
    pub(crate) const fn is_unknown(self) -> bool {
        NEWEST_KNOWN.is_minor_before(self)
    }

    pub(crate) fn seen_in(self, place: impl Into<String>) -> SeenVersion {
        SeenVersion { version: self, place: place.into() }
    }

    /// Says that this release does not know this version. The patch version is left out, so that one problem has one
    /// message.
    pub(crate) fn describe_as_unknown(self) -> String {
        format!("this release of etcdplan does not know etcd {}.{}", self.major, self.minor)
    }
}

/// Returns the hint for an unknown version.
pub(crate) fn use_newer_release() -> String {
    let Version { major, minor, .. } = NEWEST_KNOWN;
    format!("use a newer etcdplan: this one knows etcd up to {major}.{minor}")
}

/// Warns of the newest version that was seen, if it is unknown.
pub(crate) fn warning(seen: impl IntoIterator<Item = SeenVersion>) -> Option<Finding> {
    let unknown: Vec<_> = seen.into_iter().filter(|it| it.version.is_unknown()).collect();
    let newest = unknown.iter().map(|it| it.version).max()?;
    let places = unknown.iter().filter(|it| !it.version.is_minor_before(newest));
    let finding = Code::UnknownEtcdVersion
        .warning(newest.describe_as_unknown())
        .detail(format!("that is the version of {}", listed(places.map(|it| &it.place))))
        .detail("checks of its settings, bugs and data may be missing or wrong")
        .help(use_newer_release());
    Some(finding)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// What depends on etcd's version, as `(minor version it was last reviewed for, file, what to review)`.
    const REVIEWS: &[(u16, &str, &str)] = &[
        (7, "src/model/etcd_config/flag_types.rs", "the flags and their types"),
        (
            7,
            "src/model/etcd_config/removed_flags.rs",
            "added and removed flags, values and feature gates",
        ),
        (7, "src/model/etcd_config/rules.rs", "the settings that etcd rejects together"),
        (
            7,
            "src/model/etcd_config/rules/features.rs",
            "the stage and default of each feature gate",
        ),
        (7, "src/model/etcd_config/rules/unsupported.rs", "the keys of the configuration file"),
        (7, "src/plan/step_safety/known_bugs.rs", "the known bugs"),
        (7, "src/plan/step_safety/client_changes.rs", "the changes that break clients"),
        (7, "src/plan/step_safety/versions.rs", "the supported upgrades and downgrades"),
        (7, "src/planner/likely_mistakes/upgrade.rs", "what an upgrade requires"),
        (7, "src/model/evidence/features.rs", "the features that an upgrade removes"),
        (7, "src/model/evidence/hosts/restore_tools.rs", "the programs that restore a backup"),
        (7, "src/live/etcd/metrics.rs", "the names of metrics"),
        (7, "src/model/evidence/etcd_log.rs", "the format of the log"),
        (7, "src/diagnosis/outage/log_patterns.rs", "the messages of a failed start"),
        (7, "src/live/drivers/trial_start.rs", "when etcd validates its settings"),
        (7, "src/live/storage.rs", "the files of a data directory: 3.8 writes no `.snap` files"),
        (7, "src/live/storage/field_numbers.rs", "the records of the WAL and the database"),
        (
            7,
            "src/live/drivers/shell/common/member_data.sh",
            "how scripts recognize data and snapshots",
        ),
        (7, "examples/monitoring/alerts.yaml", "the metrics in the alerts"),
        (7, "docs/tasks/upgrades.md", "the requirements of each version"),
        (7, "docs/tasks/install.md", "the supported versions"),
        (7, "README.md", "the supported versions"),
    ];

    #[test]
    fn every_table_was_reviewed_for_the_newest_known_version() {
        let mut outdated = Vec::new();
        for (minor, file, what) in REVIEWS {
            assert!(Path::new(env!("CARGO_MANIFEST_DIR")).join(file).exists(), "{file} is gone");
            if Version::new(3, *minor, 0) < NEWEST_KNOWN {
                outdated.push(format!("{file}: {what}"));
            }
        }
        assert!(outdated.is_empty(), "review for etcd {NEWEST_KNOWN}:\n{}", outdated.join("\n"));
    }

    #[test]
    fn only_a_later_minor_version_is_unknown() {
        let Version { major, minor, .. } = NEWEST_KNOWN;
        assert!(!Version::new(major, minor, 99).is_unknown());
        assert!(Version::new(major, minor + 1, 0).is_unknown());
        assert!(Version::new(major + 1, 0, 0).is_unknown());
    }
}
