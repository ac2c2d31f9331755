//! What is said to those whose hosts kubeadm or kubespray manages.

use super::fixture::Bed;
use crate::model::etcd_config::BindMount;
use crate::model::evidence::hosts::{ApiServer, Certificate, FileState};

const PKI: &str = "/etc/kubernetes/pki";

fn kubeadm(bed: Bed) -> Bed {
    let mut bed = bed.with_pods();
    bed.store(3, "ETCD_CERT_FILE", &format!("{PKI}/etcd/server.crt"));
    bed.store(3, "ETCD_TRUSTED_CA_FILE", &format!("{PKI}/etcd/ca.crt"));
    bed.pod(3).mounts.push(BindMount { host: PKI.into(), container: PKI.into() });
    let client_certificate = Some(format!("{PKI}/apiserver-etcd-client.crt"));
    bed.host(3).api_server = Some(ApiServer { client_certificate, ..ApiServer::default() });
    bed
}

fn kubespray(mut bed: Bed) -> Bed {
    bed.store(3, "ETCD_CERT_FILE", "/etc/ssl/etcd/ssl/member-node3.pem");
    bed
}

#[test]
fn each_installer_is_told_what_the_plan_changes() {
    let upgrade = || {
        let mut bed = Bed::new("m1 m2 m3");
        bed.topology.cluster.version = "3.5.31".parse().ok();
        bed.ask_for("ETCD_SNAPSHOT_COUNT", "5");
        bed.ask_for("ETCD_LOG_OUTPUTS", "/${name}");
        bed
    };
    kubespray(Bed::replacement())
        .assert_finds("`etcd_member_name`: `10.0.0.1`, `10.0.0.2`, `10.0.0.4`");
    let mut pods = kubeadm(upgrade());
    pods.pod(3).mounts.last_mut().unwrap().host = "/etc/kubernetes/ssl".into();
    pods.assert_finds("`etcd_version: 3.5.31`");
    pods.assert_finds("inventory: `etcd_snapshot_count: \"5\"`");
    kubeadm(upgrade()).assert_finds("`etcd.local.imageTag` to `3.5.31-0`");
    kubeadm(upgrade()).assert_finds("`{name: snapshot-count, value: \"5\"}`");
    kubeadm(upgrade()).assert_finds("`log-outputs` differs between the hosts");
    kubeadm(Bed::replacement()).assert_finds("10.0.0.2:2379,https://10.0.0.4:2379\"}`");
    let same_hosts =
        [Bed::restart, Bed::replacement_in_place].map(|bed| [kubeadm(bed()), kubespray(bed())]);
    for bed in same_hosts.into_iter().flatten().chain([upgrade(), upgrade().with_pods()]) {
        bed.assert_lacks("may undo");
    }
}

#[test]
fn kubeadm_renews_all_that_is_due_at_once() {
    let mut bed = kubeadm(Bed::restart());
    let signed = |issuer: &str, expires| {
        let mut own = Certificate { expires, is_for_clients: true, ..Certificate::default() };
        own.issuer.name = issuer.into();
        FileState::Certificate(own)
    };
    let (client, never) = ("apiserver-etcd-client", 1 << 32);
    for (file, state, words) in [
        ("etcd/ca", signed("", never), ""),
        (client, signed("", never), ""),
        (client, signed("", 200), "expires soon"),
        (client, signed("CN=other", never), "is not signed by a CA in"),
        (client, FileState::Missing, "init phase certs apiserver-etcd-client`"),
        (client, signed("", 50), "`sudo kubeadm certs renew apiserver-etcd-client`"),
        ("etcd/server", signed("", 50), "`sudo kubeadm certs renew all`"),
        ("etcd/peer", signed("", 50), "the scheduler there"),
        (client, signed("", never), ""),
    ] {
        bed.host(3).readiness.files.insert(format!("{PKI}/{file}.crt"), state);
        let mut found: Vec<_> = bed.hosts.api_certificates().collect();
        bed.hosts.adapt_help(&mut found);
        let told: String = found.iter().map(ToString::to_string).collect();
        assert!(told.contains(words) && told.is_empty() == words.is_empty(), "{words}: {told}");
        assert_eq!(bed.findings().contains("etcd accepts"), told.contains("etcd accepts"));
    }
    bed.assert_finds(
        "`for name in etcd-peer etcd-server; do sudo kubeadm certs renew $name; done`",
    );
}
