//! Reports on a member of the `process` driver, in the same form as a probe of a remote host.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use super::{ProcessDriver, folder_name, free_bytes};
use crate::base::amount::{now, seconds};
use crate::live::storage::{self, DatabaseExcerpt, LocalDatabases, add_histories, with_log};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::etcd_log::{EtcdLog, FailedHandshakes, RejectedCallers};
use crate::model::evidence::hosts::{
    DataDirectory, DataState, EtcdProcessState, HostFacts, HostReport, LastStart, MemberSite,
    OpenFiles, RunningEtcd,
};
use crate::model::evidence::restored_data::MARKER_FILE;
use crate::plan::diff::pair::fits;
use crate::plan::job::Job;

/// How many bytes are read from the end of a log. Go may print the stacks of all its threads after the line that
/// matters.
const LOG_BYTES: u64 = 512 << 10;

impl ProcessDriver {
    pub(in crate::live::drivers) async fn examine(&self, live: &Observation) -> Vec<HostReport> {
        let (entries, running) = (&self.topology.members, self.running_outside_the_file());
        let known = || running.iter().chain(&live.members);
        let in_file = entries.iter().map(|entry| {
            let member = known().rfind(|member| fits(entry, member));
            Job { live: member.cloned(), ..Job::at_home(entry) }
        });
        let others = running.iter().filter(|member| entries.iter().all(|it| !fits(it, member)));
        let others = others.map(|member| {
            let start = Job::start(member.to_string().into(), self.topology.place_of(member));
            Job { live: Some(member.clone()), ..start }
        });

        let mut reports: Vec<_> = in_file.chain(others).map(|job| self.report(&job)).collect();
        let mut sites: Vec<_> = reports.iter_mut().map(|report| &mut report.site).collect();
        add_histories(&mut sites, live, &LocalDatabases).await;
        reports
    }

    /// Finds the members that run under a name that the file lacks, as their own data describes them.
    fn running_outside_the_file(&self) -> Vec<LiveMember> {
        let is_in_file = |folder: &PathBuf| {
            self.topology.members.iter().any(|entry| folder.ends_with(folder_name(&entry.name)))
        };
        let names = storage::entries(&self.root).into_iter().flatten().filter(|it| !is_in_file(it));
        let folders = names.flat_map(|name| storage::entries(&name).unwrap_or_default());
        let running = folders.filter(|folder| process_in(&folder.join("etcd.pid")).is_some());
        let members = running.filter_map(|folder| {
            let disk = storage::inspection(&folder.join("data"), None).ok()??.disk;
            disk.current_list().iter().find(|it| it.id == disk.member).map(LiveMember::from)
        });
        members.collect()
    }

    pub(in crate::live) fn report(&self, job: &Job) -> HostReport {
        let path = self.host(job).data_dir.unwrap_or_default();
        let beside = |name| Path::new(&path).with_file_name(name);
        let process = process_in(&beside("etcd.pid"));
        let runs_at = process.and_then(|_| seconds(&now()));
        let sources = [end_of(&beside("etcd.log")).unwrap_or_default()];
        let log = EtcdLog::read(&sources, &[], runs_at);

        // Somebody may have started it without a pid file.
        let is_open = storage::is_in_use(path.as_ref());
        // On its way out, etcd closes its data and then waits up to a second for its peers' connections.
        let is_exiting = log.was_asked_to_stop && !is_open;
        let process = if is_exiting { None } else { process };
        let run = match process {
            Some((_, run)) => run,
            None if is_open => EtcdProcessState::Running,
            None if log.was_asked_to_stop => EtcdProcessState::Stopped,
            None if log.is_fatal => EtcdProcessState::Failed,
            None => EtcdProcessState::Vanished,
        };

        let file = Path::new(&path).join("member/snap/db");
        let database = DatabaseExcerpt::whole(&file);
        let written = file.metadata().and_then(|file| file.modified()).ok();
        let mut facts = HostFacts {
            process: process.map(|(pid, _)| RunningEtcd {
                pid,
                settings: None,
                is_supervised: true,
                has_deleted_database: false,
            }),
            data: read_headers(&path),
            ..HostFacts::default()
        };
        facts.readiness.free_kib = free_bytes(facts.data.path.as_ref()).map(|bytes| bytes >> 10);
        let wal = storage::segments(&Path::new(&path).join("member/wal")).unwrap_or_default();
        facts.readiness.wal_files = wal.iter().map(|file| storage::first_index(file)).collect();

        let site = MemberSite {
            host: job.place().host.clone(),
            entry: job.entry.as_ref().map(|entry| entry.name.clone()),
            member_id: job.live.as_ref().map(|live| live.id),
            probe: Ok(facts).into(),
        };
        let last_start = LastStart {
            state: run,
            idle_seconds: written.and_then(|time| Some(time.elapsed().ok()?.as_secs())),
            log,
            callers: runs_at.map_or_default(|now| RejectedCallers::read(&sources, now, "Z")),
            failed_handshakes: runs_at
                .map_or_default(|now| FailedHandshakes::read(&sources, now, "Z")),
            is_database_damaged: database.as_ref().is_some_and(DatabaseExcerpt::is_damaged),
            open_files: process.and_then(|(pid, _)| open_files(pid)),
            ..LastStart::default()
        };
        HostReport { site, last_start: Some(last_start) }
    }
}

