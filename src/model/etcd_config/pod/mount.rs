//! Translates paths between a host and a container.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::etcd_config::text::yaml::YamlNode;

/// A host path that is mounted into a container.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Mount")]
pub struct BindMount {
    /// The path on the host.
    pub host: String,
    /// The path in the container.
    pub container: String,
}

impl BindMount {
    /// Translates a container path to a host path. Returns `None` if no mount contains it.
    pub(crate) fn on_host(mounts: &[Self], path: &str) -> Option<String> {
        moved(mounts.iter().map(|mount| (&mount.container, &mount.host)), path)
    }

    /// Translates a host path to a container path. Returns `None` if no mount contains it.
    pub(crate) fn in_container(mounts: &[Self], path: &str) -> Option<String> {
        moved(mounts.iter().map(|mount| (&mount.host, &mount.container)), path)
    }

    /// Returns the `hostPath` volumes that a container mounts.
    pub(super) fn of_container(spec: &YamlNode, container: &YamlNode) -> Vec<Self> {
        let read = |mount: &YamlNode| {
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

/// Translates a path by replacing the prefix `from` with `to`, using the `(from, to)` pair with the longest match.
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
