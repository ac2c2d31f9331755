//! Which quota each start of a plan will run with, and on how large a database. `plan/step_safety/quota.rs` judges
//! that.

use std::collections::BTreeMap;

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintTask};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::{Disturbance, Observation};
use crate::model::cluster::op::{Op, Origin};
use crate::model::evidence::databases::{DEFAULT_QUOTA, QUOTA, quota_setting};
use crate::model::evidence::recording::Evidence;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::topology::DriverKind;
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::{NextQuota, QuotaSituation};
use crate::plan::{Plan, Step};

/// A change of a member's quota, from the value that etcd reports to the value that a start sets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangedQuota {
    pub from: Size,
    /// The new quota, or `None` if it is unlimited.
    pub to: Option<Size>,
}

impl ChangedQuota {
    /// Whether the quota is lowered.
    pub(crate) fn is_cut(self) -> bool {
        self.to.is_some_and(|to| to < self.from)
    }
}

impl Plan {
    /// Returns the next quota and the database size of each member that the plan starts with a known limit.
    pub(super) fn next_quotas(
        &self,
        live: &Observation,
        evidence: &Evidence,
    ) -> BTreeMap<Name, NextQuota> {
        let Evidence { remains, quotas_on_hosts, .. } = evidence;
        let live = remains.survey.live.as_ref().unwrap_or(live);
        let reported = live.members.iter().filter_map(|member| member.quota).min();
        let others = reported.or(remains.hosts.quotas.values().min().copied());

        let next = |start: &Step| {
            let name = &start.action.member;
            let member = start.member_id.and_then(|id| live.member(id));
            let own = member.and_then(|member| member.quota);
            let present = own.or(remains.hosts.quotas.get(name).copied()).or(others);
            let situation = self.situation(start, live, remains);
            let size = self.size_at(start, live, remains);

            let quota = match (quotas_on_hosts.get(name), self.given_quota(start)) {
                (Some(on_host), _) => *on_host,
                (None, Some(given)) => quota_setting(Some(&given))?,
                (None, None) if size >= Some(DEFAULT_QUOTA) && self.may_drop_quota(start) => {
                    DEFAULT_QUOTA
                }
                // The host keeps its setting. A backup may well be restored on a host that has none.
                (None, None) if remains.backup.is_some() => present.or(quota_setting(None))?,
                (None, None) => present.into_iter().chain(self.offered_quota(start)).min()?,
            };

            // A member that is down may have missed a defragmentation, so its peers prove only that it does not fit.
            let is_unseen = !self.is_recovery()
                && member.is_some_and(|member| member.name.is_some() && member.db_size.is_none());
            let size = size.filter(|size| !is_unseen || *size >= quota);
            Some((name.clone(), NextQuota { quota, present, size, situation }))
        };

        self.steps.iter().filter(|step| step.op().starts()).filter_map(next).collect()
    }

    /// Returns the change that a step makes to the quota that `live` reports, if any.
    pub(crate) fn changed_quota(&self, step: &Step, live: &Observation) -> Option<ChangedQuota> {
        let (from, given) = (self.reported_quota(step, live)?, self.given_quota(step)?);
        let change = ChangedQuota { from, to: quota_setting(Some(&given)) };
        let counts = !self.takes_quota_of_peers(step) || (change.is_cut() && !given.is_empty());
        (counts && change.to != Some(from)).then_some(change)
    }

    pub(crate) fn reported_quota(&self, step: &Step, live: &Observation) -> Option<Size> {
        if self.takes_quota_of_peers(step) {
            return live.members.iter().filter_map(|member| member.quota).max();
        }
        live.member(step.member_id?)?.quota
    }

    /// Whether the step's quota is compared with those of the peers, because its member is new or the plan is a
    /// recovery.
    ///
    /// Such a member lowers the cluster's quota if it gets less than a peer has.
    pub(super) fn takes_quota_of_peers(&self, step: &Step) -> bool {
        let member = step.member_id.and_then(|id| self.member(id));
        self.is_recovery() || member.is_none_or(|member| member.name.is_none())
    }

    /// Returns the value that a step gives the quota setting, or `None` if the host's own setting applies. An empty
    /// value removes the setting.
    pub(crate) fn given_quota(&self, step: &Step) -> Option<String> {
        let mut entry = step.op().applies_settings().then(|| self.entry_for(step))??;
        let driver = self.topology.driver.capabilities();
        // A local process has only the file's settings. On a probed host, a new member inherits a peer's.
        let is_only_source = driver.runs_locally || (self.arrives(step) && !driver.probes_hosts);
        entry.host.env.remove(QUOTA).or(is_only_source.then(String::new))
    }

    /// Whether a start in a recovery with the `exec` driver may reset the quota to etcd's default.
    ///
    /// The operator's programs may give etcd only the file's settings. In an outage, no
    /// record shows whether the file once had a quota.
    fn may_drop_quota(&self, start: &Step) -> bool {
        let is_recorded =
            |base: &SettingsBase| start.member_id.is_some_and(|id| base.given.0.contains_key(&id));
        self.is_recovery()
            && self.topology.driver.kind == DriverKind::Exec
            && self.settings_base().is_some_and(|base| !is_recorded(base))
    }

