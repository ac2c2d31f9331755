//! Work on the machines that etcd runs on.
//!
//! etcd's API cannot start a process. What is to be done on a host for one step is a [`Job`], and a
//! pure function makes one short shell script of it. A person runs it, or this machine, or ssh takes
//! it to the host: it is the same text. Whoever runs it, and whenever, it first makes sure that it
//! is about this very member. Programs of the operator's can take the place of the scripts. Whatever
//! they say, the effect is observed.

mod certificate;
pub mod data;
mod exec;
pub mod facts;
pub mod job;
pub mod preflight;
mod process;
mod program;
pub mod script;
mod ssh;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use tempfile::TempDir;
use tokio::process::Command;

use crate::action::HostTask;
use crate::finding::Finding;
use crate::member::Name;
use crate::survey::{Disk, DiskState};
use crate::text::Text;
use crate::topology::{Driver, DriverKind, HostDefaults, SettingsPolicy, Topology};

use program::{OnLine, Pipe};
use script::Host;
use ssh::Ssh;

pub use job::Job;
pub use script::Script;

/// The machines of a topology, and how they are reached.
#[derive(Debug)]
pub struct Machines {
    /// What people call the cluster.
    cluster: String,
    driver: Driver,
    defaults: HostDefaults,
    /// The folder of the topology file: relative paths begin there.
    folder: PathBuf,
    ssh: Option<Ssh>,
    /// The settings that each new member takes over from a peer, as a check has shown them.
    taken_over: BTreeMap<Name, BTreeMap<String, String>>,
}

/// How long a script may take. What waits in it has limits of its own.
const LIMIT: Duration = Duration::from_secs(3600);

impl Machines {
    /// The machines of a topology whose file is in this folder.
    pub fn new(topology: &Topology, folder: &Path) -> Result<Self, Finding> {
        let driver = topology.driver.clone();
        let settings = driver.ssh.clone().unwrap_or_default();
        let config = settings.config_file.map(|file| folder.join(file));
        let ssh = (driver.kind == DriverKind::Ssh).then(|| {
            let connections = TempDir::new().map_err(|error| {
                Finding::error("E0003", "cannot make a folder for the connections of ssh")
                    .detail(error)
                    .help("make room there, or set `TMPDIR`")
            })?;
            Ok(Ssh { user: settings.user, config, connections })
        });
        Ok(Self {
            cluster: topology.cluster.name.clone(),
            driver,
            defaults: topology.host.clone(),
            folder: folder.to_owned(),
            ssh: ssh.transpose()?,
            taken_over: BTreeMap::new(),
        })
    }

    /// What is in the data directories of the members of the file, and why nobody could look at others.
    /// None: there is no data. Where a driver cannot look at all, nobody is listed.
    pub async fn disks(&self, topology: &Topology) -> (BTreeMap<Name, Option<Disk>>, Vec<Finding>) {
        let looks = topology.members.iter().map(|entry| async move {
            let disk = self.inspect(&Job::at_home(entry)).await?;
            Ok(disk.map(|disk| (entry.name.clone(), disk)))
        });
        let (mut disks, mut findings) = (BTreeMap::new(), Vec::new());
        for look in join_all(looks).await {
            match look {
                Ok(found) => disks.extend(found),
                Err(finding) => findings.push(finding),
            }
        }
        (disks, findings)
    }

    /// What is in a member's data directory. The outer none: this driver cannot look.
    async fn inspect(&self, job: &Job) -> Result<Option<Option<Disk>>, Finding> {
        let host = self.host(job);
        let output = match self.driver.kind {
            DriverKind::Manual => None,
            DriverKind::Ssh => Some(self.output(&Script::inspect(job, &host)).await?),
            DriverKind::Exec => self.run_check(job).await?,
            DriverKind::Process => return data::inspect(host.data_dir.as_ref(), None).map(Some),
        };
        output.map(|output| Disk::from_json(&job.member, &output)).transpose()
    }

    /// Looks at the data that a member is to go on with: without it, it has forgotten its votes.
    async fn check_data(&self, job: &Job) -> Result<(), Finding> {
        let Some(live) = job.live.as_ref().filter(|_| job.starts() && !job.is_new()) else {
            return Ok(());
        };
        let help = match job.recovery {
            None => format!("if its data is lost, replace it: `--replace {}`", job.member),
            Some(_) => "restore it with `ETCD_INITIAL_CLUSTER_TOKEN` as the program gets it".into(),
        };
        let Some(disk) = self.inspect(job).await.map_err(|error| error.help(&help))? else {
            return Ok(());
        };
        // etcd does not find what a recovery has put aside.
        let problem = match disk.filter(|disk| disk.state != DiskState::PutAside) {
            None => "has no data".to_owned(),
            Some(Disk { member, cluster, .. })
                if (member, Some(cluster)) != (live.id, job.cluster) =>
            {
                format!("has the data of member {member} of cluster {cluster}")
            }
            Some(disk) if disk.flaw.is_some() => "has damaged data".to_owned(),
            Some(_) => return Ok(()),
        };
        Err(Finding::refusal("E0342", format!("`{}` {problem}", job.member)).help(help))
    }

