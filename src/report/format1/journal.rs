//! A journal of format 1.

use serde::Deserialize;
use serde_json::Value;

use crate::base::json;
use crate::model::cluster::member::MemberId;
use crate::report::format1::plan::StepId;
use crate::report::journal_line::{JournalLineKind, ParsedJournalLine};

#[derive(Deserialize)]
struct Format1JournalLine {
    at: String,
    #[serde(flatten)]
    entry: Format1JournalEntry,
}

#[derive(Deserialize)]
#[serde(tag = "entry", rename_all = "camelCase")]
enum Format1JournalEntry {
    /// The start of a run. Only the first run of a plan holds the plan.
    Begun {
        by: String,
        plan: Option<Value>,
    },
    Intent {
        step: StepId,
        act: String,
        member: String,
        via: Option<MemberId>,
    },
    Outcome {
        step: StepId,
        outcome: Format1StepOutcome,
    },
    Stopped {
        code: String,
        reason: String,
    },
    Complete,
}

#[derive(Deserialize, strum::Display)]
#[serde(rename_all = "camelCase")]
enum Format1StepOutcome {
    #[strum(to_string = "already done")]
    AlreadyDone,
    #[strum(to_string = "done")]
    Completed,
}

/// Parses a journal line of format 1. Returns `None` if it is damaged or has a different format.
pub(crate) fn journal_line(line: &str) -> Option<ParsedJournalLine> {
    let Format1JournalLine { at, entry } = json::read(line).ok()?;

    let text = match &entry {
        Format1JournalEntry::Begun { by, plan: Some(plan) } => {
            format!("{by} applies plan {}", plan.get("planID")?.as_str()?)
        }
        Format1JournalEntry::Begun { by, plan: None } => format!("{by} continues"),
        Format1JournalEntry::Intent { step, act, member, via } => {
            let via = via.map_or_default(|id| format!(", sent to member {id}"));
            format!("step {}: {act} {member}{via}", step.0)
        }
        Format1JournalEntry::Outcome { step, outcome } => format!("step {}: {outcome}", step.0),
        Format1JournalEntry::Stopped { code, reason } => format!("{code}: {reason}"),
        Format1JournalEntry::Complete => "every step is done".to_owned(),
    };

    let kind = match &entry {
        Format1JournalEntry::Begun { by, .. } => JournalLineKind::Begin { by: by.clone() },
        Format1JournalEntry::Stopped { code, .. } => {
            JournalLineKind::End { code: Some(code.clone()) }
        }
        Format1JournalEntry::Complete => JournalLineKind::End { code: None },
        Format1JournalEntry::Intent { .. } | Format1JournalEntry::Outcome { .. } => {
            JournalLineKind::Other
        }
    };
    let plan = match entry {
        Format1JournalEntry::Begun { plan, .. } => plan.map(|plan| plan.to_string()),
        _ => None,
    };

    Some(ParsedJournalLine { at, text, plan, kind })
}
