//! The text of a topology file, for findings that point into it.

use std::ops::Range;
use std::sync::Arc;

use crate::base::finding::code::is_warning;
use crate::base::finding::{Code, Finding, Location};
use crate::base::help::Hint;
use crate::base::text::Text;

/// The name and text of a topology file, which findings point into.
#[derive(Clone, Debug)]
pub(super) struct SourceText {
    file: Arc<str>,
    text: Arc<str>,
}

impl SourceText {
    pub(super) fn new(file: &str, text: &str) -> Self {
        Self { file: file.into(), text: text.into() }
    }

    pub(super) fn file(&self) -> &str {
        &self.file
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn location(&self, bytes: Range<usize>) -> Location {
        Location::new(&self.file, &self.text, bytes)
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
}
