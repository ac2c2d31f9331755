//! Which values look secret, and how they stay out of plans, recordings and journals.
//!
//! Secrets are removed from a topology when its file is read. They are put back only into a job that is sent to
//! a host.
//!
//! etcdplan never writes the password for etcd to a file: `etcd::Password` prints as `<secret>`, a URL loses
//! its user and password when it is parsed (`text::without_userinfo`), and a follow-up command line omits the
//! password (`cli/invocation.rs`).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use crate::base::text::{Text, without_userinfo};
use crate::cluster::member::Name;
use crate::cluster::observation::BOOTSTRAP_TOKEN;
use crate::config::{SettingName, SettingValues};
use crate::topology::{MemberSpec, Topology};

/// The placeholder for a secret whose value is in the topology file.
pub(crate) const WITHHELD: &str = "(withheld)";

/// The placeholder for a secret on a host that is not known to match the topology file.
pub(crate) const OTHER: &str = "(secret)";

/// Whether a variable's name or value looks secret. `ETCD_AUTH_TOKEN` only names a kind of token.
pub(crate) fn is_secret(name: &str, value: &str) -> bool {
    let name = name.to_uppercase();
    let words = || value.split([',', ' ']);
    let has_flag = words()
        .filter_map(|word| word.strip_prefix('-')?.split('=').next())
        .any(|flag| is_secret_name(SettingName::from_flag(flag.trim_start_matches('-')).as_str()));
    let has_password =
        words().any(|word| without_userinfo(word) != word && !word.contains("@sha256:"));
    // etcdctl takes `name:password`.
    let is_login = name.ends_with("USER") && value.contains(':');

    if name == "ETCD_INITIAL_CLUSTER_TOKEN" && value.starts_with(BOOTSTRAP_TOKEN) {
        return false;
    }
    !value.is_empty() && (is_secret_name(&name) || has_flag || has_password || is_login)
}

/// Whether an upper-case name suggests a secret value.
pub(super) fn is_secret_name(name: &str) -> bool {
    let has_word = ["PASS", "SECRET", "TOKEN", "CREDENTIAL"].iter().any(|word| name.contains(word));
    let is_reference = name.starts_with("ETCD_AUTH_TOKEN") || name.ends_with("_FILE");
    (has_word || name.ends_with("KEY")) && !is_reference
}

/// Replaces each secret of the topology file by [`WITHHELD`].
pub(crate) fn withhold(values: &mut SettingValues) {
    for (_, value) in values.iter_mut().filter(|(key, value)| is_secret(key.as_str(), value)) {
        WITHHELD.clone_into(value);
    }
}

/// Returns a host's value as it is recorded in the facts. For a secret, the result reveals only whether it equals the
/// value in the topology file.
pub(crate) fn redacted(key: &SettingName, value: &str, of_the_file: &SettingValues) -> String {
    match of_the_file.get(key) {
        _ if !is_secret(key.as_str(), value) => value,
        Some(wanted) if wanted == value => WITHHELD,
        _ => OTHER,
    }
    .to_owned()
}

/// Redacts a variable that neither etcd nor the topology file names. It hides more than `is_secret` would, such as the
/// headers of a trace exporter.
pub(crate) fn redacted_foreign(key: &SettingName, value: &str) -> String {
    let name = key.as_str().to_uppercase();
    let may_hold_credentials = ["AUTH", "DSN", "HEADER"].iter().any(|word| name.contains(word));
    if may_hold_credentials || is_secret(&name, value) { OTHER } else { value }.to_owned()
}

/// Redacts a log line: hides these secrets, and the values in words such as `PASSWORD=x`.
pub(crate) fn hidden_in(line: &str, secrets: &[String]) -> String {
    let line = without(line, secrets.iter());
    let is_name = |name: &str| {
        is_secret_name(&name.trim_matches(['"', '\'']).to_uppercase().replace('-', "_"))
    };

    let mut follows_flag = false;
    let words = line.split(' ').map(|word| {
        let is_value = std::mem::replace(
            &mut follows_flag,
            word.starts_with("--") && !word.contains('=') && is_name(word),
        );
        match word.split_once('=') {
            _ if is_value => OTHER.to_owned(),
            Some((name, _)) if is_name(name) => format!("{name}={OTHER}"),
            _ => word.to_owned(),
        }
    });

    words.collect::<Vec<_>>().join(" ")
}

/// Replaces each of these secrets in a line with a placeholder. Very short values are skipped, because they would match
/// in almost every line.
fn without<'a>(line: &str, secrets: impl Iterator<Item = &'a String>) -> String {
    let mut secrets: Vec<_> = secrets.filter(|secret| secret.len() >= 4).collect();
    // One secret may be a part of another.
    secrets.sort_by_key(|secret| Reverse(secret.len()));
    secrets.iter().fold(line.to_owned(), |line, secret| line.replace(*secret, WITHHELD))
}

/// The secret values that were removed from a topology, by member.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Secrets {
    members: BTreeMap<Name, SecretVariables>,
    defaults: SecretVariables,
}

