//! Every file that a release wrote still opens. The files are in `tests/released`, and never change.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use etcdplan::internal::{Disk, LastApply, OriginalsFile, RestoreMarker};
use serde_json::Value;

use crate::sessions;

/// The files in this folder of every release.
pub(crate) fn samples(folder: &str) -> Vec<PathBuf> {
    let entries = |folder: PathBuf| fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    let releases = entries("tests/released".into()).filter(|it| it.join("plans").is_dir());
    let mut files: Vec<_> = releases.flat_map(|release| entries(release.join(folder))).collect();
    files.sort();
    assert!(files.len() > 1, "{folder}");
    files
}

pub(crate) fn json(file: impl AsRef<Path>) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

/// What a command on a file prints, if it ends with one of these exit codes.
pub(crate) fn output(command: &str, file: &Path, exits: &[u8]) -> String {
    let line = format!("ETCDPLAN_PASSWORD=unused etcdplan {command} {}", file.display());
    let told = sessions::run(Path::new("."), &line);
    let (output, exit) = told.rsplit_once("exit code ").unwrap();
    assert!(exits.contains(&exit.trim().parse().unwrap()), "{line}\n{told}");
    output.to_owned()
}

#[test]
#[ignore = "exhaustive"]
fn topologies_are_valid() {
    for file in samples("topologies") {
        assert!(output("validate", &file, &[0]).contains(": valid\n"));
    }
}

#[test]
#[ignore = "exhaustive"]
fn recordings_plan() {
    for file in samples("recordings") {
        let told =
            output("plan -f tests/released/f22ab59/topologies/same.yaml -v --live", &file, &[0, 3]);
        for member in json(&file)["members"].as_array().unwrap() {
            assert!(told.contains(member["peerURLs"][0].as_str().unwrap()), "{told}");
        }
    }
}

/// A recording drops no intent in silence: the same command continues the plan that was stopped.
#[test]
fn unfinished_applies_are_continued() {
    let requests = [
        ("restart", "same.yaml --restart all"),
        ("replace", "same.yaml --replace infra1"),
        ("differing", "same.yaml --replace infra2"),
        ("move", "move.yaml"),
    ];
    let of = |release| requests.map(|request| (release, request));
    for (release, (name, request)) in support::releases_since("eb94a4a").flat_map(of) {
        let release = Path::new("tests/released").join(release);
        let file = |folder| release.join(format!("{folder}/unfinished-{name}.json"));
        let command =
            format!("plan --format json -f {}/topologies/{request} --live", release.display());
        let plan: Value =
            serde_json::from_str(&output(&command, &file("recordings"), &[0])).unwrap();
        let findings = plan["findings"].as_array().unwrap();
        let notice = findings.iter().find(|it| it["code"] == "W0421").expect(name);
        assert!(!notice["message"].as_str().unwrap().contains(": 0 of"), "{notice}");

        let saved = json(file("plans"));
        let done = plan["requires"]["continues"]["finishedSteps"].as_u64().unwrap();
        let done = usize::try_from(done).unwrap();
        assert_eq!(kinds_and_members(&plan), kinds_and_members(&saved)[done..], "{name}");
        assert_eq!(plan["steps"][0]["id"], saved["steps"][done]["id"], "{name}");
    }
}

fn kinds_and_members(plan: &Value) -> Vec<(&Value, &Value)> {
    let steps = plan["steps"].as_array().unwrap().iter();
    steps.map(|step| (&step["kind"], &step["member"])).collect()
}

#[test]
fn what_08b7438_left_of_a_downgrade_and_of_its_hooks_is_finished() {
    let plan = |file: &str, recording: &str| {
        let release = Path::new("tests/released/08b7438");
        let command = format!("plan -f {}/topologies/{file}.yaml --live", release.display());
        output(&command, &release.join(format!("recordings/{recording}.json")), &[0])
    };
    let downgrade = plan("to-3.5", "unfinished-downgrade");
    assert_eq!(downgrade.matches("with etcd 3.5.30").count(), 2, "{downgrade}");
    assert!(plan("hooks", "out-of-service").contains("[W0424]"));
}

/// The releases with change ids, reboots, `extends` and the record of settings.
fn with_change_ids() -> impl Iterator<Item = Release> {
    support::releases_since("6e237da").map(Release)
}

/// The same, and the later releases whose samples are only their new shapes.
fn with_pinned_ids() -> impl Iterator<Item = Release> {
    include_str!("../released/list").lines().skip_while(|name| *name != "6e237da").map(Release)
}

