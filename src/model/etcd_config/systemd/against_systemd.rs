//! Compares the readers with systemd itself: `cargo test --lib against_systemd -- --ignored --nocapture`.
//!
//! It needs root, and boots one host. `SEEDS=1000..3000` chooses other units.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{Seek as _, Write as _};
use std::ops::Range;
use std::process::Command;

use crate::model::etcd_config::fixture::{BINARY, Host};
use crate::model::etcd_config::flags::EtcdFlags;
use crate::model::etcd_config::systemd::generated_units::{Generator, PROGRAM, VARIABLES};
use crate::model::etcd_config::{SettingName, SettingValues, SystemdManager, of_process};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/tmp/settings");

/// The source of a program that stands in for etcd, and prints its arguments and environment.
const STAND_IN: &str = r#"fn main() {
    let read = |name| std::fs::read_to_string(format!("/proc/self/{name}")).unwrap();
    print!("{}\x1f{}", read("cmdline"), read("environ"));
}"#;

/// The path and text of a drop-in that saves every service's output in `/out`.
const FOR_ALL: (&str, &str) =
    ("/etc/systemd/system/service.d/0.conf", "[Service]\nStandardOutput=truncate:/out/%n\n");

/// A booted host. It is taken down when this is dropped.
struct Bed;

impl Bed {
    fn boot() -> Self {
        let bed = Self;
        for arguments in [&["down"][..], &["prepare"], &["disk", "1"]] {
            run(Self::hosts().args(arguments), "");
        }
        let program = format!("{FOLDER}/h1/disk{PROGRAM}");
        std::fs::create_dir_all(program.trim_end_matches("etcd")).unwrap();
        let options = ["-", "-C", "target-feature=+crt-static", "-o", &program];
        run(Command::new("rustc").args(options), STAND_IN);
        run(Self::hosts().args(["on", "1"]), "");
        bed
    }

    fn hosts() -> Command {
        let mut command = Command::new(format!("{ROOT}/tests/machines/hosts"));
        command.env("HOSTS", FOLDER);
        command
    }

    fn shell(script: &str) -> String {
        run(Self::hosts().args(["in", "1", "sh", "-e"]), script)
    }

    fn manager() -> SystemdManager {
        SystemdManager {
            host_name: Self::shell("uname -n").trim().to_owned(),
            machine_id: Self::shell("cat /etc/machine-id").trim().to_owned(),
            environment: variables(Self::shell("systemctl show-environment").lines()),
        }
    }

    /// Writes the files of all units and starts them. Returns the arguments and environment that each fake etcd
    /// printed.
    fn start(hosts: &[Host]) -> Vec<String> {
        let mut script = "rm -rf /out; mkdir /out; cd /out\n".to_owned();
        let files: BTreeMap<_, _> = hosts.iter().flat_map(|host| &host.texts).collect();
        let folders = files.keys().map(|path| path.rsplit_once('/').unwrap().0);
        writeln!(script, "mkdir -p {}", shell_words::join(folders)).unwrap();
        for (path, text) in files.iter().filter(|(_, text)| **text != BINARY) {
            writeln!(script, "printf %s {} >{path}", shell_words::quote(text)).unwrap();
        }
        script += "systemctl daemon-reload\n";
        for some in hosts.chunks(20) {
            let names = shell_words::join(some.iter().map(|host| &host.names[0]));
            writeln!(script, "systemctl start {names} 2>/dev/null || true").unwrap();
            writeln!(script, "for unit in {names}; do cat $unit || true; printf '\\036'; done")
                .unwrap();
        }
        Self::shell(&script).split_terminator('\x1e').map(str::to_owned).collect()
    }
}

impl Drop for Bed {
    fn drop(&mut self) {
        Self::hosts().arg("down").status().unwrap();
    }
}

fn run(command: &mut Command, input: &str) -> String {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(input.as_bytes()).unwrap();
    file.rewind().unwrap();
    let output = command.stdin(file).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn variables<'a>(assignments: impl Iterator<Item = &'a str>) -> BTreeMap<String, String> {
    let pairs = assignments.filter_map(|assignment| assignment.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Describes how the started process differs from the settings read from its unit. Returns `None` if they match.
fn difference(host: &Host, printed: &str) -> Option<String> {
    let Some((arguments, environment)) = printed.split_once('\x1f') else {
        return Some("it did not start".to_owned());
    };
    let arguments: Vec<_> = arguments.split_terminator('\0').map(str::to_owned).collect();
    let environment = variables(environment.split('\0'));
    let is_wanted = |key: &SettingName| VARIABLES.contains(&key.as_str());
    let running = of_process(&arguments, &environment, is_wanted);
    let flags = EtcdFlags::parse(&arguments[1..]);
    let conflicts = flags.conflicts(|key| environment.contains_key(key.as_str()));
    let faults: Vec<_> = flags.faults.into_iter().chain(conflicts.into_values()).collect();

    let etcd = host.etcd();
    let mut stored: SettingValues = etcd.stored.values();
    stored.retain(|key, _| key.flag().is_some() || is_wanted(key));
    // A process does not know from which file a variable came.
    let expected_faults: Vec<_> =
        etcd.faults.iter().filter_map(|it| it.why.split("; the variable is in ").next()).collect();
    (stored != running || expected_faults != faults)
        .then(|| format!("read {stored:?} {expected_faults:?}\nbut {running:?} {arguments:?}"))
}

fn compare(hosts: &[Host]) -> usize {
    let printed = Bed::start(hosts);
    assert_eq!(printed.len(), hosts.len());
    let differing = hosts
        .iter()
        .zip(printed)
        .filter_map(|(host, output)| Some((host, difference(host, &output)?)));
    differing.inspect(|(host, difference)| println!("{:#?}\n{difference}\n", host.texts)).count()
}

fn seeds() -> Range<u64> {
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| "0..400".to_owned());
    let (start, end) = seeds.split_once("..").unwrap();
    start.parse().unwrap()..end.parse().unwrap()
}

#[test]
#[ignore = "long: boots a host with systemd, as root"]
fn the_process_gets_what_was_read_and_what_was_written() {
    let _bed = Bed::boot();
    let manager = Bed::manager();
    let (mut read, mut edited) = (Vec::new(), Vec::new());
    for seed in seeds() {
        let mut generator = Generator::new(seed);
        let mut host =
            Host { manager: manager.clone(), ..generator.host() }.and(FOR_ALL.0, FOR_ALL.1);
        let Some(Ok(etcd)) = host.service().map(|service| service.etcd) else { continue };
        read.push(host.clone());
        if host.apply(&generator.writes(&etcd.stored)).is_ok() {
            edited.push(host);
        }
    }

    let differing = [compare(&read), compare(&edited)];
    let [all, read, edited] = [seeds().count(), read.len(), edited.len()];
    println!(
        "{all} units, {read} understood, {edited} edited; {differing:?} differ before and after"
    );
    assert_eq!(differing, [0, 0]);
    assert!(2 * edited > all, "too many refusals to prove much");
}
