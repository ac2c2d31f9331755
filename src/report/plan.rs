//! Builds the report of a plan, or of a failure to make one.

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::model::cluster::member::Health;
use crate::model::cluster::quorum::Standing;
use crate::plan::caveats::Caveat;
use crate::plan::{Plan, Summary};
use crate::report::finding_order::rank;
use crate::report::members::{difference, endpoints, members};
use crate::report::status::{problems, subject};
use crate::report::steps::steps;
use crate::report::{Depth, Report, ReportAudience, code, notes, provisions, routine, undo};

/// The report of a plan, whether it has changes, has none, or is refused.
pub fn of_plan(plan: &Plan) -> Report {
    for_reader(plan, ReportAudience::Operator, Depth::Normal)
}

/// Builds the verbose report of a plan, as shown with `-v`.
pub fn in_detail(plan: &Plan) -> Report {
    for_reader(plan, ReportAudience::Operator, Depth::Verbose)
}

pub(super) fn for_reader(plan: &Plan, reader: ReportAudience, depth: Depth) -> Report {
    let facts = [
        (CLUSTER, (&plan.topology.cluster.name).into()),
        ("id", plan.base.cluster_id.into()),
        ("plan", (&plan.plan_id).into()),
        (FILE, (&plan.source.file).into()),
        ("seen", (&plan.created_at).into()),
    ];
    let change = plan.change_id().map(|id| (CHANGE, id.into()));
    let state = outage(plan).map(|words| (STATE, words.into()));

    let is_settled = plan.applyable && plan.steps.is_empty() && !plan.changes_tls_files();
    let problems = if is_settled { problems(&plan.base) } else { Vec::new() };
    let mut findings =
        unreported(&problems, plan).chain(routine::findings(plan)).collect::<Vec<_>>();
    findings.sort_by_key(rank);

    let members = members(plan).unless_empty();
    let [difference, endpoints] =
        if plan.leaves_file_out() { [None, None] } else { [difference(plan), endpoints(plan)] };
    let sections =
        [members, difference].into_iter().chain(steps(plan, reader, depth)).chain([endpoints]);
    let notes = [
        notes::summary(plan, problems.first()),
        provisions::note_on_records(plan),
        undo::note(plan),
        notes::unchecked(plan),
    ];
    let notes = notes.into_iter().flatten().map(Text::from);

    Report {
        subject: subject(&plan.topology.cluster.name, &problems),
        facts: facts.into_iter().chain(change).chain(state).collect(),
        headline: headline_with_loss(plan),
        notes: notes
            .chain(routine::notes(plan, depth))
            .chain(outage(plan).map(Text::from))
            .collect(),
        findings,
        sections: sections.flatten().collect(),
    }
}

/// The name of the fact that identifies the cluster. `FILE` and `CHANGE` identify its file and its change.
pub(super) const CLUSTER: &str = "cluster";
pub(super) const FILE: &str = "file";
pub(super) const CHANGE: &str = "change";

/// The name of the fact that reports an [`outage`]. It is a fact because Markdown and HTML end with the facts.
pub(super) const STATE: &str = "state";

/// Returns a closing line that says the cluster is down or too slow, so that `No changes.` does not read as good news.
///
/// Returns `None` if the cluster has a quorum or serves, or if the plan has steps or is refused.
pub(crate) fn outage(plan: &Plan) -> Option<&'static str> {
    let standing = plan.base.standing();
    if !plan.applyable
        || !plan.steps.is_empty()
        || plan.changes_tls_files()
        || standing.has_quorum()
        || plan.base.serves()
    {
        return None;
    }
    if plan.base.overload().is_some() {
        return Some("The cluster is too slow: too few voters serve reads in time.");
    }

    // A voter that cannot be reached from here may serve all the same.
    let may_serve =
        plan.base.voters().filter(|it| it.health.may_run() && it.health != Health::Leaderless);
    Some(if (Standing { healthy: may_serve.count(), ..standing }).has_quorum() {
        "The cluster may be down: no quorum was seen."
    } else {
        "The cluster is down: it has no quorum."
    })
}

/// Returns, as warnings, the cluster's problems that the plan does not report. Without them, `No changes.` would
/// suggest a healthy cluster.
fn unreported(problems: &[Finding], plan: &Plan) -> impl Iterator<Item = Finding> {
    let is_new = |problem: &&Finding| plan.findings.iter().all(|known| known.code != problem.code);
    let as_warning = |problem: &Finding| problem.clone().into_warning();
    problems.iter().filter(is_new).map(as_warning)
}

/// The report when no plan could be made, as for an invalid file or an unreachable cluster. `file` is the
/// path as the user gave it.
pub fn failure(file: &str, findings: &[Finding]) -> Report {
    Report {
        subject: code(file).into(),
        facts: vec![(FILE, file.into())],
        headline: FAILED.into(),
        notes: Vec::new(),
        findings: findings.to_vec(),
        sections: Vec::new(),
    }
}

pub(super) const NO_CHANGES: &str = "No changes.";
pub(super) const STOPS_WRITES: &str = "Stops all writes for a while.";

// These must not read like `No changes.`, nor begin like a finding, which scripts search for.
pub(super) const REFUSED: &str = "The plan was refused and cannot be applied.";
const FAILED: &str = "Failed: there is no plan to apply.";

/// Returns the headline, plus a sentence if the plan loses writes, stops writes, or only starts API servers.
///
/// With the counts alone, a rollback would look like a restart. They stay first, for the tools that parse them.
fn headline_with_loss(plan: &Plan) -> Text {
    let counts = headline(plan.summary, plan.applyable);
    if plan.applyable && plan.has(Caveat::DiscardsWrites) {
        return format!("{} You lose all writes after the backup.", counts.as_str()).into();
    }
    if plan.applyable && plan.has(Caveat::StartsRestoredData) {
        return format!("{} You lose the writes that the restored data lacks.", counts.as_str())
            .into();
    }
    if plan.applyable && plan.limits.allow_restart_outage {
        return format!("{} {STOPS_WRITES}", counts.as_str()).into();
    }

    let parked: Vec<_> = plan.paused_api_servers().map(|it| it.host).collect();
    if plan.applyable && plan.steps.is_empty() && !parked.is_empty() {
        let counts = "Plan: 0 to add, 0 to change, 0 to destroy.";
        return format!("{counts} Starts the API server on {}.", parked.join(", ")).into();
    }

    counts
}

/// Returns a plan's one-line result. Other tools match on `No changes.` and `Plan: …`.
pub(crate) fn headline(summary: Summary, applyable: bool) -> Text {
    let Summary { add, change, destroy, steps, .. } = summary;
    if !applyable {
        return REFUSED.into();
    }
    if steps == 0 && change == 0 {
        return NO_CHANGES.into();
    }
    format!("Plan: {add} to add, {change} to change, {destroy} to destroy.").into()
}
