//! Reads data directories written by real servers, both intact and damaged. The cases are in `data.txt`.
//! `tests/live/recovery.rs` covers every etcd version.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use etcdplan::internal::{Disk, DiskState, Finding, ListedMember, Role, read_backup};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rustix::fs::{FlockOperation, flock};
use tempfile::TempDir;

use crate::shared::data::inspect;

/// The 3.4 directory belongs to m1, and its log starts at the first entry. The 3.7 one belongs to m4, a
/// learner that started from a snapshot. In that cluster, m1's id has a leading zero, which etcd omits.
const VERSIONS: [&str; 2] = ["3.4", "3.7"];

#[test]
fn directories() {
    let stories = include_str!("data.txt");
    let is_told = |line: &&str| !line.starts_with("  ");
    let told = stories.lines().filter(is_told).map(|line| match line.strip_prefix("# ") {
        Some(_) => format!("{line}\n"),
        None => format!("{line}\n{}\n", tell(line)),
    });
    let told: String = told.collect();
    crate::compare("data.txt", stories, &told);
}

fn tell(story: &str) -> String {
    let (version, damages) = story.split_once(": ").unwrap_or((story, ""));
    let folder = copy(version);
    let mut wal_dir = None;
    let mut running = None;
    for damage in damages.split(", ").filter(|damage| !damage.is_empty()) {
        let words: Vec<&str> = damage.split(' ').collect();
        let number = |word: usize| words[word].parse::<u64>().unwrap();
        let path = |word: usize| part(folder.path(), words[word]);
        match words[0] {
            "remove" => fs::remove_file(path(1)).unwrap(),
            "cut" => open(&path(1)).set_len(number(2)).unwrap(),
            "write" => open(&path(1)).write_all_at(&number(3).to_le_bytes(), number(2)).unwrap(),
            "rename" => {
                let (from, to) = (folder.path().join(words[1]), folder.path().join(words[2]));
                fs::rename(from, to).unwrap();
            }
            "--wal-dir" => wal_dir = Some(folder.path().join(words[1])),
            "run" => {
                let database = open(&path(1));
                flock(&database, FlockOperation::LockExclusive).unwrap();
                running = Some(database);
            }
            _ => panic!("unknown: {damage}"),
        }
    }
    let found = inspect(folder.path(), wal_dir.as_deref());
    drop(running);
    let folder = folder.path().display().to_string();
    match found {
        Ok(Some(disk)) => describe(&disk),
        Ok(None) => "  nothing".to_owned(),
        Err(finding) => format!("  {finding}").replace('\n', "\n  ").replace(&folder, "DIR"),
    }
}

fn describe(disk: &Disk) -> String {
    let names = |list: &[ListedMember], role| {
        let members = list.iter().filter(|member| member.role == role);
        let names = members.map(|it| it.name.as_deref().unwrap_or("?").to_owned());
        names.collect::<Vec<_>>().join(" ")
    };
    let [now, next] = [&disk.lists[0], &disk.lists[1]].map(|list| {
        format!("voters=({}) learners=({})", names(list, Role::Voter), names(list, Role::Learner))
    });
    let next = if now == next { String::new() } else { format!("\n  then: {next}") };
    let flaw = disk.flaw.map_or_default(|flaw| format!(", {flaw:?}"));
    let (last, proven) = (disk.log.end(), disk.log.committed);
    format!("  {:?}{flaw}: {last}, {proven} committed\n  {now}{next}", disk.state)
}

pub(crate) fn copy(version: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fast/data").join(version);
    for part in ["member/snap", "member/wal"] {
        fs::create_dir_all(folder.path().join(part)).unwrap();
        for file in fs::read_dir(from.join(part)).unwrap() {
            let name = file.unwrap().file_name();
            fs::copy(from.join(part).join(&name), folder.path().join(part).join(&name)).unwrap();
        }
    }
    folder
}

/// The file whose name ends with `db`, `snap` or `wal`.
pub(crate) fn part(folder: &Path, ending: &str) -> PathBuf {
    let folders = ["member/snap", "member/wal"].map(|part| fs::read_dir(folder.join(part)));
    let mut files = folders.into_iter().flatten().flatten().map(|file| file.unwrap().path());
    files.find(|path| path.to_str().unwrap().ends_with(ending)).unwrap()
}

