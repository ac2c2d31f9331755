//! Which keys are deleted on a host that a member leaves.

use super::fixture::Bed;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::FileState;
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::model::topology::DataPolicy;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::planner::host_readiness::departed_keys::deletions;

const GENERATED: &str = "/pki/server.key";

/// Each member has a key from etcdplan for its clients, and one from an installer for its peers.
fn with_keys(mut bed: Bed) -> Bed {
    for number in 1..=3 {
        bed.store(number, "ETCD_KEY_FILE", GENERATED);
        bed.store(number, "ETCD_PEER_KEY_FILE", "/pki/installer.key");
        let readiness = &mut bed.host(number).readiness;
        readiness.files.insert(GENERATED.to_owned(), FileState::Readable);
        readiness.generated_keys.insert(GENERATED.to_owned());
    }
    bed
}

fn plan(bed: &Bed) -> Plan {
    let mut plan = bed.plan();
    plan.topology.tls = serde_yaml::from_str("{ ca: ca.crt, caKey: ca.key }").unwrap();
    plan
}

fn deleted(bed: &Bed, pending: &[KeyDeletion]) -> Vec<String> {
    let all = deletions(&plan(bed), &bed.hosts, pending);
    all.iter().flat_map(|it| it.paths.iter().map(|path| format!("{}:{path}", it.host))).collect()
}

const OF_M3: [&str; 1] = ["10.0.0.3:/pki/server.key"];
const NONE: [&str; 0] = [];

#[test]
fn a_member_that_leaves_loses_only_the_generated_keys() {
    let mut bed = with_keys(Bed::replacement());
    assert_eq!(deleted(&bed, &[]), OF_M3);

    let entry = &mut bed.topology.members[2];
    (entry.name, entry.data) = ("m3".into(), DataPolicy::Copy);
    bed.hosts.0[3].entry = Some("m3".into());
    assert!(bed.plan().has_step(Op::moves_data));
    assert_eq!(deleted(&bed, &[]), OF_M3);

    assert_eq!(deleted(&with_keys(Bed::restart()), &[]), NONE);
}

#[test]
fn only_a_change_deletes_keys() {
    let bed = with_keys(Bed::replacement());
    for purpose in [PlanPurpose::Destroy, PlanPurpose::Recovery, PlanPurpose::RollBack] {
        let mut plan = plan(&bed);
        plan.purpose = purpose;
        assert_eq!(deletions(&plan, &bed.hosts, &[]), []);
    }
}

#[test]
fn a_replacement_in_place_keeps_the_keys_that_it_uses() {
    let mut bed = with_keys(Bed::replacement_in_place());
    assert_eq!(deleted(&bed, &[]), NONE);

    let env = &mut bed.topology.members[2].host.env;
    env.insert("ETCD_KEY_FILE".to_owned(), "/pki/new.key".to_owned());
    assert_eq!(deleted(&bed, &[]), OF_M3);
}

#[test]
fn a_key_stays_while_another_entry_on_the_machine_uses_it() {
    let mut bed = with_keys(Bed::replacement());
    bed.host(2).machine = bed.host(3).machine.clone();
    assert_eq!(deleted(&bed, &[]), NONE);

    bed.host(2).readiness.files.remove(GENERATED);
    assert_eq!(deleted(&bed, &[]), OF_M3);
}

#[test]
fn the_keys_of_another_members_installation_stay() {
    let mut bed = with_keys(Bed::replacement());
    bed.host(3).data.owner = bed.host(2).data.owner;
    assert_eq!(deleted(&bed, &[]), NONE);

    bed.host(3).data.owner = None;
    assert_eq!(deleted(&bed, &[]), OF_M3);
    bed.store(3, "ETCD_NAME", "events");
    assert_eq!(deleted(&bed, &[]), NONE);
}

#[test]
fn a_later_plan_deletes_the_keys_unless_their_member_stays() {
    let bed = with_keys(Bed::replacement());
    let pending = deletions(&plan(&bed), &bed.hosts, &[]);
    assert_eq!(deleted(&bed, &pending), OF_M3);
    assert_eq!(deleted(&with_keys(Bed::new("m1 m2 m3")), &pending), NONE);

    let mut removed = Bed::of("m1 m2 m4", "voters=(m1* m2 m4)");
    removed.hosts.0.remove(2);
    assert_eq!(deleted(&removed, &pending), OF_M3);
}
