//! Kubernetes' API server, where it runs as a static pod beside a member.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Finding, code};
use crate::base::json::is_default;
use crate::base::url::Urls;
use crate::cluster::member::Name;
use crate::evidence::hosts::{ManifestState, Site, Sites};

/// An API server that stores its objects in the member on its host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiServer {
    /// Where the kubelet reads its manifest, and any backup copy in the same folder.
    pub manifests: Vec<String>,
    /// Whether a recovery has given those files names that the kubelet ignores.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_stopped: bool,
    /// `--etcd-servers`.
    pub etcd_servers: Urls,
    /// `--etcd-certfile`, as a path on the host.
    #[serde(default, skip_serializing_if = "is_default")]
    pub client_certificate: Option<String>,
    /// The address and port at which its own host reaches it.
    pub address: String,
}

/// What an API server answers at `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiReadiness {
    /// It takes requests.
    Ready,
    /// It says that it is not ready, or does not answer.
    NotReady,
    /// Why it cannot be asked.
    Unknown(String),
}

/// What the check before a run has found of Kubernetes.
#[derive(Clone, Debug, Default)]
pub struct ControlPlane {
    /// By host.
    pub api_servers: BTreeMap<String, ApiServer>,
    /// The new members that only kubeadm can add, each with the refusal that says how.
    pub left_to_kubeadm: BTreeMap<Name, Finding>,
}

impl ApiServer {
    /// The command that restarts the static pods with these `files` on its host.
    pub(crate) fn restart_command(&self, files: &str) -> String {
        restart_pods(self.manifests.first().map_or("", String::as_str), files)
    }

    /// Says that this API server is stopped, and how to start it.
    pub(crate) fn still_stopped(&self, host: &str) -> Finding {
        let put_back = |manifest: &String| {
            shell_words::join(["sudo", "mv", "-n", &ManifestState::parked(manifest), manifest])
        };
        let command = self.manifests.iter().map(put_back).collect::<Vec<_>>().join(" && ");
        Finding::warning(
            code::API_SERVER_STOPPED,
            format!("the API server on `{host}` is still stopped"),
        )
        .detail("a recovery stopped it, and starts it if you continue with the same plan")
        .help(format!("or start it on that host, once its member serves: `{command}`"))
    }
}

impl ControlPlane {
    pub(crate) fn stopped(&self) -> impl Iterator<Item = Finding> {
        let stopped = self.api_servers.iter().filter(|(_, server)| server.is_stopped);
        stopped.map(|(host, server)| server.still_stopped(host))
    }
}

impl Site {
    pub(crate) fn api_server(&self) -> Option<&ApiServer> {
        self.facts().ok()?.api_server.as_ref()
    }
}

/// The command that restarts the static pods whose `files` are beside `manifest`. `pkill` would also hit ordinary pods
/// with such programs. The kubelet ignores a subfolder, and looks for changes at least every 20 s.
pub(super) fn restart_pods(manifest: &str, files: &str) -> String {
    let folder = shell_words::quote(manifest.rsplit_once('/').unwrap_or_default().0);
    let script =
        format!("cd {folder} && mkdir -p .off && mv {files} .off && sleep 20 && mv .off/* .");
    shell_words::join(["sudo", "sh", "-c", &script])
}

impl Sites {
    /// The API server of each host that has one.
    pub(crate) fn api_servers(&self) -> BTreeMap<String, ApiServer> {
        let found = |site: &Site| Some((site.host.clone(), site.api_server()?.clone()));
        self.0.iter().filter_map(found).collect()
    }

    pub(crate) fn stopped_api_servers(&self) -> Vec<Finding> {
        ControlPlane { api_servers: self.api_servers(), ..ControlPlane::default() }
            .stopped()
            .collect()
    }
}
