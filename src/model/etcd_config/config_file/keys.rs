//! Which key of the configuration file stands for a flag, and which type its value has.

use serde_json::Value;

use crate::model::etcd_config::flag_types::FlagType;
use crate::model::etcd_config::text::yaml;
use crate::model::etcd_config::{SettingName, flag_types};

/// The flags whose key in etcd's configuration file differs from their name, each with its space-separated key path.
pub(super) const PATHS: [(&str, &str); 25] = [
    ("auto-tls", "client-transport-security auto-tls"),
    ("cert-file", "client-transport-security cert-file"),
    ("client-cert-allowed-hostname", "client-transport-security allowed-hostname"),
    ("client-cert-auth", "client-transport-security client-cert-auth"),
    ("client-cert-file", "client-transport-security client-cert-file"),
    ("client-key-file", "client-transport-security client-key-file"),
    ("key-file", "client-transport-security key-file"),
    ("trusted-ca-file", "client-transport-security trusted-ca-file"),
    ("peer-auto-tls", "peer-transport-security auto-tls"),
    ("peer-cert-allowed-cn", "peer-transport-security allowed-cn"),
    ("peer-cert-allowed-hostname", "peer-transport-security allowed-hostname"),
    ("peer-cert-file", "peer-transport-security cert-file"),
    ("peer-client-cert-auth", "peer-transport-security client-cert-auth"),
    ("peer-client-cert-file", "peer-transport-security client-cert-file"),
    ("peer-client-key-file", "peer-transport-security client-key-file"),
    ("peer-key-file", "peer-transport-security key-file"),
    ("peer-skip-client-san-verification", "peer-transport-security skip-client-san-verification"),
    ("peer-trusted-ca-file", "peer-transport-security trusted-ca-file"),
    ("socket-reuse-address", "socket-options reuse-address"),
    ("socket-reuse-port", "socket-options reuse-port"),
    ("discovery-token", "discovery-config token"),
    ("discovery-endpoints", "discovery-config client endpoints"),
    ("discovery-dial-timeout", "discovery-config client dial-timeout"),
    ("discovery-request-timeout", "discovery-config client request-timeout"),
    ("experimental-snapshot-catchup-entries", "experimental-snapshot-catch-up-entries"),
];

/// The flags that have no key in the configuration file, or whose key etcdplan does not know.
const WITHOUT_KEY: &str = "client-crl-file config-file discovery-cacert discovery-cert \
    discovery-insecure-skip-tls-verify discovery-insecure-transport discovery-keepalive-time \
    discovery-keepalive-timeout discovery-key discovery-password discovery-user \
    experimental-peer-skip-client-san-verification peer-crl-file raft-read-timeout \
    raft-write-timeout";

/// Formats a setting as one line of YAML, including its parent keys.
pub(in crate::model::etcd_config) fn line(key: &SettingName, value: &str) -> String {
    let flag = key.flag().unwrap_or_else(|| key.to_string());
    let path = path_of(&flag).unwrap_or_else(|| vec![&flag]);
    let value = match typed(key, value).unwrap_or_else(|| value.into()) {
        // A comma would end a plain scalar in braces.
        Value::String(text) if path.len() == 1 || !text.contains(',') => yaml::string(&text),
        other => yaml::inline(&other),
    };

    let mut names = path.into_iter().rev();
    let inner = format!("{}: {value}", names.next().unwrap_or_default());
    names.fold(inner, |inner, name| format!("{name}: {{ {inner} }}"))
}

/// Returns the key path of a flag in the configuration file, or `None` if the flag has no key.
pub(super) fn path_of(flag: &str) -> Option<Vec<&str>> {
    let path = PATHS.iter().find(|(name, _)| *name == flag).map_or(flag, |(_, path)| path);
    let has_key = !flag.is_empty() && !flag_types::lists(WITHOUT_KEY, flag);
    has_key.then(|| path.split(' ').collect())
}

/// Converts a flag's value to the YAML type that etcd's configuration file requires. Returns `None` if the value does
/// not parse as that type.
pub(super) fn typed(key: &SettingName, value: &str) -> Option<Value> {
    match key.flag_type().unwrap_or_else(|| FlagType::guessed(value)) {
        FlagType::Boolean => flag_types::boolean(value).map(Value::Bool),
        FlagType::Number => {
            serde_json::Number::from_i128(flag_types::number(value)?).map(Value::Number)
        }
        FlagType::Duration => {
            serde_json::Number::from_i128(flag_types::nanoseconds(value)?).map(Value::Number)
        }
        FlagType::List => Some(value.split(',').collect()),
        FlagType::Urls | FlagType::Directory | FlagType::Text => Some(value.into()),
    }
}
