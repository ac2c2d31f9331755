//! The `exec` driver: runs the operator's programs instead of the scripts.

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::base::finding::{Code, Finding};
use crate::base::text::Say;
use crate::live::drivers::run_hook_or_exec::{environment, run_program, variables};
use crate::live::drivers::script::{Script, ScriptInputs, ScriptSupervisor};
use crate::live::drivers::subprocess::{OnLine, Pipe};
use crate::live::drivers::{force_new_cluster, local};
use crate::model::cluster::member::Name;
use crate::model::cluster::op::Op;
use crate::model::evidence::lost_members::HostWait;
use crate::model::evidence::v2::Inspection;
use crate::model::topology::{Exec, Topology};
use crate::plan::data_owner::{self, InspectedData};
use crate::plan::job::Job;

/// How long the `check` program may take for a host that may be off.
const SHORT_CHECK: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(in crate::live) struct ExecDriver {
    pub topology: Topology,
    /// The directory of the topology file.
    folder: PathBuf,
    /// The members that the `stop` program has stopped in this run, and that were not started since.
    stopped: Mutex<BTreeSet<Name>>,
}

impl ExecDriver {
    pub(super) fn new(topology: &Topology, folder: &Path) -> Self {
        Self { topology: topology.clone(), folder: folder.to_owned(), stopped: Mutex::default() }
    }

    pub(super) fn can_put_aside(&self) -> bool {
        self.topology.driver.exec.as_ref().is_some_and(|exec| exec.put_aside.is_some())
    }

    /// The script that the operator runs for a job that has no program.
    pub(super) fn script_if_no_program(&self, job: &Job) -> Option<Script> {
        self.program(job).is_none().then(|| Script::new(job, &self.host(job)))
    }

    /// Runs the program for a job. An action that has no program is skipped.
    ///
    /// Data is removed only after the `stop` program, if there is one, has succeeded in this run. An earlier `stop` may
    /// have failed, and a plan has no stop step for a member that was already down.
    pub(super) async fn perform(&self, job: &Job, say: &mut Say<'_>) -> Result<(), Finding> {
        let (job, _backup) = &local::unpack_backup(job).await?;
        let is_stopped = self.stopped().contains(&job.member);
        if !is_stopped && let Some(stop) = job.stop_before() {
            let stays = format!(
                "the data of {} is left in place until the `stop` program succeeds",
                job.member
            );
            self.run_action(&stop, say).await.map_err(|failed| failed.detail(stays))?;
        }

        if job.starts() {
            self.stopped().remove(&job.member);
        }
        self.run_action(job, say).await
    }

    /// Inspects a data directory with the `check` program, if there is one.
    pub(super) async fn inspect(&self, job: &Job) -> Result<InspectedData, Finding> {
        self.inspect_within(job, HostWait::Full).await
    }

    pub(in crate::live) async fn inspect_within(
        &self,
        job: &Job,
        wait: HostWait,
    ) -> Result<InspectedData, Finding> {
        let Some(Exec { check: Some(program), timeout, .. }) = &self.topology.driver.exec else {
            return Ok(InspectedData::NotPossible);
        };

        let (mut stdout, mut stderr) = (String::new(), Vec::new());
        let on_line: &mut OnLine<'_> = &mut |pipe, line| match pipe {
            Pipe::Out => stdout += &line,
            Pipe::Err => stderr.push(line),
        };
        let limit = match wait {
            HostWait::Short => timeout.0.min(SHORT_CHECK),
            HostWait::Full => timeout.0,
        };
        let ended = self.execute(program, "check", job, limit, on_line).await;
        ended.map_err(|failed| failed.details(stderr))?;

