//! Preserves the layout of a file when words and lines are added or removed.

use crate::model::etcd_config::FileEdit;
use crate::model::etcd_config::text::traced::FileSplice;

pub(in crate::model::etcd_config) const BLANKS: [char; 2] = [' ', '\t'];

/// Whether systemd treats a character as whitespace.
pub(in crate::model::etcd_config) fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r')
}

/// Returns the line ending that a file uses.
pub(in crate::model::etcd_config) fn newline(text: &str) -> &'static str {
    if text.contains("\r\n") { "\r\n" } else { "\n" }
}

/// Returns the text after the last line break.
pub(in crate::model::etcd_config) fn last_line(text: &str) -> &str {
    text.rsplit('\n').next().unwrap_or_default()
}

/// Returns the blanks with which a line begins.
pub(in crate::model::etcd_config) fn indentation(line: &str) -> &str {
    line.strip_suffix(line.trim_start_matches(BLANKS)).unwrap_or_default()
}

/// Returns the text prepared for appending a line: its last line ends with a line break, and is not
/// continued by a backslash.
pub(in crate::model::etcd_config) fn ended(text: &str, newline: &str) -> String {
    let mut text = text.to_owned();
    if !text.is_empty() && !text.ends_with('\n') {
        text.push_str(newline);
    }
    let last = text.lines().next_back().unwrap_or_default();
    if (last.len() - last.trim_end_matches('\\').len()) % 2 == 1 {
        text.push_str(newline);
    }
    text
}

impl FileSplice {
    pub(in crate::model::etcd_config) fn into_edit(self) -> FileEdit {
        FileEdit { path: self.path, text: [self.before, self.new, self.after].concat() }
    }

    fn newline(&self) -> &'static str {
        newline(if self.before.contains('\n') { &self.before } else { &self.after })
    }

    /// After the removal of a word, also removes its blanks, or its whole line if the word was alone on it.
    pub(in crate::model::etcd_config) fn without_gap(mut self) -> Self {
        let head = last_line(&self.before);
        let (tail, rest) = self.after.split_once('\n').unwrap_or((&self.after, ""));
        let is_first = head.trim_matches(BLANKS).is_empty();
        let trimmed = self.before.trim_end_matches(BLANKS).to_owned();

        if is_first && tail.trim() == "\\" {
            (self.before, self.after) = (trimmed, rest.to_owned());
        } else if is_first && tail.trim().is_empty() {
            (self.before, self.after) = (not_continued(&trimmed), rest.to_owned());
        } else if is_first || trimmed == self.before {
            self.after.drain(..indentation(&self.after).len());
        } else if !trimmed.ends_with('\\') {
            self.before = trimmed;
        }
        self
    }

    /// Moves added words to their own line if the previous flag begins a line too. `last` is the splice that would
    /// remove that flag, and gives its indentation.
    pub(in crate::model::etcd_config) fn like(self, last: &Self, is_in_unit: bool) -> Self {
        let head = last_line(&last.before);
        if !head.trim_matches(BLANKS).is_empty() {
            return self;
        }
        // Between the quotes of an environment file, a line break needs no backslash.
        let is_continued = is_in_unit || last.before.trim_end().ends_with('\\');
        self.on_next_line(if is_continued { " \\" } else { "" }, head)
    }

    /// Moves added words to their own line. `continuation` is appended to the previous line.
    pub(in crate::model::etcd_config) fn on_next_line(
        mut self,
        continuation: &str,
        indentation: &str,
    ) -> Self {
        if let Some(words) = self.new.strip_prefix(' ') {
            self.new = format!("{continuation}{}{indentation}{words}", self.newline());
        }
        self
    }
}

/// Removes the continuation backslash from the last line that is not a comment.
fn not_continued(text: &str) -> String {
    let mut lines: Vec<String> = text.split_inclusive('\n').map(str::to_owned).collect();
    if let Some(line) = lines.iter_mut().rfind(|line| !line.trim_start().starts_with(['#', ';']))
        && let Some((head, ending)) = line.rsplit_once('\\')
        && matches!(ending, "\n" | "\r\n")
    {
        *line = format!("{}{ending}", head.trim_end_matches(BLANKS));
    }
    lines.concat()
}
