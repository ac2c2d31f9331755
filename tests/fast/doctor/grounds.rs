//! What a verdict must allow for: distance, maintenance, the members' settings, and too little evidence.

use serde_json::{Value, json};

use super::checkup_page;
use super::{changed, times, verdicts, with};

#[test]
fn handshakes_and_distance_are_not_slowness() {
    let regions = |trip: u32, way: u32| {
        let mut measured = changed("idle", &[("/members/*/peerTLS", json!(true))]);
        for member in measured["members"].as_array_mut().unwrap() {
            let wait = if member["leader"] == true { trip } else { 2 * trip };
            let linearizable = times(&[(2, way + wait), (8, way + 2 * wait)]);
            member["reads"] =
                json!({ "serializable": times(&[(10, way)]), "linearizable": linearizable });
            member["speed"]["slowApplies"]["increases"] = json!([30, 30, 30, 30, 30]);
            for probes in member["speed"]["roundTrips"].as_object_mut().unwrap().values_mut() {
                *probes = json!({ "sinceStart": times(&[(9, trip), (9, 4 * trip)]), "inWindow": times(&[(1, 4 * trip)]) });
            }
        }
        verdicts(measured)
    };
    for way in [1, 200] {
        assert_eq!([regions(45, way), regions(90, way)].concat(), [""; 0]);
        assert_eq!(regions(120, way), ["problem: network links between m1, m2 and m3 are slow"]);
    }
}

#[test]
fn a_busy_minute_in_the_probes_is_no_slow_link() {
    let mut measured =
        changed("idle", &[("/members/*/peerTLS", json!(true)), ("/members/*/reads", Value::Null)]);
    for member in measured["members"].as_array_mut().unwrap() {
        for probes in member["speed"]["roundTrips"].as_object_mut().unwrap().values_mut() {
            let history = times(&[(3, 60), (1, 110), (5, 240), (3, 410)]);
            *probes = json!({ "sinceStart": history, "inWindow": times(&[]) });
        }
    }
    assert_eq!(verdicts(measured), ["note: network links between m1, m2 and m3 are slow at times"]);
}

#[test]
fn the_moves_of_an_apply_are_no_elections() {
    let after = |name, last_apply: &str, in_window: u64| {
        let transfers = json!({ "sinceStart": 2, "increases": [in_window] });
        with(
            name,
            &[("/lastApply", json!(last_apply)), ("/members/*/speed/leaderTransfers", transfers)],
        )
    };
    for verdicts in
        [after("changed-leader", "finished", 0), after("changing-leader", "unfinished", 2)]
    {
        assert!(
            matches!(&verdicts[..], [only] if only.starts_with("note: leadership was moved on request 6 times")),
            "{verdicts:?}"
        );
    }
    let changes = ["problem: the leader keeps changing"];
    assert_eq!(after("changing-leader", "finished", 2), changes);
    assert_eq!(with("changed-leader", &[("/lastApply", json!("finished"))]), changes);
}

#[test]
fn the_members_are_compared() {
    let timing = |heartbeat: u64| {
        let timeout = 1000.max(5 * heartbeat).to_string();
        json!({ "shared": { "ETCD_HEARTBEAT_INTERVAL": heartbeat.to_string(), "ETCD_ELECTION_TIMEOUT": timeout } })
    };
    let with_m3 = |heartbeat| {
        with(
            "idle",
            &[("/members/*/settings", timing(100)), ("/members/2/settings", timing(heartbeat))],
        )
    };
    assert_eq!(with_m3(100), [""; 0]);
    assert_eq!(
        with_m3(150),
        ["note: `ETCD_HEARTBEAT_INTERVAL` differs: 100 on m1 and m2; 150 on m3"]
    );
    assert_eq!(
        with_m3(900)[0],
        "problem: the election timeout of m1 and m2 is too short for the heartbeat interval of m3"
    );
    assert_eq!(
        with("idle", &[("/members/2/database/quotaBytes", json!(1 << 30))]),
        ["note: the quota differs: 1.0 GiB on m3; 2.0 GiB on m1 and m2"]
    );

    let ahead = |path, seconds| (path, json!({ "clockAheadSeconds": seconds }));
    let clocks =
        |m1| with("idle", &[ahead("/members/*/process", 7200), ahead("/members/0/process", m1)]);
    assert_eq!(clocks(7201), [""; 0]);
    assert_eq!(clocks(7260), ["note: the clock of m1 is 60 s ahead of that of m2"]);
    assert_eq!(
        with("idle", &[ahead("/members/*/process", -864_000)]),
        ["note: the clock of this machine differs from the members' by 10 days"]
    );

    let retention = |path, text| {
        (
            path,
            json!({ "autoCompactionRetention": text, "shared": { "ETCD_AUTO_COMPACTION_RETENTION": text } }),
        )
    };
    let beside_one_hour = |text| {
        with(
            "idle",
            &[retention("/members/*/settings", "1"), retention("/members/0/settings", text)],
        )
        .len()
    };
    assert_eq!(["60m", "2h"].map(beside_one_hour), [0, 1]);
}

