//! The `cluster.name` that an apply has recorded keeps a copied file from taking the cluster over.

use etcdplan::finding::Finding;
use etcdplan::internal::PlanDocument;

use crate::plans::inputs;

const THREE: &str = "voters=(m1* m2 m3)";

/// The plan of a file that calls the cluster `staging`.
fn plan(recorded: Option<&str>, wanted: &str) -> PlanDocument {
    let mut inputs = inputs(THREE, wanted);
    inputs.topology.cluster.name = "staging".to_owned();
    inputs.recording.evidence.cluster_name = recorded.map(str::to_owned);
    inputs.document()
}

fn finding<'p>(plan: &'p PlanDocument, code: &str) -> Option<&'p Finding> {
    plan.findings.iter().find(|finding| finding.code == code)
}

#[test]
fn a_different_name_must_keep_a_member() {
    for wanted in [
        "m4 m5 m6 --cluster-id 1d",
        "m1@11 m2@12 m3@13 --cluster-id 1d",
        "m1@11/copy m2@12/copy m3@13/copy --cluster-id 1d",
        "m1 m2 m3 --replace m1 m2 m3",
        "m4 m5 m6 --cluster-id 1d --defragment all",
        "m1 m2 m3 --destroy --allow-outage --cluster-id 1d",
    ] {
        let refused = plan(Some("prod"), wanted);
        assert!(finding(&refused, "E0549").is_some() && refused.steps.is_empty(), "{wanted}");
        for recorded in [None, Some("staging")] {
            let accepted = plan(recorded, wanted);
            assert!(accepted.applyable, "{wanted}: {:?}", accepted.findings);
        }
    }
}

#[test]
fn a_rename_is_shown_and_changes_no_id() {
    for wanted in ["m1 m2 m3", "m1 m4 m5"] {
        let [renaming, same] = ["prod", "staging"].map(|name| plan(Some(name), wanted));
        assert!(renaming.applyable && finding(&renaming, "W0545").is_some(), "{wanted}");
        assert!(finding(&same, "W0545").is_none(), "{wanted}");
        assert_eq!(renaming.change_id(), same.change_id(), "{wanted}");
    }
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
fn a_copied_id_gets_a_warning_until_the_name_is_recorded() {
    for (recorded, wanted, is_warned) in
        [(None, "m4 m5 m6", true), (None, "m1 m5 m6", false), (Some("staging"), "m4 m5 m6", false)]
    {
        let plan = plan(recorded, &format!("{wanted} --cluster-id 1d"));
        assert_eq!(finding(&plan, "W0544").is_some(), is_warned, "{recorded:?} {wanted}");
    }
}
