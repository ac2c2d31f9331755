//! The `apply` job: applies the reviewed changes up to its commit, and adds the results to the pull requests' comments.

mod comments;
mod outcome;

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::cli::apply::recorder::{ResultFormat, ResultRecorder};
use crate::cli::apply::rollout::{Rollout, RolloutStage, SurveyedCluster};
use crate::cli::apply::several;
use crate::cli::args::ApplyArgs;
use crate::cli::console::Console;
use crate::cli::fleet::Fleet;
use crate::pipeline::job::CiJob;
use crate::pipeline::reverts::RevertFinder;
use crate::pipeline::reviews::{ReviewFinder, ReviewLocation};
use crate::pipeline::{history, other_jobs};
use crate::plan::reviews::next_change::RolloutDecision;
use crate::plan::reviews::revert::RevertExtent;
use crate::plan::reviews::stop::RolloutStop;

use outcome::JobInterruption;

/// The reverts of unfinished rollouts, by pull request and then by the cluster's index.
type Reverts = BTreeMap<u64, BTreeMap<usize, RevertExtent>>;

/// The state of one run of the `apply` job.
struct ApplyJobRun<'a> {
    job: &'a CiJob,
    fleet: &'a Fleet,
    rollout: Rollout<'a>,
    reviews: ReviewFinder<'a>,
    /// For each cluster, the pull request and file path of each of its reviews. An entry is `None` if no pull request
    /// was found, as for a direct push.
    places: Vec<Vec<Option<ReviewLocation>>>,
    /// The rollout stops that earlier runs of this job recorded, by pull request.
    stops: BTreeMap<u64, RolloutStop<String>>,
    /// The pull requests that a person has resumed with this run.
    resumed: BTreeSet<u64>,
    reverts: Reverts,
    /// The pull requests that this run has started to apply.
    begun: BTreeSet<u64>,
    /// The pull request whose merge created this run's commit.
    own: Option<u64>,
    /// The newest commit of the branch when it was last fetched.
    newest: String,
    console: Console,
}

pub(super) fn run(args: &ApplyArgs, job: &CiJob, console: Console) -> Result<Exit, Vec<Finding>> {
    if args.no_verify {
        let message = "`--no-verify` would skip a check of the reviewed plan";
        return Err(Code::Usage.error(message).into());
    }

    let recorder = ResultRecorder::start(ResultFormat::Text, None, console)?;
    let fleet = &Fleet::for_rollout(&args.file, args.recursive)?;
    fleet.name_skipped(console);

    let flags = (&args.requests, args.hosts, &args.connection);
    let see = async |file| SurveyedCluster::live(file, false, flags, console).await;
    let rollout = Rollout::survey(fleet, &fleet.at_least_one_cluster()?, see)?;

    let mut run = ApplyJobRun::new(job, fleet, rollout, console)?;
    for path in &args.file {
        history::check_exists_or_is_deleted(&run.reviews.commits, path, fleet)?;
    }

    let due =
        run.rollout.stages.iter().filter(|it| it.target.verdict(false) == RolloutDecision::Apply);
    let due: Vec<_> = due.map(|stage| stage.file).collect();
    job.warn_of_unknown_order(fleet, &args.file, &due);
    if due.len() > 1 {
        several::check_flags(args)?;
    }

    let interruption = run.take_turns(args, recorder).err();
    recorder.end_turns();
    let outcome =
        run.outcome(recorder.is_cancelled().then_some(JobInterruption::Cancel).or(interruption));

    run.report(&outcome);
    run.write_results(&outcome);
    Ok(outcome.exit)
}

