//! Work on the machines that etcd runs on.
//!
//! etcd's API cannot start a process. A [`Job`] is the work on a host for one step, and a pure function turns
//! it into one short shell script. The script is the same whether it runs by hand, locally or over ssh. Each
//! time it runs, it first checks that it is acting on the right member. The operator's own programs can
//! replace the scripts. In either case the effect is verified by observing the cluster, whatever the script
//! or program reports.

mod certificate;
pub mod data;
mod exec;
pub mod facts;
mod force_new_cluster;
pub mod job;
pub mod preflight;
mod process;
mod program;
pub mod script;
mod ssh;
mod supervisor;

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
use crate::v2::Inspection;

use program::{OnLine, Pipe};
use script::Host;
use ssh::Ssh;
use supervisor::{Installation, Stopped};

pub use job::Job;
pub use script::Script;

/// The machines of a topology, and how they are reached.
#[derive(Debug)]
pub struct Machines {
    /// The cluster's name.
    cluster: String,
    driver: Driver,
    defaults: HostDefaults,
    /// The folder of the topology file, against which relative paths are resolved.
    folder: PathBuf,
    ssh: Option<Ssh>,
    /// The settings that each new member inherits from a peer, as found by the preflight check.
    taken_over: BTreeMap<Name, BTreeMap<String, String>>,
    /// What the preflight check found of the members that will be stopped. A removed member exits, and its
    /// process may have been the only evidence.
    installations: BTreeMap<Name, Installation>,
    stopped: Stopped,
}

/// The overall timeout of a script. The waits inside it have their own limits.
const LIMIT: Duration = Duration::from_secs(3600);

impl Machines {
    /// The machines of a topology whose file is in this folder.
    pub fn new(topology: &Topology, folder: &Path) -> Result<Self, Finding> {
        let driver = topology.driver.clone();
        let settings = driver.ssh.clone().unwrap_or_default();
        let config = settings.config_file.map(|file| folder.join(file));
        let ssh = (driver.kind == DriverKind::Ssh).then(|| {
            let connections = TempDir::new().map_err(|error| {
                Finding::error("E0003", "cannot create a folder for ssh control sockets")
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
            installations: BTreeMap::new(),
            stopped: Stopped::default(),
        })
    }

    /// Inspects the data directory of each member in the file, and returns a finding for each failure.
    /// `None`: the directory has no data. The map is empty if the driver cannot inspect disks.
    pub async fn disks(&self, topology: &Topology) -> (BTreeMap<Name, Option<Disk>>, Vec<Finding>) {
        let (found, findings) = self.inspections(topology).await;
        (found.into_iter().map(|(name, it)| (name, it.map(|it| it.disk))).collect(), findings)
    }

    /// [`disks`](Self::disks), with all that `inspect` prints.
    pub(crate) async fn inspections(
        &self,
        topology: &Topology,
    ) -> (BTreeMap<Name, Option<Inspection>>, Vec<Finding>) {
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

    /// The disks for a check of `what`, and a warning if the check has to do without some of them.
    pub(crate) async fn disks_to_check(
        &self,
        topology: &Topology,
        what: &str,
    ) -> (BTreeMap<Name, Option<Disk>>, Option<Finding>) {
        let (disks, failures) = self.disks(topology).await;
        let unseen = topology.members.iter().filter(|entry| !disks.contains_key(&entry.name));
        let unseen: Vec<_> = unseen.map(|entry| entry.name.to_string()).collect();
        let reasons = failures.iter().map(|failure| {
            let lines = [&failure.message].into_iter().chain(failure.details.first());
            lines.map(Text::as_str).collect::<Vec<_>>().join(": ")
        });
        let warning =
            Finding::warning("W0514", format!("not checked on {}: {what}", unseen.join(", ")))
                .details(reasons)
                .details(
                    failures.is_empty().then_some("this driver does not read data directories"),
                );
        (disks, (!unseen.is_empty()).then_some(warning))
    }

    /// Inspects a member's data directory. The outer `None` means that this driver cannot do so.
    async fn inspect(&self, job: &Job) -> Result<Option<Option<Inspection>>, Finding> {
        let host = self.host(job);
        let output = match self.driver.kind {
            DriverKind::Manual => None,
            DriverKind::Ssh => Some(self.output(&Script::inspect(job, &host)).await?),
            DriverKind::Exec => self.run_check(job).await?,
            DriverKind::Process => return data::inspection(host.data_dir.as_ref(), None).map(Some),
        };
        output.map(|output| Inspection::from_json(&job.member, &output)).transpose()
    }

    /// Checks that an existing member has its data before it starts. Without data it would forget its votes.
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
        let problem = match disk.map(|it| it.disk).filter(|disk| disk.state != DiskState::PutAside)
        {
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

    /// The script that the operator must run for this job. `None`: [`perform`](Self::perform) does the job.
    pub fn by_hand(&self, job: &Job) -> Option<Script> {
        self.driver.is_by_hand(&job.task).then(|| Script::new(job, &self.host(job)))
    }

    /// Performs a job, and passes each line of its output to `say`. It is safe to repeat.
    ///
    /// After an error with `Severity::NotYet`, the job may have taken effect or may still do so. Any other
    /// error is final: a retry will not help.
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

    /// The host details that scripts need, as far as the topology file gives them.
    fn host(&self, job: &Job) -> Host {
        let given = |value: Option<&String>| value.cloned().unwrap_or_default();
        let place = job.place();
        let unit = job.entry.as_ref().and_then(|entry| entry.host.unit.as_ref());
        let mut settings = job.settings();
        // etcd ignores `ETCD_INITIAL_*` once a member has data.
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
            is_disabled: self.stopped.members().contains(&job.member),
            ..Host::default()
        };
        if let Some(found) = self.installations.get(&job.member).filter(|_| job.keeps_down()) {
            Installation { unit: host.unit, data_dir: host.data_dir, wal_dir: host.wal_dir } =
                found.clone();
        }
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

    /// Runs a read-only script and returns its output. The timeout is short, in case a disk hangs.
    async fn output(&self, script: &Script) -> Result<String, Finding> {
        let mut output = String::new();
        let limit = Duration::from_secs(60);
        self.run(script, limit, &mut |line| output.extend([line.as_str(), "\n"])).await?;
        Ok(output)
    }

    /// Runs a script locally or on its host. Stdout goes to `on_line`, and stderr into the finding.
    async fn run(
        &self,
        script: &Script,
        limit: Duration,
        on_line: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), Finding> {
        let host = &script.host;
        // The script is passed on standard input, which keeps it out of the process list.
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

/// A bare name is looked up on `PATH`; a path is relative to the topology file.
fn program_path(folder: &Path, program: &str) -> PathBuf {
    if program.contains('/') { folder.join(program) } else { program.into() }
}
