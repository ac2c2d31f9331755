//! Helpers for the keys of a topology file for which the released [`Topology`](super::Topology) has no field.
//!
//! Such a key is taken out of the file's values before serde reads the rest, and is added to the schema by hand.

use schemars::Schema;
use serde_json::Value;

use crate::base::spelling::nearest;
use crate::topology::findings::TopologyFindings;

pub(super) fn remove(file: &mut Value, section: &str, key: &str) -> Option<Value> {
    file.pointer_mut(section)?.as_object_mut()?.remove(key)
}

/// Removes a key that must have one of two values, and returns its value.
pub(super) fn take_word(
    file: &mut Value,
    section: &str,
    key: &str,
    words @ [one, other]: [&'static str; 2],
    out: &mut TopologyFindings,
) -> Option<&'static str> {
    let value = remove(file, section, key)?;
    let word = words.into_iter().find(|word| value == *word);
    if word.is_none() {
        out.invalid_value(section, key, &format!("expected `{one}` or `{other}`"));
    }
    word
}

/// Reports and removes the keys of a section that resemble one of `taken`. serde does not know those names, so it
/// cannot suggest them.
pub(super) fn report_misspelt(
    file: &mut Value,
    section: &str,
    taken: &[&str],
    out: &mut TopologyFindings,
) {
    let Some(fields) = file.pointer_mut(section).and_then(Value::as_object_mut) else { return };
    fields.retain(|key, _| {
        let Some(meant) = nearest(key, taken.iter().copied()) else { return true };
        out.misspelt(section, key, meant);
        false
    });
}

pub(super) fn add_property(schema: &mut Schema, name: &str, property: Value) {
    if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        properties.insert(name.to_owned(), property);
    }
}
