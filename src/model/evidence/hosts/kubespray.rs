//! Recognizes the hosts on which kubespray runs etcd as a systemd unit.

use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::{HostFacts, MemberSites};

/// The environment files that kubespray generates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KubesprayFile {
    Main,
    /// The file of the separate cluster for Kubernetes events.
    Events,
}

impl KubesprayFile {
    pub(crate) const fn path(self) -> &'static str {
        match self {
            Self::Main => "/etc/etcd.env",
            Self::Events => "/etc/etcd-events.env",
        }
    }
}

/// The parts of a certificate path such as `/etc/ssl/etcd/ssl/member-node1.pem`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberCertificate<'a> {
    pub setting: &'static str,
    pub directory: &'a str,
    pub inventory_hostname: &'a str,
}

impl<'a> MemberCertificate<'a> {
    /// Finds a certificate that is named as kubespray names them.
    pub(crate) fn find(settings: &'a SettingValues) -> Option<Self> {
        ["ETCD_PEER_CERT_FILE", "ETCD_CERT_FILE"].into_iter().find_map(|setting| {
            let path = settings.get(setting)?.strip_suffix(".pem")?;
            let (directory, inventory_hostname) = path.rsplit_once("/member-")?;
            Some(Self { setting, directory, inventory_hostname })
        })
    }
}

impl HostFacts {
    /// Returns the file with this member's settings, if kubespray generates it.
    pub(crate) fn kubespray_file(&self) -> Option<KubesprayFile> {
        let stored = self.stored.as_ref()?;
        let setting = MemberCertificate::find(&stored.values())?.setting;
        let path = &stored.settings.get(setting)?.file;
        [KubesprayFile::Main, KubesprayFile::Events].into_iter().find(|file| file.path() == path)
    }

    /// Whether kubespray has kubeadm run etcd as a static pod: `etcd_deployment_type: kubeadm`.
    pub(crate) fn has_kubespray_pod(&self) -> bool {
        self.api_server.is_some() && self.kubeadm_folder().is_some_and(|it| it.ends_with("/ssl"))
    }
}

impl MemberSites {
    /// Whether kubespray manages any of these hosts. Returns `None` if no member's settings were read.
    pub(crate) fn are_managed_by_kubespray(&self) -> Option<bool> {
        let hosts = self.0.iter().filter_map(|site| site.facts().ok());
        hosts
            .filter(|facts| facts.stored.is_some())
            .map(|facts| facts.kubespray_file().is_some() || facts.has_kubespray_pod())
            .max()
    }
}
