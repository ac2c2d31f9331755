//! Stories about three members: their answers, and the observation built from them.

mod silence;

use etcd_client::proto::{PbDowngradeInfo, PbStatusResponse};

use super::*;
use crate::base::text::Text;
use crate::live::etcd::endpoint_error::EndpointError;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::Disturbance;

/// Every observation in these tests must also read back equal.
fn observation(answers: &ClusterAnswers) -> Result<Observation, Vec<Finding>> {
    let seen = super::observation(answers)?;
    assert_eq!(Observation::from_json(&crate::base::json::write(&seen)).as_ref(), Ok(&seen));
    Ok(seen)
}

#[test]
fn a_leader_that_was_removed_does_not_lead() {
    let mut answers = healthy();
    each(&mut answers, |answer| answer.status.leader = 9);
    assert_eq!(observation(&answers).unwrap().leader, None);
}

#[test]
fn a_name_comes_from_whoever_knows_it() {
    let forget = |answer: &mut MemberAnswer| {
        answer.members[2].name.clear();
        answer.members[2].client_ur_ls.clear();
        answer.status.raft_applied_index += 1;
    };
    let mut answers = healthy();
    answers.earlier.clone_from(&one(&mut answers.clone(), 1).members);
    forget(one(&mut answers, 1));
    one(&mut answers, 2).members[2].name = "its-old-name".into();
    assert_eq!(summary(&answers), "voters=(m1* m2 m3)");
    assert!(observation(&answers).unwrap().disturbances.is_empty());

    forget(one(&mut answers, 2));
    gone(&mut answers, 3, EndpointPresence::Refused, &[1, 2]);
    assert_eq!(summary(&answers), "voters=(m1* m2 m3!)");
}

/// A description, a change to the answers, and the expected cluster.
type Story = (&'static str, fn(&mut ClusterAnswers), &'static str);

fn url(id: u64) -> Url {
    Url::observed(&format!("http://10.0.0.{id}:2379"))
}

fn peer_url(id: u64) -> Url {
    Url::observed(&format!("http://10.0.0.{id}:2380"))
}

/// The metrics of a member that is connected to these peers.
fn connected_to(ids: &[u64]) -> Option<Metrics> {
    let peers = ids.iter().map(|id| format!("etcd_network_active_peers{{Remote=\"{id}\"}} 1\n"));
    Metrics::read(&format!("process_start_time_seconds 1\n{}", peers.collect::<String>()))
}

/// Three healthy members that are connected to each other. m1 leads.
fn healthy() -> ClusterAnswers {
    let member = |id| PbMember {
        id,
        name: format!("m{id}"),
        client_ur_ls: vec![url(id).to_string()],
        peer_ur_ls: vec![peer_url(id).to_string()],
        ..PbMember::default()
    };
    let answer = |id| MemberAnswer {
        from: PbResponseHeader { cluster_id: 7, member_id: id, raft_term: 5, revision: 1 },
        status: PbStatusResponse {
            leader: 1,
            raft_index: 5000,
            raft_applied_index: 5000,
            ..PbStatusResponse::default()
        },
        reads: true,
        last_apply: None,
        members: vec![member(1), member(2), member(3)],
        metrics: connected_to(&[1, 2, 3]),
    };
    ClusterAnswers {
        cluster: None,
        endpoints: [1, 2, 3].map(url).into_iter().collect(),
        clients: [1, 2, 3].map(|id| (url(id), Ok(answer(id)))).into(),
        ..ClusterAnswers::default()
    }
}

fn each(answers: &mut ClusterAnswers, change: impl Fn(&mut MemberAnswer)) {
    answers.clients.values_mut().flatten().for_each(change);
}

fn one(answers: &mut ClusterAnswers, id: u64) -> &mut MemberAnswer {
    answers.clients.get_mut(&url(id)).unwrap().as_mut().unwrap()
}

/// Makes a member stop answering. The others report `connected` as their active peers.
fn gone(answers: &mut ClusterAnswers, id: u64, presence: EndpointPresence, connected: &[u64]) {
    let finding = Finding::not_yet("E0410", "no answer");
    answers.clients.insert(url(id), Err(EndpointError { presence, finding }));
    each(answers, |answer| answer.metrics = connected_to(connected));
}

fn leaderless(answer: &mut MemberAnswer) {
    (answer.reads, answer.status.leader) = (false, 0);
}

fn is_learner(answers: &mut ClusterAnswers, id: u64) {
    let is_it = |member: &&mut PbMember| member.id == id;
    each(answers, |answer| {
        answer.members.iter_mut().filter(is_it).for_each(|member| member.is_learner = true);
    });
}

