//! Errors, refusals and warnings reported to the user.
//!
//! The code that detects a problem builds the whole finding, so code, message, numbers and help are in one
//! place. The program acts on a finding's code and severity, and uses its message only to recognize a duplicate.

pub(crate) mod code;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::help::markup::HintMarkup;
use crate::base::help::{Hint, StockHint};
use crate::base::text::Text;

pub(crate) use code::Code;

/// An error, refusal or warning reported to the user.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// The severity of the finding.
    pub severity: Severity,
    /// The code to pass to `etcdplan explain`: `E0310`.
    pub code: Cow<'static, str>,
    /// A summary of the problem that names its subject.
    pub message: Text,
    /// The evidence, such as numbers, names, or a server's error message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<Text>,
    /// Hints on how to fix the problem.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<Text>")]
    pub help: Vec<Hint>,
    /// The file locations that the finding refers to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub at: Vec<Location>,
    /// What only `apply` can check, if that is the whole finding: "the CA's key".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deferred: Option<Text>,
}

/// How bad a finding is. It decides the exit code.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// Worth knowing, but blocks nothing.
    Warning,
    /// Refused for now, but it may clear by itself, so a run waits.
    NotYet,
    /// A rule forbids the operation.
    Refusal,
    /// Something could not be read, reached or done, or `doctor` found a problem that needs action.
    Error,
}

/// A place in a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Location {
    /// The file as the user named it.
    pub file: Arc<str>,
    /// The line number, counted from 1.
    pub line: usize,
    /// The column in characters, counted from 1.
    pub column: usize,
    /// The whole text of the file, to show the lines around it.
    #[serde(skip)]
    pub text: Arc<str>,
    /// The byte range of the location in `text`.
    #[serde(skip)]
    pub bytes: Range<usize>,
}

/// A set of findings, indexed by their messages and the files that they point into.
#[derive(Debug, Default)]
pub(crate) struct FindingSet(BTreeMap<(Text, Option<Arc<str>>), Vec<Finding>>);

/// Returns the findings as `Ok` if all of them are warnings, and as `Err` otherwise.
pub fn permit(findings: Vec<Finding>) -> Result<Vec<Finding>, Vec<Finding>> {
    let is_safe = findings.iter().all(|finding| finding.severity == Severity::Warning);
    if is_safe { Ok(findings) } else { Err(findings) }
}

impl Finding {
    /// Creates a warning, which blocks nothing.
    pub fn warning(code: &'static str, message: impl Into<Text>) -> Self {
        Self::new(Severity::Warning, code, message)
    }

    /// Creates a temporary refusal, for a condition that may clear by itself.
    pub fn not_yet(code: &'static str, message: impl Into<Text>) -> Self {
        Self::new(Severity::NotYet, code, message)
    }

    /// Creates a refusal, for an operation that a rule forbids.
    pub fn refusal(code: &'static str, message: impl Into<Text>) -> Self {
        Self::new(Severity::Refusal, code, message)
    }

    /// Creates an error, for something that could not be read, reached or done.
    pub fn error(code: &'static str, message: impl Into<Text>) -> Self {
        Self::new(Severity::Error, code, message)
    }

    fn new(severity: Severity, code: &'static str, message: impl Into<Text>) -> Self {
        Self {
            severity,
            code: code.into(),
            message: message.into(),
            details: Vec::new(),
            help: Vec::new(),
            at: Vec::new(),
            deferred: None,
        }
    }

    /// Adds a line of evidence.
    #[must_use]
    pub fn detail(mut self, line: impl Into<Text>) -> Self {
        self.details.push(line.into());
        self
    }

    /// Adds a hint on how to fix the problem.
    #[must_use]
    pub fn help(mut self, hint: impl Into<Hint>) -> Self {
        self.help.push(hint.into());
        self
    }

    /// Adds lines of evidence.
    #[must_use]
    pub fn details(mut self, lines: impl IntoIterator<Item = impl Into<Text>>) -> Self {
        self.details.extend(lines.into_iter().map(Into::into));
        self
    }

    pub(crate) fn is(&self, code: Code) -> bool {
        self.code == code.as_str()
    }

    pub(crate) fn is_any_of(&self, codes: &[Code]) -> bool {
        codes.iter().any(|code| self.is(*code))
    }

