//! The names of a cluster's backups, and which of them `--keep` deletes.
//!
//! A database does not identify its cluster, so the file name is the only proof of whose backup it is. That proof needs
//! both the name and the id: unrelated clusters share names, and clones share ids.

use std::fs;
use std::path::Path;

use crate::base::finding::{Code, Finding};
use crate::base::text::sha256;
use crate::base::url::Urls;
use crate::cli::backup::parsed_name::{
    DIGEST_MARK, NAMELESS, NamedTime, ParsedBackupName, portable,
};
use crate::cli::file::unreadable;
use crate::live::storage::entries;
use crate::model::cluster::member::ClusterId;
use crate::report::{code, counted};

/// The parts that identify one cluster in the file names of its backups.
pub(super) struct BackupNames {
    /// The cluster's name, as far as a file name can hold it.
    name: String,
    /// The name, followed by a digest if it could also be that of another cluster.
    label: String,
    id: ClusterId,
}

/// The older backups in a directory, as paths.
#[derive(Default)]
pub(super) struct Retention {
    pub deleted: Vec<String>,
    /// The backups that may be this cluster's, but whose names do not prove it.
    unproven: Vec<String>,
}

/// What the name of one of this cluster's backups says. It sorts by time, and within a second by revision.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OwnBackup {
    time: String,
    /// Only the long form has the revision.
    revision: Option<u64>,
}

impl BackupNames {
    pub(super) fn new(name: &str, id: ClusterId) -> Self {
        let safe = portable(name);
        let label = if safe == name { safe.clone() } else { with_digest(&safe, name) };
        Self { name: safe, label, id }
    }

    /// For a cluster whose name is unknown. Its endpoints tell it from its clones.
    pub(super) fn nameless(endpoints: &Urls, id: ClusterId) -> Self {
        Self { name: NAMELESS.to_owned(), label: with_digest(NAMELESS, &endpoints.to_string()), id }
    }

    /// Returns the file name that `backup DIR` uses: `prod-2026-11-28T041500Z-cdf818194e3a8c32.db`. The id comes last,
    /// so that these names sort by time, also among those that earlier releases wrote without an id.
    pub(super) fn short(&self, time: &str) -> String {
        format!("{}-{}-{}.db", self.label, time.replace(':', ""), self.id)
    }

    /// Returns the file name with the revision: `prod-cdf818194e3a8c32-rev123456-20261128T041500Z.db`.
    pub(super) fn long(&self, revision: i64, time: &str) -> String {
        format!("{}-{}-rev{revision}-{}.db", self.label, self.id, time.replace(['-', ':'], ""))
    }

    /// Deletes this cluster's oldest backups in the directory of `new` until `keep` are left. `new` itself is always
    /// kept, even if the clock is wrong.
    pub(super) fn prune(
        &self,
        new: &Path,
        keep: usize,
        retention: &mut Retention,
    ) -> Result<(), Finding> {
        let folder = new.with_file_name(".");
        let mut files = entries(&folder).map_err(|error| unreadable(&folder, &error))?;
        files.retain(|path| path.is_file() && !path.is_symlink());
        files.sort();

        // A name of the other form was written by a different command line, which has its own `--keep` or none.
        let new_backup = new.file_name().and_then(|name| self.own(name.to_str()?));
        let is_long = new_backup.is_some_and(|backup| backup.revision.is_some());
        let mut older = Vec::new();
        for name in files.iter().filter_map(|path| path.file_name()?.to_str()) {
            let path = new.with_file_name(name);
            match self.own(name) {
                Some(own) if own.revision.is_some() == is_long && path != new => {
                    older.push((own, path));
                }
                None if self.may_own(name) => retention.unproven.push(path.display().to_string()),
                _ => {}
            }
        }

        older.sort();
        older.truncate((older.len() + 1).saturating_sub(keep));
        for (_, path) in older {
            fs::remove_file(&path).map_err(|error| {
                Code::CannotWriteFile.error(format!("cannot delete `{}`: {error}", path.display()))
            })?;
            retention.deleted.push(path.display().to_string());
        }
        Ok(())
    }

    /// Parses a file name. Returns `None` unless it has one of the two forms, with this cluster's name and id.
    fn own(&self, file: &str) -> Option<OwnBackup> {
        let rest = file.strip_suffix(".db")?.strip_prefix(&self.label)?.strip_prefix('-')?;
        let (revision, time, shape) = match rest.strip_prefix(&format!("{}-rev", self.id)) {
            Some(rest) => {
                let (revision, time) = rest.split_once('-')?;
                (Some(revision.parse().ok()?), time, "00000000T000000Z")
            }
            None => (None, rest.strip_suffix(&format!("-{}", self.id))?, "0000-00-00T000000Z"),
        };

        let is_time = time.replace(|c: char| c.is_ascii_digit(), "0") == shape;
        is_time.then(|| OwnBackup { time: time.to_owned(), revision })
    }

