//! What an unfinished apply may have left on the hosts that a new plan no longer uses.

use crate::base::finding::{Code, Finding};
use crate::model::cluster::member::Name;
use crate::model::cluster::op::{DataLocation, Op};
use crate::model::record::intent::Intent;
use crate::model::topology::{DataPolicy, Hook};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::planner::likely_mistakes::leftovers::{is_removed, skipped_stop};

/// Warns of the hosts that an unfinished apply was to give a member or take it from, and that this plan no longer looks
/// at.
pub(crate) fn warning(plan: &Plan, intent: &Intent) -> Option<Finding> {
    if plan.purpose() != PlanPurpose::Change || plan.is_refused() {
        return None;
    }
    let is_in_use = |at: &DataLocation| {
        let skipped = plan.steps.iter().filter_map(|step| skipped_stop(plan, &step.action));
        let has_step = Job::all(plan).into_iter().chain(skipped).any(|job| job.place() == at);
        has_step || plan.topology.members.iter().any(|entry| entry.place() == *at)
    };
    let directory = |at: &DataLocation| {
        at.data_dir.as_ref().map_or("its data directory".to_owned(), |it| format!("`{it}`"))
    };

    let mut lines = Vec::new();
    for step in &intent.steps {
        let member = &step.member;
        match step.op() {
            Op::MoveData { from, to } => {
                let is_given_up = intent.old_member(member).is_some_and(|it| is_removed(plan, it));
                if !is_in_use(to) || is_given_up {
                    let or_whole = if is_in_use(to) { "" } else { " or `member`" };
                    lines.push(format!(
                        "`{}` may have a copy of the data of {member}, as `member.partial`{or_whole} in {}",
                        to.host,
                        directory(to)
                    ));
                }
                if !is_in_use(from) && is_given_up {
                    lines.push(on_old_host(&from.host, member));
                }
            }
            Op::Start { at } if !is_in_use(at) && !intent.moves(member) => {
                lines
                    .push(format!("`{}` may have the settings and some data of {member}", at.host));
            }
            _ => {}
        }
    }

    // A later apply may have overwritten the record of the move. The member's client URLs still show its old host.
    for member in plan.base.members.iter().filter(|it| is_removed(plan, it)) {
        let entry = plan.topology.members.iter().find(|entry| entry.peer_urls == member.peer_urls);
        if let Some((entry, old)) = entry.zip(member.client_urls.first())
            && entry.data == DataPolicy::Copy
            && !intent.moves(&entry.name)
            && entry.client_urls.iter().chain(&entry.peer_urls).all(|url| url.host() != old.host())
        {
            lines.push(on_old_host(old.host(), &entry.name));
        }
    }

    let hook = plan
        .hooks()
        .program(Hook::Prepare)
        .map(|_| "whatever the `prepare` hook has installed stays too");
    (!lines.is_empty()).then(|| {
        Code::LeftOnHosts
            .warning(
                "the unfinished apply may have left data behind, which this plan does not clean up",
            )
            .details(lines)
            .details(hook)
            .help("once the cluster is healthy, check that no etcd uses that data, and delete it")
    })
}

/// A move changes the peer URLs first, so the removal of its member cleans up only the new host.
fn on_old_host(host: &str, member: &Name) -> String {
    format!("`{host}` may still have the data of {member}, from before its move")
}