/// Reads the state and owner of a data directory from the start of its WAL. Data that this user cannot read counts as
/// not found, rather than lost.
fn read_headers(path: &str) -> DataDirectory {
    let member = Path::new(path).join("member");
    let head = || {
        let logs = fs::read_dir(member.join("wal"))?.flatten().map(|entry| entry.path());
        let first = logs.filter(|log| log.extension().is_some_and(|kind| kind == "wal")).min();
        let mut head = Vec::new();
        File::open(first.ok_or(io::ErrorKind::NotFound)?)?.take(16 << 10).read_to_end(&mut head)?;
        io::Result::Ok(head)
    };

    let names = fs::read_dir(path).into_iter().flatten().flatten();
    let names = names.filter_map(|entry| entry.file_name().into_string().ok());
    let aside: Vec<_> = names.filter(|name| name.starts_with("member.")).collect();
    let renamed_at =
        |name| Path::new(path).join(name).join("wal").metadata().and_then(|it| it.modified()).ok();
    let last_renamed =
        DataDirectory::newest_renamed(aside.iter().map(|name| (renamed_at(name), name.as_str())));
    let data = DataDirectory {
        path: path.into(),
        real_path: path.into(),
        aside,
        last_renamed,
        ..<_>::default()
    };

    match head() {
        Ok(head) => {
            let data =
                with_log(data, &head, &fs::read(member.join(MARKER_FILE)).unwrap_or_default());
            DataDirectory {
                state: data.owner.map_or(DataState::Unreadable, |_| DataState::Whole),
                ..data
            }
        }
        Err(why) if why.kind() != io::ErrorKind::NotFound => {
            DataDirectory { is_guess: true, ..data }
        }
        Err(_) if storage::has_used_database(&member) => {
            DataDirectory { state: DataState::WithoutLog, ..data }
        }
        Err(_) => data,
    }
}

/// Returns the id and state of the process in a pid file. Returns `None` if it has exited, or if the id now belongs to
/// a process with a different working directory.
pub(super) fn process_in(file: &Path) -> Option<(u32, EtcdProcessState)> {
    let pid: u32 = fs::read_to_string(file).ok()?.trim().parse().ok()?;
    let folder = fs::read_link(format!("/proc/{pid}/cwd")).ok()?;
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let state = if status.contains("State:\tT") {
        EtcdProcessState::Suspended
    } else {
        EtcdProcessState::Running
    };
    (folder == file.parent()?.canonicalize().ok()?).then_some((pid, state))
}

fn open_files(pid: u32) -> Option<OpenFiles> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    let limit = limits.split_once("Max open files")?.1.split_whitespace().next()?.parse().ok()?;
    let open = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count().try_into().ok()?;
    Some(OpenFiles { open, limit })
}

fn end_of(log: &Path) -> io::Result<String> {
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LOG_BYTES)))?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy_owned(bytes))
}
