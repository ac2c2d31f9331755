//! How a run prepares new hosts: by the `prepare` hook, or else from the file's `install` and `tls` sections.
//! `plan/prepare_hook.rs` says which hosts, and before which step.
//!
//! ```text
//! check the hosts -> prepare -> check the hosts -> compare their CAs -> reconnect -> compare the cluster
//! ```
//!
//! The cluster has no record of this. The next run looks at the host again, and prepares it if that is needed.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::apply::Event;
use crate::apply::before_first_step::{
    Notices, RestoreFiles, check_disks_and_upload, judge_starts,
};
use crate::apply::operator::Operator;
use crate::apply::run::interrupted;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::HintTask;
use crate::base::text::{Text, listed};
use crate::gather::hosts::check_hosts;
use crate::live::backend::{Backend, Etcd, JournalLine};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{HostSection, MemberSites, SettingChange};
use crate::model::evidence::peer_certificates::PeerIssuers;
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::verdict::HostCheck;
use crate::planner::progress::stale::prepare_hook as stale;

/// How long new connections may fail after the hook. An installer that replaces the certificates of all members has
/// broken them for a minute.
const RECONNECT_PATIENCE: Duration = Duration::from_secs(90);

const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// The calls of the `prepare` hook in this run.
#[derive(Debug, Default)]
pub(super) struct PrepareState {
    /// The members whose hosts needed the hook at the last check. `None`: the driver cannot tell, so all need it.
    needed: Option<BTreeSet<Name>>,
    /// The members for which the hook was called.
    called: BTreeSet<Name>,
    /// The members for which the hook has succeeded since the last action.
    pub just_prepared: Vec<Name>,
}

impl PrepareState {
    pub(super) fn note_check(&mut self, checked: &HostCheck) {
        let members = |hosts: &HostSection| {
            let unprepared = hosts.unprepared.iter().map(|it| &it.member);
            unprepared.chain(checked.provisions.new_hosts.keys()).cloned().collect()
        };
        self.needed = checked.hosts.as_ref().map(members);
    }

    pub(super) fn has_run(&self) -> bool {
        !self.called.is_empty()
    }

    /// Whether the hook has yet to run for a member that the plan prepares.
    pub(super) fn is_due(&self, member: &Name) -> bool {
        !self.called.contains(member) && self.needed.as_ref().is_none_or(|it| it.contains(member))
    }

    /// Adds to the error that ends a run that the hook has changed hosts, although no step has followed it.
    pub(super) fn add_to(&self, failure: &mut Finding, plan: &Plan) {
        if !self.just_prepared.is_empty() {
            let members = listed(&self.just_prepared);
            let done = if plan.provisions_new_hosts() {
                "the hosts are prepared"
            } else {
                "the `prepare` hook has run"
            };
            let line = format!("{done} for {members}, and no step has followed");
            failure.details.push(line.into());
        }
    }
}

/// The cluster and its hosts just before a call of the hook.
struct BeforeHook {
    cluster: Observation,
    issuers: PeerIssuers,
    /// `None`: the driver cannot read hosts.
    sites: Option<MemberSites>,
    warnings: Vec<Finding>,
}

impl BeforeHook {
    fn check_authorities(&self, after: &HostCheck) -> Result<(), Finding> {
        let Some((old, new)) = self.sites.as_ref().zip(after.hosts.as_ref()) else { return Ok(()) };
        stale::check_authorities(old, &new.sites, &self.cluster)
    }

    /// Observes the cluster through `client`, and fails if it is less healthy than it was.
    async fn check_health(&self, client: &impl Etcd) -> Result<Observation, Finding> {
        let now = client.look().await.map_err(stale::without_answer)?;
        stale::check_health(&self.cluster, &now)?;
        stale::check_peer_issuers(&self.issuers, &client.peer_issuers(&now).await, &now)?;
        Ok(now)
    }
}

