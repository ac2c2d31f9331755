//! A journal of format 1.

use serde::Deserialize;
use serde_json::Value;

use crate::backend::journal::{LineKind, ShownLine};
use crate::cluster::member::MemberId;
use crate::compat::format1::plan::StepId;

#[derive(Deserialize)]
struct Line {
    at: String,
    #[serde(flatten)]
    entry: Entry,
}

#[derive(Deserialize)]
#[serde(tag = "entry", rename_all = "camelCase")]
enum Entry {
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
        outcome: Outcome,
    },
    Stopped {
        code: String,
        reason: String,
    },
    Complete,
}

#[derive(Deserialize, strum::Display)]
#[serde(rename_all = "camelCase")]
enum Outcome {
    #[strum(to_string = "already done")]
    AlreadyDone,
    #[strum(to_string = "done")]
    Completed,
}

/// Parses a journal line of format 1. Returns `None` if it is damaged or has a different format.
pub(crate) fn journal_line(line: &str) -> Option<ShownLine> {
    let Line { at, entry } = serde_json::from_str(line).ok()?;

    let text = match &entry {
        Entry::Begun { by, plan: Some(plan) } => {
            format!("{by} applies plan {}", plan.get("planID")?.as_str()?)
        }
        Entry::Begun { by, plan: None } => format!("{by} continues"),
        Entry::Intent { step, act, member, via } => {
            let via = via.map(|id| format!(", sent to member {id}")).unwrap_or_default();
            format!("step {}: {act} {member}{via}", step.0)
        }
        Entry::Outcome { step, outcome } => format!("step {}: {outcome}", step.0),
        Entry::Stopped { code, reason } => format!("{code}: {reason}"),
        Entry::Complete => "every step is done".to_owned(),
    };

    let kind = match &entry {
        Entry::Begun { by, .. } => LineKind::Begin { by: by.clone() },
        Entry::Stopped { code, .. } => LineKind::End { code: Some(code.clone()) },
        Entry::Complete => LineKind::End { code: None },
        Entry::Intent { .. } | Entry::Outcome { .. } => LineKind::Other,
    };
    let plan = match entry {
        Entry::Begun { plan, .. } => plan.map(|plan| plan.to_string()),
        _ => None,
    };

    Some(ShownLine { at, text, plan, kind })
}