/// The plans of 6e237da that change or remove a recorded value, other than a secret's. Their ids lack the old value.
const CHANGE_A_RECORDED_VALUE: [&str; 2] = ["settings-changed", "settings-removed"];

/// The plans that are refused today: those of v1 files whose settings are not on record, one under a new name, and one that
/// drops a CA which is not on record.
const NOW_REFUSED: [(&str, &str); 6] = [
    ("exec", "E0216"),
    ("withheld", "E0216"),
    ("extends", "E0216"),
    ("uncompared", "E0216"),
    ("renamed", "E0549"),
    ("untrusting", "E0375"),
];

#[derive(Clone, Copy, Debug)]
struct Release(&'static str);

impl Release {
    fn folder(self) -> PathBuf {
        Path::new("tests/released").join(self.0)
    }

    fn saved_plan(self, name: &str) -> Value {
        json(self.folder().join(format!("plans/{name}.json")))
    }

    /// The arguments with which each plan was made from a recording, by the plan's name.
    fn requests(self) -> BTreeMap<String, String> {
        let text = fs::read_to_string(self.folder().join("requests.txt")).unwrap();
        let lines = text.lines().map(|line| line.split_once(": ").unwrap());
        lines.map(|(name, arguments)| (name.to_owned(), arguments.to_owned())).collect()
    }

    fn plan_today(self, arguments: &str) -> Value {
        let line = format!("etcdplan plan --format json {arguments} 2>/dev/null");
        let told = sessions::run(&self.folder(), &line);
        serde_json::from_str(told.rsplit_once("exit code ").unwrap().0).expect(&told)
    }
}

/// An open pull request holds the id of its review.
#[test]
#[ignore = "exhaustive"]
fn change_ids_stay() {
    for release in with_pinned_ids() {
        for (name, arguments) in release.requests() {
            if let Some((_, code)) = NOW_REFUSED.iter().find(|(refused, _)| *refused == name) {
                let today = release.plan_today(&arguments);
                assert_eq!(today["findings"][0]["code"], *code, "{release:?}: {name}");
            } else if release.0 != "6e237da" || !CHANGE_A_RECORDED_VALUE.contains(&name.as_str()) {
                let (today, saved) = (release.plan_today(&arguments), release.saved_plan(&name));
                // An id that does not cover secrets must not approve a plan that has some.
                let covers_secrets =
                    |plan: &Value| plan.pointer("/requires/secretDigests").is_some();
                let must_stay = covers_secrets(&today) == covers_secrets(&saved);
                let is_same = today["changeID"] == saved["changeID"];
                assert_eq!(is_same, must_stay, "{release:?}: {name}");
            }
        }
    }
}

#[test]
fn a_change_of_a_recorded_value_has_a_new_id() {
    let release = Release("6e237da");
    for name in CHANGE_A_RECORDED_VALUE {
        let (today, saved) =
            (release.plan_today(&release.requests()[name]), release.saved_plan(name));
        assert_eq!(today["requires"]["syncSettings"], saved["requires"]["syncSettings"], "{name}");
        assert_ne!(today["changeID"], saved["changeID"], "{name}");
    }
}

/// Such a plan is intact only if its id can be computed again. This also covers the plans that need a live cluster.
#[test]
#[ignore = "exhaustive"]
fn a_plan_with_sorted_keys_is_intact() {
    let copy = tempfile::NamedTempFile::new().unwrap();
    let has_ids = |file: &&PathBuf| with_pinned_ids().any(|it| file.starts_with(it.folder()));
    for file in samples("plans").iter().filter(has_ids) {
        let plan = json(file);
        assert_eq!(plan["applyable"], plan.get("changeID").is_some(), "{file:?}");
        fs::write(&copy, plan.to_string()).unwrap();
        println!("{}", file.display());
        output("show", copy.path(), &[0]);
    }
}

#[test]
fn shared_files_are_merged_as_they_were() {
    for release in with_change_ids() {
        let today = release.plan_today(&release.requests()["extends"]);
        assert_eq!(today["topology"], release.saved_plan("extends")["topology"]);
        let inherited = serde_json::json!({ "ETCD_LOG_LEVEL": "warn", "ETCD_MAX_WALS": "7" });
        assert_eq!(today["topology"]["members"][0]["host"]["env"], inherited);
    }
}

#[test]
fn unfinished_reboots_and_changes_of_settings_are_continued() {
    let restarted = |plan: &Value| -> Vec<_> {
        let steps = plan["steps"].as_array().unwrap().iter();
        steps.filter(|step| step["kind"] == "restart").map(|step| step["member"].clone()).collect()
    };
    // Each run has finished one member. The restart during which a run was killed is repeated.
    let runs = [
        ("unfinished-reboot", "unfinished-reboot", "reboot.yaml --reboot all"),
        ("settings-changed", "unfinished-settings", "settings-changed.yaml"),
        ("settings-changed", "killed-settings", "settings-changed.yaml"),
    ];
    for release in with_change_ids() {
        for (begun, recording, request) in runs {
            let plan =
                |live: &str| release.plan_today(&format!("--live {live} -f topologies/{request}"));
            let (path, begun) = (format!("recordings/{recording}.json"), release.saved_plan(begun));
            let mut rest = plan(&path);

            // The finished member restarts again only because its secret has no digest on record.
            if let Some(digest) = rest.pointer("/requires/secretDigests/infra0/S3_PASSWORD") {
                let mut again = restarted(&begun);
                again.rotate_left(1);
                assert_eq!(restarted(&rest), again, "{release:?}: {recording}");
                let recorded = format!("(withheld:{})", digest.as_str().unwrap());
                let text = fs::read_to_string(release.folder().join(&path)).unwrap();
                let copy = tempfile::NamedTempFile::new().unwrap();
                fs::write(&copy, text.replace("(withheld)", &recorded)).unwrap();
                rest = plan(copy.path().to_str().unwrap());
            }
            assert_eq!(restarted(&rest), restarted(&begun)[1..], "{release:?}: {recording}");
            assert_eq!(rest["requires"]["reboot"].is_null(), begun["requires"]["reboot"].is_null());
        }
    }
}

fn released_comment(release: &Release, name: &str) -> etcdplan::internal::PullRequestComment {
    let text = fs::read_to_string(release.folder().join(format!("comments/{name}.md"))).unwrap();
    let comment = etcdplan::internal::PullRequestComment::parse(&text).unwrap();
    assert_eq!(comment.to_string(), text);
    comment
}

#[test]
fn a_failure_of_an_earlier_release_is_a_stop() {
    for release in ["e5c277f0", "2985948c", "60abddbd"].map(Release) {
        let stops = |name| released_comment(&release, name).stops(None, "13").len();
        assert_eq!(["planned", "failed", "applied"].map(stops), [0, 1, 0]);
    }
}

#[test]
fn a_stop_keeps_its_commit() {
    let comment = released_comment(&Release("60abddbd"), "failed");
    let stop = etcdplan::internal::RolloutStop::At(comment.commit.clone().unwrap());
    assert_eq!(comment.stops(None, "13"), [stop]);
    assert!(comment.has_stopped("6001cf3c8b88", "12"));
}

#[test]
fn recorded_hosts_give_the_same_edits() {
    let release = Release("60abddbd");
    for (name, arguments) in release.requests() {
        let (today, saved) = (release.plan_today(&arguments), release.saved_plan(&name));
        assert_eq!(today["hosts"]["settings"], saved["hosts"]["settings"], "{name}");
    }
}

/// A revert restores the same values, and an unfinished change is continued or reverted with the same steps.
#[test]
fn recorded_originals_give_the_same_plans() {
    let release = Release("43f365d7");
    for (name, arguments) in release.requests() {
        let (today, saved) = (release.plan_today(&arguments), release.saved_plan(&name));
        for part in ["/hosts/settings", "/requires/syncSettings", "/minHealthyTime"] {
            assert_eq!(today.pointer(part), saved.pointer(part), "{name}: {part}");
        }
        assert_eq!(kinds_and_members(&today), kinds_and_members(&saved), "{name}");
    }
}

#[test]
fn v2_files_give_the_same_skippable_restarts_and_prepared_hosts() {
    let release = Release("a0fd078b");
    // The secret in `prepare` was recorded without a digest, so two members restart if needed, and one hands over.
    for (name, part, added) in
        [("skipped-restarts", "/skippableRestarts", 0), ("prepare", "/requires/prepare", 3)]
    {
        let (today, saved) =
            (release.plan_today(&release.requests()[name]), release.saved_plan(name));
        assert_eq!(today.pointer(part), Some(saved.pointer(part).unwrap()), "{name}");
        let steps = kinds_and_members(&today);
        assert_eq!(steps[..steps.len() - added], kinds_and_members(&saved), "{name}");
    }
}

/// `backup verify` finds the newest backup in a directory by its name, so an empty file is found, and fails.
#[test]
fn backups_are_found_by_their_names() {
    for name in include_str!("../released/a0fd078b/backups.txt").lines() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(name), "").unwrap();
        let told = output("backup verify --format json", folder.path(), &[1]);
        assert!(told.contains(&format!("/{name}\"")), "{told}");
    }
}

