//! What a host was probed for. Some facts hold only for that entry of the topology file, and a recording outlives it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::model::cluster::member::Name;
use crate::model::topology::{MemberSpec, Topology};

/// The digests of one entry of a topology file. They cover no secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ProbedEntry {
    /// Where the probe looked for the member: the login, the host, the unit and the directories.
    pub location: String,
    /// The settings that the probe tried there, and the `tls` section.
    pub settings: String,
}

impl ProbedEntry {
    pub(crate) fn of(entry: &MemberSpec, file: &Topology) -> Self {
        let MemberSpec { peer_urls, client_urls, host, .. } = entry;
        let listeners = (&host.listen_peer_urls, &host.listen_client_urls);
        let tls = file.tls.as_ref().map(|tls| (tls, &tls.certificates));
        let settings = (peer_urls, client_urls, listeners, &host.env, tls);
        Self {
            location: json::digest(&(&file.driver.ssh, entry.place(), &host.unit)),
            settings: json::digest(&settings),
        }
    }

    pub(crate) fn all(topology: &Topology) -> BTreeMap<Name, Self> {
        topology
            .members
            .iter()
            .map(|entry| (entry.name.clone(), Self::of(entry, topology)))
            .collect()
    }
}