/// The cluster's notation, or the finding codes on failure. `%+` marks an unreachable member with signs of
/// life, such as a connected peer.
fn summary(answers: &ClusterAnswers) -> String {
    match observation(answers) {
        Ok(seen) => {
            let model = ClusterModel::observed(&seen, 1000, |member| member.to_string().into());
            let connected = seen.members.iter().filter(|member| member.connected);
            connected.fold(model.to_string(), |text, member| {
                text.replace(&format!("{member}%"), &format!("{member}%+"))
            })
        }
        Err(findings) => findings.iter().map(|finding| finding.code.as_ref()).collect(),
    }
}

#[test]
fn who_is_healthy() {
    use EndpointPresence::{Refused, Unknown};
    let stories: &[Story] = &[
        ("all answer", |_| (), "voters=(m1* m2 m3)"),
        (
            "m3 is silent, and its peers are connected to it",
            |all| gone(all, 3, Unknown, &[1, 2, 3]),
            "voters=(m1* m2 m3%+)",
        ),
        (
            "one peer is enough",
            |all| {
                gone(all, 3, Unknown, &[1, 2]);
                one(all, 2).metrics = connected_to(&[1, 3]);
            },
            "voters=(m1* m2 m3%+)",
        ),
        ("no peer is connected to it", |all| gone(all, 3, Unknown, &[1, 2]), "voters=(m1* m2 m3!)"),
        (
            "its peer port is open",
            |all| {
                gone(all, 3, Unknown, &[1, 2]);
                all.open_ports.insert(peer_url(3));
            },
            "voters=(m1* m2 m3%+)",
        ),
        (
            "it answers, and keeps us out",
            |all| gone(all, 3, EndpointPresence::Answers, &[1, 2]),
            "voters=(m1* m2 m3%+)",
        ),
        (
            "its peers could not be asked",
            |all| {
                gone(all, 3, Unknown, &[]);
                each(all, |answer| answer.metrics = None);
            },
            "voters=(m1* m2 m3%)",
        ),
        (
            "the others say that m3 holds other data",
            |all| one(all, 1).status.errors = vec!["memberID:3 alarm:CORRUPT ".to_owned()],
            "voters=(m1* m2 m3#) disturbances=(CORRUPT)",
        ),
        ("m2 is cut off", |all| leaderless(one(all, 2)), "voters=(m1* m2^ m3)"),
        (
            "m2 reads through the leader, to which it has connected itself",
            |all| each(all, |answer| answer.metrics = connected_to(&[1, 3])),
            "voters=(m1* m2| m3)",
        ),
        (
            "only the leader takes m2 for inactive, as it may for ever after a restart",
            |all| one(all, 1).metrics = connected_to(&[1, 3]),
            "voters=(m1* m2 m3)",
        ),
        (
            "the connection between two followers is broken",
            |all| {
                one(all, 2).metrics = connected_to(&[1]);
                one(all, 3).metrics = connected_to(&[1]);
            },
            "voters=(m1* m2 m3|)",
        ),
        (
            "m3 follows the leader that was just elected, and m2 does not yet",
            |all| {
                gone(all, 1, Refused, &[2, 3]);
                each(all, |answer| answer.status.leader = 3);
                leaderless(one(all, 2));
            },
            "voters=(m1! m2^ m3*) disturbances=(election)",
        ),
        (
            "m1 and m2 were killed",
            |all| {
                gone(all, 1, Refused, &[]);
                gone(all, 2, Refused, &[]);
                each(all, leaderless);
            },
            "voters=(m1! m2! m3^)",
        ),
        (
            "we see one member, and it is cut off from the others",
            |all| {
                gone(all, 1, Unknown, &[]);
                gone(all, 2, Unknown, &[]);
                each(all, leaderless);
            },
            "voters=(m1% m2% m3^)",
        ),
        (
            "m3 has never started, whatever answers there",
            |all| each(all, |answer| answer.members[2].name.clear()),
            "voters=(0000000000000003? m1* m2)",
        ),
    ];
    for (story, change, expected) in stories {
        let mut answers = healthy();
        change(&mut answers);
        assert_eq!(summary(&answers), *expected, "{story}");
    }
}

