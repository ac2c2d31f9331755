//! Settings that etcd accepts only together (`Config.Validate` in etcd's `embed/config.go`).
//!
//! The common rules are repeated here, because a plan is made without the etcd binary. Where a driver has the binary,
//! `machines/trial_start.rs` asks it about the rest.

use std::collections::BTreeSet;

use crate::base::spelling::nearest;
use crate::base::version::Version;
use crate::config::{Key, Mistake, Removed, Values, flag_types};

const HEARTBEAT: &str = "ETCD_HEARTBEAT_INTERVAL";
const ELECTION: &str = "ETCD_ELECTION_TIMEOUT";
const TLS_MIN: &str = "ETCD_TLS_MIN_VERSION";
const TLS_MAX: &str = "ETCD_TLS_MAX_VERSION";
const CIPHERS: &str = "ETCD_CIPHER_SUITES";
const GATES: &str = "ETCD_FEATURE_GATES";
const CHECKPOINTS: &str = "ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT";
const PERSIST: &str = "ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST";
const ROTATION: &str = "ETCD_ENABLE_LOG_ROTATION";
const OUTPUTS: &str = "ETCD_LOG_OUTPUTS";
const METRICS: &str = "ETCD_LISTEN_METRICS_URLS";
const CERTIFICATE: &str = "ETCD_CERT_FILE";

/// The names in Go's `crypto/tls`, and two older spellings that etcd's `tlsutil.GetCipherSuite` adds.
const CIPHER_SUITES: &str = "
    TLS_AES_128_GCM_SHA256 TLS_AES_256_GCM_SHA384 TLS_CHACHA20_POLY1305_SHA256
    TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256 TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
    TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 TLS_ECDHE_ECDSA_WITH_RC4_128_SHA
    TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305 TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
    TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256 TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
    TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 TLS_ECDHE_RSA_WITH_RC4_128_SHA
    TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305 TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256 TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA
    TLS_RSA_WITH_AES_128_CBC_SHA TLS_RSA_WITH_AES_128_CBC_SHA256 TLS_RSA_WITH_AES_128_GCM_SHA256
    TLS_RSA_WITH_AES_256_CBC_SHA TLS_RSA_WITH_AES_256_GCM_SHA384 TLS_RSA_WITH_RC4_128_SHA TLS_RSA_WITH_3DES_EDE_CBC_SHA";

/// Values on which etcd exits, although each has the right type.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Conflict {
    pub mistake: Mistake,
    /// An absent setting whose default was assumed, and that could resolve the conflict.
    pub assumed: Option<&'static str>,
}

/// The settings as one version of etcd reads them.
struct Settings<'a> {
    values: &'a Values,
    version: Option<Version>,
}

impl Conflict {
    pub(crate) fn all(values: &Values, version: Option<Version>) -> Vec<Self> {
        let settings = Settings { values, version };
        let found = [
            settings.timers(),
            settings.tls(),
            settings.lease_checkpoints(),
            settings.log_rotation(),
            settings.cipher_suites(),
            settings.metrics_over_tls(),
            settings.fatal_after_validation(),
        ];
        found.into_iter().flatten().collect()
    }
}

