//! Deserializes YAML values into the topology types, and reports all errors at once.
//!
//! serde stops at the first invalid value. So that value is reported and removed, and deserialization is
//! retried until it succeeds.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use serde_path_to_error::{Path, Segment};

use crate::base::finding::Code;
use crate::base::spelling::nearest;
use crate::model::cluster::member::MemberId;
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::short_forms;
use crate::model::topology::yaml_positions::escaped;

/// The maximum number of attempts to deserialize a file. serde stops at the first error, so each error takes one
/// attempt.
const MAX_ATTEMPTS: usize = 100;

/// Deserializes a file's values, reporting each invalid one and patching it to continue. The flag is true if none had
/// to be patched.
///
/// Returns `None` if there are too many errors, or one cannot be patched.
pub(super) fn read<T: Serialize + DeserializeOwned>(
    mut file: Value,
    findings: &mut TopologyFindings,
) -> Option<(T, bool)> {
    let mut is_whole = true;
    for _ in 0..MAX_ATTEMPTS {
        match serde_path_to_error::deserialize::<_, T>(&file) {
            Ok(read) => {
                reject_lenient_values(&file, &serde_json::to_value(&read).ok()?, "", findings);
                return Some((read, is_whole));
            }
            Err(error) => {
                let (at, error) = (pointer(error.path()), error.into_inner().to_string());
                if correct_case(&at, &error, &mut file).is_none() {
                    is_whole = false;
                    report_and_repair(&at, &error, &mut file, findings)?;
                }
            }
        }
    }
    None
}

/// Returns `driver.kind` of a file that is not deserialized yet, in lower case, because any case is accepted.
pub(super) fn driver_kind(file: &Value) -> Option<String> {
    Some(file.pointer("/driver/kind")?.as_str()?.to_ascii_lowercase())
}

/// Corrects the case of an enum value, such as `SSH` for `ssh`. No two values of a field differ only in case.
fn correct_case(at: &str, error: &str, file: &mut Value) -> Option<()> {
    let (_, expected) = error.strip_prefix("unknown variant")?.rsplit_once(", expected ")?;
    let value = file.pointer_mut(at)?;
    let word = value.as_str()?;
    let meant = expected
        .split('`')
        .skip(1)
        .step_by(2)
        .find(|variant| variant.eq_ignore_ascii_case(word))?;

    *value = meant.into();
    Some(())
}

/// Reports a serde error, and patches `file` so that the next attempt gets past it.
///
/// `error` has the wording of [`serde::de::Error`]: ``unknown field `a`, expected `b` or `c` ``.
fn report_and_repair(
    at: &str,
    error: &str,
    file: &mut Value,
    findings: &mut TopologyFindings,
) -> Option<()> {
    let (problem, expected) = error.rsplit_once(", expected ").unwrap_or((error, ""));
    let (parent, name) = at.rsplit_once('/').unwrap_or_default();
    let mut quoted = error.split('`').skip(1).step_by(2);
    let word = quoted.next().unwrap_or_default();
    let near = nearest(word, quoted);
    let hint = match near {
        Some(near) => format!("did you mean `{near}`?"),
        None if problem.starts_with("unknown field") => all_fields(parent, expected),
        None => format!("expected {expected}"),
    };

    if problem.starts_with("missing field") {
        return report_and_add_field(at, word, file, findings);
    }

    if problem.starts_with("unknown field") {
        findings.report(Code::UnknownField, [&format!("{at}#")], problem, hint);
        let fields = file.pointer_mut(parent)?.as_object_mut()?;
        let value = fields.remove(word)?;
        if let Some(near) = near {
            // Validate the value as if its key were spelt correctly.
            fields.entry(near).or_insert(value);
            findings.positions.part(parent).rename(name, near);
        }
        return Some(());
    }

    if problem.starts_with("unknown variant") {
        findings.report(Code::InvalidFieldValue, [at], format!("unknown value `{word}`"), hint);
    } else if problem.ends_with(": null") {
        missing(at, findings);
    } else if let (true, Err(decimal)) =
        (name == "id" && problem.contains("integer"), word.parse::<MemberId>())
    {
        findings.report(Code::InvalidId, [at], decimal, "");
    } else if expected.is_empty() {
        findings.report(code(name), [at], problem, "");
    } else {
        // Do not echo a string value: it may be a password.
        let found = problem.split_once(": ").map_or("a list", |(_, found)| found);
        let found = if found.starts_with("string") { "text" } else { found };
        let is_unquoted = expected == "a string" && found.contains('`');
        let help = if is_unquoted { "write it in quotes" } else { "" };
        // The value of a variable may be a password too, even if it is a number.
        let is_variable = parent.ends_with("/vars") || parent.ends_with("/env");
        let found = if is_variable { found.split(" `").next().unwrap_or(found) } else { found };
        let message = format!("expected {}, found {found}", plain(expected));
        findings.report(Code::InvalidFieldValue, [at], message, help);
    }

    findings.refuse(at);
    leave_out(file.pointer_mut(parent)?, parent, name)
}

