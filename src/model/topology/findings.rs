//! Collects the errors and warnings about a topology file, each with its position.

use crate::base::finding::{Code, Finding, Location, Severity};
use crate::base::text::Text;
use crate::model::topology::source::SourceText;
use crate::model::topology::yaml_positions::{PositionTree, escaped};

/// The findings about a topology file, with the source positions needed to report more.
#[derive(Debug)]
pub(super) struct TopologyFindings {
    /// The findings, in the order in which they were reported.
    pub(super) list: Vec<Finding>,
    pub(super) source: SourceText,
    pub(super) positions: PositionTree,
}

impl TopologyFindings {
    /// Creates an empty collection, for values whose positions in the text are unknown.
    pub(super) fn without_positions(source: SourceText) -> Self {
        Self { list: Vec::new(), source, positions: PositionTree::default() }
    }

    /// Reports a problem at some values, each given as a JSON pointer: `/members/0/name`, or
    /// `/members/0/name#` for the key. Does nothing if one of the values was already refused.
    pub(super) fn report<const N: usize>(
        &mut self,
        code: Code,
        at: [&str; N],
        message: impl Into<Text>,
        help: impl AsRef<str>,
    ) {
        if let Some(at) = at.into_iter().map(|at| self.location(at)).collect() {
            let finding = self.source.finding(code, None, message, help.as_ref());
            self.list.push(Finding { at, ..finding });
        }
    }

    /// Reports a key of a section that resembles the key `meant`.
    pub(super) fn misspelt(&mut self, section: &str, key: &str, meant: &str) {
        let (at, help) =
            (format!("{section}/{}#", escaped(key)), format!("did you mean `{meant}`?"));
        self.report(Code::UnknownField, [&at], format!("unknown field `{key}`"), help);
    }

    pub(super) fn invalid_value(&mut self, section: &str, key: &str, help: &str) {
        let message = format!("invalid value of `{key}`");
        self.report(Code::InvalidFieldValue, [&format!("{section}/{key}")], message, help);
    }

    /// Returns where a value is written, in this file or one that it extends. A refused value has no location.
    pub(super) fn location(&self, at: &str) -> Option<Location> {
        self.positions.location(at, &self.source)
    }

    /// Whether all findings so far are warnings, so that the file is still valid.
    pub(super) fn are_warnings(&self) -> bool {
        self.list.iter().all(|finding| finding.severity == Severity::Warning)
    }

    /// Suppresses further findings about this value and its children.
    pub(super) fn refuse(&mut self, at: &str) {
        self.positions.part(at).is_refused = true;
    }
}
