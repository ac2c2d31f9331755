//! The work of an unfinished apply that a new plan would drop.

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::Intent;
use crate::plan::{Plan, Step};
use crate::planner::progress::done::earlier_restarts::{PlainRestart, ProcessComparison};

/// Warns about work that the unfinished apply has left undone, if neither the members nor this plan show it.
pub(super) fn work_left(
    plan: &Plan,
    intent: &Intent,
    recording: &Recording,
    seen: &ProcessComparison,
) -> Option<Finding> {
    let (now, hosts) = (&recording.live, recording.evidence.hosts.as_ref());
    let mut restarted = intent.finished_restarts(now, seen, PlainRestart::NeedsNewProcess);
    // A member that the run has restarted has the new settings on its host, whichever process runs there now.
    restarted.extend(intent.restarted.done.keys());
    let has_old_versions = plan.topology.cluster.version.is_none()
        && now.members.iter().all(|member| {
            intent.base.member(member.id).is_some_and(|old| old.version == member.version)
        });

    let mut left = Vec::new();
    for step in intent.steps.iter().filter(|step| step.op().interrupts()) {
        let is_its = |old: &&LiveMember| {
            old.name.as_ref() == Some(&step.member) || old.id.to_string() == *step.member
        };
        let Some(old) = intent.base.members.iter().find(is_its) else { continue };
        let takes_it_down = |own: &Step| own.member_id == Some(old.id) && own.op().takes_down();
        let is_planned = plan.reboot_of(old.id).is_none() && plan.steps.iter().any(takes_it_down);
        // The file has withdrawn that upgrade: it has the old version, or none while no member has the new one.
        let is_withdrawn = matches!(step.op(), Op::Restart { version: Some(to), .. }
            if Some(*to) != old.version && (plan.topology.cluster.version == old.version || has_old_versions));
        // The record of the settings shows whether that restart is still needed.
        let is_compared =
            plan.settings_base().is_some() && intent.with_new_settings.contains(&old.id);

        if now.member(old.id).is_none() {
            let has_its_place =
                |new: &LiveMember| new.name.is_some() && new.peer_urls == old.peer_urls;
            let is_seen_stopped = hosts
                .and_then(|hosts| hosts.facts_of_member(old.id))
                .is_some_and(|it| it.process.is_none());
            if !now.members.iter().any(has_its_place) && !is_seen_stopped {
                left.push(format!(
                    "{old} was removed, and may still be running at `{}`",
                    old.peer_urls
                ));
            }
        } else if intent.reboots.0.contains_key(&old.id) {
            if !intent.reboots.is_done(old.id)
                && plan.reboot_of(old.id).is_none()
                && !plan.is_refused()
            {
                left.push(format!("the host of {old} was to be rebooted"));
            }
        } else if step.op().restarts()
            && !is_planned
            && !is_withdrawn
            && !is_compared
            && !restarted.contains(&old.id)
        {
            left.push(format!("{old} was to be restarted, and may have its old settings"));
        }
    }

    let finding = Code::PlanOmitsUnfinishedWork
        .warning("the unfinished apply left work that this plan does not do")
        .help(HintTask::ContinueApply.say("finish that apply first, with its own file and flags"));
    (!left.is_empty()).then(|| finding.details(left))
}
