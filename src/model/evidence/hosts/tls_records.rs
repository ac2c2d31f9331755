//! What applies have taken from the topology file for each TLS file. It is kept on the hosts, so that it can be read
//! without a quorum, and from any machine.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json::is_default;
use crate::base::text::sha256;
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::tls_writes::TlsWrite;

const FOLDER: &str = "/var/lib/etcdplan/tls";

/// The CAs or names in one TLS file that have come from the topology file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct TlsRecord {
    /// The path of the TLS file on its host.
    pub path: String,
    /// Each CA with its chain, as PEM.
    #[serde(default, skip_serializing_if = "is_default")]
    pub authorities: BTreeSet<String>,
    /// The names from `tls.names`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub names: BTreeSet<String>,
}

/// A record to store on a member's host.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct TlsRecordWrite {
    pub member: Name,
    pub host: String,
    pub record: TlsRecord,
    /// Whether the record loses an entry. It is then written after its TLS file, and otherwise before, so that an
    /// interruption leaves nothing of the topology file's unrecorded.
    #[serde(default, skip_serializing_if = "is_default")]
    pub forgets: bool,
}

impl TlsRecordWrite {
    pub(crate) fn is_about(&self, file: &TlsWrite) -> bool {
        self.host == file.host && self.record.path == file.path
    }
}

impl TlsRecord {
    /// The path at which a host stores this record.
    pub(crate) fn stored_at(&self) -> String {
        let id: String = sha256(self.path.as_bytes()).chars().take(16).collect();
        format!("{FOLDER}/{id}.json")
    }
}