#[test]
fn a_member_with_a_backlog_has_a_leader() {
    let mut answers = healthy();
    each(&mut answers, |answer| answer.reads = false);
    assert_eq!(summary(&answers), "voters=(m1^ m2^ m3^) disturbances=(election)");
    each(&mut answers, |answer| answer.status.raft_applied_index = 10);
    assert_eq!(summary(&answers), "voters=(m1^ m2^ m3^)");
    assert!(observation(&answers).unwrap().members.iter().all(LiveMember::is_too_slow));
    each(&mut answers, leaderless);
    assert_eq!(observation(&answers).unwrap().overload(), None);
}

#[test]
fn a_broken_link_is_named() {
    let reason = |answers: &ClusterAnswers, id| {
        let seen = observation(answers).unwrap();
        seen.member(MemberId(id)).unwrap().reason_text().unwrap().as_str().to_owned()
    };
    let mut answers = healthy();
    one(&mut answers, 2).metrics = connected_to(&[1]);
    assert_eq!(broken_links(&answers), []);
    one(&mut answers, 3).metrics = connected_to(&[1]);
    assert_eq!(broken_links(&answers), [BrokenLink([MemberId(2), MemberId(3)])]);
    assert!(reason(&answers, 3).starts_with("the link between m3 and m2 is broken"));
    is_learner(&mut answers, 2);
    assert_eq!(summary(&answers), "voters=(m1* m3) learners=(m2~)");

    // This member is cut off already, whoever leads next.
    let mut answers = healthy();
    one(&mut answers, 1).metrics = connected_to(&[2]);
    one(&mut answers, 3).metrics = connected_to(&[2]);
    leaderless(one(&mut answers, 3));
    assert_eq!(broken_links(&answers), []);
    assert!(reason(&answers, 3).starts_with("the link between m3 and m1 is broken"));
}

#[test]
fn a_learner_must_follow_closely_and_be_reachable() {
    let stories: &[Story] = &[
        ("in sync", |_| (), "voters=(m1* m3) learners=(m2)"),
        (
            "it lacks a third of the log",
            |all| one(all, 2).status.raft_applied_index = 3000,
            "voters=(m1* m3) learners=(m2~)",
        ),
        (
            "one member is not connected to it",
            |all| one(all, 1).metrics = connected_to(&[3]),
            "voters=(m1* m3) learners=(m2)",
        ),
        (
            "no member is connected to it",
            |all| each(all, |answer| answer.metrics = connected_to(&[1, 3])),
            "voters=(m1* m3) learners=(m2~)",
        ),
        (
            "nobody tells, and we cannot connect",
            |all| each(all, |answer| answer.metrics = None),
            "voters=(m1* m3) learners=(m2~)",
        ),
        (
            "nobody tells, and we can connect",
            |all| {
                each(all, |answer| answer.metrics = None);
                all.open_ports.insert(peer_url(2));
            },
            "voters=(m1* m3) learners=(m2)",
        ),
        (
            "we can connect, and the only one that tells cannot",
            |all| {
                one(all, 1).metrics = None;
                one(all, 3).metrics = connected_to(&[1]);
                all.open_ports.insert(peer_url(2));
            },
            "voters=(m1* m3) learners=(m2~)",
        ),
        (
            "there is no leader",
            |all| {
                each(all, leaderless);
                all.open_ports.insert(peer_url(2));
            },
            "voters=(m1^ m3^) learners=(m2~) disturbances=(election)",
        ),
    ];
    for (story, change, expected) in stories {
        let mut answers = healthy();
        is_learner(&mut answers, 2);
        let learner = one(&mut answers, 2);
        (learner.reads, learner.members) = (false, Vec::new());
        change(&mut answers);
        assert_eq!(summary(&answers), *expected, "{story}");
    }
}

