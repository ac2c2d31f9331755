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

use crate::base::secret_digest::SecretDigest;
use crate::base::text::{Text, without_userinfo};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::BOOTSTRAP_TOKEN;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::topology::{MemberSpec, Topology};

/// The placeholder for a secret whose value is in the topology file.
pub(crate) const WITHHELD: &str = "(withheld)";

/// The placeholder for a secret on a host that is not known to match the topology file.
pub(crate) const OTHER: &str = "(secret)";

/// Words that mark a name as secret.
const SECRET_WORDS: [&str; 4] = ["PASS", "SECRET", "TOKEN", "CREDENTIAL"];

/// Words that mark a name as secret only if they stand alone, as in `DB_PWD` or `PRIVATE_KEY_PEM`.
const SECRET_PARTS: [&str; 16] = [
    "APIKEY", "BEARER", "COOKIE", "CRED", "CREDS", "HMAC", "JWT", "KEY", "KEYS", "PAT", "PIN",
    "PRIVKEY", "PSK", "PW", "PWD", "SALT",
];

/// Last words that show that a name with one of the [`SECRET_PARTS`] only describes the secret.
const DESCRIPTIONS: [&str; 10] =
    ["ALGORITHM", "BITS", "DIR", "ID", "NAME", "PATH", "PREFIX", "SIZE", "TTL", "TYPE"];

/// Words in the names of variables that often carry credentials, such as the headers of a trace exporter.
const CARRIER_WORDS: [&str; 3] = ["AUTH", "DSN", "HEADER"];

/// Whether a variable is secret. This is the only rule, for the values of the topology file and of hosts alike.
pub(crate) fn is_secret(name: &str, value: &str) -> bool {
    let name = name.to_uppercase();
    if value.is_empty()
        || (name == "ETCD_INITIAL_CLUSTER_TOKEN" && value.starts_with(BOOTSTRAP_TOKEN))
    {
        return false;
    }

    // A comma may separate URLs, or be part of a password.
    let mut words =
        value.split([',', ' ']).chain(value.split(' ').filter(|it| it.matches("://").count() == 1));
    let has_password = words.any(|it| without_userinfo(it) != it && !it.contains("@sha256:"));
    // etcdctl takes `name:password`.
    let is_login = name.ends_with("USER") && value.contains(':');
    // In etcd's own settings, the keys of a list are member names, features and paths.
    let has_secret_part = !is_etcd_setting(&name) && has_secret_part(value);
    let is_private_key = value.contains("PRIVATE KEY-----");
    is_secret_pair(&name, value) || has_password || is_login || has_secret_part || is_private_key
}

/// Whether an upper-case name marks any value as secret. `ETCD_AUTH_TOKEN` only names a kind of token.
pub(super) fn is_secret_name(name: &str) -> bool {
    let has_word = SECRET_WORDS.iter().any(|word| name.contains(word));
    let is_reference = name.starts_with("ETCD_AUTH_TOKEN") || name.ends_with("_FILE");
    (has_word || name.ends_with("KEY")) && !is_reference
}

/// Whether the name of a variable, flag or key marks this value as secret.
fn is_secret_pair(name: &str, value: &str) -> bool {
    let name = match name.trim_matches(['"', '\'']) {
        flag if flag.starts_with('-') => {
            SettingName::from_flag(flag.trim_start_matches('-')).to_string()
        }
        name => name.to_uppercase().replace('-', "_"),
    };
    is_secret_name(&name) || has_secret_word(&name, value) || carries_credentials(&name, value)
}

/// Whether a name has one of the [`SECRET_PARTS`], or ends like a password. The shell's `PWD` is a directory.
fn has_secret_word(name: &str, value: &str) -> bool {
    let last = name.rsplit('_').next().unwrap_or_default();
    let is_marked = name.split('_').any(|word| SECRET_PARTS.contains(&word))
        || ["PWD", "PSWD", "PSW"].iter().any(|ending| name.ends_with(ending));
    let is_reference = last == "FILE"
        || DESCRIPTIONS.contains(&last)
        || (["PWD", "OLDPWD"].contains(&name) && value.starts_with('/'));
    is_marked && !is_reference && !is_etcd_setting(name)
}

