//! The value of a node as Docker Compose sees it: with aliases and merge keys followed, and `yes` as a string.

use serde_json::{Map, Value};

use crate::model::etcd_config::flag_types;
use crate::model::etcd_config::text::yaml::{
    YamlContent, YamlField, YamlNode, YamlScalarStyle, float,
};

impl YamlNode {
    pub(in crate::model::etcd_config) fn resolved(&self) -> Value {
        match &self.content {
            YamlContent::Null => Value::Null,
            YamlContent::Scalar { text, style: YamlScalarStyle::Plain } => {
                typed(text).unwrap_or_else(|| text.as_str().into())
            }
            YamlContent::Scalar { text, .. } => text.as_str().into(),
            YamlContent::List { items, .. } => items.iter().map(Self::resolved).collect(),
            YamlContent::Mapping { fields, .. } => merged(fields).into(),
            YamlContent::Alias(anchor) => anchor.resolved(),
        }
    }
}

fn typed(plain: &str) -> Option<Value> {
    match plain {
        "true" | "True" | "TRUE" => Some(true.into()),
        "false" | "False" | "FALSE" => Some(false.into()),
        _ if plain.starts_with('_') => None,
        _ if plain.contains('.') => float(plain).map(Value::from),
        _ => i64::try_from(flag_types::number(plain)?).ok().map(Value::from),
    }
}

/// Resolves a mapping with its merge keys. Its own fields win over merged ones, and an earlier merged
/// mapping wins over a later one.
fn merged(fields: &[YamlField]) -> Map<String, Value> {
    let mut own = Map::new();
    let mut bases = Vec::new();
    for field in fields {
        match (field.name(), field.value.resolved()) {
            ("<<", Value::Array(several)) => bases.extend(several),
            ("<<", one) => bases.push(one),
            (name, value) => own.extend([(name.to_owned(), value)]),
        }
    }

    for (name, value) in bases.iter().filter_map(Value::as_object).flatten() {
        own.entry(name).or_insert_with(|| value.clone());
    }
    own
}
