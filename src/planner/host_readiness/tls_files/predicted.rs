//! The facts of the hosts as they will be once the TLS files are written.

use crate::model::evidence::hosts::{
    Certificate, CertificateParty, CheckedKeyPair, FileState, HostFacts, MemberSites,
    SiteProbeResult, TlsContent, TlsWrite,
};
use crate::planner::host_readiness::tls_files::members::ClusterTls;

pub(super) fn after(
    hosts: &MemberSites,
    writes: &[TlsWrite],
    cluster: &ClusterTls<'_>,
) -> MemberSites {
    let mut hosts = hosts.clone();
    for site in &mut hosts.0 {
        let SiteProbeResult::Facts(facts) = &mut site.probe else { continue };
        for write in writes.iter().filter(|write| write.host == site.host) {
            apply(write, facts, cluster);
            if let Some(relocation) = &mut facts.relocation {
                apply(write, &mut relocation.destination, cluster);
            }
        }
    }
    hosts
}

fn apply(write: &TlsWrite, facts: &mut HostFacts, cluster: &ClusterTls<'_>) {
    let readiness = &mut facts.readiness;
    let certificate = match &write.content {
        TlsContent::Authorities(new) => {
            if let Some(FileState::Certificate(old)) = readiness.files.get(&write.path) {
                readiness.loaded_cas.entry(write.path.clone()).or_insert_with(|| old.clone());
            }
            Certificate::from_pem(&new.pem)
        }
        TlsContent::Certificate(new) => {
            let issuer = &cluster.authorities.of(write.signing_side()).issuer;
            let (now, lifetime) =
                (cluster.now().unwrap_or_default(), cluster.tls.lifetime.0.as_secs());
            Some(Certificate {
                begins: 0,
                expires: now.saturating_add_unsigned(lifetime),
                names: new.names.iter().cloned().collect(),
                is_for_clients: new.is_for_clients,
                lacks_server_auth: !new.is_for_servers,
                subject: CertificateParty { name: new.subject.name(), key_id: None },
                // A renewed CA may have another key id, and only a signature could show that it is the same.
                issuer: CertificateParty { name: issuer.subject.name.clone(), key_id: None },
                der: String::new(),
                following: new.chain(issuer),
            })
        }
    };

    if let Some(new) = write.certificate() {
        let (certificate, key) = (write.path.clone(), new.key_path.clone());
        readiness.key_pairs.retain(|pair| pair.certificate != certificate);
        readiness.key_pairs.push(CheckedKeyPair { certificate, key, matches: true });
    }
    readiness.files.extend(write.new_key_path().map(|key| (key.to_owned(), FileState::Readable)));
    readiness.files.extend(certificate.map(|it| (write.path.clone(), FileState::Certificate(it))));
}