    /// Whether two findings report the same problem, so that only one of them needs to be shown.
    ///
    /// The message decides, because it names the subject. One problem can be a refusal in one check and a warning with
    /// another code in the next, and its details can change between observations.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self.message == other.message
    }

    /// Whether one of `others` reports the same problem.
    pub(crate) fn is_among<'f>(&self, others: impl IntoIterator<Item = &'f Self>) -> bool {
        others.into_iter().any(|other| self.is_same_as(other))
    }

    pub(crate) fn into_warning(self) -> Self {
        Self { severity: Severity::Warning, ..self }
    }

    pub(crate) fn into_error(self) -> Self {
        Self { severity: Severity::Error, ..self }
    }

    /// Returns the message, the details and the text of each hint.
    pub fn lines(&self) -> impl Iterator<Item = Text> {
        let evidence = [&self.message].into_iter().chain(&self.details).cloned();
        evidence.chain(self.help.iter().map(Hint::text))
    }

    /// Removes a stock hint, and returns whether the finding had it.
    pub(crate) fn withdraw(&mut self, remedy: StockHint) -> bool {
        self.help.extract_if(.., |help| StockHint::stored_as(help) == Some(remedy)).count() > 0
    }

    /// Adds other findings as details, and copies their hints. Hints that differ only in a command are added once.
    pub(crate) fn with_causes(mut self, causes: impl IntoIterator<Item = Self>) -> Self {
        let (mut told, mut advised) = (BTreeSet::new(), BTreeSet::new());
        let gist = |help: &Hint| HintMarkup::from(help).without_commands();
        for Self { message, details, help, .. } in causes {
            self.details.extend(
                [message].into_iter().chain(details).filter(|line| told.insert(line.clone())),
            );
            self.help.extend(help.into_iter().filter(|line| advised.insert(gist(line))));
        }
        self
    }
}

impl Code {
    /// Creates a warning, which blocks nothing.
    pub(crate) fn warning(self, message: impl Into<Text>) -> Finding {
        Finding::warning(self.as_str(), message)
    }

    /// Creates a temporary refusal, for a condition that may clear by itself.
    pub(crate) fn not_yet(self, message: impl Into<Text>) -> Finding {
        Finding::not_yet(self.as_str(), message)
    }

    /// Creates a refusal, for an operation that a rule forbids.
    pub(crate) fn refusal(self, message: impl Into<Text>) -> Finding {
        Finding::refusal(self.as_str(), message)
    }

    /// Creates an error, for something that could not be read, reached or done.
    pub(crate) fn error(self, message: impl Into<Text>) -> Finding {
        Finding::error(self.as_str(), message)
    }

    /// Creates a `doctor` finding that needs action. It has the severity of an error, but the code of a warning.
    pub(crate) fn problem(self, message: impl Into<Text>) -> Finding {
        Finding::error(self.as_str(), message)
    }
}

impl FindingSet {
    pub(crate) fn contains(&self, finding: &Finding) -> bool {
        self.0.get(&Self::key(finding)).is_some_and(|similar| similar.contains(finding))
    }

    /// Adds a finding, and returns whether it is new.
    pub(crate) fn insert(&mut self, finding: &Finding) -> bool {
        let is_new = !self.contains(finding);
        if is_new {
            self.0.entry(Self::key(finding)).or_default().push(finding.clone());
        }
        is_new
    }

    fn key(finding: &Finding) -> (Text, Option<Arc<str>>) {
        (finding.message.clone(), finding.at.first().map(|at| Arc::clone(&at.file)))
    }
}

impl Location {
    /// Returns the location of a byte range in a file's text.
    pub fn new(file: &Arc<str>, text: &Arc<str>, bytes: Range<usize>) -> Self {
        let before = text.get(..bytes.start).unwrap_or(text);
        let line = before.rsplit('\n').next().unwrap_or_default();
        Self {
            line: 1 + before.matches('\n').count(),
            column: 1 + line.chars().count(),
            file: Arc::clone(file),
            text: Arc::clone(text),
            bytes,
        }
    }
}

/// Lets `?` convert a single finding in a function that returns a list.
impl From<Finding> for Vec<Finding> {
    fn from(finding: Finding) -> Self {
        vec![finding]
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message.as_str())?;
        self.details.iter().try_for_each(|line| write!(f, "\n  {}", line.as_str()))?;
        self.help.iter().try_for_each(|line| write!(f, "\n  help: {}", line.text().as_str()))
    }
}

impl std::error::Error for Finding {}
