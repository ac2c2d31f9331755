//! The table of a plan's steps, with the number of voters that may fail at each.

use crate::base::amount::Size;
use crate::base::text::Text;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::{Op, Origin};
use crate::model::cluster::quorum::Standing;
use crate::plan::preparation::Preparation;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Performer, Plan, Step};
use crate::planner::host_readiness::delete_or_rename_data::{relocated_by, renames_unseen_data_of};
use crate::planner::procedures::change::corruption::disarms_corruption;
use crate::report::effects::SideEffectWriter;
use crate::report::{Column, Depth, ReportAudience, Row, Section, Sign, code, footnotes, notes};

/// Builds the table of steps, and the notes below it. A remark in the table is always about the step above it.
pub(super) fn steps(plan: &Plan, reader: ReportAudience, depth: Depth) -> [Option<Section>; 2] {
    let (Some(first), Some(last)) = (plan.steps.first(), plan.steps.last()) else {
        return [None, None];
    };

    let moment = |when: &str| Row::new(Sign::Same, ["", when]);
    let mut rows = match plan.purpose() {
        PlanPurpose::Change | PlanPurpose::Upkeep | PlanPurpose::Recovery => {
            vec![moment("now").at(first.before)]
        }
        PlanPurpose::RollBack | PlanPurpose::Destroy => {
            vec![moment("now").at(plan.base.standing())]
        }
        PlanPurpose::Bootstrap | PlanPurpose::Renewal => Vec::new(),
    };

    let remark = |words: Text| Row::new(Sign::Same, ["".into(), words]);
    let mut effects = SideEffectWriter::new(plan, reader, depth);
    for step in &plan.steps {
        let row = Row::new(sign(step), [step.number.into(), checked_title(plan, step)]);
        let is_routine = step.borrows_spare_voter();
        rows.push(Row { reasons: reasons(plan, step), is_routine, ..row.at(standing(step)) });
        rows.extend(effects.lines(step).into_iter().map(remark));
    }
    if standing(last) != last.after {
        rows.push(moment("afterwards").at(last.after));
    }

    let table = Section::new("Steps", [Column::Number(""), Column::Text("step")], rows);
    let notes = notes::below_steps(plan, reader, depth);
    let notes = effects
        .prepare_hooks()
        .into_iter()
        .chain(notes)
        .chain(footnotes::sentences(&effects.footnotes));
    [Some(table), Section::notes(notes)]
}

/// Returns the voter counts for a step's row: its result, or the time while its member is down.
///
/// The state before a step is in the row above, so the table still shows the plan's lowest fault tolerance.
fn standing(step: &Step) -> Standing {
    if step.op().interrupts() { step.lowest } else { step.after }
}

/// Returns the title of a step, such as `start infra3 (by hand)`.
pub(crate) fn title(plan: &Plan, step: &Step) -> Text {
    let live = step.member_id.and_then(|id| plan.member(id));
    let runs = |version| live.is_some_and(|live| live.version == version);
    let member = member(plan, step, live);
    let copied_ahead = copied_ahead(plan, step);

    let what = match step.op() {
        Op::AddLearner { .. } => format!("add {member} as a learner"),
        Op::Promote => format!("promote {member} when it is in sync"),
        Op::MoveLeader { to } => {
            format!("move leadership from {member} to {}", code(to))
        }
        Op::UpdatePeerUrls { .. } => format!("set the peer URLs of {member}"),
        Op::Remove if !plan.base.disturbances.is_empty() && !disarms_corruption(plan) => {
            format!("remove {member}, and disarm its alarms")
        }
        Op::Remove => format!("remove {member}"),
        Op::Start { at, .. } if !is_obvious_host(plan, step, &at.host) => {
            format!("start {member} on {}", code(&at.host))
        }
        Op::Start { .. } => format!("start {member}"),
        Op::Stop { .. } => format!("stop {member}"),
        Op::Restart { version: Some(version), .. } if !runs(Some(*version)) => {
            format!("restart {member} with etcd {version}")
        }
        Op::Restart { .. } => format!("restart {member}"),
        Op::Reboot { .. } => format!("reboot the host of {member}"),
        Op::MoveData { to, .. } if copied_ahead.is_some() => {
            format!("copy the changes of {member} to {}, and verify", code(&to.host))
        }
        Op::MoveData { to, .. } => {
            format!("copy the data of {member} to {}", code(&to.host))
        }
        Op::Wipe { .. } if !live.is_some_and(|old| renames_unseen_data_of(plan, old.id)) => {
            format!("delete the data of {member}")
        }
        Op::Wipe { .. } | Op::PutAside { .. } => format!("rename the data directory of {member}"),
        Op::Restore { from: Origin::Backup { .. }, .. } => {
            format!("restore {member} from the backup")
        }
        Op::ForceNewCluster { .. } => format!("make {member} the only member"),
        Op::Restore { from: Origin::Log, .. } => format!("restore {member}"),
        Op::Backup { .. } => format!("save a backup from {member}"),
        Op::Compact { revision } => format!("compact the history to revision {revision}"),
        Op::Defragment { expected_size } => {
            format!("defragment {member}{}", sizes(plan, live, *expected_size).unwrap_or_default())
        }
        Op::Disarm { alarm } => format!("disarm the {alarm} alarm"),
        Op::EnableDowngrade { to } => {
            format!("convert the data of all members for etcd {}.{}", to.major, to.minor)
        }
        Op::CancelDowngrade => "cancel the downgrade".to_owned(),
    };

    if let Some((_, host)) = copied_ahead.filter(|(before, _)| *before == step.position) {
        return format!("copy the data of {member} to {}, then {what}", code(&host)).into();
    }
    let by_hand = if step.by == Performer::Hand { " (by hand)" } else { "" };
    format!("{what}{by_hand}").into()
}

