//! `etcdplan show`: a saved plan, even a stale or applied one, or the journal of a run.

use crate::backend::journal::ShownLine;
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cli::args::{Format, Show};
use crate::cli::console::Console;
use crate::cli::output::Results;
use crate::cli::plan::{fail, print};
use crate::cli::{Exit, file};
use crate::compat::format1;
use crate::plan::document::Document;
use crate::report::{PlanView, counted};

pub(super) fn run(args: &Show, console: Console) -> Result<Exit, Vec<Finding>> {
    if args.plan.extension().is_some_and(|end| end == "jsonl") {
        journal(args, console)
    } else {
        plan(file::plan_view(&args.plan), args, console)
    }
}

fn plan(
    saved: Result<PlanView, Vec<Finding>>,
    args: &Show,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    match saved {
        Ok(saved) => {
            Results::from(saved.clone()).write(&args.output)?;
            print(saved, args.output.format, args.output.verbose, console)
        }
        Err(findings) => fail(&args.plan, &findings, args.output.format, console),
    }
}

/// As text, a journal is its entries. In any other format, it is the plan that it holds.
fn journal(args: &Show, console: Console) -> Result<Exit, Vec<Finding>> {
    let file::Journal { lines, unreadable } = file::journal(&args.plan)?;
    let is_text = args.output.format == Format::Text;
    let asks_for_plan = !is_text || args.output.verbose || !args.output.write.is_empty();
    let exit = match lines.iter().rev().find_map(|line| line.plan.as_deref()) {
        // Entries of format 1 refer to the steps of their plan, so it is always shown.
        Some(text) if format1::is_format_of(text) => {
            let saved = format1::SavedPlan::from_journal(text).map_err(Vec::from);
            plan(saved.map(|saved| PlanView::from(&saved)), args, console)?
        }
        Some(text) if asks_for_plan => plan(
            Document::from_json(text).map(|document| PlanView::from(&document)),
            args,
            console,
        )?,
        _ if is_text => Exit::Done,
        _ => {
            let message = "`--format` is for plans, and this journal holds none";
            return Err(Finding::error("E0001", message).into());
        }
    };
    if is_text {
        console.print(&entries(&lines))?;
    }
    if let Some(first) = unreadable.first() {
        let count = counted(unreadable.len(), "line");
        let message = format!("cannot read {count} of `{}`", args.plan.display());
        console
            .report(&[Finding::warning("W0412", message).detail(format!("first: line {first}"))]);
    }
    Ok(exit)
}

fn entries(lines: &[ShownLine]) -> String {
    let entries: Vec<_> = lines.iter().map(|line| format!("{}  {}", line.at, line.text)).collect();
    entries.join("\n").lines().map(|line| Text::from(line).as_str().to_owned() + "\n").collect()
}
