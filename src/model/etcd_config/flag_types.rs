//! The types of etcd's flags from 3.4 to 3.7, and how Go reads their values.

use std::collections::BTreeSet;

use crate::base::spelling::nearest;
use crate::base::url::Url;
use crate::base::version::Version;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FlagType {
    Boolean,
    Number,
    Duration,
    /// Comma-separated words. The configuration file has them as a list.
    List,
    /// Comma-separated URLs. The configuration file has them as one string, not as a list.
    Urls,
    Directory,
    Text,
}

/// The flags of each type. The prefix `experimental-` is omitted, because a flag keeps its type when it loses
/// the prefix.
const FLAGS: [(FlagType, &str); 7] = [
    (
        FlagType::Boolean,
        "auto-tls client-cert-auth compact-hash-check-enabled debug \
         discovery-insecure-skip-tls-verify discovery-insecure-transport \
         enable-distributed-tracing enable-grpc-gateway enable-lease-checkpoint \
         enable-lease-checkpoint-persist enable-log-rotation enable-pprof enable-v2 \
         force-new-cluster initial-corrupt-check initial-election-tick-advance memory-mlock \
         peer-auto-tls peer-client-cert-auth peer-skip-client-san-verification pre-vote \
         socket-reuse-address socket-reuse-port stop-grpc-service-on-defrag strict-reconfig-check \
         txn-mode-write-with-shared-buffer unsafe-no-fsync version",
    ),
    (
        FlagType::Number,
        "auth-token-ttl backend-batch-limit bcrypt-cost bootstrap-defrag-threshold-megabytes \
         compaction-batch-limit distributed-tracing-sampling-rate election-timeout \
         heartbeat-interval max-concurrent-streams max-learners max-request-bytes max-snapshots \
         max-txn-ops max-wals proxy-dial-timeout proxy-failure-wait proxy-read-timeout \
         proxy-refresh-interval proxy-write-timeout quota-backend-bytes self-signed-cert-validity \
         snapshot-catchup-entries snapshot-count",
    ),
    (
        FlagType::Duration,
        "backend-batch-interval compact-hash-check-time compaction-sleep-interval \
         corrupt-check-time discovery-dial-timeout discovery-keepalive-time \
         discovery-keepalive-timeout discovery-request-timeout downgrade-check-time \
         grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout raft-read-timeout \
         raft-write-timeout warning-apply-duration warning-unary-request-duration \
         watch-progress-notify-interval",
    ),
    (
        FlagType::List,
        "cipher-suites client-cert-allowed-hostname discovery-endpoints log-output log-outputs \
         peer-cert-allowed-cn peer-cert-allowed-hostname",
    ),
    (
        FlagType::Urls,
        "advertise-client-urls initial-advertise-peer-urls listen-client-http-urls \
         listen-client-urls listen-metrics-urls listen-peer-urls",
    ),
    (FlagType::Directory, "data-dir wal-dir"),
    (
        FlagType::Text,
        "auth-token auto-compaction-mode auto-compaction-retention backend-bbolt-freelist-type \
         cert-file client-cert-file client-crl-file client-key-file config-file cors discovery \
         discovery-cacert discovery-cert discovery-fallback discovery-key discovery-password \
         discovery-proxy discovery-srv discovery-srv-name discovery-token discovery-user \
         distributed-tracing-address distributed-tracing-instance-id \
         distributed-tracing-service-name enable-v2v3 feature-gates host-whitelist initial-cluster \
         initial-cluster-state initial-cluster-token key-file log-format log-level \
         log-package-levels log-rotation-config-json logger metrics name peer-cert-file \
         peer-client-cert-file peer-client-key-file peer-crl-file peer-key-file \
         peer-trusted-ca-file proxy tls-max-version tls-min-version trusted-ca-file v2-deprecation",
    ),
];

/// Go's units of time, in nanoseconds.
const UNITS: [(&str, i64); 8] = [
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("\u{b5}s", 1_000),
    ("\u{3bc}s", 1_000),
    ("ns", 1),
];

impl FlagType {
    /// Returns the type of a flag, ignoring any `experimental-` prefix. Returns `None` for an unknown flag.
    pub(super) fn of_flag(flag: &str) -> Option<Self> {
        let flag = flag.strip_prefix("experimental-").unwrap_or(flag);
        FLAGS.iter().find(|(_, flags)| lists(flags, flag)).map(|(kind, _)| *kind)
    }

