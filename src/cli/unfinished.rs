//! Finds an unfinished apply in the journals of this machine and in the cluster.

use std::cmp::Reverse;
use std::path::Path;
use std::{env, fs};

use crate::backend::journal::{self, Invocation, LineKind};
use crate::backend::keys::last_apply;
use crate::base::amount::seconds;
use crate::base::finding::{Finding, Severity, code};
use crate::base::help::Hint;
use crate::cli::{file, journals};
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::diagnosis::unfinished::{End, Run, Traces};
use crate::etcd::Cluster;
use crate::evidence::hosts::Sites;
use crate::plan::document::Document;
use crate::report::pasteable_commands::is_shown_as_it_is;
use crate::report::runs::{action_line, change};
use crate::topology::Topology;

/// Only the cluster's latest journal counts, or the one that the cluster itself records as unfinished.
pub(super) fn find<'a>(
    file: Option<&'a Topology>,
    live: Option<&'a Observation>,
    sites: Sites,
) -> Traces<'a> {
    let traces = Traces { file, live, sites, ..Traces::default() };
    let in_file = file.iter().flat_map(|it| &it.members).flat_map(|it| &it.peer_urls);
    let listed = live.iter().flat_map(|it| &it.members).flat_map(|it| &it.peer_urls);
    let urls: Vec<_> = in_file.chain(listed).map(|url| format!("\"{url}\"")).collect();
    let mut paths = journals::all().unwrap_or_default();
    paths.sort_by_cached_key(|path| Reverse(path.metadata().and_then(|it| it.modified()).ok()));
    let has_url = |path: &Path| {
        fs::read_to_string(path).is_ok_and(|json| urls.iter().any(|url| json.contains(url)))
    };
    let mut runs = paths.iter().filter(|path| has_url(path)).filter_map(|path| read(path));
    // A start of restored data continues its restore.
    let latest = runs.next().map(|last| {
        runs.next().filter(|it| it.end != End::Done && it.is_started_by(&last.plan)).unwrap_or(last)
    });
    let run = latest.filter(|run| traces.is_current(run)).or_else(|| {
        let id = traces.record()?.plan_id.as_str();
        read(paths.iter().find(|path| journals::plan_id(path) == id)?)
            .filter(|run| traces.is_current(run))
    });
    Traces { run, ..traces }
}

/// A warning if a plan would start the data of an unfinished restore for the first time.
pub(super) fn commits_restore(plan: &Document) -> Option<Finding> {
    let run =
        plan.is_recovery().then(|| find(Some(&plan.topology), None, Sites::default()).run)??;
    (run.is_started_by(plan) && !run.is_past_return()).then(|| {
        Finding::warning(
            code::UNFINISHED_APPLY,
            "this plan starts the data of an unfinished restore, and not the old cluster",
        )
        .detail("the writes that the restored data lacks are then lost")
        .details(run.summary)
        .help(Hint::ask_doctor("to see how to back out instead"))
    })
}

/// Adds an unfinished apply to the reasons why no member answers.
pub(super) fn explain(mut why: Vec<Finding>, file: Option<&Topology>) -> Vec<Finding> {
    if why.iter().any(|it| {
        code::SYMPTOMS_OF_AN_APPLY.contains(&&*it.code) && it.code != code::OTHER_CLUSTER_ID
    }) {
        find(file, None, Sites::default()).report_in(&mut why, Severity::Warning);
    }
    why
}

/// Adds what the cluster's keys say.
pub(super) async fn with_keys<'a>(mut traces: Traces<'a>, cluster: &Cluster) -> Traces<'a> {
    if let Some(live) = traces.live.filter(|live| traces.is_unfinished() && live.leader.is_some()) {
        traces.intent = last_apply::intent(cluster, live).await.unwrap_or_default();
        traces.holder = cluster.lock_holder().await;
    }
    traces
}

/// `None`: the journal cannot be read, or its runs have changed nothing.
fn read(path: &Path) -> Option<Run> {
    let is_running = journal::is_open(path);
    let lines = file::journal(path).ok()?.lines;
    lines.iter().find(|line| matches!(line.kind, LineKind::Act(_) | LineKind::Other))?;
    let plan = Document::from_json(lines.iter().find_map(|line| line.plan.as_deref())?).ok()?;
    let (mut begun, mut by, mut last, mut ending) = (0, Vec::new(), None, None);
    for line in &lines {
        match &line.kind {
            LineKind::Begin { by: user, invocation } => {
                by.push(user.clone());
                (last, ending) = (invocation.as_ref(), None);
            }
            LineKind::Act(action) if !matches!(action.op(), Op::MoveLeader { .. }) => {
                let step = plan.steps.iter().find(|step| step.action.as_saved() == **action);
                begun = step.map_or(begun, |step| step.id.max(begun));
            }
            LineKind::End { code } => ending = Some(code.as_deref()),
            _ => {}
        }
    }
    let failed = format!("failed with {}", ending.flatten().unwrap_or_default());
    let (end, how) = match ending {
        _ if is_running => (End::Running, "is running on this machine"),
        None => (End::Killed, "was killed, or crashed"),
        Some(None) => (End::Done, "ended after its last step"),
        Some(Some(code::STALE_PLAN)) => (End::Done, "was refused as stale"),
        Some(Some(code::INTERRUPTED)) => (End::Stopped, "was interrupted, perhaps on purpose"),
        Some(Some(code::STOPPED_AS_ASKED)) => (End::Stopped, "was stopped on purpose by `--until`"),
        Some(Some(_)) => (End::Failed, &*failed),
    };
    let step = plan.steps.iter().find(|step| step.id == begun).map_or("none".to_owned(), |step| {
        format!(
            "{begun} of {}, {}",
            plan.steps.len(),
            action_line(Some(&plan), &step.action.as_saved())
        )
    });
    let summary = [
        format!("the plan: {}", change(&plan)),
        format!("it {how}; last step begun: {step}"),
        format!("its journal ends at {}: `etcdplan show {}`", lines.last()?.at, plan.plan_id),
    ];
    let command = last.and_then(|it| command(it, &plan));
    Some(Run {
        plan,
        summary: summary.map(Into::into).into(),
        end,
        begun,
        ended_at: seconds(&lines.last()?.at),
        command,
        by,
    })
}

/// The command that continues a plan. It comes from the user's own journal, and never from the cluster, to which others
/// can write.
fn command(invocation: &Invocation, plan: &Document) -> Option<String> {
    let (Invocation { mut command, directory, plan: saved }, id) =
        (invocation.clone(), &plan.plan_id);
    if !still_means(invocation, plan) {
        // The journal has a copy of a saved plan that was deleted or overwritten.
        let write = format!("etcdplan show {id} --write json={id}.json");
        command = saved.map(|_| format!("{write} && etcdplan apply {id}.json"))?;
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_in_a_released_journal_is_read() {
        let text = fs::read_to_string("tests/released/60abddbd/journals/refresh.jsonl").unwrap();
        let first = journal::ShownLine::read(text.lines().next().unwrap()).unwrap();
        let LineKind::Begin { invocation: Some(invocation), .. } = first.kind else {
            panic!("{:?}", first.kind);
        };
        assert_eq!(invocation.command, "etcdplan apply -f topologies/refresh.yaml");
        assert_eq!(invocation.directory, "/tmp/etcdplan-samples");
    }
}