#[test]
fn what_disturbs() {
    use Disturbance::{Corrupt, Downgrade, Election, ListsDiffer, NoSpace};
    type Story = (fn(&mut ClusterAnswers), Disturbance, &'static str);
    let stories: &[Story] = &[
        (
            |all| one(all, 3).status.errors = vec!["memberID:2 alarm:NOSPACE ".to_owned()],
            NoSpace,
            "the alarm is active for m2",
        ),
        (
            |all| one(all, 3).status.errors = vec!["memberID:255 alarm:CORRUPT ".to_owned()],
            Corrupt,
            "the alarm is active for 00000000000000ff (not a member)",
        ),
        (
            |all| one(all, 3).status.errors = vec!["alarm:CORRUPT ".to_owned()],
            Disturbance::Inconsistent,
            "the alarm is active for an unnamed member (etcd may show which one only to users with the `root` role)",
        ),
        (
            |all| {
                let alarms = [2, 3].map(|id| format!("memberID:{id} alarm:CORRUPT "));
                one(all, 1).status.errors = alarms.into();
            },
            Disturbance::Inconsistent,
            "the alarm is active for m2, m3",
        ),
        (
            |all| {
                let target_version = "3.5.0".to_owned();
                let info = PbDowngradeInfo { enabled: true, target_version };
                one(all, 2).status.downgrade_info = Some(info);
            },
            Downgrade,
            "a downgrade to 3.5.0 is enabled",
        ),
        (
            |all| one(all, 2).status.leader = 2,
            Election,
            "m1 follows m1 in term 5, m2 follows m2 in term 5, m3 follows m1 in term 5",
        ),
        (
            |all| one(all, 3).from.raft_term = 6,
            Election,
            "m1 follows m1 in term 5, m2 follows m1 in term 5, m3 follows m1 in term 6",
        ),
        (
            |all| {
                gone(all, 1, EndpointPresence::Refused, &[]);
                each(all, leaderless);
            },
            Election,
            "2 of 3 voters answer, without a common leader",
        ),
        // The leader died just after the others served their reads.
        (
            |all| gone(all, 1, EndpointPresence::Refused, &[]),
            Election,
            "2 of 3 voters answer, without a common leader",
        ),
        (
            |all| drop(one(all, 1).members.pop()),
            ListsDiffer,
            "`http://10.0.0.1:2379` lists m1 m2, `http://10.0.0.3:2379` lists m1 m2 m3",
        ),
    ];
    for (change, disturbance, evidence) in stories {
        let mut answers = healthy();
        change(&mut answers);
        let seen = observation(&answers).unwrap();
        assert_eq!(seen.disturbances, [(*disturbance, Text::from(evidence))].into());
    }
}

/// m1 was started with `--force-new-cluster`. The others continue without it, or are about to.
#[test]
fn two_clusters_with_one_id() {
    let others: [fn(&mut MemberAnswer); 2] = [|answer| answer.status.leader = 2, leaderless];
    for others in others {
        let mut answers = healthy();
        each(&mut answers, others);
        let alone = one(&mut answers, 1);
        (alone.reads, alone.status.leader, alone.from.raft_term) = (true, 1, 9);
        alone.members.truncate(1);
        let evidence = &observation(&answers).unwrap().disturbances[&Disturbance::SecondCluster];
        assert!(evidence.as_str().starts_with("`http://10.0.0.1:2379` lists m1, "), "{evidence:?}");
    }
    // A second process runs on a copy of m1's disk.
    let mut answers = healthy();
    let copy = MemberAnswer {
        metrics: Metrics::read("process_start_time_seconds 2\n"),
        ..one(&mut answers, 1).clone()
    };
    answers.clients.insert(url(4), Ok(copy));
    let evidence = &observation(&answers).unwrap().disturbances[&Disturbance::SecondCluster];
    assert!(evidence.as_str().ends_with(" are two processes of m1"), "{evidence:?}");
}

#[test]
fn who_answers_where_another_member_is_expected() {
    let mut answers = healthy();
    answers.cluster = Some(ClusterId::new(7));
    let out =
        EndpointError { presence: EndpointPresence::Answers, finding: Finding::error("E0407", "") };
    answers.clients.insert(url(4), Err(out));
    // A member id derives from the address, so a new cluster at that address has the same member id.
    one(&mut answers, 1).from.cluster_id = 8;
    (one(&mut answers, 2).from.member_id, one(&mut answers, 3).from.member_id) = (3, 2);
    let strangers =
        [(1, 8), (2, 7), (3, 7), (4, 0)].map(|(id, cluster)| (url(id), ClusterId::new(cluster)));
    assert_eq!(observation(&answers).unwrap().strangers, strangers.into());
}

#[test]
fn a_process_that_was_removed_has_no_say() {
    let mut answers = healthy();
    for id in [1, 2] {
        one(&mut answers, id).members.pop();
    }
    let removed = one(&mut answers, 3);
    (removed.reads, removed.status.leader, removed.from.raft_term) = (false, 3, 9);
    removed.status.errors = vec!["alarm:NOSPACE".to_owned()];
    assert_eq!(summary(&answers), "voters=(m1* m2)");
    assert_eq!(observation(&answers).unwrap().strangers, [(url(3), ClusterId::new(7))].into());
}

/// A service in front of all members currently routes to m1.
#[test]
fn a_member_is_reached_at_the_url_that_is_its_own() {
    for shared in ["http://10.0.0.0:2379", "http://10.0.0.9:2379"] {
        let mut answers = healthy();
        let answer = one(&mut answers, 1).clone();
        answers.clients.insert(Url::observed(shared), Ok(answer));
        assert_eq!(observation(&answers).unwrap().members[0].endpoint, Some(url(1)));
        each(&mut answers, |answer| {
            answer
                .members
                .iter_mut()
                .for_each(|member| member.client_ur_ls.push(shared.to_owned()));
        });
        assert_eq!(observation(&answers).unwrap().members[0].endpoint, Some(url(1)));
    }
}

#[test]
fn without_a_quorum_the_longest_log_lists_the_members() {
    let mut answers = healthy();
    each(&mut answers, leaderless);
    one(&mut answers, 2).members.pop();
    assert_eq!(observation(&answers).unwrap().members.len(), 3);
    one(&mut answers, 2).status.raft_applied_index = 5001;
    assert_eq!(observation(&answers).unwrap().members.len(), 2);
}

/// From 3.5.28 to 3.5.31 etcd shows a follower's leader only to the role `root`.
#[test]
fn the_leader_itself_tells_whom_the_others_follow() {
    let mut answers = healthy();
    one(&mut answers, 2).status.leader = 0;
    one(&mut answers, 3).status.leader = 0;
    assert_eq!(summary(&answers), "voters=(m1* m2 m3)");
}

#[test]
fn the_cluster_runs_as_its_least_minor_version() {
    let mut answers = healthy();
    for (id, version) in [(1, "3.6.2"), (2, "3.5.30"), (3, "3.6.2")] {
        one(&mut answers, id).status.version = version.to_owned();
    }
    let version =
        |answers: &ClusterAnswers| observation(answers).unwrap().version.unwrap().to_string();
    assert_eq!(version(&answers), "3.5.0");
    // The other members report the cluster version, which accounts for the silent member.
    gone(&mut answers, 2, EndpointPresence::Unknown, &[]);
    let page = "etcd_cluster_version{cluster_version=\"3.5\"} 1\n";
    one(&mut answers, 1).metrics = Metrics::read(page);
    assert_eq!(version(&answers), "3.5.0");
}

#[test]
fn looks_that_show_no_cluster() {
    assert_eq!(summary(&ClusterAnswers::default()), "E0402");
    let mut answers = healthy();
    one(&mut answers, 2).from.cluster_id = 8;
    one(&mut answers, 3).from.cluster_id = 9;
    assert_eq!(summary(&answers), "E0403");

    // A learner does not serve the member list, but reports its peer connections.
    for (connected, code) in [(&[][..], "E0402"), (&[1], "E0480")] {
        let mut answers = healthy();
        gone(&mut answers, 1, EndpointPresence::Unknown, connected);
        gone(&mut answers, 2, EndpointPresence::Unknown, connected);
        one(&mut answers, 3).members.clear();
        assert_eq!(summary(&answers), code);
    }

    // Waiting may help if a member is silent, but not if all members answer and deny access.
    let mut answers = healthy();
    for id in [1, 2, 3] {
        gone(&mut answers, id, EndpointPresence::Unknown, &[]);
    }
    assert_eq!(summary(&answers), "E0402");
    for id in [1, 2, 3] {
        gone(&mut answers, id, EndpointPresence::Answers, &[]);
    }
    assert_eq!(summary(&answers), "E0410");

    // The other members would require the same login.
    gone(&mut answers, 1, EndpointPresence::Refused, &[]);
    let login =
        EndpointError { presence: EndpointPresence::Answers, finding: Finding::error("E0407", "") };
    answers.clients.insert(url(2), Err(login));
    assert_eq!(summary(&answers), "E0407");
}

#[test]
fn a_recovery_is_offered_last_and_only_if_nothing_answers() {
    let last_help = |presence| {
        let mut answers = healthy();
        gone(&mut answers, 1, EndpointPresence::Refused, &[]);
        gone(&mut answers, 2, EndpointPresence::Unknown, &[]);
        gone(&mut answers, 3, presence, &[]);
        let help = observation(&answers).unwrap_err().remove(0).help;
        assert_eq!(
            help.iter().any(|it| it.text().as_str().contains("--endpoints")),
            presence != EndpointPresence::Stalled,
            "{help:?}"
        );
        help.iter().rev().position(|help| help.text().as_str().contains("recover"))
    };
    let presences =
        [EndpointPresence::Refused, EndpointPresence::Answers, EndpointPresence::Stalled];
    assert_eq!(presences.map(last_help), [Some(0), None, None]);
}