    /// Guesses the type of an unknown flag from its value.
    pub(super) fn guessed(value: &str) -> Self {
        match value {
            "true" | "false" => Self::Boolean,
            _ if value.parse::<i64>().is_ok() => Self::Number,
            _ if nanoseconds(value).is_some() => Self::Duration,
            _ => Self::Text,
        }
    }

    /// Whether etcd refuses the flag with an empty value.
    pub(super) fn needs_value(self) -> bool {
        matches!(self, Self::Boolean | Self::Number | Self::Duration)
    }
}

/// The numeric flags that accept negative values.
const SIGNED: [&str; 5] = [
    "backend-batch-limit",
    "compaction-batch-limit",
    "distributed-tracing-sampling-rate",
    "max-learners",
    "quota-backend-bytes",
];

/// The feature gates of etcd 3.6 and 3.7.
const GATES: &str = "AllAlpha AllBeta CompactHashCheck FastLeaseKeepAlive InitialCorruptCheck \
     LeaseCheckpoint LeaseCheckpointPersist PriorityRequest SetMemberLocalAddr \
     StopGRPCServiceOnDefrag TxnModeWriteWithSharedBuffer";

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    FLAGS.iter().flat_map(|(_, flags)| flags.split(' '))
}

fn is_url(text: &str) -> bool {
    let has_port = |address: &str| {
        address
            .rsplit_once(':')
            .is_some_and(|(_, port)| port.is_empty() || port.parse::<u16>().is_ok())
    };
    match text.trim().to_lowercase().split_once(':') {
        Some(("http" | "https", address)) => has_port(address),
        Some(("unix" | "unixs", _)) => true,
        _ => false,
    }
}

/// Whether a URL has a host name, which `checkBindURLs` in `embed/config.go` rejects for a listener. A URL with a
/// placeholder does not parse, and so does not count.
fn has_name(url: &str) -> bool {
    Url::parse(url.trim()).is_ok_and(|url| url.has_host_name() && !url.host().contains(':'))
}

/// Whether a value names a kind of token, and options that differ (`decomposeOpts` in etcd's `auth`).
fn is_token_provider(value: &str) -> bool {
    let mut words = value.split(',');
    let mut names = BTreeSet::new();
    words.next().is_some_and(|kind| ["", "simple", "jwt"].contains(&kind))
        && words.all(|option| {
            option.split_once('=').is_some_and(|(name, it)| !it.contains('=') && names.insert(name))
        })
}

/// Whether a word sets a feature gate. A name that resembles no known one may belong to a later etcd.
fn is_gate(word: &str) -> bool {
    word.split_once('=').is_some_and(|(name, value)| {
        boolean(value.trim()).is_some()
            && nearest(name.trim(), GATES.split(' ')).is_none_or(|known| known == name.trim())
    })
}

