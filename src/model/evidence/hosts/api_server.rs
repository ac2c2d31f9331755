//! Kubernetes' API server, where it runs as a static pod beside a member.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::json::is_default;
use crate::base::url::Urls;
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::{ManifestState, MemberSite, MemberSites};

/// An API server that stores its objects in the member on its host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiServer {
    /// The paths of the API server's manifest and of any backup copies in the same directory.
    pub manifests: Vec<String>,
    /// Whether a recovery has stopped the API server, by renaming its manifests so that the kubelet ignores them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_stopped: bool,
    /// The etcd URLs in `--etcd-servers`.
    pub etcd_servers: Urls,
    /// The path on the host of the client certificate in `--etcd-certfile`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub client_certificate: Option<String>,
    /// The address and port at which the API server is reached from its own host.
    pub address: String,
}

/// What an API server answers at `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiReadiness {
    /// The API server accepts requests.
    Ready,
    /// The API server reports that it is not ready, or does not answer.
    NotReady,
    /// The API server cannot be asked, for this reason.
    Unknown(String),
}

/// The Kubernetes control plane, as the host check before a run found it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ControlPlane {
    /// The API server on each host that has one.
    pub api_servers: BTreeMap<String, ApiServer>,
    /// The new members that only kubeadm can add, each with the refusal that says how.
    pub left_to_kubeadm: BTreeMap<Name, Finding>,
}

impl ApiServer {
    /// Returns the command that restarts the static pods with these `files` on its host.
    pub(crate) fn restart_command(&self, files: &str) -> String {
        restart_pods(self.manifests.first().map_or("", String::as_str), files)
    }

    /// Builds the warning that this API server is still stopped, with the command that starts it.
    pub(crate) fn still_stopped(&self, host: &str) -> Finding {
        let put_back = |manifest: &String| {
            shell_words::join(["sudo", "mv", "-n", &ManifestState::parked(manifest), manifest])
        };
        let command = self.manifests.iter().map(put_back).collect::<Vec<_>>().join(" && ");

        Code::ApiServerStillStopped
            .warning(format!("the API server on `{host}` is still stopped"))
            .detail("a recovery stopped it, and starts it if you continue with the same plan")
            .help(format!("or start it on that host, once its member serves: `{command}`"))
    }
}

impl ControlPlane {
    /// Returns a warning for each API server that is still stopped.
    pub(crate) fn stopped(&self) -> impl Iterator<Item = Finding> {
        let stopped = self.api_servers.iter().filter(|(_, server)| server.is_stopped);
        stopped.map(|(host, server)| server.still_stopped(host))
    }
}

impl MemberSite {
    pub(crate) fn api_server(&self) -> Option<&ApiServer> {
        self.facts().ok()?.api_server.as_ref()
    }
}

/// Returns the command that restarts the static pods whose `files` are beside `manifest`.
///
/// `pkill` would also hit ordinary pods with such programs. The kubelet ignores a subfolder, and looks for changes at
/// least every 20 s.
pub(super) fn restart_pods(manifest: &str, files: &str) -> String {
    let folder = shell_words::quote(manifest.rsplit_once('/').unwrap_or_default().0);
    let script =
        format!("cd {folder} && mkdir -p .off && mv {files} .off && sleep 20 && mv .off/* .");
    shell_words::join(["sudo", "sh", "-c", &script])
}

impl MemberSites {
    /// Returns the API server of each host that has one.
    pub(crate) fn api_servers(&self) -> BTreeMap<String, ApiServer> {
        let found = |site: &MemberSite| Some((site.host.clone(), site.api_server()?.clone()));
        self.0.iter().filter_map(found).collect()
    }

    pub(crate) fn stopped_api_servers(&self) -> Vec<Finding> {
        ControlPlane { api_servers: self.api_servers(), ..ControlPlane::default() }
            .stopped()
            .collect()
    }
}
