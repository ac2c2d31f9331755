//! Machines with systemd, sshd and etcd's package, booted by the script `hosts`.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use support::{Program, Tls};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines/hosts");

/// The settings from a provisioning tool: listen addresses and certificates.
const SETTINGS: &str = "# managed by provisioning
ETCD_LISTEN_PEER_URLS=https://ADDRESS:2380
ETCD_LISTEN_CLIENT_URLS=https://ADDRESS:2379,https://127.0.0.1:2379
ETCD_TRUSTED_CA_FILE=/etc/etcd/ca.crt
ETCD_CERT_FILE=/etc/etcd/server.crt
ETCD_KEY_FILE=/etc/etcd/server.key
ETCD_CLIENT_CERT_AUTH=true
ETCD_PEER_TRUSTED_CA_FILE=/etc/etcd/ca.crt
ETCD_PEER_CERT_FILE=/etc/etcd/server.crt
ETCD_PEER_KEY_FILE=/etc/etcd/server.key
ETCD_PEER_CLIENT_CERT_AUTH=true
";

/// Extra settings for the initial members.
const FIRST: &str = "ETCD_QUOTA_BACKEND_BYTES=4294967296
ETCD_ADVERTISE_CLIENT_URLS=https://ADDRESS:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://ADDRESS:2380
ETCD_INITIAL_CLUSTER=ALL
";

/// The test hosts, numbered from 1. They are shut down on drop, unless `KEEP` is set.
#[derive(Debug)]
pub(crate) struct Bed;

impl Bed {
    /// Boots `count` hosts. The first `members` of them form a cluster, each member named after its host.
    pub(crate) fn boot(count: usize, members: usize) -> Self {
        hosts(["down"]);
        hosts(["prepare"]);
        let program = &Program::all()[0];
        let base = folder().join("base");
        for name in ["etcd", "etcdctl"] {
            let to = base.join("usr/bin").join(name);
            let _ = fs::remove_file(&to);
            fs::copy(program.path(name), &to).unwrap();
            fs::set_permissions(to, fs::Permissions::from_mode(0o755)).unwrap();
        }
        let unit = Path::new(SCRIPT).with_file_name("etcd.service");
        fs::copy(unit, base.join("lib/systemd/system/etcd.service")).unwrap();
        let addresses = (1..=count).map(address).chain(["127.0.0.1".to_owned()]);
        Tls::MUTUAL.write(&folder(), addresses.collect());

        let cluster: Vec<_> =
            (1..=members).map(|i| format!("h{i}=https://{}:2380", address(i))).collect();
        for i in 1..=count {
            hosts(["disk", &i.to_string()]);
            let disk = folder().join(format!("h{i}/disk"));
            let mut settings = SETTINGS.replace("ADDRESS", &address(i));
            if i <= members {
                settings +=
                    &FIRST.replace("ADDRESS", &address(i)).replace("ALL", &cluster.join(","));
            }
            for dir in ["etc/default", "etc/etcd"] {
                fs::create_dir_all(disk.join(dir)).unwrap();
            }
            fs::write(disk.join("etc/default/etcd"), settings).unwrap();
            for file in ["ca.crt", "server.crt", "server.key"] {
                fs::copy(folder().join(file), disk.join("etc/etcd").join(file)).unwrap();
            }
        }
        let mut boots: Vec<_> = (1..=count).map(|i| on(i).spawn().unwrap()).collect();
        for boot in &mut boots {
            assert!(boot.wait().unwrap().success());
        }
        for i in 1..=count {
            run(i, "install -d -o etcd -g etcd -m 700 /var/lib/etcd");
            if i <= members {
                run(i, "systemctl enable -q etcd; systemctl start --no-block etcd");
            }
        }
        Self
    }
}

/// Runs a shell command on a host as root, and returns what it prints.
pub(crate) fn run(i: usize, command: &str) -> String {
    hosts(["in", &i.to_string(), "sh", "-c", command])
}

/// Cuts the power of a host.
pub(crate) fn cut(i: usize) {
    hosts(["off", &i.to_string()]);
}

/// Reboots a host and waits until it accepts ssh logins.
pub(crate) fn reboot(i: usize) {
    hosts(["reboot", &i.to_string()]);
}

impl Drop for Bed {
    fn drop(&mut self) {
        if std::env::var_os("KEEP").is_none() {
            hosts(["down"]);
        }
    }
}

/// The address of a host.
pub(crate) fn address(i: usize) -> String {
    format!("10.77.0.1{i}")
}

/// The folder with the hosts' files, including `ssh/config`, `ca.crt`, `client.crt` and `client.key`.
pub(crate) fn folder() -> PathBuf {
    let folder = std::env::var_os("HOSTS").map(PathBuf::from);
    folder.unwrap_or_else(|| Path::new(env!("CARGO_TARGET_TMPDIR")).join("hosts"))
}

/// A command that runs a program on the hosts' network.
pub(crate) fn lan(
    program: &Path,
    arguments: impl IntoIterator<Item = impl AsRef<OsStr>>,
) -> Command {
    let mut command = Command::new(SCRIPT);
    command.env("HOSTS", folder()).arg("lan").arg(program).args(arguments);
    command
}

fn on(i: usize) -> Command {
    let mut command = Command::new(SCRIPT);
    command.env("HOSTS", folder()).args(["on", &i.to_string()]).stdout(Stdio::null());
    command
}

/// Runs the script `static-pods`.
pub(crate) fn static_pods(arguments: &[&str]) {
    script("static-pods", arguments);
}

fn hosts<const N: usize>(arguments: [&str; N]) -> String {
    script("hosts", &arguments)
}

fn script(name: &str, arguments: &[&str]) -> String {
    let ran = Command::new(Path::new(SCRIPT).with_file_name(name))
        .env("HOSTS", folder())
        .args(arguments)
        .output()
        .unwrap();
    let told = |bytes| String::from_utf8_lossy(bytes).into_owned();
    assert!(ran.status.success(), "{arguments:?}: {}{}", told(&ran.stdout), told(&ran.stderr));
    told(&ran.stdout)
}
