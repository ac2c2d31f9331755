//! The versions of the file format. They have the same fields and the same defaults.
//!
//! A loaded topology always says `etcdplan/v1`, because stored ids are computed from that text.

use serde_json::{Value, json};

use crate::base::input::decode;
use crate::model::topology::deserialize::driver_kind;

/// The `apiVersion` of the first format, which every loaded topology has.
pub(super) const V1: &str = "etcdplan/v1";
pub(super) const V2: &str = "etcdplan/v2";

/// The hint for an unknown version.
pub(super) const USE_NEWEST: &str = "write `apiVersion: etcdplan/v2`";

/// How the `apiVersion` line of every format begins, after [`bare`].
const BARE_LINE: &str = "apiversion:etcdplan/v";

/// The version that a file states. The versions of the files that it extends have no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApiVersion {
    V1,
    V2,
}

/// Returns the version that a file states, and writes that of a loaded topology in its place. An unknown version is
/// left for validation to report.
pub(super) fn take(file: &mut Value) -> ApiVersion {
    match file.get_mut("apiVersion").filter(|version| *version == V2) {
        Some(version) => {
            *version = V1.into();
            ApiVersion::V2
        }
        None => ApiVersion::V1,
    }
}

/// Gives all spellings of the same defaults one form: v1, without `syncSettings`, and with `refresh` only if it is on.
pub(super) fn normalize(file: &mut Value) {
    take(file);
    let has_ssh_driver = driver_kind(file).is_some_and(|kind| kind == "ssh");
    let Value::Object(fields) = file else { return };
    let Value::Object(policy) = fields.entry("policy").or_insert_with(|| json!({})) else { return };

    policy.remove("syncSettings");
    if policy.remove("refresh").map_or(has_ssh_driver, |refresh| refresh == true) {
        policy.insert("refresh".to_owned(), Value::Bool(true));
    }
}

/// Whether a file, which may be invalid YAML, has our `apiVersion` outside of comments.
pub(crate) fn is_in(file: &[u8]) -> bool {
    decode(file).text.split(['\n', '\r']).map(bare).collect::<String>().contains(BARE_LINE)
}

/// Like [`is_in`], but not as part of a script or of another document that only contains a topology.
pub(super) fn is_top_level_in(file: &[u8]) -> bool {
    let is_own = |line: &str| !line.starts_with([' ', '\t']) && bare(line).starts_with(BARE_LINE);
    decode(file).text.lines().any(is_own)
}

/// Returns a line in lower case, without its comment, spaces and quotes.
fn bare(line: &str) -> String {
    let before_comment = line.chars().take_while(|character| *character != '#');
    let is_kept = |character: &char| character.is_ascii_graphic() && !"\"'".contains(*character);
    before_comment.filter(is_kept).map(|character| character.to_ascii_lowercase()).collect()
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
            ("ssh", "", ""),
            ("ssh", "", "refresh: true, syncSettings: true"),
            ("ssh", "refresh: false", "syncSettings: true, refresh: false"),
            ("exec", "", "syncSettings: true, refresh: false"),
        ] {
            assert_eq!(normalized(V2, driver, v2), normalized(V1, driver, v1), "{driver} {v1}");
        }
        assert_ne!(normalized(V2, "ssh", ""), normalized(V2, "ssh", "refresh: false"));
    }
}
