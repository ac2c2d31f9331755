//! The verdicts on a process: CPU, logins, open files, memory and watchers.

use serde_json::{Value, json};

use super::{times, with};

const ALL_STALL: [&str; 1] =
    ["problem: etcd stalls on m1, m2 and m3: it gets too little CPU, or is paused"];

fn on_m2(process: Value) -> Vec<String> {
    with("idle", &[("/members/1/process", process)])
}

#[test]
fn a_stall_needs_a_second_witness() {
    const STALLS: [&str; 1] = ["problem: etcd stalls on m1: it gets too little CPU, or is paused"];
    // On the same network, and through a jump host.
    for way in [1, 45, 150] {
        let prompt = ("/members/*/process", json!({ "pings": times(&[(20, way), (2, 4 * way)]) }));
        assert_eq!(with("idle", std::slice::from_ref(&prompt)), [""; 0]);
        let paused = json!({ "pings": times(&[(4, way), (10, way + 250)]) });
        assert_eq!(with("idle", &[prompt, ("/members/0/process", paused.clone())]), STALLS);

        let all = ("/members/*/process", paused);
        assert_eq!(
            with("idle", std::slice::from_ref(&all)),
            [
                "note: answers of m1, m2 and m3 are often late: the cause is a CPU, or the network from here"
            ]
        );
        let late = ("/members/0/speed/lateHeartbeats/increases", json!([2, 0, 0, 2, 0]));
        assert_eq!(with("idle", &[all, late]), ALL_STALL);
    }
}

#[test]
fn a_short_way_from_a_punctual_machine_is_a_witness() {
    let verdicts = |way: u32, own_delay: u32| {
        let paused = json!({ "pings": times(&[(20, way), (17, way * 2 + 70)]) });
        with(
            "idle",
            &[("/members/*/process", paused), ("/ownDelays", times(&[(20, 1), (17, own_delay)]))],
        )
    };
    assert_eq!(verdicts(1, 1), ALL_STALL);
    for unproven in [verdicts(45, 1), verdicts(1, 70)] {
        assert!(unproven.concat().starts_with("note: answers of"), "{unproven:?}");
    }
}

#[test]
fn a_mild_limit_is_a_note() {
    let pings = |path, slow| (path, json!({ "pings": times(&[(22, 1), (15, slow)]) }));
    assert_eq!(
        with("idle", &[pings("/members/*/process", 2), pings("/members/0/process", 40)]),
        ["note: etcd often pauses briefly on m1, as under a CPU limit"]
    );
    assert_eq!(with("idle", &[pings("/members/*/process", 40)]), [""; 0]);
}

#[test]
fn a_member_that_is_always_slow_is_no_witness() {
    let slow = ("/members/*/process", json!({ "pings": times(&[(4, 150), (8, 300)]) }));
    let once_quick = ("/members/2/process", json!({ "pings": times(&[(1, 39), (11, 300)]) }));
    assert_eq!(
        with("idle", &[slow, once_quick]),
        ["note: answers of m3 are often late: the cause is a CPU, or the network from here"]
    );
}

#[test]
fn the_use_of_the_cpu_is_explained() {
    let reading =
        |cores| on_m2(json!({ "cpuPercent": 190, "cores": cores, "perSecond": { "reads": 9000 } }));
    assert_eq!(reading(2), ["problem: etcd uses all of its CPU cores on m2"]);
    assert_eq!(reading(8), ["note: CPU use is high on m2, with 9000 reads a second"]);
    let logins = |count: u64| {
        on_m2(json!({ "cpuPercent": 3 + 7 * count, "perSecond": { "logins": count } }))
    };
    assert_eq!(logins(14), ["problem: frequent logins take CPU time on m2"]);
    assert_eq!(logins(1), [""; 0]);
    let limited = json!({ "cpuPercent": 17, "perSecond": { "logins": 2 }, "pings": times(&[(20, 1), (17, 70)]) });
    assert_eq!(on_m2(limited)[0], "problem: frequent logins take CPU time on m2");
}

#[test]
fn open_files_are_named_before_and_at_their_limit() {
    let files = |open, limit| on_m2(json!({ "openFiles": open, "openFilesLimit": limit }));
    assert_eq!(files(750, 1024), ["problem: etcd is running out of open files on m2"]);
    assert_eq!([files(90, 1024), files(750, 65536)].concat(), [""; 0]);
    let hangs = [("/members/1/contact", json!("hangs")), ("/members/1/speed", Value::Null)];
    assert_eq!(with("idle", &hangs), ["problem: new connections to m2 get no answer"]);
}

#[test]
fn much_memory_is_explained() {
    assert_eq!(
        on_m2(json!({ "residentBytes": 1 << 30, "watchers": 600_000 })),
        [
            "note: etcd takes 1.0 GiB of memory on m2, probably for 600000 watchers",
            "note: clients hold 600000 watchers on m2"
        ]
    );
    assert_eq!(
        on_m2(json!({ "residentBytes": 1 << 30, "puts": 700, "putBytes": 700 << 20 })),
        [
            "note: etcd takes 1.0 GiB of memory on m2, probably for values of 1.0 MiB in its raft log"
        ]
    );
    assert_eq!(on_m2(json!({ "residentBytes": 90 << 20, "watchers": 600 })), [""; 0]);
}

#[test]
fn a_saturated_member_has_one_problem() {
    let verdicts = |cpu: u64, reads: u64, slow: [u64; 3]| {
        let pings = times(&[(4, 1), (10, 250)]);
        with(
            "idle",
            &[
                ("/members/*/process", json!({ "pings": times(&[(20, 1)]) })),
                (
                    "/members/1/process",
                    json!({ "cpuPercent": cpu, "cores": 1, "perSecond": { "reads": reads }, "pings": pings }),
                ),
                ("/members/1/speed/slowApplies", json!({ "sinceStart": 60, "increases": slow })),
            ],
        )
    };
    for (cpu, reads, slow) in [(99, 9, [9; 3]), (50, 3, [3; 3]), (32, 2, [0, 4, 0])] {
        let expensive = ["problem: expensive requests use all the CPU that etcd gets on m2"];
        assert_eq!(verdicts(cpu, reads, slow), expensive);
    }
    let result = "note: as a result, requests take too long on m2";
    assert_eq!(
        verdicts(99, 9000, [9; 3]),
        ["problem: etcd uses all of its CPU cores on m2", result]
    );
    let stalls = "problem: etcd stalls on m2: it gets too little CPU, or is paused";
    assert_eq!(verdicts(10, 9, [9; 3]), [stalls, result]);
}
