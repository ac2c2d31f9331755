//! The `process` driver: etcd on this machine, for sandboxes, rehearsals and tests.
//!
//! A member's files are under `process.root`, in one directory for each host that it has run on: `infra0/127.0.0.11`
//! has `data`, `etcd.log` and `etcd.pid`.

mod originals;
mod report;
mod started;

use std::env;
use std::fs;
use std::path::{Path, PathBuf, absolute};

use rustix::fs::statvfs;
use tokio::process::Command;

use crate::base::finding::{Code, Finding};
use crate::base::local_path::local_path;
use crate::base::text::Say;
use crate::base::url::Urls;
use crate::base::version::Version;
use crate::live::drivers::local::{is_on_path, is_program};
use crate::live::drivers::script::{MoveSource, Script, ScriptInputs, ScriptSupervisor};
use crate::live::drivers::subprocess::OnLine;
use crate::live::drivers::{force_new_cluster, local, subprocess, trial_start};
use crate::live::storage;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::DiskState;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{RejectedSettings, WalOwner};
use crate::model::evidence::remains::BackupFacts;
use crate::model::topology::Topology;
use crate::plan::data_owner::{self, InspectedData, WAL_SPACE};
use crate::plan::job::Job;

#[derive(Debug)]
pub(in crate::live) struct ProcessDriver {
    pub topology: Topology,
    /// The etcd binary.
    etcd: PathBuf,
    /// The directory that holds a subdirectory for each member.
    root: PathBuf,
}

/// The directory in which a member's files belong, and any earlier directory that still holds its data.
struct MemberDirectories {
    /// The directory for the member's name and address in this job.
    current: PathBuf,
    /// The directory for an earlier name or address, if the data is still there.
    previous: Option<PathBuf>,
}

impl ProcessDriver {
    pub(super) fn new(topology: &Topology, folder: &Path) -> Self {
        let settings = topology.driver.process.clone().unwrap_or_default();
        // Make the path absolute, because the scripts run in `/`.
        let folder = &absolute(Path::new(".").join(folder)).unwrap_or(folder.to_owned());
        Self {
            topology: topology.clone(),
            etcd: local::program_path(folder, &settings.etcd),
            root: local_path(folder, &settings.root),
        }
    }

    pub(super) async fn perform(&self, job: &Job, say: &mut Say<'_>) -> Result<(), Finding> {
        check_system(env::consts::OS)?;
        let (job, _backup) = &local::unpack_backup(job).await?;
        if !job.starts() {
            return local::run(&self.script(job), say).await;
        }

        let settings = self.settings(job);
        let [before, after] = settings.originals_around(job);
        self.store_originals(job, &before)?;
        self.move_to_current_folder(job).await?;
        local::run(&self.script(&settings.reveal(job)), say).await?;
        self.store_originals(job, &after)
    }

    /// Renames a removed member's leftover data in the directory where a new member starts.
    pub(super) async fn put_aside_removed(
        &self,
        start: &Job,
        live: &Observation,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        // The start refuses data that cannot be read.
        let Ok(InspectedData::Found(found)) = self.inspect(start) else { return Ok(()) };
        if found.disk.state == DiskState::PutAside {
            return Ok(());
        }

        let owner = WalOwner { member: found.disk.member, cluster: found.disk.cluster };
        let Some(job) = start.put_aside_removed(owner, live) else { return Ok(()) };

        let host = self.host(start);
        local::run(&Script::new(&job, &host), say).await
    }

    pub(in crate::live) fn inspect(&self, job: &Job) -> Result<InspectedData, Finding> {
        let data_dir = self.host(job).data_dir.unwrap_or_default();
        Ok(storage::inspection(data_dir.as_ref(), None)?.into())
    }

    /// Refuses a start with `force-new-cluster`, with the wrong version, or with settings that etcd rejects.
    pub(super) async fn check_start(&self, job: &Job) -> Result<(), Finding> {
        if !job.starts() {
            return Ok(());
        }

        force_new_cluster::check(job, &self.host(job)).await?;
        self.rejected_settings(&self.settings(job).reveal(job))
            .await
            .map_or(Ok(()), |rejected| Err(rejected.refusal(&job.place().host, &job.member)))
    }