impl<'a> ApplyJobRun<'a> {
    /// Loads the reviews, reverts and stops that the rollout needs.
    ///
    /// It looks up the clusters that differ from their files, are unhealthy or are touched by the push, and the changes
    /// just before the push.
    fn new(
        job: &'a CiJob,
        fleet: &'a Fleet,
        mut rollout: Rollout<'a>,
        console: Console,
    ) -> Result<Self, Finding> {
        let mut reviews = ReviewFinder::new(job, "HEAD")?;

        // After a forced push, or the first one, there is nothing to compare with.
        let pushed = reviews.commits.iter().take_while(|commit| commit.id != job.base).count();
        let mut with_changes = BTreeSet::new();
        for stage in &mut rollout.stages {
            let last = history::touches(&reviews.commits, stage.file).next();
            let in_push = last.map(|(index, _)| index).filter(|index| *index < pushed);
            stage.target.is_in_push = in_push.is_some();
            if let Some(index) = in_push
                && stage.differs()
            {
                with_changes.insert(index);
            }
        }

        if let Some(newest) = with_changes.first() {
            reviews.await_request_of(*newest)?;
        }
        let own = reviews.request_of(0)?;

        let is_asked =
            |stage: &RolloutStage<'_>| stage.target.is_in_push || !stage.target.is_settled();
        for stage in rollout.stages.iter().filter(|stage| is_asked(stage)) {
            reviews.of(stage.file)?;
        }
        reviews.ask_about_earlier_changes(pushed, &fleet.clusters())?;

        // A comment that is already loaded may lack a result for its other clusters, so include those too.
        let mut places = vec![Vec::new(); rollout.stages.len()];
        for (stage, places) in rollout.stages.iter_mut().zip(&mut places) {
            if is_asked(stage) || reviews.has_asked_about(stage.file) {
                (stage.target.reviews, *places) = reviews.of(stage.file)?.into_iter().unzip();
            }
        }

        let reverts = find_reverts(fleet, &mut rollout.stages, &mut reviews)?;
        rollout.later = other_jobs::later_clusters(&rollout.targets(), fleet, &mut reviews)?;

        let (mut stops, mut resumed, begun) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
        for (number, request) in &reviews.requests {
            stops.extend(request.comment().and_then(|it| Some((*number, it.stop_of(&job.files)?))));
            resumed.extend(request.is_resumed_by(job).then_some(*number));
        }

        let newest = reviews.commits.first().map_or_default(|commit| commit.id.clone());
        Ok(Self {
            job,
            fleet,
            rollout,
            reviews,
            places,
            stops,
            resumed,
            reverts,
            begun,
            own,
            newest,
            console,
        })
    }

    /// Applies the clusters in order. Before each one, checks the branch for newer commits and records the start.
    fn take_turns(
        &mut self,
        args: &ApplyArgs,
        recorder: &'static ResultRecorder,
    ) -> Result<(), JobInterruption> {
        let console = self.console;
        let report = |why: &Finding| console.report(slice::from_ref(why));
        while let Some(index) = self.rollout.next_turn(recorder) {
            self.look_at_branch().inspect_err(report).or(Err(JobInterruption::NoFetch))?;
            self.begin(index).inspect_err(report).or(Err(JobInterruption::NoRecord))?;
            self.rollout.take_turn(args, recorder, console);
        }
        Ok(())
    }

    /// Fetches the branch, marks the clusters that newer commits touch as outdated, and holds back reverted changes.
    ///
    /// With an order file, every later cluster is outdated too, even if the touched one belongs to an earlier job.
    fn look_at_branch(&mut self) -> Result<(), Finding> {
        let newest = self.job.fetch_branch()?;
        if newest == self.newest {
            return Ok(());
        }

        let newer = history::read(self.job, &format!("HEAD..{newest}"))?;
        let first = self.fleet.order.as_ref().and_then(|order| {
            let all = other_jobs::read_each(&order.paths);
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

        // A revert in an earlier job's cluster counts even without a written order.
        self.reviews.newer = newer;
        let current = self.rollout.stages.iter_mut().filter(|stage| !stage.target.is_outdated);
        let clusters = current.map(|stage| (stage.file, &mut stage.target));
        RevertFinder::new(&mut self.reviews).hold_reverted_changes(self.fleet, clusters)
    }

    /// Records the start of the apply in each pull request that the cluster at `index` is about to receive. This comes
    /// first, because a cancelled job may never write again.
    fn begin(&mut self, index: usize) -> Result<(), Finding> {
        if self.rollout.verdicts().get(index) != Some(&RolloutDecision::Apply) {
            return Ok(());
        }
        let Some(stage) = self.rollout.stages.get(index) else { return Ok(()) };

        let numbers: Vec<_> = stage.target.awaited_requests().collect();
        for number in numbers {
            if !self.begun.contains(&number) {
                self.write_beginning(number)?;
                self.begun.insert(number);
            }
        }
        Ok(())
    }
}

/// Holds back the changes that an earlier cluster has reverted, and returns the reverts in the job's own clusters.
fn find_reverts(
    fleet: &Fleet,
    stages: &mut [RolloutStage<'_>],
    reviews: &mut ReviewFinder<'_>,
) -> Result<Reverts, Finding> {
    let unfinished = reviews.requests.iter().filter(|(_, request)| request.is_unfinished());
    let unfinished: Vec<_> = unfinished.map(|(number, _)| *number).collect();

    let mut finder = RevertFinder::new(reviews);
    let clusters = stages.iter_mut().map(|stage| (stage.file, &mut stage.target));
    finder.hold_reverted_changes(fleet, clusters)?;

    let mut reverts = Reverts::new();
    for number in unfinished {
        for (index, stage) in stages.iter().enumerate() {
            if let Some(extent) = finder.extent(number, stage.file)? {
                reverts.entry(number).or_default().insert(index, extent);
            }
        }
    }

    Ok(reverts)
}
