//! What an unfinished apply means for one request. `continuation.rs` finds that out.

use std::collections::BTreeSet;

use crate::model::cluster::member::MemberId;
use crate::model::record::pending::PendingWork;
use crate::planner::request::ChangeRequest;

/// The default is that of a cluster without an unfinished apply.
#[derive(Debug, Default)]
pub(crate) struct OpenChange {
    pub pending: PendingWork,
    /// Whether the request has the file and the flags of that apply.
    pub is_continued: bool,
    /// The flags of the request, without the members that are done.
    pub flags: Option<ChangeRequest>,
    /// The members that it has added, and whose upgrade its review does not cover.
    pub joined_with_old_version: BTreeSet<MemberId>,
    pub has_steps_left: bool,
    /// Whether that apply only starts members after an outage.
    pub only_starts: bool,
    /// Whether that apply has saved its backup.
    pub has_backup: bool,
    /// The member whose step has suspended the quorum, as the operator has allowed.
    pub outage_of: Option<MemberId>,
}
