//! Replaces the names and addresses of one host with those of another. Only whole words are replaced.

use std::net::IpAddr;

/// Words that occur in the settings of every etcd. They are never replaced, even if a member has such a name.
const COMMON: [&str; 4] = ["etcd", "default", "localhost", "127.0.0.1"];

/// A mapping from a peer's names and addresses to a new member's, for adapting inherited settings. The longest name is
/// tried first.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostRenaming(Vec<(String, String)>);

impl HostRenaming {
    /// Maps a name or address to its replacement. The first mapping wins. An empty replacement is ignored, and so is a
    /// name that is too short or too common to identify a host.
    pub(super) fn add(&mut self, old: &str, new: &str) {
        let is_known = self.0.iter().any(|(known, _)| known == old);
        if !is_known && old.len() > 1 && !new.is_empty() && !COMMON.contains(&old) {
            self.0.push((old.to_owned(), new.to_owned()));
            self.0.sort_by_key(|(old, _)| std::cmp::Reverse(old.len()));
        }
    }

    /// Removes the pairs that would replace an IP address with a host name.
    pub(super) fn keeping_addresses(mut self) -> Self {
        let is_address = |word: &str| word.parse::<IpAddr>().is_ok();
        self.0.retain(|(old, new)| !is_address(old) || is_address(new));
        self
    }

    /// Replaces the peer's names and addresses in `text` with the new member's, matching only whole words.
    pub(crate) fn apply(&self, text: &str) -> String {
        let mut renamed = String::new();
        let mut rest = text;
        let mut is_in_word = false;
        while let Some(next) = rest.chars().next() {
            if !is_in_word && let Some((new, after)) = self.rename_first_word(rest) {
                renamed.push_str(new);
                rest = after;
                is_in_word = true;
            } else {
                renamed.push(next);
                rest = rest.strip_prefix(next).unwrap_or_default();
                is_in_word = next.is_alphanumeric();
            }
        }
        renamed
    }

    /// If `text` begins with a whole word that is renamed, returns the new word and the text after the old one.
    fn rename_first_word<'t>(&self, text: &'t str) -> Option<(&str, &'t str)> {
        for (old, new) in &self.0 {
            if let Some(after) = text.strip_prefix(old.as_str())
                && !after.starts_with(char::is_alphanumeric)
            {
                return Some((new.as_str(), after));
            }
        }
        None
    }

    /// Rewrites a manifest for the other host. Only lines with a path, a URL or the host of a probe are
    /// changed, because no other line can name a host.
    pub(crate) fn apply_to_manifest(&self, text: &str) -> String {
        let names_host =
            |line: &str| ["path", "Path", "host", "://"].iter().any(|word| line.contains(word));
        let lines = text.split_inclusive('\n');
        lines
            .map(|line| if names_host(line) { self.apply(line) } else { line.to_owned() })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_words_change_and_each_only_once() {
        let mut renaming = HostRenaming::default();
        for (old, new) in [("m1", "m2"), ("m2", "m3"), ("10.0.0.1", "10.0.0.4"), ("etcd", "m4")] {
            renaming.add(old, new);
        }
        assert_eq!(
            renaming.apply("/etc/etcd/member-m1.pem,/vm1/m10,https://10.0.0.1:1,10.0.0.11"),
            "/etc/etcd/member-m2.pem,/vm1/m10,https://10.0.0.4:1,10.0.0.11"
        );
    }
}
