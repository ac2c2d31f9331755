//! How `tests/run` chooses from `tests/jobs`.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

fn chosen(arguments: &str) -> Vec<String> {
    let output = Command::new("tests/choose-jobs").args(arguments.split(' ')).output().unwrap();
    assert!(output.status.success(), "{arguments}");
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

fn rows() -> impl Iterator<Item = &'static str> {
    include_str!("../jobs").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[test]
fn the_shards_have_every_job_once() {
    for count in [1, 7, 25] {
        let jobs: Vec<_> =
            (1..=count).flat_map(|it| chosen(&format!("--shard {it}/{count}"))).collect();
        assert_eq!(jobs.len(), rows().count());
        assert_eq!(BTreeSet::from_iter(&jobs).len(), jobs.len());
    }
}

#[test]
fn the_seeds_reach_every_slice_and_both_versions() {
    let slices = rows().filter(|row| row.starts_with("slice ")).count();
    let jobs: BTreeSet<_> =
        (0..2 * slices).flat_map(|seed| chosen(&format!("--all {seed}"))).collect();
    let count = |words: &str| jobs.iter().filter(|job| job.contains(words)).count();
    // The two slices of long tests come with both versions.
    assert_eq!((count("slice "), count("tier live quick")), (slices + 2, 2));
    assert_eq!((count("sweep "), count("$")), (0, 0));
}

#[test]
fn a_shard_that_does_not_exist_is_no_success() {
    for shard in ["0/4", "5/4", "1/0", "1", "a/b", "999/999"] {
        let output = Command::new("tests/choose-jobs").args(["--shard", shard]).output().unwrap();
        assert_eq!(output.status.code(), Some(64), "{shard}");
    }
}

#[test]
fn every_tier_has_a_job() {
    let jobs: Vec<_> = rows().chain(include_str!("../released/handover").lines()).collect();
    let runs = |target: &str, tier: &str| {
        let calls = jobs.iter().flat_map(|job| job.split("tests/tier ").skip(1));
        let lists = calls.filter_map(|call| call.strip_prefix(target)?.split_whitespace().next());
        lists.flat_map(|list| list.split(',')).any(|listed| listed == tier)
    };
    for target in ["lib", "fast", "live", "simulation"] {
        let folder = if target == "lib" { "src".into() } else { Path::new("tests").join(target) };
        for (path, text) in crate::sources(&folder) {
            for rest in text.lines().filter_map(|it| it.trim().strip_prefix("#[ignore = \"")) {
                let tier = rest.split([':', '"']).next().unwrap();
                assert!(runs(target, tier), "no job runs the tier `{tier}` of {}", path.display());
            }
        }
    }
}

/// Whether `tests/run` passes with this one job, in a checkout that has nothing to build.
fn passes(job: &str) -> bool {
    let checkout = tempfile::tempdir().unwrap();
    let at = |path: &str| checkout.path().join(path);
    for folder in ["tests/servers", "tools", "bin"] {
        fs::create_dir_all(at(folder)).unwrap();
    }
    for program in ["tests/servers/get", "tools/install", "bin/cargo"] {
        symlink("/bin/true", at(program)).unwrap();
    }
    for script in ["tests/run", "tests/choose-jobs"] {
        symlink(fs::canonicalize(script).unwrap(), at(script)).unwrap();
    }
    fs::write(at("tests/jobs"), format!("quick 1 {job}\n")).unwrap();

    let path = format!("{}:{}", at("bin").display(), env::var("PATH").unwrap());
    Command::new(at("tests/run")).env("PATH", path).output().unwrap().status.success()
}

#[test]
fn a_failed_job_fails_the_run_even_if_the_report_is_lost() {
    assert!(passes("true"));
    for job in ["false | cat", "false; true", r#"rm -r "${ETCDPLAN_TEST_SKIPS%/*}"; false"#] {
        assert!(!passes(job), "{job}");
    }
}
