//! A cluster to practice on: etcd processes on this machine, each at an address of its own.
//!
//! It uses the `process` driver, so `plan` and `apply` work on it.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use futures_util::future::try_join_all;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::sleep;

use crate::base::finding::{Code, Finding};
use crate::live::drivers::Machines;
use crate::live::etcd::{Cluster, Settings};
use crate::live::storage::entries;
use crate::model::topology::{Topology, load};
use crate::plan::job::Job;

/// The first line of a sandbox's topology file. `down` never deletes an unmarked folder.
const MARK: &str = "# An etcdplan sandbox. Change the members below, then plan and apply.\n";

/// How long to wait for a leader to be elected, or for processes to exit, in tenths of a second.
const PATIENCE: usize = 300;

/// The options of a new sandbox.
#[derive(Clone, Debug)]
pub struct Sandbox {
    /// The sandbox's directory, which must not exist yet.
    pub folder: PathBuf,
    /// The etcd program: a path, or a name on `PATH`.
    pub etcd: String,
    /// The number of members.
    pub members: u8,
    /// The first member's address; the others get consecutive ones. `None`: pick a free address.
    pub first_address: Option<Ipv4Addr>,
}

/// Starts a new cluster that keeps all its files in the sandbox folder, and returns the path of its topology
/// file. If the cluster fails to start, the folder is deleted.
pub async fn up(sandbox: &Sandbox) -> Result<PathBuf, Vec<Finding>> {
    up_named(sandbox, "sandbox").await
}

/// Like [`up`], but gives the cluster this name.
pub(crate) async fn up_named(sandbox: &Sandbox, name: &str) -> Result<PathBuf, Vec<Finding>> {
    let folder = &sandbox.folder;
    let file = folder.join("topology.yaml");
    let text = sandbox.topology(name)?;
    let topology = load(&file.display().to_string(), text.as_bytes())?.topology;

    fs::create_dir(folder).and_then(|()| fs::write(&file, &text)).map_err(|error| {
        Code::SandboxOperationFailed
            .error(format!("cannot make `{}`: {error}", folder.display()))
            .help("remove the earlier sandbox: `etcdplan sandbox down`")
            .help("or name another directory: `--dir DIR`")
    })?;

    if let Err(findings) = start(&topology, folder).await {
        down(folder).await?;
        return Err(findings);
    }
    Ok(file)
}

/// Starts all members, and waits until they are healthy and have a leader.
async fn start(topology: &Topology, folder: &Path) -> Result<(), Vec<Finding>> {
    let machines = &Machines::new(topology, &absolute(folder).unwrap_or_default());
    let members = topology.members.iter();
    let members: &Vec<_> =
        &members.map(|member| (member.name.clone(), member.peer_urls.clone())).collect();

    try_join_all(topology.members.iter().map(|entry| async move {
        let job = Job { members: members.clone(), ..Job::at_home(entry) };
        machines.do_job(&job, &mut |_| {}).await
    }))
    .await?;

    let endpoints = topology.members.iter().flat_map(|member| &member.client_urls).cloned();
    let cluster = Cluster::new(Settings { endpoints: endpoints.collect(), ..Settings::default() })?;
    for _ in 0..PATIENCE {
        let live = cluster.look().await;
        if live.is_ok_and(|observation| {
            observation.leader.is_some() && observation.standing().healthy == members.len()
        }) {
            return Ok(());
        }
        sleep(Duration::from_millis(100)).await;
    }

    Err(Code::SandboxHasNoLeader.error("the new members did not elect a leader").into())
}

/// Stops every process of a sandbox, including members that a plan added, and deletes its folder. Returns the
/// number of processes.
pub async fn down(folder: &Path) -> Result<usize, Finding> {
    let count = stop(folder).await?;
    fs::remove_dir_all(folder).map_err(|error| {
        Code::SandboxOperationFailed.error(format!("cannot delete `{}`: {error}", folder.display()))
    })?;
    Ok(count)
}

