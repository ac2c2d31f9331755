//! Recognizes kubeadm hosts and adapts hints to them: there, etcd has no unit, and kubeadm has the CA.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use crate::base::finding::Finding;
use crate::base::help::{Hint, HintStep, StockHint};
use crate::model::evidence::hosts::api_server::restart_pods;
use crate::model::evidence::hosts::{HostFacts, MemberSites, Supervisor};

const API_CLIENT: &str = "apiserver-etcd-client";
const HEALTH_CLIENT: &str = "etcd-healthcheck-client";

impl HostFacts {
    /// Returns the folder of the certificates, if etcd is a static pod that has them where kubeadm puts them.
    pub(crate) fn kubeadm_folder(&self) -> Option<String> {
        self.manifest()?;
        let path = self.supervisor.host_path(self.settings()?.get("ETCD_CERT_FILE")?)?;
        let folder = path.strip_suffix("/etcd/server.crt")?;
        // kubespray links the first to the second.
        ["/etc/kubernetes/pki", "/etc/kubernetes/ssl"].contains(&folder).then(|| folder.to_owned())
    }

    /// Returns the files that etcd's CA has signed, by their names in `kubeadm certs renew`.
    pub(crate) fn kubeadm_certificates(&self) -> BTreeMap<&'static str, String> {
        let Some(folder) = self.kubeadm_folder() else { return BTreeMap::new() };
        let all = [
            (API_CLIENT, API_CLIENT),
            (HEALTH_CLIENT, "etcd/healthcheck-client"),
            ("etcd-peer", "etcd/peer"),
            ("etcd-server", "etcd/server"),
        ];
        all.map(|(name, file)| (name, format!("{folder}/{file}.crt"))).into()
    }

    fn manifest(&self) -> Option<&str> {
        if let Supervisor::Kubelet(pod) = &self.supervisor { Some(&pod.manifest) } else { None }
    }
}

impl MemberSites {
    /// Rewrites the hints of findings for static pods and kubeadm. Most findings are made without host facts, so their
    /// hints assume a unit and an unknown CA.
    pub fn adapt_help<'f>(&self, findings: impl IntoIterator<Item = &'f mut Finding>) {
        let Some(manifest) = self.0.iter().find_map(|it| it.facts().ok()?.manifest()) else {
            return;
        };

        let (mut hosts, mut due) = (BTreeSet::new(), BTreeSet::new());
        for (site, facts) in self.0.iter().filter_map(|site| Some((site, site.facts().ok()?))) {
            for (name, path) in facts.kubeadm_certificates() {
                if facts.needs_renewal(&path) && !self.api_servers().is_empty() {
                    hosts.insert(site.host.as_str());
                    due.insert(name);
                }
            }
        }

        let is_renewal = |help: &Hint| match StockHint::stored_as(help) {
            Some(StockHint::RenewInPlace | StockHint::RenewOnHost | StockHint::RenewOnMember) => {
                !due.is_empty()
            }
            Some(StockHint::RenewOwn) => due.contains(HEALTH_CLIENT),
            _ => false,
        };

        let mut steps = renewal(&Vec::from_iter(hosts).join("`, `"), &due, manifest);
        for finding in findings {
            for help in take(&mut finding.help) {
                if is_renewal(&help) {
                    finding.help.extend_from_slice(&steps);
                    // One renewal fixes all findings, so only the first one lists the follow-up steps.
                    steps.truncate(1);
                } else {
                    finding.help.push(for_static_pod(&help, manifest));
                }
            }
        }
    }
}

/// Returns the hints for renewing the `due` certificates.
///
/// `kubeadm certs renew` takes one name. If the API server's certificate expires together with etcd's, then so do the
/// others that kubeadm issued on that day, and `kubectl` needs those too.
fn renewal(hosts: &str, due: &BTreeSet<&str>, manifest: &str) -> Vec<Hint> {
    let is_all = due.contains(API_CLIENT) && due.len() > 1;
    let names = if is_all { vec!["all"] } else { due.iter().copied().collect() };
    let command = match names[..] {
        [name] => format!("sudo kubeadm certs renew {name}"),
        _ => format!("for name in {}; do sudo kubeadm certs renew $name; done", names.join(" ")),
    };

    let mut steps =
        vec![format!("renew on `{hosts}`, for which etcd needs no restart: `{command}`")];
    if due.contains(API_CLIENT) {
        let (pods, files) = if is_all {
            ("the API server, the controller manager and the scheduler", "kube-[acs]*.yaml")
        } else {
            ("the API server", "kube-apiserver.yaml")
        };
        let restart = restart_pods(manifest, files);
        steps.push(format!("then restart {pods} there, one host at a time: `{restart}`"));
        steps.push(if is_all {
            "then give `kubectl` the renewed `/etc/kubernetes/admin.conf`".to_owned()
        } else {
            "then check the other certificates: `sudo kubeadm certs check-expiration`".to_owned()
        });
    }

    steps.into_iter().map(Hint::from).collect()
}

/// Rewrites a hint for inspecting etcd so that its command works for a static pod. Other hints are unchanged.
fn for_static_pod(help: &Hint, manifest: &str) -> Hint {
    let mut hint = help.clone();
    if let HintStep::Inspect { manifest: pod, .. } = &mut hint.step {
        *pod = Some(manifest.to_owned());
    }
    hint
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::help::InspectionSubject;

    #[test]
    fn a_static_pod_has_no_journal() {
        let hint = Hint::new("see").inspect(InspectionSubject::Log { pattern: "a|b" });
        let help = for_static_pod(&hint, "/m/etcd.yaml");
        assert_eq!(
            help.text().as_str(),
            "see: `sudo sh -c \"grep -hE 'a|b' /var/log/pods/*/etcd/*.log\"`"
        );
    }
}
