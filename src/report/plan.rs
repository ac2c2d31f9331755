//! Builds the report of a plan, or of a failure to make one.

use crate::base::finding::code::NO_SPARE_VOTER;
use crate::base::finding::{Finding, Severity};
use crate::base::text::Text;
use crate::cluster::action::Origin;
use crate::cluster::member::Health;
use crate::cluster::op::Op;
use crate::cluster::quorum::Standing;
use crate::evidence::features::WITHOUT_V2_REQUESTS;
use crate::evidence::given_settings::settings_of;
use crate::plan::document::Document;
use crate::plan::preparation::Preparation;
use crate::plan::purpose::Purpose;
use crate::plan::{Plan, Step, Summary};
use crate::report::members::{difference, endpoints, members};
use crate::report::ranking::rank;
use crate::report::status::{problems, subject};
use crate::report::steps::{listed, steps};
use crate::report::{Depth, Report, alternatives, code, counted, settings};
use crate::topology::Hook;

/// The report of a plan, whether it has changes, has none, or is refused.
pub fn of_plan(plan: &Document) -> Report {
    let facts = [
        (CLUSTER, (&plan.topology.cluster.name).into()),
        ("id", plan.base.cluster_id.into()),
        ("plan", (&plan.plan_id).into()),
        (FILE, (&plan.source.file).into()),
        ("seen", (&plan.created_at).into()),
    ];
    let change = plan.change_id().map(|id| (CHANGE, id.into()));
    let state = outage(plan).map(|words| (STATE, words.into()));
    let is_settled = plan.applyable && plan.steps.is_empty();
    let problems = if is_settled { problems(&plan.base) } else { Vec::new() };
    let mut findings = unreported(&problems, plan).chain(plan.findings.clone()).collect::<Vec<_>>();
    findings.sort_by_key(rank);
    let members = Some(members(plan)).filter(|members| !members.rows.is_empty());
    let [difference, endpoints] =
        if plan.leaves_file_out() { [None, None] } else { [difference(plan), endpoints(plan)] };
    let sections = [members, difference, steps(plan), endpoints].into_iter();
    let notes = notes(plan, problems.first());
    Report {
        subject: subject(&plan.topology.cluster.name, &problems),
        facts: facts.into_iter().chain(change).chain(state).collect(),
        headline: headline(plan.summary, plan.applyable),
        notes: notes.into_iter().chain(outage(plan).map(Text::from)).collect(),
        findings,
        sections: sections.flatten().collect(),
    }
}

/// The names of the facts that tell clusters and their changes apart.
pub(super) const CLUSTER: &str = "cluster";
pub(super) const FILE: &str = "file";
pub(super) const CHANGE: &str = "change";

/// The name of the fact that a plan has during an [`outage`]. Markdown and HTML end with the facts.
pub(super) const STATE: &str = "state";

