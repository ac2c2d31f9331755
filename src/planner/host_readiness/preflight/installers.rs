//! What the next run of kubespray or `kubeadm upgrade` would undo, and the settings that prevent it.
//!
//! The sources are kubespray's `roles/etcd`, and `performEtcdStaticPodUpgrade` in kubeadm's `phases/upgrade`.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::url::{Url, Urls};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{HostFacts, MemberChanges, MemberSite};
use crate::plan::Plan;
use crate::planner::host_readiness::kubespray;
use crate::planner::host_readiness::preflight::PreflightChecker;

/// A tool that generates etcd's static pod.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PodInstaller {
    Kubeadm,
    /// kubespray with `etcd_deployment_type: kubeadm`.
    Kubespray,
}

impl PodInstaller {
    fn detect(facts: &HostFacts) -> Option<Self> {
        if facts.has_kubespray_pod() {
            return Some(Self::Kubespray);
        }
        // `kubeadm upgrade` leaves an external etcd alone.
        (facts.kubeadm_folder().is_some() && facts.api_server.is_some()).then_some(Self::Kubeadm)
    }

    /// Returns kubespray's variable for a flag that it always passes. kubeadm 1.34 sorts duplicate flags by their
    /// value, so a second one from `etcd_extra_vars` may lose.
    fn own_variable(self, key: &SettingName) -> Option<String> {
        match (self, key.flag()?.as_str()) {
            (Self::Kubeadm, _) => None,
            (_, "auto-compaction-retention") => Some("etcd_compaction_retention".to_owned()),
            (
                _,
                "metrics"
                | "election-timeout"
                | "heartbeat-interval"
                | "snapshot-count"
                | "quota-backend-bytes"
                | "max-request-bytes"
                | "log-level"
                | "listen-metrics-urls",
            ) => Some(key.as_str().to_lowercase()),
            _ => None,
        }
    }

    /// Returns the hint that says how to set or remove a setting in the installer's configuration.
    fn help(self, key: &SettingName, value: Option<&str>, differs_by_host: bool) -> String {
        if !differs_by_host && let Some(name) = self.own_variable(key) {
            return match value {
                Some(value) => format!("set in the inventory: `{name}: {value:?}`"),
                None => format!("set `{name}` in the inventory to etcd's default"),
            };
        }

        let (field, name) = match (self, key.flag()) {
            (Self::Kubeadm, Some(flag)) => ("etcd.local.extraArgs", flag),
            (Self::Kubeadm, None) => ("etcd.local.extraEnvs", key.to_string()),
            (Self::Kubespray, Some(flag)) => ("etcd_extra_vars", flag),
            (Self::Kubespray, None) => return format!("set `{key}` in `kubeadm_patches`"),
        };
        match (self, value) {
            (_, None) => format!("take `{name}` out of `{field}`, if it is there"),
            _ if differs_by_host => format!(
                "`{name}` differs between the hosts, so give each a patch for kubeadm's `--patches`"
            ),
            (Self::Kubeadm, Some(value)) => {
                format!("add to `{field}`: `{{name: {name}, value: {value:?}}}`")
            }
            (Self::Kubespray, Some(value)) => format!("add to `{field}`: `{name}: {value:?}`"),
        }
    }
}

