//! Turns the bytes of one file into YAML values with their positions.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::base::finding::{Code, Finding};
use crate::base::input::{Decoded, Input, decode};
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::paste_errors;
use crate::model::topology::source::SourceText;
use crate::model::topology::yaml_positions::{MAX_EXPANDED_SIZE, PositionTree};

/// A file whose values are not validated yet.
pub(super) struct ParsedFile {
    pub(super) values: Value,
    pub(super) findings: TopologyFindings,
    /// A YAML syntax error that libyaml tolerates, reported only if the file is invalid for another reason. The values
    /// of such a file have no positions.
    pub(super) tolerated_error: Option<Finding>,
}

impl ParsedFile {
    pub(super) fn api_version(&self) -> Option<&str> {
        self.values.get("apiVersion")?.as_str()
    }
}

/// Decodes a file's bytes as text. Fails if the file is too large, is not text, or has an unusual line break.
pub(super) fn source(file: &str, bytes: &[u8]) -> Result<SourceText, Finding> {
    if u64::try_from(bytes.len()).is_ok_and(|length| length > Input::Topology.limit()) {
        return Err(Input::Topology.too_large(file));
    }

    let Decoded { text, is_valid, .. } = decode(bytes);
    let source = SourceText::new(file, &text);
    if !is_valid {
        let at = text.find(char::REPLACEMENT_CHARACTER).map(|at| at..at);
        return Err(source.finding(Code::NotUtf8, at, "invalid UTF-8", "save it as UTF-8"));
    }

    // These characters are line breaks in YAML 1.1 but not in YAML 1.2, so the two parsers would disagree.
    match text.find(['\u{85}', '\u{2028}', '\u{2029}']) {
        Some(at) => {
            let (message, help) =
                ("invalid YAML: unusual line break", "replace it with an ordinary newline");
            Err(source.invalid_yaml(at..at, message, help))
        }
        None => Ok(source),
    }
}

pub(super) fn parse(
    source: &SourceText,
    ignores_paste_errors: bool,
) -> Result<ParsedFile, Vec<Finding>> {
    if ignores_paste_errors && let Some((_, clean)) = paste_errors::find(source) {
        return parse(&SourceText::new(source.file(), &clean), false);
    }

    let (positions, list) = match PositionTree::read(source) {
        Ok(read) => read,
        Err(error) => {
            let Some(values) = lenient(source.text()) else { return Err(error.into()) };
            let findings = TopologyFindings::without_positions(source.clone());
            return Ok(ParsedFile { values, findings, tolerated_error: Some(error) });
        }
    };

    let mut findings = TopologyFindings { list, source: source.clone(), positions };
    match values(source, &mut findings) {
        Some(values) => Ok(ParsedFile { values, findings, tolerated_error: None }),
        None => Err(findings.list),
    }
}

/// Reads syntax that only libyaml tolerates, such as `[sh, -]` or `[a]# note`. The first release parsed only with
/// libyaml, and so accepted such files.
fn lenient(text: &str) -> Option<Value> {
    // libyaml's time per token grows with the number of open brackets.
    if text.len() > 64 << 10 || text.matches(['[', '{']).count() > 1000 {
        return None;
    }

    // The aliases of such a file were not measured, and each can double its size.
    let starts_name = |next: char| next.is_alphanumeric() || "_-".contains(next);
    let aliases = text.split('*').skip(1).filter(|rest| rest.starts_with(starts_name)).count();
    if text.contains('&') && text.len() > MAX_EXPANDED_SIZE >> aliases.min(31) {
        return None;
    }

    // Unlike `serde_json::Value`, this type rejects duplicate keys.
    let values: serde_yaml::Value = serde_yaml::from_str(text).ok()?;
    serde_yaml::from_value(values).ok().filter(Value::is_object)
}

fn values(source: &SourceText, findings: &mut TopologyFindings) -> Option<Value> {
    let text = source.text();
    match serde_yaml::from_str(text) {
        Ok(values @ Value::Object(_)) => Some(with_variables_as_written(values, text)),
        Ok(_) => {
            let help = "begin the file with `apiVersion: etcdplan/v2`, followed by `cluster` and `members`";
            findings.report(Code::InvalidFieldValue, [""], "expected fields", help);
            None
        }
        // The cause is an unknown YAML tag, which has already been reported.
        Err(_) if !findings.list.is_empty() => None,
        Err(error) => {
            let at = error.location().map_or(0, |location| location.index());
            let (message, help) = (
                format!("invalid YAML: {error}"),
                "use simpler YAML: plain keys, lists and values",
            );
            let finding = source.invalid_yaml(at..at, message, help);
            findings.list.push(finding);
            None
        }
    }
}

/// Replaces each number and boolean in `host.env` with its source text, so that `0x10` and `1.10` are not reformatted.
fn with_variables_as_written(mut values: Value, text: &str) -> Value {
    /// The file, a member or a `host`, with only the keys that lead to `env`. Where a string is expected, `serde_yaml`
    /// gives the source text of any scalar.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Part {
        members: Vec<Self>,
        host: Option<Box<Self>>,
        env: Option<BTreeMap<String, Option<String>>>,
    }

    let file: Part = serde_yaml::from_str(text).unwrap_or_default();
    let members = file
        .members
        .into_iter()
        .enumerate()
        .map(|(index, member)| (format!("/members/{index}"), member.host));

    for (at, host) in members.chain([(String::new(), file.host)]) {
        for (name, written) in host.and_then(|host| host.env).unwrap_or_default() {
            let value =
                values.pointer_mut(&format!("{at}/host/env")).and_then(|env| env.get_mut(&name));
            if let Some(value @ (Value::Bool(_) | Value::Number(_))) = value {
                *value = written.into();
            }
        }
    }
    values
}
