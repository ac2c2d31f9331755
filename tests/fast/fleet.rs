//! Commands for many clusters. The sessions are in `fleet.txt`.

use std::fs;

use etcdplan::internal::PlanDocument;
use tempfile::TempDir;

use crate::extends::write;
use crate::sessions::{desk, play, run};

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

/// The plans of the clusters that a list touches, after a command has edited the files.
fn planned(edit: &str, list: &str) -> Vec<PlanDocument> {
    let desk = fleet();
    write(&desk, "list", list);
    let plan = "etcdplan plan -f all --recursive --live seen --changed list --format json";
    let printed = run(desk.path(), &format!("{edit}\n{plan}"));
    assert!(!printed.contains("Error"), "{printed}");
    let plans = printed.lines().filter(|line| line.starts_with('{'));
    plans.map(|line| PlanDocument::from_json(line).unwrap()).collect()
}

#[test]
fn only_touched_clusters_are_planned() {
    for (list, clusters) in [
        ("", ""),
        ("README.md\nall/gone.yaml\neu.yaml\n\n", ""),
        ("all/shared.yaml", "dev-eu prod-eu prod-us"),
        ("all/prod/shared.yaml\0", "prod-eu prod-us"),
        ("all/dev", "dev-eu"),
        ("\u{feff}./all/prod/us.yaml\r\nseen/../all/dev/eu.yaml\r\n", "dev-eu prod-us"),
        ("odd\nall/shared.yaml\0", ""),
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
fn a_file_without_ids_may_be_a_new_cluster() {
    let desk = fleet();
    let run = |command| run(desk.path(), command);
    assert!(run("etcdplan plan -f all/dev").contains("plan -f all/dev/eu.yaml --bootstrap"));
    assert!(run("etcdplan plan -f all/dev/eu.yaml --bootstrap").contains("1  start m1"));
    run("sed -i 's/name: dev-eu/&, id: \"000000000000001d\"/' all/dev/eu.yaml");
    let pinned = run("etcdplan plan -f all/dev");
    assert!(pinned.contains("E0402") && !pinned.contains("--bootstrap"), "{pinned}");
}