/// Reports a missing field, and adds an example value for it. A member without any URL gets one error for both lists.
fn report_and_add_field(
    at: &str,
    name: &str,
    file: &mut Value,
    findings: &mut TopologyFindings,
) -> Option<()> {
    let scheme = short_forms::scheme(file);
    let fields = file.pointer_mut(at)?.as_object_mut()?;
    let urls = short_forms::URLS.map(|(field, _)| field);
    let is_url = urls.contains(&name);
    let lacks_urls = is_url && urls.iter().all(|field| !fields.contains_key(*field));

    let help = match name {
        "members" => "list the members, each with `name` and `address`".to_owned(),
        _ if lacks_urls => "add `address: 192.0.2.11`, or both `peerURLs` and `clientURLs`".into(),
        _ if is_url => format!("add `{name}: {}`, or `address`", example(name, scheme)),
        _ => format!("add `{name}: {}`", example(name, scheme)),
    };
    let message = format!("missing field `{}`", if lacks_urls { "address" } else { name });
    findings.report(Code::MissingField, [&format!("{at}/{name}")], message, help);

    for name in if lacks_urls { urls.to_vec() } else { vec![name] } {
        findings.refuse(&format!("{at}/{name}"));
        fields.insert(name.to_owned(), serde_yaml::from_str(&example(name, scheme)).ok()?);
    }
    Some(())
}

/// Adds the field that serde never sees to its list of `expected` ones: it is expanded before the file is deserialized.
fn all_fields(section: &str, expected: &str) -> String {
    let expected = match section {
        "" => expected.replacen("`apiVersion`", "`apiVersion`, `extends`", 1),
        _ if is_member(section) => expected.replacen("`name`", "`name`, `address`", 1),
        _ => expected.to_owned(),
    };
    format!("expected {expected}")
}

/// Whether a JSON pointer leads to an entry of `members`.
fn is_member(at: &str) -> bool {
    at.strip_prefix("/members/").is_some_and(|index| !index.contains('/'))
}

/// Removes an invalid value from its mapping, or replaces it with a placeholder in a list.
fn leave_out(from: &mut Value, parent: &str, name: &str) -> Option<()> {
    if let Value::Object(fields) = from {
        return fields.remove(name).map(drop);
    }

    // Leave a placeholder, so that the other items keep their indexes.
    let nothing = match parent {
        "/members" => json!({ "name": "infra0", "peerURLs": [], "clientURLs": [] }),
        _ => json!(""),
    };
    *from.get_mut(name.parse::<usize>().ok()?)? = nothing;
    Some(())
}

/// Rejects two things that serde accepts: a key without a value, which it treats as absent, and a list in
/// place of a struct, which it reads as the fields in order.
fn reject_lenient_values(file: &Value, read: &Value, at: &str, findings: &mut TopologyFindings) {
    match (file, read) {
        (Value::Null, _) => missing(at, findings),
        (Value::Array(_), Value::Object(_)) => {
            findings.report(Code::InvalidFieldValue, [at], "expected fields, found a list", "");
        }
        (Value::Array(file), Value::Array(read)) => {
            for (index, (file, read)) in file.iter().zip(read).enumerate() {
                reject_lenient_values(file, read, &format!("{at}/{index}"), findings);
            }
        }
        (Value::Object(file), Value::Object(read)) => {
            for (name, file) in file {
                let read = read.get(name).unwrap_or(&Value::Null);
                reject_lenient_values(file, read, &format!("{at}/{}", escaped(name)), findings);
            }
        }
        _ => {}
    }
}

fn missing(at: &str, findings: &mut TopologyFindings) {
    let help = "write a value, or delete the key";
    findings.report(Code::MissingValue, [at], "missing value", help);
}

/// Converts serde's path to a JSON pointer.
fn pointer(path: &Path) -> String {
    let name = |segment: &Segment| match segment {
        Segment::Seq { index } => Some(format!("/{index}")),
        Segment::Map { key } => Some(format!("/{}", escaped(key))),
        Segment::Enum { .. } | Segment::Unknown => None,
    };
    path.iter().filter_map(name).collect()
}

/// Returns the error code for an invalid value in a field.
fn code(field: &str) -> Code {
    match field {
        "name" => Code::InvalidName,
        "id" => Code::InvalidId,
        "version" => Code::InvalidVersion,
        "minCanLose" => Code::InvalidFieldValue,
        _ => Code::InvalidSizeOrDuration,
    }
}

/// Translates serde's name for a type into plain words.
fn plain(expected: &str) -> &str {
    match expected {
        "a sequence" => "a list",
        "a string" | "string or map" => "text",
        "a boolean" => "true or false",
        "u32" | "u64" => "a whole number",
        _ if expected.starts_with("struct") => "fields",
        _ => expected,
    }
}

/// Returns an example value for a required field.
fn example(field: &str, scheme: &str) -> String {
    if let Some((_, port)) = short_forms::URLS.iter().find(|(name, _)| *name == field) {
        return format!("[{scheme}://192.0.2.11:{port}]");
    }

    let value = match field {
        "apiVersion" => "etcdplan/v2",
        "cluster" => "{ name: prod-eu }",
        "members" => "[]",
        "kind" => "manual",
        _ => "infra0",
    };
    value.to_owned()
}