/// Whether a step's title can omit `host`: it is the member's name or is in its URLs, or the file has no entry for the
/// member.
///
/// Any other host is shown, because it comes from `host.address`, which is easily forgotten when an entry is edited.
fn is_obvious_host(plan: &Plan, step: &Step, host: &str) -> bool {
    let Some(entry) = plan.topology.member(&step.action.member) else { return true };
    let mut urls = entry.peer_urls.iter().chain(&entry.client_urls);
    *entry.name == *host || urls.any(|url| url.host() == host)
}

/// Formats a member's database size, and the space in use, for a defragmentation's title. The space in use is omitted
/// if the plan compacts, because `expected` is then only a guess.
fn sizes(plan: &Plan, live: Option<&LiveMember>, expected: Option<Size>) -> Option<String> {
    let size = live?.db_size?;
    let compacts = plan.has_step(|op| matches!(op, Op::Compact { .. }));
    Some(match expected {
        Some(in_use) if !compacts => format!(" ({size}, {in_use} in use)"),
        _ => format!(" ({size})"),
    })
}

/// If the step's member moves and its data is pre-copied to the new host, returns the position of the step before which
/// the copy runs, and that host.
fn copied_ahead(plan: &Plan, step: &Step) -> Option<(usize, String)> {
    plan.streamed_move(&step.action.member)?;
    plan.preparations().into_iter().find_map(|(before, preparation)| match preparation {
        Preparation::CopyAhead { member, host } if member == step.action.member => {
            Some((before.position, host))
        }
        _ => None,
    })
}

/// Returns the name to show for a step's member. A member that the plan calls by its id, because its successor takes
/// its name, is shown as "the old m1".
fn member(plan: &Plan, step: &Step, live: Option<&LiveMember>) -> String {
    let name = &step.action.member;
    let own = live.and_then(|live| live.name.as_ref()).filter(|own| *own != name);
    let namesakes = plan.base.members.iter().filter(|other| other.name.as_ref() == own).count();
    match own {
        Some(own) if namesakes == 1 && plan.topology.member(own).is_some() => {
            format!("the old {}", code(own))
        }
        _ => code(name),
    }
}

/// Returns the sign of a step's row, which shows whether the step adds, changes or removes a member.
fn sign(step: &Step) -> Sign {
    match step.op() {
        Op::AddLearner { .. } => Sign::Add,
        Op::Promote | Op::UpdatePeerUrls { .. } | Op::Defragment { .. } => Sign::Change,
        Op::Remove => Sign::Remove,
        _ => Sign::Same,
    }
}

/// Returns lines that say why a step is needed, and why it comes after the steps of other members.
fn reasons(plan: &Plan, step: &Step) -> Vec<Text> {
    let is_of_another = |id| {
        plan.steps
            .iter()
            .any(|other| other.number == id && other.action.member != step.action.member)
    };
    let order = step.depends_on.iter().filter(|before| is_of_another(before.step));
    let order = order.map(|before| format!("after step {}: {}", before.step, before.reason).into());
    [Text::from(&step.reason)].into_iter().chain(order).collect()
}

/// Returns a step's title, corrected by what was read from the hosts: a wipe that will keep the data says "rename"
/// instead of "delete". A restart that `apply` may skip says "if needed".
pub(crate) fn checked_title(plan: &Plan, step: &Step) -> Text {
    if plan.may_skip(step) {
        return format!("{} if needed", title(plan, step).as_str()).into();
    }
    if relocated_by(plan, step).is_none() {
        return title(plan, step);
    }
    let live = step.member_id.and_then(|id| plan.member(id));
    format!("rename the data of {}", member(plan, step, live)).into()
}
