//! The keys `connect.via`, `sshLike` and `credentials`, which let etcdplan reach etcd through the hosts.
//!
//! The released [`Connect`](super::Connect) cannot gain fields, so these keys are read separately.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::finding::Code;
use crate::topology::extra_keys::{add_property, remove, report_misspelt, take_word};
use crate::topology::findings::TopologyFindings;

const VIA: [&str; 2] = ["direct", "ssh"];
const CREDENTIALS: [&str; 2] = ["local", "host"];

/// How connections get to the members, and where the client certificate comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SshAccess {
    /// Whether connections are tunneled through ssh (`connect.via: ssh`).
    pub(crate) tunnels: bool,
    /// Whether the client certificate is read from a member's host (`connect.credentials: host`).
    pub(crate) credentials: bool,
    /// The host whose ssh settings are used for hosts that have no jump host (`connect.sshLike`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) like: Option<String>,
}

impl SshAccess {
    pub(crate) const fn is_needed(&self) -> bool {
        self.tunnels || self.credentials || self.like.is_some()
    }
}

/// Removes `connect.via`, `sshLike` and `credentials` from a file's values, and validates them.
pub(super) fn take(file: &mut Value, out: &mut TopologyFindings) -> SshAccess {
    let access = SshAccess {
        tunnels: take_word(file, "/connect", "via", VIA, out) == Some("ssh"),
        credentials: take_word(file, "/connect", "credentials", CREDENTIALS, out) == Some("host"),
        like: ssh_like(file, out),
    };
    report_misspelt(file, "/connect", &["via", "credentials", "sshLike"], out);

    let files = ["/connect/certFile", "/connect/keyFile"];
    let local = files.into_iter().find(|at| file.pointer(at).is_some_and(Value::is_string));
    if access.credentials
        && let Some(at) = local
    {
        let message = "the file names two sources of the client certificate";
        let help = "delete `credentials`, or `certFile` and `keyFile`";
        out.report(Code::InconsistentDriverConfig, ["/connect/credentials", at], message, help);
    }

    access
}

fn ssh_like(file: &mut Value, out: &mut TopologyFindings) -> Option<String> {
    let value = remove(file, "/connect", "sshLike")?;
    let alias = value.as_str().filter(|alias| !alias.is_empty());
    if alias.is_none() {
        let help = "write a host as you name it to ssh: `sshLike: cp1`";
        out.invalid_value("/connect", "sshLike", help);
    }
    alias.map(str::to_owned)
}

/// Adds `via`, `sshLike` and `credentials` to the schema of `connect`.
pub(super) fn add_to_schema(schema: &mut Schema) {
    let about =
        "With `ssh`, each member is reached through ssh to its host. Plans store it in `requires`.";
    add_property(schema, "via", json!({ "description": about, "enum": VIA }));
    let about = "Hosts without a jump host in your ssh configuration use this host's settings. Plans store it in `requires`.";
    add_property(schema, "sshLike", json!({ "description": about, "type": "string" }));
    let about = "With `host`, each command reads a client certificate and its key from a member's host, with sudo. \
                 Plans store it in `requires`.";
    add_property(schema, "credentials", json!({ "description": about, "enum": CREDENTIALS }));
}
