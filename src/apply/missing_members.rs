//! Whether a recovery has ended with fewer members than the file has.

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintPremise, HintSubcommand};
use crate::model::cluster::observation::Observation;
use crate::model::topology::MemberSpec;
use crate::plan::Plan;

/// Returns the error that names the entries which have no member in `live`, the cluster after the last step.
pub(super) fn after_recovery(plan: &Plan, live: &Observation) -> Option<Finding> {
    let details: Vec<_> = if plan.is_recovery() {
        let is_missing = |entry: &&MemberSpec| {
            !live.members.iter().any(|member| member.peer_urls.shares_any(&entry.peer_urls))
        };
        let missing = plan.topology.members.iter().filter(is_missing);
        missing.map(|it| format!("`{}` is not a member at `{}`", it.name, it.peer_urls)).collect()
    } else {
        // The plan that finishes a recovery has only a warning for each entry that it leaves out.
        let left_out = plan.findings.iter().filter(|it| it.is(Code::MemberJoinsLater));
        left_out.map(|warning| warning.message.as_str().to_owned()).collect()
    };
    if details.is_empty() {
        return None;
    }

    let mut error = Code::RecoveryLacksMembers
        .error("the cluster is back, but has fewer members than the file")
        .details(details);
    if let Some(id) = plan.new_cluster() {
        error =
            error.help(HintPremise::Later.say(format!("set `cluster.id` in the file to `{id}`")));
    }
    let add = HintPremise::Later
        .say("repair each missing member's host, or replace or delete its entry, then")
        .run(HintSubcommand::Plan);
    Some(error.help(add))
}
