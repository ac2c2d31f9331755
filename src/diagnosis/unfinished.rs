//! An apply that has not finished: what it left behind, and how to continue or back out.

mod traces;
mod ways;

use crate::base::finding::{Finding, Severity, code};
use crate::base::help::Check;
use crate::cluster::action::Action;
use crate::cluster::member::{Health, Name};
use crate::cluster::observation::{Disturbance, LiveMember};
use crate::cluster::op::Op;
use crate::diagnosis::outage::HostVerdict;
use crate::plan::start_obstacles::Cause;

pub(crate) use traces::{End, Run, Traces};

impl Traces<'_> {
    pub(crate) fn is_unfinished(&self) -> bool {
        self.run.is_some() || self.record().is_some() || self.is_restore()
    }

    /// Whether a restore accounts for a cluster id that differs from the file.
    pub(crate) fn explains_cluster_id(&self) -> bool {
        self.is_restore() && self.has_new_cluster()
    }

    /// Removes what the hosts show only because the apply is half done.
    pub(crate) fn discount(&self, verdict: &mut HostVerdict) {
        let is_other_outage = self.serving().is_none() && !self.has_caused_outage();
        if !self.is_unfinished() || (is_other_outage && self.is_restore()) {
            return;
        }
        let only_starts = !self.is_restore()
            && self.actions().iter().all(|it| it.op().starts() || it.op().is_upkeep());
        let was_stopped = |name: &Name| {
            let own = self.actions().into_iter().filter(|it| it.member == *name).map(Action::op);
            own.rev().take_while(|op| !op.starts()).any(|op| matches!(op, Op::Stop { .. }))
        };
        let is_trace = |cause, name: &Name| match cause {
            // A stop may still be under way, or have ended with a kill.
            Cause::Killed | Cause::Unknown if was_stopped(name) => !is_other_outage,
            Cause::UnseenHost => self.run.iter().any(|run| run.plan.confirm_lost.contains(name)),
            // The quorum may need that member.
            Cause::Stopped => !is_other_outage,
            Cause::MissingData
            | Cause::OldData
            | Cause::OtherCluster
            | Cause::NotAdded
            | Cause::NotJoined
            | Cause::OtherAddress
            | Cause::Removed => !only_starts,
            _ => self.is_running(),
        };
        verdict.incidents.retain(|it| {
            !it.members.iter().all(|name| is_trace(it.cause, name) && self.explains(name))
        });
        verdict.risks.retain(|it| it.code != code::API_SERVER_STOPPED);
        verdict.explained.extend(self.left_down().map(|it| it.id));
    }

    /// The members that are down because of the apply, or that only wait for those.
    pub(crate) fn left_down(&self) -> impl Iterator<Item = &LiveMember> {
        let members = self.live.into_iter().flat_map(|it| &it.members);
        members.filter(|it| it.health != Health::Healthy && self.explains(&self.name(it)))
    }

    /// Whether clients are affected, so that a script must not take the cluster for healthy.
    pub(crate) fn is_problem(&self) -> bool {
        self.is_restore()
            || !self.parked().is_empty()
            || self.serving().is_none()
            || self.left_down().any(|it| it.health != Health::Behind)
    }

    /// Whether it removed a voter without a replacement so far.
    pub(crate) fn lacks_voter(&self) -> bool {
        let voters = self
            .base()
            .zip(self.live)
            .map(|(then, now)| (then.voters().count(), now.voters().count()));
        voters.is_some_and(|(then, now)| now < then)
    }

    /// Reports the apply first, unless something else is more urgent.
    pub(crate) fn report_in(&self, findings: &mut Vec<Finding>, severity: Severity) {
        if !self.is_unfinished() {
            return;
        }
        findings.retain(|it| it.code != code::UNFINISHED_APPLY);
        let mut finding = Finding { severity, ..self.description() };
        if let Some(trouble) = self.unrelated_trouble() {
            return findings.push(
                finding.detail(format!("{trouble}: fix that first, then check the status again")),
            );
        }
        self.add_ways(&mut finding);
        mark_planned(&mut finding, findings);
        self.withdraw_hints(findings);
        findings.insert(0, finding);
    }

    /// Withdraws the hints that would work against the apply.
    pub(crate) fn withdraw_hints(&self, findings: &mut [Finding]) {
        let (is_restore, is_down) = (self.is_restore(), self.serving().is_none());
        for other in findings
            .iter_mut()
            .filter(|_| if is_down { self.has_caused_outage() } else { is_restore })
        {
            let is_misled = is_restore && is_down && other.code == code::MEMBER_DOWN;
            if is_misled || code::SYMPTOMS_OF_AN_APPLY.contains(&&*other.code) {
                other.help.clear();
            }
            if is_misled {
                other.details.truncate(1);
            }
        }
    }

    fn description(&self) -> Finding {
        let state = if self.is_running() { "is still running" } else { "has not finished" };
        let recorded = self.record().map(|it| (it.by.as_str(), it.plan_id.as_str()));
        let message = match self
            .run
            .as_ref()
            .and_then(|it| Some((&**it.by.last()?, &*it.plan.plan_id)))
            .or(recorded)
        {
            Some((by, plan)) => format!("an apply {state}: {by}, plan {plan}"),
            None => format!("a restore {state}"),
        };
        let unknown = match (&self.holder, &self.intent) {
            (None, Some(_)) => {
                "it no longer holds the lock; only the machine where it ran shows how it ended"
            }
            _ => {
                "its journal is not on this machine; before you act, check that it is no longer running"
            }
        };
        let summary = self.run.as_ref().map_or(vec![unknown.into()], |run| run.summary.clone());
        let list = |lead: &str, all: Vec<String>| {
            (!all.is_empty()).then(|| format!("{lead} {}", all.join(", ")))
        };
        let renamed =
            self.renamed().filter(|_| self.is_restore()).map(|it| format!("`{}`", it.host));
        let restored = self.renamed().find(|it| it.data().is_some() && self.is_restore());
        Finding::warning(code::UNFINISHED_APPLY, message)
            .details(summary)
            .details(list("the old data is renamed and kept on", renamed.collect()))
            .details(restored.map(|it| format!("`{}` has the restored data, so any plan that starts it now continues the restore", it.host)))
.details(list("the Kubernetes API server is stopped on", self.parked()))
    }

    /// The lock outlives a run that was killed, which only its journal shows.
    fn is_running(&self) -> bool {
        let is_elsewhere = |holder: &String| self.run.iter().all(|run| !run.by.contains(holder));
        self.run.iter().any(|run| run.end == End::Running) || self.holder.iter().any(is_elsewhere)
    }

    fn has_caused_outage(&self) -> bool {
        if self.is_restore() {
            return (self.run.is_some() && !self.has_grown()) || !self.has_new_cluster();
        }
        self.run.iter().any(|run| {
            let restarts = run
                .actions()
                .last()
                .is_some_and(|it| it.op().takes_down() && self.explains(&it.member));
            let stages = run.plan.stages.iter().skip(run.begun.saturating_sub(1));
            (restarts && run.plan.allows_outage())
                || stages.take(2).any(|it| !it.standing().has_quorum())
        })
    }

    fn unrelated_trouble(&self) -> Option<String> {
        let Some(live) = self.serving() else {
            return (!self.has_caused_outage()).then(|| "the cluster has no quorum".to_owned());
        };
        // What was wrong when the plan was made is no surprise to it, and may be what it repairs.
        let base = self.base();
        let is_new = |it: &Disturbance| {
            live.disturbances.contains_key(it)
                && base.iter().all(|base| !base.disturbances.contains_key(it))
        };
        if !self.is_restore() && [Disturbance::NoSpace, Disturbance::Corrupt].iter().any(is_new) {
            return Some("an alarm blocks writes".to_owned());
        }
        let mut down =
            self.down().filter(|it| base.iter().all(|base| base.down().all(|id| id != it.id)));
        let other = down.find(|it| !self.explains(&self.name(it)) && !self.is_running())?;
        Some(format!("{other} is down"))
    }
}

/// Marks each hint as planned whose command the planner has accepted for one of the `others`.
fn mark_planned(finding: &mut Finding, others: &[Finding]) {
    for help in &mut finding.help {
        let hint = help.hint();
        let mut known = others.iter().flat_map(Finding::hints);
        if known.any(|other| other.check == Check::Planned && other.step == hint.step) {
            *help = hint.planned().into();
        }
    }
}
