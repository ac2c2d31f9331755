//! Replaces the names and addresses of one host with those of another. Only whole words are replaced.

use std::net::IpAddr;

/// Words that occur in the settings of every etcd. They are never replaced, even if a member has such a name.
const COMMON: [&str; 4] = ["etcd", "default", "localhost", "127.0.0.1"];

/// Pairs of an old and a new word, the longest old word first.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostRenaming(Vec<(String, String)>);

impl HostRenaming {
    /// Adds a pair, unless the old word already has a replacement.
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

    /// Replaces each old word in `text` with its new word.
    pub(crate) fn apply(&self, text: &str) -> String {
        let (mut renamed, mut rest, mut is_in_word) = (String::new(), text, false);
        while let Some(next) = rest.chars().next() {
            let found = self.0.iter().filter(|_| !is_in_word).find_map(|(old, new)| {
                let after = rest.strip_prefix(old.as_str())?;
                (!after.starts_with(char::is_alphanumeric)).then_some((new, after))
            });
            if let Some((new, after)) = found {
                renamed.push_str(new);
                (rest, is_in_word) = (after, true);
            } else {
                renamed.push(next);
                rest = rest.strip_prefix(next).unwrap_or_default();
                is_in_word = next.is_alphanumeric();
            }
        }
        renamed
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