/// Checks a flag's value. If etcd would exit on it, returns a description of the valid values.
pub(super) fn expected(flag: &str, value: &str, version: Option<Version>) -> Option<&'static str> {
    let flag = flag.strip_prefix("experimental-").unwrap_or(flag);

    let (fits, expected) = match (FlagType::of_flag(flag)?, flag) {
        (FlagType::Boolean, _) => (boolean(value).is_some(), "`true` or `false`"),
        (FlagType::Number, "max-concurrent-streams") if number(value) > Some(u32::MAX.into()) => {
            (false, "at most 4294967295")
        }
        (FlagType::Duration, "compact-hash-check-time")
            if nanoseconds(value).is_some_and(|time| time <= 0) =>
        {
            (false, "a duration above zero")
        }
        (FlagType::Number, _) if SIGNED.contains(&flag) => (
            number(value).is_some_and(|number| i64::try_from(number).is_ok()),
            "a whole number without a unit",
        ),
        (FlagType::Number, _) => (
            number(value).is_some() && !value.starts_with(['-', '+']),
            "a whole number without a sign or a unit",
        ),
        (FlagType::Duration, _) => {
            (nanoseconds(value).is_some(), "a duration such as `500ms`, `30s` or `24h`")
        }
        (FlagType::Urls, _) if flag.starts_with("listen-") && value.split(',').any(has_name) => {
            (false, "a list of URLs with IP addresses: etcd cannot listen on a host name")
        }
        (FlagType::Urls, _) => {
            (value.split(',').all(is_url), "a list of URLs such as `http://127.0.0.1:2381`")
        }
        (_, "auto-compaction-mode") => {
            (lists("periodic revision", value), "`periodic` or `revision`")
        }
        (_, "auto-compaction-retention") => (
            value.parse::<u64>().is_ok() || nanoseconds(value).is_some(),
            "a whole number, or a duration such as `30m` or `24h`",
        ),
        (_, "tls-min-version" | "tls-max-version") => {
            (lists("TLS1.2 TLS1.3", value), "`TLS1.2` or `TLS1.3`")
        }
        (_, "auth-token") => {
            (is_token_provider(value), "`simple`, or `jwt` with options such as `jwt,pub-key=FILE`")
        }
        (_, "feature-gates") => (
            value.split(',').filter(|word| !word.is_empty()).all(is_gate),
            "a list of etcd's feature gates, such as `InitialCorruptCheck=true`",
        ),
        (_, "logger") => (lists("zap capnslog", value), "`zap`"),
        (_, "v2-deprecation") => (
            lists("not-yet write-only write-only-drop-data write-only-skip-check gone", value),
            "`not-yet`, `write-only`, `write-only-drop-data`, `write-only-skip-check` or `gone`",
        ),
        (_, "log-format") => (lists("json console", value), "`json` or `console`"),
        (_, "log-level")
            if value.eq_ignore_ascii_case("warning") && version >= Some(Version::new(3, 7, 0)) =>
        {
            return None;
        }
        (_, "log-level") => (
            lists("debug info warn error dpanic panic fatal", &value.to_lowercase()),
            "`debug`, `info`, `warn`, `error`, `panic` or `fatal`",
        ),
        (FlagType::List | FlagType::Directory | FlagType::Text, _) => return None,
    };

    (!fits).then_some(expected)
}

/// Parses like Go's `strconv.ParseBool`.
pub(super) fn boolean(value: &str) -> Option<bool> {
    match value {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// Parses like Go's `strconv.ParseInt` with base 0, for which a leading zero means octal.
pub(super) fn number(value: &str) -> Option<i128> {
    let sign = if value.starts_with('-') { -1 } else { 1 };
    let digits = value.strip_prefix(['-', '+']).unwrap_or(value);
    // Go allows `_` only between digits, and no second sign.
    if digits.split('_').any(str::is_empty) || digits.contains('+') {
        return None;
    }

    let digits = digits.replace('_', "").to_lowercase();
    let (digits, radix) = match digits.split_at_checked(2) {
        Some(("0x", rest)) => (rest, 16),
        Some(("0o", rest)) => (rest, 8),
        Some(("0b", rest)) => (rest, 2),
        _ => (digits.as_str(), if digits.starts_with('0') { 8 } else { 10 }),
    };
    u64::from_str_radix(digits, radix).ok().map(|number| sign * i128::from(number))
}

/// Parses like Go's `time.ParseDuration`. Unlike `humantime`, it accepts fractions and has no unit for days.
pub(super) fn nanoseconds(value: &str) -> Option<i128> {
    let sign = if value.starts_with('-') { -1 } else { 1 };
    let mut rest = value.strip_prefix(['-', '+']).unwrap_or(value);
    if rest == "0" {
        return Some(0);
    }

    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut total = 0;
    loop {
        let (amount, after) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        let (_, scale) = UNITS.iter().find(|(name, _)| *name == unit)?;
        let (whole, fraction) = amount.split_once('.').unwrap_or((amount, ""));
        let digits: i64 = format!("{whole}{fraction}").parse().ok()?;
        let divisor = 10_i128.checked_pow(fraction.len().try_into().ok()?)?;
        total += i128::from(digits) * i128::from(*scale) / divisor;
        if after.is_empty() {
            return Some(sign * total);
        }
        rest = after;
    }
}

/// Formats a duration for a flag, in the largest unit that leaves no fraction.
pub(super) fn duration(nanoseconds: i128) -> String {
    let fits =
        |(_, scale): &&(&str, i64)| nanoseconds != 0 && nanoseconds % i128::from(*scale) == 0;
    match UNITS.iter().find(fits) {
        Some((unit, scale)) => format!("{}{unit}", nanoseconds / i128::from(*scale)),
        None => "0s".to_owned(),
    }
}

/// Whether `word` is one of `words`, which spaces separate.
pub(super) fn lists(words: &str, word: &str) -> bool {
    words.contains(word) && words.split(' ').any(|listed| listed == word)
}
