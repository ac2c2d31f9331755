//! Reads and edits a file of `EnvironmentFile=`, by the rules of systemd's `src/basic/env-file.c`.
//!
//! The file only looks like a shell script. Nothing is expanded, and `export A=1` sets nothing. A `#` after a
//! value is part of the value. Quotes count only at the start of a value, or directly after other quotes.

use std::ops::Range;

use crate::model::etcd_config::text::lines;
use crate::model::etcd_config::text::lines::{BLANKS, is_space};
use crate::model::etcd_config::text::quoting::{Quote, Quoting};
use crate::model::etcd_config::text::traced::{NOTHING, TracedChar, TracedText};
use crate::model::etcd_config::{FileEdit, HostConfigError};

pub(super) struct EnvironmentFile {
    text: TracedText,
    pub assignments: Vec<EnvironmentAssignment>,
}

pub(super) struct EnvironmentAssignment {
    pub name: String,
    pub value: TracedText,
    /// The range of the assignment's lines, including the last line break.
    lines: Range<usize>,
}

impl EnvironmentFile {
    pub(super) fn read(path: &str, text: &str) -> Result<Self, HostConfigError> {
        let text = TracedText::file(path, text);
        let mut assignments = Vec::new();
        let mut follows_continued_comment = false;
        let mut start = 0;
        while start < text.len() {
            let first = text.find(start, |c| !BLANKS.contains(&c));
            let mut end = text.find(first, is_line_break);
            let equals = text.find(first + 1, |c| c == '=' || is_line_break(c));
            let name = text.part(first..equals).trim_end_matches(BLANKS).to_owned();

            if matches!(text.get(first), Some('#' | ';')) {
                follows_continued_comment = is_continued(&text, first..end);
            } else if first < end && text.get(equals) == Some('=') {
                if follows_continued_comment {
                    let why = "a comment ends with a backslash, which hides the next line from \
                               systemd before version 254";
                    return Err(HostConfigError::new(path, why));
                }
                let value;
                (value, end) = read_value(&text, equals + 1);
                if is_name(&name) {
                    assignments.push(EnvironmentAssignment {
                        name,
                        value,
                        lines: start..next_line(&text, end),
                    });
                }
            } else {
                follows_continued_comment &= is_continued(&text, first..end);
            }

            start = next_line(&text, end);
        }
        Ok(Self { text, assignments })
    }

    /// Returns the edit that appends an assignment, with the indentation and quotes that the file already uses.
    pub(super) fn with(&self, name: &str, value: &str) -> FileEdit {
        let text = self.text.text();
        let newline = lines::newline(&text);
        let last = self.assignments.last();
        let last_lines = last.map_or_default(|last| self.text.part(last.lines.clone()));

        let mut quoted =
            self.assignments.iter().filter(|assignment| assignment.value.quote() != Quote::None);
        let is_usual = 2 * quoted.clone().count() > self.assignments.len();
        let quote = match quoted.next_back() {
            Some(assignment) if is_usual => assignment.value.quote(),
            _ => Quote::None,
        };

        let value = Quoting::FileValue.word(quote, value);
        let (text, indentation) = (lines::ended(&text, newline), lines::indentation(&last_lines));
        self.text.edit(format!("{text}{indentation}{name}={value}{newline}"))
    }

    /// Returns the edit that removes the last assignment to a variable.
    pub(super) fn without(&self, name: &str) -> FileEdit {
        let last = self.assignments.iter().rfind(|assignment| assignment.name == name);
        self.text.edit(self.text.with(last.map_or(0..0, |last| last.lines.clone()), ""))
    }
}

/// Whether systemd and shells take this as the name of a variable.
pub(crate) fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| !c.is_ascii_digit()) && text.chars().all(is_in_name)
}

pub(super) fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn is_line_break(c: char) -> bool {
    matches!(c, '\n' | '\r')
}

fn next_line(text: &TracedText, end: usize) -> usize {
    let is_pair = text.get(end) == Some('\r') && text.get(end + 1) == Some('\n');
    text.len().min(end + 1 + usize::from(is_pair))
}

fn is_continued(text: &TracedText, line: Range<usize>) -> bool {
    let is_pair = next_line(text, line.end) == line.end + 2;
    !is_pair && line.rev().take_while(|&at| text.get(at) == Some('\\')).count() % 2 == 1
}

/// Parses the value that begins at `start`. Also returns the position where its last line ends.
fn read_value(text: &TracedText, start: usize) -> (TracedText, usize) {
    let skip_blanks = |at| text.find(at, |c| !BLANKS.contains(&c));
    let mut chars = Vec::new();
    let mut at = skip_blanks(start);
    let mut raw = at..at;
    while let Some(quote) = text.get(at).and_then(Quote::opened_by) {
        raw.end = read_quoted(text, at + 1, quote, &mut chars);
        at = skip_blanks(raw.end);
    }

    // Blanks at the end do not count, unless a backslash follows them.
    let mut kept = chars.len();
    while let Some(c) = text.get(at).filter(|&c| !is_line_break(c)) {
        let end = text.len().min(at + if c == '\\' { 2 } else { 1 });
        let value = if c == '\\' { text.get(at + 1) } else { Some(c) };
        chars.extend(value.filter(|&c| !is_line_break(c)).map(|c| TracedChar::new(c, at..end)));
        if !is_space(c) {
            kept = chars.len();
            raw.end = end;
        }
        at = end;
    }

    chars.truncate(kept);
    (text.derive(Quoting::FileValue, raw, chars), at)
}

/// Reads up to the closing quote, or the end of the file, and returns the position after it.
fn read_quoted(
    text: &TracedText,
    start: usize,
    quote: Quote,
    chars: &mut Vec<TracedChar>,
) -> usize {
    let mut at = start;
    while let Some(c) = text.get(at).filter(|&c| Quote::opened_by(c) != Some(quote)) {
        let is_escape = c == '\\' && quote == Quote::Double;
        match text.get(at + 1) {
            Some('\n') | None if is_escape => at += 1,
            Some(next @ ('"' | '\\' | '`' | '$')) if is_escape => {
                chars.push(TracedChar::new(next, at..at + 2).quoted(quote));
                at += 1;
            }
            _ => chars.push(TracedChar::new(c, at..at + 1).quoted(quote)),
        }
        at += 1;
    }

    if at == start {
        chars.push(TracedChar::new(NOTHING, at..at).quoted(quote));
    }
    text.len().min(at + 1)
}

#[cfg(test)]
mod tests;