/// The last line of a plan that leaves the cluster without a quorum because it has nothing to do.
pub(crate) fn outage(plan: &Plan) -> Option<&'static str> {
    let standing = plan.base.standing();
    if !plan.applyable || !plan.steps.is_empty() || standing.has_quorum() {
        return None;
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

/// The problems of a cluster for which nothing is planned. Without them, `No changes.` would read as "all is well".
fn unreported(problems: &[Finding], plan: &Document) -> impl Iterator<Item = Finding> {
    let is_new = |problem: &&Finding| plan.findings.iter().all(|known| known.code != problem.code);
    let as_warning = |problem: &Finding| Finding { severity: Severity::Warning, ..problem.clone() };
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

// These must not read like `No changes.`, nor begin like a finding, which scripts search for.
pub(super) const REFUSED: &str = "The plan is refused, and cannot be applied.";
const FAILED: &str = "Failed: there is no plan to apply.";

/// Other tools match on `No changes.` and `Plan: …`.
pub(crate) fn headline(summary: Summary, applyable: bool) -> Text {
    let Summary { add, change, destroy, steps, .. } = summary;
    if !applyable {
        return REFUSED.into();
    }
    if steps == 0 {
        return NO_CHANGES.into();
    }
    format!("Plan: {add} to add, {change} to change, {destroy} to destroy.").into()
}

fn notes(plan: &Document, worst_problem: Option<&Finding>) -> Vec<Text> {
    if !plan.applyable || (plan.steps.is_empty() && plan.leaves_file_out()) {
        return Vec::new();
    }
    if plan.steps.is_empty() {
        return vec![what_matches(plan, worst_problem).into()];
    }
    let outlook = match plan.purpose() {
        Purpose::Bootstrap => {
            format!("{}. They create a new, empty cluster.", counted(plan.steps.len(), "step"))
        }
        Purpose::Destroy => {
            format!(
                "{}. They stop the cluster for good, and delete no data.",
                counted(plan.steps.len(), "step")
            )
        }
        // That warning says the same, and names the steps.
        _ if plan.summary.min_can_lose == 0
            && plan.findings.iter().any(|finding| finding.code == NO_SPARE_VOTER) =>
        {
            step_count(plan.summary)
        }
        _ => outlook(plan.summary),
    };
    let notes = [outlook]
        .into_iter()
        .chain(restored_backup(plan))
        .chain(settings::notes(plan))
        .chain(preparations(plan, Depth::Normal))
        .chain(hooks(plan))
        .chain(reboot_program(plan))
        .chain(alternatives::notes(plan))
        .chain(way_back_from_install(plan))
        .chain(removed_data(plan))
        .chain(departure(plan))
        .chain(unconfirmed_losses(plan));
    notes.map(Text::from).collect()
}

/// What `-v` adds: remarks that are true of nearly every plan, and announce no effect.
pub(super) fn routine_notes(plan: &Document) -> Vec<Text> {
    if !plan.applyable {
        return Vec::new();
    }
    preparations(plan, Depth::Verbose)
        .into_iter()
        .map(Text::from)
        .chain(settings::tip(plan))
        .collect()
}

/// If the file has settings, other notes and warnings say how far those were compared.
fn what_matches(plan: &Document, worst_problem: Option<&Finding>) -> String {
    let has_settings = plan.topology.members.iter().any(|entry| !settings_of(entry).is_empty());
    let (file, spare) = (code(&plan.source.file), counted(plan.summary.min_can_lose, "voter"));
    match (has_settings, worst_problem.map(|problem| problem.message.as_str())) {
        (false, None) => format!("The cluster matches {file}, and can lose {spare}."),
        (false, Some(why)) => format!("The cluster matches {file}, but it is not healthy: {why}."),
        (true, None) => format!("The cluster has the members of {file}, and can lose {spare}."),
        (true, Some(why)) => {
            format!("The cluster has the members of {file}, but it is not healthy: {why}.")
        }
    }
}

/// The number of steps, and how many voters may fail while they run.
pub(crate) fn outlook(summary: Summary) -> String {
    let tolerance = match summary.min_can_lose {
        ..0 => "For part of the plan, the cluster has no quorum.".to_owned(),
        0 => "For part of the plan, one more failure stops the cluster.".to_owned(),
        voters => format!("At every step, the cluster can lose {}.", counted(voters, "voter")),
    };
    format!("{} {tolerance}", step_count(summary))
}

fn step_count(summary: Summary) -> String {
    let Summary { steps, manual_steps, .. } = summary;
    let by_hand =
        if manual_steps > 0 { format!(", {manual_steps} by hand") } else { String::new() };
    format!("{}{by_hand}.", counted(steps, "step"))
}

/// The path of a backup is too long for the table of steps.
fn restored_backup(plan: &Plan) -> Option<String> {
    plan.steps.iter().find_map(|step| match step.op() {
        Op::Restore { from: Origin::Backup { path, .. }, .. } => {
            Some(format!("Step {} restores {}.", step.id, code(path)))
        }
        _ => None,
    })
}

/// A line for each preparation. One that is done twice in a row names both steps.
fn preparations(plan: &Plan, depth: Depth) -> Vec<String> {
    let line = |same: &[(&Step, Preparation)]| {
        let steps: Vec<_> = same.iter().map(|(step, _)| format!("step {}", step.id)).collect();
        let (_, preparation) = same.first()?;
        Some(format!("Before {}, `apply` {}.", steps.join(" and "), work(preparation)))
    };
    let mut all = plan.preparations();
    all.retain(|(_, preparation)| match preparation {
        // This one only reads.
        Preparation::VerifyHashes(_) => depth == Depth::Verbose,
        _ => depth == Depth::Normal,
    });
    all.chunk_by(|(_, one), (_, next)| work(one) == work(next)).filter_map(line).collect()
}

fn work(preparation: &Preparation) -> String {
    match preparation {
        Preparation::CopyAhead { member, .. } => {
            format!("copies the data of {} while it still serves", code(member))
        }
        Preparation::ForceSnapshots { version, .. } if *version < WITHOUT_V2_REQUESTS => {
            "makes the members write a raft snapshot, unless their v2 API is off".to_owned()
        }
        Preparation::ForceSnapshots { .. } => "makes the members write a raft snapshot".to_owned(),
        Preparation::ShortenLog { .. } => {
            "makes the voters write a raft snapshot, so that the history does not fill a new member"
                .to_owned()
        }
        Preparation::VerifyHashes(_) => "compares the hashes of the members' data".to_owned(),
    }
}

/// A line for each hook that runs, with its program.
fn hooks(plan: &Document) -> impl Iterator<Item = String> {
    plan.hooks().programs().filter_map(|(hook, program)| {
        let steps = listed(plan.steps_with(hook))?;
        let when = if hook == Hook::AfterStart { "After" } else { "Before" };
        Some(format!(
            "{when} {steps}, `apply` runs the hook `{hook}`: {}.",
            code(shell_words::join(program))
        ))
    })
}

fn reboot_program(plan: &Document) -> Option<String> {
    let program = code(shell_words::join(plan.reboot_program()?));
    Some(format!("To reboot a host, `apply` runs {program}."))
}

fn way_back_from_install(plan: &Document) -> Option<String> {
    let newer = plan.steps.iter().find_map(|step| plan.version_to_put_back(step))?;
    Some(format!(
        "If the older etcd fails on a host, the hook `install` installs etcd {newer} there again, and `apply` stops."
    ))
}

/// A host that comes back still has the data of its removed member.
fn removed_data(plan: &Document) -> Option<String> {
    let may_rename = plan.purpose() == Purpose::Change
        && plan.topology.driver.capabilities().renames_removed_data;
    let joins =
        plan.steps.iter().filter(|step| may_rename && step.op().starts() && plan.is_join(step));
    let steps: Vec<_> = joins.map(|step| format!("step {}", step.id)).collect();
    (!steps.is_empty()).then(|| {
        format!(
            "If the host in {} has data of a removed member, that data is renamed to `member.removed-ID`.",
            steps.join(" or ")
        )
    })
}

pub(super) const UPDATE_CLIENTS: &str = "To update your clients first, stop after step ";

/// Clients keep lists of endpoints: they need the new ones before the old ones are gone.
fn departure(plan: &Plan) -> Option<String> {
    let step = plan.last_step_before_departure()?;
    // After these alone, clients have nothing that they did not have before the plan.
    let only_prepares =
        |step: &Step| matches!(step.op(), Op::Backup { .. } | Op::MoveLeader { .. });
    if plan.steps.iter().take(step).all(only_prepares) {
        return None;
    }
    Some(format!("{UPDATE_CLIENTS}{step}: `--until {step}`."))
}

/// A note on the members that a recovery treats as lost without having inspected them.
fn unconfirmed_losses(plan: &Plan) -> Option<String> {
    let names: Vec<_> = plan.confirm_lost.iter().map(code).collect();
    let names = names.join(", ");
    (!names.is_empty())
        .then(|| format!("`apply` asks you to confirm by name that these are lost: {names}."))
}
