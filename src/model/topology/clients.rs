//! The `clients` list: the applications that must keep their access.

use std::collections::BTreeMap;
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Code;
use crate::base::text::{SIMPLE_NAME, is_simple_name};
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::paths::{SharedFiles, certificates_at, certificates_in, text_at};

/// How the file of CAs that `issue` writes begins. The cluster's name follows. Readers of PEM skip that line.
pub(crate) const WRITTEN_BY_ISSUE: &str = "# Written by `etcdplan issue` for the cluster ";

/// An application that must keep its access. A plan that would lock it out is refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Client {
    /// What messages and metrics call the application.
    pub name: String,
    /// The certificate that the application uses now; relative to this file.
    pub cert: String,
    /// What was read of the application's files. Plans store that in `requires`.
    #[serde(skip)]
    pub files: ClientFiles,
}

/// The public files of an application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientFiles {
    /// Its certificate and the chain as PEM, if they could be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// The CAs that it trusts, if `issue` has written them beside the certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust: Option<ClientTrust>,
}

/// The file from which an application learns the members' CAs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct ClientTrust {
    /// Its path, relative to the topology file.
    pub path: String,
    /// The CAs as PEM.
    pub pem: String,
}

impl Client {
    /// Any other `ca.crt` says nothing about the application: it may be the file's own `tls.ca`.
    pub(super) fn read_files(&mut self, folder: &Path, files: &mut dyn SharedFiles) {
        let certificate = certificates_at(folder, &self.cert, files);
        let cert = Path::new(&self.cert);
        let beside = [cert.with_file_name("ca.crt"), cert.with_extension("ca.crt")];
        let trust = beside.into_iter().find_map(|path| {
            let path = path.to_string_lossy().into_owned();
            let text =
                text_at(folder, &path, files).filter(|it| it.starts_with(WRITTEN_BY_ISSUE))?;
            Some(ClientTrust { path, pem: certificates_in(&text)? })
        });
        self.files = ClientFiles { certificate, trust };
    }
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
