//! A cluster of real etcd processes.

use std::env::{self, consts::ARCH};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::{Network, Program, Tls};

/// The password of every user.
pub const PASSWORD: &str = "pLaNtEd-sEcReT";

/// The timeout for each setup step.
const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster of real processes, which are killed on drop. Members are numbered from 1: m1, m2, ...
#[derive(Debug)]
pub struct Servers {
    /// The etcd version that the members run.
    pub program: Program,
    /// The port in the peer URLs. Members listen on 2380, so any other needs a relay.
    pub(crate) peer_port: u16,
    pub(crate) peer_scheme: &'static str,
    network: Network,
    folder: TempDir,
    tls: Option<Tls>,
    flags: Vec<String>,
    has_users: bool,
    processes: Vec<Option<Child>>,
}

impl Servers {
    /// Starts `count` voters with these etcd flags, and waits until all of them are ready. `ADDRESS` in a flag
    /// stands for each member's own.
    pub fn start(program: &Program, count: usize, tls: Option<Tls>, flags: &[&str]) -> Self {
        Self::start_in(&env::temp_dir(), program, count, tls, flags)
    }

    /// Like [`Servers::start`], with the data below `parent`.
    pub fn start_in(
        parent: &Path,
        program: &Program,
        count: usize,
        tls: Option<Tls>,
        flags: &[&str],
    ) -> Self {
        let mut servers = Self::unstarted(parent, program, count, tls, flags);
        (1..=count).for_each(|i| servers.run(i, "new"));
        (1..=count).for_each(|i| servers.wait_until_ready(i));
        servers
    }

    pub(crate) fn unstarted(
        parent: &Path,
        program: &Program,
        count: usize,
        tls: Option<Tls>,
        flags: &[&str],
    ) -> Self {
        let network = Network::free();
        let folder = tempfile::tempdir_in(parent).unwrap();
        if let Some(tls) = tls {
            tls.write(folder.path(), (1..10).map(|i| format!("{network}.{i}")).collect());
        }
        Self {
            peer_port: 2380,
            peer_scheme: "http",
            program: program.clone(),
            network,
            folder,
            tls,
            flags: flags.iter().map(ToString::to_string).collect(),
            has_users: false,
            processes: (0..count).map(|_| None).collect(),
        }
    }

    /// Starts a process for a member that was added at the next [`Servers::peer_url`], and returns its
    /// number.
    pub fn join(&mut self) -> usize {
        self.processes.push(None);
        let i = self.processes.len();
        let began = Instant::now();
        // etcd exits if the first peer it asks does not know the new member yet, so retry.
        while !self.data_dir(i).join("member/wal").exists() {
            assert!(began.elapsed() < PATIENCE, "{}", self.log(i));
            if self.exit_code(i).is_some() {
                self.run(i, "existing");
            }
            sleep(Duration::from_millis(20));
        }
        i
    }

    /// Restarts a member with its existing data.
    pub fn restart(&mut self, i: usize) {
        self.kill(i);
        self.run(i, "existing");
    }

    /// Like [`Servers::restart`], and waits until the new process serves. The log begins anew.
    pub fn restart_until_ready(&mut self, i: usize) {
        self.kill(i);
        fs::remove_file(self.file(&format!("m{i}.log"))).unwrap();
        self.run(i, "existing");
        self.wait_until_ready(i);
    }

