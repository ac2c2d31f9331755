//! Parses the cluster and the time from a backup's file name, whichever program wrote it.

use std::path::Path;

use crate::base::amount::seconds;

/// The name of a cluster whose backup was taken without knowing its name.
pub(super) const NAMELESS: &str = "etcd";

/// Separates a cluster's name from a digest of eight digits, which tells clusters with similar names apart.
pub(super) const DIGEST_MARK: char = '~';

/// The cluster that a backup belongs to, according to its file name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NamedCluster {
    pub name: String,
    pub id: Option<String>,
}

/// The cluster and the time in a backup's file name.
pub(super) struct ParsedBackupName {
    pub cluster: NamedCluster,
    pub time: Option<NamedTime>,
}

/// When a backup was taken, in seconds since 1970.
#[derive(Clone, Copy)]
pub(super) enum NamedTime {
    Exact(i64),
    /// The latest time that the name can mean. Other programs do not include their time zone.
    Latest(i64),
}

/// Returns when a backup was taken, in Unix seconds. Returns `None` unless the file name has one of the forms that
/// `etcdplan backup` writes.
pub(in crate::cli) fn exact_time(backup: &Path) -> Option<i64> {
    match ParsedBackupName::parse(backup.file_name()?.to_str()?)?.time? {
        NamedTime::Exact(time) => Some(time),
        NamedTime::Latest(_) => None,
    }
}

/// Converts a cluster name to a form that is valid in file names on every file system.
pub(super) fn portable(name: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-.".contains(c) { c } else { '_' };
    let name: String = name.chars().map(safe).take(100).collect();
    match name.trim_start_matches(['.', '-']) {
        "" => NAMELESS.to_owned(),
        name => name.to_owned(),
    }
}

impl ParsedBackupName {
    /// Parses a file name. Returns `None` if it lacks a backup's extension, or is hidden and so is still being written.
    pub(super) fn parse(file: &str) -> Option<Self> {
        if file.starts_with('.') {
            return None;
        }

        let endings = [".db", ".snap", ".snapshot", ".tar", ".tgz", ".zip"];
        // Accept formats that cannot be unpacked too, so that such a backup fails the check instead of being skipped.
        let packings = [".gz", ".zst", ".xz", ".bz2"];
        let file = packings.iter().find_map(|ending| file.strip_suffix(ending)).unwrap_or(file);
        let stem = endings.iter().find_map(|ending| file.strip_suffix(ending))?;
        let stem = stem.trim_end_matches(".db");

        Some(Self::long(stem).or_else(|| Self::short(stem)).unwrap_or_else(|| Self::other(stem)))
    }

    fn long(stem: &str) -> Option<Self> {
        let (start, time) = stem.rsplit_once('-')?;
        let (cluster, _revision) = start.rsplit_once("-rev")?;
        let (name, id) = cluster.rsplit_once('-')?;
        Some(Self::new(name, Some(id), Some(NamedTime::Exact(parse_time(time)?))))
    }

    /// Parses `NAME-TIME-ID`. Before 0.8, such a name had no id, or the id in place of the name.
    fn short(stem: &str) -> Option<Self> {
        let (stem, id) = split_id(stem);
        let (name, time) =
            stem.split_at_checked(stem.len().checked_sub("-0000-00-00T000000Z".len())?)?;
        let time = Some(NamedTime::Exact(parse_time(&time.replace('-', ""))?));
        Some(if id.is_none() && is_hex(name, 16) {
            Self::new("", Some(name), time)
        } else {
            Self::new(name, id, time)
        })
    }

    /// Parses a name that `etcdplan backup` did not write. A backup taken by an apply ends in the plan's id, which
    /// follows the cluster's id since 0.8. Other programs put the cluster's name before or after a date.
    fn other(stem: &str) -> Self {
        if let (cluster, Some(_plan_id)) = split_id(stem) {
            let (name, id) = split_id(cluster);
            return Self::new(name, id, None);
        }

        let mut splits = stem.char_indices().map(|(index, _)| stem.split_at(index));
        let dated = splits.find_map(|(start, rest)| Some((start, split_date(rest)?)));
        let (start, rest) = dated.map_or((stem, ""), |(start, (_, rest))| (start, rest));

        let start = words(start).filter(|word| !is_weekday(word));
        let name = start.chain(lasting_words(rest)).collect::<Vec<_>>().join("-");
        Self::new(&name, None, dated.map(|(_, (time, _))| NamedTime::Latest(time)))
    }

