//! Creates an etcd client that connects through ssh tunnels, or uses a client certificate read from a host.

mod discovery;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};

use crate::base::amount::{now, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::url::{Url, Urls};
use crate::live::drivers::LoginTerminal;
use crate::live::drivers::ssh::login::SshLogin;
use crate::live::drivers::ssh::probe::{CredentialProbe, EtcdOnHost, kubeadm_certificates};
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::drivers::ssh::tunnels::SshTunnels;
use crate::live::etcd::{Cluster, CredentialSource, PemFiles, Settings, Tunnels, no_tunnel};
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::variables;
use crate::model::topology::{Hook, Topology};
use crate::plan::start_settings::tls_defaults;

pub(crate) use discovery::DiscoveredCluster;

/// Access to a cluster's members through ssh logins to their hosts.
#[derive(Debug)]
pub(crate) struct SshGateway {
    login: Arc<SshLogin>,
    tunnels: Arc<SshTunnels>,
    is_tunnelled: bool,
}

/// The client certificates on the hosts of a topology.
#[derive(Debug)]
struct HostCredentials {
    gateway: SshGateway,
    topology: Topology,
    settings: Settings,
}

/// Why no host has provided a client certificate.
enum NoCredentials {
    /// Some hosts answer, and none of those has a member.
    AllHostsAreBare(Finding),
    /// Some hosts have a member, and no certificate that it accepts.
    Rejected(Finding),
    Other(Finding),
}

impl From<NoCredentials> for Finding {
    fn from(failure: NoCredentials) -> Self {
        use NoCredentials::{AllHostsAreBare, Other, Rejected};
        let (AllHostsAreBare(why) | Rejected(why) | Other(why)) = failure;
        why
    }
}

impl HostCredentials {
    async fn read(&self) -> Result<Cluster, NoCredentials> {
        let Self { gateway, topology, settings } = self;
        let urls = settings.members.iter().chain(&settings.endpoints).cloned().collect();
        gateway.with_credentials_of_any_host(topology, &urls, settings).await
    }
}

impl CredentialSource for HostCredentials {
    fn client(&self) -> BoxFuture<'_, Result<Cluster, Finding>> {
        Box::pin(async { Ok(self.read().await?) })
    }
}

impl SshGateway {
    /// Creates a client for the cluster of a topology file. `folder` is the directory of that file, and `files` has
    /// those of the `settings` that are only in memory.
    pub(crate) async fn connect(
        topology: &Topology,
        folder: &Path,
        settings: Settings,
        files: PemFiles,
        terminal: Arc<dyn LoginTerminal>,
    ) -> Result<Cluster, Finding> {
        let access = topology.connect.ssh_access();
        let mut login = SshLogin::new(topology.driver.ssh.clone().unwrap_or_default(), folder);
        (login.terminal, login.sibling) = (Some(terminal), access.like.clone());
        let gateway = Self::new(login, access.tunnels);
        for entry in &topology.members {
            gateway
                .tunnels
                .add_host(entry.address(), entry.client_urls.iter().chain(&entry.peer_urls));
        }

        if !access.credentials || !needs_credentials(&settings) {
            return gateway.client(settings, files);
        }

        let source = HostCredentials { gateway, topology: topology.clone(), settings };
        let cluster = match source.read().await {
            // The hosts of a new cluster get their certificates during the run, which then reads them.
            Err(NoCredentials::AllHostsAreBare(_))
                if topology.tls.is_some() || topology.hooks.program(Hook::Prepare).is_some() =>
            {
                source.gateway.client(source.settings.clone(), PemFiles::default())?
            }
            Err(NoCredentials::Rejected(why)) if topology.tls.is_some() => source
                .gateway
                .client(source.settings.clone(), PemFiles::default())?
                .rejected_for(why),
            read => read?,
        };
        Ok(cluster.with_credentials_from(Some(Arc::new(source))))
    }

    fn new(login: SshLogin, is_tunnelled: bool) -> Self {
        let login = Arc::new(login);
        Self { tunnels: Arc::new(SshTunnels::new(Arc::clone(&login))), login, is_tunnelled }
    }

    fn client(&self, settings: Settings, files: PemFiles) -> Result<Cluster, Finding> {
        let tunnels: Arc<dyn Tunnels> = self.tunnels.clone();
        Cluster::through(self.is_tunnelled.then_some(tunnels), settings, files)
    }

