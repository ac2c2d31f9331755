//! What is said of voters that have a leader, and are too slow to serve a read.

use etcdplan::internal::{
    Depth, Health, Observation, Survey, UnhealthyReason, report_of_plan, status, text,
};

use crate::plans::inputs;
use crate::shared::notation::Notation as _;
use crate::shared::planning::recover;

/// Makes the leaderless members slow. Stored recordings have "it has a leader", so do not reword it.
fn slow_down(live: &mut Observation, backlog: u64) {
    for member in live.members.iter_mut().filter(|member| member.health == Health::Leaderless) {
        (member.reason, member.lag) =
            (Some(UnhealthyReason::too_slow("and is slow")), Some(backlog));
    }
}

#[test]
fn no_output_blames_the_leader_or_the_network() {
    for (live, file) in [
        ("voters=(m1^)", "m1"),
        ("voters=(m1^)", "m1 --restart m1"),
        ("voters=(m1^ m2^ m3^)", "m1 m2 m4"),
        ("voters=(m1^ m2^ m3!)", "m1 m2 m3"),
        ("voters=(m1* m2^ m3^)", "m1 m2 m3 --free-space"),
    ] {
        for (backlog, help) in [(9000, "reduce the load"), (0, "look for a slow disk")] {
            let mut inputs = inputs(live, file);
            slow_down(&mut inputs.recording.live, backlog);
            for report in [status(&inputs.recording.live, "t"), report_of_plan(&inputs.document())]
            {
                let told = text(&report, Depth::Verbose).replace('\n', " ");
                assert!(told.contains("W0743") && told.contains(help), "{told}");
                for untrue in ["without a", "firewall", "--allow-outage", "no quorum", "from here"]
                {
                    assert!(!told.contains(untrue), "{told}");
                }
            }
        }
    }
}

#[test]
fn a_slow_cluster_is_recovered_only_once_it_is_stopped() {
    let codes = |left: &str| {
        let mut survey: Survey = left.notation();
        survey.live.iter_mut().for_each(|live| slow_down(live, 9000));
        let plan = recover(&"m1 m2 m3".notation(), &survey, &<_>::default());
        plan.findings.iter().map(|finding| finding.code.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(codes("voters=(m1^@15 m2^@15 m3^@15)"), ["W0743"]);
    assert_eq!(codes("voters=(m1-@15 m2-@15 m3-@15)"), [""; 0]);
}
