//! How a run reboots a host, and does so only once.
//!
//! ```text
//! beforeStop -> beforeReboot -> check the host -> observe, judge -> record -> request -> a new boot -> healthy
//! ```
//!
//! The record names the boot that is to end. A run that finds it, on whichever machine, compares that with the host: it
//! waits if the host is down, goes on if the host has booted, and otherwise requests the reboot again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::apply::session::failed_start::WatchedStart;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Text;
use crate::live::backend::{Backend, HostOperations as _};
use crate::live::drivers::Script;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::model::{ClusterModel, is_same_start};
use crate::model::cluster::observation::LiveMember;
use crate::model::record::reboots::{BootId, HostRebootState, Reboots};
use crate::plan::Step;
use crate::plan::job::Job;
use crate::planner::host_readiness::start_obstacles::would_change_version;
use crate::planner::host_readiness::verdict::check_reboots;
use crate::planner::procedures::reboots::{no_start_time, with_repairs};

/// The pause after a failed login to a host that is booting. A firewall may ban an address that tries too often.
const LOGIN_INTERVAL: Duration = Duration::from_secs(2);

/// The progress of a run's reboots.
#[derive(Debug, Default)]
pub(super) struct RebootState {
    /// The current state of each reboot, to be written into the intent.
    pub record: Reboots,
    /// The value of `record` that this run last wrote into the intent.
    pub stored: Reboots,
    /// The members whose hosts have passed the final check before a reboot, each with its host's boot id at that time.
    pub checked: BTreeMap<MemberId, Option<BootId>>,
    /// The members whose hosts have accepted a reboot request from this run, or that it asked the operator to reboot.
    accepted: BTreeSet<MemberId>,
}

