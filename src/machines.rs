//! Work on the machines that etcd runs on.
//!
//! ```text
//! host ── probe ──> facts ── review ──> findings, settings ──> plan ──> guarded script ──> host
//! ```
//!
//! etcd's API cannot start a process. A [`Job`] is the work on a host for one step, and a pure function turns
//! it into one shell script. Over ssh, hosts only return raw evidence, and all decisions are made here. By
//! hand there is no such evidence, so those scripts find their way themselves. The operator's own programs can
//! replace the scripts. In any case the effect is verified by observing the cluster, whatever the script or
//! program reports.

mod check;
mod disks;
mod exec;
mod force_new_cluster;
mod host_program;
mod probe;
mod process;
mod program;
mod remote;
mod restore;
pub mod script;
mod ssh;
mod transfer;
mod unpack;
mod upgrade;
mod upload;

use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;
use tokio::process::Command;

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cluster::op::Op;
use crate::cluster::survey::{Disk, DiskState};
use crate::evidence::hosts::MemberChanges;
use crate::evidence::secret::Secrets;
use crate::plan::host_settings::FIRST_START;
use crate::topology::{DriverKind, SettingsPolicy, Topology};

use disks::Inspected;
use exec::Stopped;
use host_program::Uploads;
use probe::Gathered;
use program::{OnLine, Pipe};
use script::{Host, MoveSource, Runner};
use ssh::Ssh;
use transfer::Copies;

pub use script::Script;
pub use transfer::CopyProgress;

// The paths of earlier releases.
pub use crate::compat::paths::{data, facts, job, preflight};
pub use crate::plan::job::Job;

/// The machines of a topology, and how they are reached.
#[derive(Debug)]
pub struct Machines {
    topology: Topology,
    /// The values that the topology withholds.
    secrets: Secrets,
    /// The folder of the topology file, against which relative paths are resolved.
    folder: PathBuf,
    ssh: Option<Ssh>,
    /// What the check before the first step has found over ssh.
    gathered: Gathered,
    /// The settings that it has shown, or found in the plan. `None`: there was no such check.
    approved: Option<Vec<MemberChanges>>,
    stopped: Stopped,
    uploads: AssertUnwindSafe<Uploads>,
    copies: Copies,
}

/// The overall timeout of a script. The waits inside it have their own limits.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(3600);

impl Machines {
    /// The machines of a topology whose file is in this folder.
    pub fn new(topology: &Topology, folder: &Path) -> Result<Self, Finding> {
        let driver = &topology.driver;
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
            topology: topology.clone(),
            secrets: Secrets::default(),
            folder: folder.to_owned(),
            ssh: ssh.transpose()?,
            gathered: Gathered::default(),
            approved: None,
            stopped: Stopped::default(),
            uploads: AssertUnwindSafe::default(),
            copies: Copies::default(),
        })
    }

    /// These machines, which give each job the values that its plan withholds.
    pub(crate) fn with_secrets(self, secrets: &Secrets) -> Self {
        Self { topology: secrets.reveal_all(&self.topology), secrets: secrets.clone(), ..self }
    }

    /// These machines, which bring this etcdplan to a host where they have to read data.
    pub(crate) fn with_host_program(mut self, program: Option<PathBuf>) -> Self {
        self.uploads.program = program;
        self
    }

    /// What was brought to the hosts since the last call.
    pub(crate) fn take_news(&self) -> Vec<Text> {
        self.uploads.take_news()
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
        let disk = match self.inspect(job).await.map_err(|error| error.help(&help))? {
            Inspected::NotPossible => return Ok(()),
            Inspected::Empty => None,
            Inspected::Found(found) => Some(found.disk),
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

    /// The script that the operator must run for this job. `None`: [`perform`](Self::perform) does the job.
    pub fn by_hand(&self, job: &Job) -> Option<Script> {
        let script = |job: &Job| Script::new(job, &self.host(job));
        let is_by_hand = self.topology.driver.is_by_hand(&job.task);
        is_by_hand.then(|| script(&self.revealed(job)).recorded_as(script(job)))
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
        let mut say = |line: Text| say(self.secrets.hide(&line));
        self.perform_revealed(&self.revealed(job), &mut say).await.map_err(|failed| Finding {
            message: self.secrets.hide(&failed.message),
            details: failed.details.iter().map(|line| self.secrets.hide(line)).collect(),
            ..failed
        })
    }

    async fn perform_revealed(
        &self,
        job: &Job,
        say: &mut (dyn FnMut(Text) + Send),
    ) -> Result<(), Finding> {
        if let Some(ssh) = &self.ssh {
            return Box::pin(self.perform_over_ssh(ssh, job, say)).await;
        }
        let (job, _backup) = &unpack::backup(job).await?;
        match self.topology.driver.kind {
            DriverKind::Exec => return self.run_program(job, say).await,
            DriverKind::Process if job.starts() => self.bring_home(job).await?,
            DriverKind::Manual | DriverKind::Ssh | DriverKind::Process => {}
        }
        self.run(&Script::new(job, &self.host(job)), SCRIPT_TIMEOUT, &mut |line| say(line.into()))
            .await
    }

    fn revealed(&self, job: &Job) -> Job {
        Job { entry: job.entry.as_ref().map(|entry| self.secrets.reveal(entry)), ..job.clone() }
    }

    /// The host details that scripts need, as far as the topology file gives them.
    fn host(&self, job: &Job) -> Host {
        let (place, defaults) = (job.place(), &self.topology.host);
        let unit = job.entry.as_ref().and_then(|entry| entry.host.unit.as_ref());
        let mut settings = job.settings();
        settings.retain(|name, _| job.is_new() || !FIRST_START.contains(&name.as_str()));
        let mut host = Host {
            runner: unit.or(defaults.unit.as_ref()).cloned().map(Runner::Unit),
            data_dir: place.data_dir.clone(),
            wal_dir: place.wal_dir.clone(),
            settings,
            writes: defaults.settings == SettingsPolicy::Write,
            is_disabled: self.stopped.members().contains(&job.member),
            ..Host::default()
        };
        if let Op::MoveData { from, to } = job.op() {
            host.origin = Some(MoveSource {
                host: (from.host != to.host).then(|| from.host.clone()),
                data_dir: from.data_dir.clone(),
                wal_dir: from.wal_dir.clone(),
            });
        }
        if self.topology.driver.kind == DriverKind::Process {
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
