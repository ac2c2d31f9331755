//! What a plan says besides its steps, in every format and when it is read back.

use std::fs;

use etcdplan::internal::as_checked;
use etcdplan::internal::{DriverKind, Plan, SettingsPolicy, detailed_report, json, markdown};
use serde_json::json;

use crate::plans::{Inputs, inputs};
use crate::sessions;
use crate::shared::notation::Notation as _;

const THREE: &str = "voters=(m1* m2 m3)";

/// What `show` prints of the saved plan in each format that has words, the text first.
pub(crate) fn shown(inputs: &Inputs) -> [String; 5] {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plan.json"), json::write(&inputs.document())).unwrap();
    ["text", "markdown", "html", "github", "mermaid"].map(|format| {
        let told =
            sessions::run(folder.path(), &format!("etcdplan show plan.json --format {format}"));
        let (output, exit) = told.rsplit_once("exit code ").unwrap();
        assert_eq!(exit.trim(), "0", "{told}");
        // Mermaid has an entity for the underscore.
        output.trim_end().replace("#95;", "_")
    })
}

/// Whether the output has these words, wherever its lines break.
pub(crate) fn says(output: &str, words: &str) -> bool {
    output.replace('\n', " ").contains(words)
}

fn restart_with_settings(driver: DriverKind) -> Inputs {
    let mut inputs = inputs(THREE, "m1 m2 m3 --restart m3").without_record();
    inputs.topology.driver.kind = driver;
    let env = [("ETCD_SNAPSHOT_COUNT", "5000"), ("ETCD_LOGGER", ""), ("LOGIN", "hunter2")];
    let env = env.map(|(name, value)| (name.to_owned(), value.to_owned()));
    inputs.topology.members[2].host.env.extend(env);
    inputs.topology.members[1].host.env.insert("ETCD_MAX_WALS".into(), "9".into());
    inputs
}

#[test]
fn a_start_names_its_settings_and_no_value() {
    for driver in [DriverKind::Manual, DriverKind::Exec, DriverKind::Process, DriverKind::Ssh] {
        for output in shown(&restart_with_settings(driver)) {
            for name in ["ETCD_SNAPSHOT_COUNT", "ETCD_LOGGER", "LOGIN"] {
                assert!(output.contains(name), "{output}");
            }
            assert!(!output.contains("hunter2") && !output.contains("MAX_WALS"), "{output}");
            assert_eq!(says(&output, "drops any setting"), driver == DriverKind::Process);
        }
    }
}

#[test]
fn settings_that_are_only_checked_are_not_announced() {
    let mut inputs = restart_with_settings(DriverKind::Ssh);
    inputs.topology.host.settings = SettingsPolicy::Check;
    assert!(shown(&inputs).iter().all(|output| !output.contains("ETCD_SNAPSHOT_COUNT")));
}

#[test]
fn the_version_that_will_run_is_judged() {
    let bugs = |runs: &str, next: &str| {
        let live = format!("voters=(m1*@{runs} m2@{runs} m3@{runs})");
        let mut inputs = inputs(&live, "m1 m2 m3 --restart m3");
        inputs.topology.cluster.version = next.parse().ok();
        let plan = inputs.document();
        assert!(plan.applyable);
        let of_next = plan.findings.iter().find(|it| it.message.as_str().contains("plan starts"));
        of_next.map_or_default(ToString::to_string)
    };
    let back = bugs("3.5.30", "3.5.2");
    assert!(back.contains("13766") && back.contains("choose 3.5.37 or later"), "{back}");
    assert!(bugs("3.5.32", "3.6.8").contains("stale data"));
    assert!(bugs("3.5.16", "3.5.28").contains("only the `root` role"));
    assert_eq!(bugs("3.5.30", "3.5.29"), "");
    assert_eq!(bugs("3.5.16", "3.5.16"), "");
}

#[test]
fn a_variable_that_the_older_etcd_ignores_is_refused_without_ssh() {
    let mut inputs = inputs("voters=(m1*@3.5.30 m2@3.5.30 m3@3.5.30)", "m1 m2 m3");
    inputs.topology.cluster.version = "3.5.7".parse().ok();
    inputs.topology.members[0].host.env.insert("ETCD_TLS_MIN_VERSION".into(), "TLS1.3".into());
    let plan = inputs.document();
    assert!(!plan.applyable && plan.findings.iter().any(|finding| finding.code == "E0526"));

    inputs.topology.members[0].host.env.insert("ETCD_TLS_MIN_VERSION".into(), String::new());
    assert!(inputs.document().applyable);
}

