//! Finds the API server that depends on a member.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::base::url::{Url, Urls};
use crate::live::drivers::ssh::probe::kubelet::{StaticPodFile, flag};
use crate::model::etcd_config::{ApiServerPod, BindMount, SettingName};
use crate::model::evidence::hosts::{ApiServer, HostFacts, ManifestState};

/// Finds the API server among a host's static pods, if it uses the member with these facts and client URLs. The host
/// may also run an etcd that has nothing to do with Kubernetes.
pub(super) fn find(
    manifests: &[StaticPodFile<'_>],
    facts: &HostFacts,
    client_urls: &[&Url],
) -> Option<ApiServer> {
    let own = manifests.iter().filter(|manifest| !manifest.is_managed);
    let pods: Vec<_> = own.filter_map(|it| Some((it, ApiServerPod::read(it.text)?))).collect();
    let (first, ApiServerPod { arguments, mounts }) = pods.first()?;

    let etcd_servers = Urls::from_setting(flag(arguments, "etcd-servers")?);
    let bound = flag(arguments, "bind-address").and_then(|text| text.parse::<IpAddr>().ok());
    let address = bound.filter(|it| !it.is_unspecified()).unwrap_or(Ipv4Addr::LOCALHOST.into());
    let port = flag(arguments, "secure-port").and_then(|text| text.parse().ok()).unwrap_or(6443);

    let alike = pods.iter().filter(|(manifest, _)| manifest.state == first.state);
    etcd_servers.iter().any(|url| leads_to_member(url, facts, client_urls)).then(|| ApiServer {
        manifests: alike.map(|(manifest, _)| manifest.path.clone()).collect(),
        is_stopped: first.state == ManifestState::Parked,
        client_certificate: flag(arguments, "etcd-certfile")
            .and_then(|path| BindMount::on_host(mounts, path)),
        address: SocketAddr::new(address, port).to_string(),
        etcd_servers,
    })
}

fn leads_to_member(url: &Url, facts: &HostFacts, client_urls: &[&Url]) -> bool {
    let settings = facts.settings().unwrap_or_default();
    let stored =
        [SettingName::named("ETCD_LISTEN_CLIENT_URLS"), SettingName::ADVERTISE_CLIENT_URLS];
    let stored: Vec<_> =
        stored.iter().filter_map(|key| Some(Urls::from_setting(settings.get(key)?))).collect();

    let host = url.canonical_host();
    let is_here = url.is_localhost()
        || host.split('.').next() == facts.machine.name.split('.').next()
        || facts.machine.addresses.values().flatten().any(|own| *own == host);
    let mut own = client_urls.iter().copied().chain(stored.iter().flatten());
    own.any(|own| own.is_at(url) || (is_here && own.port() == url.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(etcd_servers: &str, files: &[&str]) -> Option<ApiServer> {
        let text = &format!(
            "spec:
  containers:
  - command: [kube-apiserver, '--etcd-servers={etcd_servers}', --etcd-certfile=/pki/client.crt]
    volumeMounts: [{{name: pki, mountPath: /pki}}]
  volumes: [{{name: pki, hostPath: {{path: /etc/pki}}}}]"
        );
        let files = files.iter().map(|file| ManifestState::of_file(file));
        let all = files.map(|(state, path)| StaticPodFile { path, state, text, is_managed: false });
        let own = Url::observed("https://10.0.0.1:2379");
        find(&all.collect::<Vec<_>>(), &HostFacts::default(), &[&own])
    }

    #[test]
    fn only_an_api_server_that_uses_the_member_counts() {
        let uses = |servers| found(servers, &["/m/api.yaml"]).is_some();
        assert!(uses("https://127.0.0.1:2379") && uses("https://a:2379,https://10.0.0.1:2379"));
        assert!(!uses("https://127.0.0.1:2479") && !uses("https://10.0.0.9:2379"));
    }

    #[test]
    fn it_runs_as_long_as_the_kubelet_reads_any_copy() {
        let local = "https://localhost:2379";
        let running = found(local, &["/m/a.yaml", "/m/a.yaml.bak", "/m/.old.stopped"]).unwrap();
        assert_eq!(running.manifests, ["/m/a.yaml", "/m/a.yaml.bak"]);
        assert_eq!(running.client_certificate.unwrap(), "/etc/pki/client.crt");
        assert!(!running.is_stopped && found(local, &["/m/.a.yaml.stopped"]).unwrap().is_stopped);
    }
}
