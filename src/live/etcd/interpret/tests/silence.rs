//! Stories about members that do not answer, while their peers still count them as active.

use std::fmt::Write as _;
use std::time::Duration;

use tokio::time::Instant;

use super::*;

/// What a member's page shows.
#[derive(Clone, Copy)]
struct Page {
    member: u64,
    leads: bool,
    started_at: u64,
    leader_changes: u64,
    /// The bytes by sender.
    received: &'static [(u64, u64)],
}

const LEADER: Page = Page {
    member: 1,
    leads: true,
    started_at: 1,
    leader_changes: 1,
    received: &[(0, 10), (2, 10), (3, 10)],
};
const FOLLOWER: Page = Page { member: 2, leads: false, received: &[(0, 10), (1, 10)], ..LEADER };
const SURVIVOR: Page = Page { leads: false, ..LEADER };

/// The pages of the two after a while in which m3 has sent nothing.
const LATER_LEADER: Page = Page { received: &[(0, 20), (2, 20), (3, 10)], ..LEADER };
const LATER_FOLLOWER: Page = Page { received: &[(0, 20), (1, 20)], ..FOLLOWER };

impl Page {
    fn metrics(self) -> Metrics {
        let Self { member, leads, started_at, leader_changes, received } = self;
        let mut page = format!(
            "etcd_server_id{{server_id=\"{member}\"}} 1\netcd_server_is_leader {}\n\
             process_start_time_seconds {started_at}\netcd_server_leader_changes_seen_total {leader_changes}\n",
            u8::from(leads)
        );
        for peer in 1..=3 {
            writeln!(page, "etcd_network_active_peers{{Remote=\"{peer}\"}} 1").unwrap();
        }
        for (from, bytes) in received {
            writeln!(page, "etcd_network_peer_received_bytes_total{{From=\"{from}\"}} {bytes}")
                .unwrap();
        }
        Metrics::read(&page).unwrap()
    }
}

/// The answers after two readings that are `seconds` apart. Members without a page do not answer.
fn after(seconds: u64, first: &[Page], second: &[Page]) -> ClusterAnswers {
    let mut answers = healthy();
    for id in (1..=3).filter(|id| second.iter().all(|page| page.member != *id)) {
        gone(&mut answers, id, EndpointPresence::Unknown, &[]);
    }
    let began = Instant::now();
    for (pages, at) in [(first, began), (second, began + Duration::from_secs(seconds))] {
        for page in pages {
            answers.traffic.record(&page.metrics(), at, at);
            one(&mut answers, page.member).metrics = Some(page.metrics());
        }
    }
    answers
}

fn without_leader(seconds: u64, first: &[Page], second: &[Page]) -> ClusterAnswers {
    let mut answers = after(seconds, first, second);
    each(&mut answers, leaderless);
    answers
}

#[test]
fn a_member_is_dead_once_the_leader_has_received_nothing_from_it_for_five_seconds() {
    let read = |seconds| after(seconds, &[LEADER, FOLLOWER], &[LATER_LEADER, LATER_FOLLOWER]);
    assert_eq!(
        (summary(&read(4)).as_str(), awaits_silence(&read(4))),
        ("voters=(m1* m2 m3%+)", true)
    );
    assert_eq!(
        (summary(&read(5)).as_str(), awaits_silence(&read(5))),
        ("voters=(m1* m2 m3!)", false)
    );
    assert!(observation(&read(5)).unwrap().members[2].is_silent());

    let mut frozen = read(5);
    frozen.open_ports.insert(peer_url(3));
    assert_eq!(summary(&frozen), "voters=(m1* m2 m3%+)");
}

#[test]
fn nothing_else_shows_silence_beside_a_leader() {
    let uncounted = Page { received: &[(0, 10), (2, 10)], ..LEADER };
    let heard = Page { received: &[(0, 20), (2, 20), (3, 20)], ..LEADER };
    let asked = Page { received: &[(0, 20), (1, 20), (3, 5)], ..FOLLOWER };
    let stories = [
        ("it answers the leader", LEADER, heard, LATER_FOLLOWER, false),
        ("it asks for votes", LEADER, LATER_LEADER, asked, false),
        ("the leader has no counter", uncounted, uncounted, LATER_FOLLOWER, false),
        ("a new process leads", LEADER, Page { started_at: 9, ..LEADER }, LATER_FOLLOWER, true),
        ("it leads anew", LEADER, Page { leader_changes: 3, ..LEADER }, LATER_FOLLOWER, true),
        ("it did not lead before", SURVIVOR, LATER_LEADER, LATER_FOLLOWER, true),
    ];
    for (story, first, second, follower, awaits) in stories {
        let answers = after(60, &[first, FOLLOWER], &[second, follower]);
        assert_eq!(summary(&answers), "voters=(m1* m2 m3%+)", "{story}");
        assert_eq!(awaits_silence(&answers), awaits, "{story}");
    }
    let follower = Page { received: &[(0, 10), (1, 10), (3, 10)], ..FOLLOWER };
    assert_eq!(summary(&after(60, &[follower], &[follower])), "voters=(m1*% m2 m3%+)");
}

#[test]
fn without_a_leader_all_received_bytes_must_stand_still() {
    let (silent, heard_of) = ("voters=(m1^ m2% m3%)", "voters=(m1^ m2%+ m3%+)");
    let read = |seconds, first, second| summary(&without_leader(seconds, &[first], &[second]));
    assert_eq!(read(5, SURVIVOR, SURVIVOR), silent);
    assert_eq!(read(4, SURVIVOR, SURVIVOR), heard_of);

    let beside_a_follower = Page { received: &[(0, 20), (2, 10), (3, 10)], ..SURVIVOR };
    assert_eq!(read(60, SURVIVOR, beside_a_follower), heard_of);
    assert_eq!(read(60, SURVIVOR, Page { started_at: 9, ..SURVIVOR }), heard_of);
    let uncounted = Page { received: &[], ..SURVIVOR };
    assert_eq!(read(60, uncounted, uncounted), heard_of);

    let mut without_page = without_leader(60, &[SURVIVOR, FOLLOWER], &[SURVIVOR, FOLLOWER]);
    one(&mut without_page, 2).metrics = None;
    assert_eq!(summary(&without_page), "voters=(m1^ m2^ m3%+) disturbances=(election)");
}

#[test]
fn an_earlier_silence_lasts_while_the_same_process_has_received_nothing() {
    let earlier = silence(&without_leader(5, &[SURVIVOR], &[SURVIVOR]));
    let read = |page| {
        let mut answers = without_leader(0, &[], &[page]);
        answers.traffic.earlier = earlier.clone();
        summary(&answers)
    };
    assert_eq!(read(SURVIVOR), "voters=(m1^ m2% m3%)");
    let heard = Page { received: &[(0, 20), (2, 10), (3, 10)], ..SURVIVOR };
    assert_eq!(read(heard), "voters=(m1^ m2%+ m3%+)");
    assert_eq!(read(Page { started_at: 9, ..SURVIVOR }), "voters=(m1^ m2%+ m3%+)");
    assert_eq!(silence(&without_leader(4, &[SURVIVOR], &[SURVIVOR])), Silence::default());
}

#[test]
fn nobody_waits_unless_an_active_peer_does_not_answer() {
    let third = Page { member: 3, ..FOLLOWER };
    assert!(!awaits_silence(&after(0, &[], &[LEADER, FOLLOWER, third])));
    let mut answers = healthy();
    gone(&mut answers, 3, EndpointPresence::Unknown, &[1, 2]);
    assert!(!awaits_silence(&answers));
}
