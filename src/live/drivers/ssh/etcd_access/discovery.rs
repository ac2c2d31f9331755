//! `--from-host`: finds a cluster from one of its hosts, even if the member there is down.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::join_all;

use super::{SshGateway, member_at, needs_credentials, no_member, with_way_out};
use crate::base::finding::{Code, Finding};
use crate::base::url::{Url, Urls};
use crate::live::drivers::LoginTerminal;
use crate::live::drivers::ssh::login::SshLogin;
use crate::live::drivers::ssh::probe::{CredentialProbe, EtcdOnHost};
use crate::live::etcd::{Cluster, PemFiles, Settings};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::discovered_route::DiscoveredRoute;
use crate::model::evidence::hosts::{StoredCluster, StoredMembers};
use crate::model::topology::{Ssh, SshAccess, Topology};

/// The result of a discovery: a client or the error that prevented one, and the route to the cluster.
pub(crate) type DiscoveredCluster = (Result<Cluster, Finding>, DiscoveredRoute);

impl SshGateway {
    /// Finds a cluster from one of its hosts, and connects to it through ssh.
    ///
    /// If the host has several members, the endpoints in `settings` choose one. With `reads_hosts`, the data of the
    /// other hosts is read too if no member answers.
    pub(crate) async fn discover(
        host: &str,
        ssh: Ssh,
        settings: Settings,
        reads_hosts: bool,
        terminal: Arc<dyn LoginTerminal>,
    ) -> Result<DiscoveredCluster, Finding> {
        let mut login = SshLogin::new(ssh, Path::new(""));
        (login.terminal, login.sibling) = (Some(terminal), Some(host.to_owned()));
        let gateway = Self::new(login, true);

        // The member's own URL is not known yet.
        let usual = Url::observed("http://127.0.0.1:2379");
        gateway.tunnels.add_host(host, [&usual]);
        let root = gateway.root_shell(&usual).await?;
        let probe = CredentialProbe::new(&root, host);
        let etcd = only_member(&probe, host, &settings.endpoints).await?;

        let settings = Settings { endpoints: etcd.client_urls(), ..settings };
        gateway.tunnels.add_host(host, &settings.endpoints);
        let cluster = match &etcd.client_urls() {
            urls if urls.is_empty() => Err(no_member(host).help("name a host on which etcd runs")),
            _ if needs_credentials(&settings) => {
                gateway.with_credentials(&root, host, &etcd, &settings).await.map_err(with_way_out)
            }
            _ => gateway.client(settings.clone(), PemFiles::default()),
        };

        let listed = member_list(&cluster).await;
        let own = LiveMember {
            name: Some(etcd.name().into()),
            client_urls: etcd.client_urls(),
            ..<_>::default()
        };
        let route = gateway.route(host, &own, &listed, &settings).await;
        let mut found = (cluster, DiscoveredRoute { listed: listed.clone(), ..route });

        // A member that was restored by hand is a cluster of one.
        if listed.len() > 1 || (listed.len() == 1 && !reads_hosts) {
            return Ok(found);
        }

        let stored = probe.stored_members(&etcd).await?;
        let Some(own) = stored.own() else { return Ok(found) };
        let is_answered = !listed.is_empty();
        let by_peers =
            Box::pin(gateway.ask_peers(stored, &own, &settings, reads_hosts && !is_answered)).await;

        let lists_own =
            by_peers.1.listed.iter().any(|member| member.peer_urls.shares_host(&own.peer_urls));
        match by_peers {
            _ if is_answered && !lists_own => {}
            (Err(_), route) if found.0.is_ok() => found.1 = route,
            by_peers => found = by_peers,
        }
        Ok(found)
    }

    /// Connects to the peers listed in a host's data. With `reads_hosts`, if none answers, reads their hosts' data to
    /// find more peers.
    async fn ask_peers(
        &self,
        first: StoredMembers,
        own: &LiveMember,
        settings: &Settings,
        reads_hosts: bool,
    ) -> DiscoveredCluster {
        let host = first.host.clone();
        let mut read = BTreeSet::from([host.clone()]);
        let mut stored = StoredCluster(vec![first]);
        let (mut cluster, mut asked) = (Err(no_member(&host)), Urls::default());

        loop {
            let candidates = stored.candidates();
            // A restore by hand may have given the host's own member another peer URL.
            let peers = candidates
                .iter()
                .filter(|peer| peer.id != own.id && !peer.peer_urls.shares_any(&own.peer_urls));
            let endpoints: Urls =
                peers.flat_map(|member| member.client_urls.iter().cloned()).collect();
            let settings = Settings { endpoints, ..settings.clone() };
            self.route(&host, own, &candidates, &settings).await;

            let mut listed = Vec::new();
            if settings.endpoints != asked {
                asked.clone_from(&settings.endpoints);
                cluster = self.client_for_peers(&settings, own).await;
                listed = member_list(&cluster).await;
            }

            let unread: Vec<_> =
                asked.iter().filter(|url| read.insert(self.tunnels.host_of(url))).collect();
            if !listed.is_empty() || !reads_hosts || unread.is_empty() {
                let stored = listed.is_empty().then_some(stored);
                let members =
                    stored.as_ref().map_or_else(|| listed.clone(), |it| it.observation().members);
                let all = [members, vec![own.clone()]].concat();
                let settings = if asked.is_empty() {
                    &Settings { endpoints: own.client_urls.clone(), ..settings }
                } else {
                    &settings
                };
                let route = DiscoveredRoute {
                    own: Some(own.clone()),
                    listed,
                    stored,
                    ..self.route(&host, own, &all, settings).await
                };
                return (cluster, route);
            }

            let copies = unread.into_iter().map(|url| self.stored_at(url));
            stored.0.extend(join_all(copies).await.into_iter().flatten());
        }
    }

