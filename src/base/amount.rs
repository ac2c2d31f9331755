//! Amounts and times as people write them: `10m`, `50MiB`, `2026-11-28T09:59:04Z`.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::text::written_as_text;

/// A span of time, written `90s`, `10m`, or `1h 30m`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct TimeSpan(pub Duration);

/// A number of bytes, written `50MiB`, `2GB`, or `4096`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Size(pub u64);

impl TimeSpan {
    /// A span of `N` minutes.
    pub const fn minutes<const N: u64>() -> Self {
        Self(Duration::from_secs(60 * N))
    }

    /// Rounds a measured time for display: to 10 ms below one second, and otherwise to whole seconds.
    pub(crate) fn rounded(time: Duration) -> Self {
        Self(match time.as_secs() {
            0 => Duration::from_millis(((time.subsec_millis() + 5) / 10 * 10).into()),
            _ => Duration::from_secs(time.saturating_add(Duration::from_millis(500)).as_secs()),
        })
    }
}

/// Returns the current time in the format of JSON documents: UTC, RFC 3339, whole seconds.
#[expect(clippy::disallowed_methods, reason = "only what looks and acts asks for the time")]
pub(crate) fn now() -> String {
    humantime::format_rfc3339_seconds(SystemTime::now()).to_string()
}

/// Parses an RFC 3339 timestamp into seconds since 1970.
pub(crate) fn seconds(time: &str) -> Option<i64> {
    let since = humantime::parse_rfc3339(time).ok()?.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    since.as_secs().try_into().ok()
}

/// Formats seconds since 1970 as RFC 3339, clamped to the years 1970 to 9999. The inverse of [`seconds`].
pub(crate) fn date(seconds: i64) -> String {
    let since = Duration::from_secs(seconds.clamp(0, 253_402_300_799).unsigned_abs());
    humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + since).to_string()
}

/// Like [`date`], without the time of day.
pub(crate) fn day(seconds: i64) -> String {
    date(seconds).chars().take_while(|character| *character != 'T').collect()
}

/// Formats a measured time for display: `0.4 ms`, `220 ms`, `5.0 s`.
pub(crate) fn latency(time: Duration) -> String {
    let milliseconds = time.as_secs_f64() * 1000.0;
    match milliseconds {
        ..9.95 => format!("{milliseconds:.1} ms"),
        ..999.5 => format!("{milliseconds:.0} ms"),
        _ => format!("{:.1} s", time.as_secs_f64()),
    }
}

/// Formats a number of seconds in its largest useful unit: `90 s`, `14 min`, `30 h`, `12 days`.
pub(crate) fn age(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// A duration as a number of seconds in JSON, for `#[serde(with)]`.
pub(crate) mod in_seconds {
    use std::time::Duration;

    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_f64(time.as_secs_f64())
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        Duration::try_from_secs_f64(f64::deserialize(from)?).map_err(D::Error::custom)
    }
}

impl FromStr for TimeSpan {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let error = |_| format!("`{text}` is not a duration such as 90s or 10m");
        humantime::parse_duration(text).map(Self).map_err(error)
    }
}

impl FromStr for Size {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // `bytesize` parses through a float, which would round an exact number of bytes from a document.
        if let Some(bytes) = text.strip_suffix('B').and_then(|bytes| bytes.parse().ok()) {
            return Ok(Self(bytes));
        }

        let error = |_| format!("`{text}` is not a size such as 50MiB");
        text.parse::<bytesize::ByteSize>().map(|size| Self(size.as_u64())).map_err(error)
    }
}

impl fmt::Display for TimeSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_duration(self.0).fmt(f)
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        bytesize::ByteSize(self.0).fmt(f)
    }
}

written_as_text!(TimeSpan);

impl TryFrom<String> for Size {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Size> for String {
    /// Formats the exact number of bytes, so that the size is unchanged when it is read back.
    fn from(size: Size) -> String {
        format!("{}B", size.0)
    }
}
