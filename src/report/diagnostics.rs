//! Findings in the JSON that commands print with `--format json`.

use serde_json::{Value, json};

use crate::base::finding::{Finding, Location, Severity};

/// The `formatVersion` in the JSON of commands such as `status` and `backup`. Fields are only ever added.
pub(crate) const OUTPUT_VERSION: &str = "1.0";

/// Converts findings to the JSON array of the `diagnostics` field.
pub(crate) fn diagnostics(findings: &[Finding]) -> Value {
    findings.iter().map(diagnostic).collect()
}

fn diagnostic(finding: &Finding) -> Value {
    let range = |at: &Location| {
        let end = Location::new(&at.file, &at.text, at.bytes.end..at.bytes.end);
        let (start, end) = (position(at), position(&end));
        json!({ "file": at.file, "label": finding.message, "start": start, "end": end })
    };

    json!({
        "severity": if finding.severity == Severity::Warning { "warning" } else { "error" },
        "code": finding.code,
        "message": finding.message,
        "details": finding.details,
        "waysOut": finding.help,
        "file": finding.at.first().map(|at| &at.file),
        "ranges": finding.at.iter().map(range).collect::<Value>(),
    })
}

fn position(at: &Location) -> Value {
    json!({ "line": at.line, "column": at.column, "byte": at.bytes.start })
}
