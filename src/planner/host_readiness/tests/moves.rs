//! A move with data: its new host, its old one, and a member that is dead.

use super::fixture::Bed;
use crate::model::cluster::member::Health;
use crate::model::evidence::hosts::DataState;
use crate::model::record::intent::Restarted;

/// m3 moves to the fourth host.
pub(super) fn bed() -> Bed {
    let mut bed = Bed::new("m1 m2 m3@4/copy");
    bed.hosts.0[3].entry = bed.hosts.0[2].entry.take();
    let data = &mut bed.host(4).data;
    (data.path, data.real_path) = ("/data/m3".into(), "/data/m3".into());
    bed
}

#[test]
fn the_new_host_gets_the_settings_of_the_old_one() {
    let mut bed = bed();
    bed.store(3, "ETCD_SNAPSHOT_COUNT", "500");
    assert_eq!(bed.findings(), "");
    for line in ["ETCD_NAME=m3", "ETCD_SNAPSHOT_COUNT=500", "ETCD_CERT_FILE=/pki/node4.pem"] {
        assert!(bed.written().contains(&line.to_owned()), "{:?}", bed.written());
    }
}

#[test]
fn a_move_that_would_fail_is_refused() {
    type Fault = fn(&mut Bed);
    let faults: [(Fault, &str); 6] = [
        (|bed| bed.host(4).readiness.free_kib = Some(100_000), "MiB are free"),
        (|bed| bed.host(4).readiness.version = "3.6.1".parse().ok(), "would start with 3.6.1"),
        (|bed| bed.host(4).data.owner = bed.host(1).data.owner, "the data of another member"),
        (|bed| bed.host(4).machine = bed.host(3).machine.clone(), "both are the machine `node3`"),
        (|bed| bed.host(3).data.state = DataState::WithoutDatabase, "does not have its data"),
        (
            |bed| bed.host(3).unknown_starter_hint = Some("cron".into()),
            "`10.0.0.3`: m3 may be started again",
        ),
    ];
    for (fault, words) in faults {
        let mut bed = bed();
        fault(&mut bed);
        bed.assert_finds(words);
    }
}

#[test]
fn data_that_an_earlier_run_has_moved_is_in_nobodys_way() {
    let mut bed = bed();
    let (old, new) = (bed.host(3).data.clone(), bed.host(4).data.clone());
    (bed.host(3).data, bed.host(4).data) = (new, old);
    (bed.host(3).process, bed.host(3).unknown_starter_hint) =
        (None, Some("its unit is disabled".into()));
    assert_eq!(bed.findings(), "");
}

#[test]
fn a_dead_member_moves_if_its_data_was_seen_and_the_others_have_a_quorum() {
    let is_refused = |dead: &[usize], state| {
        let mut bed = bed();
        for number in dead {
            bed.live.members[number - 1].health = Health::Dead;
        }
        bed.host(3).data.state = state;
        let plan = bed.plan_from(&bed.recording());
        let is_refused = plan.findings.iter().any(|finding| finding.code == "E0212");
        assert_eq!(plan.steps.is_empty(), is_refused);
        is_refused
    };
    assert!(!is_refused(&[3], DataState::Whole));
    assert!(is_refused(&[3], DataState::WithoutDatabase));
    assert!(is_refused(&[2, 3], DataState::Whole));
}

#[test]
fn a_reverted_file_leads_to_the_end_of_a_half_done_move() {
    let intent = bed().plan().intent(Restarted::default());
    let told = |mut bed: Bed, data: Option<DataState>| {
        bed.take_down(3);
        let host = bed.host(3);
        host.data.state = data.unwrap_or(DataState::Empty);
        host.data.owner.take_if(|_| data != Some(DataState::Whole));

        let mut recording = bed.recording();
        recording.evidence.intent = Some(intent.clone());
        recording.evidence.hosts.take_if(|_| data.is_none());
        let plan = bed.plan_from(&recording);
        plan.findings.iter().map(|it| it.to_string() + "\n").collect::<String>()
    };

    let (reverted, finish) = (|| Bed::new("m1 m2 m3"), "finish that move first");
    for state in [DataState::Empty, DataState::WithoutLog] {
        for bed in [reverted(), Bed::restart()] {
            let told = told(bed, Some(state));
            assert!(told.contains(finish) && !told.contains("--restart m3"), "{told}");
        }
    }

    let unread = told(reverted(), None);
    assert!(unread.contains(finish) && unread.contains("still on its old host"), "{unread}");
    let unmoved = told(reverted(), Some(DataState::Whole));
    assert!(!unmoved.contains(finish) && unmoved.contains("start it"), "{unmoved}");
}
