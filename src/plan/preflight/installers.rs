//! What the next run of kubespray or `kubeadm upgrade` would undo, and the settings that prevent it.
//!
//! The sources are kubespray's `roles/etcd`, and `performEtcdStaticPodUpgrade` in kubeadm's `phases/upgrade`.

use std::collections::BTreeSet;

use crate::base::finding::{Finding, code};
use crate::base::url::{Url, Urls};
use crate::config::Key;
use crate::evidence::hosts::{HostFacts, MemberChanges, Site};
use crate::plan::document::Document;
use crate::plan::preflight::Reviewer;
use crate::topology::MemberSpec;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Installer {
    Kubeadm,
    Kubespray,
    /// `etcd_deployment_type: kubeadm`.
    KubesprayWithPods,
}

impl Installer {
    /// `kubeadm upgrade` leaves an etcd alone that has hosts of its own.
    fn of(facts: &HostFacts) -> Option<Self> {
        if let (Some(folder), Some(_)) = (facts.kubeadm_folder(), &facts.api_server) {
            return Some(if folder.ends_with("/ssl") {
                Self::KubesprayWithPods
            } else {
                Self::Kubeadm
            });
        }
        let certificate = facts.stored.as_ref()?.settings.get("ETCD_CERT_FILE")?;
        let is_its_file = ["/etc/etcd.env", "/etc/etcd-events.env"].contains(&&*certificate.file);
        (is_its_file && certificate.value.contains("/member-")).then_some(Self::Kubespray)
    }

    /// kubespray always passes these settings. kubeadm 1.34 sorts duplicate flags by their value, so a second one
    /// from `etcd_extra_vars` may lose.
    fn own_variable(self, key: &Key) -> Option<String> {
        match (self, key.flag()?.as_str()) {
            (Self::Kubeadm, _) => None,
            (_, "auto-compaction-retention") => Some("etcd_compaction_retention".to_owned()),
            (_, "metrics" | "election-timeout" | "heartbeat-interval" | "snapshot-count"
                | "quota-backend-bytes" | "max-request-bytes")
            // `etcd-events.env` lacks these two, and in such a file `etcd_extra_vars` wins.
            | (Self::KubesprayWithPods, "log-level" | "listen-metrics-urls") => {
                Some(key.as_str().to_lowercase())
            }
            _ => None,
        }
    }

    /// How its configuration gets a setting. A value that `is_own` differs between the hosts.
    fn help(self, key: &Key, value: Option<&str>, host: &str, is_own: bool) -> String {
        if let Some(name) = self.own_variable(key).filter(|_| !is_own || self == Self::Kubespray) {
            let scope = if is_own { format!(" for `{host}`") } else { String::new() };
            return match value {
                Some(value) => format!("set in the inventory{scope}: `{name}: {value:?}`"),
                None => format!("set `{name}` in the inventory{scope} to etcd's default"),
            };
        }
        let (field, name) = match (self, key.flag()) {
            (Self::Kubeadm, Some(flag)) => ("etcd.local.extraArgs", flag),
            (Self::Kubeadm, None) => ("etcd.local.extraEnvs", key.to_string()),
            (Self::KubesprayWithPods, Some(flag)) => ("etcd_extra_vars", flag),
            (Self::KubesprayWithPods, None) => return format!("set `{key}` in `kubeadm_patches`"),
            (Self::Kubespray, _) => ("etcd_extra_vars", key.to_string()),
        };
        match (self, value) {
            (_, None) => format!("take `{name}` out of `{field}`, if it is there"),
            (Self::Kubespray, Some(value)) if is_own => {
                format!("add to `{field}` of `{host}`: `{name}: {value:?}`")
            }
            _ if is_own => format!(
                "`{name}` differs between the hosts, so give each a patch for kubeadm's `--patches`"
            ),
            (Self::Kubeadm, Some(value)) => {
                format!("add to `{field}`: `{{name: {name}, value: {value:?}}}`")
            }
            (_, Some(value)) => format!("add to `{field}`: `{name}: {value:?}`"),
        }
    }
}

