//! Human-readable text from any source: a file, a server, a program's output.
//!
//! Terminal control characters are escaped when a [`Text`] is created, and markup when it is rendered. Names,
//! addresses and commands go in backticks. Passwords in URLs are redacted.

use std::borrow::Cow;
use std::fmt::Display;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Text that can be shown anywhere.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(from = "String")]
pub struct Text(String);

/// The style of a span of text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Words.
    Plain,
    /// A name, an address, or a command.
    Code,
}

impl<T: Display> From<T> for Text {
    fn from(words: T) -> Self {
        // Escape first. Escaping joins words, and a text that is read back must not be redacted further.
        let words = escaped(words.to_string());
        if !words.contains('@') {
            return Self(words);
        }
        let parts = words.split_inclusive(|c: char| c.is_whitespace() || c == '`');
        Self(parts.map(without_userinfo).collect())
    }
}

/// Escapes control characters, and changes nothing else: a printed script must still run, so nothing is
/// redacted.
pub(crate) fn escaped(words: String) -> String {
    if !words.chars().any(acts) {
        return words;
    }
    let mut shown = String::new();
    for character in words.chars() {
        match character {
            '\t' => shown.push(' '),
            _ if acts(character) => shown.extend(character.escape_unicode()),
            _ => shown.push(character),
        }
    }
    shown
}

impl Text {
    /// Renders the text, calling `run` to format each span.
    pub fn write(&self, run: impl Fn(Style, &str) -> String) -> String {
        let runs = self.0.split('`').zip([Style::Plain, Style::Code].into_iter().cycle());
        runs.map(|(text, style)| run(style, text)).collect()
    }

    /// The text without colours or markup, for terminals and JSON.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Redacts a possible password in a URL or word: `root:secret@10.0.4.11` becomes `***@10.0.4.11`.
pub fn without_userinfo(url: &str) -> Cow<'_, str> {
    match url.rsplit_once('@') {
        Some((user, host)) if user.contains(':') => {
            let scheme = user.find("://").map_or("", |end| user.get(..end + 3).unwrap_or_default());
            format!("{scheme}***@{host}").into()
        }
        _ => url.into(),
    }
}

/// The text, cut after about `bytes` if it is longer.
pub(crate) fn shortened(text: &str, bytes: usize) -> String {
    match (bytes..text.len()).find_map(|end| text.get(..end)) {
        Some(start) => format!("{start}…"),
        None => text.to_owned(),
    }
}

/// The digest of some bytes, as `sha256sum` prints it.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    let digits: Vec<_> = Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    digits.concat()
}

/// Whether a character must be escaped: control characters, bidirectional marks, and invisible characters,
/// which could make two different names look the same.
pub fn acts(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{ad}' | '\u{34f}' | '\u{600}'..='\u{605}' | '\u{61c}' | '\u{6dd}' | '\u{70f}'
                | '\u{115f}'..='\u{1160}' | '\u{17b4}'..='\u{17b5}' | '\u{180b}'..='\u{180f}'
                | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
                | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}'
                | '\u{fff0}'..='\u{fffb}' | '\u{fffe}'..='\u{ffff}' | '\u{1bca0}'..='\u{1bca3}'
                | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}'
        )
}

/// Implements the `String` conversions that serde needs, using the type's `FromStr` and `Display`.
macro_rules! written_as_text {
    ($name:ident) => {
        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    };
}

pub(crate) use written_as_text;
