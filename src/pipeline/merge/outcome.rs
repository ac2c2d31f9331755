//! How the `apply` job has ended, and how to continue, for its log and its summary.

use std::collections::BTreeSet;

use crate::base::exit_code::Exit;
use crate::cli::apply::rollout::RolloutStage;
use crate::cli::apply::several;
use crate::cli::args::PlanOutputFormat;
use crate::cli::console::Console;
use crate::pipeline::merge::ApplyJobRun;
use crate::pipeline::other_jobs::waiting_files;
use crate::plan::reviews::markers::OUTSIDE;
use crate::plan::reviews::next_change::{PlanStatus, Review, RolloutDecision, StopReason};
use crate::plan::reviews::stop::JobEnd;
use crate::report::rollout::{
    IF_CLUSTER_IS_DOWN, RolloutResultRow, alert, list, span, spans, warnings,
};

/// A reason why a job ended early that is not about any cluster.
#[derive(Clone, Copy)]
pub(super) enum JobInterruption {
    Cancel,
    /// The branch could not be fetched, or its newer commits could not be checked.
    NoFetch,
    /// The start of the apply could not be recorded in a comment.
    NoRecord,
}

pub(super) struct ApplyJobOutcome {
    pub exit: Exit,
    pub end: JobEnd,
    pub rows: Vec<RolloutResultRow>,
    pub failure: Option<ApplyJobFailure>,
}

pub(super) struct ApplyJobFailure {
    headline: &'static str,
    next_step: String,
}

