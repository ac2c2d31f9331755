//! A law: every document that is written reads back equal. `recovery.rs` checks it for recoveries.

use etcdplan::amount::Size;
use etcdplan::internal::PlanDocument;
use etcdplan::internal::Recording;
use etcdplan::internal::UnhealthyReason;
use etcdplan::json;
use etcdplan::member::ClusterId;
use etcdplan::observation::Observation;
use etcdplan::plan::{Plan, PlanOptions, build};
use etcdplan::url::Url;
use proptest::prelude::*;
use proptest::sample::select;

use crate::plans::{cases, inputs};

#[test]
fn the_plan_of_every_story() {
    let stories = include_str!("plans.txt").lines().filter(|line| line.starts_with("voters"));
    for (live, wanted) in stories.filter_map(|line| line.split_once(" -> ")) {
        let mut inputs = inputs(live, wanted);
        inputs.recording.live.format_version = json::FORMAT_VERSION.to_owned();
        inputs.recording.live.members.sort_by_key(|member| member.id);
        let plan = inputs.document();
        assert_eq!(Recording::from_json(&inputs.recording.to_json()), Ok(inputs.recording));
        assert_eq!(PlanDocument::from_json(&json::write(&plan)), Ok(plan), "{live} -> {wanted}");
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
        let mut live: Observation = live.parse().unwrap();
        live.format_version = json::FORMAT_VERSION.to_owned();
        live.strangers.insert(Url::observed(&format!("http://{words}")), ClusterId::new(stranger));
        live.members[0].name = Some(words.as_str().into());
        live.members[0].reason = Some(UnhealthyReason::new(words));
        live.members[0].quota = Some(Size(number));
        let plan = build(&wanted.parse().unwrap(), &live, &PlanOptions::default());
        prop_assert_eq!(Observation::from_json(&json::write(&live)), Ok(live));
        prop_assert_eq!(Plan::from_json(&json::write(&plan)), Ok(plan));
    }
}
