//! Earlier runs: who has changed which cluster, and how.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::model::cluster::action::Action;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::SettingChange;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::report::aligned::aligned;
use crate::report::plan::CLUSTER;
use crate::report::text::paint;
use crate::report::{Depth, PlanView, ReportAudience, Row, Section, Sign, bare, settings, title};

/// One `apply`, as recorded in its journal.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PastRun {
    pub started_at: String,
    by: String,
    #[serde(rename = "planID")]
    plan_id: String,
    /// The cluster's name. Like `change`, it is `None` if the plan cannot be read.
    cluster: Option<String>,
    change: Option<String>,
    pub result: RunResult,
    /// The code of the finding that ended the run.
    pub code: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RunResult {
    Done,
    /// Every step is done, but the cluster was not healthy afterwards.
    FailedCheck,
    /// The run had nothing to do, or ended before its first action.
    Unchanged,
    /// The run was stopped by Ctrl-C or `--until`.
    Stopped,
    /// The run failed, or left manual work.
    Incomplete,
    /// The journal has no final entry: the run was killed, or is still running.
    Unknown,
}

impl PastRun {
    pub(crate) fn new(
        started_at: String,
        by: String,
        plan_id: String,
        plan: Option<&PlanView>,
    ) -> Self {
        let cluster = plan.and_then(|plan| {
            Some(plan.report(ReportAudience::Operator, Depth::Normal).fact(CLUSTER)?.to_owned())
        });
        let change = plan.map(|plan| match plan {
            PlanView::Current(plan) => change(plan),
            PlanView::Format1(plan) => bare(&plan.report.headline),
        });
        Self { started_at, by, plan_id, cluster, change, result: RunResult::Unknown, code: None }
    }

    /// Renders the runs as a table. Lines are not wrapped, so that `grep` prints a whole run.
    pub(crate) fn table(runs: &[Self]) -> String {
        let headings = ["time", "plan", "user", "cluster", "result", "planned change"];
        let rows = [Row::new(Sign::Same, headings)].into_iter().chain(runs.iter().map(Self::row));
        let section = Section::table("Runs", &headings, &[], rows);
        let lines = aligned(&section, usize::MAX, paint).into_iter().skip(1).flatten();
        lines.map(|line| line.trim_start().to_owned() + "\n").collect()
    }

    fn row(&self) -> Row {
        let code = self.code.as_ref().map_or_default(|code| format!(": {code}"));
        let result = match self.result {
            RunResult::Done => "done",
            RunResult::FailedCheck => "final check failed",
            RunResult::Unchanged => &format!("no action{code}"),
            RunResult::Stopped => "stopped",
            RunResult::Incomplete => &format!("incomplete{code}"),
            RunResult::Unknown => "killed or running",
        };

        let user = self.by.split(" (process ").next().unwrap_or_default();
        let [cluster, change] =
            [&self.cluster, &self.change].map(|text| text.as_deref().unwrap_or("unknown"));
        Row::new(
            Sign::Same,
            [self.started_at.as_str(), &self.plan_id, user, cluster, result, change],
        )
    }
}

/// Describes an action from a journal in one line, using the plan if it is available.
pub(crate) fn action_line(plan: Option<&Plan>, action: &Action) -> String {
    let of_step = |plan: &Plan| {
        let step = plan.steps.iter().find(|step| step.action.as_saved() == *action)?;
        Some(match verb(step) {
            Some(verb) if step.op().restarts() => clause(plan, verb, &[step]),
            _ => bare(&title(plan, step)),
        })
    };

    match action.op() {
        Op::MoveLeader { to } => format!("move leadership from {} to {to}", action.member),
        _ => plan.and_then(of_step).unwrap_or_else(|| action.doing()),
    }
}

