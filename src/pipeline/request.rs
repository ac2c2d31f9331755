//! The `plan` job: comments on a pull request with what its merge would change, and fails if that cannot be applied.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::base::text::sha256;
use crate::cli::apply::rollout::RolloutStage;
use crate::cli::args;
use crate::cli::console::Console;
use crate::cli::file::unreadable;
use crate::cli::fleet::Fleet;
use crate::model::topology::is_yaml;
use crate::pipeline::forecast::MergeForecast;
use crate::pipeline::job::{CiJob, PostedComment};
use crate::pipeline::plans::PullRequestPlans;
use crate::pipeline::reviews::{ReviewFinder, position_of};
use crate::plan::reviews::markers::PullRequestComment;
use crate::plan::reviews::next_change::ReviewedPlan;
use crate::report::rollout::{alert, spans};

/// The start of the hidden marker in a comment that warns that a plan now has additional changes.
const NOTICE: &str = "<!-- etcdplan:notice ";

pub(super) fn run(
    args: &args::PlanArgs,
    job: &CiJob,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let number = job.request.ok_or_else(|| Code::Usage.error("the event has no pull request"))?;

    let fleet =
        check_paths_exist(&args.file).and_then(|()| Fleet::for_rollout(&args.file, args.recursive));
    let mut reviews = ReviewFinder::after_merge(job)?;
    let planned = fleet
        .as_ref()
        .map_err(|why| why.clone().into())
        .and_then(|it| PullRequestPlans::new(it, args, job, &mut reviews, console));
    let mut planned = planned.unwrap_or_else(|why| PullRequestPlans::failed(&why, args, console));

    job.set_outputs(planned.own());
    let objection = if job.is_merge_queue {
        job.summarize(&planned.markdown);
        check_queue(number, &planned, job)?
    } else {
        let forecast =
            fleet.as_ref().ok().map(|it| MergeForecast::new(number, &planned, it, reviews));
        let forecast = forecast.transpose()?.unwrap_or_default();
        comment_on(number, &mut planned, &forecast, args, job)?
    };

    if planned.exit != Exit::Done {
        job.annotate("error", "A cluster has no plan that can be applied. The comment says why.");
    }
    if let Some((words, _)) = &objection {
        job.annotate("error", words);
        job.summarize(words);
    }

    match objection {
        Some((_, exit)) if planned.exit == Exit::Done => Ok(exit),
        _ => Ok(planned.exit),
    }
}

/// Fails if a path in the job's `files` does not exist, unless it names a YAML file. This catches a pull request that
/// deletes a directory's last file, because git then drops the directory too.
fn check_paths_exist(paths: &[PathBuf]) -> Result<(), Finding> {
    let Some(path) = paths.iter().find(|path| !path.exists() && !is_yaml(path)) else {
        return Ok(());
    };
    Err(unreadable(path, &"it does not exist")
        .detail("if this pull request deletes the last file there, the workflows must no longer name that directory")
        .help("correct the job's `files`"))
}

/// Returns an error message and exit code if a cluster would get a change that the comment did not show. A merge queue
/// can combine a pull request with others that it was not planned with.
fn check_queue(
    number: u64,
    planned: &PullRequestPlans<'_>,
    job: &CiJob,
) -> Result<Option<(String, Exit)>, Finding> {
    let commit = job.open_commit(number)?;
    let comment = own_comment(&job.comments(number)?, job).map(|(_, comment)| comment);
    let comment = comment.filter(|comment| comment.commit == commit).unwrap_or_default();

    let is_unshown = |stage: &&RolloutStage<'_>| {
        let shown = shown_in(&comment, stage).zip(stage.target.live.as_ref());
        stage.differs() && !shown.is_some_and(|(shown, live)| shown.covers(live))
    };

    Ok(named(planned.own().filter(is_unshown)).map(|files| {
        let words = format!(
            "In the queue, {files} would get a change that the comment of {} {number} did not \
             show. Once the pull requests ahead of it are merged, update its branch, and review \
             the new plan.",
            job.noun
        );
        (words, Exit::Stale)
    }))
}

