//! Stops, starts and waits for Kubernetes' API servers during a run. `auxiliary_tasks.rs` decides when.
//!
//! A recovery stops and starts them. Only their hosts record that, so a run that continues repeats both, which is safe.
//! Any other plan takes no member down while an API server that was ready is not. Its intent records which ones were.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;

use crate::apply::operator::Operator;
use crate::apply::run::out_of_time;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::apply::session::when_to_lock::LONG_ABSENCE;
use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::gather::look::look;
use crate::live::backend::{Backend, Clock as _, HostOperations as _};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{ApiReadiness, ApiServer, ControlPlane};
use crate::plan::api_servers::PausedApiServer;
use crate::planner::progress::Progress;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a recovery waits for the API servers at its end. One that was broken before never gets ready.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// The state of the API servers during a run. Each is identified by its host.
#[derive(Debug, Default)]
pub(super) struct ApiServerState {
    /// The control plane as the host checks found it, updated with this run's stops and starts.
    pub known: ControlPlane,
    /// The API servers that were seen ready during this change.
    pub were_ready: BTreeSet<String>,
    /// The last action for which the wait for the API servers succeeded.
    pub ready_for: Option<Action>,
    /// Whether this run has tried to stop the API servers that its plan names.
    pub has_stopped: bool,
    /// The API servers that this run has tried to start.
    started: BTreeSet<String>,
    /// The API servers that were reported to the operator as not being waited for.
    skipped: BTreeSet<String>,
    /// The warnings to show at the end of the run.
    warnings: Vec<Finding>,
}

