//! What 4c11215b stored for clusters on hosts: those with `install` and `tls`, and the recordings in a repository.

use std::fs;
use std::path::{Path, PathBuf};

use etcdplan::internal::{Disk, OriginalsFile, PullRequestComment, Recording};
use serde_json::Value;
use tempfile::TempDir;

use crate::released::{json, output};
use crate::sessions::run;

fn sample(name: &str) -> PathBuf {
    Path::new("tests/released/4c11215b").join(name)
}

/// Clones the sample's repository, and writes its recordings to `lines` with today's action.
fn repository() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let [bundle, action] =
        [sample("repository.bundle"), "action/run".into()].map(|it| fs::canonicalize(it).unwrap());
    let job = "GITHUB_ACTIONS=true GITHUB_SERVER_URL=https://forge.invalid GITHUB_WORKSPACE=. ETCDPLAN_CI_TOKEN=unused";
    let line = format!(
        "git clone --quiet --branch main '{}' . && {job} '{}' forge recordings | tail -n +2 >lines",
        bundle.display(),
        action.display()
    );
    assert_eq!(run(folder.path(), &line).trim(), "exit code 0");
    folder
}

#[test]
fn the_recordings_in_a_repository_are_planned_from() {
    let folder = repository();
    let plan = |file| run(folder.path(), &format!("etcdplan plan -f clusters/{file} --live lines"));
    let (seen, unseen) = (plan("bed.yaml"), plan("down.yaml"));
    assert!(seen.contains("No changes.") && seen.contains("exit code 0"), "{seen}");
    assert!(unseen.contains("no member of the cluster answers"), "{unseen}");
}

/// The pull request may be merged after etcdplan was upgraded.
#[test]
fn a_reviewed_change_of_certificates_keeps_its_id() {
    let folder = repository();
    fs::copy(sample("topologies/named.yaml"), folder.path().join("clusters/bed.yaml")).unwrap();
    let line =
        "etcdplan plan -f clusters/bed.yaml --live lines --no-refresh --format json >plan.json";
    run(folder.path(), line);
    let plan = json(folder.path().join("plan.json"));

    for (name, is_done) in [("planned", false), ("applied", true)] {
        let text = fs::read_to_string(sample(&format!("comments/{name}.md"))).unwrap();
        let comment = PullRequestComment::parse(&text).unwrap();
        assert_eq!(comment.to_string(), text);
        let review = comment.review(comment.files().next().unwrap().0);
        let shown = review.shown.unwrap();
        assert!(shown.footprint.is_some() && review.is_done == is_done, "{name}");
        assert_eq!(plan["changeID"], *shown.id, "{name}");
    }
}

/// Each of these fields has a default, so a reader that no longer knew it would say nothing.
#[test]
fn the_rare_parts_of_recordings_are_read() {
    for (file, field) in [
        ("recordings/kubespray.json", "kubespray"),
        ("recordings/kubespray.json", "otherVariables"),
        ("recordings/kubespray.json", "probedEntries"),
        ("recordings/rotating.json", "secretsDigest"),
        ("recordings/new-names.json", "newNames"),
        ("recordings/stopped-api-server.json", "apiServer"),
        ("recordings/unstarted-restore.json", "unstartedRestore"),
        ("recordings/continued-recovery.json", "lastRenamed"),
        ("recordings/continued-recovery.json", "continuedRecovery"),
        ("hosts/move.json", "intent"),
    ] {
        let read = Recording::from_json(&fs::read_to_string(sample(file)).unwrap()).unwrap();
        let (stored, read) = (json(sample(file)), serde_json::from_str(&read.to_json()).unwrap());
        assert_eq!(find(&read, field), Some(find(&stored, field).expect(field)), "{file}");
    }
}

/// The first value of a field, at any depth.
fn find<'v>(value: &'v Value, field: &str) -> Option<&'v Value> {
    match value {
        Value::Object(all) => {
            all.get(field).or_else(|| all.values().find_map(|it| find(it, field)))
        }
        Value::Array(all) => all.iter().find_map(|it| find(it, field)),
        _ => None,
    }
}

/// A plan opens only if all that was read gives its id again.
#[test]
fn the_rare_parts_of_plans_are_read() {
    for (name, field) in [
        ("bootstrap", "installs"),
        ("expired", "onlyRenews"),
        ("rotating", "caCertificates"),
        ("weaker", "listedDefaults"),
        ("reverted", "revertedMembers"),
        ("kept-quota", "keptQuotas"),
        ("stopped-api-server", "startApiServers"),
        ("lost", "unrelatedPeerPorts"),
    ] {
        let stored = json(sample(&format!("plans/{name}.json")));
        assert!(find(&stored, field).is_some(), "{name}");
        // Without its layout, the file's text no longer proves its id.
        let copy = tempfile::NamedTempFile::new().unwrap();
        fs::write(&copy, stored.to_string()).unwrap();
        output("show", copy.path(), &[0]);
    }
}

#[test]
fn the_originals_and_an_inspection_of_a_host_are_read() {
    for host in ["upgraded", "kubespray"] {
        let path = format!("hosts/{host}/var/lib/etcdplan/originals/etcd.service.json");
        let originals: OriginalsFile = serde_json::from_value(json(sample(&path))).unwrap();
        assert_eq!(serde_json::to_value(originals).unwrap(), json(sample(&path)));
    }

    let text = fs::read_to_string(sample("inspect.json")).unwrap();
    let disk = Disk::from_json(&"one".into(), &text).unwrap().unwrap();
    assert_eq!(
        json(sample("recordings/continued-recovery.json"))["clusterID"],
        disk.cluster.to_string()
    );
}
