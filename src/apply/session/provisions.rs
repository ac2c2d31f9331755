//! How a run puts binaries and certificates on the hosts. `host_checks/provisioning.rs` decides which.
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
use crate::backend::{Backend, Etcd as _, HostOperations as _};
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::text::listed;
use crate::evidence::hosts::TlsWrite;
use crate::host_checks::tls_files::url_that_shows;
use crate::plan::provisioning::{Provided, Provision};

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
        self.write_next_files().await?;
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

    /// Renews the next member with an expired certificate, if there is one, although the first step is not safe yet.
    /// That certificate may be what keeps the member from becoming healthy.
    pub(super) async fn renew_next_expired(&mut self) -> Result<AfterAuxiliaryTasks, Finding> {
        let renewals = &mut self.auxiliary.renewals;
        let has_expired = |it: &Provision| it.tls.iter().any(TlsWrite::replaces_expired);
        let Some(index) = renewals.iter().position(has_expired) else {
            return Ok(AfterAuxiliaryTasks::Ready);
        };
        renewals.swap(0, index);
        self.renew_next().await?;
        Ok(AfterAuxiliaryTasks::ObserveAgain)
    }

    /// Performs a plan that only renews expired certificates, and gives the members time to find each other.
    pub(super) async fn renew_expired(&mut self) -> Result<(), Vec<Finding>> {
        let end = self.write_all_files().await.map_err(Vec::from);
        let _ = self.note(Event::End(end.as_ref().err().map_or(&[], Vec::as_slice)));
        end?;

        let deadline = self.now() + ELECTION_PATIENCE;
        while self.now() < deadline && !self.limits.is_aborted() && !self.serves_new_client().await
        {
            self.rest(LOOK_INTERVAL).await;
        }
        Ok(())
    }

    async fn write_all_files(&mut self) -> Result<(), Finding> {
        while !self.auxiliary.renewals.is_empty() {
            self.write_next_files().await?;
        }
        Ok(())
    }

    /// Takes a client with the hosts' new certificates, and returns whether it finds every member up.
    async fn serves_new_client(&self) -> bool {
        let Ok(client) = Box::pin(self.etcd.with_new_connections()).await else { return false };
        self.etcd.take_connections(client);
        let live = self.etcd.look().await;
        live.is_ok_and(|live| live.leader.is_some() && live.down().next().is_none())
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