    /// Creates an etcd client for the peers of the `--from-host` member. It prefers a peer's certificate, because that
    /// member's own may be the problem.
    async fn client_for_peers(
        &self,
        settings: &Settings,
        own: &LiveMember,
    ) -> Result<Cluster, Finding> {
        if !needs_credentials(settings) {
            return self.client(settings.clone(), PemFiles::default());
        }
        let urls = settings.endpoints.iter().chain(&own.client_urls).cloned().collect();
        Ok(self.with_credentials_of_any_host(&Topology::default(), &urls, settings).await?)
    }

    /// Reads the member list stored on a URL's host. Returns `None` if the host or its member cannot be found or read.
    async fn stored_at(&self, url: &Url) -> Option<StoredMembers> {
        let (root, host) = (self.root_shell(url).await.ok()?, self.tunnels.host_of(url));
        let probe = CredentialProbe::new(&root, &host);
        let etcd = match member_at(&probe, &[url.clone()].into_iter().collect()).await.ok()? {
            Some(etcd) => etcd,
            None => only_member(&probe, &host, &Urls::default()).await.ok()?,
        };
        probe.stored_members(&etcd).await.ok()
    }

    /// Finds the ssh aliases of these members' hosts, registers them with the tunnels, and returns the route.
    async fn route(
        &self,
        host: &str,
        own: &LiveMember,
        members: &[LiveMember],
        settings: &Settings,
    ) -> DiscoveredRoute {
        let name = |member: &LiveMember| member.name.as_deref().unwrap_or_default().to_owned();
        let aliases = members.iter().map(async |member| {
            let LiveMember { peer_urls, client_urls, .. } = member;
            if member.is_impersonated(members) {
                let alias = self.login.alias("", peer_urls.first_host(), &name(own)).await?;
                self.tunnels.add_host(&alias, peer_urls);
                return Some((member.id, alias));
            }

            let is_own = peer_urls.shares_any(&own.peer_urls)
                || (member.name == own.name && client_urls.shares_any(&own.client_urls));
            let alias = if is_own {
                host.to_owned()
            } else {
                self.login.alias(&name(member), peer_urls.first_host(), &name(own)).await?
            };
            self.tunnels.add_host(&alias, client_urls.iter().chain(peer_urls));

            // Without an address, ssh goes to the host of the peer URL, which is localhost for an unconfigured etcd.
            let is_needed =
                alias != client_urls.first_host() || peer_urls.first_host() == "localhost";
            is_needed.then_some((member.id, alias))
        });
        let aliases = join_all(aliases).await.into_iter().flatten().collect();

        let like = self.login.has_jump_host(host).await.then(|| host.to_owned());
        let access = SshAccess { tunnels: true, like, credentials: needs_credentials(settings) };
        DiscoveredRoute { access, aliases, ..DiscoveredRoute::default() }
    }
}

async fn member_list(cluster: &Result<Cluster, Finding>) -> Vec<LiveMember> {
    let Ok(cluster) = cluster else { return Vec::new() };
    cluster.member_list().await
}

/// Finds the one member on a host that matches `endpoints`, and fails if that is ambiguous or none matches.
///
/// If the host has no settings at all, as without its manifest, returns empty ones: the data may still be in the usual
/// place.
async fn only_member(
    probe: &CredentialProbe<'_>,
    host: &str,
    endpoints: &Urls,
) -> Result<EtcdOnHost, Finding> {
    let (mut all, mut seen) = (probe.running().await?, BTreeSet::new());
    all.extend(probe.installed(true).await?);
    if all.iter().all(|etcd| etcd.client_urls().is_empty()) {
        all = probe.installed(false).await?;
    }
    all.retain(|etcd| {
        !etcd.client_urls().is_empty()
            && seen.insert(etcd.name().to_owned() + &etcd.client_urls().to_string())
    });

    let listed: Vec<_> = all
        .iter()
        .map(|etcd| {
            format!("{}: `--endpoints {}`", etcd.name(), etcd.client_urls().to_strings().join(","))
        })
        .collect();
    if listed.is_empty() {
        return Ok(EtcdOnHost::planned(SettingValues::new()));
    }

    all.retain(|etcd| endpoints.is_empty() || etcd.client_urls().shares_any(endpoints));
    let problem = match (all.pop(), all.is_empty()) {
        (Some(only), true) => return Ok(only),
        (Some(_), false) => format!("`{host}` has more than one member"),
        (None, _) => format!("`{host}` has no member at `{endpoints}`"),
    };
    Err(Code::HostLacksUniqueMember
        .error(problem)
        .details(listed)
        .help("choose one of these with `--endpoints`"))
}
