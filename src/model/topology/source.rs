//! The text of a topology file, for findings that point into it.

use std::ops::Range;
use std::sync::Arc;

use crate::base::finding::code::is_warning;
use crate::base::finding::{Code, Finding, Location};
use crate::base::help::Hint;
use crate::base::text::Text;

/// The distance between two [`SourceText::landmarks`], in characters.
const LANDMARK_DISTANCE: usize = 1024;

/// The name and text of a topology file, which findings point into.
#[derive(Clone, Debug)]
pub(super) struct SourceText {
    file: Arc<str>,
    text: Arc<str>,
    /// Positions at regular distances, so that a finding's line is not counted from the start of the file.
    landmarks: Arc<[TextPosition]>,
}

/// A byte offset in a text, with its line and column as in a [`Location`].
#[derive(Clone, Copy, Debug)]
struct TextPosition {
    byte: usize,
    line: usize,
    column: usize,
}

impl SourceText {
    pub(super) fn new(file: &str, text: &str) -> Self {
        let mut position = TextPosition::START;
        let landmarks = text.char_indices().step_by(LANDMARK_DISTANCE).map(|(byte, _)| {
            position = position.moved_to(byte, text);
            position
        });
        Self { file: file.into(), text: text.into(), landmarks: landmarks.collect() }
    }

    pub(super) fn file(&self) -> &str {
        &self.file
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn location(&self, bytes: Range<usize>) -> Location {
        let passed = self.landmarks.partition_point(|landmark| landmark.byte <= bytes.start);
        let landmark = self.landmarks.get(passed.saturating_sub(1)).unwrap_or(&TextPosition::START);
        let TextPosition { line, column, .. } = landmark.moved_to(bytes.start, &self.text);
        Location { file: Arc::clone(&self.file), line, column, text: Arc::clone(&self.text), bytes }
    }

    /// Creates a finding that points at byte ranges of the text. Codes that begin with `W` are warnings.
    pub(super) fn finding(
        &self,
        code: Code,
        at: impl IntoIterator<Item = Range<usize>>,
        message: impl Into<Text>,
        help: &str,
    ) -> Finding {
        let told = if is_warning(code.as_str()) { Code::warning } else { Code::error };
        let mut finding = told(code, message.into());
        finding.help.extend(Some(help).filter(|help| !help.is_empty()).map(Hint::from));
        finding.at.extend(at.into_iter().map(|at| self.location(at)));
        finding
    }

    pub(super) fn invalid_yaml(
        &self,
        at: Range<usize>,
        message: impl Into<Text>,
        help: &str,
    ) -> Finding {
        self.finding(Code::InvalidYaml, Some(at), message, help)
    }
}

impl TextPosition {
    const START: Self = Self { byte: 0, line: 1, column: 1 };

    /// Returns the position of a later `byte`. An offset that is not that of a character counts as the end of the text.
    fn moved_to(self, byte: usize, text: &str) -> Self {
        let passed = text.get(self.byte..byte).or(text.get(self.byte..)).unwrap_or_default();
        let line = self.line + passed.matches('\n').count();
        let column = match passed.rsplit_once('\n') {
            Some((_, last_line)) => 1 + last_line.chars().count(),
            None => self.column + passed.chars().count(),
        };
        Self { byte, line, column }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn landmarks_do_not_change_a_location() {
        let text = ["é: 1\n".repeat(300), "ü".repeat(2500), "\nend".to_owned()].concat();
        let source = SourceText::new("file", &text);
        for byte in (0..text.len() + 2).step_by(7).chain([text.len()]) {
            let counted = Location::new(&source.file, &source.text, byte..byte);
            assert_eq!(source.location(byte..byte), counted);
        }
    }
}