impl Settings<'_> {
    fn timers(&self) -> Option<Conflict> {
        let number = |name, default| self.get(name).map_or(Some(default), flag_types::number);
        let (heartbeat, election) = (number(HEARTBEAT, 100)?, number(ELECTION, 1000)?);
        let is_in_range = (1..=10_000).contains(&heartbeat) && (5..=50_000).contains(&election);
        let remedy = match heartbeat {
            1..=10_000 => {
                format!("make `{ELECTION}` at least 5 times the heartbeat, and at most 50000")
            }
            _ => format!(
                "make `{HEARTBEAT}` at least 1, and at most a fifth of the election timeout"
            ),
        };
        let problem = format!(
            "etcd rejects an election timeout of {election} ms with a heartbeat of {heartbeat} ms"
        );
        let partners: &[_] = if is_in_range { &[HEARTBEAT, ELECTION] } else { &[] };
        (!is_in_range || election < 5 * heartbeat).then(|| self.conflict(problem, remedy, partners))
    }

    fn tls(&self) -> Option<Conflict> {
        self.get(TLS_MIN).filter(|lowest| *lowest == "TLS1.3")?;
        let other = match self.get(TLS_MAX) {
            Some("TLS1.2") => TLS_MAX,
            _ => self.get(CIPHERS).map(|_| CIPHERS)?,
        };
        let problem =
            format!("etcd rejects `{other}` as it is, because `{TLS_MIN}` allows only TLS 1.3");
        Some(self.conflict(problem, format!("remove `{other}`, or allow `TLS1.2`"), &[]))
    }

    /// 3.6 has both the flags and the feature gates.
    fn lease_checkpoints(&self) -> Option<Conflict> {
        let has_gate = |wanted| {
            let mut gates = self
                .get(GATES)
                .unwrap_or_default()
                .split(',')
                .filter_map(|gate| gate.split_once('='));
            gates
                .rfind(|(name, _)| name.trim() == wanted)
                .is_some_and(|(_, value)| Key::is_true(value.trim()))
        };
        if self.is_on(CHECKPOINTS) || has_gate("LeaseCheckpoint") {
            return None;
        }
        let (partner, remedy) = if has_gate("LeaseCheckpointPersist") {
            (GATES, format!("add `LeaseCheckpoint=true` to `{GATES}`"))
        } else {
            self.is_on(PERSIST).then(|| (CHECKPOINTS, format!("set `{CHECKPOINTS}` to `true`")))?
        };
        let problem = "etcd cannot persist lease checkpoints unless they are enabled".to_owned();
        Some(self.conflict(problem, remedy, &[partner]))
    }

    /// `setupLogRotation` in `embed/config_logging.go`.
    fn log_rotation(&self) -> Option<Conflict> {
        let outputs: BTreeSet<_> = self.get(OUTPUTS).unwrap_or("default").split(',').collect();
        let files = outputs
            .iter()
            .filter(|output| !["default", "stderr", "stdout"].contains(output))
            .count();
        let is_rejected = self.is_on(ROTATION) && (files > 1 || (files == 0 && outputs.len() == 1));
        let problem = format!("`{ROTATION}` needs exactly one log file");
        is_rejected
            .then(|| self.conflict(problem, format!("name one file in `{OUTPUTS}`"), &[OUTPUTS]))
    }

    /// etcd exits on this and the following mistakes only during its start, so asking it does not find them.
    fn cipher_suites(&self) -> Option<Conflict> {
        let known = CIPHER_SUITES.split_whitespace();
        let unknown =
            self.get(CIPHERS)?.split(',').find(|name| known.clone().all(|it| it != *name))?;
        let remedy = match nearest(unknown, known) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None => "use the names that begin with `TLS_`".to_owned(),
        };
        Some(self.conflict(format!("etcd does not know the cipher suite `{unknown}`"), remedy, &[]))
    }

    /// The metrics listener uses the certificate for clients. A member that serves clients over https has one.
    fn metrics_over_tls(&self) -> Option<Conflict> {
        let has_https = |name| self.get(name).is_some_and(|urls| urls.contains("https://"));
        let has_certificate = self.get(CERTIFICATE).is_some()
            || has_https("ETCD_ADVERTISE_CLIENT_URLS")
            || has_https("ETCD_LISTEN_CLIENT_URLS");
        (has_https(METRICS) && !has_certificate).then(|| {
            let problem = format!("`{METRICS}` has an https URL, which needs a certificate");
            let remedy = format!("write `http`, or set `{CERTIFICATE}` and `ETCD_KEY_FILE`");
            self.conflict(problem, remedy, &[CERTIFICATE])
        })
    }

    fn fatal_after_validation(&self) -> Option<Conflict> {
        let list = |name| self.get(name).into_iter().flat_map(|value| value.split(','));
        let has_both_v2_flags = self.version.is_some_and(|version| version.minor == 5);
        let drops_v2 = self.get("ETCD_V2_DEPRECATION").is_some_and(|stage| stage != "not-yet");
        let (problem, remedy) =
            if list(OUTPUTS).count() > 1 && list(OUTPUTS).any(|it| it == "default") {
                ("`default` cannot be one of several log outputs", "write `stderr` instead")
            } else if self.get("ETCD_AUTH_TOKEN") == Some("jwt") {
                (
                    "`ETCD_AUTH_TOKEN` has no key for `jwt`",
                    "add the options `pub-key`, `priv-key` and `sign-method`",
                )
            } else if has_both_v2_flags && drops_v2 && self.is_on("ETCD_ENABLE_V2") {
                ("`ETCD_V2_DEPRECATION` rules out the v2 API", "set `ETCD_ENABLE_V2` to `false`")
            } else {
                return None;
            };
        Some(self.conflict(problem.to_owned(), remedy.to_owned(), &[]))
    }

    fn conflict(&self, problem: String, remedy: String, partners: &[&'static str]) -> Conflict {
        let assumed = partners.iter().copied().find(|name| !self.values.contains_key(*name));
        Conflict { mistake: Mistake { problem, remedy }, assumed }
    }

    fn is_on(&self, name: &str) -> bool {
        self.get(name).is_some_and(Key::is_true)
    }

    /// etcd ignores an empty variable, and one that its version lacks.
    fn get(&self, name: &str) -> Option<&str> {
        let (key, value) = self.values.get_key_value(name)?;
        let is_read =
            self.version.is_none_or(|version| Removed::find(key, value, version).is_none());
        (is_read && !value.is_empty()).then_some(value)
    }
}
