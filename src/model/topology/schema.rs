//! The JSON Schema of a topology file, for editors.

use schemars::{Schema, schema_for};
use serde_json::{Value, json};

use crate::model::topology::api_version::{V1, V2};
use crate::model::topology::{Topology, short_forms};

/// The schema locations of the mappings that `extends` merges key by key.
const MERGED: [&str; 13] = [
    "",
    "/$defs/Authority",
    "/$defs/Cluster",
    "/$defs/Connect",
    "/$defs/Driver",
    "/$defs/Exec",
    "/$defs/Hooks",
    "/$defs/HostDefaults",
    "/$defs/Install",
    "/$defs/Policy",
    "/$defs/Process",
    "/$defs/Ssh",
    "/$defs/Tls",
];

/// Returns the schema of one file, which may be only a part of a topology. A plan holds a whole one, so
/// its schema is stricter.
pub fn file_schema() -> Schema {
    let mut schema = schema_for!(Topology);
    for at in MERGED {
        if let Some(mapping) = schema.pointer_mut(at) {
            allow_part(mapping);
        }
    }

    if let Some(member) =
        schema.pointer_mut("/$defs/MemberSpec").and_then(|it| <&mut Schema>::try_from(it).ok())
    {
        add_address(member);
    }

    let about = "The version of this format. Write `etcdplan/v2` in new files.";
    let versions = json!({ "description": about, "type": "string", "enum": [V2, V1] });
    add_property(&mut schema, "apiVersion", versions);

    let about = "A file whose settings this file inherits; relative to this file.";
    let extends = json!({ "description": about, "type": "string", "minLength": 1 });
    add_property(&mut schema, "extends", extends);

    let has = |key: &str| json!({ "required": [key] });
    let is_named = json!({
        "required": ["cluster"],
        "properties": { "cluster": { "anyOf": [has("name"), has("id")] } },
    });
    let stands_alone = json!({ "not": has("extends"), "anyOf": [has("members"), is_named] });
    let is_whole = json!({
        "required": ["cluster", "members"],
        "properties": { "cluster": has("name"), "driver": has("kind") },
    });

    schema.insert("required".into(), json!(["apiVersion"]));
    schema.insert("if".into(), stands_alone);
    schema.insert("then".into(), is_whole);
    schema
}

/// Lets a file leave the required keys to another file, and remove the other keys with `null`.
fn allow_part(mapping: &mut Value) {
    let required = mapping.as_object_mut().and_then(|mapping| mapping.remove("required"));
    let required = required.as_ref().and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let Some(Value::Object(properties)) = mapping.get_mut("properties") else { return };
    for (name, property) in properties {
        if !required.iter().any(|key| key == name) {
            allow_null(property);
        }
    }
}

fn allow_null(property: &mut Value) {
    let Value::Object(property) = property else { return };
    match property.get_mut("type") {
        Some(kind @ Value::String(_)) => *kind = json!([kind, "null"]),
        Some(Value::Array(kinds)) if !kinds.contains(&json!("null")) => kinds.push(json!("null")),
        _ => {}
    }
    if let Some(Value::Array(words)) = property.get_mut("enum") {
        words.push(Value::Null);
    }
    if let Some(target) = property.remove("$ref") {
        property.insert("anyOf".into(), json!([{ "$ref": target }, { "type": "null" }]));
    }
    if let Some(variable) = property.get_mut("additionalProperties") {
        allow_null(variable);
    }
}

/// Adds `address` to the schema of a member, as an alternative to its URLs.
fn add_address(schema: &mut Schema) {
    let about = "Short for the peer URL on port 2380 and the client URL on port 2379, with https \
        if the file has `tls`.";
    add_property(schema, "address", json!({ "description": about, "type": "string" }));
    schema.insert("required".into(), json!(["name"]));
    let either = json!([{ "required": ["address"] }, { "required": short_forms::URLS.map(|(field, _)| field) }]);
    schema.insert("anyOf".into(), either);
}

pub(super) fn add_property(schema: &mut Schema, name: &str, property: Value) {
    if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        properties.insert(name.to_owned(), property);
    }
}
