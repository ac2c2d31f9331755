//! What a `changeID` depends on, and what it does not.

use std::collections::BTreeSet;

use etcdplan::internal::{ChangeRequest, PlanTask};
use serde_json::json;

use crate::plans::{Inputs, inputs};

const THREE: &str = "voters=(m1* m2 m3)";

fn id(inputs: &Inputs) -> String {
    let plan = inputs.document();
    plan.change_id().unwrap_or_else(|| panic!("{:?}", plan.findings)).to_owned()
}

#[test]
fn the_leader_the_time_and_writes_do_not_count() {
    for wanted in [
        "m1 m2 m3",
        "m1 m2 m4 --backup --wipe-removed",
        "m1 m4 m5",
        "m4 m5 m6",
        "m1",
        "m1 m2 m3 m4 m5",
        "m1 m2@12/copy m3",
        "m1 m2 m3 --replace m1",
        "m1 m2 m3 --restart m1 m2 m3",
        "m1 m2 m3 --defragment all --in-use 10 10 10",
    ] {
        let first = id(&inputs(THREE, wanted));
        for live in ["voters=(m1 m2* m3)", "voters=(m1 m2 m3*)"] {
            let mut later = inputs(live, wanted);
            later.recording.live.observed_at = "2031-01-01T00:00:00Z".into();
            later.recording.live.raft_index = Some(987_654);
            later.topology.source.file = "/another/checkout/file.yaml".into();
            assert_eq!(id(&later), first, "{live} -> {wanted}");
        }
    }
}

#[test]
fn a_new_cluster_has_the_same_id_at_any_time() {
    let [one, other] = ["2030-01-01T00:00:00Z", "2031-01-01T00:00:00Z"].map(|time| {
        let mut new = inputs(THREE, "m1 m2 m3");
        new.request.task = PlanTask::Change(ChangeRequest { bootstrap: true, ..<_>::default() });
        new.recording.live = etcdplan::internal::Observation::default();
        new.recording.live.observed_at = time.into();
        new
    });
    assert_ne!(one.document().base.cluster_id, other.document().base.cluster_id);
    assert_eq!(id(&one), id(&other));
}

#[test]
fn all_that_a_reviewer_approves_counts() {
    let edits: [fn(&mut Inputs); 10] = [
        |_| {},
        |all| all.recording.live.cluster_id = etcdplan::internal::ClusterId::new(0xbad),
        |all| all.recording.live.members[2].id.0 = 9,
        |all| *all = inputs("voters=(m1* m2 m3) learners=(m5)", "m1 m2 m4"),
        |all| *all = inputs("voters=(m1* m2 m3!)", "m1 m2 m4"),
        |all| *all = inputs(THREE, "m1 m2 m4 --restart m2"),
        |all| all.request.allow_outage = true,
        |all| all.topology.hooks = serde_json::from_value(json!({ "install": ["x"] })).unwrap(),
        |all| all.topology.policy.wipe_removed = true,
        |all| all.topology.connect.ca_file = Some("ca.crt".into()),
    ];
    let ids = edits.map(|edit| {
        let mut all = inputs(THREE, "m1 m2 m4");
        edit(&mut all);
        id(&all)
    });
    assert_eq!(ids.iter().collect::<BTreeSet<_>>().len(), ids.len(), "{ids:#?}");
}

#[test]
fn the_same_steps_with_fewer_voters_to_spare_are_another_change() {
    let id = |live| id(&inputs(live, "m1 m2 m3 m4 m5 --restart m2"));
    assert_ne!(id("voters=(m1* m2 m3 m4 m5)"), id("voters=(m1* m2 m3 m4 m5!)"));
}

#[test]
fn a_refused_plan_has_no_id() {
    assert_eq!(inputs("voters=(m1* m2 m3!)", "m1 m2 m3 --restart m2").document().change_id(), None);
}
