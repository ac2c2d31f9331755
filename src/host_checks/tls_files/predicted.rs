//! The facts of the hosts as they will be once the TLS files are written.

use crate::evidence::hosts::{
    Certificate, CertificateParty, FileState, HostFacts, MemberSites, SiteProbeResult, TlsContent,
    TlsWrite,
};
use crate::host_checks::tls_files::ClusterTls;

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
        TlsContent::Authorities(new) => Certificate::from_pem(&new.pem),
        TlsContent::Certificate(new) => {
            let issuer = &cluster.authorities.of(write.signing_side()).issuer;
            let (now, lifetime) =
                (readiness.time.unwrap_or_default(), cluster.tls.lifetime.0.as_secs());
            Some(Certificate {
                begins: 0,
                expires: now.saturating_add_unsigned(lifetime),
                names: new.names.iter().cloned().collect(),
                is_for_clients: new.is_for_clients,
                lacks_server_auth: !new.is_for_servers,
                subject: CertificateParty { name: new.subject.name(), key_id: None },
                issuer: issuer.subject.clone(),
                der: String::new(),
                following: issuer.intermediates().cloned().collect(),
            })
        }
    };

    readiness
        .key_pairs
        .iter_mut()
        .filter(|pair| pair.certificate == write.path)
        .for_each(|pair| pair.matches = true);
    readiness.files.extend(write.new_key_path().map(|key| (key.to_owned(), FileState::Readable)));
    readiness.files.extend(certificate.map(|it| (write.path.clone(), FileState::Certificate(it))));
}