/// The program treats such a file as absent if it cannot parse it, so nothing else would report a change of format.
#[test]
fn the_originals_and_the_restore_marker_on_a_host_are_read() {
    let sample = |name| json(Release("43f365d7").folder().join("hosts").join(name));
    let originals: OriginalsFile = serde_json::from_value(sample("originals.json")).unwrap();
    assert_eq!(serde_json::to_value(originals).unwrap(), sample("originals.json"));
    let marker: RestoreMarker = serde_json::from_value(sample("restored.json")).unwrap();
    assert_eq!(serde_json::to_value(marker).unwrap(), sample("restored.json"));
}

/// A pull request may be planned, merged and re-run under three different releases.
#[test]
fn the_action_reads_the_markers_and_the_result_of_a_comment() {
    let read = |name: &str| {
        let comment = released_comment(&Release("e5c277f0"), name);
        let lines = comment.files().map(|(position, file)| {
            let review = comment.review(position);
            let down: Vec<_> =
                review.down_before.iter().flatten().map(ToString::to_string).collect();
            let (id, done, stopped) = (
                review.shown.unwrap().id,
                review.is_done,
                comment.has_stopped("6001cf3c8b88", "12"),
            );
            format!("{file} {id} done={done} stopped={stopped} down={}", down.concat())
        });
        lines.collect::<Vec<_>>()
    };
    let known = |[first, second]: [bool; 2], rest: &str| {
        [
            format!("clusters/first.yaml 22e2edd0c7ce549d5de867a68dd4237e done={first} {rest}"),
            format!("clusters/second.yaml 31c8864525297240a909918e53cfdf99 done={second} {rest}"),
        ]
    };
    assert_eq!(read("planned"), known([false; 2], "stopped=false down="));
    assert_eq!(read("failed"), known([true, false], "stopped=true down=b9cc57f8fd18b1d7"));
    assert_eq!(read("applied"), known([true; 2], "stopped=false down=b9cc57f8fd18b1d7"));
}

