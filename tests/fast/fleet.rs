//! Commands for many clusters. The sessions are in `fleet.txt`.

use std::fs;

use etcdplan::internal::Plan;
use serde_json::Value;
use tempfile::TempDir;

use crate::extends::write;
use crate::sessions::{desk, play, run};
use crate::{ci_job, released};

/// Three clusters below `all`, with their recordings below `seen`. Nothing listens at their addresses.
fn fleet() -> TempDir {
    let desk = desk();
    let read = |name| fs::read_to_string(desk.path().join(name)).unwrap();
    write(&desk, "all/shared.yaml", "apiVersion: etcdplan/v1\n");
    write(&desk, "all/prod/shared.yaml", "apiVersion: etcdplan/v1\nextends: ../shared.yaml\n");
    for (number, name, up) in [(1, "dev/eu", "../"), (2, "prod/eu", ""), (3, "prod/us", "")] {
        let own = |name| read(name).replace("10.0.0.", &format!("127.99.{number}."));
        let file = own("same.yaml").replace("prod-eu", &name.replace('/', "-"));
        write(&desk, &format!("all/{name}.yaml"), format!("{file}extends: {up}shared.yaml\n"));
        let live = own("live.json").replace("0001d", &format!("000{number}d"));
        write(&desk, &format!("seen/{name}.json"), live);
    }
    desk
}

#[test]
fn sessions() {
    play("fleet.txt", include_str!("fleet.txt"), &fleet());
}

#[test]
fn each_line_of_a_fleet_recording_concerns_only_its_own_cluster() {
    let desk = fleet();
    let down = run(desk.path(), "etcdplan observe -f all --recursive >down.jsonl");
    assert!(down.ends_with("exit code 1\n\n"), "{down}");
    let lines = fs::read_to_string(desk.path().join("down.jsonl")).unwrap();
    let files = lines.lines().map(|it| serde_json::from_str::<Value>(it).unwrap()["file"].clone());
    assert_eq!(
        files.collect::<Vec<_>>(),
        ["all/dev/eu.yaml", "all/prod/eu.yaml", "all/prod/us.yaml"]
    );

    // The file of prod-eu has been renamed since, and the last line is cut off.
    let mut seen = released::json(desk.path().join("seen/prod/eu.json"));
    seen["file"] = "all/old.yaml".into();
    write(&desk, "live.jsonl", format!("{}\n{seen}\n{{\"file\":", lines.lines().next().unwrap()));
    let told = run(desk.path(), "etcdplan plan -f all --recursive --live live.jsonl");
    for text in [
        "the cluster of `all/dev/eu.yaml` was down at",
        "prod-eu\n",
        "No changes.",
        "there is no recording of `all/prod/us.yaml`",
    ] {
        assert!(told.replace('`', "").contains(&text.replace('`', "")), "{text}\n{told}");
    }
}

#[test]
fn a_recording_that_serves_no_cluster_is_reported_once() {
    let desk = fleet();
    for live in ["missing.jsonl", "missing/", "live.json"] {
        let told = run(desk.path(), &format!("etcdplan plan -f all --recursive --live {live}"));
        assert_eq!(told.matches("Error").count(), 1, "{told}");
        assert!(told.contains(live) && told.ends_with("exit code 1\n\n"), "{told}");
    }
}

/// The plans of the clusters that a list touches, after a command has edited the files.
fn planned(edit: &str, list: &str) -> Vec<Plan> {
    let desk = fleet();
    write(&desk, "list", list);
    let plan = "etcdplan plan -f all --recursive --live seen --changed list --format json";
    let printed = run(desk.path(), &format!("{edit}\n{plan}"));
    assert!(!printed.contains("Error"), "{printed}");
    let plans = printed.lines().filter(|line| line.starts_with('{'));
    plans.map(|line| Plan::from_json(line).unwrap()).collect()
}

#[test]
fn a_path_may_be_absolute_or_have_spaces_and_commas() {
    let rename =
        "for f in all/dev/eu.yaml seen/dev/eu.json; do mv $f \"${f%/*}/eu, old.${f##*.}\"; done";
    assert_eq!(planned(rename, "all/dev/eu, old.yaml\n").len(), 1);
    assert_eq!(planned("echo $PWD/all/dev/eu.yaml >list", "").len(), 1);
}

#[test]
fn a_list_in_another_form_is_refused() {
    let desk = fleet();
    let is_refused = |command: &str| {
        let told = run(desk.path(), command);
        told.contains("git diff --name-only") && told.ends_with("exit code 1\n\n")
    };
    for list in [
        "all/dev/eu.yaml all/prod/eu.yaml",
        "gone.txt,./all/dev/eu.yaml",
        "all/dev all/prod",
        "same.yaml live.json",
        "all/dev/eu.yaml all/prod/eu.yaml\0",
        "gone.txt\nall/dev/eu.yaml\n\0",
        r#"["all/dev/eu.yaml"]"#,
        "[\n  \"README.md\"\n]",
        "[all/dev/eu.yaml]",
        "- all/dev/eu.yaml",
        "M\tall/dev/eu.yaml",
        " M README.md",
        "?? all/dev/\0",
        "1\t1\tall/dev/eu.yaml\0",
        " all/dev/eu.yaml | 2 +-",
        "diff --git a/all/dev/eu.yaml b/all/dev/eu.yaml",
        "/another/checkout/all/dev/eu.yaml",
        "all\\dev\\eu.yaml",
        "all/dev/*.yaml",
        "a/all/dev/eu.yaml\nb/all/dev/eu.yaml",
        "all/dev/{old => eu}.yaml",
        "all/{old => dev}/eu.yaml",
        "dev/eu.yaml",
        "eu.yaml\0gone.txt\0",
        "../dev/eu.yaml",
    ] {
        write(&desk, "list", list);
        assert!(
            is_refused("etcdplan plan -f all --recursive --live seen --changed list"),
            "{list}"
        );
    }
    // PowerShell's `>`, and then `>>` of another shell.
    write(&desk, "list", b"\xff\xfea\0\n\0all/dev/eu.yaml\n");
    assert!(is_refused("etcdplan plan -f all --recursive --live seen --changed list"));
    // This is git's output without `--relative`.
    assert!(is_refused("cd all; echo all/dev/eu.yaml | etcdplan plan -f dev --changed -"));
}

