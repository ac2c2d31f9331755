//! The journals on this machine, and the runs that they record.

use std::path::{Path, PathBuf};

use crate::base::finding::{Code, Finding};
use crate::cli::file::{self, unreadable};
use crate::live::journal;
use crate::live::storage::entries;
use crate::report::journal_line::JournalLineKind;
use crate::report::runs::{PastRun, RunResult};

/// Returns the sorted paths of the user's journals for all clusters.
pub(super) fn all() -> Result<Vec<PathBuf>, Finding> {
    let list = |folder: &Path| entries(folder).map_err(|error| unreadable(folder, &error));
    let mut journals = Vec::new();
    for cluster in list(&journal::folder()?)?.iter().filter(|path| path.is_dir()) {
        journals.extend(list(cluster)?.into_iter().filter(|path| is_journal(path)));
    }
    journals.sort();
    Ok(journals)
}

pub(super) fn is_journal(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "jsonl")
}

/// Finds the journal of the plan whose id starts with `id`. Fails unless exactly one matches.
pub(super) fn find(id: &str) -> Result<PathBuf, Finding> {
    let mut found = all()?;
    found.retain(|path| plan_id(path).starts_with(id));

    let error = match found.as_slice() {
        [only] => return Ok(only.clone()),
        [] => Code::NoSuchRun
            .error(format!(
                "`{id}` is neither a file nor the id of a plan that you have applied on this \
                 machine"
            ))
            .detail("a run's journal stays with the user and the machine that ran it"),
        _ => Code::NoSuchRun
            .error(format!("the ids of several plans begin with `{id}`"))
            .details(found.iter().map(|path| path.display())),
    };
    Err(error.help("list the runs with their ids: `etcdplan show`"))
}

/// The runs in a journal. A plan that was continued has several.
pub(super) fn runs(path: &Path) -> Result<Vec<PastRun>, Finding> {
    let lines = file::journal(path)?.lines;
    let plan = lines.iter().find_map(|line| file::plan_of_journal(line.plan.as_deref()?).ok());

    let mut runs = Vec::<PastRun>::new();
    let mut has_acted = false;
    for line in lines {
        match (line.kind, runs.last_mut()) {
            (JournalLineKind::Begin { by, .. }, _) => {
                runs.push(PastRun::new(line.at, by, plan_id(path), plan.as_ref()));
                has_acted = false;
            }
            (JournalLineKind::End { code }, Some(run)) => {
                let stops = [Code::InterruptedBySignal, Code::StoppedAsAsked].map(Code::as_str);
                run.result = match code.as_deref() {
                    _ if !has_acted => RunResult::Unchanged,
                    None => RunResult::Done,
                    Some(code) if stops.contains(&code) => RunResult::Stopped,
                    Some(_) => RunResult::Incomplete,
                };
                run.code = code;
            }
            (JournalLineKind::Shortfall, Some(run)) => run.result = RunResult::FailedCheck,
            _ => has_acted = true,
        }
    }

    Ok(runs)
}

pub(super) fn plan_id(journal: &Path) -> String {
    journal.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}
