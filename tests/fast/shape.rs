//! The JSON format of plans.

use etcdplan::internal::Action;

use crate::plans::planned;
use crate::{action, plan};

#[test]
fn a_step_is_flat_json() {
    let plan = plan("voters=(m1*)", &["addLearner m2"]).unwrap();
    let step = serde_json::to_value(&plan.steps[0]).unwrap();
    let standing = serde_json::json!({ "voters": 1, "healthy": 1, "quorum": 1, "canLose": 0 });
    let expected = serde_json::json!({
        "id": 1, "member": "m2", "kind": "addLearner", "peerURLs": ["http://10.0.0.2:2380"],
        "reason": "", "by": "api", "before": standing, "lowest": standing, "after": standing,
    });
    assert_eq!(step, expected);
    assert_eq!(serde_json::from_value::<Action>(step).unwrap(), action("addLearner m2"));
}

#[test]
fn an_unknown_kind_is_refused() {
    let step = r#"{ "member": "m2", "kind": "explode" }"#;
    let error = serde_json::from_str::<Action>(step).unwrap_err().to_string();
    assert!(error.starts_with("unknown variant `explode`"), "{error}");
}

/// Other programs read these fields.
#[test]
fn a_plan_names_its_cluster() {
    let plan = planned("voters=(m1*)", "m1");
    let document = serde_json::to_value(&plan).unwrap();
    assert_eq!(document["cluster"]["name"], plan.topology.cluster.name);
    assert_eq!(document["cluster"]["id"], plan.base.cluster_id.to_string());
}
