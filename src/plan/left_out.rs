//! The changes of the file that a plan of upkeep or reboots leaves out.

use crate::base::finding::{Code, Finding};
use crate::base::help::HintPremise;
use crate::plan::Plan;
use crate::plan::diff::{self, Change, ChangeKind, Requests};
use std::collections::BTreeSet;

impl Plan {
    /// Whether the plan keeps every member as it is, although the file asks for changes.
    pub(crate) fn leaves_file_out(&self) -> bool {
        let keeps = |change: &Change| change.kind == ChangeKind::Keep;
        !self.changes.is_empty()
            && self.changes.iter().all(keeps)
            && changes_left_out(self).is_some()
    }
}

/// Warns of the changes in the file, which a maintenance plan does not make.
pub(crate) fn changes_left_out(plan: &Plan) -> Option<Finding> {
    let changes = diff::between(&plan.topology, &plan.base, &Requests::default(), &BTreeSet::new());
    let left_out: Vec<_> = match changes {
        Ok(changes) => {
            let changes = changes.iter().filter(|change| change.kind != ChangeKind::Keep);
            changes.map(|change| format!("{} {}", change.kind, change.member)).collect()
        }
        Err(refusals) => refusals.iter().map(|why| why.message.as_str().to_owned()).collect(),
    };

    let finding =
        Code::FileChangesSkipped.warning("the file has changes that this plan does not make").help(
            HintPremise::Later
                .say("afterwards, apply the file without `--defragment` and `--free-space`"),
        );
    (!left_out.is_empty()).then(|| finding.details(left_out))
}
