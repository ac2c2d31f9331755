//! What the journals of this machine add to a help: the command of an unfinished apply.

use std::env;
use std::path::Path;

use crate::backend::journal::{Invocation, LineKind};
use crate::base::finding::{Finding, code};
use crate::cli::{file, journals};
use crate::cluster::observation::LastApply;
use crate::plan::document::Document;
use crate::report::pasteable_commands::is_shown_as_it_is;

/// Adds the command that continues an unfinished apply to the first warning about that apply.
pub(super) fn name_unfinished_command(findings: &mut [Finding], last: Option<&LastApply>) {
    let unfinished = last.filter(|last| !last.finished);
    let Some(command) = unfinished.and_then(|last| command_of(last.plan_id.as_str())) else {
        return;
    };
    let mut about_it = findings
        .iter_mut()
        .filter(|finding| matches!(&*finding.code, code::UNFINISHED_APPLY | code::WORK_LEFT));
    if let Some(help) = about_it.find_map(|finding| finding.help.first_mut()) {
        *help = format!("{}: `{command}`", help.as_str()).into();
    }
}

/// The command that continues a plan. It comes from the user's own journal, and never from the cluster, to which others
/// can write.
pub(super) fn command_of(plan_id: &str) -> Option<String> {
    let path = journals::all().ok()?.into_iter().find(|path| journals::plan_id(path) == plan_id)?;
    let mut lines = file::journal(&path).ok()?.lines.into_iter().rev();
    let (invocation, plan) = lines.find_map(|line| match line.kind {
        LineKind::Begin { invocation, .. } => invocation.zip(line.plan),
        _ => None,
    })?;
    if !still_means(&invocation, &Document::from_json(&plan).ok()?) {
        return None;
    }
    let Invocation { mut command, directory, .. } = invocation;
    if env::current_dir().ok()? != Path::new(&directory) {
        command = format!("cd {} && {command}", shell_words::quote(&directory));
    }
    is_shown_as_it_is(&command).then_some(command)
}

/// If the file that a command names has changed since, the command would perform another plan.
fn still_means(invocation: &Invocation, plan: &Document) -> bool {
    let named = invocation.plan.as_deref().unwrap_or(plan.source.file.as_ref());
    let path = Path::new(&invocation.directory).join(named);
    if !file::can_be_read_again(&path) {
        return false;
    }
    match invocation.plan {
        Some(_) => file::plan(&path).is_ok_and(|now| now.plan_id == plan.plan_id),
        None => file::topology(&path).is_ok_and(|now| now.source.sha256 == plan.source.sha256),
    }
}