#[test]
fn alternatives_to_steps_are_announced_only_where_they_can_occur() {
    for (live, wanted, expected) in [
        (THREE, "m1 m2 m3 m4", [false, false, false]),
        (THREE, "m1 m2 m3 --restart m3", [true, false, false]),
        (THREE, "m1 m2 m3 --restart m1", [false, false, false]),
        ("voters=(m1*) learners=(m2)", "m1", [false, false, false]),
        (THREE, "m1 m2@12/copy m3", [true, true, false]),
        (THREE, "m1 m2 m4", [true, false, true]),
        ("voters=(m1* m2 m3!)", "m1 m2 m4", [true, false, false]),
    ] {
        let mut inputs = inputs(live, wanted);
        inputs.topology.policy.wipe_removed = true;
        let [moves_leadership, others @ ..] = expected;
        for output in shown(&inputs) {
            let found = ["on its old host", "keeps the old data if"].map(|it| says(&output, it));
            assert_eq!(found, others, "{output}");
            assert!(!says(&output, "moves leadership"), "{output}");
        }
        let verbose = markdown(&detailed_report(&inputs.document()));
        assert_eq!(verbose.contains("first moves leadership"), moves_leadership, "{verbose}");
    }
}

/// The rows of the table of steps, with single spaces.
fn table(inputs: &Inputs) -> Vec<String> {
    let [text, ..] = shown(inputs);
    let rows = text.lines().skip_while(|line| !line.starts_with("Steps")).skip(1);
    let rows = rows.take_while(|row| !row.is_empty());
    rows.map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[test]
fn a_row_shows_the_result_of_its_step() {
    let expected = [
        "now 3 2 1",
        "+ 1 add m4 as a learner 3 2 1",
        "2 start m4 (by hand) 3 2 1",
        "~ 3 promote m4 when it is in sync 4 3 1",
        "`apply` then watches it for 10s",
        "+ 4 add m5 as a learner 4 3 1",
        "5 start m5 (by hand) 4 3 1",
        "~ 6 promote m5 when it is in sync 5 3 2",
    ];
    assert_eq!(table(&inputs(THREE, "m1 m2 m3 m4 m5")), expected);
}

#[test]
fn a_restart_shows_its_member_down_and_each_watch_follows_its_step() {
    let inputs = inputs(THREE, "m1 m2 m3 --restart m1 m2 m3");
    let expected = [
        "now 3 2 1",
        "1 restart m2 (by hand) 2/3 2 0",
        "`apply` then watches it for 10s",
        "2 restart m3 (by hand) 2/3 2 0",
        "3 move leadership from m1 to m2 3 2 1",
        "`apply` then watches the new leader for 10s",
        "4 restart m1 (by hand) 2/3 2 0",
        "afterwards 3 2 1",
    ];
    assert_eq!(table(&inputs), expected);
    for output in shown(&inputs) {
        assert_eq!(output.matches("then watches").count(), 2, "{output}");
    }
}

#[test]
fn notes_about_the_whole_plan_are_outside_the_table() {
    let note = "Each start drops any setting that the file lacks.";
    let [text, markdown, html, github, _] = shown(&restart_with_settings(DriverKind::Process));
    for output in [text, markdown] {
        assert!(output.contains(&format!("\n{note}\n\n")), "{output}");
    }
    assert!(html.rsplit("</table>").next().unwrap().contains(note), "{html}");
    assert!(github.contains(note) && !github.contains("afterwards"), "{github}");
}

#[test]
fn a_cluster_that_serves_reads_is_not_called_down() {
    let live = "voters=(m1* m2% m3%)".notation();
    let plan = crate::shared::planning::build(
        &"m1 m2 m3".notation(),
        &live,
        &crate::shared::planning::PlanOptions::default(),
    );
    let text = markdown(&etcdplan::internal::report_of_plan(&plan));
    assert!(text.contains("from here") && !text.contains("no quorum"), "{text}");
}

#[test]
fn no_changes_without_a_quorum_ends_with_the_outage() {
    for (live, words) in [
        ("voters=(m1^ m2! m3!)", "The cluster is down"),
        ("voters=(m1^ m2% m3%)", "The cluster may be down"),
    ] {
        let mut inputs = inputs(live, "m1 m2 m3");
        inputs.topology.driver.kind = DriverKind::Ssh;
        let [text, markdown, html, github, mermaid] = shown(&inputs);
        assert!(text.contains("\nNo changes.\n"), "{text}");
        for output in [text, markdown, github] {
            assert!(output.lines().last().unwrap().contains(words), "{output}");
        }
        assert!(html.split("<footer>").last().unwrap().contains(words) && mermaid.contains(words));
    }
    let serving = shown(&inputs("voters=(m1* m2 m3!)", "m1 m2 m3"));
    assert!(serving.iter().all(|output| !output.contains("is down")));
}

#[test]
fn the_removal_of_a_member_that_is_only_hidden_is_named() {
    for is_connected in [true, false] {
        let mut inputs = inputs("voters=(m1* m2 m3%)", "m1 m2 m4");
        inputs.recording.live.members[2].connected = is_connected;
        let findings = format!("{:?}", inputs.document().findings);
        assert_eq!(findings.contains("although it may be working"), is_connected, "{findings}");
    }
}

#[test]
fn the_change_comes_first_and_the_risk_is_said_once() {
    let mut inputs = inputs("voters=(m1*@3.5.30 m2@3.5.30 m3@3.5.30)", "m1 m2 m3");
    inputs.topology.cluster.version = "3.6.5".parse().ok();
    let [text, markdown, html, ..] = shown(&inputs);
    for output in [text, markdown, html] {
        let order = ["+ etcd 3.6.5", "Members", "W0304", "4 steps"];
        assert!(order.map(|words| output.find(words).unwrap()).is_sorted(), "{output}");
        assert_eq!(output.matches("so the quorum holds").count(), 1, "{output}");
    }
}

#[test]
fn only_a_verbose_plan_has_the_routine_remarks() {
    let desk = sessions::desk();
    for format in ["text", "markdown", "html"] {
        let has_remark = |flag| {
            let plan =
                format!("etcdplan plan -f replace.yaml --live live.json --format {format} {flag}");
            says(&sessions::run(desk.path(), &plan), "compares the hashes")
        };
        assert_eq!(["", "-v"].map(has_remark), [false, true]);
    }
}

#[test]
fn the_prepare_hook_is_not_shown_as_part_of_a_removal() {
    let desk = sessions::desk();
    let file = desk.path().join("replace.yaml");
    let more = "driver: { kind: ssh }\nhooks: { prepare: [provision] }\n";
    fs::write(&file, fs::read_to_string(&file).unwrap() + more).unwrap();
    let told = sessions::run(desk.path(), "etcdplan plan -f replace.yaml --live live.json");
    assert!(told.contains("\n\nBefore step 1, `apply` runs the `prepare` hook for `m4`"), "{told}");
    assert_eq!(told.matches("provision").count(), 1, "{told}");
}

#[test]
fn a_plan_from_recorded_hosts_says_what_only_a_live_plan_checks() {
    let text = fs::read("tests/fast/outages/debian.data-dir-changed.json").unwrap();
    let evidence = &serde_json::from_slice::<serde_json::Value>(&text).unwrap()["evidence"];
    let mut recording = evidence["live"].clone();
    recording["hosts"] = evidence["reports"].clone();
    let members = (1..=3).map(|n| {
        let url = |port| [format!("https://10.77.0.1{n}:{port}")];
        json!({ "name": format!("h{n}"), "peerURLs": url(2380), "clientURLs": url(2379) })
    });
    let file = json!({
        "apiVersion": "etcdplan/v2",
        "cluster": { "name": "bed" },
        "driver": { "kind": "ssh" },
        "hooks": { "beforeStop": ["drain"] },
        "members": members.collect::<Vec<_>>(),
    });
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("bed.yaml"), file.to_string()).unwrap();
    fs::write(folder.path().join("live.json"), recording.to_string()).unwrap();

    let plan = "etcdplan plan -f bed.yaml --live live.json --restart h1 -o plan.json";
    let note = "Not checked until `apply`: the hosts' current state and the hooks.";
    for command in [plan, "etcdplan show plan.json --format markdown"] {
        let told = sessions::run(folder.path(), command);
        assert!(says(&told, note), "{told}");
        assert_eq!(told.matches("ot checked until").count(), 1, "{told}");
    }

    // `apply` shows the plan after its own checks.
    let saved = Plan::from_json(&fs::read_to_string(folder.path().join("plan.json")).unwrap());
    let checked = markdown(&detailed_report(&as_checked(&saved.unwrap(), Vec::new(), None)));
    assert!(!checked.contains("ot checked until"), "{checked}");
}

