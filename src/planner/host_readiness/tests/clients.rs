//! The applications in `clients`, and the addresses that are connected to a member that leaves.

use super::fixture::{Bed, codes};
use super::tls_section::{CA, DAY, NOW, assert_says, root, shown};
use crate::base::amount::date;
use crate::base::json;
use crate::model::access::clients::ListedClient;
use crate::model::access::fixture::{Issued, dated, leaf, parsed};
use crate::model::evidence::certificates::Certificates;
use crate::model::evidence::hosts::ConnectedClient;
use crate::model::topology::clients::{Client, ClientFiles, ClientTrust};
use crate::plan::Plan;

impl Bed {
    fn list_client(&mut self, ca: &Issued, expires: i64) {
        let pem = Issued::new(dated(leaf("ada", &[]), NOW - 9 * DAY, expires), Some(ca)).pem;
        let files = ClientFiles { certificate: Some(pem), trust: None };
        self.topology.clients =
            vec![Client { name: "app".into(), cert: "pki/app.crt".into(), files }];
    }

    fn let_client_trust(&mut self, cas: &[&Issued]) {
        let pem = cas.iter().map(|ca| ca.pem.as_str()).collect();
        self.topology.clients[0].files.trust = Some(ClientTrust { path: "pki/ca.crt".into(), pem });
    }

    /// The members trust both CAs, and the file drops the `old` one.
    fn at_last_stage(wanted: &str, old: &Issued, new: &Issued) -> Self {
        let mut bed = Self::with_tls(wanted, &[new]);
        bed.set_tls("", &[&[new], &[old]]);
        bed.apply_trust();
        bed.set_tls("", &[&[new]]);
        bed
    }
}

#[test]
fn the_last_stage_of_a_rotation_waits_for_a_listed_client() {
    let (old, new) = (root("old"), root("new"));
    let mut bed = Bed::at_last_stage("m1 m2 m3", &old, &new);
    bed.list_client(&old, NOW + 99 * DAY);
    bed.assert_refuses(
        "E0357",
        "m1, m2 and m3 would reject pki/app.crt: its CA CN=old is not trusted",
    );
    bed.assert_refuses("E0357", "app --out pki --user ada");

    bed.topology.clients[0].files.certificate = None;
    bed.assert_refuses("E0357", "cannot read a certificate from pki/app.crt");

    // One that is locked out already blocks nothing.
    for (ca, expires) in
        [(&new, NOW + 99 * DAY), (&old, NOW - DAY), (&root("other"), NOW + 99 * DAY)]
    {
        bed.list_client(ca, expires);
        let plan = bed.planned();
        assert!(plan.applyable && plan.steps.len() >= 3, "{}", shown(&plan));
        assert_eq!(
            Plan::from_json(&json::write(&plan)).unwrap().topology.clients,
            bed.topology.clients
        );
    }
}

#[test]
fn the_second_stage_waits_until_a_listed_client_trusts_the_new_ca() {
    let (old, new) = (root("old"), root("new"));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&old]);
    bed.list_client(&old, NOW + 99 * DAY);
    bed.let_client_trust(&[&old]);
    bed.set_tls("", &[&[&old], &[&new]]);
    bed.apply_trust();

    bed.set_tls("", &[&[&new], &[&old]]);
    bed.assert_refuses("E0357", "pki/ca.crt lacks the CA CN=new");
    bed.assert_refuses("E0357", "app --out pki");

    // One that is locked out already blocks nothing.
    for cas in [&[&old, &new][..], &[&root("other")]] {
        bed.let_client_trust(cas);
        let plan = bed.planned();
        assert!(plan.applyable && plan.changes_tls_files(), "{}", shown(&plan));
    }
}

#[test]
fn a_client_keeps_its_login_by_a_common_name() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.store_everywhere("ETCD_CLIENT_CERT_AUTH", "true");
    bed.ask_for("ETCD_CLIENT_CERT_AUTH", "false");
    bed.topology.policy.allow_weaker_tls = true;
    assert!(bed.planned().applyable, "{}", shown(&bed.planned()));

    bed.list_client(&own, NOW + 99 * DAY);
    bed.assert_refuses("E0357", "could not log in to m1, m2 and m3 as ada");
}