    /// Kills a member, simulating a crash.
    pub fn kill(&mut self, i: usize) {
        if let Some(mut process) = self.processes[i - 1].take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Suspends a member's process, and waits until all its threads have stopped.
    pub fn freeze(&self, i: usize) {
        self.signal(i, "-STOP");
        let tasks = format!("/proc/{}/task", self.pid(i));
        let is_stopped = |task: std::io::Result<fs::DirEntry>| {
            let status = fs::read_to_string(task.unwrap().path().join("status"));
            status.is_ok_and(|status| status.contains("State:\tT"))
        };
        while !fs::read_dir(&tasks).unwrap().all(is_stopped) {
            sleep(Duration::from_millis(1));
        }
    }

    /// Resumes a frozen process.
    pub fn thaw(&self, i: usize) {
        self.signal(i, "-CONT");
    }

    /// The process id of a member that runs.
    pub fn pid(&self, i: usize) -> u32 {
        self.processes[i - 1].as_ref().unwrap().id()
    }

    fn signal(&self, i: usize, signal: &str) {
        let pid = self.pid(i).to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }

    /// A member's exit code, or `None` while it runs. -1 if a signal killed it or it never started.
    pub fn exit_code(&mut self, i: usize) -> Option<i32> {
        let Some(process) = &mut self.processes[i - 1] else { return Some(-1) };
        process.try_wait().unwrap().map(|status| status.code().unwrap_or(-1))
    }

    /// Enables authentication with three users: `root`; `plain`, with no permissions; and `locker`, who may
    /// read and write etcdplan's keys. With mutual TLS, a client that does not log in is [`Tls::client`].
    pub fn enable_users(&mut self) {
        for user in ["root", "plain", "locker"] {
            self.etcdctl(&["user", "add", &format!("{user}:{PASSWORD}")]);
        }
        self.etcdctl(&["role", "add", "lock"]);
        // The command from the help of E0442.
        let grant = "role grant-permission lock readwrite etcdplan/ --prefix";
        self.etcdctl(&grant.split(' ').collect::<Vec<_>>());
        self.etcdctl(&["user", "grant-role", "locker", "lock"]);
        self.etcdctl(&["user", "grant-role", "root", "root"]);
        self.etcdctl(&["auth", "enable"]);
        self.has_users = true;
    }

    /// Runs etcdctl against m1, as `root` if authentication is enabled, and returns its output.
    pub fn etcdctl(&self, arguments: &[&str]) -> String {
        self.try_etcdctl(arguments)
            .unwrap_or_else(|errors| panic!("etcdctl {arguments:?}: {errors}"))
    }

    /// Like [`Servers::etcdctl`], but returns standard error on failure instead of panicking.
    pub fn try_etcdctl(&self, arguments: &[&str]) -> Result<String, String> {
        let mut etcdctl = Command::new(self.program.path("etcdctl"));
        etcdctl.env("ETCDCTL_API", "3").args(["--endpoints", &self.client_url(1)]);
        if self.tls.is_some() {
            for (flag, file) in
                [("--cacert", "ca.crt"), ("--cert", "client.crt"), ("--key", "client.key")]
            {
                etcdctl.arg(flag).arg(self.file(file));
            }
        }
        if self.has_users {
            etcdctl.args(["--user", &format!("root:{PASSWORD}")]);
        }
        let ran = etcdctl.args(arguments).output().unwrap();
        let told = |bytes| String::from_utf8(bytes).unwrap();
        if ran.status.success() { Ok(told(ran.stdout)) } else { Err(told(ran.stderr)) }
    }

    /// The address of a member.
    pub fn address(&self, i: usize) -> String {
        format!("{}.{i}", self.network)
    }

    /// Where clients reach a member.
    pub fn client_url(&self, i: usize) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}:2379", self.address(i))
    }

    /// Where its peers reach a member.
    pub fn peer_url(&self, i: usize) -> String {
        format!("{}://{}:{}", self.peer_scheme, self.address(i), self.peer_port)
    }

    /// A path in the cluster's temporary folder, such as `ca.crt`, `client.crt` or `client.key`.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The data directory of a member.
    pub fn data_dir(&self, i: usize) -> PathBuf {
        self.file(&format!("m{i}"))
    }

    /// What a member has logged.
    pub fn log(&self, i: usize) -> String {
        fs::read_to_string(self.file(&format!("m{i}.log"))).unwrap_or_default()
    }

    pub(crate) fn run(&mut self, i: usize, state: &str) {
        let (peer, client) = (self.peer_url(i), self.client_url(i));
        let members = 1..=self.processes.len();
        let members: Vec<_> = members.map(|i| format!("m{i}={}", self.peer_url(i))).collect();
        let log = File::options().create(true).append(true).open(self.file(&format!("m{i}.log")));
        let log = log.unwrap();
        let mut etcd = Command::new(self.program.path("etcd"));
        etcd.args(["--name", &format!("m{i}"), "--data-dir"]).arg(self.data_dir(i));
        etcd.args(["--initial-cluster", &members.join(","), "--initial-cluster-state", state]);
        let listener = format!("{}://{}:2380", self.peer_scheme, self.address(i));
        etcd.args(["--listen-peer-urls", &listener, "--initial-advertise-peer-urls", &peer]);
        etcd.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        etcd.args(["--unsafe-no-fsync", "--bcrypt-cost", "4"]);
        if let Some(tls) = self.tls {
            etcd.arg("--cert-file").arg(self.file("server.crt"));
            etcd.arg("--key-file").arg(self.file("server.key"));
            if tls.asks_clients {
                etcd.arg("--client-cert-auth").arg("--trusted-ca-file").arg(self.file("ca.crt"));
            }
        }
        etcd.args(self.flags.iter().map(|flag| flag.replace("ADDRESS", &self.address(i))));
        etcd.env("ETCD_UNSUPPORTED_ARCH", ARCH);
        etcd.stdout(log.try_clone().unwrap()).stderr(log);
        self.processes[i - 1] = Some(etcd.spawn().unwrap());
    }

    pub(crate) fn wait_until_ready(&self, i: usize) {
        let began = Instant::now();
        while !self.log(i).contains("ready to serve client requests") {
            assert!(began.elapsed() < PATIENCE, "m{i} does not serve: {}", self.log(i));
            sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        (1..=self.processes.len()).for_each(|i| self.kill(i));
    }
}
