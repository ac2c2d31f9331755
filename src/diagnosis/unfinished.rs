//! Reports unfinished work beside the diagnosis. `planner/unfinished.rs` decides what is left, and what to run.

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintCheckStatus, HintStep, HintTask};
use crate::base::text::{Text, listed};
use crate::diagnosis::outage::{HostVerdict, IncidentRemedy};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::LiveMember;
use crate::planner::host_readiness::start_obstacles::FailureCause;
use crate::planner::unfinished::{RestoreStage, UnfinishedWork};

/// The work that an apply has left unfinished, with the local journal's record of that run.
#[derive(Debug)]
pub struct UnfinishedApply {
    /// The unfinished work as seen from any machine, without a journal.
    pub work: UnfinishedWork,
    /// The run according to the local journal. `None` if no readable journal here matches the unfinished work, as when
    /// it ran on another machine.
    pub local_run: Option<LocalRun>,
}

/// The local journal's record of a run. It has no plan and no command, so it cannot change the advice for a run that
/// has ended.
#[derive(Clone, Debug)]
pub struct LocalRun {
    /// Whether the run's process is still alive.
    pub is_running: bool,
    /// Who last ran the apply.
    pub by: String,
    /// Lines that give the run's state, its last step, and when its journal ends.
    pub summary: Vec<Text>,
}

impl UnfinishedApply {
    pub(crate) fn exists(&self) -> bool {
        self.work.exists() || self.runs_here()
    }

    /// Removes the remedies that would work against the apply. Their diagnoses stay.
    pub fn overrule(&self, verdict: &mut HostVerdict) {
        if !self.exists() {
            return;
        }

        for incident in &mut verdict.incidents {
            if !self.decides_for(&incident.members) {
                let only_starts =
                    matches!(incident.remedy, IncidentRemedy::Start | IncidentRemedy::Repair);
                if only_starts && incident.members.iter().all(|name| self.takes_care_of(name)) {
                    incident.leave_to_unfinished_apply();
                }
                self.require_its_file(&mut incident.finding);
                continue;
            }

            // A full disk still needs its repair.
            let needs_repair = !is_side_effect(incident.cause);
            let is_repair = |help: &Hint| !matches!(help.step, HintStep::Run(_) | HintStep::Edit);
            incident.finding.help.retain(|help| needs_repair && is_repair(help));
            incident.finding.details.clone_from(&incident.evidence);
            incident.remedy =
                if needs_repair { IncidentRemedy::Repair } else { IncidentRemedy::Choose };

            // Data that a restore has renamed only looks lost or foreign.
            let is_about_data =
                matches!(incident.cause, FailureCause::MissingData | FailureCause::OtherCluster);
            if is_about_data
                && incident.members.iter().all(|name| self.work.has_renamed_data_of(name))
            {
                let verb = if incident.members.len() == 1 { "is" } else { "are" };
                let names = listed(&incident.members);
                incident.finding.message =
                    format!("{names} {verb} down because a restore has renamed the old data")
                        .into();
                incident.finding.details.clear();
            } else if incident.cause == FailureCause::MissingData
                && let Some(moving) = self.work.moving_member()
                && incident.members.iter().eq(&moving.name)
            {
                incident.finding.message =
                    format!("{moving} is down in the middle of a move").into();
                incident.finding.details = vec!["its data is no longer on its old host".into()];
            }
        }

        verdict.risks.iter_mut().for_each(|risk| self.require_its_file(risk));
        if self.work.restore_stage().is_some() {
            verdict.risks.retain(|risk| !risk.is(Code::ApiServerStillStopped));
        }
    }

    /// Tells the operator to get the file of the unfinished apply before any edit or command in `finding` that would
    /// lead to the members of a different file.
    pub(crate) fn require_its_file(&self, finding: &mut Finding) {
        let uses_members = |help: &Hint| match &help.step {
            HintStep::Run(command) => command.applies_members(),
            step => *step == HintStep::Edit,
        };
        let Some(index) = finding.help.iter().position(uses_members) else { return };
        let first =
            Hint::new("get the version of the file that the unfinished apply used").edits_file();
        if !self.work.file_lacks_change()
            || finding.help.iter().any(|hint| hint.words == first.words)
        {
            return;
        }

        let replaced = finding.help.remove(index);
        finding.help.splice(index..index, replaced.preceded_by(first));
    }

    /// Whether the member that an incident calls by this name is brought back, or removed, by the unfinished apply.
    fn takes_care_of(&self, name: &Name) -> bool {
        let work = &self.work;
        let site = work.sites.of_entry(name);
        let is_meant = |member: &&LiveMember| match site {
            Some(site) => site.member_id == Some(member.id),
            None => member.name.as_ref() == Some(name),
        };
        let mut members = work.live.iter().flat_map(|live| &live.members);
        members.find(is_meant).is_some_and(|member| work.takes_care_of(member))
    }

