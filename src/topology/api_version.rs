//! The versions of the file format. `etcdplan/v2` is `etcdplan/v1` with safer defaults.
//!
//! A v2 file is rewritten as the v1 file that spells out those defaults before it is read. Both therefore have the
//! same `changeID`, and earlier releases can read the plans and records that are made from either.

use serde_json::{Value, json};

use crate::topology::deserialize::driver_kind;

/// The `apiVersion` of the first format, which every loaded topology has.
pub(super) const V1: &str = "etcdplan/v1";
pub(super) const V2: &str = "etcdplan/v2";

/// The hint for an unknown version.
pub(super) const USE_NEWEST: &str = "write `apiVersion: etcdplan/v2`";

/// The version that a file states. The versions of the files that it extends have no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApiVersion {
    V1,
    V2,
}

/// Turns the values of a v2 file into those of the equivalent v1 file, and returns the version that they had. An
/// unknown version is left for validation to report.
pub(super) fn spell_out_defaults(file: &mut Value) -> ApiVersion {
    let has_ssh_driver = driver_kind(file).is_some_and(|kind| kind == "ssh");
    let Value::Object(fields) = file else { return ApiVersion::V1 };
    let Some(version) = fields.get_mut("apiVersion").filter(|it| it.as_str() == Some(V2)) else {
        return ApiVersion::V1;
    };
    *version = V1.into();

    if let Value::Object(policy) = fields.entry("policy").or_insert_with(|| json!({})) {
        policy.entry("syncSettings").or_insert(Value::Bool(true));
        if has_ssh_driver {
            policy.entry("refresh").or_insert(Value::Bool(true));
        }
    }
    ApiVersion::V2
}

/// Gives all spellings of the same defaults one form: v1, with `refresh` and `syncSettings` present only if they are on.
pub(super) fn normalize(file: &mut Value) {
    spell_out_defaults(file);
    let Some(Value::Object(policy)) = file.get_mut("policy") else { return };
    policy.retain(|key, value| {
        !matches!(key.as_str(), "refresh" | "syncSettings") || value.as_bool() == Some(true)
    });
    if policy.contains_key("refresh") {
        policy.insert("syncSettings".to_owned(), Value::Bool(true));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normalized(version: &str, driver: &str, policy: &str) -> Value {
        let text =
            format!("{{apiVersion: {version}, driver: {{kind: {driver}}}, policy: {{{policy}}}}}");
        let mut file = serde_yaml::from_str(&text).unwrap();
        normalize(&mut file);
        file
    }

    /// A rollout compares these values, and takes a policy that has disappeared for a revert.
    #[test]
    fn files_that_mean_the_same_have_the_same_values() {
        for (driver, v2, v1) in [
            ("ssh", "", "refresh: true"),
            ("ssh", "", "refresh: true, syncSettings: true"),
            ("ssh", "refresh: false", "syncSettings: true"),
            ("exec", "", "syncSettings: true, refresh: false"),
        ] {
            assert_eq!(normalized(V2, driver, v2), normalized(V1, driver, v1), "{driver} {v1}");
            assert_ne!(normalized(V2, driver, v2), normalized(V1, driver, ""), "{driver} {v2}");
        }
    }
}
