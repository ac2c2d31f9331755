//! A journal's lines in a form that is the same for every format.

use crate::model::cluster::action::Action;

/// A line of a journal, as `show` prints it.
#[derive(Debug)]
pub(crate) struct ParsedJournalLine {
    pub(crate) at: String,
    pub(crate) text: String,
    /// The plan that the line holds, as JSON.
    pub(crate) plan: Option<String>,
    pub(crate) kind: JournalLineKind,
}

/// The kind of event that a journal line records.
#[derive(Debug)]
pub(crate) enum JournalLineKind {
    Begin {
        by: String,
    },
    Act(Box<Action>),
    /// The end of a run, with the code of its first finding, if any.
    End {
        code: Option<String>,
    },
    Shortfall,
    Other,
}
