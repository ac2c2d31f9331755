//! Plans on the hosts of a Kubernetes control plane.

use super::fixture::{Bed, codes};
use crate::base::url::Urls;
use crate::model::cluster::member::Health;
use crate::model::evidence::hosts::ApiServer;

const LOCAL: &str = "https://127.0.0.1:2379";

fn stacked(bed: Bed, etcd_servers: &[&str]) -> Bed {
    let mut bed = bed.with_pods();
    let server = ApiServer { etcd_servers: Urls::observed(etcd_servers), ..ApiServer::default() };
    for number in 1..=3 {
        bed.host(number).api_server = Some(server.clone());
    }
    bed.host(4).awaits_kubeadm = true;
    bed
}

#[test]
fn an_api_server_is_named_if_it_loses_its_only_member() {
    for bed in [Bed::restart(), Bed::replacement_in_place()] {
        stacked(bed, &[LOCAL])
            .assert_finds("on `10.0.0.3` is unavailable while its member is down");
    }
    stacked(Bed::new("m1"), &[LOCAL]).assert_finds("`10.0.0.2` loses its only member permanently");
    for bed in [Bed::restart(), Bed::new("m1")] {
        assert!(!stacked(bed, &[LOCAL, "https://10.0.0.1:2379"]).findings().contains("API"));
    }
    assert_eq!(stacked(Bed::new("m1 m2 m3"), &[LOCAL]).findings(), "");
}

#[test]
fn only_the_steps_before_a_join_of_kubeadm_are_performed() {
    let mut bed = stacked(Bed::replacement(), &[LOCAL]);
    assert_eq!(bed.codes(), "E0575 W0574");
    bed.assert_lacks("kubectl delete node");

    bed.live.members[2].health = Health::Dead;
    let review = bed.review();
    assert_eq!(codes(&review.findings), "W0574 W0575");
    let join = review.control_plane.left_to_kubeadm["m4"].to_string();
    assert!(join.contains("kubectl delete node m3"), "{join}");
    assert!(join.contains("--node-name m4 --apiserver-advertise-address 10.0.0.4"), "{join}");
}

#[test]
fn a_kubelet_that_exits_is_refused_without_a_control_plane_too() {
    let mut bed = Bed::replacement().with_pods();
    bed.host(4).awaits_kubeadm = true;
    bed.assert_finds("the kubelet exits at every start");
    bed.host(4).awaits_kubeadm = false;
    bed.assert_lacks("kubelet");
}

#[test]
fn a_reinstalled_host_has_no_old_member_and_no_settings_to_warn_of() {
    for bed in [Bed::replacement_in_place(), Bed::new("m1 m2 m3")] {
        let mut bed = stacked(bed, &[LOCAL]);
        bed.ask_for("ETCD_SNAPSHOT_COUNT", "5");
        bed.live.members[2].health = Health::Dead;
        *bed.host(3) = bed.host(4).clone();
        bed.host(3).unknown_starter_hint = Some("no unit is known".into());
        let found = bed.findings();
        assert!(!found.contains("started again") && !found.contains("of m3 differ"), "{found}");
    }
}
