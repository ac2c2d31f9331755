//! Decides from its dates whether a file has changed since a process read it.
//!
//! The modification time alone proves nothing: `cp -p`, `rsync -t` and `mv` keep it, and a link or a directory on the
//! path can be swapped without touching the file. Each of these sets the change time of an inode, which no tool keeps.

use crate::live::drivers::ssh::probe::session::ProbeAnswer;
use crate::model::etcd_config::FileTimes;

/// For how many milliseconds after a process has started a wrapper may still prepare its files, before it runs etcd.
pub(super) const STARTUP: i64 = 1000;

/// By how many milliseconds the times that one rename sets may differ.
const ONE_RENAME: i64 = 100;

/// A file, directory or link on a path.
struct Inode {
    is_directory: bool,
    modified: i64,
    changed: i64,
}

/// Parses the output of the shell function `path_times`.
pub(super) fn parse_file_times(record: &ProbeAnswer) -> Option<FileTimes> {
    let inodes: Vec<_> = record.all("inode").map(Inode::parse).collect::<Option<_>>()?;
    let (pairs, _) = inodes.as_chunks();
    let moves = pairs.iter().filter_map(|[directory, entry]| entry.moved_into(directory));
    let file = inodes.last()?;
    Some(FileTimes {
        // A copy from a host with a wrong clock may be dated in the future.
        written: file.modified.min(file.changed),
        moved: moves.max().unwrap_or_default(),
        inode: file.changed,
    })
}

/// Whether the content may differ from what a process has read that started at `began`.
pub(super) fn may_be_newer_than(times: FileTimes, began: i64) -> bool {
    times.written > began || times.moved.max(times.inode) > began + STARTUP
}

impl Inode {
    fn parse(line: &str) -> Option<Self> {
        let (kind, times) = line.split_once(' ')?;
        let (modified, changed) = times.split_once(' ')?;
        let (modified, changed) = (milliseconds(modified)?, milliseconds(changed)?);
        Some(Self { is_directory: kind == "d", modified, changed })
    }

    /// Returns when this inode may have been given its name. That also modifies its `directory`, unlike `chmod`.
    fn moved_into(&self, directory: &Self) -> Option<i64> {
        // A new entry sets both times of a directory, and a rename only its change time.
        let has_new_entry = self.is_directory && self.changed == self.modified;
        (!has_new_entry && directory.modified + ONE_RENAME >= self.changed).then_some(self.changed)
    }
}

/// Parses seconds with decimals into milliseconds. A `date` that does not know `%N` prints no digits for the decimals.
pub(super) fn milliseconds(seconds: &str) -> Option<i64> {
    let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));
    let fraction: String = fraction.chars().take_while(char::is_ascii_digit).take(3).collect();
    whole
        .parse::<i64>()
        .ok()?
        .checked_mul(1000)?
        .checked_add(format!("{fraction:0<3}").parse().ok()?)
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::{Duration, SystemTime};

    use super::*;
    use crate::live::drivers::script::probe_functions;

    fn shell(folder: &tempfile::TempDir, script: &str) -> String {
        let output = Command::new("sh").args(["-c", script]).current_dir(folder).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Each edit follows a process that started more than `STARTUP` after the files were set up.
    #[test]
    fn new_content_with_an_old_date_is_newer_than_the_process() {
        let edits = [
            ("cp -p staged/etcd.yml v1/etcd.yml", true),
            ("mv staged/etcd.yml v1/etcd.yml", true),
            ("ln -sf ../staged/etcd.yml v1/etcd.yml", true),
            ("ln -sfn staged data", true),
            ("mv -T link data", true),
            ("mv v1 old && mv staged v1", true),
            ("touch v1/other other", false),
            ("chmod 700 v1", false),
        ];
        let set_up = "mkdir v1 staged && touch -d tomorrow v1/etcd.yml && touch -d yesterday staged/etcd.yml &&
            ln -s v1 data && ln -s staged link && ln -s data current";
        let folders = edits.map(|_| tempfile::tempdir().unwrap());
        for folder in &folders {
            shell(folder, set_up);
        }
        let began = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap();
        std::thread::sleep(Duration::from_millis(1200));

        let ask =
            format!("file=$PWD/current/etcd.yml\n{}\npath_times \"$file\"", probe_functions());
        for ((edit, is_newer), folder) in edits.into_iter().zip(&folders) {
            shell(folder, edit);
            let times = parse_file_times(&ProbeAnswer(shell(folder, &ask))).unwrap();
            assert_eq!(may_be_newer_than(times, began), is_newer, "{edit}: {times:?} {began}");
        }
    }
}
