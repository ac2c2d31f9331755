//! Runs the program as a script does, against a sandbox.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use support::{Network, Program};
use tempfile::TempDir;

/// A folder and a subnet of its own.
pub(crate) struct Desk {
    pub(crate) folder: TempDir,
    pub(crate) etcd: PathBuf,
    pub(crate) network: Network,
}

impl Desk {
    /// No sandbox runs yet.
    pub(crate) fn new(program: &Program) -> Self {
        Self::on(Network::free(), program)
    }

    pub(crate) fn on(network: Network, program: &Program) -> Self {
        Self { folder: tempfile::tempdir().unwrap(), etcd: program.path("etcd"), network }
    }

    /// A sandbox of three runs.
    pub(crate) fn with_sandbox(program: &Program) -> Self {
        let desk = Self::new(program);
        desk.start_sandbox(3);
        desk
    }

    /// Returns what `sandbox up` has printed.
    pub(crate) fn start_sandbox(&self, members: usize) -> String {
        let (first, etcd) = (self.address(0), self.etcd.display());
        self.run(
            &format!("sandbox up --members {members} --first-address {first} --etcd {etcd}"),
            0,
        )
    }

    /// The address of the member with this number in its name.
    pub(crate) fn address(&self, member: usize) -> String {
        format!("{}.{}", self.network, 11 + member)
    }

    pub(crate) fn client_url(&self, member: usize) -> String {
        format!("http://{}:2379", self.address(member))
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
        command.args(line.split_whitespace()).current_dir(self.folder.path()).env_clear();
        command.env("PATH", "/usr/bin:/bin:/usr/sbin:/sbin").env("HOME", self.folder.path());
        command.stdin(Stdio::null());
        command
    }

    /// Runs a command, asserts its exit code, and returns its output.
    pub(crate) fn run(&self, line: &str, code: i32) -> String {
        let output = self.command(line).output().unwrap();
        let told = [output.stdout, output.stderr].concat();
        let told = String::from_utf8(told).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}\n{told}");
        told
    }

    /// Writes an edited copy of a topology file of the sandbox.
    pub(crate) fn edit(&self, from: &str, to: &str, change: impl FnOnce(&mut serde_yaml::Value)) {
        let folder = self.folder.path().join("sandbox");
        let mut file = serde_yaml::from_slice(&fs::read(folder.join(from)).unwrap()).unwrap();
        change(&mut file);
        fs::write(folder.join(to), serde_yaml::to_string(&file).unwrap()).unwrap();
    }

    /// Writes a topology file that replaces `infra2` with another member.
    pub(crate) fn replace(&self, file: &str, name: &str) {
        let text = fs::read_to_string(self.folder.path().join("sandbox/topology.yaml")).unwrap();
        let host = format!(".1{}:", name.trim_start_matches("infra").parse::<u8>().unwrap() + 1);
        let text = text.replace("infra2", name).replace(".13:", &host);
        fs::write(self.folder.path().join("sandbox").join(file), text).unwrap();
    }
}

impl Drop for Desk {
    fn drop(&mut self) {
        let _ = self.command("sandbox down").output();
    }
}
