//! The names of a cluster's backups, and which of them `--keep` deletes.

use std::fs;
use std::path::Path;

use crate::base::finding::{Code, Finding};
use crate::cli::file::unreadable;
use crate::cluster::member::ClusterId;
use crate::storage::entries;

/// The file name prefixes of one cluster's backups, in the short and the long form. Scripts rely on both.
pub(super) struct BackupNames {
    short: String,
    long: String,
}

impl BackupNames {
    pub(super) fn new(name: Option<&str>, id: ClusterId) -> Self {
        let short = name.map_or_else(|| id.to_string(), |name| name.replace('/', "_"));
        let long = portable(name.unwrap_or_default());
        Self { short: short + "-", long: format!("{long}-{id}-rev") }
    }

    /// Returns the file name that `backup DIR` uses: `prod-2026-11-28T041500Z.db`.
    pub(super) fn short(&self, time: &str) -> String {
        format!("{}{}.db", self.short, time.replace(':', ""))
    }

    /// Returns the file name with the cluster id and the revision:
    /// `prod-cdf818194e3a8c32-rev123456-20261128T041500Z.db`.
    pub(super) fn long(&self, revision: i64, time: &str) -> String {
        format!("{}{revision}-{}.db", self.long, time.replace(['-', ':'], ""))
    }

    /// Deletes this cluster's oldest backups in the directory of `new` until `keep` are left. Only names of the same
    /// form as `new` count. `new` itself is always kept, even if the clock is wrong.
    pub(super) fn prune(
        &self,
        new: &Path,
        keep: usize,
        deleted: &mut Vec<String>,
    ) -> Result<(), Finding> {
        let folder = new.with_file_name(".");
        let files = entries(&folder).map_err(|error| unreadable(&folder, &error))?;
        let files = files.iter().filter(|path| path.is_file() && !path.is_symlink());
        let names = files.filter_map(|path| path.file_name()?.to_str());

        // A name of the other form was written by a different command line, perhaps before a recovery.
        let is_long = |name: &str| self.taken(name).map(|taken| taken.revision.is_some());
        let form = new.file_name().and_then(|name| is_long(name.to_str()?));
        let names = names.filter(|name| is_long(name) == form);

        let mut others: Vec<_> =
            names.filter(|name| !new.ends_with(name) && self.taken(name).is_some()).collect();
        others.sort_by_cached_key(|name| self.taken(name));
        others.truncate((others.len() + 1).saturating_sub(keep));

        for path in others.into_iter().map(|name| new.with_file_name(name)) {
            fs::remove_file(&path).map_err(|error| {
                Code::CannotWriteFile.error(format!("cannot delete `{}`: {error}", path.display()))
            })?;
            deleted.push(path.display().to_string());
        }
        Ok(())
    }

    /// Parses the time and the revision from a file name. Returns `None` unless the whole name is that of a backup of
    /// this cluster.
    fn taken(&self, name: &str) -> Option<BackupTimestamp> {
        let stem = name.strip_suffix(".db")?;
        let (revision, time, shape) = match stem.strip_prefix(&self.long) {
            Some(rest) => {
                let (revision, time) = rest.split_once('-')?;
                (Some(revision.parse().ok()?), time, "00000000T000000Z")
            }
            None => (None, stem.strip_prefix(&self.short)?, "0000-00-00T000000Z"),
        };

        let is_time = time.replace(|c: char| c.is_ascii_digit(), "0") == shape;
        is_time.then(|| BackupTimestamp { time: time.replace('-', ""), revision })
    }
}

/// When a backup was taken. The revision orders backups from the same second.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct BackupTimestamp {
    time: String,
    revision: Option<u64>,
}

/// Converts a cluster name to a form that is valid in file names on every file system.
pub(super) fn portable(name: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-.".contains(c) { c } else { '_' };
    let name: String = name.chars().map(safe).take(100).collect();
    match name.trim_start_matches(['.', '-']) {
        "" => "etcd".to_owned(),
        name => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_the_same_form_and_cluster_are_deleted() {
        let clusters = [("eu", 1), ("eu", 2), ("eu-2", 3), ("us", 1)];
        let all = clusters.map(|(name, id)| BackupNames::new(Some(name), ClusterId(id)));
        let both_forms = |names: &BackupNames, time| [names.short(time), names.long(5, time)];
        let (old, new) = ("2020-01-01T00:00:00Z", "2021-01-01T00:00:00Z");

        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        for name in all.iter().flat_map(|names| both_forms(names, old)) {
            fs::write(path(name), "").unwrap();
        }

        for (old, new) in both_forms(&all[0], old).into_iter().zip(both_forms(&all[0], new)) {
            let mut deleted = Vec::new();
            all[0].prune(&path(new), 1, &mut deleted).unwrap();
            assert_eq!(deleted, [path(old).display().to_string()]);
        }
    }
}
