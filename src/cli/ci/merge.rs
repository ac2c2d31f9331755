//! The job `apply`: brings its clusters to its commit as far as that was reviewed, and adds the result to the comments.

use std::collections::BTreeSet;
use std::path::Path;

use crate::base::finding::{Finding, code};
use crate::cli::Exit;
use crate::cli::apply::recorder::{Form, Recorder};
use crate::cli::apply::rollout::{Rollout, Sighting};
use crate::cli::apply::several;
use crate::cli::args::{Apply, Format};
use crate::cli::ci::history;
use crate::cli::ci::job::Job;
use crate::cli::ci::reviews::{Place, Reviews};
use crate::cli::console::Console;
use crate::cli::fleet::{Fleet, resolved};
use crate::report::rollout::{Row, alert, list, span, spans, warnings};
use crate::rollout::comment::{Comment, State, Update};
use crate::rollout::decision::{Cause, Verdict};

const MANUAL_RUN: &str = "To go on, start the manual run for that file. It shows the current plan, and applies it when \
    you confirm its id. Then re-run this job for the other clusters.";

struct Run<'a> {
    job: &'a Job,
    fleet: &'a Fleet,
    rollout: Rollout<'a>,
    reviews: Reviews<'a>,
    /// For each cluster, where its open reviews are, the newest first.
    places: Vec<Vec<Place>>,
    /// The request that this run's commit has merged.
    own: Option<u64>,
    /// The newest commit of the branch when it was last fetched.
    newest: String,
    console: Console,
}

pub(super) fn run(args: &Apply, job: &Job, console: Console) -> Result<Exit, Vec<Finding>> {
    if args.no_verify {
        let message = "`--no-verify` would delete data that the reviewed plan keeps";
        return Err(Finding::error(code::USAGE, message).into());
    }
    let recorder = Recorder::start(Form::Text, None, console)?;
    let fleet = &Fleet::in_order(&args.file, args.recursive)?;
    fleet.name_skipped(console);
    job.warn_of_unknown_order(fleet, &args.file);
    let flags = (&args.requests, args.hosts, &args.connection);
    let see = async |file| Sighting::live(file, false, flags, console).await;
    let rollout = Rollout::survey(fleet, &fleet.at_least_one_cluster()?, see)?;
    let mut run = Run::new(job, fleet, rollout, console)?;
    if run.rollout.stages.iter().filter(|it| it.target.verdict() == Verdict::Apply).count() > 1 {
        several::check_flags(args)?;
    }
    let (mut begun, mut fetched) = (BTreeSet::new(), Ok(()));
    while let Some(index) = run.rollout.next_turn(recorder) {
        fetched = run.look_at_branch();
        if fetched.is_err() {
            break;
        }
        let applies = run.rollout.verdicts().get(index) == Some(&Verdict::Apply);
        let place = run.places.get(index).and_then(|places| places.first()).filter(|_| applies);
        if let Some(number) = place.map(|place| place.number).filter(|number| begun.insert(*number))
        {
            run.write_beginning(number);
        }
        run.rollout.take_turn(args, recorder, console);
    }
    recorder.end_turns();
    console.report(fetched.as_ref().err().map(std::slice::from_ref).unwrap_or_default());
    let exit = if fetched.is_ok() { run.rollout.exit() } else { Exit::Error };
    run.conclude(exit, recorder.is_cancelled());
    Ok(exit)
}

impl<'a> Run<'a> {
    /// Asks the forge about the clusters that differ, are not well, or are in the push, and about the change before it.
    fn new(
        job: &'a Job,
        fleet: &'a Fleet,
        mut rollout: Rollout<'a>,
        console: Console,
    ) -> Result<Self, Finding> {
        let mut reviews = Reviews::new(job, "HEAD")?;
        // After a forced push, or the first one, there is nothing to compare with.
        let pushed = reviews.commits.iter().take_while(|commit| commit.id != job.base).count();
        let own = reviews.request_of(0)?;
        for stage in &mut rollout.stages {
            let last = history::touches(&reviews.commits, stage.file).next();
            stage.target.is_in_push = last.is_some_and(|(index, _)| index < pushed);
            if stage.target.is_in_push || !stage.target.is_settled() {
                reviews.of(stage.file)?;
            }
        }
        reviews.ask_about_earlier_changes(pushed, &fleet.clusters())?;
        // A comment that is at hand may lack a result for its other clusters.
        let mut places = Vec::new();
        for stage in &mut rollout.stages {
            let is_asked = stage.target.is_in_push || !stage.target.is_settled();
            let found = if is_asked || reviews.has_asked_about(stage.file) {
                reviews.of(stage.file)?
            } else {
                Vec::new()
            };
            places.push(
                found.iter().filter(|(it, _)| !it.is_done).filter_map(|(_, at)| *at).collect(),
            );
            stage.target.reviews = found.into_iter().map(|(review, _)| review).collect();
        }
        let newest = reviews.commits.first().map(|commit| commit.id.clone()).unwrap_or_default();
        Ok(Self { job, fleet, rollout, reviews, places, own, newest, console })
    }

