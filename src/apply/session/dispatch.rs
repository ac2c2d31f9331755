//! Dispatches each action and each auxiliary task to the code that performs it.

use super::Session;
use super::chores::{self, Chore, RunPhase};
use crate::apply::operator::Operator;
use crate::apply::run_loop::AfterChores;
use crate::backend::{Backend, Call, Etcd as _};
use crate::base::finding::Finding;
use crate::cluster::action::{Action, MemberCall};
use crate::cluster::observation::Disturbance;
use crate::cluster::op::Op;

impl<'p, B: Backend, O: Operator + Send> Session<'p, B, O> {
    pub(super) fn next_chore(&self, phase: RunPhase<'_>) -> Option<Chore<'p>> {
        chores::next(&self.progress, &self.chores, self.history.steps_done, phase)
    }

    /// Performs auxiliary tasks until one of them outdates the last observation, or none is left.
    pub(super) async fn do_chores(&mut self, phase: RunPhase<'_>) -> Result<AfterChores, Finding> {
        while let Some(chore) = self.next_chore(phase) {
            let after = Box::pin(self.do_chore(chore)).await?;
            if after != AfterChores::Ready {
                return Ok(after);
            }
        }
        self.chores.watch_timer = <_>::default();
        Ok(AfterChores::Ready)
    }

    /// Performs an auxiliary task, and returns whether the cluster must be observed again.
    pub(super) async fn do_chore(&mut self, chore: Chore<'_>) -> Result<AfterChores, Finding> {
        match chore {
            Chore::ForgetInstall { host } => self.forget_install(&host).await,
            Chore::ForgetRemoved(member) => self.record_in_service(member).await,
            Chore::Track(member) => self.track(&member).await,
            Chore::CheckWrites(member, state) => self.check_writes(&member, state).await?,
            Chore::Watch(watch) => return self.watch(watch).await.map(|()| AfterChores::Watched),
            Chore::ReturnToService(member) => self.return_to_service(&member).await?,
            Chore::Pause(action) => return self.pause(action).await,
            Chore::StartApiServer(paused) => self.start_api_server(paused).await?,
            Chore::StopApiServers => self.stop_api_servers().await?,
            Chore::AwaitApiServers(action) => self.await_api_servers_before(action).await?,
            Chore::GatherEvidence(questions) => self.gather_for_start(questions).await,
            Chore::Prepare(preparation) => self.prepare(&preparation).await?,
            Chore::EndUnseenDowngrade(step, version) => {
                self.end_unseen_downgrade(&step.action, version).await;
            }
            Chore::Install(step, member, version) => self.install(step, &member, version).await?,
            Chore::Refuse(refusal) => return Err(refusal),
            Chore::RecordReboots => self.record_reboots().await?,
            Chore::RecordOutOfService(member) => self.record_out_of_service(&member).await?,
            Chore::RunHook(hook, step, member) => self.call_hook(hook, Some(step), &member).await?,
            Chore::CheckHost(step, member) => self.check_before_reboot(step, &member).await?,
        }
        Ok(AfterChores::ObserveAgain)
    }

    pub(super) fn has_last_chore(&self) -> bool {
        self.next_chore(RunPhase::Ended).is_some()
    }

    pub(super) async fn do_last_chores(&mut self) -> Result<(), Finding> {
        while let Some(chore) = self.next_chore(RunPhase::Ended) {
            Box::pin(self.do_chore(chore)).await?;
        }
        Ok(())
    }

    async fn pause(&mut self, action: Action) -> Result<AfterChores, Finding> {
        let has_waited = self.operator.pause(&action).await?;
        self.chores.allowed = Some(action);
        Ok(if has_waited { AfterChores::ObserveAgain } else { AfterChores::Ready })
    }

    pub(super) async fn perform(&mut self, action: &Action) -> Result<(), Finding> {
        match action.op() {
            Op::AddLearner { peer_urls } => {
                self.change_members(
                    action,
                    &MemberCall::AddLearner { peer_urls: peer_urls.clone() },
                )
                .await
            }
            Op::UpdatePeerUrls { peer_urls } => {
                let call = MemberCall::UpdatePeerUrls { peer_urls: peer_urls.clone() };
                self.change_members(action, &call).await
            }
            Op::MoveLeader { to } => {
                self.change_members(action, &MemberCall::MoveLeader { to: to.clone() }).await
            }
            Op::Promote => self.change_members(action, &MemberCall::Promote).await,
            Op::Remove => self.change_members(action, &MemberCall::Remove).await,
            Op::Reboot { .. } => Box::pin(self.reboot(action)).await,
            Op::Start { .. }
            | Op::Stop { .. }
            | Op::Restart { .. }
            | Op::MoveData { .. }
            | Op::Wipe { .. }
            | Op::PutAside { .. }
            | Op::Restore { .. }
            | Op::ForceNewCluster { .. } => self.work_on_host(action).await,
            Op::Backup { dir } => self.back_up(action, dir).await,
            Op::Compact { revision } => self.compact(action, revision).await,
            Op::Defragment { .. } => self.defragment(action).await,
            Op::Disarm { alarm } => self.call(action, Call::Disarm(alarm)).await,
            Op::EnableDowngrade { to } => self.call(action, Call::EnableDowngrade(to)).await,
            Op::CancelDowngrade => self.call(action, Call::CancelDowngrade).await,
        }
    }

    /// Sends a call to the cluster, using the last observation to find its members.
    pub(super) async fn call(&mut self, action: &Action, call: Call<'_>) -> Result<(), Finding> {
        self.etcd.call(action, call, &self.progress.seen).await
    }

    /// Sends a call of etcd's membership API.
    pub(super) async fn change_members(
        &mut self,
        action: &Action,
        call: &MemberCall,
    ) -> Result<(), Finding> {
        let mut seen = self.progress.seen.clone();
        // A removal also disarms the CORRUPT alarm if it sees one, unless the plan has a step for that.
        if self.plan.disarms_corruption() {
            seen.disturbances.remove(&Disturbance::Corrupt);
        }
        self.etcd.call(action, Call::Members(call, self.plan), &seen).await
    }
}
