//! A law: every document that is written reads back equal. `recovery.rs` checks it for recoveries.

use etcdplan::internal::{
    ClusterId, Observation, Plan, Recording, Size, UnhealthyReason, Url, json,
};
use proptest::prelude::*;
use proptest::sample::select;

use crate::plans::{cases, inputs};
use crate::shared::notation::Notation as _;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;

#[test]
fn the_plan_of_every_story() {
    let stories = include_str!("plans.txt").lines().filter(|line| line.starts_with("voters"));
    for (live, wanted) in stories.filter_map(|line| line.split_once(" -> ")) {
        let mut inputs = inputs(live, wanted);
        inputs.recording.live.format_version = json::FORMAT_VERSION.to_owned();
        inputs.recording.live.members.sort_by_key(|member| member.id);
        let plan = inputs.document();
        assert_eq!(Recording::from_json(&inputs.recording.to_json()), Ok(inputs.recording));
        assert_eq!(Plan::from_json(&json::write(&plan)), Ok(plan), "{live} -> {wanted}");
    }
}

proptest! {
    #[test]
    #[ignore = "exhaustive"]
    fn whatever_servers_answer(
        (live, wanted) in select(cases().collect::<Vec<_>>()),
        words in "[a:@/` \n\t\u{202e}\"\\\\]{1,12}",
        number: u64,
        stranger in 0..2_u64,
    ) {
        let mut live: Observation = live.notation();
        live.format_version = json::FORMAT_VERSION.to_owned();
        live.strangers.insert(Url::observed(&format!("http://{words}")), ClusterId::new(stranger));
        live.members[0].name = Some(words.as_str().into());
        live.members[0].reason = Some(UnhealthyReason::new(words));
        live.members[0].quota = Some(Size(number));
        let plan = build(&wanted.notation(), &live, &PlanOptions::default());
        prop_assert_eq!(Observation::from_json(&json::write(&live)), Ok(live));
        prop_assert_eq!(Plan::from_json(&json::write(&plan)), Ok(plan));
    }
}