/// Whether a variable may carry credentials. A path, a switch, and etcd's own `ETCD_CLIENT_CERT_AUTH` do not.
fn carries_credentials(name: &str, value: &str) -> bool {
    let switches = ["true", "false", "yes", "no", "on", "off", "0", "1"];
    CARRIER_WORDS.iter().any(|word| name.contains(word))
        && !["FILE", "PATH", "DIR", "SOCK"].iter().any(|ending| name.ends_with(ending))
        && !switches.iter().any(|switch| value.eq_ignore_ascii_case(switch))
        && !is_etcd_setting(name)
}

/// Whether a value contains a secret flag or assignment, as in `--password x`, `https://host/?token=x` or `Bearer x`.
fn has_secret_part(value: &str) -> bool {
    value.split([',', ' ', ';', '&', '?']).any(|word| match word.split_once('=') {
        Some((name, value)) => is_secret_pair(name, value),
        None if word.starts_with('-') => is_secret_pair(word, ""),
        None => word.eq_ignore_ascii_case("bearer"),
    })
}

fn is_etcd_setting(name: &str) -> bool {
    SettingName::from_variable(name).is_known()
}

/// Replaces each secret of the topology file by [`WITHHELD`].
pub(crate) fn withhold(values: &mut SettingValues) {
    for (_, value) in values.iter_mut().filter(|(key, value)| is_secret(key.as_str(), value)) {
        WITHHELD.clone_into(value);
    }
}