/// The result of replacing the client's connections.
struct Reconnected {
    /// The cluster as the new connections show it. `None`: it had no quorum before the hook.
    cluster: Option<Observation>,
    /// Whether the connections failed at first, so that the hosts may have changed again.
    has_waited: bool,
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Prepares the hosts of these starts if that is still needed, and then repeats the checks of `apply`.
    pub(super) async fn prepare_hosts(&mut self, starts: &[&Step]) -> Result<(), Finding> {
        let warnings = self.check_hosts_again().await.verdict().map_err(as_one_error)?;
        let mut due = starts.to_vec();
        due.retain(|start| self.auxiliary.prepare.is_due(&start.action.member));

        if let Some(first) = due.first() {
            let members: Vec<_> = due.iter().map(|start| start.action.member.clone()).collect();
            self.auxiliary.prepare.called.extend(members.iter().cloned());
            let cluster = self.progress.last_observation.clone();
            let issuers = self.etcd.peer_issuers(&cluster).await;
            let sites = self.checked.sites().cloned();
            let before = &BeforeHook { cluster, issuers, sites, warnings };

            if self.plan.provisions_new_hosts() {
                let provisions = self.checked.provisions.new_hosts.clone();
                let provisions: Vec<_> =
                    members.iter().filter_map(|it| provisions.get(it)).collect();
                Box::pin(self.provide(&provisions)).await?;
            } else {
                self.call_prepare(first, before).await?;
            }
            self.auxiliary.prepare.just_prepared.extend(members.iter().cloned());
            self.check_after_prepare(&members, before).await?;
        }
        self.check_what_was_deferred(starts).await.map_err(as_one_error)
    }

    /// Runs the hook. A playbook may fail after it has replaced the CA, and only this run knows the old one, so a
    /// failure is followed by that check.
    async fn call_prepare(&mut self, start: &Step, before: &BeforeHook) -> Result<(), Finding> {
        let member = &start.action.member;
        let call = self.plan.prepare_call(start, &before.cluster, before.sites.as_ref());
        let Some(call) = call else { return Ok(()) };

        let Err(failed) = self.run_hook(&call, member).await else { return Ok(()) };
        if failed.is(Code::HookFailed)
            && before.sites.is_some()
            && let Err(changed) = before.check_authorities(&self.check_hosts_again().await)
        {
            return Err(changed.into_error().with_causes([failed]));
        }
        Err(failed)
    }

    /// Checks the hosts and the cluster after the hook. The running members come first, because harm to them would also
    /// make the new host look unprepared.
    async fn check_after_prepare(
        &mut self,
        members: &[Name],
        before: &BeforeHook,
    ) -> Result<(), Finding> {
        let mut after = self.check_hosts_again().await;
        // Waiting does not help against a new CA.
        if let Err(changed) = before.check_authorities(&after)
            && changed.severity > Severity::NotYet
        {
            return Err(changed);
        }

        let Reconnected { cluster, has_waited } = self.reconnect(before).await?;
        if has_waited {
            after = self.check_hosts_again().await;
        }
        before.check_authorities(&after).map_err(Finding::into_error)?;
        if let Some(now) = cluster {
            stale::check_members(&before.cluster, &now)?;
        }

        self.check_is_prepared(after.hosts.as_ref())?;
        let mut warnings = after.verdict().map_err(as_one_error)?;
        warnings.retain(|warning| !warning.is_among(&before.warnings));
        stale::check_new_warnings(self.plan, &before.cluster, &warnings)?;
        if let Some((old, new)) = before.sites.as_ref().zip(after.hosts.as_ref()) {
            if self.plan.is_recovery() && before.cluster.leader.is_some() {
                stale::check_recovered_binaries(old, &new.sites, &before.cluster)?;
            }
            warnings.extend(stale::replaced_binaries(self.plan, old, &new.sites));
        }
        self.warn(&warnings);
        members.iter().try_for_each(|member| self.journal_settings(member, after.hosts.as_ref()))
    }

    /// Checks the hosts of the steps that are left. This also approves the settings of the new members.
    async fn check_hosts_again(&mut self) -> HostCheck {
        let left = self.plan.to_check_again(
            &self.progress.last_observation,
            self.checked.hosts.clone(),
            &self.auxiliary.prepare.called,
        );
        self.checked = Box::pin(check_hosts(&left, self.backend.hosts_mut())).await;

        self.auxiliary.prepare.note_check(&self.checked);
        self.checked.clone()
    }

    /// Fails if a host for which the hook has run still lacks something.
    fn check_is_prepared(&self, hosts: Option<&HostSection>) -> Result<(), Finding> {
        let mut unprepared = hosts.iter().flat_map(|hosts| &hosts.unprepared);
        let Some(left) = unprepared.find(|it| self.auxiliary.prepare.called.contains(&it.member))
        else {
            return Ok(());
        };
        let remedy =
            if self.plan.provisions_new_hosts() { "set" } else { "correct the hook, or set" };
        Err(Code::HostNotReady
            .error(format!("`{}` is still not prepared for {}", left.host, left.member))
            .details(left.lacks.iter().cloned())
            .help(
                HintTask::Repeat
                    .say(format!("{remedy} that up on the host, and run the same command again")),
            ))
    }

