//! Reads and edits one section of a unit file or drop-in, by the rules of systemd's `conf-parser.c`.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::model::etcd_config::disk_overlay::file_name;
use crate::model::etcd_config::text::lines;
use crate::model::etcd_config::text::lines::is_space;
use crate::model::etcd_config::text::quoting::Quoting;
use crate::model::etcd_config::text::traced::{TracedChar, TracedText};
use crate::model::etcd_config::{FetchedFile, FileEdit};

pub(super) struct UnitFile {
    pub path: String,
    text: TracedText,
    section: &'static str,
    pub directives: Vec<Directive>,
}

/// A `Name=value` entry of a unit file, which may span several lines.
#[derive(Clone)]
pub(super) struct Directive {
    pub file: String,
    pub name: String,
    pub value: TracedText,
    /// The range of the directive's lines, including the last line break.
    lines: Range<usize>,
}

impl UnitFile {
    pub(super) fn read(path: &str, text: &str, section: &'static str) -> Self {
        let text = TracedText::file(path, text);
        let mut directives = Vec::new();
        let mut is_in_section = false;
        for (lines, line) in joined_lines(&text) {
            let line = trimmed(&line);
            if line.get(0) == Some('[') {
                is_in_section = line.text() == format!("[{section}]");
            } else if is_in_section && let Some((name, value)) = line.assignment() {
                let (file, name) = (path.to_owned(), name.trim_end().to_owned());
                directives.push(Directive { file, name, value: trimmed(&value), lines });
            }
        }
        Self { path: path.to_owned(), text, section, directives }
    }

    /// Returns the edit that adds lines after the last directive called `name`, or else at the end of the section.
    pub(super) fn with(&self, name: &str, new: &str) -> FileEdit {
        let text = self.text.text();
        let newline = lines::newline(&text);
        let new = new.replace("\r\n", "\n").replace('\n', newline);

        let alike = self.directives.iter().rfind(|directive| directive.name == name);
        let Some(last) = alike.or(self.directives.last()) else {
            let text = lines::ended(&text, newline);
            return self.text.edit(format!("{text}[{}]{newline}{new}{newline}", self.section));
        };

        let before = lines::ended(&self.text.part(0..last.lines.end), newline);
        let after = self.text.part(last.lines.end..self.text.len());
        let last = self.written(last);
        self.text.edit(format!("{before}{}{new}{newline}{after}", lines::indentation(&last)))
    }

    pub(super) fn without(&self, directive: &Directive) -> FileEdit {
        self.text.edit(self.text.with(directive.lines.clone(), ""))
    }

    /// Returns a directive exactly as it is written in the file.
    pub(super) fn written(&self, directive: &Directive) -> String {
        self.text.part(directive.lines.clone())
    }
}

/// Parses the section called `name` in each file.
pub(super) fn sections(files: &[FetchedFile], name: &'static str) -> Vec<UnitFile> {
    let read =
        |file: &FetchedFile| UnitFile::read(&file.path, file.text.as_deref().unwrap_or(""), name);
    files.iter().map(read).collect()
}

/// Returns the directives with this name after the last empty one, which resets them.
pub(super) fn list<'a>(files: &'a [UnitFile], name: &str) -> Vec<&'a Directive> {
    let all = files.iter().flat_map(|file| &file.directives);
    let all: Vec<_> = all.filter(|directive| directive.name == name).collect();
    all.rsplit(|directive| directive.value.text().is_empty()).next().unwrap_or(&[]).to_vec()
}

/// Returns the lines without comments. A backslash at the end of a line becomes a blank, and joins it to the next one
/// that is not a comment.
fn joined_lines(text: &TracedText) -> Vec<(Range<usize>, TracedText)> {
    let mut joined = Vec::new();
    let mut chars: Vec<TracedChar> = Vec::new();
    let mut start = usize::from(text.get(0) == Some('\u{feff}'));
    let mut lines = start..start;
    while start < text.len() {
        let end = text.find(start, |c| matches!(c, '\n' | '\r'));
        let is_pair = matches!(text.part(end..end + 2).as_str(), "\r\n" | "\n\r");
        let line = start..end;
        start = text.len().min(end + 1 + usize::from(is_pair));
        if text.part(line.clone()).trim_start_matches(is_space).starts_with(['#', ';']) {
            continue;
        }

        lines = if chars.is_empty() { line.start } else { lines.start }..start;
        chars.extend(line.filter_map(|at| text.copy(at)));
        let backslashes = chars.iter().rev().take_while(|c| c.value == '\\').count();
        if backslashes % 2 == 1
            && let Some(last) = chars.last_mut()
        {
            last.value = ' ';
        } else {
            let line = text.derive(Quoting::Verbatim, lines.clone(), std::mem::take(&mut chars));
            joined.push((lines.clone(), line));
        }
    }

    if !chars.is_empty() {
        joined.push((lines.clone(), text.derive(Quoting::Verbatim, lines, chars)));
    }
    joined
}

fn trimmed(text: &TracedText) -> TracedText {
    let start = text.find(0, |c| !is_space(c));
    let last = text.chars().iter().rposition(|c| !is_space(c.value));
    text.slice(start..last.map_or(start, |last| last + 1))
}

/// Whether the value of a boolean directive is true.
pub(super) fn is_yes(value: &str) -> bool {
    matches!(value.to_lowercase().as_str(), "1" | "yes" | "y" | "true" | "t" | "on")
}

/// Sorts drop-ins by their file names. The first of each name hides the others, and a link to `/dev/null` masks it.
pub(super) fn drop_ins_in_effect(found: impl Iterator<Item = FetchedFile>) -> Vec<FetchedFile> {
    let mut by_name = BTreeMap::new();
    for file in found {
        by_name.entry(file_name(&file.path).to_owned()).or_insert(file);
    }
    by_name.into_values().filter(|file| file.real_path != "/dev/null").collect()
}
