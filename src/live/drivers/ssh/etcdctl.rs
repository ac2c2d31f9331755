//! Finds a member's host on which `etcdctl` can run, with that host's program and credentials.

mod run;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;

use crate::base::amount::{now, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::url::{Url, Urls};
use crate::live::drivers::LoginTerminal;
use crate::live::drivers::ssh::login::SshLogin;
use crate::live::drivers::ssh::probe::{CredentialProbe, EtcdOnHost, Greeting, Service};
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::etcd::Settings;
use crate::model::cluster::member::Role;
use crate::model::evidence::hosts::CertificateFile;
use crate::model::topology::{MemberSpec, Ssh, Topology};

pub(crate) use crate::live::drivers::ssh::probe::ClusterIdentity;
pub(crate) use run::{EtcdctlInput, RunningEtcdctl};

/// How long a host may take before the next one is tried too.
const HEAD_START: Duration = Duration::from_millis(1500);

/// The hosts of one cluster.
pub(crate) struct EtcdctlHosts {
    client: SshClient,
    /// Each host with its member's entry, in the order of trying. `--from-host` has no entry.
    candidates: Vec<(String, Option<MemberSpec>)>,
    /// The client URLs that lead to several members.
    services: Urls,
}

/// A member that has answered etcdctl on its host.
pub(crate) struct ReachedMember {
    host: String,
    greeting: Greeting,
    /// The member's endpoint, and the paths of the credentials on its host.
    pub settings: Settings,
    /// Whether authentication is on, and those credentials may not read etcdplan's keys.
    pub lacks_rights: bool,
}

type IdentityCheck<'a> = dyn Fn(&ClusterIdentity) -> Result<(), Finding> + 'a;

impl EtcdctlHosts {
    /// `folder` is the directory of the topology file.
    pub(crate) fn of_file(
        file: &Topology,
        folder: &Path,
        terminal: Arc<dyn LoginTerminal>,
    ) -> Self {
        let mut login = SshLogin::new(file.driver.ssh.clone().unwrap_or_default(), folder);
        (login.terminal, login.sibling) = (Some(terminal), file.connect.ssh_like.clone());
        let mut entries: Vec<_> = file.members.iter().collect();
        entries.sort_by_key(|entry| entry.role != Role::Voter);
        let candidates =
            entries.into_iter().map(|it| (it.address().to_owned(), Some(it.clone()))).collect();
        Self {
            client: SshClient::new(login),
            candidates,
            services: file.services().into_iter().collect(),
        }
    }

    pub(crate) fn only(host: &str, ssh: Ssh, terminal: Arc<dyn LoginTerminal>) -> Self {
        let mut login = SshLogin::new(ssh, Path::new(""));
        login.terminal = Some(terminal);
        Self {
            client: SshClient::new(login),
            candidates: vec![(host.to_owned(), None)],
            services: Urls::default(),
        }
    }

    /// Returns the first voter with a leader, or the leader itself if that is needed. Without one, any member will do.
    pub(crate) async fn find(
        &self,
        needs_leader: bool,
        is_meant: &IdentityCheck<'_>,
    ) -> Result<ReachedMember, Finding> {
        let enough = if needs_leader { Service::Leader } else { Service::Voter };
        let (mut untried, mut open) = (self.candidates.iter(), FuturesUnordered::new());
        let (mut spare, mut failures) = (None, Vec::new());
        loop {
            let next = untried.next();
            open.extend(
                next.map(|(host, entry)| Box::pin(self.reach(host, entry.as_ref(), is_meant))),
            );
            match timeout(HEAD_START, open.next()).await {
                Ok(Some(Ok(member))) if member.greeting.service >= enough => return Ok(member),
                Ok(Some(Ok(member))) => spare = spare.or(Some(member)),
                Ok(Some(Err(why))) => failures.push(why),
                Err(_) if next.is_some() || spare.is_none() => {}
                Ok(None) | Err(_) => return spare.ok_or_else(|| no_member(failures)),
            }
        }
    }

    async fn reach(
        &self,
        host: &str,
        entry: Option<&MemberSpec>,
        is_meant: &IdentityCheck<'_>,
    ) -> Result<ReachedMember, Finding> {
        let probe = CredentialProbe::new(&self.client, host);
        let etcd = member_on(&probe, host, entry).await?;
        let mut failure = None;
        for settings in self.ways_in(&probe, &etcd).await? {
            match probe.greet(&etcd, &settings).await {
                Ok(greeting) => {
                    is_meant(&greeting.identity)
                        .map_err(|why| why.detail(format!("on `{host}`")))?;
                    return Ok(ReachedMember {
                        host: host.to_owned(),
                        lacks_rights: greeting.lacks_rights,
                        greeting,
                        settings,
                    });
                }
                Err(why) => failure = failure.or(Some(why)),
            }
        }
        Err(failure.unwrap_or_else(|| {
            Code::NoCertificateFromHost
                .error(format!("`{host}` has no client certificate that etcd accepts"))
        }))
    }

    /// Returns the member's own endpoint with each of its host's best credentials.
    async fn ways_in(
        &self,
        probe: &CredentialProbe<'_>,
        etcd: &EtcdOnHost,
    ) -> Result<Vec<Settings>, Finding> {
        let urls = etcd.client_urls();
        let own = urls
            .iter()
            .min_by_key(|url| (self.services.contains(url), url.is_socket(), !url.is_https()));
        let mut settings =
            Settings { endpoints: own.cloned().into_iter().collect(), ..Settings::default() };
        if !own.is_some_and(Url::is_https) {
            return Ok(vec![settings]);
        }

        let files = probe.certificates(etcd).await?;
        settings.ca_file = files.authority().map(|file| file.path.clone().into());
        if !files.asks_for_certificate() {
            return Ok(vec![settings]);
        }
        // Each one that is rejected costs etcdctl's whole timeout.
        let pairs = files.for_clients(seconds(&now()).unwrap_or_default()).into_iter().take(2);
        let with = |(certificate, key): (&CertificateFile, &str)| Settings {
            cert_file: Some(certificate.path.clone().into()),
            key_file: Some(key.into()),
            ..settings.clone()
        };
        Ok(pairs.map(with).collect())
    }
}

/// Finds the running member of an entry, or else the host's only one.
async fn member_on(
    probe: &CredentialProbe<'_>,
    host: &str,
    entry: Option<&MemberSpec>,
) -> Result<EtcdOnHost, Finding> {
    let is_meant = |etcd: &EtcdOnHost| match entry {
        Some(entry) => {
            etcd.is_peer_at(&entry.peer_urls) || etcd.client_urls().shares_any(&entry.client_urls)
        }
        None => !etcd.client_urls().is_empty(),
    };
    let mut all: Vec<_> = probe.running().await?.into_iter().filter(is_meant).collect();
    // A process does not show the settings in a configuration file.
    if all.is_empty() && probe.has_process().await? {
        all.extend(probe.installed(true).await?.into_iter().filter(is_meant));
    }

    match all.pop() {
        Some(etcd) if all.is_empty() || entry.is_some() => Ok(etcd),
        Some(_) => Err(Code::HostLacksUniqueMember
            .error(format!("`{host}` has more than one member"))
            .help("write a file for the cluster with `etcdplan adopt`, and name that with `-f`")),
        None => {
            let member = entry.map_or("etcd".to_owned(), |entry| entry.name.to_string());
            Err(Code::HostLacksUniqueMember.error(format!("{member} does not run on `{host}`")))
        }
    }
}

/// A member of another cluster matters more than a host that is down.
fn no_member(mut failures: Vec<Finding>) -> Finding {
    let other = failures
        .iter()
        .position(|why| why.is_any_of(&[Code::ClusterIdMismatch, Code::ClusterNameMismatch]));
    match other.or((failures.len() == 1).then_some(0)) {
        Some(place) => failures.swap_remove(place),
        None => Code::NoMemberResponds
            .error("no member answers etcdctl on its host")
            .with_causes(failures)
            .help(Hint::ask_doctor("to find out why")),
    }
}