    /// Replaces the client's connections after new TLS files, and waits until the cluster is as healthy as before.
    pub(super) async fn reconnect_as_before(&mut self) -> Result<(), Finding> {
        let cluster = self.progress.last_observation.clone();
        let before = BeforeHook {
            cluster,
            issuers: PeerIssuers::default(),
            sites: None,
            warnings: Vec::new(),
        };
        self.reconnect(&before).await.map(drop)
    }

    /// Reloads the client's certificates, and replaces its connections, which outlive a broken certificate.
    ///
    /// If the cluster had a quorum, this waits until it is as healthy as before. The old connections are kept until
    /// then, because they renew the lock.
    async fn reconnect(&mut self, before: &BeforeHook) -> Result<Reconnected, Finding> {
        let had_quorum = before.cluster.leader.is_some() && before.cluster.standing().has_quorum();
        let end = self.now() + RECONNECT_PATIENCE.min(self.limits.step_timeout);
        let mut has_waited = false;
        loop {
            let attempt = async {
                let client = self.etcd.with_new_connections().await?;
                let cluster =
                    if had_quorum { Some(before.check_health(&client).await?) } else { None };
                self.etcd.take_connections(client);
                Ok::<_, Finding>(Reconnected { cluster, has_waited })
            };
            let why = match Box::pin(attempt).await {
                Err(why) if had_quorum && self.now() < end => why,
                result => return result.map_err(Finding::into_error),
            };

            if *self.limits.interrupts.borrow() > 0 {
                return Err(interrupted());
            }
            self.operator.show(Event::Wait(&[Finding { severity: Severity::NotYet, ..why }]));
            self.rest(RECONNECT_INTERVAL).await;
            has_waited = true;
        }
    }

    /// Repeats the other checks that come before the first step: the disks of a recovery, and the safety rules. The
    /// backup can be sent once its host is prepared.
    async fn check_what_was_deferred(&mut self, starts: &[&Step]) -> Result<(), Vec<Finding>> {
        let (plan, etcd, hosts) = (self.plan, &*self.etcd, self.backend.hosts());
        let mut notices = CollectedNotices::default();
        if plan.is_recovery() && starts.iter().any(|start| plan.step_after_prepare(start) == 1) {
            let files = RestoreFiles::when(plan, |member| self.auxiliary.prepare.is_due(member));
            Box::pin(check_disks_and_upload(
                plan,
                None,
                etcd,
                hosts,
                &self.checked,
                files,
                &mut notices,
            ))
            .await?;
        }
        Box::pin(judge_starts(plan, etcd, &self.checked)).await?;

        notices.0.into_iter().for_each(|line| self.show(line));
        Ok(())
    }

    /// Shows warnings that the plan could not have, before the steps that they are about.
    fn warn(&mut self, warnings: &[Finding]) {
        for warning in warnings {
            let Finding { message, code, .. } = warning;
            self.show(format!("warning: {}: `etcdplan explain {code}`", message.as_str()));
        }
    }

    /// Writes the settings that a member will get to the journal, because the plan could not show them.
    fn journal_settings(
        &mut self,
        member: &Name,
        hosts: Option<&HostSection>,
    ) -> Result<(), Finding> {
        let all = hosts.iter().flat_map(|hosts| &hosts.settings);
        let own = all.filter(|settings| settings.member == *member);
        for (file, changes) in own.flat_map(|own| SettingChange::by_file(&own.changes)) {
            let lines: Vec<_> = changes.into_iter().flat_map(SettingChange::diff).collect();
            let remark = format!("the start of {member} writes to `{file}`: {}", lines.join(" "));
            self.backend.write_journal(JournalLine::Remark(&remark))?;
        }
        Ok(())
    }
}

/// Keeps the progress lines of a check. Its warnings were shown before the first step.
#[derive(Default)]
struct CollectedNotices(Vec<Text>);

impl Notices for CollectedNotices {
    fn say(&mut self, line: Text) {
        self.0.push(line);
    }

    fn warn(&mut self, _: &[Finding]) {}
}

/// Turns the findings of a failed check into the one error that ends the run.
fn as_one_error(mut findings: Vec<Finding>) -> Finding {
    findings.retain(|finding| finding.severity > Severity::Warning);
    match <[Finding; 1]>::try_from(findings) {
        Ok([only]) => only.into_error(),
        Err(all) => Code::HostNotReady.error("the checks of the hosts failed").with_causes(all),
    }
}
