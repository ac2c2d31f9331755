//! What an unfinished apply may have left on the hosts that a new plan no longer uses.

use crate::base::finding::{Code, Finding};
use crate::cluster::action::DataLocation;
use crate::cluster::observation::LiveMember;
use crate::cluster::op::Op;
use crate::evidence::intent::Intent;
use crate::plan::document::PlanDocument;
use crate::plan::job::Job;
use crate::plan::leftovers::skipped_stop;
use crate::plan::purpose::PlanPurpose;
use crate::topology::Hook;

/// Warns of the hosts that an unfinished apply was to give a member or take it from, and that this plan no longer looks at.
pub(super) fn warning(plan: &PlanDocument, intent: &Intent) -> Option<Finding> {
    if plan.purpose() != PlanPurpose::Change || plan.is_refused() {
        return None;
    }
    let is_in_use = |at: &DataLocation| {
        let skipped = plan.steps.iter().filter_map(|step| skipped_stop(plan, &step.action));
        let has_step = Job::all(plan).into_iter().chain(skipped).any(|job| job.place() == at);
        has_step || plan.topology.members.iter().any(|entry| entry.place() == *at)
    };
    let is_removed = |member: &LiveMember| {
        plan.steps.iter().any(|it| matches!(it.op(), Op::Remove) && it.member_id == Some(member.id))
    };
    let directory = |at: &DataLocation| {
        at.data_dir.as_ref().map_or("its data directory".to_owned(), |it| format!("`{it}`"))
    };

    let mut lines = Vec::new();
    for step in &intent.steps {
        let member = &step.member;
        match step.op() {
            Op::MoveData { from, to } => {
                if !is_in_use(to) {
                    let (host, names) = (&to.host, "`member.partial` or `member`");
                    lines.push(format!(
                        "`{host}` may have a copy of the data of {member}, as {names} in {}",
                        directory(to)
                    ));
                }
                // The member list names the new host before the data has left the old one.
                if !is_in_use(from) && intent.old_member(member).is_some_and(is_removed) {
                    let (host, directory) = (&from.host, directory(from));
                    lines.push(format!(
                        "`{host}` may still have the data of {member}, in {directory}"
                    ));
                }
            }
            Op::Start { at } if !is_in_use(at) && !intent.moves(member) => {
                lines
                    .push(format!("`{}` may have the settings and some data of {member}", at.host));
            }
            _ => {}
        }
    }

    let hook = plan
        .hooks()
        .program(Hook::Prepare)
        .map(|_| "whatever the `prepare` hook has installed stays too");
    (!lines.is_empty()).then(|| {
        Code::LeftOnHosts
            .warning("the unfinished apply may have left data behind, which this plan does not clean up")
            .details(lines)
            .details(hook)
            .help("once the cluster is healthy, check that etcd is stopped there, and delete that data")
    })
}
