//! Finds the peers and clients that a running member has recently rejected, according to its log.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{CURRENT_SECONDS, age_and_message, structured};
use crate::base::text::Text;
use crate::base::url::Url;
use crate::model::cluster::member::{ClusterId, MemberId};

/// How long a client's rejection counts as current. Members retry many times a second, but a gRPC client waits up to
/// this long.
const CLIENT_SECONDS: i64 = 120;

/// The peers and clients that a member has recently rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct RejectedCallers {
    /// The callers that are members of other clusters. etcd 3.4 logs only their cluster, and no version logs their
    /// address.
    pub foreign: BTreeSet<(ClusterId, Option<MemberId>)>,
    /// The addresses that are connected to the peer port, if `foreign` is not empty.
    pub connected: BTreeSet<String>,
    /// Why the certificate of a client was last rejected, by its address.
    pub rejected: BTreeMap<String, Text>,
}

impl RejectedCallers {
    /// Collects the recent rejections from a member's logs. `zone` is the host's time zone, such as `+0100`.
    pub(crate) fn read(sources: &[String], now: i64, zone: &str) -> Self {
        let mut callers = Self::default();
        for line in sources.iter().flat_map(|source| source.lines()) {
            callers.add(line, now, zone);
        }
        callers
    }

    pub(crate) fn host_of(socket: &str) -> String {
        Url::observed(&format!("http://{socket}")).canonical_host()
    }

    /// Records the caller in a log line, if the line is a recent rejection.
    fn add(&mut self, line: &str, now: i64, zone: &str) -> Option<()> {
        let json = structured(line);
        let field = |name: &str| json.as_ref()?.fields.get(name)?.as_str();
        let between = |start, end| Some(line.split_once(start)?.1.split_once(end)?.0);

        let (age, message) = age_and_message(line, json.as_ref(), now, zone)?;
        if message.starts_with("request cluster ID mismatch") && age <= CURRENT_SECONDS {
            let cluster = field("remote-peer-cluster-id").or_else(|| between("(got ", " "))?;
            let member = field("remote-peer-server-name").and_then(|id| id.parse().ok());
            self.foreign.insert((cluster.parse().ok()?, member));
        } else if message.starts_with("rejected connection") && age <= CLIENT_SECONDS {
            let from = field("remote-addr").or_else(|| between("from \"", "\""))?;
            let error = json.as_ref().and_then(|json| json.error.as_deref());
            let error = error.or_else(|| between("(error \"", "\", ServerName"))?;
            // Port scans end with other errors. So does a call without a certificate, which `doctor` itself makes.
            let (_, reason) = error.split_once("x509: ")?;
            if !message.ends_with("peer endpoint") {
                let reason = reason.split(" (possibly").next()?.replace('`', "'");
                self.rejected.insert(Self::host_of(from), reason.into());
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::evidence::etcd_log::time_of;

    #[test]
    fn each_version_names_its_callers_until_they_stop() {
        let then = time_of("2026-12-31T06:18:10Z").unwrap();
        let lines: Vec<_> = include_str!("callers.txt").lines().map(str::to_owned).collect();
        // Two lines each of etcd 3.4.23, 3.5.16, 3.5.30, 3.6.16 and 3.7.3.
        for (index, log) in lines.chunks(2).enumerate() {
            let found = RejectedCallers::read(log, then + 5, "+0100");
            assert_eq!(found.foreign.first().unwrap().1.is_some(), index > 0);
            assert_eq!(
                found.rejected["127.0.0.1"],
                "certificate signed by unknown authority".into()
            );
            assert!(RejectedCallers::read(log, then + 30, "Z").foreign.is_empty());
            assert_eq!(RejectedCallers::read(log, then + 200, "Z"), RejectedCallers::default());
        }
        assert_eq!(RejectedCallers::read(&lines[..1], then - 3600, "+0100").foreign.len(), 1);
        let of_doctor = lines[3].replace("x509: ", "client didn't provide a ");
        assert_eq!(RejectedCallers::read(&[of_doctor], then, "Z"), RejectedCallers::default());
        assert_eq!(RejectedCallers::host_of("[::ffff:10.0.0.2]:4000"), "10.0.0.2");
    }
}