fn open(path: &Path) -> File {
    File::options().read(true).write(true).open(path).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(0), failure_persistence: None, ..ProptestConfig::default() })]

    /// A damaged directory never reports more entries than the intact one, unless it also reports a flaw.
    #[test]
    fn a_damaged_directory_never_tells_more(
        version in 0..2_usize,
        ending in prop::sample::select(vec!["db", "snap", "wal"]),
        place in 0.0..1.0_f64,
        flip in prop::option::of(1..=255_u8),
    ) {
        let folder = copy(VERSIONS[version]);
        let whole = inspect(folder.path(), None).unwrap().unwrap();
        let path = part(folder.path(), ending);
        let mut bytes = fs::read(&path).unwrap();
        let place = (bytes.len() as f64 * place) as usize;
        match flip {
            Some(flip) => bytes[place] ^= flip,
            None => bytes.truncate(place),
        }
        fs::write(&path, &bytes).unwrap();
        if let Ok(Some(disk)) = inspect(folder.path(), None) {
            prop_assert!(disk.log.end() <= whole.log.end() || disk.flaw.is_some());
            prop_assert!(disk.log.committed <= whole.log.committed || disk.flaw.is_some());
        }
        let _ = read_backup(&path);
    }
}

/// The operator's own programs put data aside by renaming the whole directory.
#[test]
fn a_directory_that_was_renamed_is_found() {
    let folder = copy("3.4");
    let (place, aside) = (folder.path().join("etcd"), folder.path().join("etcd.00000000000000c1"));
    fs::create_dir(&aside).unwrap();
    fs::rename(folder.path().join("member"), aside.join("member")).unwrap();
    let found = inspect(&place, None).unwrap().unwrap();
    assert_eq!((found.state, found.flaw), (DiskState::PutAside, None));
    fs::rename(aside.join("member/wal"), folder.path().join("log.00000000000000c1")).unwrap();
    assert_eq!(inspect(&place, Some(&folder.path().join("log"))), Ok(Some(found)));
}

/// Log indexes restart in each cluster, so the cluster that was lost first may have the higher index.
#[test]
fn of_two_lost_clusters_the_last_one_counts() {
    let [first, second] = ["3.4", "3.5"].map(copy);
    let end = |folder: &TempDir| inspect(folder.path(), None).unwrap().unwrap().log.end();
    let (farthest, last) = (end(&first), end(&second));
    assert!(farthest > last);
    let log = File::open(first.path().join("member/wal")).unwrap();
    log.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    fs::rename(first.path().join("member"), second.path().join("member.00000000000000c1")).unwrap();
    fs::rename(second.path().join("member"), second.path().join("member.00000000000000c2"))
        .unwrap();
    assert_eq!(end(&second), last);
}

#[test]
fn a_backup_is_whole_or_refused() {
    let folder = copy("3.4");
    let path = part(folder.path(), "db");
    let backup = read_backup(&path).unwrap();
    assert_eq!((backup.index, backup.members.len()), (22, 3));
    let refused = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        let finding: Finding = read_backup(&path).unwrap_err();
        assert_eq!(finding.code, "E0475", "{finding}");
    };
    let database = fs::read(&path).unwrap();
    refused(&database[..database.len() - 512]);
    // `etcdctl snapshot save` appends a digest.
    let digest = <sha2::Sha256 as sha2::Digest>::digest(&database);
    let mut saved = [&database[..], &digest].concat();
    fs::write(&path, &saved).unwrap();
    assert_eq!(read_backup(&path).unwrap().index, backup.index);
    refused(&saved[..saved.len() - 1]);
    saved[database.len() / 2] ^= 1;
    refused(&saved);
}

#[test]
fn a_hole_of_any_size_in_the_log_is_damage() {
    for size in [4096, 2 << 20, 40 << 20] {
        let folder = copy("3.4");
        let path = part(folder.path(), "wal");
        let records = fs::read(&path).unwrap();
        let behind = u64::try_from(records.len().next_multiple_of(8)).unwrap() + size;
        let flaw = || inspect(folder.path(), None).unwrap().unwrap().flaw;
        open(&path).set_len(behind).unwrap();
        assert_eq!(flaw(), None);
        open(&path).write_all_at(&records, behind).unwrap();
        assert_eq!(flaw(), Some(etcdplan::internal::Flaw::BrokenLog), "{size}");
    }
}