/// Writes the plan comment. Returns a message and exit code if the pull request must not be merged even though its
/// plans may be valid.
fn comment_on(
    number: u64,
    planned: &mut PullRequestPlans<'_>,
    forecast: &MergeForecast,
    args: &args::PlanArgs,
    job: &CiJob,
) -> Result<Option<(String, Exit)>, Finding> {
    let notes =
        [forecast.note(), deleted(planned, args, job)?, added(planned), if_repaired(planned, job)];
    let mut posted = job.comments(number)?;
    let (id, earlier) = own_comment(&posted, job).map(|(it, comment)| (it.id, comment)).unzip();

    if planned.markdown.is_empty() {
        planned.markdown = if planned.new_files.is_empty() {
            format!("This {} changes no cluster's file.\n", job.noun)
        } else {
            format!("This {} only adds clusters, so there is nothing to plan yet.\n", job.noun)
        };
        Console::quote(&planned.markdown);
        if id.is_none() && notes.iter().all(Option::is_none) {
            return Ok(None);
        }
    }

    let age = planned.age.as_ref().map_or_default(|age| format!(", {age}"));
    let footer = format!("Planned for commit {} in {}{age}.", job.request_commit, job.run_link());
    let mut comment = PullRequestComment::new(
        &job.name,
        Some(&job.request_commit),
        &format!("{}\n{footer}", planned.markdown),
    );
    if let Some(sentence) = forecast.heading(job) {
        comment.extend_heading(&sentence);
    }
    notes.iter().flatten().for_each(|note| comment.add_note(note));

    let earlier = earlier.unwrap_or_default();
    // If a plan failed, keep the record of the previous one, so that the next plan can be compared with it.
    let shown = planned.own().filter_map(|stage| {
        let shown = stage
            .shown()
            .or_else(|| earlier.last_shown(position_of(&earlier, &stage.file.real_path)?));
        position_of(&comment, &stage.file.real_path).zip(shown)
    });
    comment.set_shown(&shown.collect::<Vec<_>>(), &forecast.resumes);
    job.summarize(&comment.to_string());

    // A job that is slow, or is repeated, must replace neither the plan of a newer commit nor the one that was merged.
    if job.open_commit(number)?.as_ref() != Some(&job.request_commit) {
        job.annotate(
            "warning",
            &format!(
                "The {} is closed, or has a newer commit. Its comment stays as it is.",
                job.noun
            ),
        );
        return Ok(None);
    }

    if let Some(notice) = notice(number, planned, &earlier, &posted, job)? {
        job.write(number, None, &notice)?;
        posted = job.comments(number)?;
    }

    job.write(number, id, &comment.to_string())?;
    if job.reactions_change_time
        && let Some((own, mut written)) = own_comment(&job.comments(number)?, job)
        && !written.has_result()
    {
        written.written = Some(humantime::format_rfc3339_seconds(own.updated.0).to_string());
        job.write(number, Some(own.id), &written.to_string())?;
    }

    let lacks_id = |stage: &&RolloutStage<'_>| {
        stage.shown().is_some_and(|it| it.is_change) && shown_in(&comment, stage).is_none()
    };
    if let Some(files) = named(planned.own().filter(lacks_id)) {
        let words = format!(
            "The comment has no room for the plan of {files}, so the merge would not apply it. Split the {}.",
            job.noun
        );
        return Ok(Some((words, Exit::Refused)));
    }

    check_approvals(number, &posted, job)
}

/// Builds an extra comment if a plan now does more than was shown before, unless that is already posted. Editing the
/// plan comment is not enough: an edit notifies nobody, and dismisses no approval.
fn notice(
    number: u64,
    planned: &PullRequestPlans<'_>,
    earlier: &PullRequestComment,
    posted: &[PostedComment],
    job: &CiJob,
) -> Result<Option<String>, Finding> {
    let is_same_commit = earlier.commit.as_ref() == Some(&job.request_commit);
    let (mut grown, mut first) = (Vec::new(), Vec::new());
    for stage in planned.own().filter(|stage| stage.shown().is_some_and(|it| it.is_change)) {
        // A changed base brings other files into the pull request. Its diff shows them, so they need no notice.
        let position = position_of(earlier, &stage.file.real_path);
        let Some((position, live)) = position.zip(stage.target.live.as_ref()) else { continue };
        match earlier.last_shown(position) {
            Some(it) if (is_same_commit || it.footprint.is_some()) && it.is_exceeded_by(live) => {
                grown.push(stage);
            }
            None if is_same_commit => first.push(stage),
            _ => {}
        }
    }

    let words = match (named(grown.into_iter()), named(first.into_iter())) {
        (Some(files), _) => format!(
            "**The plan for {files} now does more,** and the cluster has changed since the last \
             plan. The diff of the files does not show that."
        ),
        (None, Some(files)) if !job.approvals(number)?.is_empty() => {
            format!("**There is now a plan for {files}.** There was none at the last approval.")
        }
        (None, _) => return Ok(None),
    };
    let ids: String = planned.own().filter_map(|stage| Some(stage.shown()?.id)).collect();
    let marker = format!("{NOTICE}name={} plans={} -->", job.name, sha256(ids.as_bytes()));

    // An earlier attempt may have ended between the two comments.
    let planned_at = own_comment(posted, job).map(|(own, _)| own.updated);
    let is_posted =
        posted.iter().any(|it| it.body.starts_with(&marker) && Some(it.created) > planned_at);

    let way_on = format!(
        "Read the plan again. If you had approved this {}, approve it again, and then re-run the check.",
        job.noun
    );
    Ok((!is_posted).then(|| format!("{marker}\n{}\n", alert("WARNING", &[words, way_on]))))
}

