//! The `cluster.name` that an apply has recorded keeps a copied file from taking the cluster over.

use etcdplan::internal::{Finding, Plan};

use crate::plans::inputs;

const THREE: &str = "voters=(m1* m2 m3)";

/// The plan of a file that calls the cluster `staging`.
fn plan(recorded: Option<&str>, wanted: &str) -> Plan {
    plan_for(THREE, recorded, wanted)
}

fn plan_for(live: &str, recorded: Option<&str>, wanted: &str) -> Plan {
    let mut inputs = inputs(live, wanted);
    inputs.topology.cluster.name = "staging".to_owned();
    inputs.recording.evidence.cluster_name = recorded.map(str::to_owned);
    inputs.document()
}

#[track_caller]
fn assert_refused(plan: &Plan, code: &str) {
    assert!(finding(plan, code).is_some() && plan.steps.is_empty(), "{:?}", plan.findings);
}

fn finding<'p>(plan: &'p Plan, code: &str) -> Option<&'p Finding> {
    plan.findings.iter().find(|finding| finding.code == code)
}

#[test]
fn a_plan_that_keeps_no_member_needs_the_recorded_name() {
    for (live, wanted) in [
        (THREE, "m4 m5 m6"),
        (THREE, "m1@11 m2@12 m3@13"),
        (THREE, "m1@11/copy m2@12/copy m3@13/copy"),
        (THREE, "m1:2390 m2:2390 m3:2390"),
        (THREE, "m1 m2 m3 --replace m1 m2 m3"),
        (THREE, "m4 m5 m6 --defragment all"),
        ("voters=(m1*)", "m4"),
        ("voters=(m1*)", "m1@11/copy --allow-outage"),
    ] {
        let plan = |recorded| plan_for(live, recorded, &format!("{wanted} --cluster-id 1d"));
        assert_refused(&plan(Some("prod")), "E0549");
        assert_refused(&plan(None), "E0585");
        let accepted = plan(Some("staging"));
        assert!(accepted.applyable && finding(&accepted, "W0586").is_none(), "{wanted}");
    }
}

#[test]
fn a_different_name_allows_no_steps() {
    for (live, wanted) in [
        (THREE, "m1 m4 m5"),
        (THREE, "m1 m2 m3 --restart m2"),
        (THREE, "m1 m2 m3 --reboot m2"),
        (THREE, "m1 m2 m3 --defragment all"),
        (THREE, "m1 m2 m3 --destroy --allow-outage --cluster-id 1d"),
        ("voters=(m1* m2 m3!)", "m1 m2 m4"),
    ] {
        assert_refused(&plan_for(live, Some("prod"), wanted), "E0549");
        for recorded in [None, Some("staging")] {
            let accepted = plan_for(live, recorded, wanted);
            assert!(accepted.applyable, "{wanted}: {:?}", accepted.findings);
        }
    }
}

#[test]
fn the_placeholder_name_gives_way_to_a_file_with_most_members() {
    for wanted in ["m1 m2 m3 --restart m2", "m1 m2 m4"] {
        let accepted = plan(Some("my-cluster"), wanted);
        assert!(accepted.applyable && finding(&accepted, "W0545").is_some(), "{wanted}");
    }
    for wanted in ["m1 m4 m5", "m4 m5 m6 --cluster-id 1d"] {
        assert_refused(&plan(Some("my-cluster"), wanted), "E0549");
    }
}

#[test]
fn a_different_name_does_not_keep_the_quorum_down() {
    let restart = "m1 m2 m3 --restart m1 m2 m3 --allow-outage";
    let plan = plan_for("voters=(m1^ m2^ m3^)", Some("prod"), restart);
    assert!(plan.applyable && !plan.steps.is_empty(), "{:?}", plan.findings);
}

#[test]
fn a_rename_is_shown_and_changes_no_id() {
    let [renaming, same] = ["prod", "staging"].map(|name| plan(Some(name), "m1 m2 m3"));
    assert!(renaming.applyable && finding(&renaming, "W0545").is_some());
    assert!(finding(&same, "W0545").is_none());
    assert_eq!(renaming.change_id(), same.change_id());
}

#[test]
fn no_hint_leads_from_a_bootstrap_to_a_takeover() {
    for (recorded, wanted, is_offered) in [
        (None, "m4 m5 m6", false),
        (Some("staging"), "m1@11 m2@12 m3@13", false),
        (Some("prod"), "m1 m4 m5", false),
        (Some("prod"), "m1 m2 m3", false),
        (Some("staging"), "m1 m2 m4", true),
    ] {
        let plan = plan(recorded, &format!("{wanted} --bootstrap"));
        let told = finding(&plan, "E0545").unwrap().to_string();
        assert_eq!(told.contains("leave out `--bootstrap`"), is_offered, "{told}");
    }
}

#[test]
fn an_unhealthy_cluster_without_a_name_is_left_to_a_person() {
    for (recorded, wanted, is_warned) in
        [(None, "m4 m5 m6", true), (None, "m1 m5 m6", false), (Some("staging"), "m4 m5 m6", false)]
    {
        let plan = plan_for("voters=(m1* m2 m3!)", recorded, &format!("{wanted} --cluster-id 1d"));
        assert!(plan.applyable, "{:?}", plan.findings);
        assert_eq!(finding(&plan, "W0586").is_some(), is_warned, "{recorded:?} {wanted}");
    }
}
