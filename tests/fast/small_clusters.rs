//! `policy.allowOutage` waives one refusal, for restarts in a cluster that stays below three voters.

use etcdplan::internal::{Plan, report_of_plan};
use serde_json::json;

use crate::plans::{Inputs, inputs};

fn with_policy(live: &str, wanted: &str) -> Inputs {
    let mut all = inputs(live, wanted);
    all.topology.policy.allow_outage = true;
    all
}

#[test]
fn a_restart_is_allowed_and_shown() {
    for (live, wanted) in
        [("voters=(m1*)", "m1 --restart m1"), ("voters=(m1* m2)", "m1 m2 --restart m1 m2")]
    {
        assert_eq!(inputs(live, wanted).document().findings[0].code, "E0311");
        let plan = with_policy(live, wanted).document();
        assert!(plan.applyable && !plan.limits.allow_outage, "{:?}", plan.findings);
        assert!(plan.findings.iter().any(|finding| finding.code == "W0302"));
        assert!(report_of_plan(&plan).headline.as_str().ends_with("Stops all writes for a while."));
        assert_eq!(json!(plan)["requires"]["restartOutage"], true);
        assert_eq!(Plan::from_json(&serde_json::to_string(&plan).unwrap()), Ok(plan));
    }
}

#[test]
fn any_other_plan_keeps_its_steps_its_id_and_its_refusals() {
    for (live, wanted) in [
        ("voters=(m1*)", "m1"),
        ("voters=(m1*)", "m2"),
        ("voters=(m1*)", "m1@11/copy"),
        ("voters=(m1*)", "m1 --defragment all --in-use 10"),
        ("voters=(m1*)", "m1 m2 m3 --restart m1"),
        ("voters=(m1*)", "m1 --restart m1 --allow-outage"),
        ("voters=(m1* m2 m3)", "m1 --restart m1"),
        ("voters=(m1* m2 m3)", "m1 m2 m3 --restart m2"),
        ("voters=(m1* m2 m3!)", "m1 m2 --restart m2"),
    ] {
        assert_eq!(
            with_policy(live, wanted).document(),
            inputs(live, wanted).document(),
            "{live} -> {wanted}"
        );
    }
}

#[test]
fn a_larger_cluster_does_not_get_it_by_an_interruption() {
    let mut rest = with_policy("voters=(m1* m2)", "m1 --restart m1");
    assert!(rest.document().applyable);
    let base = inputs("voters=(m1* m2 m3)", "m1").recording.live;
    let intent = json!({ "base": base, "topologyDigest": "", "steps": [], "restarted": { "done": {}, "asked": {} } });
    rest.recording.evidence.intent = serde_json::from_value(intent).unwrap();
    assert_eq!(rest.document().findings[0].code, "E0311");
}