    /// Finds the clusters that a newer commit has touched. With a written order, those of an earlier job count too.
    fn look_at_branch(&mut self) -> Result<(), Finding> {
        let newest = self.job.fetch_branch()?;
        if newest == self.newest {
            return Ok(());
        }
        let newer = history::read(self.job, &format!("HEAD..{newest}"))?;
        let first = self.fleet.order.as_ref().and_then(|order| {
            let all = order
                .paths
                .iter()
                .filter_map(|path| Fleet::read(std::slice::from_ref(path), true).ok());
            let all: Vec<_> = all.collect();
            let files = all.iter().flat_map(Fleet::clusters);
            let touched = files.filter(|file| history::touches(&newer, file).next().is_some());
            touched.filter_map(|file| order.position(file)).min()
        });
        for stage in &mut self.rollout.stages {
            let position = self.fleet.order.as_ref().and_then(|order| order.position(stage.file));
            stage.target.is_outdated = history::touches(&newer, stage.file).next().is_some()
                || first.zip(position).is_some_and(|(first, own)| first < own);
        }
        self.newest = newest;
        Ok(())
    }

    /// This text remains if the runner is lost.
    fn write_beginning(&mut self, number: u64) {
        let link = self.job.run_link();
        let words = format!(
            "**Being applied** in {link}. If that run has ended without a result here, re-run it."
        );
        self.write(number, State::Started, &[], |earlier| {
            alert("NOTE", &[words, earlier.warnings])
        });
    }

    /// Reports in the log, the summary, and each comment that has a part in this run.
    fn conclude(&mut self, exit: Exit, is_cancelled: bool) {
        let (job, rows, outside) = (self.job, self.rollout.rows(), self.outside());
        let due = self.rollout.stages.iter().zip(&rows);
        let due = due.filter(|(stage, row)| row.verdict != Verdict::Pass || stage.turn.is_some());
        let due = due.map(|(stage, _)| stage);
        job.set_outputs(due.clone());
        // A turn has printed its own plan.
        let stopped = self.rollout.stop.and_then(|(index, _)| self.rollout.stages.get(index));
        let unshown = several::results(stopped.into_iter().filter(|stage| stage.turn.is_none()));
        let _ = self.console.print(&unshown.render(Format::Text, false, self.console));
        let plans = several::results(due).render(Format::Markdown, false, self.console);
        let (headline, way_on) = match (exit, self.rollout.stop) {
            (Exit::Done, _) if outside.is_some() => ("This job has finished", String::new()),
            (Exit::Done, _) => ("The rollout has finished", String::new()),
            (_, Some((_, cause))) if !is_cancelled => {
                ("The rollout has stopped", self.way_on(cause, exit))
            }
            _ if is_cancelled => {
                ("The rollout was cancelled", "Re-run the job to continue.".to_owned())
            }
            _ => (
                "The rollout has stopped",
                "The branch could not be fetched. Re-run the job to continue.".to_owned(),
            ),
        };
        let result = |has_failed: bool, rows: &[Row], earlier: Earlier| {
            let kind = if has_failed {
                "CAUTION"
            } else if outside.is_some() {
                "WARNING"
            } else {
                "NOTE"
            };
            let headline =
                if has_failed || exit == Exit::Done { headline } else { "This request is applied" };
            let list = list(rows, &earlier.applied);
            let new = earlier.warnings.lines().filter(|line| !list.contains(line));
            let lines: Vec<_> = list.lines().chain(new).chain(outside.as_deref()).collect();
            let way_on = if has_failed { way_on.clone() } else { String::new() };
            alert(
                kind,
                &[format!("**{headline}** in {}.", job.run_link()), lines.join("\n"), way_on],
            )
        };
        let whole = result(exit != Exit::Done, &rows, Earlier::default());
        self.console.quote(&format!("\n{whole}").replace("\n> ", "\n").replace("\n>", "\n"));
        job.summarize(&whole);
        job.summarize(&plans);
        warnings(&rows)
            .iter()
            .chain(&outside)
            .for_each(|line| job.annotate("warning", line.trim_start_matches("- ")));
        if exit != Exit::Done {
            job.annotate("error", &format!("{headline}. {way_on}"));
        }
        for number in self.reviews.requests.keys().copied().collect::<Vec<_>>() {
            let its = rows
                .iter()
                .zip(&self.places)
                .filter(|(_, at)| at.iter().any(|at| at.number == number));
            let its: Vec<_> =
                its.map(|(row, _)| row.clone()).filter(|it| it.verdict != Verdict::Pass).collect();
            let (is_own, comment) = (self.own == Some(number), self.comment(number));
            let has_failed =
                exit != Exit::Done && (is_own || its.iter().any(|it| it.verdict != Verdict::Done));
            let is_stale =
                is_own && comment.is_some_and(|it| it.unfinished_result(&job.files).is_some());
            let warns = is_own && outside.is_some() && comment.is_some_and(|it| !it.has_result());
            if its.is_empty() && !has_failed && !is_stale && !warns {
                continue;
            }
            let state = match its.iter().any(Row::has_applied) {
                _ if has_failed => State::Failed,
                true => State::Applied,
                false => State::Finished,
            };
            let shown = if is_own || has_failed { &rows } else { &its };
            self.write(number, state, &rows, |earlier| result(has_failed, shown, earlier));
        }
    }

