//! Collects the certificates that handshakes and local files show.
//!
//! The handshakes of an observation have already shown the certificates of the client URLs. Each peer URL gets
//! a separate handshake, which ends as soon as the certificate has arrived.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rustls::AlertDescription;
use rustls::pki_types::ServerName;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::observe::endpoints;
use super::tls::{HandshakeResult, PemFiles, parsed};
use super::{Cluster, timeouts};
use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::certificates::{
    CertificateRole, CertificateValidity, Certificates, NextStartCertificate,
};
use crate::model::evidence::hosts::{Certificate, variables};
use crate::model::evidence::peer_certificates::{PeerCertificateDefect, PeerIssuers};
use crate::model::topology::{MemberSpec, Topology};

/// The minimum and maximum time to wait for a port to accept a connection. A firewall often hides the peer
/// ports.
const WAIT: (Duration, Duration) = (Duration::from_millis(3), timeouts::CONNECT);

/// How long the result of a handshake is reused. etcd logs every incomplete handshake, and `status --watch`
/// observes the cluster often.
const MAX_AGE: Duration = Duration::from_secs(60);

impl Cluster {
    /// Returns the certificate that this client shows, followed by the CAs in its file.
    pub(crate) fn client_certificate(&self) -> Option<Certificate> {
        with_chain(&self.connector().tls.own)
    }

    /// Collects the certificates of a cluster. `took` is the duration of the last observation, and sets the
    /// connection timeout: a first observation takes at least two round trips, and a connection needs one.
    pub(crate) async fn certificates(
        &self,
        live: &Observation,
        topology: Option<&Topology>,
        took: Duration,
    ) -> Certificates {
        let (tls, wait) = (&self.connector().tls, took.clamp(WAIT.0, WAIT.1));
        tls.handshakes.keep_younger_than(MAX_AGE);
        // Members that did not answer are skipped, to avoid waiting for them a second time.
        let answering = live.members.iter().filter(|member| member.endpoint.is_some());
        let urls = answering.flat_map(|member| member.peer_urls.iter().chain(&member.endpoint));
        let unseen = urls.filter(|url| url.is_https() && tls.handshakes.get(url).is_none());
        join_all(unseen.map(|url| self.fetch(url, wait))).await;

        let mut clients = topology.iter().flat_map(|file| &file.clients);
        let keeps_served = clients.any(|client| client.files.trust.is_some());

        let mut found = Certificates::default();
        let ca_file = path(self.settings.ca_file.as_ref());
        let named: Vec<_> = tls.authorities().into_iter().map(|ca| (ca, &*ca_file)).collect();
        for member in &live.members {
            for (kind, url) in ports(member) {
                match tls.handshakes.get(url) {
                    Some(HandshakeResult::Chain(chain)) => {
                        let chain = parsed(&chain);
                        found.add(kind, Some(member.id), url.as_str(), &chain, &named);
                        if kind == CertificateRole::Server {
                            found.client_cas.extend(
                                tls.handshakes.requests.of(url).map(|cas| (member.id, cas)),
                            );
                            let served = with_chain(&chain).filter(|_| keeps_served);
                            found.served.extend(served.map(|served| (member.id, served)));
                        } else if let Some(shown) = chain.first() {
                            add_lacks(&mut found, member, shown, topology);
                        }
                    }
                    Some(HandshakeResult::InternalError) if kind == CertificateRole::Peer => {
                        found.unusable.insert(member.id, url.clone());
                    }
                    None if kind == CertificateRole::Peer
                        && url.is_https()
                        && member.endpoint.is_some() =>
                    {
                        found.unreached.insert(url.clone());
                    }
                    Some(HandshakeResult::InternalError) | None => {}
                }
            }
        }

        found.add(
            CertificateRole::Client,
            None,
            &path(self.settings.cert_file.as_ref()),
            &tls.own,
            &named,
        );
        let local = topology.iter().filter(|file| file.driver.capabilities().runs_locally);
        for entry in local.flat_map(|file| &file.members) {
            add_next_start(&mut found, entry);
        }

        found.lacking.retain(|_, lacks| !lacks.is_empty());
        found.lacking_next.retain(|_, lacks| !lacks.is_empty());
        found
    }

    /// Like [`certificates`](Self::certificates), but with new handshakes at the peer URLs and the longest timeout. A
    /// decision to restart a member uses this.
    pub(crate) async fn fresh_certificates(
        &self,
        live: &Observation,
        topology: &Topology,
    ) -> Certificates {
        let peers = live.members.iter().flat_map(|member| &member.peer_urls);
        peers.for_each(|url| self.connector().tls.handshakes.remove(url));
        self.certificates(live, Some(topology), Duration::MAX).await
    }

    /// Returns the CA of the certificate that each healthy member shows to its peers, from new handshakes. A member
    /// that shows none is left out.
    pub(crate) async fn peer_issuers(&self, live: &Observation) -> PeerIssuers {
        let healthy = live.members.iter().filter(|member| member.health == Health::Healthy);
        let issuers = healthy.map(async |member| {
            let url = member.peer_urls.iter().find(|url| url.is_https())?;
            let shown = self.shown_at(url).await.filter(|it| !it.is_automatic())?;
            Some((member.id, shown.issuer))
        });
        PeerIssuers(join_all(issuers).await.into_iter().flatten().collect())
    }

