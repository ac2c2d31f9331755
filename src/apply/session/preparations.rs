//! How a run does each preparation. `plan/preparation.rs` says when one is due.

use std::sync::Arc;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::run::out_of_time;
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding};
use crate::live::backend::{Backend, Etcd as _, HostOperations as _, JournalLine};
use crate::live::drivers::CopyProgress;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::v2::{V2Keys, WITHOUT_V2};
use crate::model::record::intent::Intent;
use crate::plan::job::Job;
use crate::plan::preparation::Preparation;

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Performs a preparation. A preparation changes no member, so the first Ctrl-C ends it, and the run with it.
    pub(super) async fn prepare(&mut self, preparation: &Preparation) -> Result<(), Finding> {
        let mut interrupts = self.limits.interrupts.clone();
        let deadline = self.limits.deadline;
        let clock = Arc::clone(&self.etcd);
        let work = async {
            match preparation {
                Preparation::CopyAhead { member, .. } => Box::pin(self.copy_ahead(member)).await,
                Preparation::ForceSnapshots { members }
                | Preparation::ShortenLog { voters: members } => {
                    self.force_snapshots(members).await
                }
                Preparation::VerifyHashes(_) => self.verify_hashes().await,
            }
        };

        tokio::select! {
            biased;
            done = Box::pin(work) => done,
            () = deadline.passed(&*clock) => Err(out_of_time()),
            Ok(_) = interrupts.wait_for(|interrupts| *interrupts > 0) => {
                Err(Code::InterruptedBySignal.error("interrupted"))
            }
        }?;
        self.auxiliary.prepared.mark_done(preparation);
        Ok(())
    }

    /// Takes over the raft snapshots of an interrupted upgrade, unless a client may have sent a v2 request since.
    pub(super) async fn inherit_snapshots(&mut self, earlier: &Intent, live: &Observation) {
        if earlier.snapshotted.is_empty() {
            return;
        }
        let mut old = live.clone();
        old.members.retain(|member| member.version < Some(WITHOUT_V2));
        if self.etcd.v2_keys(&old).await.iter().all(|answer| answer.keys == V2Keys::NotServed) {
            self.auxiliary.prepared.inherit_snapshots(&earlier.snapshotted, self.plan, live);
        }
    }

    /// Copies a member's data to its new host while the member is still running.
    async fn copy_ahead(&mut self, member: &Name) -> Result<(), Finding> {
        let Some(step) = self.plan.streamed_move(member) else { return Ok(()) };
        let Some(job) = Job::for_step(self.plan, step, &self.progress.last_observation) else {
            return Ok(());
        };

        self.backend.write_journal(JournalLine::Remark(&format!(
            "copying the data of {member} to {}",
            job.place().host
        )))?;
        self.operator.show(Event::Wait(&[]));

        let mut on_progress = |progress: &CopyProgress| self.operator.show_copy(progress);
        let copied = self.backend.hosts().copy_ahead(&job, &mut on_progress).await;
        let aftermath = format!(
            "{member} is still running on its old host, and the next run continues the copy"
        );
        self.show_and_journal(copied.map_err(|failed| failed.detail(aftermath))?)
    }

    async fn force_snapshots(&mut self, members: &[LiveMember]) -> Result<(), Finding> {
        let names = members.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        self.show_and_journal(format!(
            "appending empty log entries until there is a raft snapshot on {names}"
        ))?;
        let on_progress = |entries| self.operator.show_appended(entries);
        let entries = self.etcd.cause_raft_snapshots(members, on_progress).await?;
        self.show(format!("appended {entries} entries"));
        Ok(())
    }

    /// Compares the members' hashes and stores the result, which the safety rules judge at the next observation.
    async fn verify_hashes(&mut self) -> Result<(), Finding> {
        let observation = &self.progress.last_observation;
        let verified = self.etcd.verify(observation).await;
        self.operator.show(Event::Output(&verified.verdict(observation).into()));
        let before = self.record.begun.as_ref().map_or(&self.plan.base, |it| &it.base);
        let has_sources = before.members.len() > 1 && self.plan.file_of_recovery.is_none();
        let before = has_sources.then(|| before.standing());
        self.auxiliary.prepared.record_hashes(self.plan, before, &verified, observation)?;
        self.keep_comparison(verified.comparison);
        Ok(())
    }
}