/// Summarizes a plan's change in one line, such as `add m4; remove m1`.
pub(crate) fn change(plan: &Plan) -> String {
    match plan.purpose() {
        PlanPurpose::Bootstrap => return "create the cluster".to_owned(),
        PlanPurpose::Destroy => return "destroy the cluster".to_owned(),
        PlanPurpose::RollBack => return "roll back to a backup".to_owned(),
        PlanPurpose::Recovery => return "recover the quorum".to_owned(),
        _ if plan.steps.is_empty() && plan.changes_tls_files() => {
            return "renew certificates".to_owned();
        }
        PlanPurpose::Change | PlanPurpose::Upkeep | PlanPurpose::Renewal => {}
    }

    let mut groups: Vec<(&str, Vec<&Step>)> = Vec::new();
    for step in &plan.steps {
        let Some(verb) = verb(step) else { continue };
        match groups.iter_mut().find(|(known, _)| *known == verb) {
            Some((_, steps)) => steps.push(step),
            None => groups.push((verb, vec![step])),
        }
    }

    if groups.is_empty() {
        return "finish an earlier apply".to_owned();
    }
    let clauses: Vec<_> = groups.iter().map(|(verb, steps)| clause(plan, verb, steps)).collect();
    clauses.join("; ")
}

/// Returns the verb for a step in a summary, or `None` if the step only supports another one.
fn verb(step: &Step) -> Option<&'static str> {
    let is_there = step.member_id.is_some();
    Some(match step.op() {
        Op::AddLearner { .. } => "add",
        Op::Remove => "remove",
        Op::Promote if is_there => "promote",
        Op::Start { .. } if is_there => "start",
        Op::Reboot { .. } => "reboot the host of",
        Op::Restart { .. } => "restart",
        Op::MoveData { .. } => "move",
        Op::UpdatePeerUrls { .. } => "set the peer URLs of",
        Op::Defragment { .. } => "defragment",
        Op::Compact { .. } => "compact the history",
        Op::Disarm { .. } => "disarm an alarm",
        Op::EnableDowngrade { .. } => "begin a downgrade",
        Op::CancelDowngrade => "cancel the downgrade",
        _ => return None,
    })
}

/// Describes steps that share a verb, as in `restart m1, m2 (etcd 3.5.30 to 3.6.5)`.
fn clause(plan: &Plan, verb: &str, steps: &[&Step]) -> String {
    let is_of_cluster =
        |op: &Op| op.controls_downgrade() || matches!(op, Op::Compact { .. } | Op::Disarm { .. });
    if steps.iter().any(|step| is_of_cluster(step.op())) {
        return verb.to_owned();
    }

    let joined = |words: BTreeSet<String>| Vec::from_iter(words).join(", ");
    // A step names a member by its id if its successor has the same name.
    let name = |step: &&Step| match step.member_id.and_then(|id| plan.member(id)?.name.as_ref()) {
        Some(name) => name.to_string(),
        None => step.action.member.to_string(),
    };
    let members = joined(steps.iter().map(name).collect());

    let restarts = steps.iter().filter(|step| step.op().restarts());
    match joined(restarts.flat_map(|step| effects(plan, step)).collect()).as_str() {
        "" => format!("{verb} {members}"),
        effects => format!("{verb} {members} ({effects})"),
    }
}

/// Lists the settings and the version that a restart changes. The values are safe to print, because a plan holds no
/// secrets.
fn effects(plan: &Plan, step: &Step) -> Vec<String> {
    let line = |change: &SettingChange| {
        change.new_line().or_else(|| Some(format!("without {}", change.old_line()?)))
    };
    let mut effects: Vec<_> = settings::written_for(plan, step).filter_map(line).collect();

    if effects.is_empty() {
        effects.extend(plan.shown_settings(step).iter().map(|change| match change.to.as_str() {
            "" => format!("without {}", change.key),
            value => format!("{}={value}", change.key),
        }));
    }

    let has_settings = plan.entry_for(step).is_some_and(|entry| !entry.host.env.is_empty());
    if effects.is_empty() && has_settings && plan.settings_base().is_none() {
        effects.extend(settings::at_step(plan, step).map(|words| bare(&words.into())));
    }

    let old = step.member_id.and_then(|id| plan.member(id)?.version);
    match (old, step.op().started_version(plan.topology.cluster.version)) {
        (Some(old), Some(new)) if old != new => effects.push(format!("etcd {old} to {new}")),
        (None, Some(new)) => effects.push(format!("etcd {new}")),
        _ => {}
    }
    effects
}
