//! Backups in compressed files and archives. The file is always called `kept`: its name tells nothing.

use std::fs;
use std::io::{Cursor, Write as _};
use std::process::Command;

use etcdplan::internal::{Backup, Finding, read_backup};
use flate2::Compression;
use flate2::write::GzEncoder;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use crate::data::{copy, part};

pub(crate) fn database() -> Vec<u8> {
    fs::read(part(copy("3.4").path(), "db")).unwrap()
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(content).unwrap();
    packed.finish().unwrap()
}

fn zip(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in files {
        archive.start_file(name, SimpleFileOptions::default()).unwrap();
        archive.write_all(content).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len().try_into().unwrap());
        header.set_mode(0o600);
        archive.append_data(&mut header, name, *content).unwrap();
    }
    archive.into_inner().unwrap()
}

/// Reads these bytes as a backup, which must leave nothing behind.
fn read(bytes: &[u8]) -> Result<Backup, Finding> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("kept");
    fs::write(&path, bytes).unwrap();
    let read = read_backup(&path);
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
    read.inspect(|backup| assert_eq!(backup.path, path.display().to_string()))
}

#[test]
fn the_digest_is_that_of_the_database_inside() {
    let database = database();
    let digest = read(&database).unwrap().sha256;
    let files = [("state.json", &b"{}"[..]), ("backup/etcd", &database)];
    let (first, second) = database.split_at(100);
    let in_parts = [gzip(first), gzip(second)].concat();
    for packed in [gzip(&database), in_parts, zip(&files), gzip(&tar(&files))] {
        assert_eq!(read(&packed).unwrap().sha256, digest);
        assert_eq!(read(&packed[..packed.len() - 5]).unwrap_err().code, "E0475");
    }
    assert_eq!(read(&gzip(b"text")).unwrap_err().code, "E0479");
}

#[test]
fn an_archive_holds_one_backup() {
    let database = database();
    let two = read(&zip(&[("monday", &database), ("tuesday", &database)])).unwrap_err().to_string();
    assert!(two.contains("it has `tuesday`") && two.contains("`unzip /"), "{two}");
    assert_eq!(read(&zip(&[])).unwrap_err().code, "E0493");
    let data = tar(&[("member/snap/db", &database), ("member/wal/0-0.wal", b"log")]);
    let data = read(&gzip(&data)).unwrap_err().to_string();
    assert!(data.contains("`tar -xf /") && data.contains("etcdplan salvage"), "{data}");
}

#[test]
fn an_archive_with_far_more_than_a_backup_is_refused() {
    let padded = [gzip(&database()), gzip(&vec![0; 1 << 20]).repeat(1000)].concat();
    let refusal = read(&padded).unwrap_err().to_string();
    assert!(refusal.contains("follow the end of its database"), "{refusal}");

    let mut header = tar::Header::new_gnu();
    header.set_size(5 << 30);
    header.set_cksum();
    let refusal =
        read(&[header.as_bytes(), &vec![0; 1 << 20][..]].concat()).unwrap_err().to_string();
    assert!(refusal.contains("more than 4 GiB"), "{refusal}");
}

#[test]
fn kubespray_backups_stand_for_their_snapshot() {
    let snapshot = database();
    let digest = read(&snapshot).unwrap().sha256;
    let v2_copy = fs::read("tests/fast/data/v2-copy.db").unwrap();
    assert_eq!(read(&v2_copy).unwrap_err().code, "E0479");

    let mut files = [
        ("b/member/snap/db", &v2_copy[..]),
        ("b/member/wal/0-0.wal", b"log"),
        ("b/snapshot.db", &snapshot),
    ];
    for _ in 0..2 {
        for packed in [tar(&files), gzip(&tar(&files)), zip(&files)] {
            assert_eq!(read(&packed).unwrap().sha256, digest);
        }
        files.reverse();
    }

    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("snapshot.db"), &snapshot).unwrap();
    assert_eq!(read_backup(folder.path()).unwrap().sha256, digest);

    // A real data directory may be newer than a snapshot that was left in it.
    files[0].1 = &snapshot;
    assert!(read(&tar(&files)).unwrap_err().to_string().contains("etcdplan salvage"));
    fs::create_dir_all(folder.path().join("member/snap")).unwrap();
    fs::write(folder.path().join("member/snap/db"), &snapshot).unwrap();
    assert!(read_backup(folder.path()).unwrap_err().to_string().contains("name the backup file"));
}

#[test]
fn other_formats_are_named_with_the_command_that_unpacks_them() {
    let heads = [("xz", &b"\xfd7zXZ\0"[..]), ("zstd", b"\x28\xb5\x2f\xfd"), ("bzip2", b"BZh9")];
    for (format, head) in heads {
        let told = read(head).unwrap_err().to_string();
        assert!(told.contains(&format!("with {format}\n  help: unpack it first: `{format} -dc <")));
    }
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("last night");
    fs::write(&path, tar(&[("backup.db", &database()), ("other.db", &database())])).unwrap();
    let told = read_backup(&path).unwrap_err();
    let hint = told.help[0].text();
    let command = hint.as_str().split('`').nth(1).unwrap();
    support::assert_succeeds(Command::new("sh").args(["-c", command]).current_dir(&folder));
    read_backup(&folder.path().join("backup.db")).unwrap();
}

#[test]
fn a_script_for_a_person_takes_no_packed_backup() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("kept");
    fs::write(&path, gzip(&database())).unwrap();
    let file = "apiVersion: etcdplan/v1\ncluster: { name: t }\ndriver: { kind: manual }\nmembers:\n\
        - { name: m1, peerURLs: ['http://127.0.0.1:2'], clientURLs: ['http://127.0.0.1:1'] }\n";
    fs::write(folder.path().join("t.yaml"), file).unwrap();
    let mut recover = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    recover.args(["recover", "-f", "t.yaml", "--backup", "kept"]).current_dir(&folder);
    let told = String::from_utf8(recover.output().unwrap().stderr).unwrap();
    assert!(told.contains("`gzip -dc < kept > backup.db`"), "{told}");
}
