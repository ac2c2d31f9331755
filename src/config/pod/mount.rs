//! Translates paths between a host and a container.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::config::text::yaml::Node;

/// A path of the host in a container.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Mount {
    /// The path on the host.
    pub host: String,
    /// The path in the container.
    pub container: String,
}

impl Mount {
    /// Where a container's path is on the host. `None`: it is in no volume.
    pub(crate) fn on_host(mounts: &[Self], path: &str) -> Option<String> {
        moved(mounts.iter().map(|mount| (&mount.container, &mount.host)), path)
    }

    /// Where a host's path is in the container. `None`: it is in no volume.
    pub(crate) fn in_container(mounts: &[Self], path: &str) -> Option<String> {
        moved(mounts.iter().map(|mount| (&mount.host, &mount.container)), path)
    }

    /// The `hostPath` volumes that a container mounts.
    pub(super) fn of_container(spec: &Node, container: &Node) -> Vec<Self> {
        let read = |mount: &Node| {
            let mut volumes = spec.list("volumes").iter();
            let volume = volumes.find(|volume| volume.text_of("name") == mount.text_of("name"))?;
            let path = volume.get("hostPath")?.text_of("path")?;
            let host = joined(path, mount.text_of("subPath").unwrap_or_default());
            let container = joined(mount.text_of("mountPath")?, "");
            mount.get("subPathExpr").is_none().then_some(Self { host, container })
        };
        container.list("volumeMounts").iter().filter_map(read).collect()
    }
}

/// Translates a path with the pair whose first folder is its closest ancestor: replaces that folder with the
/// second.
fn moved<'a>(pairs: impl Iterator<Item = (&'a String, &'a String)>, path: &str) -> Option<String> {
    let below = |(from, to): (&String, &'a String)| {
        let rest = path.strip_prefix(from.trim_end_matches('/'))?;
        (rest.starts_with('/') || rest.is_empty() && !path.is_empty()).then_some((rest, to))
    };
    pairs.filter_map(below).min_by_key(|(rest, _)| rest.len()).map(|(rest, to)| joined(to, rest))
}

fn joined(folder: &str, rest: &str) -> String {
    let parts = folder.split('/').chain(rest.split('/')).filter(|part| !matches!(*part, "" | "."));
    format!("/{}", parts.collect::<Vec<_>>().join("/"))
}
