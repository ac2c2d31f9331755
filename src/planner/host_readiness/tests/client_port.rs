//! A member must not take another's place behind a firewall that keeps its clients out.

use super::fixture::Bed;
use crate::model::cluster::member::Role;
use crate::model::evidence::hosts::PeerReachability::{self, Connected, Failed, Refused};

/// Whether the plan is refused if the other hosts get `new` from m4's client port, and m4's host gets `old` from m1's.
fn is_refused(mut bed: Bed, new: [&PeerReachability; 2], old: &PeerReachability) -> bool {
    for (number, how) in (1..).zip(new) {
        bed.reach(number, "10.0.0.4:2379", how.clone());
    }
    bed.reach(4, "10.0.0.1:2379", old.clone());
    bed.codes().contains("E0356")
}

#[test]
fn a_new_client_port_must_be_as_open_as_the_others() {
    let (dropped, unknown) =
        (&Failed("timed out".into()), &Failed("name or service not known".into()));
    for (new, old, expected) in [
        ([dropped, dropped], &Connected, true),
        ([dropped, dropped], dropped, false),
        ([dropped, &Refused], &Connected, false),
        ([unknown, unknown], &Connected, false),
    ] {
        assert_eq!(is_refused(Bed::replacement(), new, old), expected, "{new:?} {old:?}");
    }
}

#[test]
fn a_learner_whose_port_rejects_connections_is_not_promoted() {
    let joined = || Bed::of("m1 m2 m4", "voters=(m1* m2 m3) learners=(m4)");
    assert!(is_refused(joined(), [&Refused, &Refused], &Connected));
    assert!(!is_refused(joined(), [&Refused, &Connected], &Connected));

    let mut voter = joined();
    voter.live.members[3].role = Role::Voter;
    voter.requests.restart.insert("m4".into());
    assert!(!is_refused(voter, [&Refused, &Refused], &Connected));
}
