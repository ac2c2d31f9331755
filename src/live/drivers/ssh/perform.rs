//! Performs a job over ssh: probes the host again, and sends a script.

use std::time::Duration;

use futures_util::future::{Either, select};
use tokio::time::{sleep, timeout};

use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Say;
use crate::live::drivers::script::{Script, ScriptInputs};
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::probe::ProbedHost;
use crate::live::drivers::verify_start;
use crate::model::cluster::observation::Observation;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{DataState, HostFacts, SettingChange};
use crate::model::topology::{DataPolicy, SettingsPolicy};
use crate::plan::job::Job;
use crate::plan::start_settings::{CLUSTER_STATE, StartSettings};

/// How many times the host is probed for the effect of a start, at intervals of one second.
const PROBES_AFTER_START: usize = 20;

/// How long a finished restart waits for the background probe of the next host to restart. After that, the probe's
/// connection is closed.
const NEXT_HOST_GRACE: Duration = Duration::from_secs(2);

impl SshDriver {
    pub(in crate::live::drivers) async fn perform(
        &self,
        job: &Job,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        if job.op().moves_data() {
            return Box::pin(self.move_data(job, &mut |_| {})).await.map(say);
        }

        self.perform_once(job, say).await?;
        if !job.begins_a_cluster() {
            return self.check_client_port(job).await;
        }

        // The first start used initial-cluster-state=new. Once the WAL exists, write the final settings, so that
        // losing the data cannot bootstrap a second cluster.
        for _ in 0..PROBES_AFTER_START {
            if self.probe(job).await?.facts.data.state == DataState::Whole {
                return self.perform_once(job, say).await;
            }
            self.wait_for_change().await;
        }

        Err(Code::OutcomeUnknown
            .not_yet(format!("{} has not written its write-ahead log (WAL) yet", job.member)))
    }

    /// Renames a removed member's leftover data in the directory where a new member starts.
    pub(in crate::live::drivers) async fn put_aside_removed(
        &self,
        start: &Job,
        live: &Observation,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        // Rename only data that the operator was told about before the first step. The script checks the owner again.
        let found = start.facts(&self.gathered.hosts);
        let Some(owner) = found.and_then(|found| found.data.owner) else { return Ok(()) };
        let Some(job) = start.put_aside_removed(owner, live) else { return Ok(()) };

        let probed = self.probe(start).await?;
        if probed.facts.data.owner != Some(owner) {
            return Ok(());
        }

        let host = ScriptInputs::probed(&job, &probed.facts);
        let say = &mut |line: String| say(line.into());
        // A host that was off during the removal keeps restarting its etcd, so stop that first.
        if probed.is_supervised() {
            self.client.run(&Script::over_ssh(&job.stop_at(job.place()), &host), say).await?;
        }
        self.client.run(&Script::over_ssh(&job, &host), say).await
    }

    /// Checks the etcd binary that the `install` hook has provided, while the member is still running.
    pub(in crate::live) async fn check_installed(&self, restart: &Job) -> Result<(), Finding> {
        self.checked_changes(restart, &mut self.probe(restart).await?).await.map(drop)
    }

    pub(in crate::live) async fn check_started(&self, start: &Job) -> Result<(), Finding> {
        if self.restarts_on_old_host(start) {
            return Ok(());
        }

        let probed = self.probe(start).await?;
        if probed.facts.process.is_none() {
            self.client.recent.forget();
            return Err(verify_start::no_process(start));
        }

        let originals = probed.originals_after_revert(start);
        verify_start::compare(start, probed.facts)?;
        if let Some(originals) = originals {
            // If this fails, plans ignore an original that is in effect, and the next start drops it.
            let _ = self.client.run(&Script::store_originals(start, originals), &mut drop).await;
        }
        Ok(())
    }

    /// Whether the member's process and its stored settings both have the settings of this restart.
    pub(in crate::live) async fn has_settings_of(&self, restart: &Job) -> bool {
        let matches = |facts: &HostFacts| {
            facts.running().is_some() && verify_start::compare(restart, facts.clone()).is_ok()
        };
        if !restart.facts(&self.gathered.hosts).is_some_and(matches) {
            return false;
        }

        // Those facts are from before the prompt and the lock.
        self.client.recent.forget();
        self.probe(restart).await.is_ok_and(|probed| matches(&probed.facts))
    }

    pub(in crate::live) async fn forget_obsolete_originals(
        &self,
        job: &Job,
    ) -> Result<(), Finding> {
        let Some(originals) = self.probe(job).await?.originals_after_cleanup(job) else {
            return Ok(());
        };
        self.client.run(&Script::store_originals(job, originals), &mut drop).await
    }

    pub(in crate::live::drivers) fn data_directory(&self, job: &Job) -> Option<String> {
        Some(job.facts(&self.gathered.hosts)?.data.path.clone())
    }

    /// Returns the output of a read-only script, but only if a systemd unit runs the job's etcd without a container.
    pub(in crate::live) async fn ask_beside_unit(
        &self,
        job: &Job,
        script: &Script,
    ) -> Option<String> {
        job.facts(&self.gathered.hosts)?.supervisor.plain_unit()?;
        self.read_output(script).await
    }

    /// Runs a read-only script and returns its output, or `None` if it failed.
    pub(in crate::live) async fn read_output(&self, script: &Script) -> Option<String> {
        let mut output = String::new();
        self.client
            .run_keeping_cache(script, &mut |line| output.extend([&line, "\n"]))
            .await
            .ok()?;
        Some(output)
    }

