//! How a run puts binaries and certificates on the hosts. `planner/host_readiness/provisioning.rs` decides which.
//!
//! ```text
//! for each existing member:   write its TLS files -> see them in a new handshake -> reconnect -> is it still healthy?
//! ```

use std::time::Duration;

use futures_util::future::join_all;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::run::interrupted;
use crate::apply::run_loop::{AfterAuxiliaryTasks, RunEnvironment as _};
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::text::{Text, listed};
use crate::live::backend::{Backend, Etcd as _, HostOperations};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::HostSection;
use crate::plan::provisioning::{Provided, Provision, lone_records};
use crate::planner::host_readiness::tls_files::{restart_job, url_that_shows};

/// How long members that have rejected each other may take to connect and elect a leader.
const ELECTION_PATIENCE: Duration = Duration::from_secs(20);

const LOOK_INTERVAL: Duration = Duration::from_millis(250);

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Works on these hosts side by side, and shows a line for each install and each file.
    pub(super) async fn provide(
        &mut self,
        provisions: &[&Provision],
    ) -> Result<Vec<Provided>, Finding> {
        Box::pin(self.confirm_lock()).await?;
        let doing =
            format!("writing the files of {}", listed(provisions.iter().map(|it| &it.member)));
        let hosts = self.backend.hosts();
        let all = async { Ok(join_all(provisions.iter().map(|it| hosts.provide(it))).await) };
        let results =
            self.limits.clone().unless_aborted(&doing, Box::pin(all), &*self.etcd).await?;

        for line in results.iter().flatten().flat_map(|provided| &provided.lines) {
            self.show_and_journal(line.clone())?;
        }
        results.into_iter().map(|result| result.map_err(Finding::into_error)).collect()
    }

    /// Writes the TLS files of the next member, and makes sure that they work.
    pub(super) async fn renew_next(&mut self) -> Result<(), Finding> {
        self.record_intent().await?;
        let repairs = self.auxiliary.renewals.front().is_some_and(Provision::repairs);
        self.write_next_files().await?;
        // A run with steps waits for its members anyway.
        if repairs && self.plan.steps.is_empty() && self.auxiliary.renewals.is_empty() {
            self.await_repaired_members().await;
        }
        self.reconnect_as_before().await.map_err(|why| {
            let message = "after new TLS files, the cluster is not as healthy as before";
            Code::RenewalNotConfirmed
                .error(message)
                .details(why.details)
                .help("if this machine has its own `caFile` or `certFile`, update it for the file's CAs")
                .help("the old files are beside the new ones, as `.NAME.previous`")
                .help(HintTask::Repeat.say("once that is resolved, run the same command again"))
        })
    }

    /// Renews the next member with a rejected certificate, if there is one, although the first step is not safe yet.
    /// That certificate may be what keeps the member from becoming healthy.
    pub(super) async fn repair_next(&mut self) -> Result<AfterAuxiliaryTasks, Finding> {
        let renewals = &mut self.auxiliary.renewals;
        let Some(index) = renewals.iter().position(Provision::repairs) else {
            return Ok(AfterAuxiliaryTasks::Ready);
        };
        renewals.swap(0, index);
        self.renew_next().await?;
        Ok(AfterAuxiliaryTasks::ObserveAgain)
    }

    /// Performs a plan that only repairs certificates, and gives the members time to find each other.
    pub(super) async fn repair_certificates(&mut self) -> Result<(), Vec<Finding>> {
        let end = Box::pin(self.write_all_and_restart()).await.map_err(Vec::from);
        let _ = self.note(Event::End(end.as_ref().err().map_or(&[], Vec::as_slice)));
        end?;
        self.await_repaired_members().await;
        Ok(())
    }

    /// Records the file's CAs and names on the hosts whose TLS files stay as they are.
    pub(super) async fn record_tls(&mut self) {
        let Some(section) = &self.checked.hosts else { return };
        if let Err(line) = store_lone_records(section, self.backend.hosts()).await {
            self.show(line);
        }
    }

    async fn write_all_and_restart(&mut self) -> Result<(), Finding> {
        while !self.auxiliary.renewals.is_empty() {
            self.write_next_files().await?;
        }

        let Some(section) = &self.checked.hosts else { return Ok(()) };
        let job = |name| restart_job(self.plan, &section.sites, name);
        let jobs: Vec<_> = section.joint_restarts.iter().filter_map(job).collect();
        if jobs.is_empty() {
            return Ok(());
        }
        if *self.limits.interrupts.borrow() > 0 {
            return Err(interrupted());
        }

        self.history.has_acted = true;
        let (hosts, live) = (self.backend.hosts(), &self.plan.base);
        let restarts = jobs.iter().map(async |job| hosts.perform(job, live, &mut drop).await);
        let doing = format!("restarting {}", listed(jobs.iter().map(|job| &job.member)));
        let all = async { Ok(join_all(restarts).await) };
        let results =
            self.limits.clone().unless_aborted(&doing, Box::pin(all), &*self.etcd).await?;

        for (job, _) in jobs.iter().zip(&results).filter(|(_, result)| result.is_ok()) {
            self.show_and_journal(format!("restarted {} on `{}`", job.member, job.place().host))?;
        }
        results.into_iter().try_for_each(|result| result.map_err(Finding::into_error))
    }

    async fn await_repaired_members(&mut self) {
        let deadline = self.now() + ELECTION_PATIENCE;
        while self.now() < deadline && !self.limits.is_aborted() && !self.serves_new_client().await
        {
            self.rest(LOOK_INTERVAL).await;
        }
    }

    /// Takes a client with the hosts' new certificates, and returns whether it finds every member healthy.
    async fn serves_new_client(&self) -> bool {
        let Ok(client) = Box::pin(self.etcd.with_new_connections()).await else { return false };
        self.etcd.take_connections(client);
        let is_well = |live: Observation| {
            live.leader.is_some() && live.members.iter().all(|it| it.health == Health::Healthy)
        };
        self.etcd.look().await.is_ok_and(is_well)
    }

    async fn write_next_files(&mut self) -> Result<(), Finding> {
        if *self.limits.interrupts.borrow() > 0 {
            return Err(interrupted());
        }
        let Some(provision) = self.auxiliary.renewals.pop_front() else { return Ok(()) };
        self.history.has_acted = true;

        let provided = self.provide(&[&provision]).await?.pop().unwrap_or_default();
        for write in &provision.tls {
            let url = self
                .checked
                .sites()
                .and_then(|sites| url_that_shows(write, &self.plan.topology, sites));
            let Some((url, issued)) = url.zip(provided.certificates.get(&write.path)) else {
                continue;
            };
            if self.etcd.certificate_at(url).await.is_some_and(|shown| shown != *issued) {
                return Err(Code::RenewalNotConfirmed
                    .error(format!("`{url}` does not show the new certificate of {}", write.member))
                    .detail(format!("it was written to `{}` on `{}`", write.path, write.host))
                    .help("if a proxy answers at that URL, give it the new certificate, and apply the file again"));
            }
        }
        Ok(())
    }
}

/// Stores the records about TLS files that no run writes. Without them, a CA or a name merely stays when the file drops
/// it, so a failure stops nothing. It returns the line that tells the operator.
pub(in crate::apply) async fn store_lone_records(
    section: &HostSection,
    hosts: &impl HostOperations,
) -> Result<(), Text> {
    let provisions = lone_records(section);
    let results = join_all(provisions.iter().map(|it| hosts.provide(it))).await;
    let Some(why) = results.into_iter().find_map(Result::err) else { return Ok(()) };
    Err(format!("The file's CAs and names were not recorded: {}", why.message.as_str()).into())
}