    /// Whether `backup` wrote this file under this cluster's name, or under its id and no name.
    fn may_own(&self, file: &str) -> bool {
        let Some(ParsedBackupName { cluster, time: Some(NamedTime::Exact(_)) }) =
            ParsedBackupName::parse(file)
        else {
            return false;
        };
        let is_related = if cluster.name == NAMELESS {
            cluster.id.map_or(self.label == NAMELESS, |id| id == self.id.to_string())
        } else {
            cluster.name == self.name
        };
        is_related && Path::new(file).extension().is_some_and(|ending| ending == "db")
    }
}

impl Retention {
    /// Names the backups that `--keep` will never delete.
    pub(super) fn warning(&self) -> Option<Finding> {
        let count = counted(self.unproven.len(), "backup");
        let warning = Code::BackupsNotPruned
            .warning(format!("`--keep` left {count} without this cluster's name and id"))
            .details(self.unproven.iter().map(code))
            .help("check whose backups these are, then move or delete them yourself");
        (!self.unproven.is_empty()).then_some(warning)
    }
}

fn with_digest(name: &str, identity: &str) -> String {
    let digest: String = sha256(identity.as_bytes()).chars().take(8).collect();
    format!("{name}{DIGEST_MARK}{digest}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "2020-01-01T00:00:00Z";
    const NEW: &str = "2021-01-01T00:00:00Z";

    /// Returns the deleted and the unproven files, after `--keep 1` in a directory with these files.
    fn prune(names: &BackupNames, new: &str, files: &[String]) -> [Vec<String>; 2] {
        let folder = tempfile::tempdir().unwrap();
        for name in files {
            fs::write(folder.path().join(name), "").unwrap();
        }
        let mut retention = Retention::default();
        names.prune(&folder.path().join(new), 1, &mut retention).unwrap();
        assert_eq!(entries(folder.path()).unwrap().len(), files.len() - retention.deleted.len());

        let file_name = |path: &String| path.rsplit('/').next().unwrap().to_owned();
        [retention.deleted, retention.unproven].map(|paths| paths.iter().map(file_name).collect())
    }

    #[test]
    fn only_backups_with_the_same_name_id_and_form_are_deleted() {
        let named = ["eu", "eu-2", "eu/2", "eu 2", "eu_2", "etcd", "生产", "测试"];
        let mut all = Vec::from(named.map(|name| BackupNames::new(name, ClusterId::new(1))));
        all.push(BackupNames::new("eu", ClusterId::new(2)));
        for endpoint in ["http://a:2379", "http://b:2379"] {
            all.push(BackupNames::nameless(
                &Urls::observed(&[endpoint.to_owned()]),
                ClusterId::new(1),
            ));
        }
        let both_forms = |names: &BackupNames, time| [names.short(time), names.long(5, time)];
        let files: Vec<_> = all.iter().flat_map(|names| both_forms(names, OLD)).collect();

        for names in &all {
            for (old, new) in both_forms(names, OLD).into_iter().zip(both_forms(names, NEW)) {
                let [deleted, _] = prune(names, &new, &files);
                assert_eq!(deleted, [old]);
            }
        }
    }

    #[test]
    fn backups_that_may_be_this_clusters_stay_and_are_named() {
        let unproven = [
            "0000000000000001-2020-01-01T000000Z.db",
            "etcd-0000000000000001-rev5-20200101T000000Z.db",
            "eu-0000000000000002-rev5-20200101T000000Z.db",
            "eu-2020-01-01T000000Z-0000000000000002.db",
            "eu-2020-01-01T000000Z.db",
        ];
        let unrelated = [
            "0000000000000002-2020-01-01T000000Z.db",
            "eu-2-2020-01-01T000000Z.db",
            "eu-2020-01-01T000000Z-0000000000000001.db.gz",
            // An apply saved these two.
            "eu-0123456789abcdef.db",
            "eu-0000000000000001-0123456789abcdef.db",
        ];
        let files: Vec<_> = unproven.iter().chain(&unrelated).map(ToString::to_string).collect();
        let names = BackupNames::new("eu", ClusterId::new(1));
        let [deleted, listed] = prune(&names, &names.short(NEW), &files);
        assert_eq!(deleted, [""; 0]);
        assert_eq!(listed, unproven);
    }
}