impl RebootState {
    pub(super) fn is_stored(&self) -> bool {
        self.stored == self.record
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Takes over the reboots that an unfinished apply has begun, whatever its file and its flags were.
    pub(super) fn inherit_reboots(&mut self, earlier: Reboots) {
        self.auxiliary.reboots.record = self.plan.due_reboots();
        for (member, reboot) in earlier.0 {
            match reboot {
                HostRebootState::Due => {}
                HostRebootState::Requested { .. } => {
                    self.auxiliary.reboots.record.0.insert(member, reboot);
                }
                HostRebootState::Done => self.note_boot(member),
            }
        }
    }

    /// Observes the cluster. Returns *not yet* while a host is rebooting, or a member in the reboot record is
    /// unhealthy.
    pub(super) async fn see_past_reboots(&mut self) -> Result<ClusterModel, Vec<Finding>> {
        let mut cluster = self.observe_with_lock().await?;
        for member in self.recorded_members() {
            if Box::pin(self.has_just_booted(&member)).await? {
                self.note_boot(member.id);
                // Only an observation after the boot shows the member that has come back.
                cluster = self.observe_with_lock().await?;
            }
        }

        for member in self.recorded_members() {
            let health = cluster.members.get(&self.plan.name(&member)).map(|state| state.health);
            if let Some(health) = health.filter(|health| *health != Health::Healthy) {
                return Err(awaited(format!("{member} is {health}"), &member).into());
            }
        }
        Ok(cluster)
    }

    /// Checks that a host can be rebooted, after its hooks have run, and stores its boot id.
    pub(super) async fn check_before_reboot(
        &mut self,
        step: &Step,
        member: &LiveMember,
    ) -> Result<(), Finding> {
        let is_requested = self.auxiliary.reboots.record.is_requested(member.id);
        match self.check_host(step, member).await {
            Ok(boot) => drop(self.auxiliary.reboots.checked.insert(member.id, boot)),
            Err(_) if is_requested && self.may_have_gone_down(member).await => {}
            Err(obstacle) => {
                let detail = format!("the host of {member} was not rebooted");
                return Err(obstacle.into_error().detail(detail));
            }
        }
        Ok(())
    }

    /// Records a reboot, and requests it. Later observations show whether it happens.
    pub(super) async fn reboot(&mut self, action: &Action) -> Result<(), Finding> {
        let job = Job::for_action(self.plan, action, &self.progress.last_observation);
        let Some((job, member)) = job.zip(self.progress.member(action).cloned()) else {
            return Err(Code::ManualStepRequired
                .error(format!("{} is not a step of this plan", action.doing())));
        };

        if !self.auxiliary.reboots.record.has_begun(member.id) {
            self.record_request(&member).await?;
            self.confirm_lock().await?;
        }

        // Otherwise the host has booted, and the step waits for something else, such as the planned version.
        let Some(HostRebootState::Requested { boot, .. }) =
            self.auxiliary.reboots.record.0.get(&member.id).cloned()
        else {
            return Ok(());
        };

        if self.plan.reboots_by_hand() {
            self.reboot_by_hand(&job).await?;
        } else {
            self.show_and_journal(format!("rebooting `{}`", job.place().host))?;
            let say = &mut |line: Text| self.operator.show(Event::Output(&line));
            let hosts = self.backend.hosts();
            let limit = self.limits.step_timeout;
            if let Err(failed) = hosts.reboot(self.plan, &job, boot.as_ref(), limit, say).await {
                // A host that shuts down may end the script that has asked it to.
                if !self.may_have_gone_down(&member).await {
                    return Err(failed);
                }
                let message =
                    format!("{}; the host may already be rebooting", failed.message.as_str());
                return Err(Finding {
                    severity: Severity::NotYet,
                    message: message.into(),
                    ..failed
                });
            }
        }

        self.auxiliary.reboots.accepted.insert(member.id);
        Ok(())
    }

    /// Adds the state of each rebooting host to a failure, to show whether the host or only its etcd has not come back.
    pub(super) async fn add_state_of_host(&mut self, failure: &mut Finding) {
        if !failure.is(Code::MemberBlocksReboots) {
            return;
        }

        for member in self.recorded_members() {
            let Some(old) = self.boot_to_end(&member) else {
                continue;
            };
            let job = self.job_on_host_of(&member);
            let state = match self.backend.hosts().boot_id(&job).await {
                Ok(now) if now.as_ref() == Some(old) => "has not begun to shut down",
                Ok(_) => {
                    self.history.last_start = Some(WatchedStart::new(job.clone(), self.now()));
                    "has rebooted"
                }
                Err(_) => "is down, or is not accepting logins",
            };
            failure.details.push(format!("`{}` {state}", job.place().host).into());
        }
    }

    /// Whether a requested reboot has happened. Returns *not yet* while it is under way, or may be.
    async fn has_just_booted(&mut self, member: &LiveMember) -> Result<bool, Finding> {
        let Some(HostRebootState::Requested { boot, started_at }) =
            self.auxiliary.reboots.record.0.get(&member.id).cloned()
        else {
            return Ok(false);
        };

        let not_back = awaited(format!("{member} has not come back from its reboot"), member);
        let not_down = awaited(format!("the host of {member} has not gone down yet"), member);
        let is_accepted = self.auxiliary.reboots.accepted.contains(&member.id);
        let is_dated = started_at.is_some() && member.started_at.is_some();
        let is_old = is_dated && is_same_start(started_at, member.started_at);

        // A login to a host that is down takes long to fail, so etcd is asked first.
        if member.endpoint.is_none() || (boot.is_none() && !is_dated) {
            return Err(not_back);
        }
        if is_old && is_accepted {
            return Err(not_down);
        }

        let has_booted = match self.backend.hosts().boot_id(&self.job_on_host_of(member)).await {
            Ok(now) => match (boot, now) {
                (Some(old), Some(now)) => old != now,
                _ => !is_old,
            },
            Err(why) => {
                self.rest(LOGIN_INTERVAL).await;
                return Err(not_back.detail(why.message.as_str()));
            }
        };

        if has_booted {
            self.show_and_journal(format!("the host of {member} is back"))?;
        }
        if is_accepted && !has_booted { Err(not_down) } else { Ok(has_booted) }
    }

    fn note_boot(&mut self, member: MemberId) {
        self.auxiliary.reboots.record.0.insert(member, HostRebootState::Done);
        self.progress.done.extend(self.plan.reboot_of(member).map(|step| step.action.clone()));
    }

    /// Checks that a member would come back from a reboot, and returns its host's boot id.
    async fn check_host(
        &self,
        step: &Step,
        member: &LiveMember,
    ) -> Result<Option<BootId>, Finding> {
        // A package restarts the etcd that it has upgraded, which every driver can see.
        if let Some(job) = Job::for_step(self.plan, step, &self.progress.last_observation)
            && let Some(runs) = member.version
            && let Some(refusal) = would_change_version(&job, &self.plan.topology, runs)
        {
            return Err(refusal);
        }

        let hosts = self.backend.hosts();
        let reboot = self.plan.with_reboots_of(|id| id == member.id);
        check_reboots(&reboot, &hosts.read_for_reboots(&reboot).await)?;
        hosts.boot_id(&self.job_on_host_of(member)).await
    }

    async fn record_request(&mut self, member: &LiveMember) -> Result<(), Finding> {
        let boot = self.auxiliary.reboots.checked.get(&member.id).cloned().flatten();
        if boot.is_none() && member.started_at.is_none() {
            return Err(no_start_time(member));
        }

        let request = HostRebootState::Requested { boot, started_at: member.started_at };
        self.auxiliary.reboots.record.0.insert(member.id, request);
        let recorded = self.record_reboots().await;
        if recorded.is_err() {
            self.auxiliary.reboots.record.0.insert(member.id, HostRebootState::Due);
        }
        recorded
    }

    pub(super) async fn record_reboots(&mut self) -> Result<(), Finding> {
        self.record_intent().await?;
        if self.auxiliary.reboots.is_stored() {
            return Ok(());
        }
        Err(Code::CannotRecordReboot
            .refusal("the cluster cannot record a reboot")
            .detail("without that record, a second run would reboot the host again")
            .help("once the cluster accepts writes from this user, run the same command again"))
    }

    async fn reboot_by_hand(&mut self, job: &Job) -> Result<(), Finding> {
        self.note(Event::Script(&Script::reboot_by_hand(job, &self.plan.topology)))?;
        if self.operator.confirm().await {
            return Ok(());
        }
        self.show_and_journal(format!(
            "the next new process of {} counts as the reboot",
            job.member
        ))
    }

    /// Whether the host does not answer, or has a different boot id than when its reboot was requested.
    async fn may_have_gone_down(&self, member: &LiveMember) -> bool {
        let job = self.job_on_host_of(member);
        let Ok(now) = self.backend.hosts().boot_id(&job).await else { return true };
        now.zip(self.boot_to_end(member)).is_some_and(|(now, old)| now != *old)
    }

    /// Returns the boot id that a member's host had when its pending reboot was requested.
    fn boot_to_end(&self, member: &LiveMember) -> Option<&BootId> {
        match self.auxiliary.reboots.record.0.get(&member.id)? {
            HostRebootState::Requested { boot, .. } => boot.as_ref(),
            HostRebootState::Due | HostRebootState::Done => None,
        }
    }

    fn recorded_members(&self) -> Vec<LiveMember> {
        let ids = self.auxiliary.reboots.record.0.keys();
        ids.filter_map(|id| self.progress.last_observation.member(*id).cloned()).collect()
    }

    fn job_on_host_of(&self, member: &LiveMember) -> Job {
        Job::start_of(
            self.plan,
            self.plan.reboot_of(member.id),
            member,
            &self.progress.last_observation,
        )
    }
}

fn awaited(message: String, member: &LiveMember) -> Finding {
    with_repairs(Code::MemberBlocksReboots.not_yet(message), member)
}
