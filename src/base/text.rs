//! Human-readable text from any source: a file, a server, a program's output.
//!
//! Terminal control characters are escaped when a [`Text`] is created, and markup when it is rendered. Names,
//! addresses and commands go in backticks. Passwords in URLs are redacted.

use std::borrow::Cow;
use std::fmt::Display;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Text that is safe to display: control characters are escaped, and passwords in URLs are redacted.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(from = "String")]
#[schemars(with = "String")]
pub struct Text(Box<str>);

/// A callback that receives each line that a script or a program prints.
pub type Say<'a> = dyn FnMut(Text) + Send + 'a;

/// The style of a span of text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Ordinary prose.
    Plain,
    /// A name, an address, or a command.
    Code,
}

impl<T: Display> From<T> for Text {
    fn from(words: T) -> Self {
        // Escape first. Escaping joins words, and a text that is read back must not be redacted further.
        let words = escaped(words.to_string());
        if !words.contains('@') {
            return Self(words.into());
        }

        let parts = words.split_inclusive(|c: char| c.is_whitespace() || c == '`');
        Self(parts.map(without_userinfo).collect())
    }
}

/// Escapes control and invisible characters, and replaces tabs with spaces. Nothing is redacted, because a printed
/// script must still run.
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

/// The indent that marks a line as code, as in Markdown.
const VERBATIM_INDENT: &str = "    ";

impl Text {
    /// Creates a line of a code block. It is printed without wrapping or markup, so that it can be pasted into a file.
    pub(crate) fn verbatim(line: &str) -> Self {
        format!("{VERBATIM_INDENT}{line}").into()
    }

    /// Returns the content of a line that [`verbatim`](Self::verbatim) created.
    pub(crate) fn as_verbatim(&self) -> Option<&str> {
        self.0.strip_prefix(VERBATIM_INDENT)
    }

    /// Renders the text, calling `run` to format each span.
    pub fn write(&self, run: impl Fn(Style, &str) -> String) -> String {
        let runs = self.0.split('`').zip([Style::Plain, Style::Code].into_iter().cycle());
        runs.map(|(text, style)| run(style, text)).collect()
    }

    /// Returns the stored string, including the backticks around its code spans.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Splits the text into words, so that texts can be compared by the names in them.
    pub(crate) fn words(&self) -> impl Iterator<Item = &str> {
        self.0.split([' ', '`', ',', ':', ';']).filter(|word| !word.is_empty())
    }

    /// Returns the spans in backticks.
    pub(crate) fn code_spans(&self) -> impl Iterator<Item = &str> {
        self.0.split('`').skip(1).step_by(2)
    }

    /// Replaces the code span `old` with `new`, to reuse the text for a different host or member.
    pub(crate) fn renamed(&self, old: &str, new: &str) -> Self {
        self.0.replace(&format!("`{old}`"), &format!("`{new}`")).into()
    }
}

/// Redacts a possible password in a URL or word: `root:secret@192.0.2.11` becomes `***@192.0.2.11`.
pub(crate) fn without_userinfo(url: &str) -> Cow<'_, str> {
    match url.rsplit_once('@') {
        Some((user, host)) if user.contains(':') => {
            let scheme = user.find("://").map_or("", |end| user.get(..end + 3).unwrap_or_default());
            format!("{scheme}***@{host}").into()
        }
        _ => url.into(),
    }
}

/// Truncates a text after about `bytes` bytes, and adds an ellipsis if it was longer.
pub(crate) fn shortened(text: &str, bytes: usize) -> String {
    match (bytes..text.len()).find_map(|end| text.get(..end)) {
        Some(start) => format!("{start}…"),
        None => text.to_owned(),
    }
}

/// The rule of [`is_simple_name`], as a hint.
pub(crate) const SIMPLE_NAME: &str = "use up to 48 letters, digits, dots, dashes and underscores, \
    and begin with a letter or a digit";

/// Whether a name can stand as it is in a file name, a command and the subject of a certificate.
pub(crate) fn is_simple_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.len() <= 48
        && name.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it))
}

/// Returns the digest of some bytes, as `sha256sum` prints it.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    let digits: Vec<_> = Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    digits.concat()
}

/// Whether a character must be escaped: control characters, bidirectional marks, and invisible characters,
/// which could make two different names look the same.
pub(crate) fn acts(character: char) -> bool {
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

/// Joins names into an English list: `m1`, `m1 and m2`, or `m1, m2 and m3`.
pub(crate) fn listed(names: impl IntoIterator<Item = impl ToString>) -> String {
    let names: Vec<_> = names.into_iter().map(|name| name.to_string()).collect();
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}
