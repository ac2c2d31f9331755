//! The recordings, plans and journals of the first release, which have `formatVersion` 1.
//!
//! They are converted when a file is read. No module below this one knows the format.
//!
//! | file | becomes |
//! |---|---|
//! | a recording | an observation |
//! | a plan that is shown | a report of what it says: it may have steps that no longer exist |
//! | a plan that is applied | a refusal, which asks for a new plan |
//! | a journal | lines of text, and its plan |

mod journal;
mod plan;
mod recording;
mod report;

use crate::base::finding::{Code, Finding};
use crate::base::json;

pub(crate) use journal::journal_line;
pub(crate) use plan::Format1Plan;
pub(crate) use recording::observation;

/// Whether `text` is a plan or a recording of format 1.
pub(crate) fn is_format_of(text: &str) -> bool {
    json::format_version(text).is_ok_and(|version| version.split('.').next() == Some("1"))
}

/// Refuses to apply a plan of format 1.
pub(crate) fn cannot_apply() -> Finding {
    Code::StalePlan
        .refusal("this plan has format 1, which can be shown but no longer applied")
        .help(plan::HELP)
}
