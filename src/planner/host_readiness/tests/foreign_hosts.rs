//! A member's files are written only to its own host.

use super::fixture::{Bed, codes};
use crate::model::cluster::member::{ClusterId, Name};
use crate::model::evidence::hosts::WalOwner;
use crate::planner::host_readiness::preflight::foreign_hosts::refusals;

/// The refusals of a plan without steps that writes files of m3, whose host has the data of this `owner`.
fn with_owner(owner: impl Fn(&Bed) -> WalOwner) -> String {
    let mut bed = Bed::new("m1 m2 m3");
    bed.host(3).data.owner = Some(owner(&bed));
    let plan = bed.plan_from(&bed.live.clone().into());
    codes(&refusals(&plan, &bed.hosts, [Name::from("m3")].iter()))
}

#[test]
fn a_host_that_runs_another_member_gets_no_files() {
    let own = |bed: &Bed| WalOwner { member: bed.live.members[2].id, cluster: bed.live.cluster_id };
    assert_eq!(with_owner(own), "");
    assert_eq!(with_owner(|bed| WalOwner { cluster: ClusterId::new(7), ..own(bed) }), "E0344");
    assert_eq!(with_owner(|bed| WalOwner { member: bed.live.members[1].id, ..own(bed) }), "E0344");
}
