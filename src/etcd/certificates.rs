//! Collects the certificates that handshakes and local files show.
//!
//! The handshakes of an observation have already shown the certificates of the client URLs. Each peer URL gets
//! a separate handshake, which ends as soon as the certificate has arrived.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rustls::AlertDescription;
use rustls::pki_types::ServerName;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::Cluster;
use super::connection_settings::is_https;
use super::timeouts;
use super::tls::{HandshakeResult, PemFiles, UNSUPPORTED_KEY, parsed};
use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::cluster::member::Name;
use crate::cluster::observation::{LiveMember, Observation};
use crate::evidence::certificates::{Certificates, Kind, NextStart, Validity};
use crate::evidence::hosts::variables;
use crate::topology::Topology;

/// The minimum and maximum time to wait for a port to accept a connection. A firewall often hides the peer
/// ports.
const WAIT: (Duration, Duration) = (Duration::from_millis(3), timeouts::CONNECT);

/// How long the result of a handshake is reused. etcd logs every incomplete handshake, and `status --watch`
/// observes the cluster often.
const MAX_AGE: Duration = Duration::from_secs(60);

impl Cluster {
    /// Collects the certificates of a cluster. `took` is the duration of the last observation, and sets the
    /// connection timeout: an observation takes at least five round trips, and a connection needs one.
    pub(crate) async fn certificates(
        &self,
        live: &Observation,
        topology: Option<&Topology>,
        took: Duration,
    ) -> Certificates {
        let (tls, wait) = (&self.connector.tls, (took / 3).clamp(WAIT.0, WAIT.1));
        tls.handshakes.keep_younger_than(MAX_AGE);
        // Members that did not answer are skipped, to avoid waiting for them a second time.
        let answering = live.members.iter().filter(|member| member.endpoint.is_some());
        let urls = answering.flat_map(|member| member.peer_urls.iter().chain(&member.endpoint));
        let unseen = urls.filter(|url| is_https(url) && tls.handshakes.get(url).is_none());
        join_all(unseen.map(|url| self.fetch(url, wait))).await;

        let mut found = Certificates::default();
        let ca_file = path(self.settings.ca_file.as_ref());
        let named: Vec<_> = tls.authorities().into_iter().map(|ca| (ca, &*ca_file)).collect();
        for member in &live.members {
            for (kind, url) in ports(member) {
                match tls.handshakes.get(url) {
                    Some(HandshakeResult::Chain(chain)) => {
                        found.add(kind, Some(member.id), url.as_str(), &parsed(&chain), &named);
                    }
                    Some(HandshakeResult::InternalError) if kind == Kind::Peer => {
                        found.unusable.insert(member.id, url.clone());
                    }
                    None if kind == Kind::Peer && is_https(url) && member.endpoint.is_some() => {
                        found.unreached.insert(url.clone());
                    }
                    Some(HandshakeResult::InternalError) | None => {}
                }
            }
        }
        found.add(Kind::Client, None, &path(self.settings.cert_file.as_ref()), &tls.own, &named);
        found.at_next_start = topology.map(at_next_start).unwrap_or_default();
        found
    }

    /// Like [`certificates`](Self::certificates), but with new handshakes and the longest timeout. A decision
    /// to restart a member uses this.
    pub(crate) async fn fresh_certificates(
        &self,
        live: &Observation,
        topology: &Topology,
    ) -> Certificates {
        let peers = live.members.iter().flat_map(|member| &member.peer_urls);
        peers.for_each(|url| self.connector.tls.handshakes.remove(url));
        self.certificates(live, Some(topology), Duration::MAX).await
    }

    /// Starts a handshake in order to record the server's certificate. `None`: there was no handshake.
    async fn fetch(&self, url: &Url, wait: Duration) -> Option<()> {
        let tls = &self.connector.tls;
        let name = ServerName::try_from(url.host().to_owned()).ok()?;
        let stream = self.connector.network.open(url, wait).await.ok()?;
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

/// Why etcd could not load a certificate with this key. It supports more types of keys than etcdplan does.
pub(crate) fn fault_of_key_pair(certificate: &Path, key: &Path) -> Option<Finding> {
    PemFiles::default().identity(certificate, key).err().filter(|why| why.code != UNSUPPORTED_KEY)
}

/// The URLs at which a member may have shown a certificate.
fn ports(member: &LiveMember) -> impl Iterator<Item = (Kind, &Url)> {
    let advertised = member.client_urls.iter().filter(|_| member.endpoint.is_none());
    let clients = member.endpoint.iter().chain(advertised).map(|url| (Kind::Server, url));
    clients.chain(member.peer_urls.iter().map(|url| (Kind::Peer, url)))
}

/// With the driver `process`, the files that `host.env` names are on this machine.
fn at_next_start(topology: &Topology) -> BTreeMap<Name, NextStart> {
    let local = topology.members.iter().filter(|_| topology.driver.capabilities().runs_locally);
    let found = local.filter_map(|entry| {
        let values = variables(entry);
        let file = |key: &str| values.get(key).map(Path::new).filter(|path| path.is_absolute());
        let (certificate, key) = (file("ETCD_PEER_CERT_FILE")?, file("ETCD_PEER_KEY_FILE")?);
        let next = match PemFiles::default().identity(certificate, key) {
            Ok(found) => {
                let source = certificate.display().to_string();
                NextStart::Certificate(Validity::new(parsed(&found.cert).first()?, &source))
            }
            // etcd supports more key types than etcdplan does.
            Err(why) if why.code == UNSUPPORTED_KEY => return None,
            Err(why) => NextStart::Unusable(why.message),
        };
        Some((entry.name.clone(), next))
    });
    found.collect()
}

fn path(file: Option<&PathBuf>) -> String {
    file.map(|file| file.display().to_string()).unwrap_or_default()
}