/// Stops every process of a sandbox like [`down`], but keeps the directory.
pub(crate) async fn stop(folder: &Path) -> Result<usize, Finding> {
    let file = fs::read_to_string(folder.join("topology.yaml")).unwrap_or_default();
    if !file.starts_with(MARK) {
        let message = format!("`{}` is not a sandbox", folder.display());
        return Err(Code::NotASandbox.refusal(message).help("name its directory: `--dir DIR`"));
    }

    let running =
        || -> Vec<_> { processes(folder).iter().filter_map(|process| process.pid).collect() };
    let count = running().len();

    for round in 0..PATIENCE {
        let left = running();
        if left.is_empty() {
            break;
        }
        let signal = if round < PATIENCE / 2 { Signal::TERM } else { Signal::KILL };
        for pid in left {
            // Ignore errors: the process may have exited already.
            let _ = kill_process(pid, signal);
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok(count)
}

/// A process that the driver has started.
pub(crate) struct SandboxProcess {
    pub member: String,
    pub host: String,
    /// The PID, or `None` if the process has ended.
    pub pid: Option<Pid>,
}

/// Lists the processes of a sandbox, including those that have ended.
pub(crate) fn processes(folder: &Path) -> Vec<SandboxProcess> {
    let below = |folder: PathBuf| entries(&folder).unwrap_or_default();
    let running = |place: &Path| {
        let pid = fs::read_to_string(place.join("etcd.pid")).ok()?;
        let pid = Pid::from_raw(pid.split_whitespace().next()?.parse().ok()?)?;
        // The pid may have been reused, so check the working directory.
        let directory = fs::read_link(format!("/proc/{}/cwd", pid.as_raw_nonzero())).ok()?;
        (directory == place.canonicalize().ok()?).then_some(pid)
    };

    let name = |path: &Path| Some(path.file_name()?.to_string_lossy().into_owned());
    let process = |place: PathBuf| {
        Some(SandboxProcess {
            member: name(place.parent()?)?,
            host: name(&place)?,
            pid: running(&place),
        })
    };
    below(folder.join("members")).into_iter().flat_map(below).filter_map(process).collect()
}

impl Sandbox {
    /// Generates the text of the sandbox's topology file.
    fn topology(&self, name: &str) -> Result<String, Finding> {
        let first = self.first_address.unwrap_or_else(free_address);
        if !first.is_loopback() {
            let message = format!("{first} is not a loopback address");
            let help = "a sandbox listens only on this machine: `--first-address 127.0.0.11`";
            return Err(Code::SandboxOperationFailed.error(message).help(help));
        }

        // Make the path absolute: in the topology file it would be relative to the sandbox folder.
        let etcd = if self.etcd.contains('/') {
            fs::canonicalize(&self.etcd)
        } else {
            Ok((&self.etcd).into())
        };
        let etcd = etcd.map_err(|error: io::Error| {
            Code::SandboxOperationFailed.error(format!("cannot use `{}`: {error}", self.etcd))
        })?;
        let etcd = serde_json::Value::from(etcd.display().to_string());

        let name =
            if name == "sandbox" { name } else { &serde_json::Value::from(name).to_string() };

        let member = |number: u8| {
            let address = Ipv4Addr::from_bits(first.to_bits() + u32::from(number));
            let urls =
                format!("peerURLs: [http://{address}:2380], clientURLs: [http://{address}:2379]");
            format!("  - {{ name: infra{number}, {urls} }}\n")
        };
        let members: String = (0..self.members).map(member).collect();
        let is_even = self.members.is_multiple_of(2);
        Ok(format!(
            "{MARK}apiVersion: etcdplan/v2\ncluster: {{ name: {name} }}\n\
             driver: {{ kind: process, process: {{ etcd: {etcd}, root: members }} }}\n\
             policy: {{ stepTimeout: 1m, minHealthyTime: 1s, allowEvenVoters: {is_even} }}\nmembers:\n{members}"
        ))
    }
}

/// Returns the first address `127.0.N.11` whose peer port is free, or `127.0.0.1` if there is none.
fn free_address() -> Ipv4Addr {
    let mut addresses = (0..=u8::MAX).map(|network| Ipv4Addr::new(127, 0, network, 11));
    let is_free = |host: &Ipv4Addr| TcpListener::bind((*host, 2380)).is_ok();
    addresses.find(is_free).unwrap_or(Ipv4Addr::LOCALHOST)
}