#[test]
fn a_stop_after_only_the_backup_is_not_advised() {
    let mut inputs = inputs(THREE, "m1 m2@12/copy m3");
    inputs.topology.policy.backup_dir = Some("/backups".into());
    let [text, ..] = shown(&inputs);
    assert!(text.contains("1  save a backup") && !text.contains("--until"), "{text}");
}

#[test]
fn each_replacement_has_its_own_pause() {
    let pauses = |live, wanted| {
        let [text, ..] = shown(&inputs(live, wanted));
        text.matches("--until").count()
    };
    assert_eq!(pauses(THREE, "m1 m4 m5"), 2);
    assert_eq!(pauses("voters=(m1* m2 m3 m4 m5)", "m1 m2 m3"), 0);
}

#[test]
fn effects_stand_at_their_steps_and_the_summary_comes_last() {
    let desk = sessions::desk();
    let file = desk.path().join("replace.yaml");
    let more = "driver: { kind: ssh }\npolicy: { syncSettings: true }\nhost: { env: { GOGC: 50 } }\n\
                hooks: { beforeStop: [drain], afterStart: [undrain] }\n";
    fs::write(&file, fs::read_to_string(&file).unwrap() + more).unwrap();
    let told = sessions::run(desk.path(), "etcdplan plan -f replace.yaml --live live.json");
    insta::assert_snapshot!(told);
}

