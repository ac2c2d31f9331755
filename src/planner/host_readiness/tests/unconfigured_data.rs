//! Hosts on which a package has started its own etcd.

use super::fixture::Bed;
use crate::base::url::Urls;
use crate::model::cluster::survey::ListedMember;
use crate::model::evidence::default_ids::{DEFAULT_IDS, is_described_by};
use crate::model::evidence::hosts::{DataState, DatabaseHistory};

fn install_package(bed: &mut Bed, host: usize) {
    let peer_urls = Urls::observed(&["http://localhost:2380"]);
    let members =
        vec![ListedMember { id: DEFAULT_IDS.member, peer_urls, ..ListedMember::default() }];
    let data = &mut bed.host(host).data;
    (data.state, data.owner) = (DataState::Whole, Some(DEFAULT_IDS));
    data.history = Some(DatabaseHistory { members, keys: Some(2), ..DatabaseHistory::default() });
}

/// Makes m3 the member with which the cluster began, as an unconfigured etcd.
fn with_default_ids(mut bed: Bed) -> Bed {
    bed.live.cluster_id = DEFAULT_IDS.cluster;
    bed.live.members[2].id = DEFAULT_IDS.member;
    bed.hosts.0[2].member_id = Some(DEFAULT_IDS.member);
    for host in 1..=2 {
        bed.host(host).data.owner.as_mut().unwrap().cluster = DEFAULT_IDS.cluster;
    }
    bed.host(3).data.owner = Some(DEFAULT_IDS);
    bed
}

#[test]
fn its_data_obstructs_a_join_whatever_ids_the_cluster_has() {
    for mut bed in [Bed::replacement(), with_default_ids(Bed::replacement())] {
        install_package(&mut bed, 4);
        assert_eq!(bed.codes(), "E0548");
        bed.assert_finds("with 2 keys");
        bed.assert_finds("/data/m4/member /data/m4/member-unconfigured");
    }
}

#[test]
fn a_real_cluster_with_those_ids_is_not_refused() {
    for new in [Bed::restart, Bed::replacement, Bed::replacement_in_place] {
        assert_eq!(with_default_ids(new()).findings(), new().findings());
    }
}

#[test]
fn its_data_is_not_mentioned_if_no_member_starts_there() {
    let mut bed = Bed::restart();
    install_package(&mut bed, 4);
    assert_eq!(bed.findings(), Bed::restart().findings());
}

#[test]
fn the_default_name_does_not_tie_a_member_to_an_entry() {
    let mut bed = Bed::restart();
    let (member, entry) = (&mut bed.live.members[0], &mut bed.topology.members[1]);
    for (name, is_described) in [("prod", true), ("default", false)] {
        (member.name, entry.name) = (Some(name.into()), name.into());
        assert_eq!(is_described_by(member, entry), is_described, "{name}");
    }
}