        Ok(Inspection::from_json(&job.member, &stdout)?.into())
    }

    /// Refuses a start whose program would get `force-new-cluster` in its environment.
    pub(super) async fn check_not_forced(&self, job: &Job) -> Result<(), Finding> {
        if !job.starts() || self.program(job).is_none() {
            return Ok(());
        }

        // The search needs a shell, which this driver otherwise does not. Skip it if there is nothing to search.
        let inherits = env::vars_os().any(|(name, _)| name.to_string_lossy().starts_with("ETCD_"));
        if !inherits && job.entry.iter().all(|entry| entry.host.env.is_empty()) {
            return Ok(());
        }

        // Only the operator's program knows where etcd and its data are.
        let host = ScriptInputs {
            runner: Some(ScriptSupervisor::Process),
            data_dir: Some("/no/data/here".to_owned()),
            etcd: Some(String::new()),
            ..self.host(job)
        };
        force_new_cluster::check(job, &host).await
    }

    /// Checks that a job is safe for the data, and runs its program. Does nothing if the job has no program.
    async fn run_action(&self, job: &Job, say: &mut Say<'_>) -> Result<(), Finding> {
        let (Some(exec), Some(program)) = (&self.topology.driver.exec, self.program(job)) else {
            return Ok(());
        };

        self.check_not_forced(job).await?;
        data_owner::check_before_start(job, self.inspect(job)).await?;
        let has_nothing_to_remove = self.check_data_to_remove(job).await?;

        let is_long = matches!(job.op(), Op::MoveData { .. } | Op::Restore { .. });
        let limit = if is_long { exec.move_data_timeout } else { exec.timeout };
        let action: &'static str = (&job.op).into();
        let member = job.name();
        let on_line: &mut OnLine<'_> = &mut |_, line| say(format!("{member}: {line}").into());
        let ended = self.execute(program, action, job, limit.0, on_line).await;

        // The program ran anyway, to remove leftovers that `check` does not show, such as a separate WAL.
        if has_nothing_to_remove && job.place().wal_dir.is_none() {
            let ignored = ended.map_or(", so the failure of that program is ignored", |()| "");
            say(format!("`check` shows no data of {member} for `{action}`{ignored}").into());
            return Ok(());
        }

        ended?;
        if matches!(job.op(), Op::Stop { .. }) {
            self.stopped().insert(job.member.clone());
        }

        let aside =
            job.quarantine_suffix().and_then(|_| environment(job).remove("ETCDPLAN_ASIDE_DIR"));
        if let Some(dir) = aside.filter(|dir| !dir.is_empty()) {
            say(format!("the data of {} is kept in {dir}", job.member).into());
        }
        Ok(())
    }

    /// Refuses to stop the wrong member or remove its data. Returns whether the data to remove is already gone, as
    /// after the loss of a disk, in which case a plain `mv` or `rm` fails.
    async fn check_data_to_remove(&self, job: &Job) -> Result<bool, Finding> {
        if !job.op().clears_data() {
            return data_owner::check_owner(job, self.inspect(job)).await.map(|()| false);
        }

        let inspected = self.inspect(job).await;
        let is_gone = inspected.as_ref().is_ok_and(InspectedData::is_gone);
        data_owner::check_owner(job, async { inspected }).await.map(|()| is_gone)
    }

    async fn execute(
        &self,
        program: &[String],
        action: &str,
        job: &Job,
        limit: Duration,
        on_line: &mut OnLine<'_>,
    ) -> Result<(), Finding> {
        let variables = variables(&self.topology, action, job);
        let ended = run_program(program, &self.folder, variables, limit, on_line).await;
        ended.map_err(|problem| Code::HostTaskFailed.error(problem))
    }

    fn program(&self, job: &Job) -> Option<&[String]> {
        self.topology.driver.program(&job.op)
    }

    /// Builds the inputs of a job's script. The `stop` program is trusted to have disabled the member's supervisor too.
    fn host(&self, job: &Job) -> ScriptInputs {
        let is_disabled = self.stopped().contains(&job.member);
        ScriptInputs { is_disabled, ..ScriptInputs::from_topology(job, &self.topology) }
    }

    fn stopped(&self) -> MutexGuard<'_, BTreeSet<Name>> {
        self.stopped.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
