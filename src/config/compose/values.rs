//! The forms that a value may have in a compose file.

use serde_json::{Map, Value};

use crate::config::disk_overlay::{absolute, cleaned};

/// A scalar as the container gets it.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) if number.is_f64() => number.as_f64().map(|float| float.to_string()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

pub(super) fn text_of(mapping: &Value, name: &str) -> Option<String> {
    text(mapping.get(name)?)
}

/// A list, or a single item in its place.
pub(super) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

/// A mapping, or a list of `NAME=VALUE` and `NAME` in its place.
pub(super) fn mapping(value: &Value) -> Map<String, Value> {
    let entry = |item: String| match item.split_once('=') {
        Some((name, value)) => (name.to_owned(), value.into()),
        None => (item, Value::Null),
    };
    value
        .as_object()
        .cloned()
        .unwrap_or_else(|| items(value).iter().filter_map(text).map(entry).collect())
}

/// Changes each string that is not a key.
pub(super) fn map_strings(value: &Value, change: &mut impl FnMut(&str) -> String) -> Value {
    match value {
        Value::String(text) => change(text).into(),
        Value::Array(items) => items.iter().map(|item| map_strings(item, change)).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.clone(), map_strings(value, change))).collect()
        }
        other => other.clone(),
    }
}

/// A path of a compose file, as an absolute one.
pub(super) fn path_in(directory: &str, path: &str) -> String {
    cleaned(&absolute(directory, path))
}
