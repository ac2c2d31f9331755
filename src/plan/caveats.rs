//! What a plan leaves undone or gives up, as far as the prompt, the run or the exit code depends on it.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};

/// A property of a plan that the planner sets when it adds the warning about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Caveat {
    /// The file's settings stay pending on the members that run.
    OnlyRepairs,
    /// An unfinished apply has left work that this plan does not do.
    LeavesEarlierWork,
    /// A member starts on the data that an unfinished restore left behind.
    StartsRestoredData,
    /// A backup is restored, so all later writes are lost.
    DiscardsWrites,
    /// The plan keeps no member, and no recorded name shows that the file is for this cluster.
    UnverifiedCluster,
}

impl Caveat {
    /// Reads the caveats of a stored plan from its warnings. A field of their own would change the ids of stored plans.
    pub(super) fn of_stored_plan(findings: &[Finding]) -> BTreeSet<Self> {
        let warnings: [(Self, &[Code]); 5] = [
            (Self::OnlyRepairs, &[Code::UpdatesOnlyDownMembers]),
            (Self::LeavesEarlierWork, &[Code::PlanOmitsUnfinishedWork]),
            (Self::StartsRestoredData, &[Code::StartsRestoredData]),
            (Self::DiscardsWrites, Code::BACK_TO_BACKUP),
            (Self::UnverifiedCluster, &[Code::NameCannotBeRecorded]),
        ];
        let is_there = |codes| findings.iter().any(|finding| finding.is_any_of(codes));
        warnings.into_iter().filter(|(_, codes)| is_there(codes)).map(|(it, _)| it).collect()
    }
}
