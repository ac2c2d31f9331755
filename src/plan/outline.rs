//! What a plan does, in a few words: for the prompt, and for the record of the last apply.

use std::collections::BTreeSet;

use crate::model::cluster::member::Name;
use crate::model::cluster::op::{Op, Origin};
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

/// Summarizes a plan in a few words, such as "add m4, then remove m3" or "restart 3 members".
pub(crate) fn outline(plan: &Plan) -> String {
    outline_without(plan, &BTreeSet::new())
}

/// Summarizes a run that has `skipped` the restarts of these members.
pub(crate) fn outline_without(plan: &Plan, skipped: &BTreeSet<Name>) -> String {
    let whole = match plan.purpose() {
        PlanPurpose::Bootstrap => Some("create the cluster"),
        PlanPurpose::Destroy => Some("stop all members"),
        _ if restores_backup(plan) => Some("restore a backup"),
        _ if plan.has_step(Op::replaces_cluster) => Some("recover the cluster"),
        _ if !plan.joint_restarts().is_empty() => {
            Some("replace the expired CA, and restart the members at once")
        }
        _ if plan.steps.is_empty() && plan.changes_tls_files() => Some("renew certificates"),
        _ if plan.steps.is_empty() && !plan.key_deletions().is_empty() => {
            Some("delete the keys of former members")
        }
        _ if plan.steps.is_empty() => Some("finish pending work, and change no member"),
        _ => None,
    };
    if let Some(whole) = whole {
        return whole.to_owned();
    }

    let mut parts = Vec::<(&str, BTreeSet<String>)>::new();
    for step in &plan.steps {
        let live = step.member_id.and_then(|id| plan.member(id));
        let has =
            |kind: fn(&Op) -> bool| plan.steps_of(&step.action.member).any(|it| kind(it.op()));
        let name = live
            .filter(|it| it.name.is_some())
            .map_or(step.action.member.to_string(), ToString::to_string);

        let (verb, object) = match step.op() {
            Op::AddLearner { .. } => ("add", name),
            Op::Remove => ("remove", name),
            Op::UpdatePeerUrls { .. } => ("move", name),
            Op::Promote if live.is_some() => ("promote", name),
            Op::Start { .. } if live.is_some() && !has(Op::moves_data) => ("start", name),
            Op::Restart { .. } if skipped.contains(&step.action.member) => continue,
            Op::Restart { version, .. } => match version.zip(live.and_then(|it| it.version)) {
                Some((to, from)) if to > from => ("upgrade", name),
                Some((to, from)) if to < from => ("downgrade", name),
                _ => ("restart", name),
            },
            Op::Reboot { .. } => ("reboot", name),
            Op::Defragment { .. } => ("defragment", name),
            Op::Compact { .. } => ("compact", "the history".to_owned()),
            Op::Disarm { alarm } => ("disarm", format!("the {alarm} alarm")),
            Op::CancelDowngrade => ("cancel", "the downgrade".to_owned()),
            _ => continue,
        };

        match parts.iter_mut().find(|(known, _)| *known == verb) {
            Some((_, objects)) => _ = objects.insert(object),
            None => parts.push((verb, [object].into())),
        }
    }

    let parts = parts.into_iter().map(|(verb, objects)| match objects.len() {
        count @ 3.. if verb != "remove" => format!("{verb} {count} members"),
        _ => format!("{verb} {}", Vec::from_iter(objects).join(" and ")),
    });
    let otherwise =
        if skipped.is_empty() { "run the remaining steps" } else { "record the settings" };
    parts.reduce(|all, part| format!("{all}, then {part}")).unwrap_or_else(|| otherwise.into())
}

pub(crate) fn restores_backup(plan: &Plan) -> bool {
    plan.has_step(|op| matches!(op, Op::Restore { from: Origin::Backup { .. }, .. }))
}