/// Returns an error message and exit code if the latest approval predates the latest notice that the plan has grown.
fn check_approvals(
    number: u64,
    posted: &[PostedComment],
    job: &CiJob,
) -> Result<Option<(String, Exit)>, Finding> {
    let marker = format!("{NOTICE}name={} ", job.name);
    let Some(notice) = posted.iter().rfind(|it| it.body.starts_with(&marker)) else {
        return Ok(None);
    };

    let is_outdated =
        job.approvals(number)?.into_iter().max().is_some_and(|last| last < notice.created);
    let words = "The plan does more than when it was approved. Read it, approve again, and then re-run this check.";
    Ok(is_outdated.then(|| (words.to_owned(), Exit::Stale)))
}

/// Builds a warning about the cluster files that the pull request deletes. A file is not listed if it has a peer URL of
/// a cluster that the pull request plans, because that cluster still has a file.
fn deleted(
    planned: &PullRequestPlans<'_>,
    args: &args::PlanArgs,
    job: &CiJob,
) -> Result<Option<String>, Finding> {
    let diff =
        "--literal-pathspecs diff --name-only --relative --find-renames=100% --diff-filter=D -z";
    let diff = diff.split(' ').chain([&job.base, "HEAD", "--"]).map(OsStr::new);
    let names =
        job.git(&diff.chain(args.file.iter().map(|path| path.as_os_str())).collect::<Vec<_>>())?;

    let members = planned.own().flat_map(|stage| &stage.plan).flat_map(|plan| &plan.base.members);
    let mut files = Vec::new();
    for name in names.split(|byte| *byte == 0).map(OsStr::from_bytes) {
        let file = name.to_string_lossy().into_owned();
        if is_yaml(name.as_ref()) || name.as_bytes().ends_with(b".json") {
            let text = job.git(&["show".as_ref(), format!("{}:./{file}", job.base).as_ref()])?;
            let text = String::from_utf8_lossy(&text);
            let is_planned =
                members.clone().flat_map(|it| &it.peer_urls).any(|url| text.contains(url.as_str()));
            let has_members = ["members:", "members\":"].iter().any(|key| text.contains(key));
            files.extend((has_members && !is_planned).then_some(file));
        }
    }

    let words = "A cluster without a file keeps running, and is no longer checked. To destroy it, \
        use the manual run before you merge.";
    Ok((!files.is_empty())
        .then(|| alert("WARNING", &[format!("**Deleted:** {}", spans(&files)), words.to_owned()])))
}

/// Builds a note about the cluster files that the pull request adds.
fn added(planned: &PullRequestPlans<'_>) -> Option<String> {
    let words = "A new file has no recording yet, so the merge changes nothing in its cluster. If \
        that cluster does not exist or differs from the file, the rollout stops there until you \
        apply it with the manual run.";
    let files = &planned.new_files;
    (!files.is_empty())
        .then(|| alert("NOTE", &[format!("**New:** {}", spans(files)), words.to_owned()]))
}

/// Builds a note for plans that were refused because of what a recording shows, which may no longer be true.
fn if_repaired(planned: &PullRequestPlans<'_>, job: &CiJob) -> Option<String> {
    let is_refused = planned.own().flat_map(|stage| &stage.plan).any(|plan| !plan.applyable);
    let age = planned.age.as_ref().filter(|_| is_refused)?;
    let words = format!(
        "This was planned {age}. If you have repaired a member or a host since then, {}. Then re-run this check.",
        job.how_to_record
    );
    Some(alert("NOTE", &[words]))
}

fn own_comment(
    posted: &[PostedComment],
    job: &CiJob,
) -> Option<(PostedComment, PullRequestComment)> {
    let mut all =
        posted.iter().filter_map(|it| Some((it.clone(), PullRequestComment::parse(&it.body)?)));
    all.find(|(_, comment)| comment.name == job.name)
}

fn shown_in(comment: &PullRequestComment, stage: &RolloutStage<'_>) -> Option<ReviewedPlan> {
    comment.shown(position_of(comment, &stage.file.real_path)?)
}

/// Formats the clusters' files as a list. Returns `None` if there are none.
fn named<'s>(stages: impl Iterator<Item = &'s RolloutStage<'s>>) -> Option<String> {
    let files: Vec<_> =
        stages.map(|stage| stage.file.path.to_string_lossy().into_owned()).collect();
    (!files.is_empty()).then(|| spans(&files))
}
