//! Finds the peers with which a running member cannot complete a TLS handshake, according to its log.
//!
//! Only the member's own health checks of its peers count. They name the peer, and fail whichever side rejects the
//! other. A rejected connection names no member, so it may be that of any client, or one of our own probes.

use std::collections::BTreeMap;

use super::{age_and_message, has_any, structured};
use crate::base::text::Text;
use crate::model::cluster::member::MemberId;

/// The errors of a rejected handshake. A timeout or a refused connection has none of them.
const TLS_ERRORS: [&str; 4] = [
    "x509: ",
    "tls: ",
    "client certificate authentication failed",
    "server gave HTTP response to HTTPS client",
];

/// The last TLS error for each peer that a member has just failed to connect to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FailedHandshakes(pub BTreeMap<MemberId, Text>);

impl FailedHandshakes {
    /// The age up to which a failure counts. etcd repeats it every 5 s.
    pub(crate) const CURRENT_SECONDS: u8 = 10;

    /// Collects the current failures from a member's logs. `zone` is the host's time zone, such as `+0100`.
    pub(crate) fn read(sources: &[String], now: i64, zone: &str) -> Self {
        let lines = sources.iter().flat_map(|source| source.lines());
        Self(lines.filter_map(|line| failure_in(line, now, zone)).collect())
    }
}

fn failure_in(line: &str, now: i64, zone: &str) -> Option<(MemberId, Text)> {
    let json = structured(line);
    let (age, message) = age_and_message(line, json.as_ref(), now, zone)?;
    let (peer, error) = match &json {
        Some(json) if message == "prober detected unhealthy status" => {
            (json.fields.get("remote-peer-id")?.as_str()?, json.error.as_deref()?)
        }
        _ => message.strip_prefix("health check for peer ")?.split_once(" could not connect: ")?,
    };

    if age > FailedHandshakes::CURRENT_SECONDS.into() || !has_any(error, &TLS_ERRORS) {
        return None;
    }
    let error = error.split(" (possibly").next()?.replace('`', "'");
    Some((peer.parse().ok()?, error.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a line `age` seconds after it was logged.
    fn read(line: &str, age: i64) -> FailedHandshakes {
        let json = structured(line);
        let (time, _) = age_and_message(line, json.as_ref(), 0, "Z").unwrap();
        FailedHandshakes::read(&[line.to_owned()], time.abs() + age, "Z")
    }

    /// etcd 3.4.23, 3.5.30 and 3.6.16, each with a wrong CA file, a certificate of another CA, and a wrong allowed
    /// name.
    #[test]
    fn each_version_names_the_peer_until_the_failure_ends() {
        let errors = ["unknown authority", "remote error: tls: ", "authentication failed"];
        for (line, error) in include_str!("handshakes.txt").lines().zip(errors.repeat(3)) {
            let FailedHandshakes(found) = read(line, 5);
            assert!(found.values().any(|text| text.as_str().contains(error)), "{line}");
            assert_eq!(read(line, 11), FailedHandshakes::default());
        }
    }

    #[test]
    fn rejected_clients_and_probes_and_peers_that_are_down_do_not_count() {
        for line in include_str!("harmless.txt").lines() {
            assert_eq!(read(line, 0), FailedHandshakes::default(), "{line}");
        }
    }
}