impl ApiServerState {
    /// Returns the next API server that is due to start after `done` steps.
    pub(super) fn next_start<'p>(
        &self,
        progress: &Progress<'p>,
        done: usize,
    ) -> Option<PausedApiServer<'p>> {
        let mut due = progress.plan.paused_api_servers().filter(|it| it.starts_after <= done);
        due.find(|it| {
            !self.started.contains(it.host)
                && it.may_start(progress.plan, &progress.last_observation)
        })
    }

    /// Returns the warnings for the end of the run, including those about API servers that are still stopped.
    pub(super) fn left_to_do(&self) -> Vec<Finding> {
        self.known.stopped().chain(self.warnings.iter().cloned()).collect()
    }

    fn note(&mut self, paused: PausedApiServer<'_>, is_stopped: bool) {
        let server = ApiServer { is_stopped, ..paused.server.clone() };
        self.known.api_servers.insert(paused.host.to_owned(), server);
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Stops the API servers that the plan names. A failure on a host is only a warning, and does not block the
    /// recovery.
    pub(super) async fn stop_api_servers(&mut self) -> Result<(), Finding> {
        Box::pin(self.confirm_lock()).await?;
        let confirmed_at = self.now();
        self.history.has_acted = true;

        let all: Vec<_> = self.plan.paused_api_servers().collect();
        for paused in &all {
            self.show_and_journal(format!("stopping the API server on `{}`", paused.host))?;
            // A stop whose answer is lost may have worked.
            self.auxiliary.api_servers.note(*paused, true);
        }

        let hosts = self.backend.hosts();
        let etcd = &*self.etcd;
        let stops = all.iter().map(async |it| {
            let was_suspended = etcd.now().saturating_sub(confirmed_at) > LONG_ABSENCE;
            if was_suspended { None } else { Some(hosts.stop_api_server(it.host, it.server).await) }
        });
        let results = join_all(stops).await;

        // After a suspension this task is due again, and first confirms the lock.
        self.auxiliary.api_servers.has_stopped = results.iter().all(Option::is_some);
        for (paused, result) in all.iter().zip(results) {
            let Some(Err(why)) = result else { continue };
            let message = format!("the API server on `{}` was not stopped", paused.host);
            self.show_and_journal(format!("{message}, and the recovery continues"))?;
            let warning =
                Code::ApiServerNotStopped.warning(message).detail(why.message).details(why.details);
            let restart = paused.server.restart_command("kube-apiserver*");
            let help = format!("it may serve outdated objects, so restart it: `{restart}`");
            self.auxiliary.api_servers.warnings.push(warning.help(help));
        }
        Ok(())
    }

    /// Starts a stopped API server. A failed start is reported at the end of the run, so the other members still join.
    pub(super) async fn start_api_server(
        &mut self,
        paused: PausedApiServer<'_>,
    ) -> Result<(), Finding> {
        Box::pin(self.confirm_lock()).await?;
        let PausedApiServer { host, server, .. } = paused;
        self.auxiliary.api_servers.started.insert(host.to_owned());

        match self.backend.hosts().start_api_server(host, server).await {
            Ok(true) => {
                self.history.has_acted = true;
                self.auxiliary.api_servers.note(paused, false);
                self.show_and_journal(format!("started the API server on `{host}`"))?;
            }
            // It runs already, or the operator has moved its manifest elsewhere.
            Ok(false) => {
                let known = &mut self.auxiliary.api_servers.known;
                known.api_servers.retain(|at, it| at != host || !it.is_stopped);
            }
            Err(why) => {
                self.auxiliary.api_servers.note(paused, true);
                self.auxiliary.api_servers.warnings.push(why.into_warning());
            }
        }
        Ok(())
    }

    /// Waits for the API servers before an action takes a member down. That member's own API server need not be ready:
    /// the action may be its repair.
    pub(super) async fn await_api_servers_before(&mut self, action: Action) -> Result<(), Finding> {
        let own = self.progress.member(&action).map(|it| self.plan.topology.place_of(it).host);
        self.await_api_servers(own.as_deref(), self.limits.step_timeout).await?;
        self.auxiliary.api_servers.ready_for = Some(action);
        Ok(())
    }

    /// Starts the API servers whose members serve. A complete run then waits for them.
    pub(super) async fn end_api_servers(&mut self, is_complete: bool) -> Result<(), Finding> {
        // A member that ran through the outage may find the new leader a moment after the last step.
        if is_complete
            && self
                .plan
                .paused_api_servers()
                .any(|it| !it.may_start(self.plan, &self.progress.last_observation))
            && let Ok(now) = Box::pin(look(&*self.etcd)).await
        {
            self.progress.last_observation = now;
        }

        while let Some(due) =
            self.auxiliary.api_servers.next_start(&self.progress, self.history.steps_done)
            && !self.limits.is_aborted()
            && (is_complete || !self.lock.may_be_lost())
        {
            self.start_api_server(due).await?;
        }

        if !is_complete {
            return Ok(());
        }
        if let Some(paused) = self.plan.paused_api_servers().next() {
            return self.end_recovery(paused.server).await;
        }
        if self.auxiliary.api_servers.were_ready.is_empty() {
            return Ok(());
        }
        self.await_api_servers(None, self.limits.step_timeout).await
    }

    /// Checks that a recovery has started all API servers again, waits for them, and warns about outdated controllers.
    async fn end_recovery(&mut self, server: &ApiServer) -> Result<(), Finding> {
        let state = &mut self.auxiliary.api_servers;
        let is_stopped = |host| {
            !state.started.contains(host)
                || state.known.api_servers.get(host).is_some_and(|it| it.is_stopped)
        };
        if let Some(left) = self.plan.paused_api_servers().find(|paused| is_stopped(paused.host)) {
            let message = format!("the API server on `{}` was not started", left.host);
            let why =
                "its member does not serve with a quorum, or a host serves a different cluster";
            let why = (!state.started.contains(left.host)).then_some(why);
            return Err(Code::CannotControlApiServer
                .error(message)
                .details(why)
                .help(HintTask::Repeat.say("run the same command again")));
        }

        let waited =
            self.await_api_servers(None, self.limits.step_timeout.min(START_TIMEOUT)).await;
        let warnings = &mut self.auxiliary.api_servers.warnings;
        warnings.extend(waited.err().map(Finding::into_warning));

        // Backing out keeps the old data. A plan that adds members is the rest of a restore.
        if !self.plan.has_step(|op| op.replaces_cluster() || matches!(op, Op::AddLearner { .. })) {
            return Ok(());
        }
        let restart = server.restart_command("kube-[cs]*.yaml");
        warnings.push(
            Code::ControllersNeedRestart
                .warning("Kubernetes' controllers may remember objects that no longer exist")
                .detail("those that run as pods, such as operators and CoreDNS, need a restart too")
                .help(format!(
                    "restart the controller manager and the scheduler on each control-plane host: \
                     `{restart}`"
                ))
                .help("restart the kubelet on every node: `sudo systemctl restart kubelet`"),
        );
        Ok(())
    }

    /// Waits up to `limit` for the API servers that should be ready, apart from the one on the host `except`.
    async fn await_api_servers(
        &mut self,
        except: Option<&str>,
        limit: Duration,
    ) -> Result<(), Finding> {
        let began = self.now();
        let mut awaited = BTreeSet::new();
        loop {
            let mut late = self.late_api_servers().await;
            late.retain(|host| Some(host.as_str()) != except);

            let waited = self.now().saturating_sub(began);
            for host in late.difference(&awaited) {
                self.show(format!("waiting for the API server on `{host}` to be ready"));
            }
            for host in awaited.difference(&late) {
                if !self.auxiliary.api_servers.were_ready.contains(host) {
                    continue;
                }
                let time = TimeSpan::rounded(waited);
                self.show(format!("the API server on `{host}` is ready after {time}"));
            }

            let Some(host) = late.first() else { return Ok(()) };
            if *self.limits.interrupts.borrow() > 0 {
                return Err(Code::InterruptedBySignal
                    .error("interrupted")
                    .help(HintTask::Repeat.say("run it again to continue")));
            }
            if self.limits.deadline.time_left(&*self.etcd) == Some(Duration::ZERO) {
                return Err(out_of_time());
            }
            if waited >= limit {
                return Err(self.not_ready(host, limit));
            }

            awaited = late;
            self.rest(POLL_INTERVAL).await;
        }
    }

    /// Asks the API servers whose members serve, and returns those that should be ready and are not.
    async fn late_api_servers(&mut self) -> BTreeSet<String> {
        let voters =
            self.progress.last_observation.members.iter().filter(|it| it.role == Role::Voter);
        let serving = voters.filter(|member| member.health == Health::Healthy);
        let known = &self.auxiliary.api_servers.known.api_servers;
        let servers =
            serving.filter_map(|it| known.get_key_value(&self.plan.topology.place_of(it).host));
        let hosts = self.backend.hosts();
        let answers = servers
            .filter(|(_, server)| !server.is_stopped)
            .map(async |(host, server)| (host.clone(), hosts.ask_api_server(host, server).await));

        let mut late = BTreeSet::new();
        for (host, answer) in BTreeMap::from_iter(join_all(answers).await) {
            let state = &mut self.auxiliary.api_servers;
            let is_starting = answer == ApiReadiness::NotReady && state.started.contains(&host);
            if answer == ApiReadiness::Ready {
                state.were_ready.insert(host);
            } else if is_starting || state.were_ready.contains(&host) {
                late.insert(host);
            } else if state.skipped.insert(host.clone()) {
                let why = if let ApiReadiness::Unknown(why) = &answer {
                    why
                } else {
                    "it was not ready before"
                };
                self.show(format!("not waiting for the API server on `{host}`: {why}"));
            }
        }
        late
    }

    fn not_ready(&self, host: &str, limit: Duration) -> Finding {
        let message = format!("the API server on `{host}` is not ready after {}", TimeSpan(limit));
        let finding = Code::ApiServerNotReady.error(message).help(
            "read its log on that host: `sudo sh -c 'tail /var/log/pods/*/kube-apiserver/*.log'`",
        );
        if self.plan.is_recovery() {
            return finding;
        }
        finding
            .detail("it was ready earlier in this change, so no other member is taken down")
            .help("if the change has broken it, undo the change in the file, and apply that")
            .help("to continue without it, move its manifest out of the kubelet's directory")
    }
}