    /// Returns a client that runs scripts as root on a URL's host. It reuses the tunnel's login, if there is one.
    async fn root_shell(&self, url: &Url) -> Result<SshClient, Finding> {
        let socket = if self.is_tunnelled {
            Some(self.tunnels.master_for(url).await?.socket.clone())
        } else {
            None
        };
        Ok(SshClient::new(self.login.through(socket)))
    }

    /// Creates a client with the credentials of the first host that has working ones, in the order of `urls`. Hosts
    /// without a member come last, because their files are not known to work.
    async fn with_credentials_of_any_host(
        &self,
        topology: &Topology,
        urls: &Urls,
        settings: &Settings,
    ) -> Result<Cluster, NoCredentials> {
        let all: Urls = urls.iter().filter(|url| !url.is_socket()).cloned().collect();
        if self.is_tunnelled {
            for url in &all {
                self.tunnels.begin_login(url);
            }
        }

        let mut tried = BTreeSet::new();
        let urls: Vec<_> =
            all.iter().filter(|url| tried.insert(self.tunnels.host_of(url))).collect();
        let search = async |url: &Url| {
            let (root, host) = (self.root_shell(url).await?, self.tunnels.host_of(url));
            // An only host is worth ssh's whole timeout.
            if urls.len() > 1 && !self.is_tunnelled {
                root.check_is_on(&host).await?;
            }
            let probe = CredentialProbe::new(&root, &host);
            let etcd = match member_at(&probe, &all).await? {
                Some(etcd) => Some(etcd),
                None => member_elsewhere(&probe, &host, topology, &all).await?,
            };
            // A new cluster will demand certificates there, whatever the present settings say.
            let etcd = etcd.filter(|etcd| topology.tls.is_none() || !etcd.awaits_tls());
            Ok::<_, Finding>((root, host, etcd))
        };

        let (mut spare, mut failures, mut members) = (Vec::new(), Vec::new(), Vec::new());
        let settings = &mut settings.clone();
        let mut left = urls.as_slice();
        while !left.is_empty() {
            // A bare host suggests a new cluster, so the others are then searched together.
            let (next, rest) = left.split_at(if spare.is_empty() { 1 } else { left.len() });
            left = rest;
            for found in join_all(next.iter().map(|url| Box::pin(search(url)))).await {
                match found {
                    Ok((root, host, Some(etcd))) => {
                        self.add_present_urls(settings, &host, &etcd.client_urls(), &all);
                        members.push(etcd.client_urls());
                        match Box::pin(self.with_credentials(&root, &host, &etcd, settings)).await {
                            Ok(cluster) => return Ok(cluster),
                            Err(why) => failures.push(why),
                        }
                    }
                    Ok((root, host, None)) => {
                        failures.push(no_member(&host));
                        spare.push((root, host));
                    }
                    Err(why) => failures.push(why),
                }
            }
        }

        for (root, host) in &spare {
            for etcd in future_members(&CredentialProbe::new(root, host), host, topology).await {
                match self.with_credentials(root, host, &etcd, settings).await {
                    Ok(cluster) => return Ok(cluster),
                    Err(why) => failures.push(why),
                }
            }
        }

        // The https URLs are still to come, and the members' present ones need no certificate.
        let is_plain = |urls: &Urls| !urls.iter().any(Url::is_https);
        if !members.is_empty() && members.iter().all(is_plain) {
            return self
                .client(settings.clone(), PemFiles::default())
                .map_err(NoCredentials::Other);
        }

        if self.is_tunnelled && !self.tunnels.reaches_any_host() {
            return Err(NoCredentials::Other(no_tunnel(failures).into_error()));
        }
        let why = Code::NoCertificateFromHost.error("no host provides a client certificate");
        let why = with_way_out(why.with_causes(failures));
        Err(match (members.is_empty(), spare.is_empty()) {
            (false, _) => NoCredentials::Rejected(why),
            (true, false) => NoCredentials::AllHostsAreBare(why),
            (true, true) => NoCredentials::Other(why),
        })
    }

    /// Adds a member's `present` client URLs to the endpoints, if none of them is among the `known` ones.
    fn add_present_urls(&self, settings: &mut Settings, host: &str, present: &Urls, known: &Urls) {
        if !present.shares_any(known) {
            self.tunnels.add_host(host, present);
            settings.endpoints = present.iter().chain(&settings.endpoints).cloned().collect();
        }
    }