#[derive(Clone, Default, PartialEq, Eq)]
struct SecretVariables {
    env: BTreeMap<String, String>,
    vars: BTreeMap<String, String>,
}

impl Secrets {
    /// Replaces the values in `host.env` and `host.vars` that look secret by [`WITHHELD`], and returns the real values.
    pub(crate) fn withhold(topology: &mut Topology) -> Self {
        let members = topology.members.iter_mut().map(|entry| {
            (entry.name.clone(), SecretVariables::take(&mut entry.host.env, &mut entry.host.vars))
        });
        let members = members.collect();
        Self {
            members,
            defaults: SecretVariables::take(&mut topology.host.env, &mut topology.host.vars),
        }
    }

    /// Returns the entry with its secrets put back.
    pub(crate) fn reveal(&self, entry: &MemberSpec) -> MemberSpec {
        let mut entry = entry.clone();
        if let Some(own) = self.members.get(&entry.name) {
            put_back(&mut entry.host.env, &own.env);
            put_back(&mut entry.host.vars, &own.vars);
        }
        entry
    }

    /// Removes these secrets from a line of output. A host or a program may quote its settings.
    pub(crate) fn hide(&self, line: &Text) -> Text {
        without(line.as_str(), self.values()).into()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &String> {
        let all = self.members.values().chain([&self.defaults]);
        all.flat_map(|own| own.env.values().chain(own.vars.values()))
    }

    /// Returns the topology with its secrets put back.
    pub(crate) fn reveal_all(&self, topology: &Topology) -> Topology {
        let members = topology.members.iter().map(|entry| self.reveal(entry)).collect();
        let mut topology = Topology { members, ..topology.clone() };
        put_back(&mut topology.host.env, &self.defaults.env);
        put_back(&mut topology.host.vars, &self.defaults.vars);
        topology
    }
}

/// Returns the name of the first variable whose value was removed from this topology.
pub(crate) fn first_withheld(topology: &Topology) -> Option<&str> {
    let members = topology.members.iter().flat_map(|entry| [&entry.host.env, &entry.host.vars]);
    let mut variables = members.chain([&topology.host.env, &topology.host.vars]).flatten();
    variables.find(|(_, value)| *value == WITHHELD).map(|(name, _)| name.as_str())
}

impl SecretVariables {
    fn take(env: &mut BTreeMap<String, String>, vars: &mut BTreeMap<String, String>) -> Self {
        Self { env: take(env), vars: take(vars) }
    }
}

/// Replaces the secret values with a placeholder, and returns them.
fn take(variables: &mut BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut taken = BTreeMap::new();
    for (name, value) in variables.iter_mut().filter(|(name, value)| is_secret(name, value)) {
        taken.insert(name.clone(), std::mem::replace(value, WITHHELD.to_owned()));
    }
    taken
}

fn put_back(variables: &mut BTreeMap<String, String>, secrets: &BTreeMap<String, String>) {
    for (name, value) in variables.iter_mut().filter(|(_, value)| *value == WITHHELD) {
        if let Some(secret) = secrets.get(name) {
            value.clone_from(secret);
        }
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(WITHHELD)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_goes_to_its_member_and_nowhere_else() {
        let mut topology: Topology = "m1".parse().unwrap();
        topology.members[0].host.env.insert("S3_PASSWORD".into(), "hunter2".into());
        topology.members[0].host.env.insert("S4_PASSWORD".into(), "hunter2-prod".into());
        let whole = topology.clone();
        let secrets = Secrets::withhold(&mut topology);
        assert_eq!(first_withheld(&topology), Some("S3_PASSWORD"));
        assert_eq!(secrets.reveal_all(&topology), whole);
        assert_eq!(secrets.hide(&"hunter2 hunter2-prod".into()).as_str(), "(withheld) (withheld)");
    }

    #[test]
    fn names_and_urls_give_a_secret_away() {
        for name in ["ETCD_DISCOVERY_PASSWORD", "root_pass", "S3_SECRET_KEY", "A_TOKEN", "API_KEY"]
        {
            assert!(is_secret(name, "value"), "{name}");
        }
        assert!(is_secret("HTTPS_PROXY", "http://ops:hunter2@proxy:3128"));
        for name in ["ETCD_KEY_FILE", "ETCD_AUTH_TOKEN", "ETCD_AUTH_TOKEN_TTL", "PASSWORD_FILE"] {
            assert!(!is_secret(name, "value"), "{name}");
        }
        assert!(is_secret("ETCDCTL_USER", "root:hunter2") && !is_secret("ETCDCTL_USER", "root"));
        assert!(is_secret("ETCD_OPTS", "--debug --discovery-password hunter2"));
        assert!(!is_secret("ETCD_OPTS", "--key-file=/pki/key"));
        assert_eq!(
            redacted_foreign(&SettingName::named("OTEL_EXPORTER_OTLP_HEADERS"), "a=b"),
            OTHER
        );
        assert!(!is_secret("image", "registry.k8s.io/etcd:3.5.21-0@sha256:d58c"));
    }
}