    /// Probes the host, renders its settings files, and runs the script. A cluster's first member needs two passes.
    async fn perform_once(&self, job: &Job, say: &mut Say<'_>) -> Result<(), Finding> {
        let mut probed = self.probe(job).await?;
        // Only a recovery needs tools. Other jobs just get the inputs of their script.
        let mut inputs = self.provide_restore_tools(job, &probed, say).await?;

        let gets_settings = job.starts() && !self.restarts_on_old_host(job);
        if gets_settings {
            let changes = self.checked_changes(job, &mut probed).await?;
            // Rebuild the inputs, because the check may have added facts about a container.
            inputs = ScriptInputs::probed(job, &probed.facts);
            inputs.keeps_process = job.begins_a_cluster() && ignores(&probed.facts, &changes);
            if let Some(originals) = &job.approval.originals {
                inputs.originals = probed.originals_for_start(job, originals, &changes);
            }
            inputs.files = probed.files_with(&changes).map_err(|why| {
                let (member, host) = (&job.member, &job.place().host);
                Code::UnsupportedConfigFormat
                    .error(format!("cannot write the settings of {member} on `{host}`"))
                    .detail(format!("`{}`: {}", why.file, why.why))
            })?;
        }

        let old_pid = probed.facts.process.as_ref().map(|process| process.pid);
        let script = Script::over_ssh(job, &inputs);
        let say = &mut |line: String| say(line.into());
        self.while_checking_next_host(job, self.client.run(&script, say)).await?;

        if gets_settings && verify_start::is_needed(job) {
            let is_replaced =
                job.op().restarts() || !(inputs.files.is_empty() || inputs.keeps_process);
            let replaced_pid = if is_replaced { old_pid } else { None };
            self.verify_settings(job, replaced_pid).await?;
        }
        Ok(())
    }

    /// Awaits `script`, and meanwhile probes the host of the next rolling restart to fill the cache. That restart
    /// evaluates the answers itself, and asks again if they have expired.
    async fn while_checking_next_host<T>(&self, job: &Job, script: impl Future<Output = T>) -> T {
        let machine = |job: &Job| job.facts(&self.gathered.hosts).map(|facts| &facts.machine);
        let next = job.approval.next_restart.as_deref();
        let Some(next) = next.filter(|next| job.op().restarts() && machine(next) != machine(job))
        else {
            return script.await;
        };

        let check = async { self.checked_changes(next, &mut self.probe(next).await?).await };
        // The script is polled first, because starting it clears the cache.
        match select(Box::pin(script), Box::pin(check)).await {
            Either::Right((_, script)) => script.await,
            Either::Left((done, check)) => {
                let _ = timeout(NEXT_HOST_GRACE, check).await;
                done
            }
        }
    }

    pub(super) async fn wait_for_change(&self) {
        sleep(Duration::from_secs(1)).await;
        self.client.recent.forget();
    }

    /// Whether this start undoes a failed move. The member then keeps the settings that it has on its old host.
    fn restarts_on_old_host(&self, job: &Job) -> bool {
        let entry =
            self.topology.member(&job.member).filter(|entry| entry.data == DataPolicy::Copy);
        entry.is_some_and(|entry| entry.address() != job.place().host)
    }

    /// Checks the host again, and returns the approved changes of settings that are not written yet.
    async fn checked_changes(
        &self,
        job: &Job,
        probed: &mut ProbedHost<'_>,
    ) -> Result<Vec<SettingChange>, Finding> {
        let wanted = match job.approved_settings(&self.topology) {
            Some(approved) => StartSettings::planned(approved),
            None => StartSettings::new(job, &probed.facts, None),
        };
        probed.add_readiness(&wanted).await?;
        let facts = &probed.facts;
        let mut changes = (self.last_check)(&self.topology, job, facts, &wanted)?;

        if let Some(stored) = &facts.stored
            && job.begins_a_cluster()
            && facts.data.state != DataState::Whole
        {
            let planned = changes.extract_if(.., |change| change.key == CLUSTER_STATE).last();
            let place = planned.map_or_else(
                || stored.place_of(&CLUSTER_STATE, None).clone(),
                |change| change.place,
            );
            changes.push(SettingChange {
                key: CLUSTER_STATE,
                from: None,
                to: Some("new".to_owned()),
                place,
            });
        }

        changes.retain(|_| self.topology.host.settings == SettingsPolicy::Write);
        Ok(changes)
    }

    /// Waits for the old process to exit, and fails if the host's settings then differ from the topology file.
    /// The session's `await_settings` then waits for the new process, and compares again.
    async fn verify_settings(&self, job: &Job, old_pid: Option<u32>) -> Result<(), Finding> {
        let is_old = |facts: &HostFacts| {
            old_pid.is_some() && facts.process.as_ref().map(|process| process.pid) == old_pid
        };
        let mut facts = self.probe(job).await?.facts;
        for _ in 1..PROBES_AFTER_START {
            if !is_old(&facts) {
                break;
            }
            self.wait_for_change().await;
            facts = self.probe(job).await?.facts;
        }

        // Ignore a warning here: `check_started` reports it.
        let failure = verify_start::compare(job, facts).err();
        failure.filter(|why| why.severity > Severity::Warning).map_or(Ok(()), Err)
    }
}

/// Whether the running etcd needs no restart for these changes: with data, it ignores `initial-cluster-state`. A
/// container or a pod is recreated anyway, and a newer configuration file would hide what the process runs with.
fn ignores(facts: &HostFacts, changes: &[SettingChange]) -> bool {
    facts.running().is_some_and(|running| !running.contains_key(&SettingName::CONFIG_FILE))
        && facts.supervisor.plain_unit().is_some()
        && changes.iter().all(|change| change.key == CLUSTER_STATE)
}
