//! What is done, in order, and how many voters may fail meanwhile.

use crate::base::text::Text;
use crate::cluster::action::{HostTask, Kind, Maintenance, MemberCall, Origin};
use crate::cluster::observation::LiveMember;
use crate::plan::{Performer, Plan, Purpose, Step};
use crate::report::{Column, Depth, Row, Section, Sign, code};

/// The table of steps. Each row shows the lowest standing during its step.
pub(super) fn steps(plan: &Plan) -> Option<Section> {
    let (first, last) = (plan.steps.first()?, plan.steps.last()?);
    let moment = |when: &str| Row::new(Sign::Same, ["", when]);
    let mut rows = match plan.purpose() {
        Purpose::Change | Purpose::Recovery => vec![moment("now").at(first.before)],
        Purpose::RollBack => vec![moment("now").at(plan.base.standing())],
        Purpose::Bootstrap => Vec::new(),
    };
    rows.extend(plan.steps.iter().map(|step| {
        let cells = [step.id.into(), title(plan, step)];
        Row { reasons: reasons(plan, step), ..Row::new(sign(step), cells).at(step.lowest) }
    }));
    if last.after != last.lowest {
        rows.push(moment("afterwards").at(last.after));
    }
    let columns = vec![Column::Number(""), Column::Text("step")];
    Some(Section { title: "Steps", depth: Depth::Normal, columns, rows })
}

/// The name of a step: `start infra3 (by hand)`.
pub fn title(plan: &Plan, step: &Step) -> Text {
    let live = step.member_id.and_then(|id| plan.base.member(id));
    let runs = |version| live.is_some_and(|live| live.version == version);
    let member = member(plan, step, live);
    let what = match &step.action.kind {
        Kind::Member(MemberCall::AddLearner { .. }) => format!("add {member} as a learner"),
        Kind::Member(MemberCall::Promote) => format!("promote {member} when it is in sync"),
        Kind::Member(MemberCall::MoveLeader { to }) => {
            format!("move leadership from {member} to {}", code(to))
        }
        Kind::Member(MemberCall::UpdatePeerUrls { .. }) => format!("set the peer URLs of {member}"),
        Kind::Member(MemberCall::Remove)
            if !plan.base.disturbances.is_empty() && !plan.disarms_corruption() =>
        {
            format!("remove {member}, and disarm its alarms")
        }
        Kind::Member(MemberCall::Remove) => format!("remove {member}"),
        Kind::Host(HostTask::Start { .. }) => format!("start {member}"),
        Kind::Host(HostTask::Stop { .. }) => format!("stop {member}"),
        Kind::Host(HostTask::Restart { version: Some(version), .. }) if !runs(Some(*version)) => {
            format!("restart {member} with etcd {version}")
        }
        Kind::Host(HostTask::Restart { .. }) => format!("restart {member}"),
        Kind::Host(HostTask::MoveData { to, .. })
            if plan.steps.iter().any(|it| plan.copies_ahead(it) == Some(&to.host)) =>
        {
            format!("copy the changes of {member} to {}, and verify", code(&to.host))
        }
        Kind::Host(HostTask::MoveData { to, .. }) => {
            format!("copy the data of {member} to {}", code(&to.host))
        }
        Kind::Host(HostTask::Wipe { .. }) => format!("delete the data of {member}"),
        Kind::Host(HostTask::PutAside { .. }) => format!("rename the data directory of {member}"),
        Kind::Host(HostTask::Restore { from: Origin::Backup { path, .. }, .. }) => {
            format!("restore {member} from {}", code(path.rsplit('/').next().unwrap_or(path)))
        }
        Kind::Host(task) if task.restores_in_place() => format!("make {member} the only member"),
        Kind::Host(HostTask::Restore { from: Origin::Log, .. }) => format!("restore {member}"),
        Kind::Upkeep(upkeep) => maintenance(&upkeep.clone().into(), &member, live),
    };
    if let Some(host) = plan.copies_ahead(step) {
        return format!("copy the data of {member} to {}, then {what}", code(host)).into();
    }
    let by_hand = if step.by == Performer::Hand { " (by hand)" } else { "" };
    format!("{what}{by_hand}").into()
}

fn maintenance(work: &Maintenance, member: &str, live: Option<&LiveMember>) -> String {
    match work {
        Maintenance::Backup { .. } => format!("save a backup from {member}"),
        Maintenance::Compact { revision } => format!("compact the history to revision {revision}"),
        Maintenance::Defragment { expected_size } => {
            let sizes = live.and_then(|live| live.db_size).zip(*expected_size);
            let sizes = sizes.map(|(now, then)| format!(" from {now} to about {then}"));
            format!("defragment {member}{}", sizes.unwrap_or_default())
        }
        Maintenance::Disarm { alarm } => format!("disarm the {alarm} alarm"),
    }
}

/// The display name of a step's member. The plan uses the id if another member has the same name.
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

/// The step's effect on the member list.
fn sign(step: &Step) -> Sign {
    match step.action.kind {
        Kind::Member(MemberCall::AddLearner { .. }) => Sign::Add,
        Kind::Member(MemberCall::Promote | MemberCall::UpdatePeerUrls { .. }) => Sign::Change,
        Kind::Member(MemberCall::Remove) => Sign::Remove,
        Kind::Upkeep(_) if step.action.kind.defragments() => Sign::Change,
        Kind::Member(MemberCall::MoveLeader { .. }) | Kind::Host(_) | Kind::Upkeep(_) => Sign::Same,
    }
}

/// Why a step is needed, and why it comes after the steps of other members.
fn reasons(plan: &Plan, step: &Step) -> Vec<Text> {
    let is_of_another = |id| {
        plan.steps.iter().any(|other| other.id == id && other.action.member != step.action.member)
    };
    let order = step.depends_on.iter().filter(|before| is_of_another(before.step));
    let order = order.map(|before| format!("after step {}: {}", before.step, before.reason).into());
    [Text::from(&step.reason)].into_iter().chain(order).collect()
}
