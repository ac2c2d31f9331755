//! The steps from http to https, and those to a new CA, are refused if they are taken in the wrong order.

use super::fixture::Bed;
use crate::model::evidence::hosts::Certificate;

const CA: &str = "ETCD_PEER_TRUSTED_CA_FILE";

/// All CAs in these tests have the same name: only their keys differ.
fn signed_by(key: &str, expires: i64) -> Certificate {
    let mut certificate = Certificate { expires, is_for_clients: true, ..Certificate::default() };
    (certificate.issuer.name, certificate.issuer.key_id) = ("CN=ca".into(), Some(key.into()));
    certificate
}

fn ca(key: &str, expires: i64) -> Certificate {
    let certificate = signed_by(key, expires);
    Certificate { subject: certificate.issuer.clone(), ..certificate }
}

/// m3 restarts. All members have certificates of the CA `old`, and trust the file `trusted`.
fn bed(trusted: &str) -> Bed {
    let mut bed = Bed::restart();
    for at in 1..=3 {
        bed.store(at, CA, trusted);
        let own = |key| Certificate { names: vec![format!("10.0.0.{at}")], ..signed_by(key, 200) };
        let files = [
            (format!("/pki/node{at}.pem"), own("old")),
            ("/new.pem".into(), own("new")),
            ("/old-ca".into(), ca("old", 200)),
            ("/expired-ca".into(), ca("old", 99)),
            ("/both".into(), Certificate { following: vec![ca("new", 200)], ..ca("old", 200) }),
        ];
        for (path, certificate) in files {
            bed.put_certificate(at, &path, certificate);
        }
    }
    bed
}

#[test]
fn members_trust_a_ca_before_it_is_used() {
    for (trusted, is_refused) in [("/old-ca", true), ("/both", false)] {
        let mut bed = bed(trusted);
        bed.ask_for("ETCD_PEER_CERT_FILE", "/new.pem");
        bed.ask_for(CA, "/both");
        let namesake = "`/old-ca` of m1 has a different CA from the `CN=ca` that signed";
        assert_eq!(bed.findings().contains(namesake), is_refused);
        assert_eq!(bed.findings().contains("E0522"), is_refused, "{}", bed.findings());
    }
}

#[test]
fn what_another_member_lacks_forbids_a_restart() {
    let findings = bed("/expired-ca").findings();
    assert!(findings.contains("`CN=ca` in `/expired-ca` of m1 has expired"), "{findings}");
    assert!(findings.contains("restart all members at once"), "{findings}");

    let mut chained = bed("/old-ca");
    let between = Certificate { subject: ca("between", 0).subject, ..signed_by("old", 99) };
    let chain = Certificate { following: vec![between], ..signed_by("between", 200) };
    chained.put_certificate(1, "/pki/node1.pem", chain);
    chained.assert_finds("`CN=ca` in `/pki/node1.pem` of m1 has expired");

    let mut expired = bed("/old-ca");
    expired.put_certificate(1, "/pki/node1.pem", signed_by("old", 99));
    expired.assert_finds("`/pki/node1.pem` of m1 has expired");

    let mut bare = bed("/old-ca");
    bare.store(2, "ETCD_PEER_CERT_FILE", "");
    bare.assert_finds("m2 runs without `ETCD_PEER_CERT_FILE`");
}

#[test]
fn a_plan_must_allow_the_names_of_the_peers() {
    const HOSTNAME: &str = "ETCD_PEER_CERT_ALLOWED_HOSTNAME";
    for (key, allowed, is_refused) in [
        (HOSTNAME, "10.0.0.1,10.0.0.2", false),
        (HOSTNAME, "10.0.0.1", true),
        ("ETCD_PEER_CERT_ALLOWED_CN", "other", true),
    ] {
        let mut bed = bed("/old-ca");
        bed.ask_for(key, allowed);
        assert_eq!(bed.findings().contains("lacks that name"), is_refused, "{}", bed.findings());
    }

    // The plan does not introduce this one.
    let mut bed = bed("/old-ca");
    bed.store(1, HOSTNAME, "10.0.0.2");
    bed.assert_lacks("E0522");
}

#[test]
fn one_port_serves_both_schemes_until_the_file_drops_one() {
    const BOTH: &str = "http://10.0.0.3:2379,https://10.0.0.3:2379";
    const HTTPS: &str = "https://10.0.0.3:2379,https://127.0.0.1:2379";
    for (present, wanted) in
        [("http://10.0.0.3:2379", BOTH), (&format!("{BOTH},https://127.0.0.1:2379"), HTTPS)]
    {
        let mut bed = Bed::restart();
        bed.store(3, "ETCD_LISTEN_CLIENT_URLS", present);
        let mut wanted: Vec<_> = wanted.split(',').collect();
        bed.topology.members[2].host.listen_client_urls = crate::base::url::Urls::observed(&wanted);
        let written = bed.written().concat();
        let mut written: Vec<_> = written.split(['=', ',']).skip(1).collect();
        written.sort_unstable();
        wanted.sort_unstable();
        assert_eq!(written, wanted);
    }
}