impl Reviewer<'_> {
    pub(super) fn of_installer(&self, written: &[MemberChanges]) -> Option<Finding> {
        let installer = self.hosts.0.iter().find_map(|site| Installer::of(site.facts().ok()?))?;
        let mut finding = match installer {
            Installer::Kubeadm => self.of_kubeadm(written),
            Installer::Kubespray | Installer::KubesprayWithPods => self.of_kubespray(),
        };
        let (entries, mut helps) = (&self.plan.topology.members, BTreeSet::new());
        for MemberChanges { member, host, changes, .. } in written {
            for change in changes {
                let name = change.key.as_str();
                let entry = self.plan.topology.member(member);
                let Some(asked) = entry.and_then(|entry| entry.host.env.get(name)) else {
                    continue;
                };
                let is_own = asked.contains("${")
                    || entries.iter().any(|it| it.host.env.get(name) != Some(asked));
                helps.insert(installer.help(&change.key, change.to.as_deref(), host, is_own));
            }
        }
        finding.help.extend(helps.into_iter().map(Into::into));
        (!finding.help.is_empty()).then_some(finding)
    }

    fn of_kubespray(&self) -> Finding {
        let mut finding =
            Finding::warning("W0582", "the next run of kubespray may undo this change")
                .detail("kubespray rewrites etcd's configuration from its inventory");
        let version = self.jobs.iter().find_map(|job| {
            let running = job.live.as_ref()?.version?;
            job.op().started_version(None).filter(|next| *next != running)
        });
        if let Some(version) = version {
            finding = finding
                .detail(
                    "it installs its own version on every member, even one too old for the data",
                )
                .help(format!("set in the inventory: `etcd_version: {version}`"));
        }
        let (live, wanted) = (&self.plan.base.members, &self.plan.topology.members);
        let is_same = live.len() == wanted.len()
            && live
                .iter()
                .all(|old| wanted.iter().any(|new| new.peer_urls.shares_host(&old.peer_urls)));
        if !is_same && !self.jobs.is_empty() && !self.plan.leaves_file_out() {
            let hosts: Vec<_> = wanted.iter().map(MemberSpec::address).collect();
            finding = finding.help(format!(
                "give the `etcd` group exactly these hosts: `{}`",
                hosts.join("`, `")
            ));
        }
        finding
    }

    fn of_kubeadm(&self, written: &[MemberChanges]) -> Finding {
        let mut finding = Finding::warning(code::UNDONE_BY_KUBEADM, "the next `kubeadm upgrade` may undo this change")
            .detail("kubeadm rewrites the manifests from the ClusterConfiguration: `kubectl -n kube-system edit cm kubeadm-config`");
        let mut changes = written.iter().flat_map(|member| &member.changes);
        let image = changes.find(|change| change.key == Key::IMAGE && change.from.is_some());
        if let Some((_, tag)) = image.and_then(|change| change.to.as_ref()?.rsplit_once(':')) {
            finding = finding
                .detail("it replaces an etcd that is older than its own; it skips a newer one, and then renews none of etcd's certificates")
                .help(format!("set `etcd.local.imageTag` to `{tag}`"));
        }
        let kept = client_urls(self.plan);
        let goes = |url: &Url| {
            let mut served =
                self.jobs.iter().flat_map(|job| &job.live).flat_map(|it| &it.client_urls);
            !url.is_localhost() && !kept.contains(url) && served.any(|own| own == url)
        };
        let loses_a_server = |site: &Site| {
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
pub(crate) fn is_about_departing_api_server(warning: &Finding, plan: &Document) -> bool {
    let (kept, sites) = (client_urls(plan), plan.sites().into_iter().flat_map(|sites| &sites.0));
    let staying = sites.filter(|site| site.entry.is_some()).filter_map(Site::api_server);
    warning.help == [etcd_servers_hint(plan).into()]
        && staying
            .flat_map(|it| &it.etcd_servers)
            .all(|url| url.is_localhost() || kept.contains(url))
}

fn etcd_servers_hint(plan: &Document) -> String {
    let urls = client_urls(plan).to_strings().join(",");
    format!(
        "if you change `--etcd-servers`, also put into `apiServer.extraArgs`: `{{name: etcd-servers, value: {urls:?}}}`"
    )
}

fn client_urls(plan: &Document) -> Urls {
    let all = plan.topology.members.iter().flat_map(|entry| entry.client_urls.to_vec());
    all.filter(|url| !url.is_localhost() && !url.is_socket()).collect()
}
