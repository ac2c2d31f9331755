//! The manifest of a static pod that runs etcd.

pub(super) mod api_server;
mod container;
mod edit;
pub(super) mod mount;
mod probes;

use crate::base::url::Urls;
use crate::model::etcd_config::disk_overlay::DiskOverlay;
use crate::model::etcd_config::pod::container::PodContainer;
use crate::model::etcd_config::text::yaml::YamlDocument;
use crate::model::etcd_config::{
    BindMount, FetchedFiles, HostConfigError, StoredSettings, program_names,
};

/// A static pod with a container that runs etcd.
#[derive(Clone, Debug)]
pub(crate) struct EtcdPod {
    /// The `hostPath` volumes that the container mounts. Paths in the settings are paths inside the container.
    pub mounts: Vec<BindMount>,
    /// The URLs of the kubelet's health probes.
    pub probes: Urls,
    pub stored: Result<StoredSettings, HostConfigError>,
}

impl EtcdPod {
    /// Reads a manifest that is, or will be, at `path`. Returns `None` if the pod does not appear to run etcd.
    pub(crate) fn read(path: &str, text: &str, files: &FetchedFiles) -> Option<Self> {
        let document = match YamlDocument::read(text) {
            Ok(document) => document,
            Err(error) => {
                let stored = Err(HostConfigError::new(path, error.why()));
                return looks_like_etcd(text).then_some(Self {
                    mounts: Vec::new(),
                    probes: Urls::default(),
                    stored,
                });
            }
        };

        let (mounts, container) = PodContainer::find(path, &document, &DiskOverlay::new(files))?;
        Some(Self {
            mounts,
            probes: probes::urls(text),
            stored: container.map(|container| container.stored),
        })
    }
}

/// Guesses whether a manifest that cannot be parsed runs etcd, from the lines that look like an image or a command.
fn looks_like_etcd(text: &str) -> bool {
    let is_telling = |line: &&str| {
        let line = line.trim_start();
        line.contains("image")
            || line.contains("command")
            || line.starts_with("- ") && !line.contains([':', '='])
    };
    text.lines().filter(is_telling).any(program_names::mentions_etcd)
}

#[cfg(test)]
mod tests;
