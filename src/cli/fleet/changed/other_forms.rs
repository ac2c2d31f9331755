//! Recognizes a `--changed` list in a form that etcdplan does not read.
//!
//! An entry that names no file is usually a deleted one, and may contain any character. So it is refused only if it has
//! the marks of a known format, or hides the path of a topology file.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

use crate::cli::fleet::paths::{endings, resolved};
use crate::cli::fleet::{Fleet, FleetFile};

/// How JSON, a diff and a quoted name begin.
const STARTS: [&str; 9] = ["\"", "[\"", "['", "[]", "{\"", "diff -", "--- ", "+++ ", "@@ "];

const OTHER_BASE: &str = "an entry is not relative to the working directory";

/// What git puts before the paths in a diff, also with `diff.mnemonicPrefix`.
const DIFF_PREFIXES: [&str; 6] = ["a", "b", "c", "i", "o", "w"];

/// What separates the entries of a list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Separator {
    /// As from `git diff -z`, which the pipeline uses. It must accept any name that a pull request may delete.
    Nul,
    Line,
}

/// The topology files and the files that they extend.
pub(super) struct TopologyPaths {
    resolved: BTreeSet<PathBuf>,
    /// How a list may spell them: absolute, relative to the working directory, or as in the arguments.
    spellings: BTreeSet<String>,
    /// The length of the longest spelling, in bytes.
    longest: usize,
    working_directory: PathBuf,
}

impl TopologyPaths {
    pub(super) fn new(fleet: &Fleet) -> Self {
        let working_directory = resolved(".".as_ref());
        let inputs: BTreeSet<_> = fleet.files.iter().flat_map(FleetFile::inputs).cloned().collect();

        let relative = inputs.iter().filter_map(|path| path.strip_prefix(&working_directory).ok());
        let given = fleet.files.iter().map(|file| file.path.as_path());
        let all = inputs.iter().map(PathBuf::as_path).chain(relative).chain(given);
        let spellings: BTreeSet<_> =
            all.map(|path| path.to_string_lossy().trim_start_matches("./").to_owned()).collect();
        let longest = spellings.iter().map(String::len).max().unwrap_or(0);
        Self { resolved: inputs, spellings, longest, working_directory }
    }

    /// Whether a [`resolved`] path exists, or is a deleted file that a topology still extends.
    pub(super) fn exists_or_is_read(&self, path: &Path) -> bool {
        path.symlink_metadata().is_ok() || self.resolved.contains(path)
    }

    /// Returns why an entry that names no file is not just a deleted one.
    pub(super) fn why_not_a_path(&self, entry: &str, separator: Separator) -> Option<&'static str> {
        let has_status = has_git_status(entry);
        let entry = entry.trim();
        let has_markup = entry.contains(|c: char| c.is_control() || c == '"');
        let hidden = self.count_in(&entry.replace('\\', "/"));
        let is_line = separator == Separator::Line;

        if has_status {
            Some("an entry has a status before its path")
        } else if entry.contains('\\') && (is_line || hidden > 0) {
            Some("an entry has a backslash")
        } else if self.has_other_base(Path::new(entry)) {
            Some(OTHER_BASE)
        } else if is_line && entry.contains(" => ") {
            Some("an entry is a rename, and not a single path")
        } else if is_line && (has_markup || is_other_format(entry)) {
            Some("a line is not a plain path")
        } else if hidden > 1
            || (hidden == 1 && (is_line || has_markup))
            || (is_line && has_several_paths(entry))
        {
            Some("an entry is not a single path")
        } else {
            None
        }
    }

    /// Finds an entry that names no file here, but names a topology file without git's prefix or from another
    /// directory. It is a deleted file instead if another entry shows that the list is relative to the working
    /// directory.
    pub(super) fn find_displaced<'e>(
        &self,
        entries: &[&'e Path],
    ) -> Option<(&'e Path, &'static str)> {
        let mut firsts: BTreeSet<_> =
            entries.iter().filter_map(|entry| names_in(entry).next()).collect();
        firsts.retain(|first| Path::new(first).exists());
        let is_list_from_here = |not_from: Option<&Path>| {
            firsts.iter().any(|first| not_from.is_none_or(|base| !base.join(first).exists()))
        };

        let mut by_ending = BTreeMap::<_, Vec<_>>::new();
        for input in &self.resolved {
            for ending in endings(input) {
                by_ending.entry(ending).or_default().push(input);
            }
        }

        for entry in entries.iter().copied().filter(|entry| entry.is_relative()) {
            if self.exists_or_is_read(&resolved(entry)) {
                continue;
            }

            let mut unprefixed = DIFF_PREFIXES.iter().filter_map(|it| entry.strip_prefix(it).ok());
            if unprefixed.any(|rest| self.resolved.contains(&resolved(rest)))
                && !is_list_from_here(None)
            {
                return Some((entry, "an entry has the prefix of a diff"));
            }

            let tail: PathBuf = names_in(entry).collect();
            let leads_up = entry.starts_with("..");
            let mut bases = by_ending.get(tail.as_path()).into_iter().flatten();
            if bases.any(|input| {
                leads_up || !is_list_from_here(input.ancestors().nth(tail.components().count()))
            }) {
                return Some((entry, OTHER_BASE));
            }
        }
        None
    }

    /// Counts the topology files that `entry` names between delimiters.
    fn count_in(&self, entry: &str) -> usize {
        let after_delimiters =
            entry.match_indices(is_delimiter).map(|(at, found)| at + found.len());
        let mut named = BTreeSet::new();
        for rest in after_delimiters.chain([0]).filter_map(|start| entry.get(start..)) {
            let rest = rest.trim_start_matches("./");
            let delimiters = rest.match_indices(is_delimiter).map(|(at, _)| at);
            let ends = delimiters.chain([rest.len()]).take_while(|end| *end <= self.longest);
            named.extend(ends.filter_map(|end| self.spellings.get(rest.get(..end)?)));
        }
        named.len()
    }

    /// Whether `path` names a topology file in another checkout, or relative to a directory above the working one.
    fn has_other_base(&self, path: &Path) -> bool {
        if path.is_absolute() {
            let path: PathBuf = path.components().collect();
            let is_known = |ending: &Path| self.spellings.contains(&*ending.to_string_lossy());
            return is_known(&path) || endings(&path).any(is_known);
        }
        self.working_directory.ancestors().any(|base| self.resolved.contains(&base.join(path)))
    }
}

/// Returns the names in a relative path, without `.` and `..`. An absolute path has none.
fn names_in(path: &Path) -> impl Iterator<Item = &OsStr> {
    let names = path.components().filter(|part| matches!(part, Component::Normal(_)));
    names.filter(|_| path.is_relative()).map(Component::as_os_str)
}

/// Whether the entry begins with the two columns of `git status --porcelain`.
fn has_git_status(entry: &str) -> bool {
    let is_status = |byte: &u8| b" MTADRCU?!".contains(byte);
    matches!(entry.as_bytes(), [x, y, b' ', ..] if is_status(x) && is_status(y) && [*x, *y] != *b"  ")
}

fn is_other_format(line: &str) -> bool {
    let is_pattern = line.contains('*');
    is_pattern || ["[", "{"].contains(&line) || STARTS.iter().any(|start| line.starts_with(start))
}

fn has_several_paths(line: &str) -> bool {
    line.split(is_delimiter).filter(|word| Path::new(word).exists()).count() > 1
}

fn is_delimiter(c: char) -> bool {
    c.is_whitespace() || ",;:|=\"'[]{}()".contains(c)
}
