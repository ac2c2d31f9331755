//! The `clients` list: the applications that must keep their access.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Code;
use crate::base::text::{SIMPLE_NAME, is_simple_name};
use crate::topology::findings::TopologyFindings;

/// An application that must keep its access. A plan that would lock it out is refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Client {
    /// What messages and metrics call the application.
    pub name: String,
    /// The certificate that the application uses now; relative to this file.
    pub cert: String,
    /// The certificates in that file as PEM, if it could be read. Plans store them in `requires`.
    #[serde(skip)]
    pub pem: Option<String>,
}

pub(super) fn validate(clients: &[Client], out: &mut TopologyFindings) {
    let mut first = BTreeMap::new();
    for (index, Client { name, cert, .. }) in clients.iter().enumerate() {
        let (entry, at) = (format!("/clients/{index}"), format!("/clients/{index}/name"));
        if !is_simple_name(name) {
            out.report(Code::InvalidName, [&at], "invalid name for a client", SIMPLE_NAME);
        } else if let Some(other) = first.insert(name, at.clone()) {
            let message = format!("two clients are named `{name}`");
            out.report(Code::InvalidName, [&at, &other], message, "give each its own name");
        }
        if cert.is_empty() {
            out.invalid_value(&entry, "cert", "write the path of the application's certificate");
        }
    }
}
