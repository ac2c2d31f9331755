//! The command line of a service, and whether it runs etcd.

use std::ops::Range;

use crate::model::etcd_config::compose::model::ComposeServiceDefinition;
use crate::model::etcd_config::compose::values::{items, text};
use crate::model::etcd_config::program_names::{
    ProgramKind, image_name, is_etcd, is_etcd_image, is_proxy,
};
use crate::model::etcd_config::text::lines;

/// A word of a command that is written as one string.
pub(super) struct ComposeCommandWord {
    pub text: String,
    /// The word's byte range in the string, including its quotes.
    pub at: Range<usize>,
    /// Whether the word has an unclosed quote or a shell operator, at which Compose fails or drops the rest.
    pub is_doubtful: bool,
}

impl ComposeServiceDefinition {
    /// Returns the words of `entrypoint` or `command`.
    pub(super) fn words(&self, field: &str) -> Vec<String> {
        match self.get(field).as_str() {
            Some(line) => split(line).into_iter().map(|word| word.text).collect(),
            None => {
                items(self.get(field)).iter().map(|item| text(item).unwrap_or_default()).collect()
            }
        }
    }

    pub(super) fn command_line(&self) -> Vec<String> {
        [self.words("entrypoint"), self.words("command")].concat()
    }

    pub(super) fn may_run_etcd(&self) -> bool {
        let line = self.command_line().join(" ");
        let is_separator = |c: char| c.is_whitespace() || "\"'\\;&|".contains(c);
        let words: Vec<&str> = line.split(is_separator).filter(|word| !word.is_empty()).collect();
        let Some(program) = words.first().filter(|word| !word.starts_with(['-', '$'])) else {
            return self.has_etcd_image();
        };

        let is_script = |word: &&str| word.contains(".sh") || word.contains("entrypoint");
        match ProgramKind::named(program) {
            ProgramKind::Etcd => !words.get(1).is_some_and(|word| is_proxy(word)),
            ProgramKind::Tool => false,
            _ if words.iter().any(|word| is_proxy(word)) => false,
            _ => starts_etcd(&words) || self.has_etcd_image() && words.iter().any(is_script),
        }
    }

    /// Whether the service's image is etcd. If the image is unknown, the service name is checked instead.
    fn has_etcd_image(&self) -> bool {
        let image = self.get("image").as_str().map(image_name);
        is_etcd_image(image.filter(|name| !name.contains('$')).unwrap_or(&self.name))
    }
}

/// Splits a command into words as Compose does: with shell quoting, but without comments or line continuations.
pub(super) fn split(line: &str) -> Vec<ComposeCommandWord> {
    let mut words = Vec::new();
    let mut chars = line.char_indices().peekable();
    loop {
        while chars.next_if(|&(_, c)| lines::is_space(c)).is_some() {}
        let Some(&(start, _)) = chars.peek() else { return words };

        let (mut text, mut quote, mut has_operator) = (String::new(), None, false);
        while let Some((_, c)) = chars.next_if(|&(_, c)| quote.is_some() || !lines::is_space(c)) {
            match (c, quote) {
                _ if quote == Some(c) => quote = None,
                ('\'' | '"', None) => quote = Some(c),
                ('\\', None | Some('"')) => text.extend(chars.next().map(|(_, c)| c)),
                _ => {
                    has_operator |= quote.is_none() && ";&|<>()`".contains(c);
                    text.push(c);
                }
            }
        }

        let at = start..chars.peek().map_or(line.len(), |&(end, _)| end);
        words.push(ComposeCommandWord { text, at, is_doubtful: has_operator || quote.is_some() });
    }
}

/// Whether a wrapper's command line runs etcd. The word alone is not enough, because `etcd` is often a host name.
fn starts_etcd(words: &[&str]) -> bool {
    words.iter().zip(words.iter().skip(1)).enumerate().any(|(index, (before, word))| {
        let has_flag = words.get(index + 2).is_some_and(|next| next.starts_with(['-', '$']));
        let is_program = matches!(*before, "-c" | "-ec" | "--" | "exec")
            || word.contains("bin/")
            || has_flag && !before.starts_with("--");
        is_program && !word.contains([':', '=']) && is_etcd(word)
    })
}