    /// Runs a trial start of etcd with the job's settings, and returns the rejection if there is one.
    async fn rejected_settings(&self, job: &Job) -> Option<RejectedSettings> {
        let inherited = env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let values = inherited
            .chain(job.settings())
            .map(|(name, value)| (SettingName::from_variable(&name), value))
            .collect();

        let asks = trial_start::command(self.etcd.to_str()?, &values)?;
        let script = format!("as_etcd() {{ \"$@\"; }}\n{asks}\n");
        let mut output = String::new();
        let on_line: &mut OnLine<'_> = &mut |_, line| output.extend([line.as_str(), "\n"]);
        subprocess::run(&mut Command::new("sh"), &script, local::READ_TIMEOUT, on_line)
            .await
            .ok()?;
        trial_start::rejection(&output, &values)
    }

    pub(super) fn data_directory(&self, job: &Job) -> String {
        self.folders(job).current.join("data").display().to_string()
    }

    /// Refuses a plan that starts a member if there is no etcd to start.
    pub(super) fn check_etcd(&self) -> Result<(), Finding> {
        check_system(env::consts::OS)?;

        let is_named = self.etcd.parent() == Some(Path::new(""));
        let exists = if is_named { is_on_path(&self.etcd) } else { is_program(&self.etcd) };
        if exists {
            return Ok(());
        }

        Err(Code::HostNotReady
            .refusal(format!("there is no program `{}`", self.etcd.display()))
            .help("install etcd at that path"))
    }

    /// Refuses a restore if `etcdutl` or disk space is missing, or if the installed etcd cannot serve the backup.
    pub(in crate::live) async fn check_restore(
        &self,
        job: &Job,
        backup: Option<BackupFacts>,
    ) -> Result<(), Finding> {
        if !matches!(job.op(), Op::Restore { .. }) {
            return Ok(());
        }

        let etcd = self.version().await;
        self.check_restorer(etcd)?;
        let Some(backup) = backup else { return Ok(()) };
        backup.check_etcd(etcd)?;

        let folder = self.folders(job).current;
        // An interrupted restore has passed this check, and its leftover takes some of the room.
        if folder.join("data/restored").exists() {
            return Ok(());
        }

        let Some(free) = free_bytes(&folder) else { return Ok(()) };
        let needed = backup.size.0 + WAL_SPACE / 2;
        data_owner::check_room_for_restore(
            &job.place().host,
            &folder.to_string_lossy(),
            free,
            needed,
        )
    }

    /// Returns the data directory of a job's member, and the KiB that are free beside it.
    pub(super) fn free_space(&self, job: &Job) -> Option<(String, u64)> {
        let data_dir = self.host(job).data_dir?;
        let free_kib = free_bytes(data_dir.as_ref())? / 1024;
        Some((data_dir, free_kib))
    }

