//! Dispatches each action and each auxiliary task to the code that performs it.

use super::ApplySession;
use super::auxiliary_tasks::{self, AuxiliaryTask, RunPhase};
use crate::apply::operator::Operator;
use crate::apply::run_loop::AfterAuxiliaryTasks;
use crate::base::finding::Finding;
use crate::live::backend::{Backend, Etcd as _, EtcdCall};
use crate::model::cluster::action::Action;
use crate::model::cluster::observation::Disturbance;
use crate::model::cluster::op::Op;
use crate::planner::procedures::change::corruption::disarms_corruption;

impl<'p, B: Backend, O: Operator + Send> ApplySession<'p, B, O> {
    pub(super) fn next_auxiliary_task(&self, phase: RunPhase<'_>) -> Option<AuxiliaryTask<'p>> {
        auxiliary_tasks::next(&self.progress, &self.auxiliary, self.history.steps_done, phase)
    }

    /// Performs auxiliary tasks until one of them outdates the last observation, or none is left.
    pub(super) async fn do_auxiliary_tasks(
        &mut self,
        phase: RunPhase<'_>,
    ) -> Result<AfterAuxiliaryTasks, Finding> {
        while let Some(task) = self.next_auxiliary_task(phase) {
            let after = Box::pin(self.do_auxiliary_task(task)).await?;
            if after != AfterAuxiliaryTasks::Ready {
                return Ok(after);
            }
        }
        self.auxiliary.watch_timer = <_>::default();
        Ok(AfterAuxiliaryTasks::Ready)
    }

    /// Performs an auxiliary task, and returns whether the cluster must be observed again.
    pub(super) async fn do_auxiliary_task(
        &mut self,
        task: AuxiliaryTask<'_>,
    ) -> Result<AfterAuxiliaryTasks, Finding> {
        match task {
            AuxiliaryTask::ForgetInstall { host } => self.forget_install(&host).await,
            AuxiliaryTask::ForgetRemoved(member) => self.record_in_service(member).await,
            AuxiliaryTask::SkipNeedlessRestarts => Box::pin(self.skip_needless_restarts()).await?,
            AuxiliaryTask::Track(member) => self.track(&member).await,
            AuxiliaryTask::CheckWrites(member, state) => self.check_writes(&member, state).await?,
            AuxiliaryTask::Watch(watch) => {
                return self.watch(watch).await.map(|()| AfterAuxiliaryTasks::Watched);
            }
            AuxiliaryTask::ReturnToService(member) => self.return_to_service(&member).await?,
            AuxiliaryTask::Pause(action) => return self.pause(action).await,
            AuxiliaryTask::Renew => Box::pin(self.renew_next()).await?,
            AuxiliaryTask::PrepareHosts(starts) => Box::pin(self.prepare_hosts(&starts)).await?,
            AuxiliaryTask::StartApiServer(paused) => self.start_api_server(paused).await?,
            AuxiliaryTask::StopApiServers => self.stop_api_servers().await?,
            AuxiliaryTask::AwaitApiServers(action) => self.await_api_servers_before(action).await?,
            AuxiliaryTask::GatherEvidence(questions) => self.gather_for_start(questions).await,
            AuxiliaryTask::Prepare(preparation) => self.prepare(&preparation).await?,
            AuxiliaryTask::CheckDataCanBeRenamed(wipe, why) => {
                self.check_data_can_be_renamed(wipe, why).await?;
            }
            AuxiliaryTask::EndUnseenDowngrade(step, version) => {
                self.end_unseen_downgrade(&step.action, version).await;
            }
            AuxiliaryTask::Install(step, member, version) => {
                self.install(step, &member, version).await?;
            }
            AuxiliaryTask::Refuse(refusal) => return Err(refusal),
            AuxiliaryTask::RecordReboots => self.record_reboots().await?,
            AuxiliaryTask::RecordOutOfService(member) => {
                self.record_out_of_service(&member).await?;
            }
            AuxiliaryTask::RunHook(hook, step, member) => {
                self.call_hook(hook, Some(step), &member).await?;
            }
            AuxiliaryTask::CheckHost(step, member) => {
                self.check_before_reboot(step, &member).await?;
            }
        }
        Ok(AfterAuxiliaryTasks::ObserveAgain)
    }

    pub(super) fn has_final_task(&self) -> bool {
        self.next_auxiliary_task(RunPhase::Ended).is_some()
    }

    pub(super) async fn do_final_tasks(&mut self) -> Result<(), Finding> {
        while let Some(task) = self.next_auxiliary_task(RunPhase::Ended) {
            Box::pin(self.do_auxiliary_task(task)).await?;
        }
        Ok(())
    }

    async fn pause(&mut self, action: Action) -> Result<AfterAuxiliaryTasks, Finding> {
        let has_waited = self.operator.pause(&action).await?;
        self.auxiliary.allowed = Some(action);
        Ok(if has_waited { AfterAuxiliaryTasks::ObserveAgain } else { AfterAuxiliaryTasks::Ready })
    }

    pub(super) async fn perform(&mut self, action: &Action) -> Result<(), Finding> {
        match action.op() {
            Op::AddLearner { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::MoveLeader { .. }
            | Op::Promote
            | Op::Remove => self.change_members(action).await,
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
            Op::Compact { revision } => self.compact(action, *revision).await,
            Op::Defragment { .. } => self.defragment(action).await,
            Op::Disarm { alarm } => self.call(action, EtcdCall::Disarm(*alarm)).await,
            Op::EnableDowngrade { to } => self.call(action, EtcdCall::EnableDowngrade(*to)).await,
            Op::CancelDowngrade => self.call(action, EtcdCall::CancelDowngrade).await,
        }
    }

    /// Sends a call to the cluster, using the last observation to find its members.
    pub(super) async fn call(
        &mut self,
        action: &Action,
        call: EtcdCall<'_>,
    ) -> Result<(), Finding> {
        self.etcd.call(action, call, &self.progress.last_observation).await
    }

    /// Sends a call of etcd's membership API.
    pub(super) async fn change_members(&mut self, action: &Action) -> Result<(), Finding> {
        let mut observation = self.progress.last_observation.clone();
        // A removal also disarms the CORRUPT alarm if it sees one, unless the plan has a step for that.
        if disarms_corruption(self.plan) {
            observation.disturbances.remove(&Disturbance::Corrupt);
        }
        self.etcd.call(action, EtcdCall::Members(self.plan), &observation).await
    }
}
