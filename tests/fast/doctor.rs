//! The verdicts of `doctor` on what `live/doctor/causes.rs` has measured on real clusters.

mod grounds;
mod process;
mod wal;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;

use etcdplan::internal::{
    Depth, DoctorReport, Examination, Finding, Severity, diagnose, members_differ,
};
use serde_json::{Value, json};

use crate::shared::notation::Notation as _;

fn recorded(name: &str) -> Value {
    serde_json::from_slice(&fs::read(format!("tests/fast/doctor/{name}.json")).unwrap()).unwrap()
}

fn findings(measured: Value) -> Vec<Finding> {
    diagnose(&serde_json::from_value(measured).unwrap())
}

fn verdicts(measured: Value) -> Vec<String> {
    let label =
        |finding: &Finding| if finding.severity == Severity::Warning { "note" } else { "problem" };
    findings(measured)
        .iter()
        .map(|finding| format!("{}: {}", label(finding), finding.message.as_str()))
        .collect()
}

/// `doctor.txt` has the verdicts for each version, and for 3.5 their full text.
#[test]
fn each_fault_is_named() {
    let files = fs::read_dir("tests/fast/doctor").unwrap().map(|file| file.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|kind| kind == "json"));
    let names = files.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned());
    let all: BTreeMap<_, _> = names.map(|name| (name.clone(), recorded(&name))).collect();
    let mut told = String::new();
    for (name, measured) in all {
        writeln!(told, "{name}").unwrap();
        for (verdict, finding) in verdicts(measured.clone()).iter().zip(findings(measured)) {
            writeln!(told, "  {verdict}").unwrap();
            for line in finding.to_string().lines().skip(1).filter(|_| name.ends_with("3.5")) {
                writeln!(told, "  {line}").unwrap();
            }
        }
    }
    crate::compare("doctor.txt", include_str!("doctor.txt"), &told);
}

/// `tests/pages` opens this page in a browser, and `tools/draw-pictures` draws it for the manual.
#[test]
fn the_page_shows_speed_and_space() {
    let (mut measured, slow) = (recorded("huge-prefix-3.5"), recorded("slow-leader-disk-3.5"));
    measured["windowSeconds"] = slow["windowSeconds"].clone();
    for member in 0..3 {
        measured["members"][member]["speed"] = slow["members"][member]["speed"].clone();
        measured["members"][member]["reads"] = slow["members"][member]["reads"].clone();
    }
    let measured = serde_json::from_value(measured).unwrap();
    let page = checkup_page("prod-eu", "2026-11-24T11:55:47Z", measured);
    crate::compare("doctor.html", include_str!("doctor.html"), &page);
}

/// The verdicts on a recording in which these values are changed. `*` stands for each member.
fn with(name: &str, changes: &[(&str, Value)]) -> Vec<String> {
    verdicts(changed(name, changes))
}

fn changed(name: &str, changes: &[(&str, Value)]) -> Value {
    let mut measured = recorded(&format!("{name}-3.5"));
    for (path, value) in changes {
        for member in ["0", "1", "2"] {
            let path = path.replace('*', member);
            let (parent, field) = path.rsplit_once('/').unwrap();
            measured.pointer_mut(parent).unwrap()[field] = value.clone();
        }
    }
    measured
}

/// A histogram from pairs of a count and a time in milliseconds, the shortest first.
fn times(samples: &[(u32, u32)]) -> Value {
    let seconds = |milliseconds: u32| f64::from(milliseconds) / 1000.0;
    let bucket = |&(count, time): &(u32, u32)| json!({ "count": count, "fromSeconds": seconds(time), "toSeconds": seconds(time) });
    let sum = seconds(samples.iter().map(|(count, time)| count * time).sum());
    json!({ "sumSeconds": sum, "buckets": samples.iter().map(bucket).collect::<Vec<_>>() })
}

#[test]
fn only_the_table_that_bears_on_a_problem_is_printed() {
    let text = |name| checkup_text("t", "", serde_json::from_value(recorded(name)).unwrap());
    let titles = ["WAL fsync", "Databases", "Space by prefix", "Largest keys"];
    let shown =
        |name| titles.into_iter().filter(|title| text(name).contains(title)).collect::<Vec<_>>();
    assert_eq!(shown("huge-prefix-3.5"), ["Space by prefix"]);
    assert_eq!(shown("slow-leader-disk-3.5"), ["WAL fsync"]);
    for healthy in ["idle-3.5", "under-load-3.5", "repaired-disk-3.5"] {
        assert!(text(healthy).lines().count() <= 15, "{}", text(healthy));
    }
}

#[test]
fn only_a_setting_that_blocks_requests_needs_action() {
    let with_limit = |bytes: &str| {
        with("idle", &[("/members/*/settings/shared", json!({ "ETCD_MAX_REQUEST_BYTES": bytes }))])
    };
    assert_eq!(with_limit("0"), ["problem: a setting of m1, m2, m3 blocks requests"]);
    assert_eq!(with_limit("2000"), ["note: a setting of m1, m2, m3 is probably a mistake"]);
}