#[test]
fn a_demanded_name_locks_a_client_out_too() {
    let own = root("own");
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.list_client(&own, NOW + 99 * DAY);
    let without_clients = Bed::with_tls("m1 m2 m3", &[&own]).planned();
    assert_eq!(bed.planned().change_id(), without_clients.change_id());

    bed.ask_for("ETCD_CLIENT_CERT_ALLOWED_HOSTNAME", "apps.example");
    bed.assert_refuses("E0357", "demands the name apps.example");
}

#[test]
fn no_client_holds_a_repair_back() {
    let (own, apps) = (root("own"), root("apps"));
    let mut bed = Bed::with_tls("m1 m2 m4", &[&own]);
    bed.put(CA, &[&own, &apps]);
    bed.list_client(&apps, NOW + 99 * DAY);
    bed.ask_of_third("ETCD_CLIENT_CERT_ALLOWED_HOSTNAME", "apps.example");
    bed.kill(3);
    let plan = bed.planned();
    assert!(plan.applyable && codes(&plan.findings).contains("W0357"), "{}", shown(&plan));
}

#[test]
fn a_handshake_shows_whether_a_client_can_connect() {
    let (own, twin, other) = (root("own"), root("own"), root("other"));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&own]);
    bed.live.observed_at = date(NOW);
    for (ca, days, asked, expected) in [
        (&own, 99, &["CN=own"][..], ""),
        (&own, 29, &["CN=own"], "W0358"),
        (&own, -1, &["CN=own"], "W0357"),
        (&other, 99, &["CN=own"], "W0357"),
        (&other, 99, &["CN=own", "CN=other"], ""),
        (&twin, 99, &["CN=own"], "W0357"),
        (&twin, 99, &["CN=own", "CN=own"], ""),
    ] {
        bed.list_client(ca, NOW + days * DAY);
        let mut seen = Certificates::default();
        seen.client_cas
            .insert(bed.live.members[1].id, asked.iter().map(ToString::to_string).collect());
        let standing = ListedClient::all(&bed.topology).next().unwrap().standing(&bed.live, &seen);
        assert_eq!(codes(standing.warning.as_slice()), expected, "{days} {asked:?}");
        assert_eq!(standing.can_connect, expected != "W0357");
    }
}

#[test]
fn a_handshake_shows_whether_a_client_trusts_the_members() {
    let (old, new) = (root("old"), root("new"));
    let mut bed = Bed::with_tls("m1 m2 m3", &[&new]);
    bed.live.observed_at = date(NOW);
    bed.list_client(&new, NOW + 99 * DAY);
    let mut seen = Certificates::default();
    let served = Issued::new(leaf("m1", &[]), Some(&new));
    seen.served.insert(bed.live.members[0].id, parsed(&[&served]));
    for (cas, can_connect) in [(&[&old][..], false), (&[&old, &new], true)] {
        bed.let_client_trust(cas);
        let standing = ListedClient::all(&bed.topology).next().unwrap().standing(&bed.live, &seen);
        assert_eq!(standing.can_connect, can_connect);
    }
}

#[test]
fn connected_addresses_are_named_and_in_no_id() {
    let mut bed = Bed::with_tls("m1 m2 m4", &[&root("own")]);
    let unused = bed.planned();
    for host in [2, 3] {
        bed.host(host).readiness.connected =
            vec![ConnectedClient { port: 2379, from: format!("10.9.0.{host}") }];
    }
    let plan = bed.planned();
    assert_says(&plan, "10.0.0.3:2379, in use by 10.9.0.3 ");
    assert_eq!((&plan.plan_id, plan.change_id()), (&unused.plan_id, unused.change_id()));
    assert!(!json::write(&plan).contains("10.9.0.2"));
    assert_says(&Plan::from_json(&json::write(&plan)).unwrap(), "in use by 10.9.0.3");
}
