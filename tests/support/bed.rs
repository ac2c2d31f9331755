//! Machines with systemd, sshd and etcd, booted by the script `layout`. Hosts are numbered from 1 to 5.
//!
//! The functions work on the bed that `HOSTS` names, so each bed has a test process of its own.

pub mod cluster;
pub mod writers;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, thread};

use tokio::time::Instant;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../machines");

/// Only ends a test that hangs.
const PATIENCE: Duration = Duration::from_secs(600);

static IS_RENUMBERED: AtomicBool = AtomicBool::new(false);

/// Booted hosts. They are shut down on drop, unless `KEEP` is set.
#[derive(Debug)]
pub struct Bed {
    folder: PathBuf,
}

impl Bed {
    /// Boots five hosts in `folder`. The first three form a cluster.
    pub fn boot(folder: impl AsRef<Path>, layout: &str) -> Self {
        Self::boot_with(folder, layout, None)
    }

    /// The same with the etcd in the folder `etcd`.
    pub fn boot_with(folder: impl AsRef<Path>, layout: &str, etcd: Option<&Path>) -> Self {
        let bed = Self { folder: folder.as_ref().to_owned() };
        let etcd = etcd.map(|folder| ("ETCDPLAN_TEST_ETCD", folder));
        succeed(script("layout", &bed.folder).args(["up", layout]).envs(etcd));
        bed
    }

    /// Saves the CPU time of ssh's default key exchange and cipher. A benchmark must pay it, as users do.
    pub fn use_cheap_encryption(&self) {
        let config = self.folder.join("ssh/config");
        let cheap = "KexAlgorithms curve25519-sha256\nCiphers aes128-gcm@openssh.com\n";
        fs::write(&config, fs::read_to_string(&config).unwrap() + cheap).unwrap();
    }

    /// A command that runs this program again, on the hosts' network.
    pub fn enter(&self) -> Command {
        let mut command = script("hosts", &self.folder);
        command.arg("lan").arg(env::current_exe().unwrap());
        command
    }
}

impl Drop for Bed {
    fn drop(&mut self) {
        if env::var_os("KEEP").is_none() {
            succeed(script("hosts", &self.folder).arg("down"));
        }
    }
}

/// The address of a host.
pub fn address(i: usize) -> String {
    format!("10.77.0.{}{i}", if IS_RENUMBERED.load(Ordering::Relaxed) { 2 } else { 1 })
}

/// Gives the hosts that run other addresses, for the rest of this trial.
pub fn renumber(all: &[usize]) {
    for i in all {
        run(
            *i,
            &format!(
                "ip addr del 10.77.0.1{i}/24 dev eth0 && ip addr add 10.77.0.2{i}/24 dev eth0"
            ),
        );
    }
    IS_RENUMBERED.store(true, Ordering::Relaxed);
}

/// The folder with the hosts' files, including `ssh/config`, `ca.crt`, `client.crt` and `client.key`.
pub fn folder() -> PathBuf {
    env::var_os("HOSTS").unwrap().into()
}

/// Runs a shell command on a host as root, and returns what it prints.
pub fn run(i: usize, command: &str) -> String {
    hosts(&["in", &i.to_string(), "sh", "-c", command])
}

/// Like [`run`], with a file of this machine as standard input.
pub fn run_with_input(i: usize, command: &str, input: &Path) {
    let arguments = ["in", &i.to_string(), "sh", "-c", command];
    succeed(script("hosts", &folder()).args(arguments).stdin(File::open(input).unwrap()));
}

/// Writes a file on a host. An existing file keeps its owner and mode.
pub fn write(i: usize, path: &str, text: &str) {
    let text = shell_words::quote(text);
    run(i, &format!("mkdir -p $(dirname {path}) && printf %s {text} >{path}"));
}

/// Cuts the power of a host. Its peers are not told: their connections stay open.
pub fn cut(i: usize) {
    hosts(&["off", &i.to_string()]);
}

/// Moves a host and this folder onto two drives. From then on, [`cut`] loses all that was not synced.
pub fn give_drives(i: usize, folder: &str) {
    hosts(&["drives", &i.to_string(), folder]);
}

/// Powers a host on and waits until it accepts ssh logins.
pub fn power_on(i: usize) {
    hosts(&["on", &i.to_string()]);
}

/// Boots a host from an empty disk. It then has ssh and sudo, and nothing of etcd.
pub fn reinstall(i: usize) {
    hosts(&["reinstall", &i.to_string()]);
}

/// Reboots a host and waits until it accepts ssh logins.
pub fn reboot(i: usize) {
    hosts(&["reboot", &i.to_string()]);
}

/// Runs its arguments on a network that reaches only h5.
pub fn outside() -> Command {
    let mut command = script("hosts", &folder());
    command.arg("outside");
    command
}

/// Runs the script `static-pods`.
pub fn static_pods(arguments: &[&str]) {
    succeed(script("static-pods", &folder()).args(arguments));
}

/// Runs the script `engines`.
pub fn engines(arguments: &[&str]) {
    succeed(script("engines", &folder()).args(arguments));
}

/// The versions of etcd that the hosts have as images. Members begin with the first.
pub fn image_versions() -> [String; 2] {
    let versions = fs::read_to_string(folder().join("versions")).unwrap();
    versions.lines().map(str::to_owned).collect::<Vec<_>>().try_into().unwrap()
}

/// Asks again and again, until there is an answer.
pub fn wait_for<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(began.elapsed() < PATIENCE, "waited in vain for {what}");
        thread::sleep(Duration::from_millis(250));
    }
}

/// Runs a command that must succeed, and returns its standard output.
pub fn succeed(command: &mut Command) -> String {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert!(status.success(), "{command:?}: {stdout}{stderr}");
    stdout.into_owned()
}

fn hosts(arguments: &[&str]) -> String {
    succeed(script("hosts", &folder()).args(arguments))
}

fn script(name: &str, folder: &Path) -> Command {
    let mut command = Command::new(Path::new(SCRIPTS).join(name));
    command.env("HOSTS", folder);
    command
}
