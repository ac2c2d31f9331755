//! What a host must have before etcd starts there: its version, room, a way to its peers, and a fitting certificate.

use super::fixture::Bed;
use crate::base::url::Urls;
use crate::model::cluster::member::Health;
use crate::model::evidence::hosts::PeerReachability;

#[test]
fn what_would_keep_a_new_member_from_joining_is_refused() {
    type Defect = fn(&mut Bed);
    let defects: [(Defect, &str); 6] = [
        (
            |bed| bed.host(4).readiness.version = "3.5.16".parse().ok(),
            "etcd 3.5.16 is installed, but 3.5.30 is needed",
        ),
        (|bed| bed.host(4).readiness.free_kib = Some(100_000), "MiB are free"),
        (
            |bed| {
                bed.reach(4, "10.0.0.1:2380", PeerReachability::Failed("timed out".into()));
                bed.reach(2, "10.0.0.1:2380", PeerReachability::Connected);
            },
            "members cannot reach each other at `10.0.0.1:2380`: timed out",
        ),
        (|bed| bed.certificate(4).expires = 50, "`/pki/node4.pem` has expired"),
        (
            |bed| bed.certificate(4).names = vec!["10.0.0.3".to_owned()],
            "`/pki/node4.pem` is not for `10.0.0.4`",
        ),
        (
            |bed| bed.certificate(4).is_for_clients = false,
            "its peers would reject the certificate `/pki/node4.pem`",
        ),
    ];

    assert!(!Bed::replacement().codes().contains("E0512"));
    for (defect, words) in defects {
        let mut bed = Bed::replacement();
        defect(&mut bed);
        bed.assert_finds(words);
        assert!(bed.codes().contains("E0512"), "{}", bed.findings());
    }
}

#[test]
fn one_peer_that_refuses_connections_keeps_no_member_down() {
    let mut bed = Bed::restart();
    bed.reach(3, "10.0.0.1:2380", PeerReachability::Refused);
    bed.assert_finds("members cannot reach each other at `10.0.0.1:2380`: refused");

    bed.live.members[2].health = Health::Dead;
    bed.reach(3, "10.0.0.2:2380", PeerReachability::Connected);
    assert!(!bed.codes().contains("E0512"), "{}", bed.findings());

    bed.reach(3, "10.0.0.2:2380", PeerReachability::Refused);
    bed.assert_finds("check the firewalls");
}

/// Its peers would reject a member whose certificate is for another address, also after a plain restart.
#[test]
fn a_renumbered_member_needs_another_certificate() {
    let mut bed = Bed::restart();
    bed.certificate(3).names = vec!["10.0.0.13".to_owned()];
    bed.assert_finds("is not for `10.0.0.3`");

    let mut bed = Bed::restart();
    bed.topology.members[2].peer_urls = Urls::observed(&["https://10.0.0.3:2390"]);
    bed.assert_lacks("is not for");
}

#[test]
fn what_could_not_be_checked_is_told() {
    let mut bed = Bed::replacement();
    let readiness = &mut bed.host(4).readiness;
    (readiness.version, readiness.files) = Default::default();
    bed.assert_finds("W0514: not everything was checked on `10.0.0.4`");
    bed.assert_finds("the version of etcd: its unit does not run `etcd` directly");
    bed.assert_finds("the file `/pki/node4.pem`: it was not read");
}