    fn way_on(&self, cause: Cause, exit: Exit) -> String {
        let (job, newest) = (self.job, &self.newest);
        match cause {
            Cause::Outdated => format!(
                "The run of {newest} goes on from here. If that commit has no run, re-run the newest run on `{}`, or push any change that starts one.",
                job.branch.replace('`', "")
            ),
            Cause::Unreviewed => format!(
                "A comment counts only if {} has written it for the last commit of a {}, before the merge. {MANUAL_RUN}",
                span(&job.account),
                job.noun
            ),
            Cause::Changed => MANUAL_RUN.to_owned(),
            Cause::Failed if exit == Exit::Stale => MANUAL_RUN.to_owned(),
            Cause::Refused | Cause::Unseen => "Repair the cause, and re-run the job. If that cluster needs a flag, such as `--bootstrap`, start the manual run for its file first.".to_owned(),
            Cause::FailedBefore => "To try that cluster again, repair the cause, and re-run this job.".to_owned(),
            Cause::Failed | Cause::Unwell => "The log of the run has the details. Repair the cause, and re-run the job to continue.".to_owned(),
        }
    }

    /// Names the reviewed changes that this job cannot make, and that no other job has made.
    fn outside(&self) -> Option<String> {
        let requests = self.reviews.requests.values();
        let comments = requests.flat_map(|it| it.own.iter().map(|(_, own)| own).chain(&it.others));
        let files = comments.flat_map(|comment| {
            let is_open = |(position, _): &(usize, String)| {
                let review = comment.review(*position, &self.job.files, &self.job.run);
                !review.is_done && review.shown.is_some_and(|shown| shown.is_change)
            };
            comment.files().filter(is_open).map(|(_, file)| file).collect::<Vec<_>>()
        });
        let is_outside = |file: &String| {
            let path = resolved(Path::new(file));
            path.exists() && self.rollout.stages.iter().all(|stage| stage.file.real_path != path)
        };
        let files: BTreeSet<_> = files.filter(is_outside).collect();
        (!files.is_empty()).then(|| {
            format!(
                "- Reviewed, but not done, and not among the files of this job: {}",
                spans(&files)
            )
        })
    }

    fn comment(&self, number: u64) -> Option<&Comment> {
        self.reviews.requests.get(&number)?.own.as_ref().map(|(_, comment)| comment)
    }

    /// A result that cannot be written fails nothing: the cluster shows the finished apply, and a later run records it.
    fn write(
        &mut self,
        number: u64,
        state: State,
        rows: &[Row],
        text: impl FnOnce(Earlier) -> String,
    ) {
        let (job, mut applied, mut unchanged) = (self.job, BTreeSet::new(), BTreeSet::new());
        for (row, places) in
            rows.iter().zip(&self.places).filter(|(row, _)| row.verdict == Verdict::Done)
        {
            let positions =
                places.iter().filter(|at| at.number == number).filter_map(|at| at.position);
            if row.has_applied() { &mut applied } else { &mut unchanged }.extend(positions);
        }
        let Some(merge) = self.reviews.requests.get(&number).map(|it| it.merge.clone()) else {
            return;
        };
        // Another job may have written its own result meanwhile.
        let written = self.reviews.load(merge).and_then(|number| {
            let own = self.reviews.requests.get(&number).and_then(|request| request.own.clone());
            let (id, comment) = own.unzip();
            let mut comment = comment.unwrap_or_else(|| Comment::new(&job.name, None, ""));
            let text = text(Earlier::of(&comment, &job.files));
            comment.update(Update {
                job: &job.files,
                run: &job.run,
                state,
                applied,
                unchanged,
                text,
            });
            job.write(number, id, &comment.to_string())
        });
        if written.is_err() {
            let words = format!(
                "The result could not be written into {} {number}. A later run records what is done.",
                job.noun
            );
            job.annotate("warning", &words);
        }
    }
}

/// What earlier attempts of a job have written.
#[derive(Default)]
struct Earlier {
    applied: Vec<String>,
    warnings: String,
}

impl Earlier {
    fn of(comment: &Comment, job: &str) -> Self {
        let positions = comment.applied(job);
        let applied =
            comment.files().filter(|(at, _)| positions.contains(at)).map(|(_, file)| file);
        let applied: Vec<_> = applied.collect();
        let lines = comment.unfinished_result(job).into_iter().flat_map(str::lines);
        let is_of_applied = |line: &&str| {
            applied.iter().any(|it| line.starts_with(&format!("- Warning for {}", span(it))))
        };
        let warnings = lines.filter_map(|line| line.strip_prefix("> ")).filter(is_of_applied);
        Self { warnings: warnings.collect::<Vec<_>>().join("\n"), applied }
    }
}