    /// The version of the installed etcd, unless a wrapper hides it.
    pub(super) async fn version(&self) -> Option<Version> {
        let mut version = None;
        let on_line: &mut OnLine<'_> = &mut |_, line| {
            version =
                version.or(line.strip_prefix("etcd Version: ").and_then(|text| text.parse().ok()));
        };
        let mut command = Command::new(&self.etcd);
        subprocess::run(command.arg("--version"), "", local::READ_TIMEOUT, on_line).await.ok()?;
        version
    }

    /// Refuses a restore if no restore tool is found where `recover/restore.sh` looks. From 3.6 on, etcdctl cannot
    /// restore.
    fn check_restorer(&self, etcd: Option<Version>) -> Result<(), Finding> {
        let has =
            |name: &str| is_program(&self.etcd.with_file_name(name)) || is_on_path(name.as_ref());
        if has("etcdutl") || (etcd < Some(Version::new(3, 6, 0)) && has("etcdctl")) {
            return Ok(());
        }
        Err(Code::NotReadyForRestore.refusal("there is no `etcdutl` for the restore").help(
            format!(
                "install `etcdutl` in the same directory as `{}`, or on `PATH`",
                self.etcd.display()
            ),
        ))
    }

    /// After a change of name or address, stops the member and moves its data to the new directory.
    async fn move_to_current_folder(&self, job: &Job) -> Result<(), Finding> {
        let MemberDirectories { current, previous: Some(previous) } = self.folders(job) else {
            return Ok(());
        };

        local::run(&self.script(&job.stop_at(job.place())), &mut |_| {}).await?;
        fs::create_dir_all(&current)
            .and_then(|()| fs::rename(previous.join("data"), current.join("data")))
            .map_err(|error| {
                Code::CannotWriteFile.error(format!("cannot make `{}`: {error}", current.display()))
            })
    }

    fn script(&self, job: &Job) -> Script {
        Script::new(job, &self.host(job))
    }

    /// Builds the inputs of a job's script: the member's directories and the paths of the programs.
    fn host(&self, job: &Job) -> ScriptInputs {
        let MemberDirectories { current, previous } = self.folders(job);
        let data_dir = |folder: PathBuf| Some(folder.join("data").display().to_string());
        let is_move = job.op().moves_data();
        let source = data_dir(previous.clone().unwrap_or_default());

        ScriptInputs {
            runner: Some(ScriptSupervisor::Process),
            data_dir: data_dir(if is_move { current } else { previous.unwrap_or(current) }),
            wal_dir: None,
            move_source: is_move.then_some(MoveSource {
                host: None,
                data_dir: source,
                wal_dir: None,
            }),
            is_disabled: true,
            etcd: Some(self.etcd.display().to_string()),
            etcdplan: env::current_exe().ok().map(|path| path.display().to_string()),
            ..ScriptInputs::from_topology(job, &self.topology)
        }
    }

    /// Finds the member's directory for this job, and an earlier one that still holds its data. Except in a move, data
    /// in the current directory takes precedence, even if it is another member's.
    fn folders(&self, job: &Job) -> MemberDirectories {
        let folder =
            |name: &str, host: &str| self.root.join(folder_name(name)).join(folder_name(host));
        let has_data = |folder: &PathBuf| folder.join("data/member").exists();
        let current = folder(job.name(), &job.place().host);
        let Some(live) = &job.live else { return MemberDirectories { current, previous: None } };

        let hosts = match job.op() {
            Op::MoveData { from, .. } => [&*from.host; 2],
            _ if has_data(&current) => return MemberDirectories { current, previous: None },
            _ => [&live.client_urls, &live.peer_urls].map(Urls::first_host),
        };
        let name = live.name.as_ref().unwrap_or(job.name());
        let previous = hosts.map(|host| folder(name, host)).into_iter().find(has_data);
        MemberDirectories { current, previous: previous.or_else(|| self.after_failed_rename(live)) }
    }

    /// Finds a member's data under a name that the cluster has never learned, because the start with that name failed.
    fn after_failed_rename(&self, member: &LiveMember) -> Option<PathBuf> {
        member.name.as_ref()?;
        let host = folder_name(member.peer_urls.first_host());
        let folders = storage::entries(&self.root).ok()?;
        folders.into_iter().map(|folder| folder.join(&host)).find(|folder| {
            let found = storage::inspection(&folder.join("data"), None);
            matches!(found, Ok(Some(found)) if found.disk.member == member.id)
        })
    }
}

/// Refuses any system but Linux: the scripts find etcd's processes in `/proc`, and lock with `flock`.
fn check_system(system: &str) -> Result<(), Finding> {
    if system == "linux" {
        return Ok(());
    }
    let message = format!("`sandbox` and the `process` driver need Linux, and this is {system}");
    Err(Code::HostNotReady.refusal(message))
}

/// Turns any name into a single safe path component.
fn folder_name(text: &str) -> String {
    let name = text.replace('/', "_");
    if name.starts_with('.') { format!("_{name}") } else { name }
}

/// Returns the free space on the disk that a directory is on, or would be created on.
fn free_bytes(folder: &Path) -> Option<u64> {
    let disk = folder.ancestors().find_map(|folder| statvfs(folder).ok())?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize))
}