/// Replaces each secret in an entry's `host.env` by [`WITHHELD`].
pub(crate) fn withhold_in(entry: &mut MemberSpec) {
    take(&mut entry.host.env);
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

/// Redacts a log line: hides these secrets, and the values in words such as `PASSWORD=x`.
pub(crate) fn hidden_in(line: &str, secrets: &[String]) -> String {
    let line = without(line, secrets.iter());
    let mut follows_flag = false;
    let words = line.split(' ').map(|word| {
        let is_value = std::mem::replace(
            &mut follows_flag,
            word.starts_with("--") && !word.contains('=') && is_secret_pair(word, ""),
        );
        match word.split_once('=') {
            _ if is_value => OTHER.to_owned(),
            Some((name, value)) if is_secret_pair(name, value) => format!("{name}={OTHER}"),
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
    /// Each member gets the digests of its secret settings.
    pub(crate) fn withhold(topology: &mut Topology) -> Self {
        add_digests(topology);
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

    /// Returns the name of the first secret setting whose value here differs from the one that `planned` has a digest
    /// of.
    pub(crate) fn first_changed(&self, planned: &Topology) -> Option<String> {
        if planned.secret_digests().is_empty() {
            return None;
        }

        let mut now = self.reveal_all(planned);
        add_digests(&mut now);
        planned.members.iter().zip(&now.members).find_map(|(then, now)| {
            let mut digests = then.host.secret_digests.iter();
            let changed = digests.find(|(name, it)| now.host.secret_digests.get(*name) != Some(it));
            changed.map(|(name, _)| name.clone())
        })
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

/// Gives each member the digests of the secrets in its `host.env`. A value that members share is hashed only once.
fn add_digests(topology: &mut Topology) {
    let mut known = BTreeMap::new();
    for host in topology.members.iter_mut().map(|entry| &mut entry.host) {
        for (name, value) in host.env.iter().filter(|(name, value)| is_secret(name, value)) {
            let digest = known
                .entry((name.clone(), value.clone()))
                .or_insert_with(|| SecretDigest::new(name, value));
            host.secret_digests.insert(name.clone(), digest.clone());
        }
    }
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
    use crate::shared::notation::Notation as _;

    #[test]
    fn a_value_goes_to_its_member_and_nowhere_else() {
        let mut topology: Topology = "m1".notation();
        topology.members[0].host.env.insert("S3_PASSWORD".into(), "hunter2".into());
        topology.members[0].host.env.insert("S4_PASSWORD".into(), "hunter2-prod".into());
        let whole = topology.clone();
        let secrets = Secrets::withhold(&mut topology);
        assert_eq!(first_withheld(&topology), Some("S3_PASSWORD"));
        assert_eq!(secrets.reveal_all(&topology).members[0].host.env, whole.members[0].host.env);
        assert_eq!(secrets.hide(&"hunter2 hunter2-prod".into()).as_str(), "(withheld) (withheld)");
    }

    #[test]
    fn names_and_urls_give_a_secret_away() {
        for name in ["ETCD_DISCOVERY_PASSWORD", "root_pass", "S3_SECRET_KEY", "A_TOKEN", "API_KEY"]
        {
            assert!(is_secret(name, "value"), "{name}");
        }
        assert!(is_secret("HTTPS_PROXY", "http://ops:hunter2@proxy:3128"));
        assert!(is_secret("HTTPS_PROXY", "http://ops:hunter,2@proxy:3128"));
        for name in ["ETCD_KEY_FILE", "ETCD_AUTH_TOKEN", "ETCD_AUTH_TOKEN_TTL", "PASSWORD_FILE"] {
            assert!(!is_secret(name, "value"), "{name}");
        }
        assert!(is_secret("ETCDCTL_USER", "root:hunter2") && !is_secret("ETCDCTL_USER", "root"));
        assert!(is_secret("ETCD_OPTS", "--debug --discovery-password hunter2"));
        assert!(!is_secret("ETCD_OPTS", "--key-file=/pki/key"));
        assert!(!is_secret("image", "registry.k8s.io/etcd:3.5.21-0@sha256:d58c"));
    }

    #[test]
    fn headers_and_parts_of_a_value_are_secret_but_switches_and_paths_are_not() {
        for (name, value, expected) in [
            ("OTEL_EXPORTER_OTLP_HEADERS", "a=b", true),
            ("SENTRY_DSN", "https://abc@sentry.example/1", true),
            ("PROXY_AUTH", "abc", true),
            ("WEBHOOK", "https://hooks.example/?id=1&token=abc", true),
            ("DATABASE", "host=db password=abc", true),
            ("EXTRA", "Bearer abc", true),
            ("DB_PWD", "/abc", true),
            ("MYSQLPWD", "abc", true),
            ("root_pw", "abc", true),
            ("PRIVATE_KEY_PEM", "abc", true),
            ("TLS_KEY_B64", "abc", true),
            ("GITHUB_PAT", "abc", true),
            ("DATABASE", "uid=etcd;pwd=abc", true),
            ("IDENTITY", "-----BEGIN EC PRIVATE KEY-----", true),
            ("PWD", "/var/lib/etcd", false),
            ("PRIVATE_KEY_PATH", "/pki/key", false),
            ("KMS_KEY_ID", "7", false),
            ("KEYBOARD", "us", false),
            ("ETCD_CLIENT_CERT_AUTH", "T", false),
            ("ETCD_PEER_CLIENT_CERT_AUTH", "maybe", false),
            ("ETCD_AUTH_TOKEN", "jwt,pub-key=/a,priv-key=/b", false),
            ("ETCD_INITIAL_CLUSTER", "auth-1=https://10.0.0.1:2380", false),
            ("DAEMON_ARGS", "--client-cert-auth --auth-token=simple", false),
            ("ALLOW_NONE_AUTHENTICATION", "yes", false),
            ("SSH_AUTH_SOCK", "/run/agent", false),
            ("GODEBUG", "madvdontneed=1", false),
        ] {
            assert_eq!(is_secret(name, value), expected, "{name}");
        }
    }
}
