//! The manifest for a host with a kubelet, if no peer has a manifest to inherit from. It uses kubeadm's paths.

use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::live::drivers::ssh::probe::installation::{Installation, InstallationTemplate};
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::kubelet;
use crate::live::drivers::ssh::probe::readiness::listed;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::image_version;

impl HostInventory<'_> {
    /// Whether the host has a kubelet, and nothing that is meant to run etcd.
    pub(super) fn awaits_a_pod(&self) -> bool {
        (!self.kubelets.is_empty() || self.awaits_kubeadm)
            && self.processes.is_empty()
            && !self.installations.iter().any(Installation::is_for_etcd)
    }

    /// Builds a manifest with the host's etcd image of this version, or its newest if no version is given. Returns
    /// `None` if the image or the kubelet's manifest directory is not found.
    pub(super) async fn first_pod(
        &self,
        version: Option<Version>,
    ) -> Result<Option<InstallationTemplate>, Finding> {
        let answer = self.session.ask_one("images".to_owned()).await?;
        let images = listed(&answer, &SettingValues::new()).unwrap_or_default();
        let is_etcd = |image: &&String| {
            let name = image.rsplit('/').next().unwrap_or(image);
            let has = image_version(image);
            name.starts_with("etcd:")
                && has.is_some()
                && version.is_none_or(|wanted| has == Some(wanted))
        };
        let image = images.iter().filter(is_etcd).max_by_key(|image| image_version(image));

        let folder = kubelet::folder(&self.kubelets, &self.files);
        Ok(image.zip(folder).map(|(image, folder)| InstallationTemplate::Pod {
            manifest: format!("{folder}/etcd.yaml"),
            text: include_str!("first_pod.yaml")
                .replace("IMAGE", &serde_json::json!(image).to_string()),
        }))
    }
}