#[test]
fn the_markers_of_a_rollout_are_read() {
    let read = |name: &str| {
        let comment = released_comment(&Release("2985948c"), name);
        let reviews = comment.files().map(|(position, _)| {
            let review = comment.review(position);
            let shown = review.shown.unwrap();
            assert!(shown.footprint.is_some() && shown.stamp.is_some());
            (shown.is_change, review.is_done, comment.has_stopped("6001cf3c8b88", "12"))
        });
        reviews.collect::<Vec<_>>()
    };
    assert_eq!(read("planned"), [(false, false, false), (true, false, false)]);
    assert_eq!(read("failed"), [(false, true, true), (true, false, true)]);
    assert_eq!(read("applied"), [(false, true, true), (true, true, true)]);
}

#[test]
fn an_order_file_puts_the_clusters_in_its_order() {
    let told = output("validate", &Release("2985948c").folder().join("fleet"), &[0]);
    assert!(told.contains("first.yaml: valid") && !told.contains("etcdplan-order"), "{told}");
    let copy = tempfile::tempdir().unwrap();
    for name in ["first", "second"] {
        let recording = Release("2985948c").folder().join("recordings/healthy.json");
        fs::copy(recording, copy.path().join(format!("{name}.json"))).unwrap();
    }
    let command = format!("plan --live {} -f", copy.path().display());
    let told = output(&command, &Release("2985948c").folder().join("fleet"), &[0, 1, 3]);
    assert!(told.starts_with("second\n"), "{told}");
}

#[test]
fn a_recording_of_format_3_shows_whose_data_differs() {
    let file = Path::new("tests/released/eb94a4a/recordings/differing.json");
    assert_eq!(json(file)["formatVersion"], "3");
    let told = output("plan -f tests/released/eb94a4a/topologies/replace.yaml --live", file, &[3]);
    assert!(told.contains("the data of infra2 differs"), "{told}");
}

