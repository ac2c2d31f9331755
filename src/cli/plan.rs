//! `etcdplan plan`: what would change, and how. Nothing is changed.

mod file_planner;

use std::path::Path;

use crate::base::finding::{Code, Finding};
use crate::cli::Exit;
use crate::cli::args::{self, PlanOutputFormat};
use crate::cli::console::Console;
use crate::cli::fleet::{self, ChangedPaths, DuplicateDetector, FileNames, Fleet, FleetFile};
use crate::cli::output::{PlanResults, fail};
use crate::cli::planning::refuse_flags_for_one;
use crate::cli::recordings::Recordings;
use crate::plan::Plan;
use crate::planner::draft::with_finding;
use crate::report;

pub(crate) use file_planner::FilePlanner;
use file_planner::is_joined;

pub(super) fn run(args: &args::PlanArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let fleet = match Fleet::in_order(&args.file, args.recursive) {
        Ok(fleet) => fleet,
        Err(finding) => return fail_as_a_whole(finding, args, console),
    };
    fleet.name_skipped(console);

    let opened = files_to_plan(&fleet, args, console)
        .and_then(|files| Ok((recordings(&files, args)?, files)));
    let (recordings, files) = match opened {
        Ok(opened) => opened,
        Err(finding) => return fail_as_a_whole(finding, args, console),
    };

    let names = &FileNames::new(&fleet, &args.file);
    let planners = files.iter().map(|file| FilePlanner::new(file, names, args));
    let plans = fleet::concurrently(planners.map(|it| it.plan(recordings.as_ref(), console)))?;
    let duplicates = find_duplicates(&plans, &files, &fleet);
    let plans = with_duplicates(plans, &files, &duplicates);

    let (_, exit) = report(&files, plans, names, args, console)?;
    Ok(exit)
}

/// Opens what `--live` names, if it is given and there are `files` to plan.
pub(crate) fn recordings(
    files: &[&FleetFile],
    args: &args::PlanArgs,
) -> Result<Option<Recordings>, Finding> {
    let Some(path) = args.live.as_deref().filter(|_| !files.is_empty()) else { return Ok(None) };
    if fleet::is_many(&args.file, args.recursive) {
        Recordings::for_many(path).map(Some)
    } else {
        Ok(Some(Recordings::for_one(path)))
    }
}

/// Prints and saves the plans of these files.
pub(crate) fn report(
    files: &[&FleetFile],
    plans: Vec<Result<Plan, Vec<Finding>>>,
    names: &FileNames<'_>,
    args: &args::PlanArgs,
    console: Console,
) -> Result<(PlanResults, Exit), Vec<Finding>> {
    if files.is_empty() {
        console.note("The changed files touch no cluster.");
        // Overwrite the `--write` files, so that an earlier run's output is not mistaken for this one's.
        PlanResults::default().write(&args.output, console)?;
        return Ok((PlanResults::default(), Exit::Done));
    }

    let is_one = !fleet::is_many(&args.file, args.recursive);
    let mut results = if is_one { PlanResults::default() } else { PlanResults::for_many() };
    let mut exits = Vec::new();

    for (file, made) in files.iter().zip(plans) {
        if args.output.format == PlanOutputFormat::Text && !exits.is_empty() {
            console.print("\n")?;
        }

        let planner = FilePlanner::new(file, names, args);
        match made {
            Ok(plan) => {
                exits.push(planner.finish(&plan, console)?);
                results.add_plan(plan);
            }
            Err(findings) => {
                results.add_failure(&file.path.to_string_lossy(), &findings);
                exits.push(planner.fail(&findings, console)?);
            }
        }
    }

    if is_joined(args.output.format, is_one) {
        console.print(&results.render(args.output.format, args.output.verbose, console))?;
    }
    results.write(&args.output, console)?;
    Ok((results, Exit::worst(&exits)))
}

/// Reports an error that keeps all files from being planned.
fn fail_as_a_whole(
    finding: Finding,
    args: &args::PlanArgs,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let file = args.file.first().cloned().unwrap_or_default();
    let findings = [finding];
    let exit = fail(&file, &findings, args.output.format, console)?;

    let mut results = PlanResults::default();
    results.add_failure(&file.to_string_lossy(), &findings);
    results.write(&args.output, console)?;
    Ok(exit)
}

/// Returns the files of all clusters, or with `--changed` only those that are touched or do not exist. Fails if a
/// single-cluster flag is used with several files.
pub(crate) fn files_to_plan<'f>(
    fleet: &'f Fleet,
    args: &args::PlanArgs,
    console: Console,
) -> Result<Vec<&'f FleetFile>, Finding> {
    let mut files = fleet.at_least_one_cluster()?;
    if let Some(list) = &args.changed {
        if list == Path::new("-") && args.file.contains(list) {
            let message = "`--file` and `--changed` cannot both read standard input";
            return Err(Code::Usage.error(message));
        }

        let changed = ChangedPaths::read(list, fleet)?;
        // A misspelt argument must fail, or no change would ever touch its clusters.
        let untouched = files.extract_if(.., |file| !changed.touches(file) && file.path.exists());
        for invalid in untouched.filter(|file| file.contents.is_err()) {
            console.note(format!(
                "Skipped {}, which is unchanged and invalid.",
                report::code(invalid.path.display())
            ));
        }
    }

    if files.len() > 1 {
        refuse_flags_for_one(&args.requests, &args.connection)?;
    }
    Ok(files)
}

/// Identifies the cluster of each file in the fleet, with the help of what the plans of `files` have observed.
pub(super) fn find_duplicates<'f>(
    plans: &[Result<Plan, Vec<Finding>>],
    files: &[&FleetFile],
    fleet: &'f Fleet,
) -> DuplicateDetector<'f> {
    let observed = files.iter().zip(plans);
    let observed = observed.filter_map(|(file, made)| Some((*file, &made.as_ref().ok()?.base)));
    fleet.duplicates(&observed.collect::<Vec<_>>())
}

/// Adds a finding to each result whose cluster is also described by another file, even one that is not being planned.
pub(super) fn with_duplicates(
    plans: Vec<Result<Plan, Vec<Finding>>>,
    files: &[&FleetFile],
    duplicates: &DuplicateDetector<'_>,
) -> Vec<Result<Plan, Vec<Finding>>> {
    let marked =
        files.iter().zip(plans).map(|(file, made)| match (made, duplicates.finding(file)) {
            (made, None) => made,
            (Ok(plan), Some(finding)) => Ok(with_finding(plan, finding)),
            (Err(findings), Some(finding)) => Err([findings, vec![finding]].concat()),
        });
    marked.collect()
}