    /// Returns the certificate that a URL shows in a new handshake.
    pub(crate) async fn shown_at(&self, url: &Url) -> Option<Certificate> {
        let handshakes = &self.connector().tls.handshakes;
        handshakes.remove(url);
        self.fetch(url, WAIT.1).await;
        let HandshakeResult::Chain(chain) = handshakes.get(url)? else { return None };
        parsed(&chain).into_iter().next()
    }

    /// Starts a handshake to record the server's certificate, or its internal error alert. The result only serves to
    /// return early.
    async fn fetch(&self, url: &Url, wait: Duration) -> Option<()> {
        let tls = &self.connector().tls;
        let name = ServerName::try_from(url.host().to_owned()).ok()?;
        let stream = self.connector().network.open(url, wait).await.ok()?;
        let handshake = TlsConnector::from(Arc::new(tls.for_fetching(url))).connect(name, stream);
        let end: io::Error = timeout(timeouts::ANSWER, handshake).await.ok()?.err()?;
        if let rustls::Error::AlertReceived(AlertDescription::InternalError) =
            end.get_ref()?.downcast_ref()?
        {
            tls.handshakes.insert(url, HandshakeResult::InternalError);
        }
        Some(())
    }
}

/// Returns why etcd could not load a certificate with this key. An unsupported key type is ignored, because etcd
/// supports more types than etcdplan does.
pub(crate) fn fault_of_key_pair(certificate: &Path, key: &Path) -> Option<Finding> {
    PemFiles::default()
        .identity(certificate, key)
        .err()
        .filter(|why| !why.is(Code::UnsupportedPrivateKey))
}

fn with_chain(chain: &[Certificate]) -> Option<Certificate> {
    let (own, following) = chain.split_first()?;
    Some(Certificate { following: following.to_vec(), ..own.clone() })
}

/// The URLs at which a member may have shown a certificate.
fn ports(member: &LiveMember) -> impl Iterator<Item = (CertificateRole, &Url)> {
    let clients = endpoints(member).iter().map(|url| (CertificateRole::Server, url));
    clients.chain(member.peer_urls.iter().map(|url| (CertificateRole::Peer, url)))
}

/// Records the requirements that a member's peer certificate does not meet, now and at its next start.
fn add_lacks(
    found: &mut Certificates,
    member: &LiveMember,
    shown: &Certificate,
    topology: Option<&Topology>,
) {
    let entry = topology.and_then(|file| file.member(member.name.as_ref()?));
    let names =
        |key| entry.and_then(|entry| entry.host.env.get(key)).is_some_and(|path| !path.is_empty());
    let as_client = if names("ETCD_PEER_CLIENT_CERT_FILE") { None } else { Some(shown) };
    found
        .lacking
        .insert(member.id, PeerCertificateDefect::all(&member.peer_urls, shown, as_client));
    // The topology file may name a corrected certificate. A separate peer client certificate is never seen in a
    // handshake.
    if !names("ETCD_PEER_CERT_FILE")
        && let Some(entry) = entry
    {
        found
            .lacking_next
            .insert(entry.name.clone(), PeerCertificateDefect::all(&member.peer_urls, shown, None));
    }
}

/// Checks the peer certificate that a member will load at its next start. With the `process` driver, the files that
/// `host.env` names are on this machine.
fn add_next_start(found: &mut Certificates, entry: &MemberSpec) -> Option<()> {
    let values = variables(entry);
    let get = |key: &str| values.get(key).filter(|value| !value.is_empty());
    let file = |key: String| get(&key).map(Path::new).filter(|path| path.is_absolute());
    let load = |of: &str| {
        let loaded = PemFiles::default()
            .identity(file(format!("{of}_CERT_FILE"))?, file(format!("{of}_KEY_FILE"))?);
        loaded.map(|identity| parsed(&identity.cert).into_iter().next()).transpose()
    };

    let next = match load("ETCD_PEER")? {
        Ok(shown) => {
            let is_asked_for = get("ETCD_PEER_TRUSTED_CA_FILE").is_some()
                || get("ETCD_PEER_CLIENT_CERT_AUTH")
                    .is_some_and(|value| SettingName::is_true(value));
            let as_client = match get("ETCD_PEER_CLIENT_CERT_FILE") {
                _ if !is_asked_for => None,
                Some(_) => load("ETCD_PEER_CLIENT").and_then(Result::ok),
                None => Some(shown.clone()),
            };
            if entry.peer_urls.iter().any(Url::is_https) {
                let lacks =
                    PeerCertificateDefect::all(&entry.peer_urls, &shown, as_client.as_ref());
                found.lacking_next.insert(entry.name.clone(), lacks);
            }

            NextStartCertificate::Certificate(CertificateValidity::new(
                &shown,
                get("ETCD_PEER_CERT_FILE")?,
            ))
        }
        // etcd supports more key types than etcdplan does.
        Err(why) if why.is(Code::UnsupportedPrivateKey) => return None,
        Err(why) => NextStartCertificate::Unusable(why.message),
    };
    found.at_next_start.insert(entry.name.clone(), next);
    Some(())
}

fn path(file: Option<&PathBuf>) -> String {
    file.map_or_default(|file| file.display().to_string())
}
