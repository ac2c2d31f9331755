//! The JSON documents of etcdplan: plans, recorded observations, and what `inspect` prints.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The `formatVersion` of plans and observations.
pub const FORMAT_VERSION: &str = "3";

/// The formats that have today's schema. `report/format1/` reads the first one.
pub(crate) const READ_DIRECTLY: [&str; 2] = ["2", FORMAT_VERSION];

/// The most values in one document. In memory, a value can take a hundred times the space of its text.
const MOST_VALUES: usize = 1_000_000;

/// Serializes a document as indented JSON. etcdplan's documents contain only plain data, so this cannot fail.
pub fn write(document: &impl Serialize) -> String {
    serde_json::to_string_pretty(document).unwrap_or_default() + "\n"
}

/// Reads a document. An error quotes none of its text, because the file may be a symbolic link to a secret.
pub fn read<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    // Every nested value follows one of these. Those inside strings only make the count too high.
    if text.bytes().filter(|byte| matches!(byte, b',' | b'[' | b'{')).nth(MOST_VALUES).is_some() {
        return Err("it has more than a million values".to_owned());
    }

    serde_json::from_str(text).map_err(|error| {
        let message = error.to_string();
        message.split(" \"").next().unwrap_or_default().to_owned()
    })
}

/// Reads only the `formatVersion` of a document: in another format, all other fields may differ.
pub(crate) fn format_version(text: &str) -> Result<String, String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Header {
        format_version: String,
    }
    read::<Header>(text).map(|header| header.format_version)
}

/// Returns the first 16 hex digits of the SHA-256 digest of a document's JSON.
pub fn digest(document: &impl Serialize) -> String {
    let digest = Sha256::digest(write(document));
    let start = digest.first_chunk().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(start))
}

/// Whether `text` parses to the same JSON value as `document`, ignoring whitespace and the order of fields.
pub fn is_same(text: &str, document: &impl Serialize) -> bool {
    read(text).ok() == serde_json::to_value(document).ok()
}

/// Whether a text and a document have the same values in the fields that both have.
pub(crate) fn agrees(text: &str, document: &impl Serialize) -> bool {
    fn agree(one: &Value, other: &Value) -> bool {
        match (one, other) {
            (Value::Object(one), Value::Object(other)) => {
                one.iter().all(|(name, one)| other.get(name).is_none_or(|other| agree(one, other)))
            }
            (Value::Array(one), Value::Array(other)) => {
                one.len() == other.len()
                    && one.iter().zip(other).all(|(one, other)| agree(one, other))
            }
            _ => one == other,
        }
    }
    matches!((read(text), serde_json::to_value(document)), (Ok(one), Ok(other)) if agree(&one, &other))
}

/// Whether a field has its default value, and is therefore left out.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
