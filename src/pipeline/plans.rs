//! The plans for a pull request: from the stored recordings, or else from the clusters or from `--live`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::cli::apply::rollout::{Rollout, RolloutStage, SurveyedCluster};
use crate::cli::args::{PlanArgs, PlanOutputFormat};
use crate::cli::console::Console;
use crate::cli::fleet::{FileNames, Fleet, FleetFile, resolved};
use crate::cli::plan::{self, FilePlanner};
use crate::pipeline::job::{CiJob, PlanFrom};
use crate::pipeline::reviews::ReviewFinder;
use crate::pipeline::store::RecordingStore;
use crate::report::rollout::alert;
use crate::report::{failure, markdown};

/// The plans made for a pull request, with their Markdown report and exit code.
pub(super) struct PullRequestPlans<'f> {
    pub stages: Vec<RolloutStage<'f>>,
    /// The files that the pull request adds. They have no recording, and so no stage.
    pub new_files: Vec<String>,
    /// Whether the clusters were planned from the stored recordings, which may be out of date.
    pub is_recorded: bool,
    /// How old the recordings of the pull request's own clusters are, in words.
    pub age: Option<String>,
    pub markdown: String,
    pub exit: Exit,
}

impl<'f> PullRequestPlans<'f> {
    /// Plans and reports the clusters that the pull request touches. Outside a merge queue, the other clusters are
    /// planned too, because the run after the merge also applies their pending changes.
    pub(super) fn new(
        fleet: &'f Fleet,
        args: &PlanArgs,
        job: &CiJob,
        reviews: &mut ReviewFinder<'_>,
        console: Console,
    ) -> Result<Self, Vec<Finding>> {
        fleet.name_skipped(console);
        let is_recorded = job.plan_from == PlanFrom::Recording && args.live.is_none();
        let store = is_recorded.then(|| RecordingStore::fetch(job)).transpose()?;

        let duplicates = fleet.duplicates(&[]);
        let (mut touched, mut new) = (Vec::new(), Vec::new());
        for file in plan::files_to_plan(fleet, args, console)? {
            match &store {
                Some(store) if store.is_new(file, &duplicates)? => new.push(file),
                _ => touched.push(file),
            }
        }
        let (touched_paths, new_paths) = (paths_of(&touched), paths_of(&new));
        let mut files = if job.is_merge_queue { touched.clone() } else { fleet.clusters() };
        files.retain(|file| !new_paths.contains(&file.path));

        let mut last_rollouts = BTreeMap::new();
        for file in touched.iter().filter(|_| is_recorded) {
            let ends = reviews.of(file)?.into_iter().filter_map(|(review, _)| review.ended);
            last_rollouts.extend(ends.max().map(|end| (&file.path, end)));
        }

        let names = &FileNames::new(fleet, &args.file);
        let recordings = plan::recordings(&files, args)?;
        let see = async |file: &'f FleetFile| {
            check_backups_are_kept(file)?;
            let planner = FilePlanner::new(file, names, args);
            if let Some(store) = &store {
                let state = store.state_of(file, last_rollouts.get(&file.path).copied())?;
                Ok(SurveyedCluster::recorded(planner.plan_from(state.recording.clone())?, state))
            } else if recordings.is_some() {
                let plan = planner.plan(recordings.as_ref(), console).await?;
                Ok(SurveyedCluster::without_history(plan))
            } else {
                let flags = (&args.requests, args.hosts, &args.connection);
                SurveyedCluster::live(file, false, flags, console).await
            }
        };
        let mut stages = Rollout::survey(fleet, &files, see)?.stages;
        for stage in &mut stages {
            stage.target.is_in_push = touched_paths.contains(&stage.file.path);
        }

        let mut planned = Self {
            stages,
            new_files: new.iter().map(|file| file.path.to_string_lossy().into_owned()).collect(),
            is_recorded,
            age: store.and_then(|store| store.describe_age(&touched)),
            markdown: String::new(),
            exit: Exit::Done,
        };
        if new.is_empty() || !touched.is_empty() {
            let plans = planned.own().map(|stage| stage.plan.clone()).collect();
            let (results, exit) = plan::report(&touched, plans, names, args, console)?;
            planned.markdown = results.render(PlanOutputFormat::Markdown, false, console);
            planned.exit = exit;
        }

        let changing = planned.own().filter(|stage| stage.differs() || stage.plan.is_err());
        let changing: Vec<_> = changing.map(|stage| stage.file).collect();
        if let Some(words) = job.warn_of_unknown_order(fleet, &args.file, &changing) {
            planned.markdown = format!("{}\n{}\n", planned.markdown, alert("WARNING", &[words]));
        }
        Ok(planned)
    }

    /// Reports errors that keep all clusters from being planned.
    pub(super) fn failed(why: &[Finding], args: &PlanArgs, console: Console) -> Self {
        let file = args.file.first().cloned().unwrap_or_default();
        Self {
            stages: Vec::new(),
            new_files: Vec::new(),
            is_recorded: false,
            age: None,
            markdown: markdown(&failure(&file.to_string_lossy(), why)),
            exit: console.fail(why),
        }
    }

    /// Returns the clusters that the pull request touches.
    pub(super) fn own(&self) -> impl Iterator<Item = &RolloutStage<'f>> + Clone {
        self.stages.iter().filter(|stage| stage.target.is_in_push)
    }
}

/// Fails if the merge would save its backup in the checkout, which the runner's next job empties.
fn check_backups_are_kept(file: &FleetFile) -> Result<(), Vec<Finding>> {
    let Some(folder) = &file.wanted()?.policy.backup_dir else { return Ok(()) };
    if !resolved(&file.path.with_file_name(".").join(folder)).starts_with(resolved(".".as_ref())) {
        return Ok(());
    }
    Err(Code::InvalidFieldValue
        .error("`policy.backupDir` is in the runner's checkout, which the next job empties")
        .help("name an absolute path on the runner that applies")
        .into())
}

fn paths_of<'f>(files: &[&'f FleetFile]) -> BTreeSet<&'f PathBuf> {
    files.iter().map(|file| &file.path).collect()
}