#[test]
fn only_load_that_lasts_needs_action() {
    let speed = |name: &str, value| with("idle", &[(&format!("/members/1/speed/{name}"), value)]);
    assert_eq!(speed("slowApplies/increases", json!([0, 90, 4, 0, 0])), [""; 0]);
    assert_eq!(
        speed("slowApplies/increases", json!([1, 2, 0, 1, 1])),
        ["problem: requests take too long on m2"]
    );
    assert_eq!(
        speed("slowApplies/sinceStart", json!(39)),
        ["note: some requests took more than 100 ms on m2"]
    );
    assert_eq!(speed("slowWatchers", json!([0, 3, 3, 0, 1, 1])), [""; 0]);
    assert_eq!(
        speed("slowWatchers", json!([2, 3, 3, 1, 1, 1])),
        ["problem: watchers fall behind on m2"]
    );
    assert_eq!(
        speed("failedProposals/increases", json!([1, 1, 1, 0, 1])),
        ["note: writes fail on m2"]
    );
    assert_eq!(
        speed("failedProposals/increases", json!([9, 9, 9, 0, 9])),
        ["problem: writes fail on m2"]
    );
    assert_eq!(speed("unappliedEntries", json!([5100, 5000])), ["problem: writes pile up on m2"]);
}

#[test]
fn leader_changes_count_by_their_rate() {
    let after = |seconds: u64| {
        with(
            "idle",
            &[
                ("/members/*/speed/leaderChanges/sinceStart", json!(8)),
                ("/members/*/speed/uptimeSeconds", json!(seconds)),
            ],
        )
    };
    assert_eq!(after(1800), ["problem: the leader keeps changing"]);
    assert_eq!(after(7200), ["note: the leader changes often"]);
    assert_eq!(after(86_400), [""; 0]);
    let one = with("idle", &[("/members/2/speed/leaderChanges/sinceStart", json!(8))]);
    assert_eq!(one, ["problem: contact with the leader keeps breaking for m3"]);
}

#[test]
fn a_longer_heartbeat_allows_a_longer_link() {
    let verdicts = with(
        "slow-link-of-followers",
        &[("/members/*/settings/heartbeatMilliseconds", json!(300))],
    );
    assert_eq!(verdicts, ["note: the link between m2 and m3 is far slower than the others"]);
}

#[test]
fn history_needs_no_action_while_something_compacts() {
    let retention = ("/members/*/settings/autoCompactionRetention", json!("1h"));
    assert_eq!(
        with("uncompacted-without-keys", &[retention]),
        ["note: auto-compaction is configured, and has not compacted this history yet"]
    );
    let after = |seconds: u64| {
        let compacted = ("/members/*/database/compactedRevision", json!(2));
        with(
            "uncompacted-without-keys",
            &[compacted, ("/members/*/database/secondsWithoutCompaction", json!(seconds))],
        )
    };
    assert_eq!((after(300).len(), after(200_000).len()), (0, 1));
}

#[test]
fn free_pages_need_action_in_a_large_file() {
    let free = |file: u64, free: u64| {
        with(
            "idle",
            &[
                ("/members/0/database/fileBytes", json!(file << 20)),
                ("/members/0/database/freeBytes", json!(free << 20)),
            ],
        )
    };
    assert_eq!(free(100, 40), [""; 0]);
    assert_eq!(free(100, 90), ["note: most of the database file is free on m1"]);
    assert_eq!(free(500, 300), ["problem: most of the database file is free on m1"]);
}

#[test]
fn a_name_that_two_members_have_is_noted() {
    let mut measured = recorded("idle-3.5");
    measured["members"][1]["name"] = measured["members"][0]["name"].clone();
    assert!(verdicts(measured.clone()).concat().contains("are all named"));
    measured["members"][1]["name"] = "other".into();
    assert!(!verdicts(measured).concat().contains("are all named"));
}

#[test]
fn members_that_differ_from_the_file_take_one_line() {
    let told = |live: &str, file: &str| {
        let finding = members_differ(&file.notation(), &live.notation());
        finding.map(|it| it.to_string().replace("W0742: the members differ from the file: ", ""))
    };
    assert_eq!(told("voters=(m1* m2 m3!) learners=(m4?)", "m1 m2 m3 m4/learner"), None);
    for (file, difference) in [
        ("m1 m2/learner m4", "m3 is not in the file, m4 is not a member"),
        ("m1 m2 m3", "m2 is a learner"),
        ("m1 m2/learner m3:2390", "m3 has different peer URLs"),
    ] {
        assert_eq!(told("voters=(m1* m3) learners=(m2)", file).unwrap(), difference);
    }
}

fn checkup_page(name: &str, time: &str, examination: Examination) -> String {
    DoctorReport::new(name, time, diagnose(&examination), examination).html()
}

fn checkup_text(name: &str, time: &str, examination: Examination) -> String {
    DoctorReport::new(name, time, diagnose(&examination), examination).text(Depth::Normal)
}