#[test]
fn a_retention_is_read_as_etcd_reads_it() {
    let verdict = |mode: &str, retention: &str| {
        let settings = json!({ "autoCompactionMode": mode, "autoCompactionRetention": retention });
        let idle = ("/members/*/database/secondsWithoutCompaction", json!(3000));
        with("uncompacted-without-keys", &[("/members/*/settings", settings), idle]).concat()
    };
    let endless = "problem: the retention on m1, m2 and m3 is too long for its compaction mode";
    assert_eq!([verdict("revision", "1h"), verdict("periodic", "10000")], [endless; 2]);
    for waiting in [verdict("periodic", "1h"), verdict("revision", "10000")] {
        assert!(waiting.starts_with("note: auto-compaction is configured"), "{waiting}");
    }
    assert!(verdict("periodic", "5m").starts_with("problem: nothing compacts"));
}

fn with_syncs(of_members: [&[(u32, u32)]; 3]) -> Value {
    let mut measured = changed("idle", &[]);
    for (member, syncs) in of_members.into_iter().enumerate() {
        measured["members"][member]["speed"]["walFsync"] =
            json!({ "sinceStart": times(syncs), "inWindow": times(syncs) });
    }
    measured
}

fn red_bars(measured: Value) -> usize {
    checkup_page("t", "", serde_json::from_value(measured).unwrap()).matches("range over").count()
}

#[test]
fn four_samples_give_no_verdict() {
    let measured = with_syncs([&[(1, 2), (2, 17), (1, 70)]; 3]);
    assert_eq!((verdicts(measured.clone()).len(), red_bars(measured)), (0, 0));
}

#[test]
fn like_figures_get_one_verdict_and_one_colour() {
    let alike = with_syncs([&[(30, 9)], &[(30, 11)], &[(30, 10)]]);
    assert_eq!(verdicts(alike.clone()), ["problem: the disks of m1, m2 and m3 are slow"]);
    assert_eq!(red_bars(alike), 3);
    let unlike = with_syncs([&[(30, 2)], &[(30, 11)], &[(190, 1), (10, 20)]]);
    assert_eq!(
        verdicts(unlike.clone()),
        ["problem: the disk of m2 is slow", "note: the disk of m3 is slow at times"]
    );
    assert_eq!(red_bars(unlike), 1);
}

#[test]
fn without_metrics_there_is_no_all_clear() {
    assert_eq!(
        with("idle", &[("/members/2/speed", Value::Null)]),
        ["problem: the disk, links and process of m3 could not be checked"]
    );
}

#[test]
fn large_values_explain_slow_commits() {
    let with_values = |bytes: u64| {
        let commits = ("/members/0/speed/backendCommit/sinceStart", times(&[(30, 45)]));
        with("idle", &[commits, ("/members/0/process", json!({ "puts": 1, "putBytes": bytes }))])
    };
    assert_eq!(with_values(100), ["problem: the disk of m1 is slow"]);
    assert_eq!(with_values(1 << 20), ["note: the disk of m1 is slow at times"]);
}

#[test]
fn reads_without_a_leader_are_not_slow() {
    let reads = ("/members/*/reads/linearizable", times(&[(3, 1000)]));
    assert_eq!(with("idle", std::slice::from_ref(&reads)).len(), 1);
    assert_eq!(with("idle", &[reads, ("/members/*/leader", json!(false))]), [""; 0]);
}

#[test]
fn metrics_that_wait_for_the_database_point_to_the_disk() {
    let blocked = [("/members/2/speed", Value::Null), ("/members/2/contact", json!("blocked"))];
    assert_eq!(with("idle", &blocked), ["problem: the disk of m3 is probably hung"]);
}

#[test]
fn reads_without_an_answer_measure_no_link() {
    let verdicts = |expects_entries: bool| {
        let reads = json!({
            "serializable": times(&[(3, 1)]), "linearizable": times(&[(3, 1000)]), "unanswered": 3
        });
        let changes = [
            ("/members/*/speed/walFsync/inWindow", times(&[(20, 1)])),
            ("/members/2/speed/walFsync/inWindow", times(&[])),
            ("/members/2/speed/expectsEntries", expects_entries.into()),
            ("/members/2/reads", reads),
        ];
        with("idle", &changes)
    };
    assert_eq!(
        verdicts(true),
        [
            "problem: the disk of m3 is probably hung",
            "note: as a result, linearizable reads are slow on m3"
        ]
    );
    // It is cut off, or receives a snapshot.
    assert_eq!(verdicts(false), ["problem: linearizable reads are slow on m3"]);
}