#[test]
#[ignore = "exhaustive"]
fn plans_are_shown_as_they_were_saved() {
    for file in samples("plans") {
        let saved = json(&file);
        let shown = |format| output(&format!("show --format {format}"), &file, &[0]);
        assert_eq!(serde_json::from_str::<Value>(&shown("json")).unwrap(), saved);

        let letters = |text: &str| text.replace(|c: char| !c.is_alphanumeric(), "");
        let text = letters(&shown("text -v"));
        let steps = saved["steps"].as_array().unwrap();
        let findings = ["findings", "refusals", "diagnostics"].map(|list| saved[list].as_array());
        let messages = findings.into_iter().flatten().flatten().map(|it| &it["message"]);
        for words in steps.iter().map(|step| &step["reason"]).chain(messages) {
            let words = words.as_str().unwrap();
            assert!(text.contains(&letters(words)), "{file:?} lacks {words}");
        }
        let graph = shown("dot");
        let heads = graph.lines().filter_map(|line| Some(line.split_once("[ label")?.0));
        let provided =
            ["installs", "tls"].map(|it| saved["hosts"][it].as_array().map_or(0, Vec::len));
        let is_unread = |line: &&str| line.contains("unless that host has");
        let others = provided.iter().sum::<usize>() + graph.lines().filter(is_unread).count();
        assert_eq!(heads.filter(|it| !it.contains("->")).count(), steps.len() + others, "{file:?}");
        assert!(shown("html").contains(saved["planID"].as_str().unwrap()));
    }
}

#[test]
#[ignore = "exhaustive"]
fn edited_plans_are_rejected() {
    let edited = tempfile::NamedTempFile::new().unwrap();
    for file in samples("plans") {
        fs::write(&edited, fs::read_to_string(&file).unwrap().replace(":2380", ":2381")).unwrap();
        // `apply` refuses every plan of format 1.
        let is_format_1 = file.starts_with("tests/released/7931256");
        for command in ["show", "apply --yes"].into_iter().take(if is_format_1 { 1 } else { 2 }) {
            assert!(output(command, edited.path(), &[1]).contains("[E0413]"));
        }
    }
}

#[test]
#[ignore = "exhaustive"]
fn journals_show_every_entry_and_their_plan() {
    for file in samples("journals") {
        let shown = output("show", &file, &[0]);
        let entries = shown.lines().filter(|line| line.starts_with("20")).count();
        assert_eq!(entries, fs::read_to_string(&file).unwrap().lines().count(), "{shown}");
        let text = fs::read_to_string(&file).unwrap();
        let first: Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
        let plan = first.get("plan").unwrap_or(&first["begin"][1]);
        let held = output("show --format json", &file, &[0]);
        assert_eq!(serde_json::from_str::<Value>(&held).unwrap(), *plan);
    }
}

#[test]
#[ignore = "exhaustive"]
fn unreadable_lines_of_a_journal_are_counted() {
    let damaged = tempfile::NamedTempFile::with_suffix(".jsonl").unwrap();
    for file in samples("journals") {
        let whole = fs::read(&file).unwrap();
        fs::write(&damaged, [b"\n{}\n", &*whole, b"{\"at\":\"\xc3"].concat()).unwrap();
        let shown = output("show", damaged.path(), &[0]);
        let warning = shown.strip_prefix(&output("show", &file, &[0])).unwrap();
        assert!(warning.contains("cannot read 2 lines") && warning.contains("first: line 2"));
    }
}

#[test]
fn what_is_stored_on_hosts_and_in_the_cluster_is_read() {
    let disk = include_str!("../released/f22ab59/inspect.json");
    let disk = Disk::from_json(&"infra3".into(), disk).unwrap().unwrap();
    assert_eq!((disk.cluster.to_string().as_str(), disk.lists[0].len()), ("2bc923b4f6bb45d3", 3));

    // This output has no member lists. It must not be taken for an empty data directory.
    let first = Disk::from_json(&"infra3".into(), include_str!("../released/7931256/inspect.json"));
    assert_eq!(first.unwrap_err().code, "E0133");

    let last = include_str!("../released/f22ab59/last-apply.json");
    let last: LastApply = serde_json::from_str(last).unwrap();
    assert_eq!(json("tests/released/f22ab59/plans/finish.json")["planID"], last.plan_id.as_str());
    assert!(!last.finished);

    let with_summary = include_str!("../released/60abddbd/last-apply.json");
    assert!(serde_json::from_str::<LastApply>(with_summary).unwrap().finished);
}

#[test]
fn what_eb94a4a_stored_on_hosts_and_in_the_cluster_is_read() {
    let file = |name: &str| Path::new("tests/released/eb94a4a").join(name);
    let disk = fs::read_to_string(file("inspect.json")).unwrap();
    let disk = Disk::from_json(&"infra3".into(), &disk).unwrap().unwrap();
    assert_eq!(json(file("recordings/dead.json"))["clusterID"], disk.cluster.to_string());
    assert_eq!(disk.lists[0].len(), 3);

    let last: LastApply = serde_json::from_value(json(file("last-apply.json"))).unwrap();
    assert_eq!(json(file("plans/finish.json"))["planID"], last.plan_id.as_str());
    assert!(!last.finished);
}
