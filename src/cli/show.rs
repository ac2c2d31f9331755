//! `etcdplan show`: a saved plan, even a stale or applied one, the journal of a run, or the list of runs.

use std::path::Path;

use serde_json::json;

use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::cli::args::{PlanOutputFormat, ShowArgs};
use crate::cli::console::Console;
use crate::cli::output::{PlanResults, fail, print};
use crate::cli::{Exit, file, journals};
use crate::live::journal;
use crate::plan::Plan;
use crate::report::format1;
use crate::report::journal_line::{JournalLineKind, ParsedJournalLine};
use crate::report::runs::{PastRun, action_line};
use crate::report::{OUTPUT_VERSION, PlanView, counted};

pub(super) fn run(args: &ShowArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let Some(path) = &args.plan else { return list(args, console) };
    let name = path.to_string_lossy();
    if journals::is_journal(path) {
        journal(path, args, console)
    } else if !path.exists() && name.chars().all(|digit| digit.is_ascii_hexdigit()) {
        journal(&journals::find(&name.to_ascii_lowercase())?, args, console)
    } else {
        plan(path, file::plan_view(path), args, console)
    }
}

/// Lists the runs in the user's journals on this machine, newest last. A damaged journal does not hide the others.
fn list(args: &ShowArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    if !matches!(args.output.format, PlanOutputFormat::Text | PlanOutputFormat::Json)
        || !args.output.write.is_empty()
    {
        let message = "the list of runs is printed as text or JSON: for other formats, name a plan";
        return Err(Code::Usage.error(message).into());
    }

    let mut runs = Vec::new();
    let mut paths = journals::all()?;
    // Journal times are in whole seconds, so the file times order runs that began in the same second.
    paths.sort_by_key(|path| path.metadata().and_then(|file| file.modified()).ok());
    for path in paths {
        // A run that did not get the lock leaves an empty journal.
        if path.metadata().is_ok_and(|file| file.len() == 0) {
            continue;
        }
        match journals::runs(&path) {
            Ok(more) => runs.extend(more),
            Err(why) => console.report(&[why.into_warning()]),
        }
    }
    runs.sort_by(|one, other| one.started_at.cmp(&other.started_at));

    if args.output.format == PlanOutputFormat::Json {
        return console.print_document(&json!({ "formatVersion": OUTPUT_VERSION, "runs": runs }));
    }
    if runs.is_empty() {
        console.note(format!("No run is recorded in `{}`.", journal::folder()?.display()));
        return Ok(Exit::Done);
    }
    console.print(&PastRun::table(&runs))
}

fn plan(
    path: &Path,
    saved: Result<PlanView, Vec<Finding>>,
    args: &ShowArgs,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    match saved {
        Ok(saved) => {
            PlanResults::from(saved.clone()).write(&args.output, console)?;
            print(saved, args.output.format, args.output.verbose, console)
        }
        Err(findings) => fail(path, &findings, args.output.format, console),
    }
}

/// Shows a journal: its entries in the text format, and its plan in any other format or with `--verbose`.
fn journal(path: &Path, args: &ShowArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let file::ParsedJournal { lines, unreadable } = file::journal(path)?;
    let is_text = args.output.format == PlanOutputFormat::Text;
    let asks_for_plan = !is_text || args.output.verbose || !args.output.write.is_empty();

    let exit = match lines.iter().rev().find_map(|line| line.plan.as_deref()) {
        // Entries of format 1 refer to the steps of their plan, so it is always shown.
        Some(text) if asks_for_plan || format1::is_format_of(text) => {
            plan(path, file::plan_of_journal(text), args, console)?
        }
        _ if is_text => Exit::Done,
        _ => {
            let message = "`--format` is for plans, and this journal holds none";
            return Err(Code::Usage.error(message).into());
        }
    };

    if is_text {
        console.print(&entries(&lines))?;
    }

    if let Some(first) = unreadable.first() {
        let count = counted(unreadable.len(), "line");
        let message = format!("cannot read {count} of `{}`", path.display());
        console.report(&[Code::UnreadableJournalLines
            .warning(message)
            .detail(format!("first: line {first}"))]);
    }
    Ok(exit)
}

fn entries(lines: &[ParsedJournalLine]) -> String {
    let plan = lines.iter().find_map(|line| Plan::from_json(line.plan.as_deref()?).ok());
    let entry = |line: &ParsedJournalLine| match &line.kind {
        JournalLineKind::Act(action) => {
            format!("{}  {}", line.at, action_line(plan.as_ref(), action))
        }
        _ => format!("{}  {}", line.at, line.text),
    };
    let entries: Vec<_> = lines.iter().map(entry).collect();
    entries.join("\n").lines().map(|line| Text::from(line).as_str().to_owned() + "\n").collect()
}