impl ApplyJobRun<'_> {
    /// Determines how the job ended, its exit code, and the next step for the operator.
    pub(super) fn outcome(&self, interruption: Option<JobInterruption>) -> ApplyJobOutcome {
        let (mut exit, resume) = (self.rollout.exit(), self.how_to_resume("re-run this job"));
        let (mut end, mut headline) = (JobEnd::Failed, "The rollout has stopped");

        let next_step = match (interruption, self.rollout.stopped_stage()) {
            // The last step may have finished, but the cancel was also meant for the later jobs.
            (Some(JobInterruption::Cancel), _) => {
                headline = "The rollout was cancelled";
                if exit == Exit::Done && !self.left_to_other_jobs().is_empty() {
                    exit = Exit::Partial;
                }
                format!("To cancel the rest, revert the {}. To apply it, {resume}.", self.job.noun)
            }
            (Some(JobInterruption::NoFetch), _) => {
                exit = Exit::Error;
                format!("The branch could not be fetched. Once that works again, {resume}.")
            }
            (Some(JobInterruption::NoRecord), _) => {
                exit = Exit::Error;
                format!(
                    "The job applies a change only after it has recorded that in the comment, \
                     which it could not write. Check the token's permissions, then {resume}."
                )
            }
            (None, Some((stage, cause))) => {
                if cause == StopReason::Outdated {
                    end = JobEnd::HandedOver;
                }
                let next_step = self.next_step(stage, cause, exit);
                if self.may_be_held_by_outage(stage, cause) {
                    format!("{next_step} {IF_CLUSTER_IS_DOWN}.")
                } else {
                    next_step
                }
            }
            (None, None) => {
                let rows = self.rollout.rows();
                return ApplyJobOutcome { exit, end: JobEnd::Succeeded, rows, failure: None };
            }
        };

        let failure = (exit != Exit::Done).then_some(ApplyJobFailure { headline, next_step });
        ApplyJobOutcome { exit, end, rows: self.rollout.rows(), failure }
    }

    /// Writes the outcome to the job's log, summary, outputs and annotations.
    pub(super) fn report(&self, ApplyJobOutcome { rows, failure, .. }: &ApplyJobOutcome) {
        let (job, console, outside) = (self.job, self.console, self.left_to_other_jobs());
        let due =
            self.rollout.stages.iter().zip(rows).filter(|(stage, row)| {
                row.verdict != RolloutDecision::Pass || stage.turn.is_some()
            });
        let due = due.map(|(stage, _)| stage);
        job.set_outputs(due.clone());

        // Print the stopped cluster's plan only if no apply has printed it.
        let stopped = self.rollout.stopped_stage().map(|(stage, _)| stage);
        let unshown = stopped.into_iter().filter(|stage| stage.turn.is_none());
        let _ = console.print(&several::render_plans(unshown, PlanOutputFormat::Text, console));

        let result = self.result(failure.as_ref(), &list(rows, &[]), &outside);
        Console::quote(&format!("\n{result}").replace("\n> ", "\n").replace("\n>", "\n"));
        job.summarize(&result);
        job.summarize(&several::render_plans(due, PlanOutputFormat::Markdown, console));

        for line in warnings(rows).into_iter().chain(outside_line(&outside)) {
            job.annotate("warning", line.trim_start_matches("- "));
        }
        if let Some(ApplyJobFailure { headline, next_step }) = failure {
            job.annotate("error", &format!("{headline}. {next_step}"));
        }
    }

    /// Formats the result as a Markdown alert box. `outside` has the files that are left to other jobs.
    pub(super) fn result(
        &self,
        failure: Option<&ApplyJobFailure>,
        list: &str,
        outside: &BTreeSet<String>,
    ) -> String {
        let (kind, headline) = match failure {
            Some(failure) => ("CAUTION", failure.headline),
            None if outside.is_empty() => ("NOTE", "The rollout has finished"),
            None => ("WARNING", "This job has finished"),
        };

        let lines: Vec<_> = list.lines().map(str::to_owned).chain(outside_line(outside)).collect();
        let mut paragraphs =
            vec![format!("**{headline}** in {}.", self.job.run_link()), lines.join("\n")];
        paragraphs.extend(failure.map(|failure| failure.next_step.clone()));
        alert(kind, &paragraphs)
    }

    /// Builds the hint for resuming a rollout. Offers only `rerun` if the workflow has no manual trigger, or if
    /// starting it would also release a reverted change.
    pub(super) fn how_to_resume(&self, rerun: &str) -> String {
        match &self.job.how_to_resume {
            Some(how) if !self.has_unreported_revert() => {
                format!("resume the rollout: {how}, or {rerun}")
            }
            _ => format!("resume the rollout: {rerun}"),
        }
    }

    /// Whether resuming all rollouts might apply a reverted change that the job's stop message does not mention.
    fn has_unreported_revert(&self) -> bool {
        if matches!(self.rollout.stop, Some((_, StopReason::Reverted))) {
            return false;
        }
        let mut held = self.rollout.stages.iter().flat_map(|stage| stage.target.held_reviews());
        held.next().is_some() || !self.reverts.is_empty()
    }

    /// Whether the stop message should say what to do if the cluster at which the job stopped is down. A failed apply
    /// may have taken it down since the plan.
    fn may_be_held_by_outage(&self, stage: &RolloutStage<'_>, cause: StopReason) -> bool {
        match cause {
            StopReason::Outdated | StopReason::Reverted => false,
            StopReason::Failed => {
                self.rollout.verdicts().contains(&RolloutDecision::Wait)
                    || !self.left_to_other_jobs().is_empty()
            }
            _ => stage.may_be_down(),
        }
    }

    /// Builds the instructions for continuing a rollout that stopped at `stage`.
    fn next_step(&self, stage: &RolloutStage<'_>, cause: StopReason, exit: Exit) -> String {
        let (noun, resume) = (&self.job.noun, self.how_to_resume("re-run this job"));
        let revert = format!("To cancel the change instead, revert its whole {noun}.");
        let manual = format!(
            "To continue, start the manual run for that file. It shows the current plan, and \
             applies it when you confirm its id. Then {resume}. {revert}"
        );
        let is_refused =
            stage.target.live.as_ref().is_some_and(|live| live.need == PlanStatus::Refused);
        let lacks_request = stage.target.reviews.first().is_some_and(|it| it.request.is_none());

        match cause {
            StopReason::Outdated => self.after_handover(),
            StopReason::Unreviewed if is_refused => {
                format!("Its plan is refused, and the log names any flag that it needs. {manual}")
            }
            StopReason::Unreviewed if lacks_request && stage.target.is_in_push => format!(
                "No {noun} with a comment by {} was found for this change. If one was merged just \
                 now, a re-run may find it. {manual}",
                span(&self.job.account)
            ),
            StopReason::Unreviewed => format!(
                "A comment counts only if {} wrote it for the last commit of a {noun}, before the merge. {manual}",
                span(&self.job.account)
            ),
            StopReason::Reverted => format!(
                "{} To cancel the change, revert it in the remaining clusters too. To apply it anyway, {resume}.",
                self.describe_reverts(stage)
            ),
            StopReason::Changed | StopReason::Undone => manual,
            StopReason::Failed if exit == Exit::Stale => manual,
            StopReason::Unseen if stage.file.contents.is_err() => {
                format!("Correct that file in a new {noun}. {revert}")
            }
            StopReason::Refused | StopReason::Unseen => format!(
                "Repair the cause, then {resume}. If that cluster needs a flag, such as \
                 `--bootstrap`, start the manual run for its file first."
            ),
            StopReason::Stopped | StopReason::FailedBefore => {
                let name = |review: &Review| Some(format!("{}{}", self.job.sign, review.request?));
                let newest = stage.target.reviews.first().and_then(name).unwrap_or_default();
                match stage.target.stopped_review().and_then(name).filter(|it| *it != newest) {
                    Some(stopped) => format!(
                        "{newest} may have been merged before the rollout of {stopped} stopped. To \
                         apply the plan of {newest}, {resume}."
                    ),
                    None => format!(
                        "The change of {newest} needs a manual decision. If it is safe now, {resume}. {revert}"
                    ),
                }
            }
            StopReason::Failed | StopReason::Unwell => {
                format!(
                    "The log of the run has the details. Repair the cause, then {resume}. {revert}"
                )
            }
        }
    }

    /// Says which of a cluster's pending changes were reverted, and where.
    fn describe_reverts(&self, stage: &RolloutStage<'_>) -> String {
        let sentences = stage.target.held_reviews().filter_map(|review| {
            let (number, file) = (review.request?, span(review.held_by_revert_in.as_ref()?));
            let sign = &self.job.sign;
            Some(format!("The change of {sign}{number} needs a manual decision, because it was reverted in {file}."))
        });
        sentences.collect::<Vec<_>>().join(" ")
    }

    /// Builds the hint for a run that a newer commit has superseded. It says how to resume, because the newer run may
    /// be over, and does not continue a stopped rollout by itself.
    fn after_handover(&self) -> String {
        let newest = &self.newest;
        let resume = self.how_to_resume("re-run that run");
        let without_run = match self.job.how_to_resume {
            Some(_) => "",
            None => " If that commit has no run, push any change that starts one.",
        };
        format!(
            "Only a run of the newer commit {newest} may apply the rest. If that run has ended \
             without doing so, {resume}.{without_run}"
        )
    }

    fn left_to_other_jobs(&self) -> BTreeSet<String> {
        let requests = self.reviews.requests.values();
        requests.flat_map(|request| waiting_files(request, self.fleet, &self.reviews)).collect()
    }
}

fn outside_line(files: &BTreeSet<String>) -> Option<String> {
    (!files.is_empty()).then(|| format!("{OUTSIDE}{}", spans(files)))
}
