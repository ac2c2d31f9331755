//! The forms that a value may have in a compose file.

use serde_json::{Map, Value};

use crate::model::etcd_config::disk_overlay::{absolute, cleaned};

/// Converts a scalar to the string that the container gets.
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

/// Returns the items of a list. A single value counts as a list of one, and null as an empty list.
pub(super) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

/// Returns the entries of a mapping, which may also be written as a list of `NAME=VALUE` and `NAME`.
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

/// Returns a copy of `value` with `change` applied to every string except the keys.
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

/// Resolves a path from a compose file against `directory`, and normalizes it.
pub(super) fn path_in(directory: &str, path: &str) -> String {
    cleaned(&absolute(directory, path))
}
