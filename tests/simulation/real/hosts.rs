//! The hosts of one life: folders and processes on this machine, each with its own address and its own etcd.
//!
//! ```text
//! bin/            the scripts
//! releases/       a link to each version of etcd
//! hosts/m2/IP/    the disk of a host, as the driver `process` lays it out
//! machines/2/     what else is true of that host: the installed etcd, the stored settings, its faults
//! drained/        a file for each member that the load balancer sends no client to
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use support::{Program, Servers};
use tempfile::TempDir;

use crate::story::{Entry, File, MINORS, release};

/// The folder of each minor version.
static RELEASES: LazyLock<BTreeMap<u16, Program>> = LazyLock::new(|| {
    MINORS.map(|minor| (minor, Program::release(&release(minor).to_string()))).collect()
});

/// The generator puts the member `m2` on host 2 or 12.
pub fn numbers() -> impl Iterator<Item = u8> {
    (1..20).filter(|number| *number != 10)
}

pub struct Hosts {
    /// The first three numbers of each address.
    pub network: String,
    pub root: PathBuf,
    pub gone: BTreeSet<u8>,
    folder: TempDir,
    /// Reserves the subnet.
    _claim: Servers,
}

impl Hosts {
    /// Starts the members of a file as a new cluster, without etcdplan.
    pub fn new(file: &File) -> Self {
        let (claim, folder) =
            (Servers::start(&RELEASES[&file.minor], 0, None, &[]), TempDir::new().unwrap());
        let network = claim.address(0).strip_suffix(".0").unwrap().to_owned();
        let root = folder.path().canonicalize().unwrap();
        let hosts = Self { network, root, gone: BTreeSet::new(), folder, _claim: claim };
        for name in ["bin", "releases", "drained", "machines/spare"] {
            fs::create_dir_all(hosts.root.join(name)).unwrap();
        }
        let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/simulation/real/scripts");
        for name in ["etcd", "hook", "moment", "service", "sh"] {
            link(&scripts.join(name), &hosts.root.join("bin").join(name));
        }
        link(&scripts.join("etcd"), &hosts.root.join("bin/etcdutl"));
        for minor in MINORS {
            link(&release_folder(minor), &hosts.root.join(format!("releases/{}", release(minor))));
        }
        for number in numbers() {
            fs::create_dir(hosts.fact(number, "")).unwrap();
            link(&hosts.home(number), &hosts.fact(number, "home"));
        }
        hosts.install_everywhere(file.minor);
        file.members.iter().for_each(|entry| hosts.found(*entry, file));
        hosts
    }

    fn found(&self, entry: Entry, file: &File) {
        let peer = |entry: &Entry| format!("{}={}", entry.name(), entry.peer_url(&self.network));
        let peers = file.members.iter().map(peer).collect::<Vec<_>>().join(",");
        let (peer, client) = (entry.peer_url(&self.network), entry.client_url(&self.network));
        let settings = format!(
            "ETCD_NAME={}\nETCD_DATA_DIR={}/data\nETCD_INITIAL_CLUSTER={peers}\n\
             ETCD_LISTEN_PEER_URLS={peer}\nETCD_INITIAL_ADVERTISE_PEER_URLS={peer}\n\
             ETCD_LISTEN_CLIENT_URLS={client}\nETCD_ADVERTISE_CLIENT_URLS={client}\n\
             ETCD_QUOTA_BACKEND_BYTES={}\nETCD_UNSAFE_NO_FSYNC=true\n",
            entry.name(),
            self.home(entry.host).display(),
            file.quota_bytes().expect("a life on real servers has a quota"),
        );
        fs::create_dir_all(self.home(entry.host)).unwrap();
        fs::write(self.fact(entry.host, "settings"), settings).unwrap();
        assert!(self.start(entry.host), "a new cluster starts");
    }

    fn home(&self, number: u8) -> PathBuf {
        self.root.join(format!("hosts/m{}/{}.{number}", number % 10, self.network))
    }

    fn fact(&self, number: u8, name: &str) -> PathBuf {
        self.root.join(format!("machines/{number}/{name}"))
    }

    /// Keeps the logs and the data for whoever looks into a failure.
    pub fn keep(&mut self) {
        self.folder.disable_cleanup(true);
    }

    pub fn install_everywhere(&self, minor: u16) {
        for number in numbers() {
            let _ = fs::remove_file(self.fact(number, "installed-by-hook"));
        }
        self.install(minor, numbers());
    }

    pub fn install_on_spare_hosts(&self, minor: u16) {
        let is_spare = |number: &u8| {
            let used = ["home/data/member", "disk/data/member", "installed-by-hook"];
            !used.iter().any(|name| self.fact(*number, name).exists())
        };
        self.install(minor, numbers().filter(is_spare));
    }

