//! An upgrade that only a backup can undo needs `policy.backupDir`, or `policy.backup: none`.

use etcdplan::internal::Restarted;

use crate::plans::inputs;

const OLD: &str = "voters=(m1*@3.4.30 m2@3.4.30 m3@3.4.30)";
const MIXED: &str = "voters=(m1*@3.4.30 m2@3.5.32 m3@3.4.30)";
const UPGRADE: &str = "m1 m2 m3 --version 3.5.32";

#[test]
fn only_a_plan_that_ends_3_4_needs_a_backup() {
    for (live, wanted, needs_backup) in [
        (OLD, UPGRADE, true),
        (OLD, "m4 m5 m6 --version 3.5.32", true),
        (MIXED, UPGRADE, true),
        ("voters=(m1*@3.5.32 m2@3.5.32 m3@3.5.32 m4@3.4.30)", UPGRADE, true),
        (OLD, "m1 m2 m3 --version 3.4.45", false),
        (OLD, "m1 m2 m3 --version 3.5.32 --free-space", false),
        ("voters=(m1@3.4.30 m2! m3!)", "m1 m2 m3 --version 3.5.32 --restart m2 m3", false),
        ("voters=(m1*@3.5.32 m2@3.5.32 m3@3.5.32)", "m1 m2 m3 --version 3.6.14", false),
        ("voters=(m1*@3.6.14 m2@3.6.14 m3@3.6.14)", "m1 m2 m3 --version 3.7.3", false),
    ] {
        let plan = inputs(live, wanted).document();
        let is_refused = plan.findings.iter().any(|finding| finding.code == "E0463");
        assert_eq!(is_refused, needs_backup, "{live} -> {wanted}: {:?}", plan.findings);
    }
}

#[test]
fn an_apply_that_has_upgraded_a_member_continues() {
    let begun = inputs(OLD, &format!("{UPGRADE} --no-backup")).document();
    for (live, continues) in [(MIXED, true), (OLD, false)] {
        let mut again = inputs(live, UPGRADE);
        again.recording.evidence.intent = Some(begun.intent(Restarted::default()));
        let plan = again.document();
        assert_eq!(plan.applyable, continues, "{live}: {:?}", plan.findings);
    }
}
