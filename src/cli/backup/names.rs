//! The names of a cluster's backups, and which of them `--keep` deletes.

use std::fs;
use std::path::Path;

use crate::base::amount::seconds;
use crate::base::finding::Finding;
use crate::cli::file::unreadable;
use crate::cluster::member::ClusterId;
use crate::storage::entries;

/// How the names of one cluster's backups begin. Scripts rely on both forms.
pub(super) struct Names {
    short: String,
    long: String,
}

impl Names {
    pub(super) fn new(name: Option<&str>, id: ClusterId) -> Self {
        let short = name.map_or_else(|| id.to_string(), |name| name.replace('/', "_"));
        let long = portable(name.unwrap_or_default());
        Self { short: short + "-", long: format!("{long}-{id}-rev") }
    }

    /// `prod-2026-11-28T041500Z.db`, for `backup DIR`.
    pub(super) fn short(&self, time: &str) -> String {
        format!("{}{}.db", self.short, time.replace(':', ""))
    }

    /// `prod-cdf818194e3a8c32-rev123456-20261128T041500Z.db`
    pub(super) fn long(&self, revision: i64, time: &str) -> String {
        format!("{}{revision}-{}.db", self.long, time.replace(['-', ':'], ""))
    }

    /// Deletes the oldest backups beside `new` until `keep` are left. `new` stays, whatever the clock says.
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
                Finding::error("E0003", format!("cannot delete `{}`: {error}", path.display()))
            })?;
            deleted.push(path.display().to_string());
        }
        Ok(())
    }

    /// `None` unless the whole name is that of a backup of this cluster.
    fn taken(&self, name: &str) -> Option<Taken> {
        let stem = name.strip_suffix(".db")?;
        let (revision, time, shape) = match stem.strip_prefix(&self.long) {
            Some(rest) => {
                let (revision, time) = rest.split_once('-')?;
                (Some(revision.parse().ok()?), time, "00000000T000000Z")
            }
            None => (None, stem.strip_prefix(&self.short)?, "0000-00-00T000000Z"),
        };
        let is_time = time.replace(|c: char| c.is_ascii_digit(), "0") == shape;
        is_time.then(|| Taken { time: time.replace('-', ""), revision })
    }
}

/// When a backup was taken. The revision decides within a second.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Taken {
    time: String,
    revision: Option<u64>,
}

/// The cluster that a backup is of, as far as the name of the file tells.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NamedCluster {
    pub name: String,
    pub id: Option<String>,
}

/// What the name of any backup tells.
pub(super) struct ParsedName {
    pub cluster: NamedCluster,
    /// In seconds since 1970.
    pub taken_at: Option<i64>,
}

impl ParsedName {
    /// `None`: the name is not that of a backup. Hidden files are still being written.
    pub(super) fn parse(file: &str) -> Option<Self> {
        if file.starts_with('.') {
            return None;
        }
        let endings = [".db", ".db.gz", ".snap", ".snapshot", ".tar.gz", ".tgz", ".zip"];
        let stem = endings.iter().find_map(|ending| file.strip_suffix(ending))?;
        let stem = stem.trim_end_matches(".db");
        Some(Self::long(stem).or_else(|| Self::short(stem)).unwrap_or_else(|| Self::other(stem)))
    }

    fn long(stem: &str) -> Option<Self> {
        let (start, time) = stem.rsplit_once('-')?;
        let (cluster, _revision) = start.rsplit_once("-rev")?;
        let (name, id) = cluster.rsplit_once('-')?;
        Some(Self::new(name, Some(id), Some(parse_time(time)?)))
    }

    fn short(stem: &str) -> Option<Self> {
        let (name, time) =
            stem.split_at_checked(stem.len().checked_sub("-0000-00-00T000000Z".len())?)?;
        let time = Some(parse_time(&time.replace('-', ""))?);
        Some(if is_hex(name, 16) {
            Self::new("", Some(name), time)
        } else {
            Self::new(name, None, time)
        })
    }

    /// A plan's backup ends in the plan's id. Other programs write a date, whose time zone is unknown.
    fn other(stem: &str) -> Self {
        if let Some((name, plan_id)) = stem.rsplit_once('-')
            && is_hex(plan_id, 16)
        {
            return Self::new(name, None, None);
        }
        let year = stem.as_bytes().windows(4).position(|four| four.iter().all(u8::is_ascii_digit));
        let name = year.and_then(|year| stem.get(..year)).unwrap_or(stem);
        Self::new(name.trim_end_matches(['-', '_', '.']), None, None)
    }

    fn new(name: &str, id: Option<&str>, taken_at: Option<i64>) -> Self {
        Self { cluster: NamedCluster { name: portable(name), id: id.map(str::to_owned) }, taken_at }
    }
}

/// A cluster's name, as every file system can store it.
fn portable(name: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-.".contains(c) { c } else { '_' };
    let name: String = name.chars().map(safe).take(100).collect();
    match name.trim_start_matches(['.', '-']) {
        "" => "etcd".to_owned(),
        name => name.to_owned(),
    }
}

/// Reads `20261128T041500Z`.
fn parse_time(time: &str) -> Option<i64> {
    let day = [time.get(..4)?, time.get(4..6)?, time.get(6..8)?].join("-");
    let hour = [time.get(8..11)?, time.get(11..13)?, time.get(13..)?].join(":");
    seconds(&(day + &hour))
}

fn is_hex(word: &str, digits: usize) -> bool {
    word.len() == digits && word.chars().all(|digit| digit.is_ascii_hexdigit())
}