    /// The script that a person runs for this job. None: [`perform`](Self::perform) does it.
    pub fn by_hand(&self, job: &Job) -> Option<Script> {
        self.driver.is_by_hand(&job.task).then(|| Script::new(job, &self.host(job)))
    }

    /// Does a job, and passes on what is said meanwhile, line by line. To repeat it is safe.
    ///
    /// An error with `Severity::NotYet` means that it may have taken effect, or may yet; any other,
    /// that it will not be done, however often it is tried.
    pub async fn perform(
        &self,
        job: &Job,
        say: &mut (dyn FnMut(Text) + Send),
    ) -> Result<(), Finding> {
        match self.driver.kind {
            DriverKind::Exec => return self.run_program(job, say).await,
            DriverKind::Process if job.starts() => self.bring_home(job).await?,
            DriverKind::Manual | DriverKind::Ssh | DriverKind::Process => {}
        }
        self.run(&Script::new(job, &self.host(job)), LIMIT, &mut |line| say(line.into())).await
    }

    /// What scripts need to know of the host, as far as the file tells.
    fn host(&self, job: &Job) -> Host {
        let given = |value: Option<&String>| value.cloned().unwrap_or_default();
        let place = job.place();
        let unit = job.entry.as_ref().and_then(|entry| entry.host.unit.as_ref());
        let mut settings = job.settings();
        // Once a member has data, etcd does not read them.
        settings.retain(|name, _| job.is_new() || !name.starts_with("ETCD_INITIAL_"));
        let mut taken_over = self.taken_over.get(&job.member).cloned().unwrap_or_default();
        taken_over.retain(|name, _| !settings.contains_key(name));
        let mut host = Host {
            unit: given(unit.or(self.defaults.unit.as_ref())),
            data_dir: given(place.data_dir.as_ref()),
            wal_dir: given(place.wal_dir.as_ref()),
            defaults: taken_over.keys().cloned().collect(),
            settings: settings.into_iter().chain(taken_over).collect(),
            writes: self.defaults.settings == SettingsPolicy::Write,
            programs: ["etcd".to_owned(), "etcdplan".to_owned()],
            ..Host::default()
        };
        if let HostTask::MoveData { from, to } = &job.task {
            let from_host = if from.host == to.host { "" } else { &from.host };
            let directories = [from.data_dir.as_ref(), from.wal_dir.as_ref()].map(given);
            (host.source, host.source_dirs) = (from_host.to_owned(), directories);
        }
        if self.driver.kind == DriverKind::Process {
            self.place_process(job, &mut host);
        }
        host
    }

    /// The output of a script that only looks. Where the disk hangs, nobody waits for it.
    async fn output(&self, script: &Script) -> Result<String, Finding> {
        let mut output = String::new();
        let limit = Duration::from_secs(60);
        self.run(script, limit, &mut |line| output.extend([line.as_str(), "\n"])).await?;
        Ok(output)
    }

    /// Runs a script here or on its host. `on_line` gets its output, and the finding what it complains of.
    async fn run(
        &self,
        script: &Script,
        limit: Duration,
        on_line: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), Finding> {
        let host = &script.host;
        // Scripts come by standard input, so that nothing of them is seen in a list of processes.
        let mut command = match &self.ssh {
            Some(ssh) => ssh.command(host),
            None => Command::new("sh"),
        };
        let mut complaints = Vec::new();
        let on_line: &mut OnLine<'_> = &mut |pipe, line| match pipe {
            Pipe::Out => on_line(line),
            Pipe::Err => complaints.push(line),
        };
        let ended = program::run(&mut command, &script.to_string(), limit, on_line).await;
        let cannot = || Finding::error("E0511", format!("cannot {} on `{host}`", script.purpose));
        let status = ended.map_err(|error| cannot().detail(error))?;
        if status.is_some_and(|status| status.success()) {
            return Ok(());
        }
        complaints.extend(status.is_none().then(|| format!("timed out after {limit:?}")));
        let code = status.map_or(ssh::FAILED, |status| status.code().unwrap_or_default());
        let obstacle = self.ssh.as_ref().and_then(|ssh| ssh.obstacle(host, code, &complaints));
        let failed =
            complaints.iter().fold(cannot(), |it, line| match line.strip_prefix("help: ") {
                Some(help) => it.help(help),
                None => it.detail(line),
            });
        Err(obstacle.unwrap_or(failed))
    }
}

/// A bare name is looked up on `PATH`; anything else begins at the topology file.
fn program_path(folder: &Path, program: &str) -> PathBuf {
    if program.contains('/') { folder.join(program) } else { program.into() }
}
