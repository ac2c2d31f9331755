//! Whether later commits have reverted a pull request's change to a cluster.
//!
//! Values are compared one by one, after `extends` is resolved. So a revert is recognized even if it comes with other
//! edits, takes back only one setting, or overrides a shared file.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The values of a topology by path, such as `/members/m1/role`.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopologyValues(BTreeMap<String, String>);

/// A cluster's topology before a pull request, after it, and now.
#[derive(Debug)]
pub(crate) struct FileHistory {
    pub before: TopologyValues,
    pub after: TopologyValues,
    pub now: TopologyValues,
}

/// How much of a change was reverted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RevertExtent {
    Part,
    Whole,
}

impl FileHistory {
    /// How much of the pull request's change to this cluster was reverted, if any.
    pub(crate) fn revert_extent(&self) -> Option<RevertExtent> {
        let reverted = self.reverted();
        if reverted.is_empty() {
            return None;
        }
        Some(if reverted == self.changed() { RevertExtent::Whole } else { RevertExtent::Part })
    }

    /// Whether this cluster's file still has a change that was reverted in an `earlier` cluster.
    pub(crate) fn keeps_change_reverted_in(&self, earlier: &Self) -> bool {
        let reverted = self.reverted();
        let kept = &self.changed() - &reverted;
        if kept.is_empty() {
            return false;
        }

        // Members have different names in each cluster, so any value that is kept may belong to the reverted change.
        if !earlier.reverted().is_subset(&reverted) {
            return true;
        }

        // The pull request may have promoted a value that the earlier cluster already had.
        kept.into_iter().any(|path| {
            earlier.after.get(path) == self.after.get(path) && self.is_undone_in(&earlier.now, path)
        })
    }

    /// The paths whose values the pull request added, changed or deleted.
    fn changed(&self) -> BTreeSet<&str> {
        let paths = self.before.0.keys().chain(self.after.0.keys()).map(String::as_str);
        paths.filter(|path| self.before.get(path) != self.after.get(path)).collect()
    }

    /// The changed paths that later commits have taken back.
    fn reverted(&self) -> BTreeSet<&str> {
        self.changed().into_iter().filter(|path| self.is_undone_in(&self.now, path)).collect()
    }

    /// Whether a topology has the old value of a changed path, or has dropped the new one. Any other value counts as a
    /// fix, not a revert.
    fn is_undone_in(&self, topology: &TopologyValues, path: &str) -> bool {
        // An empty value removes a setting.
        let is_set =
            |values: &TopologyValues| values.get(path).is_some_and(|value| !value.is_empty());
        topology.get(path) == self.before.get(path) || (is_set(&self.after) && !is_set(topology))
    }
}

impl TopologyValues {
    pub(crate) fn new(topology: &Value) -> Self {
        let mut values = Self::default();
        values.insert("", topology);
        values
    }

    fn get(&self, path: &str) -> Option<&String> {
        self.0.get(path)
    }

    fn insert(&mut self, path: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                for (key, field) in fields {
                    self.insert(&format!("{path}/{key}"), field);
                }
            }
            Value::Array(members) if path == "/members" => {
                for member in members {
                    let name = member.get("name").map_or_default(unquoted);
                    self.insert(&format!("{path}/{name}"), member);
                }
            }
            Value::Null => {}
            _ => {
                self.0.insert(path.to_owned(), unquoted(value));
            }
        }
    }
}

/// A value as text, so that `7` equals `"7"`.
fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses three versions of a file, written as `BEFORE > AFTER > NOW`.
    fn history(story: &str) -> FileHistory {
        let mut versions = story.split('>').map(|fields| {
            TopologyValues::new(&serde_yaml::from_str(&format!("{{{fields}}}")).unwrap())
        });
        let [before, after, now] = [(); 3].map(|()| versions.next().unwrap());
        FileHistory { before, after, now }
    }

    #[test]
    fn a_revert_is_recognized_in_any_form() {
        use RevertExtent::{Part, Whole};

        for (story, extent) in [
            ("a: 1 > a: 2 > a: '1'", Some(Whole)),
            ("a: 1 > a: 2 > a: 1, b: 1", Some(Whole)),
            ("a: 1 > a: 2 > ", Some(Whole)),
            ("a: 1 > > a: 1", Some(Whole)),
            (" > a: 2 > a: ''", Some(Whole)),
            (" > a: '' > ", Some(Whole)),
            (" > a: 1, b: 1 > b: 1", Some(Part)),
            ("a: 1 > a: 2 > a: 3", None),
            ("a: 1 > > b: 1", None),
            ("a: 1 > > a: ''", None),
            (" > a: '' > a: ''", None),
            ("a: 1 > a: 1 > ", None),
            ("members: [{name: a}] > members: [{name: b}, {name: a}] > members: [{name: b}]", None),
        ] {
            assert_eq!(history(story).revert_extent(), extent, "{story}");
        }
    }

    #[test]
    fn production_is_held_only_while_it_keeps_the_change() {
        for (staging, production, is_held) in [
            (" > a: 1 > ", " > b: 1 > b: 1", true),
            (" > a: 1 > ", " > a: 1 > a: 2", true),
            (" > a: 1 > ", " > b: 1 > c: 1", false),
            (" > a: 1, b: 1 > b: 1", " > a: 1, b: 1 > a: 1", true),
            (" > a: 1, b: 1 > b: 1", " > a: 1, b: 1 > b: 1", false),
            ("a: 2 > a: 2 > a: 1", "a: 1 > a: 2 > a: 2", true),
            ("a: 1 > a: 1 > a: 1, b: 1", "a: 1 > a: 2 > a: 2", false),
        ] {
            let found = history(production).keeps_change_reverted_in(&history(staging));
            assert_eq!(found, is_held, "{staging} | {production}");
        }
    }
}
