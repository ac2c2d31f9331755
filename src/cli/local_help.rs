//! What this invocation and this machine add to a help: the real file, and the command of an unfinished apply.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{env, iter};

use crate::backend::journal::{Invocation, LineKind};
use crate::base::finding::{Finding, code};
use crate::cli::args::{
    command_line, connection_flags, endpoint_flags, from_host_flags, only_file,
};
use crate::cli::{file, journals};
use crate::cluster::observation::LastApply;
use crate::plan::document::Document;
use crate::report::pasteable_commands::{self, is_shown_as_it_is};

/// The topology file of the saved plan that this process applies.
static FILE_OF_PLAN: OnceLock<String> = OnceLock::new();

pub(super) fn set_file_of_plan(file: &str) {
    FILE_OF_PLAN.get_or_init(|| file.to_owned());
}

/// Makes the commands in these findings ready to be pasted.
pub(super) fn complete(findings: &mut [Finding]) {
    if findings.is_empty() {
        return;
    }
    if let Some(file) = FILE_OF_PLAN.get().cloned().or_else(only_file)
        && Path::new(&file).is_file()
    {
        pasteable_commands::complete(findings, &file, &connection_flags());
    } else if let Some(flags) = from_host_flags().filter(|flags| is_shown_as_it_is(flags)) {
        // `adopt` overwrites no file.
        let names = (1..1000).map(|number| format!("cluster-{number}.yaml"));
        pasteable_commands::complete_without_file(
            findings,
            names.filter(|name| !Path::new(name).exists()),
            &flags,
        );
    } else if let Some(flags) = endpoint_flags().filter(|flags| is_shown_as_it_is(flags)) {
        pasteable_commands::complete_without_file(
            findings,
            iter::empty(),
            &format!("{flags} --hosts"),
        );
    }
}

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

/// This `apply`, as it is repeated later. Whoever does that has confirmed nothing yet.
pub(super) fn invocation(plan: Option<PathBuf>) -> Option<Invocation> {
    let left_out = ["yes", "no_input", "confirm_lost", "confirm_destroy", "until", "format"];
    let directory = env::current_dir().ok()?.to_str()?.to_owned();
    Some(Invocation { command: command_line(&["apply"], &left_out), directory, plan })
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
