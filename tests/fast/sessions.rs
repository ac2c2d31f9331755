//! The command line interface. Each case in `sessions.txt` has a command, its output and its exit code. Lines
//! of standard error begin with `2>`.

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs};

use etcdplan::internal::{FORMAT_VERSION, Observation, json};
use tempfile::TempDir;

use crate::shared::notation::Notation as _;

#[test]
fn sessions() {
    play("sessions.txt", include_str!("sessions.txt"), &desk());
}

/// Runs the commands of a file of sessions, and compares what they print with that file.
pub(crate) fn play(file: &str, stories: &str, desk: &TempDir) {
    let mut told = String::new();
    for line in stories.lines().filter(|line| line.starts_with(['$', '#'])) {
        writeln!(told, "{line}").unwrap();
        if let Some(command) = line.strip_prefix("$ ") {
            told += &run(desk.path(), command);
        }
    }
    crate::compare(file, stories, &told);
}

/// A folder with four topology files and two cluster recordings.
pub(crate) fn desk() -> TempDir {
    let desk = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(desk.path().join(name), text).unwrap();
    write("same.yaml", &topology(&[1, 2, 3]));
    write("replace.yaml", &topology(&[1, 2, 4]));
    write(
        "broken.yaml",
        &topology(&[1, 2, 3]).replace("peerURLs", "peerUrls").replace(":2379", ""),
    );
    write("even.yaml", &topology(&[1, 2]));
    for (name, cluster) in [("live", "voters=(m1* m2 m3)"), ("down", "voters=(m1* m2! m3)")] {
        let live: Observation = cluster.notation();
        let (format_version, observed_at) = (FORMAT_VERSION.into(), "2026-11-24T11:55:47Z".into());
        let recorded = Observation { format_version, observed_at, ..live };
        write(&format!("{name}.json"), &json::write(&recorded));
    }
    desk
}

fn topology(members: &[u8]) -> String {
    let member = |number| {
        format!(
            "  - name: m{number}\n    peerURLs: [http://10.0.0.{number}:2380]\n    \
             clientURLs: [http://10.0.0.{number}:2379]\n"
        )
    };
    let members: String = members.iter().map(member).collect();
    format!("apiVersion: etcdplan/v1\ncluster: {{ name: prod-eu }}\nmembers:\n{members}")
}

/// Runs a shell command with only `PATH`, `LANG` and `HOME` in its environment.
pub(crate) fn run(folder: &Path, line: &str) -> String {
    let program = Path::new(env!("CARGO_BIN_EXE_etcdplan")).parent().unwrap().to_owned();
    let path = env::join_paths([program, "/usr/bin".into(), "/bin".into()]).unwrap();
    let output = Command::new("sh")
        .args(["-c", line])
        .current_dir(folder)
        .env_clear()
        .envs([("PATH", path), ("LANG", "C.UTF-8".into()), ("HOME", folder.into())])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let mut told = String::from_utf8(output.stdout).unwrap();
    if !told.is_empty() && !told.ends_with('\n') {
        told += "(no end of line)\n";
    }
    for line in String::from_utf8(output.stderr).unwrap().lines() {
        told += format!("2> {line}").trim_end();
        told += "\n";
    }
    // Indent output lines that would otherwise be parsed as commands or comments.
    let told = told.replace("\n$", "\n $").replace("\n#", "\n #");
    format!("{told}exit code {}\n\n", output.status.code().unwrap())
}
