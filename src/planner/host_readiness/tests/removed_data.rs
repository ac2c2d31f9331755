//! Which data a join renames.

use super::fixture::Bed;
use crate::model::cluster::member::{ClusterId, Health, MemberId};
use crate::model::evidence::hosts::{DataState, WalOwner};
use crate::model::topology::DataPolicy;
use crate::plan::job::Job;

const REMOVED: MemberId = MemberId(0xdead);

fn with_data_of(member: MemberId, cluster: Option<ClusterId>) -> Bed {
    let mut bed = Bed::replacement();
    let owner = WalOwner { member, cluster: cluster.unwrap_or(bed.live.cluster_id) };
    let data = &mut bed.host(4).data;
    (data.state, data.owner) = (DataState::Whole, Some(owner));
    bed
}

#[test]
fn only_the_idle_data_of_a_removed_member_is_renamed() {
    insta::assert_snapshot!(with_data_of(REMOVED, None).findings(), @"
    W0552: `10.0.0.4` still has the data of the removed member 000000000000dead
      step 2 renames it to `/data/m4/member.removed-000000000000dead`
    ");
    let listed = Bed::replacement().live.members[0].id;
    for bed in [with_data_of(listed, None), with_data_of(REMOVED, Some(ClusterId::new(0xbad)))] {
        bed.assert_finds("has the data of another member");
    }
    let mut bed = with_data_of(REMOVED, None);
    bed.host(4).process = bed.host(1).process.clone();
    bed.assert_finds("is still running on `/data/m4`, as process 7");
    let mut bed = with_data_of(REMOVED, None);
    bed.host(4).unknown_starter_hint = Some("`/etc/crontab` may start etcd".to_owned());
    assert!(bed.findings().starts_with("E0514"), "{}", bed.findings());
}

#[test]
fn only_a_quorum_confirms_a_removal() {
    let Bed { mut live, topology, .. } = Bed::replacement();
    let (join, owner) = (
        Job { cluster: Some(live.cluster_id), ..Job::at_home(&topology.members[2]) },
        WalOwner { member: REMOVED, cluster: live.cluster_id },
    );
    assert!(join.put_aside_removed(owner, &live).is_some());
    live.members.iter_mut().skip(1).for_each(|member| member.health = Health::Unknown);
    assert!(join.put_aside_removed(owner, &live).is_none());
}

/// Nothing would rename it before the copy.
#[test]
fn a_move_onto_such_data_is_refused() {
    let mut bed = with_data_of(REMOVED, None);
    let entry = &mut bed.topology.members[2];
    (entry.name, entry.data) = ("m3".into(), DataPolicy::Copy);
    (bed.hosts.0[2].entry, bed.hosts.0[3].entry) = (None, Some("m3".into()));
    bed.assert_finds("has the data of another member");
}