    /// Creates a client with the first of a member's certificates that etcd accepts, trying the best first. A private
    /// key is fetched only when its certificate is tried.
    async fn with_credentials(
        &self,
        root: &SshClient,
        host: &str,
        etcd: &EtcdOnHost,
        settings: &Settings,
    ) -> Result<Cluster, Finding> {
        self.login.require_checked_key(host).await?;

        let probe = CredentialProbe::new(root, host);
        let found = probe.certificates(etcd).await?;

        let mut settings = settings.clone();
        let mut files = PemFiles::default();
        let name = |path: &str| format!("{host}:{}", etcd.shown(path));
        if settings.ca_file.is_none()
            && let Some(authority) = found.authority()
        {
            settings.ca_file = Some(files.add(name(&authority.path), authority.text.as_bytes()));
        }

        if found.server().is_some() && !found.asks_for_certificate() {
            return self.client(settings, files);
        }

        let mut rejections = Vec::new();
        for (certificate, key) in found.for_clients(seconds(&now()).unwrap_or_default()) {
            let mut files = files.clone();
            settings.cert_file =
                Some(files.add(name(&certificate.path), certificate.text.as_bytes()));
            settings.key_file = Some(files.add(name(key), &probe.private_key(key).await?));

            let attempt = async {
                let cluster = self.client(settings.clone(), files)?;
                cluster.check_certificate(&etcd.client_urls()).await.map(|()| cluster)
            };
            match Box::pin(attempt).await {
                Ok(cluster) => return Ok(cluster),
                Err(why) => {
                    let message =
                        format!("`{}`: {}", name(&certificate.path), why.message.as_str());
                    rejections.push(Finding { message: message.into(), ..why });
                }
            }
        }

        Err(Code::NoCertificateFromHost
            .error(format!("`{host}` has no client certificate that etcd accepts"))
            .with_causes(rejections))
    }
}

/// Whether credentials must be read from a host: a URL uses HTTPS, and the operator has named no certificate or key.
pub(crate) fn needs_credentials(settings: &Settings) -> bool {
    let mut urls = settings.endpoints.iter().chain(&settings.members);
    settings.cert_file.is_none() && settings.key_file.is_none() && urls.any(Url::is_https)
}

/// Turns a finding into an error with the hint to use a local certificate.
fn with_way_out(why: Finding) -> Finding {
    why.into_error().help("to use a certificate on this machine: `--cacert`, `--cert` and `--key`")
}

/// Finds the member on a host that has one of these client URLs, preferring a running one.
async fn member_at(
    probe: &CredentialProbe<'_>,
    urls: &Urls,
) -> Result<Option<EtcdOnHost>, Finding> {
    let is_meant =
        |etcd: &EtcdOnHost| etcd.client_urls().iter().any(|own| urls.iter().any(|url| url == own));
    match probe.running().await?.into_iter().find(is_meant) {
        Some(running) => Ok(Some(running)),
        None => Ok(probe.installed(false).await?.into_iter().find(is_meant)),
    }
}

/// Finds the running member of an entry by its peer URL, if the file only wants its client port and has none that it
/// advertises.
async fn member_elsewhere(
    probe: &CredentialProbe<'_>,
    host: &str,
    topology: &Topology,
    urls: &Urls,
) -> Result<Option<EtcdOnHost>, Finding> {
    let is_meant = |etcd: &EtcdOnHost| {
        let mut entries = topology.members.iter().filter(|entry| entry.address() == host);
        entries.any(|entry| etcd.is_peer_at(&entry.peer_urls))
            && !etcd.client_urls().iter().any(|own| urls.iter().any(|url| url.is_at(own)))
    };
    Ok(probe.running().await?.into_iter().find(is_meant))
}

/// Returns the settings that a member may get on a host that has none, the most likely first.
async fn future_members(
    probe: &CredentialProbe<'_>,
    host: &str,
    topology: &Topology,
) -> Vec<EtcdOnHost> {
    let installed = probe.installed(false).await.unwrap_or_default();
    let mut all = Vec::new();
    for entry in topology.members.iter().filter(|entry| entry.address() == host) {
        let defaults = tls_defaults::for_sides_without_tls(entry, &SettingValues::new());
        for etcd in installed.iter().filter(|it| entry.host.has_tls_section && it.awaits_tls()) {
            all.push(etcd.completed(defaults.clone(), variables(entry)));
        }
        all.push(EtcdOnHost::planned(defaults.into_iter().chain(variables(entry)).collect()));
    }
    all.extend(installed);
    all.push(EtcdOnHost::planned(kubeadm_certificates()));
    all
}

fn no_member(host: &str) -> Finding {
    Code::HostLacksUniqueMember.error(format!("no member was found on `{host}`"))
}
