//! Which starts are said to lower TLS.

use super::fixture::Bed;
use crate::base::finding::Code;
use crate::base::url::{Scheme, Urls};
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::peer_certificates::PeerCertificateDefect;
use crate::evidence::recording::Recording;
use crate::plan::less_tls;
use crate::plan::make::make;
use crate::plan::request::PlanRequest;
use crate::topology::{DataPolicy, DriverKind};

const CA: &str = "ETCD_TRUSTED_CA_FILE";

fn with_scheme(urls: &Urls, scheme: Scheme) -> Urls {
    urls.iter().map(|url| url.with_scheme(scheme)).collect()
}

/// All members demand a certificate from their clients.
fn secured(mut bed: Bed) -> Bed {
    for number in 1..=3 {
        bed.store(number, CA, "/etc/ca.crt");
        let settings = bed.host(number).settings();
        bed.host(number).process.as_mut().unwrap().settings = settings;
    }
    bed
}

/// The warnings with the facts of the hosts, and without them.
fn warnings(bed: &Bed) -> [Vec<String>; 2] {
    [bed.review().findings, less_tls::in_file(&bed.plan(), &GivenSettings::default(), None)].map(
        |all| {
            let about_tls = all.iter().filter(|finding| finding.is(Code::WeakensTls));
            about_tls.map(|finding| finding.message.as_str().to_owned()).collect()
        },
    )
}

#[test]
fn a_start_that_keeps_tls_has_no_warning() {
    for bed in [Bed::restart(), Bed::replacement(), Bed::replacement_in_place()] {
        assert_eq!(warnings(&secured(bed)), [[""; 0]; 2]);
    }
}

#[test]
fn a_member_that_joins_without_tls_is_named() {
    let mut bed = secured(Bed::replacement());
    let entry = &mut bed.topology.members[2];
    entry.client_urls = with_scheme(&entry.client_urls, Scheme::Http);
    entry.host.listen_client_urls = entry.client_urls.clone();
    let expected = ["m4 will accept clients without TLS, which the other members refuse"];
    assert_eq!(warnings(&bed), [expected; 2]);
}

#[test]
fn a_member_that_loses_its_ca_file_is_named() {
    let mut bed = secured(Bed::restart());
    bed.ask_for(CA, "");
    for found in warnings(&bed) {
        let expected = "will accept clients without a certificate, which it refuses now";
        assert!(matches!(&found[..], [only] if only.ends_with(expected)), "{found:?}");
    }
}

/// That driver starts a member with the settings of its entry alone.
#[test]
fn a_local_member_is_compared_with_the_entries_of_its_peers() {
    for mut bed in [Bed::restart(), Bed::replacement_in_place()] {
        bed.topology.driver.kind = DriverKind::Process;
        bed.ask_for(CA, "/etc/ca.crt");
        assert_eq!(warnings(&bed)[1], [""; 0]);
        bed.topology.members[2].host.env.clear();
        let expected =
            "m3 will accept clients without a certificate, which the other members refuse";
        assert_eq!(warnings(&bed)[1], [expected]);
    }
}

/// etcd demands a certificate as long as it has a CA file.
#[test]
fn a_ca_file_alone_keeps_the_check() {
    let mut bed = secured(Bed::restart());
    bed.ask_for("ETCD_CLIENT_CERT_AUTH", "false");
    assert_eq!(warnings(&bed)[0], [""; 0]);
}

#[test]
fn new_peer_urls_need_certificates_that_still_have_the_old_ones() {
    let mut bed = Bed::new("m1 m2 m3");
    for entry in &mut bed.topology.members {
        let moved =
            entry.peer_urls.iter().map(|url| url.on_host(&url.host().replace("10.0.", "10.1.")));
        (entry.peer_urls, entry.data) = (moved.collect(), DataPolicy::InPlace);
    }
    bed.topology.cluster.id = Some(bed.live.cluster_id);
    let mut seen = Recording::from(bed.live.clone());
    seen.live.observed_at = "2026-01-01T00:00:00Z".to_owned();
    assert!(make(&bed.topology, &seen, &PlanRequest::default()).applyable);
    seen.evidence.certificates.lacking =
        bed.live.members.iter().map(|it| (it.id, [PeerCertificateDefect::Name].into())).collect();
    let refused = make(&bed.topology, &seen, &PlanRequest::default());
    let refusal = refused.findings.iter().find(|finding| finding.code == "E0360").unwrap();
    assert!(refusal.to_string().contains("it lacks `10.0.0."), "{refusal}");
}