    fn new(name: &str, id: Option<&str>, time: Option<NamedTime>) -> Self {
        let name = match name.rsplit_once(DIGEST_MARK) {
            Some((name, digest)) if is_hex(digest, 8) => name,
            _ => name,
        };
        Self { cluster: NamedCluster { name: portable(name), id: id.map(str::to_owned) }, time }
    }
}

/// Splits a trailing cluster id or plan id off `text`, if it has one.
fn split_id(text: &str) -> (&str, Option<&str>) {
    match text.rsplit_once('-') {
        Some((start, id)) if is_hex(id, 16) => (start, Some(id)),
        _ => (text, None),
    }
}

/// Splits a leading date or Unix timestamp off `text`, and returns it in Unix seconds with the rest. A date gives the
/// time at which that day has ended in all time zones.
fn split_date(text: &str) -> Option<(i64, &str)> {
    let shape = text.replace(|c: char| c.is_ascii_digit(), "0").replace(['_', '.'], "-");
    let digits = text.replace(['-', '_', '.'], "");
    let date = |year: usize, month: usize, day: usize| {
        let parts =
            [digits.get(year..year + 4)?, digits.get(month..month + 2)?, digits.get(day..day + 2)?];
        let date = parts.join("-");
        if !date.starts_with("20") {
            return None;
        }
        Some(seconds(&format!("{date}T00:00:00Z"))? + 36 * 3600)
    };

    if shape.starts_with("0000000000") && text.starts_with('1') {
        // Seconds since 1970.
        text.get(..10)?
            .parse()
            .ok()
            .zip(Some(text.trim_start_matches(|c: char| c.is_ascii_digit())))
    } else if shape.starts_with("0000-00-00") {
        date(0, 4, 6).zip(text.get(10..))
    } else if shape.starts_with("00000000") {
        date(0, 4, 6).zip(text.get(8..))
    } else if shape.starts_with("00-00-0000") && text.get(6..).and_then(split_date).is_none() {
        // Either the day or the month comes first.
        date(4, 2, 0).max(date(4, 0, 2)).zip(text.get(10..))
    } else {
        None
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

fn is_weekday(word: &str) -> bool {
    let days = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
    let word = word.to_lowercase();
    days.iter().any(|day| *day == word || day.get(..3) == Some(&word))
}

/// Returns the words after the date that identify the cluster, without times and random ids.
///
/// An ambiguous number is kept: merging two clusters would hide a dead backup job, while splitting one only fails the
/// check.
fn lasting_words(after_date: &str) -> Vec<&str> {
    let all = words(after_date.strip_prefix('T').unwrap_or(after_date));
    let all = all.filter(|word| !is_weekday(word));
    let all: Vec<_> = all
        .map(|word| word.strip_suffix('Z').filter(|time| is_number(time)).unwrap_or(word))
        .collect();

    let (mut rest, mut lasting) = (all.as_slice(), Vec::new());
    while let [word, ..] = rest {
        let numbers: Vec<_> =
            rest.iter().take_while(|word| is_number(word)).map(|it| it.len()).collect();
        let follows_date = rest.len() == all.len();
        let skipped = match numbers.as_slice() {
            // A time with seconds and milliseconds, or with seconds.
            [2, 2, 2, 3, ..] => 4,
            [2, 2, 2, ..] => 3,
            [6, 3, ..] => 2,
            [digits, ..] if *digits >= 6 => 1,
            // Elsewhere, these may be a port or the number of a host.
            [2, 2, ..] if follows_date => 2,
            [2] | [4, ..] if follows_date && is_time_of_day(word) => 1,
            _ if word.len() >= 8 && is_hex(word, word.len()) => 1,
            _ => {
                lasting.push(*word);
                1
            }
        };
        rest = rest.get(skipped..).unwrap_or_default();
    }

    lasting
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.chars().all(|c| c.is_ascii_digit())
}

/// Whether `digits` is an hour with optional minutes, such as `03` or `0315`.
fn is_time_of_day(digits: &str) -> bool {
    digits.split_at_checked(2).is_some_and(|(hour, minute)| hour < "24" && minute < "60")
}

/// Parses a time such as `20261128T041500Z` into Unix seconds.
fn parse_time(time: &str) -> Option<i64> {
    let day = [time.get(..4)?, time.get(4..6)?, time.get(6..8)?].join("-");
    let hour = [time.get(8..11)?, time.get(11..13)?, time.get(13..)?].join(":");
    seconds(&(day + &hour))
}

fn is_hex(word: &str, digits: usize) -> bool {
    word.len() == digits && word.chars().all(|digit| digit.is_ascii_hexdigit())
}
