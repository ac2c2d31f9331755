//! What is wrong with a file, and where.

use std::ops::Range;
use std::sync::Arc;

use crate::finding::{Finding, Location, Severity};
use crate::text::Text;
use crate::topology::places::Node;

/// The file that findings point into.
#[derive(Clone, Debug)]
pub(super) struct Source {
    file: Arc<str>,
    text: Arc<str>,
}

impl Source {
    pub(super) fn new(file: &str, text: &str) -> Self {
        Self { file: file.into(), text: text.into() }
    }

    /// A finding that points at byte ranges of the text. Codes that begin with `W` are warnings.
    pub(super) fn finding(
        &self,
        code: &'static str,
        at: impl IntoIterator<Item = Range<usize>>,
        message: impl Into<Text>,
        help: &str,
    ) -> Finding {
        let told = if code.starts_with('W') { Finding::warning } else { Finding::error };
        let mut finding = told(code, message.into());
        finding.help.extend(Some(help).filter(|help| !help.is_empty()).map(Text::from));
        finding.at.extend(at.into_iter().map(|at| Location::new(&self.file, &self.text, at)));
        finding
    }
}

/// Everything that is wrong with a file.
#[derive(Debug)]
pub(super) struct Findings {
    /// In the order of the text.
    pub(super) list: Vec<Finding>,
    source: Source,
    pub(super) places: Node,
}

impl Findings {
    pub(super) fn new(source: Source, places: Node, list: Vec<Finding>) -> Self {
        Self { list, source, places }
    }

    /// Reports a problem at some values, each given as a JSON pointer: `/members/0/name`, or
    /// `/members/0/name#` for the key. Does nothing if one of the values was already refused.
    pub(super) fn tell<const N: usize>(
        &mut self,
        code: &'static str,
        at: [&str; N],
        message: impl Into<Text>,
        help: impl AsRef<str>,
    ) {
        let ranges = at.map(|at| self.places.range(at));
        if ranges.iter().all(Option::is_some) {
            let ranges = ranges.map(Option::unwrap_or_default);
            self.list.push(self.source.finding(code, ranges, message, help.as_ref()));
        }
    }

    /// Whether nothing so far makes the file invalid.
    pub(super) fn are_warnings(&self) -> bool {
        self.list.iter().all(|finding| finding.severity == Severity::Warning)
    }

    /// Suppresses further findings about this value and its children.
    pub(super) fn refuse(&mut self, at: &str) {
        self.places.part(at).is_refused = true;
    }
}
