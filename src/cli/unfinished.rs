//! Collects the evidence of an unfinished apply, and adds its history from the journals on this machine.

use std::cmp::Reverse;
use std::path::Path;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::input::{Input, decode};
use crate::cli::file::{self, LoadedTopology};
use crate::cli::hosts::ExaminedHosts;
use crate::cli::journals;
use crate::diagnosis::unfinished::{LocalRun, UnfinishedApply};
use crate::gather::unfinished::with_keys;
use crate::live::etcd::Cluster;
use crate::live::journal;
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::MemberSites;
use crate::plan::Plan;
use crate::planner::unfinished::UnfinishedWork;
use crate::report::ClusterStatus;
use crate::report::journal_line::JournalLineKind;
use crate::report::runs::{action_line, change};

/// Collects the evidence of an unfinished apply from a cluster that answers.
pub(super) async fn in_cluster(
    file: Option<&LoadedTopology>,
    status: &ClusterStatus,
    sites: MemberSites,
    cluster: &Cluster,
) -> UnfinishedApply {
    let work =
        UnfinishedWork { evidence: status.evidence(), ..work(file, Some(&status.live), sites) };
    with_history(Box::pin(with_keys(work, cluster)).await)
}

/// Collects the evidence of an unfinished apply from the hosts, when no member answers.
pub(super) fn on_hosts(file: Option<&LoadedTopology>, hosts: &ExaminedHosts) -> UnfinishedApply {
    let mut work = work(file, None, hosts.evidence.sites());
    if let Some(recording) = hosts.move_of_only_voter.clone() {
        (work.live, work.evidence) = (Some(recording.live), recording.evidence);
    }
    with_history(work)
}

/// Adds an apply that is running on this machine to the reasons why no member answers.
pub(super) fn explain(mut why: Vec<Finding>, file: Option<&LoadedTopology>) -> Vec<Finding> {
    let is_outage =
        |it: &Finding| it.is_any_of(Code::SYMPTOMS_OF_AN_APPLY) && !it.is(Code::ClusterIdMismatch);
    if why.iter().any(is_outage) {
        with_history(work(file, None, MemberSites::default()))
            .report_in(&mut why, Severity::Warning);
    }
    why
}

/// Bundles the file, the observation and the hosts as evidence of unfinished work. Does not read etcdplan's keys in the
/// cluster.
pub(super) fn work(
    file: Option<&LoadedTopology>,
    live: Option<&Observation>,
    sites: MemberSites,
) -> UnfinishedWork {
    let as_written = |loaded: &LoadedTopology| {
        let mut file = loaded.file.clone();
        file.driver = loaded.own_driver.clone();
        file
    };
    UnfinishedWork {
        file: file.map(as_written),
        live: live.cloned(),
        sites,
        ..UnfinishedWork::default()
    }
}

/// Pairs the evidence of an unfinished apply with its run from this machine's journals, if there is one.
///
/// It prefers the latest run if that is still active, then the run recorded as unfinished. Without such a record, the
/// latest run counts only if its plan replaces the cluster.
pub(super) fn with_history(work: UnfinishedWork) -> UnfinishedApply {
    let in_file = work.file.iter().flat_map(|it| &it.members).flat_map(|it| &it.peer_urls);
    let listed = work.live.iter().flat_map(|it| &it.members).flat_map(|it| &it.peer_urls);
    let urls: Vec<_> = in_file.chain(listed).map(|url| format!("\"{url}\"")).collect();
    let is_of_cluster = |path: &Path| {
        file::read(path, Input::Document).is_ok_and(|bytes| {
            let json = decode(&bytes).text;
            urls.iter().any(|url| json.contains(url))
        })
    };

    let mut paths = journals::all().unwrap_or_default();
    paths.sort_by_cached_key(|path| Reverse(path.metadata().and_then(|it| it.modified()).ok()));
    let latest = paths.iter().filter(|path| is_of_cluster(path)).find_map(|path| read(path));

    let local_run = match (latest, work.record()) {
        (Some((_, run)), _) if run.is_running => Some(run),
        (_, Some(record)) => {
            let own = paths.iter().find(|path| journals::plan_id(path) == record.plan_id.as_str());
            own.and_then(|path| read(path)).map(|(_, run)| run)
        }
        (Some((plan, run)), None) if plan.has_step(Op::replaces_cluster) => Some(run),
        _ => None,
    };
    UnfinishedApply { work, local_run }
}

/// Reads the plan and the last run of a journal. Returns `None` if it is unreadable, or its runs have changed nothing.
fn read(path: &Path) -> Option<(Plan, LocalRun)> {
    let is_running = journal::is_open(path);
    let lines = file::journal(path).ok()?.lines;
    lines
        .iter()
        .find(|line| matches!(line.kind, JournalLineKind::Act(_) | JournalLineKind::Other))?;
    let plan = Plan::from_json(lines.iter().find_map(|line| line.plan.as_deref())?).ok()?;

    let (mut by, mut last_action, mut ending) = (None, None, None);
    for line in &lines {
        match &line.kind {
            JournalLineKind::Begin { by: user } => (by, ending) = (Some(user), None),
            JournalLineKind::Act(action) => last_action = Some(action),
            JournalLineKind::End { code } => ending = Some(code.as_deref()),
            JournalLineKind::Shortfall | JournalLineKind::Other => {}
        }
    }

    let how = match ending {
        _ if is_running => "is still running",
        None => "was killed, or crashed",
        Some(None) => "ended after its last step",
        Some(Some(code)) if code == Code::StalePlan.as_str() => "was refused as stale",
        Some(Some(code)) if code == Code::InterruptedBySignal.as_str() => {
            "was interrupted, perhaps on purpose"
        }
        Some(Some(code)) if code == Code::StoppedAsAsked.as_str() => {
            "was stopped on purpose by `--until`"
        }
        Some(Some(code)) => &format!("failed with {code}"),
    };

    let step = last_action.map_or("none".to_owned(), |action| action_line(Some(&plan), action));
    let summary = [
        format!("the run on this machine ({}) {how}; last step begun: {step}", change(&plan)),
        format!("its journal ends at {}: `etcdplan show {}`", lines.last()?.at, plan.plan_id),
    ];
    Some((plan, LocalRun { is_running, by: by?.clone(), summary: summary.map(Into::into).into() }))
}