impl PreflightChecker<'_> {
    /// Warns if the next run of kubespray or kubeadm would undo the plan's changes, and says how to prevent that.
    pub(super) fn of_installer(&self, written: &[MemberChanges]) -> Option<Finding> {
        let hosts = || self.hosts.0.iter().filter_map(|site| site.facts().ok());
        if let Some(file) = hosts().find_map(HostFacts::kubespray_file) {
            return kubespray::with_snippet(self.plan, self.hosts, written, file);
        }

        let installer = hosts().find_map(PodInstaller::detect)?;
        let mut finding = match installer {
            PodInstaller::Kubeadm => self.of_kubeadm(written),
            PodInstaller::Kubespray => self.of_kubespray_pods(),
        };

        let (entries, mut helps) = (&self.plan.topology.members, BTreeSet::new());
        for MemberChanges { member, changes, .. } in written {
            for change in changes {
                let name = change.key.as_str();
                let asked = self.plan.topology.member(member).and_then(|it| it.host.env.get(name));
                let is_dropped = self.jobs.iter().any(|job| job.managed.dropped.contains(name));
                if asked.is_none() && (!is_dropped || change.key.is_listener()) {
                    continue;
                }

                let mut all_changes = written.iter().flat_map(|other| &other.changes);
                let differs_by_host = asked.is_some_and(|value| value.contains("${"))
                    || entries.iter().any(|it| it.host.env.get(name) != asked)
                    || all_changes.any(|other| other.key == change.key && other.to != change.to);
                helps.insert(installer.help(&change.key, change.to.as_deref(), differs_by_host));
            }
        }
        finding.help.extend(helps.into_iter().map(Into::into));
        (!finding.help.is_empty()).then_some(finding)
    }

    fn of_kubespray_pods(&self) -> Finding {
        let mut finding = kubespray::warning(self.plan);
        if let Some(version) = kubespray::new_version(self.plan) {
            finding = finding.help(format!("set in the inventory: `etcd_version: {version}`"));
        }
        finding.help.extend(kubespray::group_hint(self.plan));
        finding
    }

    fn of_kubeadm(&self, written: &[MemberChanges]) -> Finding {
        let mut finding = Code::KubeadmMayUndoChange
            .warning("the next `kubeadm upgrade` may undo this change")
            .detail(
                "kubeadm rewrites the manifests from the ClusterConfiguration: `kubectl -n \
                 kube-system edit cm kubeadm-config`",
            );

        let mut changes = written.iter().flat_map(|member| &member.changes);
        let image =
            changes.find(|change| change.key == SettingName::IMAGE && change.from.is_some());
        if let Some((_, tag)) = image.and_then(|change| change.to.as_ref()?.rsplit_once(':')) {
            finding = finding
                .detail(
                    "it replaces an etcd that is older than its own; it skips a newer one, and \
                     then renews none of etcd's certificates",
                )
                .help(format!("set `etcd.local.imageTag` to `{tag}`"));
        }

        let kept = client_urls(self.plan);
        let goes = |url: &Url| {
            let mut served =
                self.jobs.iter().flat_map(|job| &job.live).flat_map(|it| &it.client_urls);
            !url.is_localhost() && !kept.contains(url) && served.any(|own| own == url)
        };
        let loses_a_server = |site: &MemberSite| {
            let leaves = self
                .hosts
                .0
                .iter()
                .all(|other| other.host != site.host || other.entry.is_none())
                && self.jobs.iter().any(|job| job.keeps_down() && job.origin().host == site.host);
            site.api_server().is_some_and(|it| leaves || it.etcd_servers.iter().any(goes))
        };

        if self.hosts.0.iter().any(loses_a_server) {
            finding = finding.help(etcd_servers_hint(self.plan));
        }
        finding
    }
}

/// Whether a warning only concerns the `--etcd-servers` of API servers that leave together with their members.
pub(crate) fn is_about_departing_api_server(warning: &Finding, plan: &Plan) -> bool {
    let (kept, sites) = (client_urls(plan), plan.sites().into_iter().flat_map(|sites| &sites.0));
    let staying = sites.filter(|site| site.entry.is_some()).filter_map(MemberSite::api_server);
    warning.help == [etcd_servers_hint(plan).into()]
        && staying
            .flat_map(|it| &it.etcd_servers)
            .all(|url| url.is_localhost() || kept.contains(url))
}

fn etcd_servers_hint(plan: &Plan) -> String {
    let urls = client_urls(plan).to_strings().join(",");
    format!(
        "if you change `--etcd-servers`, also put into `apiServer.extraArgs`: `{{name: etcd-servers, value: {urls:?}}}`"
    )
}

fn client_urls(plan: &Plan) -> Urls {
    let all = plan.topology.members.iter().flat_map(|entry| entry.client_urls.to_vec());
    all.filter(|url| !url.is_localhost() && !url.is_socket()).collect()
}
