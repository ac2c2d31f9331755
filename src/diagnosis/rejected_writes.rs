//! Members that rejected a write of an apply. They pass every health check, so only its record shows the fault.

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::record::last_change::RecordedFailure;

/// Returns a warning for each running member that has rejected a write, and has not restarted since.
pub(crate) fn rejected_writes(
    live: &Observation,
    failures: &BTreeMap<MemberId, RecordedFailure>,
) -> Vec<Finding> {
    let rejects = |member: &&LiveMember| {
        member.health.may_run()
            && failures.get(&member.id).is_some_and(|it| it.still_rejects_writes(member))
    };
    // An unfinished apply has the only remedy: to continue it, or to back out.
    let is_finished = live.last_apply.iter().all(|last| last.finished);

    let warning = |member: &LiveMember| {
        let mut warning = Code::MemberRejectsWrites
            .warning(format!("{member} rejected a write of an earlier apply"))
            .detail("no restart was seen since, so it may reject the writes of clients too")
            .detail("the usual cause is a `max-request-bytes` or `max-txn-ops` that is too low");
        if is_finished {
            let restart = HintSubcommand::Apply.with([HintFlag::restart(member)]);
            warning = warning.help(Hint::new("correct the setting, and restart it").run(restart));
        }
        warning
    };
    live.members.iter().filter(rejects).map(warning).collect()
}