#[test]
fn an_upgrade_names_only_the_clients_that_it_can_lock_out() {
    for (runs, next, features, expected) in [
        ("3.5.16", "3.5.28", json!({ "authentication": true }), Some("must log in")),
        ("3.5.16", "3.5.30", json!({}), Some("must log in")),
        ("3.5.26", "3.6.9", json!({ "authentication": true }), Some("must log in")),
        ("3.5.16", "3.5.28", json!({ "authentication": false }), None),
        ("3.5.16", "3.5.27", json!({ "authentication": true }), None),
        ("3.5.28", "3.6.9", json!({ "authentication": true }), None),
        ("3.6.9", "3.7.0", json!({ "authentication": true }), None),
        ("3.5.30", "3.6.9", json!({ "v2Keys": "absent" }), Some("v2 API is gone")),
    ] {
        let mut inputs = inputs(&format!("voters=(m1*@{runs} m2@{runs} m3@{runs})"), "m1 m2 m3");
        inputs.topology.cluster.version = next.parse().ok();
        inputs.recording.evidence =
            serde_json::from_value(json!({ "features": features })).unwrap();
        let plan = inputs.document();
        let warning = plan.findings.iter().find(|finding| finding.code == "W0372");
        assert!(plan.applyable && warning.is_some() == expected.is_some(), "{runs} to {next}");
        assert!(
            warning.zip(expected).is_none_or(|(it, words)| it.message.as_str().contains(words))
        );
    }
}

#[test]
fn a_permanent_loss_of_fault_tolerance_is_a_warning() {
    for (live, wanted, expected) in [
        (THREE, "m1", Some("tolerates no failure")),
        (THREE, "m1 m2", Some("tolerates no failure")),
        ("voters=(m1* m2)", "m1", Some("tolerates no failure")),
        ("voters=(m1* m2 m3!)", "m1 m2", Some("tolerates no failure")),
        ("voters=(m1* m2 m3 m4 m5)", "m1 m2 m3", Some("tolerates only 1 failure")),
        ("voters=(m1* m2 m3 m4)", "m1 m2 m3", None),
        ("voters=(m1*)", "m2", None),
        (THREE, "m1 m2 m4", None),
    ] {
        let [text, markdown, html, ..] = shown(&inputs(live, wanted));
        for output in [text, markdown, html] {
            assert_eq!(output.contains("W0306"), expected.is_some(), "{output}");
            assert!(expected.is_none_or(|words| says(&output, words)), "{output}");
        }
    }
}

#[test]
fn a_verbose_plan_names_what_the_scripts_change_on_a_host() {
    for (driver, runs_scripts) in [("ssh", true), ("manual", true), ("process", false)] {
        let desk = sessions::desk();
        let file = desk.path().join("replace.yaml");
        let topology = fs::read_to_string(&file).unwrap();
        fs::write(&file, format!("{topology}driver: {{ kind: {driver} }}\n")).unwrap();

        let told = sessions::run(desk.path(), "etcdplan plan -f replace.yaml --live live.json -v");
        for effect in ["TimeoutStartSec=0", "daemon-reload", "disables the unit"] {
            assert_eq!(told.contains(effect), runs_scripts, "{told}");
        }
    }
}

#[test]
fn the_prepare_hook_is_shown_for_each_host_that_gets_a_member_without_data() {
    let cases = [
        (THREE, "m1 m2 m3 m4 m5", "m4 m5"),
        (THREE, "m1 m2 m3 --replace m3", "m3"),
        ("voters=(m1* m2 m3!)", "m1 m2 m4", "m4"),
        ("voters=(m1* m2 m3) learners=(m4?)", "m1 m2 m4", "m4"),
        (THREE, "m1 m2 m3 --restart m3", ""),
    ];
    for (live, wanted, prepared) in cases {
        let mut inputs = inputs(live, wanted);
        inputs.topology.hooks = serde_json::from_value(json!({ "prepare": ["./set-up"] })).unwrap();
        let prepared: Vec<_> = prepared.split_whitespace().collect();

        let document = serde_json::to_value(inputs.document()).unwrap();
        let named = document["requires"]["prepare"].as_array().cloned().unwrap_or_default();
        assert_eq!(named, prepared, "{wanted}");
        for output in shown(&inputs) {
            assert_eq!(output.matches("./set-up").count(), prepared.len(), "{output}");
        }
    }
}