#[test]
fn every_job_refuses_an_undefined_order() {
    let desk = fleet();
    write(&desk, "job.json", ci_job::in_pull_request().to_string());
    write(&desk, "forge", "");
    let ci =
        |command: &str| run(desk.path(), &format!("etcdplan ci {command} --recursive <job.json"));

    for command in ["plan", "apply --yes", "manual --yes", "order"] {
        for files in ["-f all", "-f same.yaml -f all"] {
            let told = ci(&format!("{command} {files}"));
            assert!(told.contains("[E0143]") && told.ends_with("exit code 1\n\n"), "{told}");
        }
    }
    assert_eq!(ci("order -f all/dev -f all"), "exit code 0\n\n");
    write(&desk, "all/etcdplan-order.txt", "dev\nprod\n");
    assert_eq!(ci("order -f all"), "exit code 0\n\n");
}

#[test]
fn only_touched_clusters_are_planned() {
    for (list, clusters) in [
        ("", ""),
        ("README.md\nall/gone.yaml\neu.yaml\n\n", ""),
        ("all/shared.yaml", "dev-eu prod-eu prod-us"),
        ("all/prod/shared.yaml\0", "prod-eu prod-us"),
        ("all/dev", "dev-eu"),
        ("dev/eu.yaml\0all/dev/eu.yaml\0", "dev-eu"),
        ("a/gone.yaml\ndev/gone.yaml", ""),
        ("\u{feff}./all/prod/us.yaml\r\nseen/../all/dev/eu.yaml\r\n", "dev-eu prod-us"),
        ("gone file.txt\nall/a, b.yaml\nold/all/dev/eu.yaml\nA note\n[id].tsx\n/gone/eu.yaml", ""),
        ("odd\n\"name\"\\\0copy of all/shared.yaml\0", ""),
        ("M\0all/dev/eu.yaml\0", "dev-eu"),
        // UTF-16 without its mark lists `/`, which skips no cluster.
        ("a\0l\0l\0/\0d\0e\0v\0", "dev-eu prod-eu prod-us"),
    ] {
        let plans = planned("", list);
        let names: Vec<_> = plans.iter().map(|plan| &*plan.topology.cluster.name).collect();
        assert_eq!(names.join(" "), clusters, "{list}");
    }
}

#[test]
fn an_unchanged_file_for_the_same_cluster_counts() {
    let with_id = |id| format!("s/name: dev-eu/&, id: \"00000000000000{id}\"/");
    for (edit, is_same) in [
        (String::new(), true),
        (with_id("1d") + "; s/127.99/127.98/", true),
        (with_id("9d"), false),
        ("s/127.99/127.98/".to_owned(), false),
    ] {
        let copy = format!("sed '{edit}' all/dev/eu.yaml > all/dev/copy.yaml");
        let [plan] = &planned(&copy, "all/dev/eu.yaml")[..] else { panic!("{edit}") };
        assert_eq!(plan.findings.iter().any(|finding| finding.code == "E0142"), is_same, "{edit}");
        assert_eq!(plan.change_id().is_none(), is_same, "{edit}");
    }
}

#[test]
fn endpoints_are_advised_as_a_flag_only_for_one_file() {
    let desk = fleet();
    for (command, advice) in [
        ("plan -f all --recursive", "`connect.endpoints`"),
        ("observe -f all/prod", "`connect.endpoints`"),
        ("backup -f all/prod/eu.yaml -f all/prod/us.yaml", "`connect.endpoints`"),
        ("plan -f all/prod/eu.yaml", "`--endpoints`"),
    ] {
        let told = run(desk.path(), &format!("etcdplan {command}"));
        assert!(told.contains(&format!("name one: {advice}")), "{told}");
    }
}

#[test]
fn a_file_without_ids_may_be_a_new_cluster() {
    let desk = fleet();
    let run = |command| run(desk.path(), command);
    assert!(run("etcdplan plan -f all/dev").contains("plan -f all/dev/eu.yaml --bootstrap"));
    assert!(run("etcdplan plan -f all/dev/eu.yaml --bootstrap").contains("1  start m1"));
    run("sed -i 's/name: dev-eu/&, id: \"000000000000001d\"/' all/dev/eu.yaml");
    let pinned = run("etcdplan plan -f all/dev");
    assert!(pinned.contains("E0402") && !pinned.contains("--bootstrap"), "{pinned}");
}