    /// Whether the unfinished apply determines how these members are brought back, overriding the usual outage
    /// remedies.
    pub(crate) fn decides_for(&self, members: &[Name]) -> bool {
        if self.is_running() {
            return true;
        }

        let moving = self.work.moving_member().and_then(|member| member.name.as_ref());
        let is_moving = !members.is_empty() && members.iter().all(|name| Some(name) == moving);
        let has_replaced_data = matches!(
            self.work.restore_stage(),
            Some(RestoreStage::DataRenamed | RestoreStage::Started)
        );
        (is_moving || has_replaced_data) && self.work.unrelated_trouble().is_none()
    }

    /// Adds the finding about the unfinished apply to `findings`: first, or last if an unrelated problem must be fixed
    /// before it.
    pub fn report_in(&self, findings: &mut Vec<Finding>, severity: Severity) {
        if !self.exists() {
            return;
        }

        findings.retain(|finding| !finding.is(Code::UnfinishedApply));
        let mut finding = Finding { severity, ..self.description() };

        if self.runs_here() {
            finding.help.push("wait for it to end, or press Ctrl-C where it runs".into());
        } else if self.is_running() {
            finding
                .help
                .push(HintTask::Repeat.say("wait until the lock is free, and run this again"));
        } else if let Some(trouble) = self.work.unrelated_trouble() {
            return findings.push(
                finding.detail(format!("{trouble}: fix that first, then check the status again")),
            );
        } else {
            self.work.add_remedies(&mut finding);
            mark_planned(&mut finding, findings);
        }

        self.withdraw_hints(findings);
        findings.insert(0, finding);
    }

    /// Removes the general hints for an outage or a different cluster id, if the apply is their cause.
    pub(crate) fn withdraw_hints(&self, findings: &mut [Finding]) {
        let is_cause = self.work.serving().is_none() || self.work.restore_stage().is_some();
        if !self.exists()
            || !is_cause
            || (!self.runs_here() && self.work.unrelated_trouble().is_some())
        {
            return;
        }

        for symptom in findings.iter_mut().filter(|it| it.is_any_of(Code::SYMPTOMS_OF_AN_APPLY)) {
            symptom.help.clear();
        }
    }

    fn description(&self) -> Finding {
        let holder = self.work.lock_holder.as_ref();
        let has_ended_here =
            self.local_run.iter().any(|run| !run.is_running && Some(&run.by) == holder);
        let state = if self.is_running() && !has_ended_here {
            "is still running"
        } else {
            "has not finished"
        };
        let message = match self.work.record() {
            Some(last) => {
                format!("an apply {state}: {}, plan {}", last.by.as_str(), last.plan_id.as_str())
            }
            None if self.work.restore_stage().is_some() => format!("a restore {state}"),
            None => format!("an apply {state}"),
        };

        let has_no_lock = self.work.serving().is_none() || self.work.record().is_none();
        let lock = match holder {
            Some(by) => Some(format!("{by} holds the lock, which expires 15 s after a crash")),
            None if has_no_lock && !self.runs_here() => Some(
                "it may still be running elsewhere, without a lock: ask your team first".to_owned(),
            ),
            None => None,
        };
        Code::UnfinishedApply
            .warning(message)
            .details(lock)
            .details(self.local_run.iter().flat_map(|run| run.summary.clone()))
            .details(self.work.description())
    }

    fn is_running(&self) -> bool {
        self.runs_here() || self.work.lock_holder.is_some()
    }

    fn runs_here(&self) -> bool {
        self.local_run.as_ref().is_some_and(|run| run.is_running)
    }
}

/// Whether a half-done move or restore can produce this cause on a host.
const fn is_side_effect(cause: FailureCause) -> bool {
    matches!(
        cause,
        FailureCause::Stopped
            | FailureCause::Killed
            | FailureCause::Unknown
            | FailureCause::UnseenHost
            | FailureCause::UnreadHost
            | FailureCause::MissingData
            | FailureCause::OldData
            | FailureCause::OtherCluster
            | FailureCause::OwnCluster
            | FailureCause::CopiedData
            | FailureCause::NotAdded
            | FailureCause::NotJoined
            | FailureCause::OtherAddress
            | FailureCause::Removed
    )
}

/// Marks a hint as planned if the planner has already accepted its command for one of the `others`.
fn mark_planned(finding: &mut Finding, others: &[Finding]) {
    for help in &mut finding.help {
        let hint = help.clone().planned();
        let mut known = others.iter().flat_map(|it| &it.help);
        if known.any(|other| other.check == HintCheckStatus::Planned && other.step == hint.step) {
            *help = hint;
        }
    }
}
