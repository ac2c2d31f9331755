//! Membership calls and their outcomes.

use std::io::Read as _;
use std::net::TcpListener;

use etcdplan::internal::{Cluster, Finding, Op, Settings, Severity, Urls};
use socket2::{SockFilter, Socket};
use support::{Program, Servers};
use tokio::time::{Duration, Instant, sleep};

use crate::{PATIENCE, connect, find, name, number, until};

/// Retries a call until etcd accepts it or refuses it for good. For 5 s after a change, it does neither.
pub(crate) async fn insist(cluster: &Cluster, member: &str, call: &Op) -> Result<(), Finding> {
    let began = Instant::now();
    let mut was_sent = false;
    loop {
        let live = cluster.look().await.unwrap();
        let is_listed = live.members.iter().any(|it| &*name(it) == member);
        if was_sent && *call == Op::Remove && !is_listed {
            return Ok(());
        }
        was_sent = true;
        match cluster.call(&live, &member.into(), call, name).await {
            Err(unclear) if unclear.severity == Severity::NotYet => {
                assert!(began.elapsed() < PATIENCE, "{unclear}");
            }
            answer => return answer,
        }
        sleep(Duration::from_millis(100)).await;
    }
}

fn refused(answer: &Result<(), Finding>, words: &str) {
    let told = answer.as_ref().unwrap_err();
    assert!(told.code == "E0425" && told.message.as_str().contains(words), "{told}");
}

#[tokio::test]
async fn a_member_joins_leads_and_leaves() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, None, &[]);
        let cluster = connect(&servers);
        until(&cluster, "voters=(m1)").await;
        let peer_urls = |i| Urls::observed(&[servers.peer_url(i)]);
        let [first, second, third] = [1, 2, 3].map(peer_urls);
        let add = |peer_urls: &Urls| Op::AddLearner { peer_urls: peer_urls.clone() };
        assert_eq!(insist(&cluster, "m2", &add(&second)).await, Ok(()));
        refused(&insist(&cluster, "m3", &add(&third)).await, "too many learner members");
        let added = cluster.look().await.unwrap();
        let learner = name(find(&added, false));
        until(&cluster, &format!("voters=(m1) learners=({learner}?)")).await;
        // The learner has not started yet, so the error is transient.
        let early = cluster.call(&added, &learner, &Op::Promote, name).await;
        assert_eq!(early.unwrap_err().code, "E0427");

        servers.join();
        until(&cluster, "voters=(m1) learners=(m2)").await;
        refused(&insist(&cluster, "m3", &Op::Promote).await, "no such member");
        assert_eq!(insist(&cluster, "m2", &Op::Promote).await, Ok(()));
        until(&cluster, "voters=(m1 m2)").await;
        refused(&insist(&cluster, "m2", &Op::Promote).await, "can only promote a learner");

        let to_second = Op::MoveLeader { to: "m2".into() };
        assert_eq!(insist(&cluster, "m1", &to_second).await, Ok(()));
        let seen = until(&cluster, "voters=(m1 m2)").await;
        assert_eq!(number(find(&seen, true)), 2);
        let update = |peer_urls| Op::UpdatePeerUrls { peer_urls };
        assert_eq!(insist(&cluster, "m2", &update(second)).await, Ok(()));
        refused(&insist(&cluster, "m2", &update(first)).await, "Peer URLs already exists");
        refused(&insist(&cluster, "m2", &update(Urls::default())).await, "no peer URL");

        // A removed member panics and exits with 2 if it is asked for its status.
        assert_eq!(insist(&cluster, "m1", &Op::Remove).await, Ok(()));
        while servers.exit_code(1).is_none() {
            until(&cluster, "voters=(m2)").await;
        }
        assert_ne!(servers.exit_code(1), Some(2), "{}", servers.log(1));
        refused(&insist(&cluster, "m2", &Op::Remove).await, "not enough started members");
    }
}

#[tokio::test]
async fn nothing_is_certain_without_a_quorum() {
    for program in Program::all() {
        let servers = Servers::start(&program, 3, None, &[]);
        let cluster = connect(&servers);
        let healthy = until(&cluster, "voters=(m1 m2 m3)").await;
        let leader = find(&healthy, true);
        let others = [1, 2, 3].into_iter().filter(|other| *other != number(leader));
        others.for_each(|other| servers.freeze(other));
        // The caller has not noticed the quorum loss, and etcd does not time out the call.
        let peer_urls = leader.peer_urls.clone();
        let update = Op::UpdatePeerUrls { peer_urls };
        let answer = cluster.call(&healthy, &name(leader), &update, name).await;
        assert_eq!(answer.unwrap_err().code, "E0427");
    }
}

#[tokio::test]
async fn whoever_cannot_lead_is_asked_once() {
    for program in Program::all() {
        let servers = Servers::start(&program, 3, None, &[]);
        let cluster = connect(&servers);
        let healthy = until(&cluster, "voters=(m1 m2 m3)").await;
        let leader = find(&healthy, true);
        let mut others = [1, 2, 3].into_iter().filter(|other| *other != number(leader));
        let (silent, other) = (others.next().unwrap(), others.next().unwrap());
        servers.freeze(silent);
        let to = |next: usize| Op::MoveLeader { to: format!("m{next}").into() };
        let answer = cluster.call(&healthy, &name(leader), &to(silent), name).await;
        let told = answer.unwrap_err();
        assert_eq!((&*told.code, told.severity), ("E0322", Severity::Refusal), "{told}");
        assert_eq!(insist(&cluster, &name(leader), &to(other)).await, Ok(()));
    }
}

/// The leader refuses to add members while it considers a peer inactive.
#[tokio::test]
async fn another_member_serves_what_the_leader_refuses() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 2, None, &[]);
        let cluster = connect(&servers);
        until(&cluster, "voters=(m1 m2)").await;
        // m1 can no longer reach m2, but m2 still connects to m1.
        let peer_urls = Urls::observed(&["http://127.0.0.1:1"]);
        let update = Op::UpdatePeerUrls { peer_urls };
        assert_eq!(insist(&cluster, "m2", &update).await, Ok(()));
        servers.restart(2);
        let seen = until(&cluster, "voters=(m1 m2)").await;
        if number(find(&seen, true)) == 2 {
            let to_first = Op::MoveLeader { to: "m1".into() };
            assert_eq!(insist(&cluster, "m2", &to_first).await, Ok(()));
        }
        let add = Op::AddLearner { peer_urls: Urls::observed(&[servers.peer_url(3)]) };
        assert_eq!(insist(&cluster, "m3", &add).await, Ok(()));
    }
}

/// If the kernel retransmitted the request, a membership change could take effect during another apply.
#[tokio::test]
async fn a_request_that_was_given_up_does_not_arrive_when_the_network_heals() {
    let listener = Socket::from(TcpListener::bind("127.0.0.1:0").unwrap());
    let endpoint = format!("http://{}", listener.local_addr().unwrap().as_socket().unwrap());
    // The filter lets connections be established, but discards all payload.
    listener.attach_filter(&[SockFilter::new(0x06, 0, 0, 1)]).unwrap();
    let settings = Settings { endpoints: Urls::observed(&[endpoint]), ..Settings::default() };
    let cluster = Cluster::new(settings).unwrap();
    assert!(cluster.look().await.is_err());
    sleep(Duration::from_secs(6)).await;
    let (mut connection, _) = listener.accept().unwrap();
    connection.detach_filter().unwrap();
    connection.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    assert!(!matches!(connection.read(&mut [0; 100]), Ok(1..)));
}