    fn install(&self, minor: u16, on: impl Iterator<Item = u8>) {
        let links = on.map(|number| self.fact(number, "installed"));
        for path in links.chain([self.root.join("machines/spare/installed")]) {
            link(&release_folder(minor), &path);
        }
    }

    /// Starts etcd with the stored settings, and returns whether it has opened its data.
    fn start(&self, number: u8) -> bool {
        let mut service = Command::new(self.root.join("bin/service"));
        service.args(["start", &number.to_string()]).output().unwrap().status.success()
    }

    pub fn crash(&self, number: u8) {
        kill_all_within(&self.home(number));
    }

    pub fn is_off(&self, number: u8) -> bool {
        self.fact(number, "unreachable").exists()
    }

    /// The driver reads disks without a script. A link to itself makes that fail, as for a host that does not answer.
    pub fn switch_off(&self, number: u8) {
        if self.is_off(number) {
            return;
        }
        let home = self.home(number);
        fs::write(self.fact(number, "unreachable"), "").unwrap();
        self.crash(number);
        fs::create_dir_all(&home).unwrap();
        fs::rename(&home, self.fact(number, "disk")).unwrap();
        link(&home, &home);
    }

    pub fn reboot(&self, number: u8) {
        self.switch_off(number);
        fs::remove_file(self.home(number)).unwrap();
        fs::rename(self.fact(number, "disk"), self.home(number)).unwrap();
        fs::remove_file(self.fact(number, "unreachable")).unwrap();
        if self.fact(number, "starts-at-boot").exists() {
            self.start(number);
        }
    }

    pub fn vanish(&mut self, number: u8) {
        self.switch_off(number);
        fs::remove_dir_all(self.fact(number, "disk")).unwrap();
        self.gone.insert(number);
    }

    /// From now on, only the version that runs starts on this host.
    pub fn add_odd_flag(&self, number: u8) {
        let installed = fs::read_link(self.fact(number, "installed")).unwrap();
        if self.running().get(&number).is_some_and(|minor| release_folder(*minor) == installed) {
            link(&installed, &self.fact(number, "knows-the-flags"));
        }
    }

    /// Ends every etcd, and deletes all data.
    pub fn erase(&self, minor: u16) {
        kill_all_within(&self.root);
        self.install_everywhere(minor);
        for number in numbers() {
            let _ = fs::remove_file(self.fact(number, "starts-at-boot"));
            for data in ["home/data", "disk/data"] {
                let _ = fs::remove_dir_all(self.fact(number, data));
            }
        }
        let _ = fs::remove_dir_all(self.root.join("backups"));
        self.drained().iter().for_each(|name| self.put_into_service(name));
    }

    pub fn drained(&self) -> BTreeSet<String> {
        let files = files_in(&self.root.join("drained")).into_iter();
        files.map(|file| file.file_name().unwrap().to_string_lossy().into_owned()).collect()
    }

    pub fn put_into_service(&self, name: &str) {
        fs::remove_file(self.root.join("drained").join(name)).unwrap();
    }

    /// The minor version of the etcd that runs on each host.
    pub fn running(&self) -> BTreeMap<u8, u16> {
        let etcd = |(pid, folder): (Pid, PathBuf)| {
            let program = fs::read_link(format!("/proc/{}/exe", pid.as_raw_pid())).ok()?;
            let is_it = |minor: &u16| {
                RELEASES[minor].path("etcd").canonicalize().is_ok_and(|path| path == program)
            };
            let number = numbers().find(|number| self.home(*number) == folder)?;
            Some((number, { MINORS }.find(is_it)?))
        };
        processes_within(&self.root).into_iter().filter_map(etcd).collect()
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        kill_all_within(&self.root);
    }
}

pub fn files_in(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn release_folder(minor: u16) -> PathBuf {
    RELEASES[&minor].path("etcd").parent().unwrap().to_owned()
}

fn link(target: &Path, path: &Path) {
    let _ = fs::remove_file(path);
    symlink(target, path).unwrap();
}

/// The processes that work in a folder. A file `etcd.pid` would name only the last one that was started there.
fn processes_within(folder: &Path) -> Vec<(Pid, PathBuf)> {
    let process = |path: PathBuf| {
        let pid = Pid::from_raw(path.file_name()?.to_str()?.parse().ok()?)?;
        let own = fs::read_link(path.join("cwd")).ok()?;
        own.starts_with(folder).then_some((pid, own))
    };
    files_in(Path::new("/proc")).into_iter().filter_map(process).collect()
}

/// The folder is this life's own, so only processes that it has started work there.
fn kill_all_within(folder: &Path) {
    // A process that ends closes its files and ports, and only then leaves its directory.
    while let Some((pid, _)) = processes_within(folder).pop() {
        let _ = kill_process(pid, Signal::KILL);
        sleep(Duration::from_millis(10));
    }
}