    /// Returns the file's quota if this step runs the `reboot` program, which gets the file's settings as variables and
    /// may pass them on to etcd.
    fn offered_quota(&self, step: &Step) -> Option<Size> {
        if self.reboot_program().is_none() || !matches!(step.op(), Op::Reboot { .. }) {
            return None;
        }

        let entry = self.topology.member(&step.action.member)?;
        quota_setting(Some(entry.host.env.get(QUOTA)?))
    }

    /// Whether this step starts its member on a host where the member has never run.
    pub(crate) fn arrives(&self, start: &Step) -> bool {
        let change =
            self.changes.iter().find(|change| change.entry.as_ref() == Some(&start.action.member));
        change.is_some_and(|change| match change.kind {
            ChangeKind::Restart if self.is_recovery() => change.member_id.is_none(),
            _ => change.arrives() || self.live(change).is_some_and(|live| live.name.is_none()),
        })
    }

    /// Classifies a start for the quota rule, which decides from this whether to refuse or to warn.
    fn situation(
        &self,
        start: &Step,
        live: &Observation,
        remains: &RecoveryEvidence,
    ) -> QuotaSituation {
        let has_alarm = live.disturbances.contains_key(&Disturbance::NoSpace)
            || remains.databases.values().any(|database| database.has_alarm);
        let has_warned = self.findings.iter().any(|finding| finding.is(Code::QuotaTooSmall));
        let driver = self.topology.driver.capabilities();
        let is_guess = !driver.runs_locally
            && !driver.probes_hosts
            && self.arrives(start)
            && self.given_quota(start).is_some_and(|given| given.is_empty());

        match self.purpose() {
            PlanPurpose::Recovery | PlanPurpose::RollBack if is_guess => QuotaSituation::Urgent,
            PlanPurpose::RollBack if self.awaits_backup(live) => QuotaSituation::RollBack,
            PlanPurpose::Recovery if has_warned => QuotaSituation::Urgent,
            PlanPurpose::Recovery if self.awaits_backup(live) => QuotaSituation::Restore,
            PlanPurpose::Recovery if has_alarm => QuotaSituation::Urgent,
            PlanPurpose::Recovery => QuotaSituation::Outage,
            _ if self.arrives(start) => QuotaSituation::Join,
            _ => QuotaSituation::Restart,
        }
    }

    /// Returns the size of the largest database that a starting member may open or receive. A member may be sent any
    /// voter's database. A learner's own may be larger, as it cannot be defragmented.
    pub(crate) fn size_at(
        &self,
        start: &Step,
        live: &Observation,
        remains: &RecoveryEvidence,
    ) -> Option<Size> {
        if self.awaits_backup(live) {
            return Some(remains.backup?.size);
        }

        let on_disk = |step: &Step| remains.databases.get(&step.action.member)?.db_size;
        if let Some(restore) = self.steps.iter().find(|step| step.op().replaces_cluster()) {
            let first =
                live.members.iter().find(|member| self.name(member) == restore.action.member);
            return on_disk(restore).or_else(|| first?.db_size);
        }

        let own = start.member_id.and_then(|id| live.member(id));
        // In an outage, a new member gets the database of those that start before it.
        let sources = self
            .steps
            .iter()
            .filter(|step| step.action.member == start.action.member || self.arrives(start));
        let answered = live.voters().chain(own).filter_map(|member| member.db_size);
        answered.chain(sources.filter_map(on_disk)).max()
    }

    /// Whether a backup will take the place of the observed data.
    pub(crate) fn awaits_backup(&self, live: &Observation) -> bool {
        self.has_step(|op| {
            let Op::Restore { from: Origin::Backup { .. }, cluster, .. } = op else { return false };
            *cluster != live.cluster_id
        })
    }
}

/// Warns of the members whose quota differs from the file, and is not changed by this plan. The quota is the only
/// setting of `host.env` that can be compared without inspecting the hosts.
pub(crate) fn differ_from_file(plan: &Plan) -> Option<Finding> {
    // A host boots with the settings on its disk.
    let kept = plan.changes.iter().filter(|change| {
        change.kind == ChangeKind::Keep
            || change.member_id.is_some_and(|id| plan.reboot_of(id).is_some())
    });
    let lines = kept.filter_map(|change| {
        let (wanted, has) = (plan.wanted(change)?.host.env.get(QUOTA)?, plan.live(change)?.quota?);
        let wanted = quota_setting(Some(wanted))?;
        (wanted != has).then(|| format!("{} has {has}, but the file says {wanted}", change.member))
    });
    let lines: Vec<_> = lines.collect();

    let flag = if plan.topology.driver.capabilities().probes_hosts {
        HintFlag::Refresh
    } else {
        HintFlag::RESTART_ALL
    };
    let words = format!("restart the members with the file's settings: `{flag}`");
    let finding = Code::QuotaDiffersFromFile
        .warning("the quota differs from the file, and this plan does not change it")
        .help(HintTask::Run(flag.into()).say(words));

    let is_offered = plan.steps.iter().any(|step| plan.offered_quota(step).is_some());
    let unless = "it changes only if the `reboot` program passes the file's settings on to etcd";
    (!lines.is_empty()).then(|| finding.details(lines).details(is_offered.then_some(unless)))
}
