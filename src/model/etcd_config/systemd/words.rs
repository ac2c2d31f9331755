//! Splits text into words as systemd's `src/basic/extract-word.c` does.
//!
//! Unlike in a shell, a backslash also works between single quotes.

use crate::model::etcd_config::text::lines::is_space;
use crate::model::etcd_config::text::quoting::{Quote, Quoting};
use crate::model::etcd_config::text::traced::{NOTHING, TracedChar, TracedText};

/// How backslash escapes are interpreted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EscapeMode {
    /// C escapes are decoded, and any other escape is an error. Used for `Environment=`, other lists of words, and
    /// quadlet keys.
    Strict,
    /// C escapes are decoded, and any other escape stays as it is. Used for `ExecStart=`.
    Lenient,
    /// A backslash protects the next character, and a quote need not be closed. Used for the value of `$NAME`.
    Simple,
}

pub(super) struct SplitWords {
    /// The words before the first error.
    pub words: Vec<TracedText>,
    pub is_valid: bool,
}

pub(super) fn split(text: &TracedText, escapes: EscapeMode) -> SplitWords {
    let mut words = Vec::new();
    let mut at = text.find(0, |c| !is_space(c));
    while at < text.len() {
        let Some((word, end)) = read_word(text, at, escapes) else {
            return SplitWords { words, is_valid: false };
        };
        words.push(word);
        at = text.find(end, |c| !is_space(c));
    }
    SplitWords { words, is_valid: true }
}

fn read_word(text: &TracedText, start: usize, escapes: EscapeMode) -> Option<(TracedText, usize)> {
    let mut chars = Vec::new();
    let mut quote = Quote::None;
    let mut at = start;
    while let Some(c) = text.get(at).filter(|&c| quote != Quote::None || !is_space(c)) {
        match Quote::opened_by(c) {
            Some(opened) if quote == Quote::None => {
                quote = opened;
                if text.get(at + 1) == Some(c) {
                    chars.push(TracedChar::new(NOTHING, at + 1..at + 1).quoted(quote));
                }
            }
            Some(closed) if closed == quote => quote = Quote::None,
            _ if c == '\\' => {
                let meant = read_escape(text, at, escapes)?;
                at = meant.last()?.at.end;
                chars.extend(meant.into_iter().map(|c| c.quoted(quote)));
                continue;
            }
            _ => chars.push(text.copy(at)?.quoted(quote)),
        }
        at += 1;
    }

    if escapes != EscapeMode::Simple {
        return (quote == Quote::None)
            .then(|| (text.derive(Quoting::UnitWord, start..at, chars), at));
    }
    if chars.is_empty() {
        chars.push(TracedChar::new(NOTHING, at..at).quoted(quote));
    }
    Some((text.derive(Quoting::SplitWord, start..at, chars), at))
}

/// Decodes the escape sequence that begins with the backslash at `at`.
fn read_escape(text: &TracedText, at: usize, escapes: EscapeMode) -> Option<Vec<TracedChar>> {
    match (escapes, text.copy(at + 1)) {
        (EscapeMode::Simple, Some(next)) => Some(vec![TracedChar { at: at..at + 2, ..next }]),
        (EscapeMode::Simple, None) => Some(vec![TracedChar::new(NOTHING, at..at + 1)]),
        (EscapeMode::Strict, _) => Some(vec![read_c_escape(text, at)?]),
        (EscapeMode::Lenient, next) => Some(match read_c_escape(text, at) {
            Some(c) => vec![c],
            None => text.copy(at).into_iter().chain(next).collect(),
        }),
    }
}

fn read_c_escape(text: &TracedText, at: usize) -> Option<TracedChar> {
    let simple = |c| Some(TracedChar::new(c, at..at + 2));
    let letter = text.get(at + 1)?;
    let (digits, radix) = match letter {
        'a' => return simple('\x07'),
        'b' => return simple('\x08'),
        'f' => return simple('\x0c'),
        'n' => return simple('\n'),
        'r' => return simple('\r'),
        's' => return simple(' '),
        't' => return simple('\t'),
        'v' => return simple('\x0b'),
        '\\' | '"' | '\'' => return simple(letter),
        'x' => (at + 2..at + 4, 16),
        'u' => (at + 2..at + 6, 16),
        'U' => (at + 2..at + 10, 16),
        '0'..='3' => (at + 1..at + 4, 8),
        _ => return None,
    };

    let whole = at..digits.end;
    let mut code = 0;
    for at in digits {
        code = code * radix + text.get(at)?.to_digit(radix)?;
    }

    if code >= 0x80 && !matches!(letter, 'u' | 'U') {
        return Some(TracedChar::unknown("an escaped byte that is not ASCII", whole));
    }
    char::from_u32(code).filter(|&c| c != NOTHING).map(|c| TracedChar::new(c, whole))
}
